//! Snapshot files on their way to and from peers, off the hot path.
//!
//! Its tasks run in the node's own runtime; every touch of the disk happens on a blocking thread.
//! It never decides who needs a snapshot or which one is restored, and a full or failing disk
//! never ends the node from here: the transfer fails, and raft asks again.
//!
//! Invariants:
//! - exactly one `SnapshotSent` for every [`Snapshotter::send`], however the transfer ends (H7); it
//!   says so when it was the own file that could not be read;
//! - a transfer without progress ends after [`STALL`], in either direction;
//! - a file that is being sent, or waits to be, is not removed;
//! - a received snapshot has its name, is verified and durable, before the node hears of it (R11);
//! - a transfer that broke off is resumed only from the same file of the same sender (R24).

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

/// Transfers that leave this node at a time; more wait.
const MAX_SENDING: usize = 2;
/// Bytes of one chunk on the wire; fewer at a low rate.
const CHUNK: usize = 256 << 10;
/// The longest pause of a transfer: a peer's last step is to sync the whole file.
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
    /// Starts the task that removes a partial file which nobody resumes.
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

    /// Sends at most so many bytes a second, to all peers together. 0: no limit.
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

    /// Takes a snapshot from a peer: temporary file, checks, rename; then the node gets the
    /// message. Its disk work is over when it returns, but not when its future is dropped: what
    /// was begun then removes itself, or waits to be resumed.
    ///
    /// # Errors
    /// `Busy` when it can be tried again: another one is coming from this peer, the disk failed or
    /// is full, the node is behind. `Malformed` when the bytes are not what was announced.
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
                warn!(self.logger, "snapshot not taken"; "from" => sender,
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

    /// Removes the snapshots below `keep`, but for those that are being sent; they go next time.
    pub(crate) fn retain(&self, keep: Index) {
        self.remove(Obsolete { below: keep, kept: Vec::new(), spare: false });
    }

    /// Removes these snapshots, except those that are being sent.
    pub(crate) fn remove(&self, Obsolete { below: keep, kept, spare }: Obsolete) {
        let removal = self.snapshots.order_removal();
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

    /// Ends every transfer and waits until none touches the disk any more.
    pub(crate) async fn close(&self) {
        let mut tasks = std::mem::take(&mut *lock(&self.tasks));
        tasks.shutdown().await;
        self.incoming.close().await;
    }
}

/// Says how a transfer ended, exactly once, and lets its file go.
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
    /// The same body, and the node hears how much of it has left.
    fn watch(&self, body: SnapshotStream, offset: u64, size: u64) -> SnapshotStream {
        let (to, inbox) = (self.to, self.inbox.clone());
        let report = move |percent| inbox.complete(Event::SnapshotProgress { to, percent });
        watched(body, offset, size, report).boxed()
    }
}

/// The same body, which tells how much of the snapshot has passed: with the first chunk, so that the
/// sender pins it at once, and with each further percent. The body begins at `offset`.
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

/// A snapshot that is on its way here; the node hears when that is over, however it ends.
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

/// For the log, in which people look for node ids. 0: the snapshot is older than that member.
fn node_of(meta: &SnapshotMeta, id: RaftId) -> NodeId {
    meta.membership.by_raft(id).map_or(0, |member| member.node_id)
}

impl Transfer {
    async fn run(self, mut sending: Sending, meta: SnapshotMeta, message: Message) {
        let node = node_of(&meta, sending.to);
        // NB: a permit that cannot be had means that the semaphore was closed, which nobody does.
        let Ok(_slot) = self.slots.acquire().await else { return };
        let reading = Arc::new(Reading::default());
        match self.transfer(&meta, message, &reading, &sending).await {
            Ok(bytes) => {
                info!(self.logger, "snapshot sent"; "to" => node, "index" => meta.position.index,
                    "term" => meta.position.term, "bytes" => bytes);
                sending.how = Transferred::Arrived;
            }
            Err(reason) => {
                warn!(self.logger, "snapshot not sent; it is tried again"; "to" => node,
                    "index" => meta.position.index, "error" => reason);
                if reading.failed.load(Ordering::Relaxed) {
                    sending.how = Transferred::Unreadable(meta.position);
                    // The wrong bytes may be among those that the peer holds.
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
        // What is in the file is what is sent: one of the same position may have replaced that
        // which the message was made for, and its Store may have written other bytes.
        let size = reader.meta().size;
        message.announce(reader.meta());
        let send = async {
            // A single chunk is sent again faster than the peer is asked.
            if file != 0 && size > self.pace.chunk(CHUNK) as u64 {
                // Without an answer nothing is sent: the first byte would make the peer drop what it holds.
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
    /// Chunks that were asked for.
    progress: AtomicU64,
    /// The file itself could not be opened or read, or is damaged. A disk that fails only now and
    /// then counts, too: a new snapshot too many does no harm, a peer that waits for ever does.
    failed: AtomicBool,
}

impl Reading {
    fn fail(&self, error: &StorageError) -> String {
        // Without file descriptors no new snapshot could be written either.
        self.failed.store(!error.is_out_of_files(), Ordering::Relaxed);
        error.to_string()
    }
}

/// Ends when no chunk was asked for within [`STALL`].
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

/// Runs blocking work on a thread for it; a panic becomes words.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, String> {
    tasks::blocking(work).await.map_err(|e| format!("the disk thread failed: {e}"))
}

#[cfg(test)]
mod tests;
