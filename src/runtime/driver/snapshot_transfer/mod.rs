//! Sends snapshot files to peers and receives theirs, off the hot path.
//!
//! Its tasks run in the node's runtime, and all disk access is on blocking threads. It only moves
//! bytes; [`transfer`] makes the decisions. A full or failing disk only fails the transfer, which
//! Raft retries; it does not stop the node.
//!
//! Invariants:
//! - every [`Snapshotter::send`] produces exactly one `SnapshotEvent::Sent`, however the transfer
//!   ends (H7). The event distinguishes an unreadable local file from other failures;
//! - a transfer without progress ends after [`STALL`], in either direction;
//! - a file that is being sent, or is queued for it, is not removed.

mod incoming;

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, Once, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures::{FutureExt, Stream, StreamExt, stream};
use slog::{info, warn};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use super::replica_handle::ReplicaHandle;
use super::replica_handle::link::Link;
use super::replica_handle::transfers::OWN_TRANSFER;
use crate::base::lock::lock;
use crate::base::tasks;
use crate::consensus::node::effect::Obsolete;
use crate::consensus::node::event::{Event, SnapshotEvent, Transferred};
use crate::consensus::replica::transfer;
use crate::error::StorageError;
use crate::storage::snapshot::dir::SnapshotDir;
use crate::storage::snapshot::{CHUNK, SnapshotReader};
use crate::transport::{Held, Refusal, SnapshotStream};
use crate::types::{Index, Message, NodeId, Position, RaftId, SnapshotMeta};
use incoming::{Incoming, Slot};

/// Maximum number of concurrent outgoing transfers that are no repairs. Further ones wait.
const MAX_SENDING: usize = 2;
/// The same for repairs, which go beside those. It is above the number of voters of a single Raft.
const MAX_REPAIRS: usize = 8;
const QUEUED: &str = "it waits behind other transfers of the leader";
/// Timeout for a transfer without progress. It is long because the receiver syncs the whole file at
/// the end.
const STALL: Duration = Duration::from_secs(60);

/// Bounds the outgoing transfers. A transfer opens its file only once it has a permit of one of
/// these semaphores.
#[derive(Debug)]
pub(crate) struct SendPermits {
    files: Semaphore,
    repairs: Semaphore,
    /// For snapshots below `small_size` bytes, which must not wait behind large ones.
    small: Semaphore,
    small_size: u64,
}

impl SendPermits {
    /// Allows `small` transfers of snapshots below `small_size` bytes at a time, beside the
    /// `MAX_SENDING` larger ones.
    pub(crate) fn new(small_size: u64, small: usize) -> Arc<Self> {
        let files = Semaphore::new(MAX_SENDING);
        let small = Semaphore::new(small);
        Arc::new(Self { files, repairs: Semaphore::new(MAX_REPAIRS), small, small_size })
    }

    fn of(&self, message: &Message, is_repair: bool) -> &Semaphore {
        let is_small = message.snapshot.as_ref().is_some_and(|meta| meta.size < self.small_size);
        if is_small {
            &self.small
        } else if is_repair {
            &self.repairs
        } else {
            &self.files
        }
    }
}

/// Runs the snapshot transfers of one replica, and removes its obsolete snapshot files.
#[derive(Debug)]
pub(crate) struct Snapshotter {
    replica: Arc<ReplicaHandle>,
    snapshots: SnapshotDir,
    link: Arc<dyn Link>,
    permits: Arc<SendPermits>,
    /// The snapshot index of each outgoing transfer.
    in_use: Mutex<Vec<Index>>,
    incoming: Arc<Incoming>,
    /// Starts the task that removes a partial file if it is not resumed.
    expiry: Once,
    tasks: Mutex<JoinSet<()>>,
}

impl Snapshotter {
    /// Its transfers share `permits` with those of other groups.
    pub(crate) fn new(
        replica: Arc<ReplicaHandle>,
        snapshots: SnapshotDir,
        link: Arc<dyn Link>,
        permits: Arc<SendPermits>,
    ) -> Arc<Self> {
        Arc::new(Self {
            replica,
            snapshots,
            link,
            permits,
            in_use: Mutex::default(),
            incoming: Arc::default(),
            expiry: Once::new(),
            tasks: Mutex::default(),
        })
    }

