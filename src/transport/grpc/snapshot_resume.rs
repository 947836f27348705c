//! The exchange with which two nodes resume a snapshot transfer (R24).
//!
//! The values travel as decimal numbers in the metadata of the `Snapshot` call.
//! A `SnapshotStart` without a message asks how much the receiver holds.

use std::str::FromStr;

use futures::stream;
use tokio::time::timeout;
use tonic::metadata::MetadataMap;
use tonic::{Request, Response};

use super::{GrpcOptions, dial, status};
use crate::base::pb;
use crate::transport::{Held, Peer, Refusal, TransportError};
use crate::types::Resume;

const FILE: &str = "raftline-file";
const OFFSET: &str = "raftline-offset";
const CRC32: &str = "raftline-crc32";

/// Asks a peer how much of a snapshot file it has kept from an interrupted transfer.
///
/// # Errors
/// `Unreachable` when there was no connection, `Refused` by the peer, else `Lost`.
pub(super) async fn ask(
    peer: &Peer,
    hello: pb::Hello,
    file: u64,
    options: &GrpcOptions,
) -> Result<Held, TransportError> {
    let mut client = dial::bulk_client(peer, options).await?;
    let start = pb::SnapshotStart { hello: Some(hello), message: None };
    let chunks = stream::iter([pb::Chunk { part: Some(pb::chunk::Part::Start(start)) }]);

    let asked = client.snapshot(request(chunks, Resume { file, offset: 0 }));
    let limit = options.handshake_timeout;
    let answer = timeout(limit, asked).await;
    let answer = answer.map_err(|_| TransportError::unanswered(&peer.addr, limit))?;

    let answer = answer.map_err(|s| status::failure(&peer.addr, &s))?;
    let metadata = answer.metadata();
    Ok(Held { bytes: number(metadata, OFFSET)?, crc32: number(metadata, CRC32)? })
}

/// The answer to [`ask`].
pub(super) fn answer(held: Held) -> Response<pb::SnapshotReceived> {
    let mut response = Response::new(pb::SnapshotReceived {});
    response.metadata_mut().insert(OFFSET, held.bytes.into());
    response.metadata_mut().insert(CRC32, held.crc32.into());
    response
}

/// Creates a request whose metadata has the file number and the offset.
pub(super) fn request<T>(chunks: T, resume: Resume) -> Request<T> {
    let mut request = Request::new(chunks);
    request.metadata_mut().insert(FILE, resume.file.into());
    request.metadata_mut().insert(OFFSET, resume.offset.into());
    request
}

/// Parses the metadata of a [`request`].
///
/// # Errors
/// `Malformed` if a value is not a number.
pub(super) fn read(metadata: &MetadataMap) -> Result<Resume, Refusal> {
    Ok(Resume { file: number(metadata, FILE)?, offset: number(metadata, OFFSET)? })
}

/// 0 if the key is missing.
fn number<T: FromStr + Default>(metadata: &MetadataMap, key: &str) -> Result<T, Refusal> {
    let Some(value) = metadata.get(key) else { return Ok(T::default()) };
    let number = value.to_str().ok().and_then(|text| text.parse().ok());
    number.ok_or_else(|| Refusal::Malformed(format!("{key} is not a number")))
}

#[cfg(test)]
mod tests {
    use tonic::metadata::MetadataValue;

    use super::*;

    #[test]
    fn a_request_without_metadata_begins_at_the_first_byte() {
        assert_eq!(read(&MetadataMap::new()), Ok(Resume::default()));
    }

    #[test]
    fn an_offset_that_is_no_number_is_refused() {
        for text in ["", "-1", "seven", "18446744073709551616"] {
            let mut metadata = MetadataMap::new();
            metadata.insert(OFFSET, MetadataValue::from_static(text));
            assert!(matches!(read(&metadata), Err(Refusal::Malformed(_))), "{text}");
        }
    }
}
