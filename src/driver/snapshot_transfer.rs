//! Sends snapshot files to peers and receives theirs, off the hot path.
//!
//! Its tasks run in the node's runtime, and all disk access is on blocking threads. It does not
//! decide which peer needs a snapshot or which snapshot is restored. A full or failing disk only
//! fails the transfer, which Raft retries; it does not stop the node.
//!
//! Invariants:
//! - every [`Snapshotter::send`] produces exactly one `SnapshotSent`, however the transfer ends
//!   (H7). The event distinguishes an unreadable local file from other failures;
//! - a transfer without progress ends after [`STALL`], in either direction;
//! - a file that is being sent, or is queued for it, is not removed;
//! - a received snapshot is verified, renamed and durable before the node sees its message (R11);
//! - an interrupted transfer is resumed only from the same file of the same sender (R24).

mod incoming;

use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Once};
use std::time::Duration;

use bytes::Bytes;
use futures::{FutureExt, Stream, StreamExt, stream};
use litemap::LiteMap;
use slog::{Logger, info, warn};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use super::inbox::Inbox;
use super::pace::Pace;
use crate::error::StorageError;
use crate::lock::lock;
use crate::node::event::{Event, Transferred};
use crate::node::snapshots::Obsolete;
use crate::snapshot::SnapshotReader;
use crate::snapshot::dir::SnapshotDir;
use crate::tasks;
use crate::transport::{Held, Refusal, SnapshotStream, Transport};
use crate::types::{Index, Message, NodeId, RaftId, SnapshotMeta};
use incoming::Incoming;

/// Maximum number of concurrent outgoing transfers. Further ones wait.
const MAX_SENDING: usize = 2;
/// Chunk size in bytes. A low rate limit reduces it.
const CHUNK: usize = 256 << 10;
/// Timeout for a transfer without progress. It is long because the receiver syncs the whole file at
/// the end.
const STALL: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(crate) struct Snapshotter {
    snapshots: SnapshotDir,
    inbox: Arc<Inbox>,
    transport: Arc<dyn Transport>,
    logger: Logger,
    slots: Arc<Semaphore>,
    in_use: Arc<Mutex<InUse>>,
    pace: Pace,
    incoming: Arc<Incoming>,
    /// Starts the task that removes a partial file if it is not resumed.
    expiry: Once,
    tasks: Mutex<JoinSet<()>>,
}

/// How many transfers need the file at an index.
type InUse = LiteMap<Index, usize>;

impl Snapshotter {
    pub(crate) fn new(
        snapshots: SnapshotDir,
        inbox: Arc<Inbox>,
        transport: Arc<dyn Transport>,
        logger: Logger,
    ) -> Self {
        Self {
            snapshots,
            inbox,
            transport,
            logger,
            slots: Arc::new(Semaphore::new(MAX_SENDING)),
            in_use: Arc::default(),
            pace: Pace::default(),
            incoming: Arc::default(),
            expiry: Once::new(),
            tasks: Mutex::new(JoinSet::new()),
        }
    }

    /// Limits the bytes per second to all peers together. 0: unlimited.
    #[must_use]
    pub(crate) fn with_rate(self, rate: u64) -> Self {
        Self { pace: Pace::new(rate), ..self }
    }

    /// Streams a `MsgSnapshot` and the file it names to a peer, then posts `SnapshotSent`. Never
    /// blocks; must be called in the node's runtime.
    pub(crate) fn send(&self, to: RaftId, message: Message) {
        let index = message.snapshot.as_ref().map(|meta| meta.position.index);
        let sending = Sending::new(to, index, self.inbox.clone(), self.in_use.clone());
        let Some(meta) = message.snapshot.clone() else {
            warn!(self.logger, "a snapshot message without a snapshot is not sent");
            return;
        };
        let transfer = Transfer {
            snapshots: self.snapshots.clone(),
            transport: self.transport.clone(),
            slots: self.slots.clone(),
            pace: self.pace.clone(),
            logger: self.logger.clone(),
        };
        let mut tasks = lock(&self.tasks);
        while tasks.try_join_next().is_some() {}
        tasks.spawn(transfer.run(sending, *meta, message).boxed());
    }

