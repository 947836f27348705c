//! What two nodes say to each other to resume a snapshot (R24).
//!
//! All of it travels in the metadata of the call `Snapshot`, as decimal numbers. The generated service and its
//! messages are public, so a new call or field would break the programs that implement or construct them.
//!
//! A start without a message is the question how much the receiver holds. A release that cannot resume
//! refuses it as malformed, before its handler sees a snapshot.

use std::str::FromStr;

use futures::stream;
use tokio::time::timeout;
use tonic::metadata::MetadataMap;
use tonic::{Request, Response};

use super::{GrpcOptions, snapshot, status};
use crate::pb;
use crate::transport::{Held, Peer, Refusal, TransportError};
use crate::types::Resume;

const FILE: &str = "raftline-file";
const OFFSET: &str = "raftline-offset";
const CRC32: &str = "raftline-crc32";

/// Asks a peer how much of a file it holds.
///
/// # Errors
/// `Unreachable` when there was no connection, `Refused` by the peer, else `Lost`.
pub(super) async fn ask(
    peer: &Peer,
    hello: pb::Hello,
    file: u64,
    options: &GrpcOptions,
) -> Result<Held, TransportError> {
    let mut client = snapshot::connect(peer, options).await?;
    let start = pb::SnapshotStart { hello: Some(hello), message: None };
    let chunks = stream::iter([pb::Chunk { part: Some(pb::chunk::Part::Start(start)) }]);
    let asked = client.snapshot(request(chunks, Resume { file, offset: 0 }));
    let limit = options.handshake_timeout;
    let Ok(answer) = timeout(limit, asked).await else {
        let reason = format!("no answer within {limit:?}");
        return Err(TransportError::Lost { addr: peer.addr.clone(), reason });
    };
    match answer.map_err(|s| status::failure(&peer.addr, &s)) {
        Ok(answer) => {
            let said = answer.metadata();
            Ok(Held { bytes: number(said, OFFSET)?, crc32: number(said, CRC32)? })
        }
        Err(TransportError::Refused(Refusal::Malformed(_))) => Ok(Held::default()),
        Err(error) => Err(error),
    }
}

/// The answer to [`ask`].
pub(super) fn answer(held: Held) -> Response<pb::SnapshotReceived> {
    let mut response = Response::new(pb::SnapshotReceived {});
    response.metadata_mut().insert(OFFSET, held.bytes.into());
    response.metadata_mut().insert(CRC32, held.crc32.into());
    response
}

/// A request that says of which file its chunks are, and where they begin.
pub(super) fn request<T>(chunks: T, resume: Resume) -> Request<T> {
    let mut request = Request::new(chunks);
    request.metadata_mut().insert(FILE, resume.file.into());
    request.metadata_mut().insert(OFFSET, resume.offset.into());
    request
}

/// What a [`request`] says.
///
/// # Errors
/// `Malformed` if a value is no number.
pub(super) fn read(said: &MetadataMap) -> Result<Resume, Refusal> {
    Ok(Resume { file: number(said, FILE)?, offset: number(said, OFFSET)? })
}

/// 0 if the key is missing.
fn number<T: FromStr + Default>(said: &MetadataMap, key: &str) -> Result<T, Refusal> {
    let Some(value) = said.get(key) else { return Ok(T::default()) };
    let number = value.to_str().ok().and_then(|text| text.parse().ok());
    number.ok_or_else(|| Refusal::Malformed(format!("{key} is no number")))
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
            let mut said = MetadataMap::new();
            said.insert(OFFSET, MetadataValue::from_static(text));
            assert!(matches!(read(&said), Err(Refusal::Malformed(_))), "{text}");
        }
    }
}