    /// Streams a `MsgSnapshot` and the file it names to a peer, then posts `SnapshotEvent::Sent`.
    /// Never blocks; must be called in the node's runtime.
    pub(crate) fn send(self: &Arc<Self>, to: RaftId, message: Message, is_repair: bool) {
        let Some(meta) = message.snapshot.as_deref() else {
            warn!(self.replica.logger, "dropped a snapshot message that names no snapshot");
            let broken = SnapshotEvent::Sent { to, how: Transferred::Broken };
            return self.replica.inbox.complete(Event::Snapshot(broken));
        };

        lock(&self.in_use).push(meta.position.index);
        let sending = Sending {
            snapshotter: self.clone(),
            to,
            node: node_of(meta, to),
            position: meta.position,
            how: Transferred::Broken,
        };
        self.tasks().spawn(sending.run(message, is_repair).boxed());
    }

    /// How much of a peer's snapshot file this node has kept from an interrupted transfer, so that
    /// the peer can resume it.
    ///
    /// # Errors
    /// `Busy` while a transfer from this peer is open.
    pub(crate) fn held(&self, from: RaftId, file: u64) -> Result<Held, Refusal> {
        lock(&self.incoming.receiver).held(from, file)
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
        let offset = message.resume.offset;
        let (transfer, displaced) = lock(&self.incoming.receiver).accept(from, message)?;
        let slot =
            Slot { incoming: self.incoming.clone(), inbox: self.replica.inbox.clone(), transfer };
        self.expiry.call_once(|| drop(self.tasks().spawn(self.incoming.clone().expire().boxed())));

        let SnapshotMeta { position, size, .. } = slot.transfer.meta;
        let sender = node_of(&slot.transfer.meta, from);
        let is_long = size >= 100 * CHUNK as u64;
        let body = with_progress(body, offset, size, |percent| {
            if is_long && percent.is_multiple_of(10) {
                info!(self.replica.logger, "receiving snapshot"; "from" => sender, "percent" => percent);
            }
            self.replica.inbox.complete(Event::Snapshot(SnapshotEvent::Receiving {
                from,
                percent: Some(percent),
            }));
        });

        let stored = slot.store(self.snapshots.clone(), displaced, body).await;
        self.replica.note_transfer(OWN_TRANSFER, stored.as_ref().err().map(Refusal::to_string));
        let message = stored.inspect_err(|refusal| {
            warn!(self.replica.logger, "failed to receive a snapshot"; "from" => sender,
                "index" => position.index, "error" => %refusal);
        })?;
        info!(self.replica.logger, "snapshot received"; "from" => sender,
            "index" => position.index, "term" => position.term, "bytes" => size);

        if self.replica.inbox.deliver(from, &mut vec![message]) {
            Ok(())
        } else {
            Err(Refusal::Busy("the receiver's message queue is full".to_owned()))
        }
    }

    /// Removes these snapshots, except those that are being sent.
    pub(crate) fn remove(self: &Arc<Self>, obsolete: Obsolete) {
        tasks::spawn_blocking(&mut self.tasks(), self.removal(obsolete));
    }

    /// Schedules the same removal, and returns the work. It blocks if the files are on a disk.
    pub(crate) fn removal(self: &Arc<Self>, obsolete: Obsolete) -> impl FnOnce() + Send + use<> {
        let Obsolete { below: keep, kept, spare } = obsolete;
        let removal = self.snapshots.schedule_removal();
        let this = self.clone();
        move || {
            let needed = |index| kept.contains(&index) || lock(&this.in_use).contains(&index);
            if let Err(error) = removal.run(keep, spare, needed) {
                warn!(this.replica.logger, "old snapshots could not be removed; they will be tried again";
                    "below" => keep, "error" => %error);
            }
        }
    }

    /// Cancels all transfers and waits for their disk operations to finish.
    pub(crate) async fn close(&self) {
        let mut tasks = std::mem::take(&mut *lock(&self.tasks));
        tasks.shutdown().await;
        self.incoming.close().await;
    }

    /// The tasks that are still running.
    fn tasks(&self) -> MutexGuard<'_, JoinSet<()>> {
        let mut tasks = lock(&self.tasks);
        while tasks.try_join_next().is_some() {}
        tasks
    }
}

/// Wraps a body that begins at `offset`, and reports its progress in percent.
fn with_progress<'a>(
    body: SnapshotStream,
    offset: u64,
    size: u64,
    report: impl Fn(u8) + Send + 'a,
) -> impl Stream<Item = io::Result<Bytes>> + Send + 'a {
    let mut advance = transfer::progress(offset, size);
    body.inspect(move |chunk| {
        if let Some(percent) = advance(chunk.as_ref().map_or(0, Bytes::len)) {
            report(percent);
        }
    })
}

/// The node id of a member, for log messages. 0 if the snapshot is older than that member.
fn node_of(meta: &SnapshotMeta, id: RaftId) -> NodeId {
    meta.membership.by_raft(id).map_or(0, |member| member.node_id)
}