    /// What this node has kept of a peer's file.
    ///
    /// # Errors
    /// `Busy` while a transfer from this peer is open.
    pub(crate) fn held(&self, from: RaftId, file: u64) -> Result<Held, Refusal> {
        self.incoming.held(from, file)
    }

    /// Receives a snapshot into a temporary file, verifies and renames it, and then delivers the
    /// message to the node. If the future is dropped, a disk operation may still be running; the
    /// partial file is then removed, or kept for resuming.
    ///
    /// # Errors
    /// `Busy` if a retry may succeed: this peer is already sending one, the disk failed or is full,
    /// or the inbox is full. `Malformed` if the bytes do not match the metadata.
    pub(crate) async fn receive(
        &self,
        from: RaftId,
        message: Message,
        body: SnapshotStream,
    ) -> Result<(), Refusal> {
        let Some(meta) = message.snapshot.as_deref().cloned() else {
            return Err(Refusal::Malformed("a snapshot message without a snapshot".to_owned()));
        };
        let receiving = self.incoming.claim(from, message.resume)?;
        self.expiry
            .call_once(|| drop(lock(&self.tasks).spawn(self.incoming.clone().expire().boxed())));
        let (position, sender) = (meta.position, node_of(&meta, from));
        let progress = ReceiveProgress { from, inbox: &self.inbox };
        let offset = message.resume.offset;
        let is_long = meta.size >= 100 * CHUNK as u64;
        let body = watched(body, offset, meta.size, |percent| {
            if is_long && percent.is_multiple_of(10) {
                info!(self.logger, "receiving snapshot"; "from" => sender, "percent" => percent);
            }
            progress.report(Some(percent));
        });
        let stored = receiving.store(self.snapshots.clone(), meta, body).await;
        drop(progress);
        match stored {
            Ok(meta) => {
                info!(self.logger, "snapshot received"; "from" => sender,
                    "index" => position.index, "term" => position.term, "bytes" => meta.size);
            }
            Err(refusal) => {
                warn!(self.logger, "failed to receive a snapshot"; "from" => sender,
                    "index" => position.index, "error" => %refusal);
                return Err(refusal);
            }
        }
        if self.inbox.deliver(from, vec![message]) {
            Ok(())
        } else {
            Err(Refusal::Busy("too many messages are waiting".to_owned()))
        }
    }

    /// Removes the snapshots below `keep`. Those that are being sent are left for the next call.
    pub(crate) fn retain(&self, keep: Index) {
        self.remove(Obsolete { below: keep, kept: Vec::new(), spare: false });
    }

    /// Removes these snapshots, except those that are being sent.
    pub(crate) fn remove(&self, Obsolete { below: keep, kept, spare }: Obsolete) {
        let removal = self.snapshots.schedule_removal();
        let in_use = self.in_use.clone();
        let logger = self.logger.clone();
        let mut tasks = lock(&self.tasks);
        while tasks.try_join_next().is_some() {}
        tasks.spawn_blocking(tasks::boxed(move || {
            let needed = |index| kept.contains(&index) || lock(&in_use).contains_key(&index);
            if let Err(error) = removal.run(keep, spare, needed) {
                warn!(logger, "old snapshots could not be removed; they will be tried again";
                    "below" => keep, "error" => %error);
            }
        }));
    }

    /// Cancels all transfers and waits for their disk operations to finish.
    pub(crate) async fn close(&self) {
        let mut tasks = std::mem::take(&mut *lock(&self.tasks));
        tasks.shutdown().await;
        self.incoming.close().await;
    }
}

/// Pins the file of an outgoing transfer. Dropping it unpins the file and reports the result.
#[derive(Debug)]
struct Sending {
    to: RaftId,
    index: Option<Index>,
    how: Transferred,
    inbox: Arc<Inbox>,
    in_use: Arc<Mutex<InUse>>,
}

