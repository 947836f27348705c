//! Transfers snapshots over gRPC: a header, then chunks. Both ends detect a stalled transfer.
//!
//! The receiver accepts a body only if its length is the size in the header minus the resume
//! offset. The handler verifies the checksum.

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{Stream, StreamExt, TryStreamExt, stream};
use tokio::sync::{Notify, oneshot};
use tokio::time::timeout;
use tonic::Status;

use super::{GrpcOptions, dial, snapshot_resume, status};
use crate::pb;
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
    let (broken, failure) = oneshot::channel();
    let progress = Arc::new(Notify::new());
    let done = Arc::new(Notify::new());
    let outgoing = Outgoing {
        body,
        rest: Bytes::new(),
        broken,
        progress: progress.clone(),
        done: done.clone(),
    };
    let first = stream::iter([pb::Chunk { part: Some(Part::Start(start)) }]);
    let transfer = client.snapshot(snapshot_resume::request(first.chain(chunks(outgoing)), resume));
    tokio::select! {
        answer = transfer => answer.map(drop).map_err(|s| status::failure(addr, &s)),
        // Dropping the request resets the stream. The peer's HTTP stack may report that as a normal
        // end, so the receiver detects a truncated body by its length.
        Ok(error) = failure => {
            Err(TransportError::lost(addr, format!("reading the snapshot failed: {error}")))
        }
        () = stalled(progress, done, options) => {
            Err(TransportError::lost(addr, "the transfer stalled"))
        }
    }
}

/// Returns when the transfer has stalled, or the response to the last chunk is overdue.
async fn stalled(progress: Arc<Notify>, done: Arc<Notify>, options: &GrpcOptions) {
    let mut done = pin!(done.notified());
    loop {
        tokio::select! {
            () = &mut done => break,
            step = timeout(options.stall_timeout, progress.notified()) => {
                if step.is_err() {
                    return;
                }
            }
        }
    }
    tokio::time::sleep(options.finish_timeout).await;
}

struct Outgoing {
    body: SnapshotStream,
    rest: Bytes,
    broken: oneshot::Sender<io::Error>,
    progress: Arc<Notify>,
    done: Arc<Notify>,
}

fn chunks(outgoing: Outgoing) -> impl Stream<Item = pb::Chunk> + Send + 'static {
    stream::unfold(outgoing, |mut out| async move {
        while out.rest.is_empty() {
            match out.body.next().await {
                Some(Ok(bytes)) => out.rest = bytes,
                Some(Err(error)) => {
                    let _ = out.broken.send(error);
                    // Do not end the stream normally: `send` resets it.
                    return std::future::pending().await;
                }
                None => {
                    out.done.notify_one();
                    return None;
                }
            }
        }
        let data = out.rest.split_to(out.rest.len().min(CHUNK));
        out.progress.notify_one();
        Some((pb::Chunk { part: Some(Part::Data(data)) }, out))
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

async fn next(
    chunks: &mut (impl Stream<Item = Result<pb::Chunk, Status>> + Unpin),
    left: u64,
    stall: Duration,
) -> io::Result<Option<Bytes>> {
    let invalid = |reason: String| Err(io::Error::new(io::ErrorKind::InvalidData, reason));
    let chunk = match timeout(stall, chunks.try_next()).await {
        Ok(Ok(chunk)) => chunk,
        Ok(Err(s)) => {
            return Err(io::Error::new(io::ErrorKind::ConnectionReset, status::describe(&s)));
        }
        Err(_) => {
            let reason = format!("the sender was silent for {stall:?}");
            return Err(io::Error::new(io::ErrorKind::TimedOut, reason));
        }
    };
    match chunk.map(|c| c.part) {
        None if left == 0 => Ok(None),
        None => {
            let reason = format!("the snapshot ended {left} bytes early");
            Err(io::Error::new(io::ErrorKind::UnexpectedEof, reason))
        }
        Some(Some(Part::Data(data))) if data.is_empty() => invalid("an empty chunk".to_owned()),
        Some(Some(Part::Data(data))) if data.len() as u64 > left => {
            invalid("the snapshot is longer than the size in its header".to_owned())
        }
        Some(Some(Part::Data(data))) => Ok(Some(data)),
        Some(Some(Part::Start(_))) => invalid("a second snapshot header".to_owned()),
        Some(None) => invalid("a chunk without content".to_owned()),
    }
}
