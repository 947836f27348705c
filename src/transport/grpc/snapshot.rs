//! Transfers snapshots over gRPC: a header, then chunks. Both ends detect a stalled transfer.
//!
//! The receiver accepts a body only if its length is the size in the header minus the resume
//! offset. The handler verifies the checksum.

use std::io;
use std::io::ErrorKind::{ConnectionReset, InvalidData, TimedOut, UnexpectedEof};
use std::time::Duration;

use bytes::Bytes;
use futures::{Stream, StreamExt, TryStreamExt, stream};
use tokio::sync::mpsc::{self, Receiver, Sender};
use tokio::time::timeout;
use tonic::Status;

use super::{GrpcOptions, dial, snapshot_resume, status};
use crate::base::pb;
use crate::transport::{Peer, SnapshotStream, TransportError, convert};
use crate::types::Message;
use pb::chunk::Part;

/// Size of a chunk in bytes. It is small because a ping waits for the current chunk, and because
/// progress is measured in chunks.
const CHUNK: usize = 64 << 10;

/// Sends a snapshot to a peer on a connection of its own; returns when the peer has it on disk.
///
/// # Errors
/// `Unreachable` when there was no connection, `Refused` by the peer, else `Lost`.
pub(super) async fn send(
    peer: &Peer,
    hello: pb::Hello,
    message: Message,
    body: SnapshotStream,
    options: &GrpcOptions,
) -> Result<(), TransportError> {
    let addr = &peer.addr;
    let mut client = dial::bulk_client(peer, options).await?;
    let resume = message.resume;

    let start = pb::SnapshotStart { hello: Some(hello), message: Some(convert::to_wire(message)) };
    let (progress, reports) = mpsc::channel(1);
    let first = stream::iter([pb::Chunk { part: Some(Part::Start(start)) }]);
    let request = snapshot_resume::request(first.chain(chunks(body, progress)), resume);
    let transfer = client.snapshot(request);

    tokio::select! {
        answer = transfer => answer.map(drop).map_err(|s| status::failure(addr, &s)),
        // Dropping the request resets the stream. The peer's HTTP stack may report that as a normal
        // end, so the receiver detects a truncated body by its length.
        reason = failure(reports, options) => Err(TransportError::lost(addr, reason)),
    }
}

/// Waits until the body fails, the transfer stalls, or the response to the last chunk is overdue.
/// Returns the reason.
async fn failure(mut reports: Receiver<io::Result<()>>, options: &GrpcOptions) -> String {
    loop {
        match timeout(options.stall_timeout, reports.recv()).await {
            Ok(Some(Ok(()))) => continue,
            Ok(Some(Err(error))) => return format!("reading the snapshot failed: {error}"),
            // The whole body is sent, and the peer still has to store it.
            Ok(None) => tokio::time::sleep(options.finish_timeout).await,
            Err(_) => {}
        }
        return "the transfer stalled".to_owned();
    }
}

/// Splits a body into chunks. Reports each chunk and any error to `progress`, and closes that
/// channel at the end of the body.
fn chunks(body: SnapshotStream, progress: Sender<io::Result<()>>) -> impl Stream<Item = pb::Chunk> {
    stream::unfold((body, Bytes::new(), progress), |(mut body, mut rest, progress)| async move {
        while rest.is_empty() {
            match body.next().await? {
                Ok(bytes) => rest = bytes,
                Err(error) => {
                    let _ = progress.send(Err(error)).await;
                    // Do not end the stream normally: `send` resets it.
                    return std::future::pending().await;
                }
            }
        }
        let data = rest.split_to(rest.len().min(CHUNK));
        // If the channel is full, it already holds a report of progress.
        let _ = progress.try_send(Ok(()));
        Some((pb::Chunk { part: Some(Part::Data(data)) }, (body, rest, progress)))
    })
}

/// Turns the chunks after the header into a body, which fails unless it has exactly `size` bytes.
pub(crate) fn body(
    chunks: impl Stream<Item = Result<pb::Chunk, Status>> + Send + Unpin + 'static,
    size: u64,
    stall: Duration,
) -> SnapshotStream {
    stream::try_unfold((chunks, size), move |(mut chunks, left)| async move {
        let Some(data) = next(&mut chunks, left, stall).await? else { return Ok(None) };
        let left = left - data.len() as u64;
        Ok(Some((data, (chunks, left))))
    })
    .boxed()
}

/// Receives the next bytes of a body that still lacks `left` bytes. Returns `None` at its end.
async fn next(
    chunks: &mut (impl Stream<Item = Result<pb::Chunk, Status>> + Unpin),
    left: u64,
    stall: Duration,
) -> io::Result<Option<Bytes>> {
    let silent = |_| io::Error::new(TimedOut, format!("the sender was silent for {stall:?}"));
    let chunk = timeout(stall, chunks.try_next()).await.map_err(silent)?;
    let Some(chunk) = chunk.map_err(|s| io::Error::new(ConnectionReset, status::describe(&s)))?
    else {
        let early =
            || io::Error::new(UnexpectedEof, format!("the snapshot ended {left} bytes early"));
        return if left == 0 { Ok(None) } else { Err(early()) };
    };

    let reason = match chunk.part {
        Some(Part::Data(data)) if data.is_empty() => "an empty chunk",
        Some(Part::Data(data)) if data.len() as u64 <= left => return Ok(Some(data)),
        Some(Part::Data(_)) => "the snapshot is longer than the size in its header",
        Some(Part::Start(_)) => "a second snapshot header",
        None => "a chunk without content",
    };
    Err(io::Error::new(InvalidData, reason))
}