impl Sending {
    fn new(to: RaftId, index: Option<Index>, inbox: Arc<Inbox>, in_use: Arc<Mutex<InUse>>) -> Self {
        if let Some(index) = index {
            *lock(&in_use).entry(index).or_default() += 1;
        }
        Self { to, index, how: Transferred::Broken, inbox, in_use }
    }
}

impl Sending {
    /// Wraps `body` to report its progress to the node.
    fn watch(&self, body: SnapshotStream, offset: u64, size: u64) -> SnapshotStream {
        let (to, inbox) = (self.to, self.inbox.clone());
        let report = move |percent| inbox.complete(Event::SnapshotProgress { to, percent });
        watched(body, offset, size, report).boxed()
    }
}

/// Wraps a body that begins at `offset`, and reports its progress in percent: at the first chunk,
/// so that the sender pins the snapshot immediately, and at each further percent.
fn watched<'a>(
    body: SnapshotStream,
    offset: u64,
    size: u64,
    report: impl Fn(u8) + Send + 'a,
) -> impl Stream<Item = io::Result<Bytes>> + Send + 'a {
    let (mut passed, mut reported) = (offset, None);
    body.inspect(move |chunk| {
        passed += chunk.as_ref().map_or(0, |c| c.len() as u64);
        let percent = u8::try_from(passed.saturating_mul(100) / size.max(1)).unwrap_or(100);
        if Some(percent) > reported {
            reported = Some(percent);
            report(percent);
        }
    })
}

/// Reports the progress of an incoming snapshot to the node, and its end when dropped.
struct ReceiveProgress<'a> {
    from: RaftId,
    inbox: &'a Inbox,
}

impl ReceiveProgress<'_> {
    fn report(&self, percent: Option<u8>) {
        self.inbox.complete(Event::SnapshotReceiving { from: self.from, percent });
    }
}

impl Drop for ReceiveProgress<'_> {
    fn drop(&mut self) {
        self.report(None);
    }
}

impl Drop for Sending {
    fn drop(&mut self) {
        if let Some(index) = self.index {
            let mut in_use = lock(&self.in_use);
            if let Some(count) = in_use.get_mut(&index) {
                *count -= 1;
                if *count == 0 {
                    in_use.remove(&index);
                }
            }
        }
        self.inbox.complete(Event::SnapshotSent { to: self.to, how: self.how });
    }
}

/// What a transfer to a peer needs.
struct Transfer {
    snapshots: SnapshotDir,
    transport: Arc<dyn Transport>,
    slots: Arc<Semaphore>,
    pace: Pace,
    logger: Logger,
}

/// The node id of a member, for log messages. 0 if the snapshot is older than that member.
fn node_of(meta: &SnapshotMeta, id: RaftId) -> NodeId {
    meta.membership.by_raft(id).map_or(0, |member| member.node_id)
}

impl Transfer {
    async fn run(self, mut sending: Sending, meta: SnapshotMeta, message: Message) {
        let node = node_of(&meta, sending.to);
        // Fails only if the semaphore is closed, which never happens.
        let Ok(_slot) = self.slots.acquire().await else { return };
        let reading = Arc::new(Reading::default());
        match self.transfer(&meta, message, &reading, &sending).await {
            Ok(bytes) => {
                info!(self.logger, "snapshot sent"; "to" => node, "index" => meta.position.index,
                    "term" => meta.position.term, "bytes" => bytes);
                sending.how = Transferred::Arrived;
            }
            Err(reason) => {
                warn!(self.logger, "snapshot not sent; it will be retried"; "to" => node,
                    "index" => meta.position.index, "error" => reason);
                if reading.failed.load(Ordering::Relaxed) {
                    sending.how = Transferred::Unreadable(meta.position);
                    // Prevent resuming: the peer may already hold corrupt bytes of this file.
                    let snapshots = self.snapshots.clone();
                    let _ = blocking(move || snapshots.forget_number(meta.position)).await;
                }
            }
        }
    }

