//! Writes the snapshots that peers send, and keeps a partial file until its sender resumes it
//! (R24).
//!
//! Invariants:
//! - A partial file is continued only by the same sender, from the same file, at the byte where it
//!   ends.
//! - At most one partial file is kept: that of the transfer which began last. It is removed after
//!   [`RESUME_WITHIN`], when another transfer begins, or when the node stops.
//! - If the bytes were wrong or the disk failed, nothing is kept.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError, RwLock};

use bytes::Bytes;
use futures::{Stream, StreamExt};
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::time::timeout;

use super::{STALL, blocking};
use crate::error::StorageError;
use crate::lock::lock;
use crate::node::snapshots::RESUME_WITHIN;
use crate::snapshot::dir::{SnapshotDir, SnapshotWriter};
use crate::tasks;
use crate::transport::{Held, Refusal};
use crate::types::{RaftId, Resume, SnapshotMeta};

/// Maximum number of concurrent incoming transfers. Further ones are refused.
const MAX_RECEIVING: usize = 2;
/// A partial file larger than this is removed on a blocking thread.
const LARGE: u64 = 16 << 20;

/// The incoming transfers, and the partial file that can be resumed.
#[derive(Debug, Default)]
pub(super) struct Incoming {
    state: Mutex<State>,
    /// Notified whenever a partial file is kept.
    kept: Notify,
    /// Whether the node has stopped. Each disk operation holds this lock, so that the shutdown
    /// waits for it.
    ended: RwLock<bool>,
}

#[derive(Debug, Default)]
struct State {
    /// Peers that are sending to us.
    senders: BTreeSet<RaftId>,
    /// The sender of the transfer that began last.
    last: RaftId,
    partial: Option<Partial>,
    closed: bool,
}

/// The beginning of a peer's file. Dropping it removes it from the disk.
#[derive(Debug)]
struct Partial {
    from: RaftId,
    file: u64,
    writer: SnapshotWriter,
}

impl Partial {
    fn is_of(&self, from: RaftId, file: u64) -> bool {
        (self.from, self.file) == (from, file)
    }
}

impl State {
    fn check_idle(&self, from: RaftId) -> Result<(), Refusal> {
        if self.senders.contains(&from) {
            return Err(Refusal::Busy("a snapshot of this sender is being received".to_owned()));
        }
        Ok(())
    }
}

impl Incoming {
    pub(super) fn held(&self, from: RaftId, file: u64) -> Result<Held, Refusal> {
        let state = lock(&self.state);
        // The sender may notice a broken connection first. Then the file can still grow here.
        state.check_idle(from)?;
        let partial = state.partial.as_ref().filter(|p| p.is_of(from, file));
        let (bytes, crc32) = partial.map_or((0, 0), |p| p.writer.written());
        Ok(Held { bytes, crc32 })
    }

    /// Reserves one of the [`MAX_RECEIVING`] slots for a peer.
    pub(super) fn claim(
        self: &Arc<Self>,
        from: RaftId,
        resume: Resume,
    ) -> Result<Receiving, Refusal> {
        let mut state = lock(&self.state);
        state.check_idle(from)?;
        if state.senders.len() >= MAX_RECEIVING {
            return Err(Refusal::Busy(format!("{MAX_RECEIVING} snapshots are being received")));
        }
        state.senders.insert(from);
        state.last = from;
        Ok(Receiving { incoming: self.clone(), from, resume, partial: state.partial.take() })
    }

    /// Removes each partial file that is not resumed in time. Never ends.
    pub(super) async fn expire(self: Arc<Self>) {
        loop {
            self.kept.notified().await;
            while timeout(RESUME_WITHIN, self.kept.notified()).await.is_ok() {}
            self.discard().await;
        }
    }

    /// Removes the partial file, and keeps none from now on.
    pub(super) async fn close(self: &Arc<Self>) {
        lock(&self.state).closed = true;
        let this = self.clone();
        // This fails only if the runtime is shutting down, and then no more disk operations start.
        let _ =
            blocking(move || *this.ended.write().unwrap_or_else(PoisonError::into_inner) = true)
                .await;
        self.discard().await;
    }