/// An outgoing transfer. Dropping it unpins its file and reports the outcome.
struct Sending {
    snapshotter: Arc<Snapshotter>,
    to: RaftId,
    node: NodeId,
    position: Position,
    /// The outcome that the drop reports. It is `Broken` until the transfer has a better one.
    how: Transferred,
}

impl Drop for Sending {
    fn drop(&mut self) {
        let Snapshotter { replica, in_use, .. } = &*self.snapshotter;
        // Only one occurrence is removed, because another transfer may send the same file.
        lock(in_use).extract_if(.., |index| *index == self.position.index).next();
        replica.inbox.complete(Event::Snapshot(SnapshotEvent::Sent { to: self.to, how: self.how }));
    }
}

impl Sending {
    async fn run(mut self, message: Message, is_repair: bool) {
        let Snapshotter { replica, snapshots, permits, .. } = &*self.snapshotter;
        let permits = permits.of(&message, is_repair);
        let is_queued = permits.available_permits() == 0;
        if is_queued {
            replica.note_transfer(self.to, Some(QUEUED.to_owned()));
        }
        // Fails only if the semaphore is closed, which never happens.
        let Ok(_permit) = permits.acquire().await else { return };
        if is_queued {
            replica.note_transfer(self.to, None);
        }

        let reading = Arc::new(Reading::default());
        match self.send(message, &reading).await {
            Ok(bytes) => {
                info!(replica.logger, "snapshot sent"; "to" => self.node,
                    "index" => self.position.index, "term" => self.position.term, "bytes" => bytes);
                self.how = Transferred::Arrived;
                replica.note_transfer(self.to, None);
            }
            Err(reason) => {
                warn!(replica.logger, "snapshot not sent; it will be retried"; "to" => self.node,
                    "index" => self.position.index, "error" => &reason);
                replica
                    .note_transfer(self.to, Some(format!("the last attempt has failed: {reason}")));
                self.how = reading.failure.get().copied().unwrap_or(self.how);
                if let Transferred::Unreadable(position) = self.how {
                    let snapshots = snapshots.clone();
                    let _ = blocking(move || snapshots.forget_number(position)).await;
                }
            }
        }
    }

    /// Returns how many bytes it has sent.
    async fn send(&self, mut message: Message, reading: &Arc<Reading>) -> Result<u64, String> {
        let Snapshotter { replica, snapshots, link, .. } = &*self.snapshotter;
        let rate_limit = &replica.host.rates.sending;
        let snapshots = snapshots.clone();
        let position = self.position;
        let to = self.to;

        let opened = blocking(move || snapshots.open_numbered(position)).await?;
        let (mut reader, file) = opened.map_err(|e| reading.fail(position, &e))?;
        let size = reader.meta().size;
        let chunk = rate_limit.chunk(CHUNK);

        let send = async {
            // If the transfer can be resumed, ask the receiver how much of this file it still has.
            // `file` is the number by which both sides identify the file.
            if transfer::offer(&mut message, reader.meta(), file, chunk as u64) {
                let held = link.snapshot_held(to, file).await?;
                if transfer::resume(&mut message, held) {
                    info!(replica.logger, "resuming snapshot"; "to" => self.node,
                        "index" => position.index, "offset" => held.bytes);
                    reader.skip(held.bytes, held.crc32);
                }
            }

            let offset = message.resume.offset;
            let inbox = replica.inbox.clone();
            let report = move |percent| {
                inbox.complete(Event::Snapshot(SnapshotEvent::Progress { to, percent }))
            };
            let body = rate_limit.limit(body_of(reader, chunk, reading.clone()));
            let body = with_progress(body, offset, size, report).boxed();
            link.send_snapshot(message, body).await.map(|()| size - offset)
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
    /// The outcome of the transfer, if the file could not be opened or read.
    failure: OnceLock<Transferred>,
}

impl Reading {
    fn fail(&self, position: Position, error: &StorageError) -> String {
        self.failure.get_or_init(|| transfer::read_failed(position, error));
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
    let next = move |(mut reader, reading): (SnapshotReader, Arc<Reading>)| async move {
        reading.progress.fetch_add(1, Ordering::Relaxed);
        let read = blocking(move || {
            let read = reader.next_chunk(chunk);
            let read =
                read.map_err(|e| io::Error::other(reading.fail(reader.meta().position, &e)))?;
            Ok(read.map(|chunk| (chunk, (reader, reading))))
        });
        read.await.map_err(io::Error::other)?
    };
    stream::try_unfold((reader, reading), next).boxed()
}

/// Runs `work` on a blocking thread. A panic becomes an error message.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, String> {
    tasks::blocking(work).await.map_err(|e| format!("the disk thread failed: {e}"))
}

#[cfg(test)]
mod tests;