    /// Returns how many bytes it has sent.
    async fn transfer(
        &self,
        meta: &SnapshotMeta,
        mut message: Message,
        reading: &Arc<Reading>,
        sending: &Sending,
    ) -> Result<u64, String> {
        let snapshots = self.snapshots.clone();
        let position = meta.position;
        let opened = blocking(move || snapshots.open_numbered(position)).await?;
        let (mut reader, file) = opened.map_err(|e| reading.fail(&e))?;
        // Announce the metadata of the file that was opened. Since the message was created, a
        // snapshot with the same position but different bytes may have replaced the file.
        let size = reader.meta().size;
        message.announce(reader.meta());
        let send = async {
            // For a single chunk, resending is faster than asking where to resume.
            if file != 0 && size > self.pace.chunk(CHUNK) as u64 {
                // Send nothing if this fails: the first byte would make the peer drop its partial
                // file.
                let held = self.transport.snapshot_held(sending.to, file).await?;
                message.resume.file = file;
                if (1..=size).contains(&held.bytes) {
                    info!(self.logger, "resuming snapshot"; "to" => node_of(meta, sending.to),
                        "index" => position.index, "offset" => held.bytes);
                    reader.skip(held.bytes, held.crc32);
                    message.resume.offset = held.bytes;
                }
            }
            let offset = message.resume.offset;
            let body = self.pace.limit(body_of(reader, self.pace.chunk(CHUNK), reading.clone()));
            let body = sending.watch(body, offset, size);
            self.transport.send_snapshot(message, body).await.map(|()| size - offset)
        };
        tokio::select! {
            biased;
            sent = send => sent.map_err(|e| e.to_string()),
            () = stalled(&reading.progress) => Err(format!("no progress within {STALL:?}")),
        }
    }
}

/// How far a file was read.
#[derive(Debug, Default)]
struct Reading {
    /// The number of chunks that the transport has requested.
    progress: AtomicU64,
    /// The local file is damaged, or could not be opened or read. Transient disk errors count too:
    /// an unnecessary new snapshot is harmless, but a peer that waits forever is not.
    failed: AtomicBool,
}

impl Reading {
    fn fail(&self, error: &StorageError) -> String {
        // Without file descriptors no new snapshot could be written either.
        self.failed.store(!error.is_out_of_files(), Ordering::Relaxed);
        error.to_string()
    }
}

/// Returns when no chunk was requested within [`STALL`].
async fn stalled(progress: &AtomicU64) {
    let mut seen = progress.load(Ordering::Relaxed);
    loop {
        tokio::time::sleep(STALL).await;
        let now = progress.load(Ordering::Relaxed);
        if now == seen {
            return;
        }
        seen = now;
    }
}

/// The body of a file as a stream, read on demand. It ends with an error when the file turns out
/// to be damaged.
fn body_of(reader: SnapshotReader, chunk: usize, reading: Arc<Reading>) -> SnapshotStream {
    let next = move |(reader, reading): (Option<SnapshotReader>, Arc<Reading>)| async move {
        let mut reader = reader?;
        reading.progress.fetch_add(1, Ordering::Relaxed);
        let read = blocking(move || {
            let chunk = reader.next_chunk(chunk);
            (reader, chunk)
        });
        match read.await {
            Ok((reader, Ok(Some(chunk)))) => Some((Ok(chunk), (Some(reader), reading))),
            Ok((_, Ok(None))) => None,
            Ok((_, Err(e))) => Some((Err(io::Error::other(reading.fail(&e))), (None, reading))),
            Err(e) => Some((Err(io::Error::other(e)), (None, reading))),
        }
    };
    stream::unfold((Some(reader), reading), next).boxed()
}

/// Runs `work` on a blocking thread. A panic becomes an error message.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, String> {
    tasks::blocking(work).await.map_err(|e| format!("the disk thread failed: {e}"))
}

#[cfg(test)]
mod tests;