    async fn discard(&self) {
        let Some(partial) = lock(&self.state).partial.take() else { return };
        // If this fails, the next start removes the file.
        let _ = blocking(move || drop(partial)).await;
    }
}

/// One incoming transfer. A transport may drop its future at any time, even during a write, so this
/// value moves to the writing thread. Dropping it keeps the partial file and frees the slot.
#[derive(Debug)]
pub(super) struct Receiving {
    incoming: Arc<Incoming>,
    from: RaftId,
    resume: Resume,
    partial: Option<Partial>,
}

impl Receiving {
    /// Writes the body, verifies the whole snapshot, and makes it durable under its name.
    pub(super) async fn store(
        mut self,
        snapshots: SnapshotDir,
        meta: SnapshotMeta,
        body: impl Stream<Item = io::Result<Bytes>>,
    ) -> Result<SnapshotMeta, Refusal> {
        self = self.on_disk(move |this| this.open(&snapshots, meta)).await?;
        let mut body = pin!(body);
        loop {
            let chunk = match timeout(STALL, body.next()).await {
                Ok(Some(Ok(chunk))) => chunk,
                Ok(Some(Err(e))) => {
                    if e.kind() == ErrorKind::InvalidData {
                        self.on_disk(|mut this| this.take().map(drop)).await?;
                    }
                    return Err(Refusal::Busy(format!("the transfer was interrupted: {e}")));
                }
                Ok(None) => break,
                Err(_) => return Err(Refusal::Busy(format!("no progress within {STALL:?}"))),
            };
            self = self.on_disk(move |this| this.write(&chunk)).await?;
        }
        self.on_disk(|mut this| this.take()?.writer.finish().map_err(refusal)).await
    }

    /// Runs a disk operation on a blocking thread, unless the node has stopped.
    async fn on_disk<T: Send + 'static>(
        self,
        step: impl FnOnce(Self) -> Result<T, Refusal> + Send + 'static,
    ) -> Result<T, Refusal> {
        let incoming = self.incoming.clone();
        let step = move || {
            let ended = incoming.ended.read().unwrap_or_else(PoisonError::into_inner);
            if *ended {
                Err(Refusal::Busy("this node is shutting down".to_owned()))
            } else {
                step(self)
            }
        };
        blocking(step).await.map_err(Refusal::Busy)?
    }

    fn open(mut self, snapshots: &SnapshotDir, meta: SnapshotMeta) -> Result<Self, Refusal> {
        let (from, Resume { file, offset }) = (self.from, self.resume);
        // Remove any other partial file first, because the new one may need its space.
        self.partial.take_if(|p| !p.is_of(from, file) || !p.writer.continues(&meta, offset));
        let partial = match offset {
            0 => Partial { from, file, writer: snapshots.receive(meta).map_err(refusal)? },
            _ => self.take()?,
        };
        self.partial = Some(partial);
        Ok(self)
    }

    fn write(mut self, chunk: &[u8]) -> Result<Self, Refusal> {
        let mut partial = self.take()?;
        partial.writer.write(chunk).map_err(refusal)?;
        self.partial = Some(partial);
        Ok(self)
    }

    fn take(&mut self) -> Result<Partial, Refusal> {
        let reason = "there is no partial snapshot to resume: send all of it";
        self.partial.take().ok_or_else(|| Refusal::Busy(reason.to_owned()))
    }
}

impl Drop for Receiving {
    fn drop(&mut self) {
        let mut state = lock(&self.incoming.state);
        state.senders.remove(&self.from);
        let keeps = self.resume.file != 0 && state.last == self.from && !state.closed;
        if keeps && self.partial.is_some() {
            state.partial = self.partial.take();
            self.incoming.kept.notify_one();
        }
        // This may be the thread of the event loop, and the removal of a large file takes seconds.
        let large = self.partial.take_if(|p| p.writer.written().0 > LARGE);
        if let (Some(partial), Ok(runtime)) = (large, Handle::try_current()) {
            runtime.spawn_blocking(tasks::boxed(move || drop(partial)));
        }
    }
}

fn refusal(error: StorageError) -> Refusal {
    match matches!(error, StorageError::Corrupt { .. } | StorageError::Contract(_)) {
        true => Refusal::Malformed(error.to_string()),
        false => Refusal::Busy(error.to_string()),
    }
}
