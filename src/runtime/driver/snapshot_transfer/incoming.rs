//! Writes the snapshots that peers send, on blocking threads. [`Receiver`] makes the decisions.
//!
//! `Snapshotter::receive` makes a `Slot` for each transfer. If a transfer breaks, its *partial
//! file* is kept for `RESUME_WITHIN`, so that the sender can continue where it has stopped.

use std::io;
use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError, RwLock};

use bytes::Bytes;
use futures::{Stream, StreamExt};
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::time::timeout;

use super::{STALL, blocking};
use crate::base::lock::lock;
use crate::base::tasks;
use crate::consensus::node::event::{Event, SnapshotEvent};
use crate::consensus::node::snapshots::RESUME_WITHIN;
use crate::consensus::replica::transfer::{PartialFile, Receiver, Receiving};
use crate::error::StorageError;
use crate::runtime::driver::inbox::Inbox;
use crate::storage::snapshot::dir::{SnapshotDir, SnapshotWriter};
use crate::store::space::lacks_space;
use crate::transport::{Held, Refusal};
use crate::types::Message;

/// A partial file larger than this is removed on a blocking thread.
const LARGE: u64 = 16 << 20;

impl PartialFile for SnapshotWriter {
    fn held(&self) -> Held {
        let (bytes, crc32) = self.written();
        Held { bytes, crc32 }
    }
}

/// The incoming transfers, and the partial file that can be resumed.
#[derive(Debug, Default)]
pub(super) struct Incoming {
    pub(super) receiver: Mutex<Receiver<SnapshotWriter>>,
    /// Notified whenever a partial file is kept.
    kept: Notify,
    /// Whether the node has stopped. Each disk operation holds this lock, so that the shutdown
    /// waits for it.
    ended: RwLock<bool>,
}

impl Incoming {
    /// Removes each partial file that is not resumed in time. Never ends.
    pub(super) async fn expire(self: Arc<Self>) {
        loop {
            self.kept.notified().await;
            // Each further file that is kept restarts the wait.
            while timeout(RESUME_WITHIN, self.kept.notified()).await.is_ok() {}
            self.discard().await;
        }
    }

    /// Removes the partial file, and keeps none from now on.
    pub(super) async fn close(self: &Arc<Self>) {
        lock(&self.receiver).close();
        let this = self.clone();
        // This fails only if the runtime is shutting down, and then no more disk operations start.
        let _ =
            blocking(move || *this.ended.write().unwrap_or_else(PoisonError::into_inner) = true)
                .await;
        self.discard().await;
    }

    async fn discard(&self) {
        let Some(partial) = lock(&self.receiver).expire() else { return };
        // If this fails, the next start removes the file.
        let _ = blocking(move || drop(partial)).await;
    }
}

/// One incoming transfer. A transport may drop its future at any time, even during a write, so this
/// value moves to the writing thread. Dropping it reports the end and frees the slot.
#[derive(Debug)]
pub(super) struct Slot {
    pub(super) incoming: Arc<Incoming>,
    pub(super) inbox: Arc<Inbox>,
    pub(super) transfer: Receiving<SnapshotWriter>,
}

impl Slot {
    /// Writes the body, verifies the whole snapshot, and makes it durable under its name. Returns
    /// the message for the node.
    ///
    /// `displaced` is the partial file of an earlier transfer that this one does not resume. It is
    /// dropped on a blocking thread, because that deletes the file.
    pub(super) async fn store(
        mut self,
        snapshots: SnapshotDir,
        displaced: Option<SnapshotWriter>,
        body: impl Stream<Item = io::Result<Bytes>>,
    ) -> Result<Message, Refusal> {
        let open = move |mut this: Self| {
            drop(displaced);
            this.transfer.open(|meta| reported(&this.inbox, snapshots.receive(meta))).map(|()| this)
        };
        self = self.on_disk(open).await?;

        let mut body = pin!(body);
        let mut offset = self.transfer.resume.offset;
        let stalled = |_| Refusal::Busy(format!("no progress within {STALL:?}"));
        while let Some(chunk) = timeout(STALL, body.next()).await.map_err(stalled)? {
            let chunk = match chunk {
                Ok(chunk) => chunk,
                // The data is invalid, so the partial file is deleted. That may block, so it is
                // done on a blocking thread.
                Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                    return self
                        .on_disk(move |mut this| Err(this.transfer.interrupt(&error)))
                        .await;
                }
                // The sender is about to retry, so free the slot without waiting for a thread.
                Err(error) => return Err(self.transfer.interrupt(&error)),
            };

            let len = chunk.len() as u64;
            let write = move |mut this: Self| {
                this.transfer
                    .write(|file| reported(&this.inbox, file.write_chunk(offset, &chunk)))
                    .map(|()| this)
            };
            self = self.on_disk(write).await?;
            offset += len;
        }

        self.on_disk(|mut this| this.transfer.finish(|file| reported(&this.inbox, file.finish())))
            .await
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
}

/// Reports a lack of space to the node, so that its reads name the cause (R19).
fn reported<T>(inbox: &Inbox, result: Result<T, StorageError>) -> Result<T, StorageError> {
    if result.as_ref().is_err_and(|error| lacks_space(error)) {
        inbox.complete(Event::Snapshot(SnapshotEvent::LacksSpace));
    }
    result
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.inbox.complete(Event::Snapshot(SnapshotEvent::Receiving {
            from: self.transfer.from,
            percent: None,
        }));
        if lock(&self.incoming.receiver).release(&mut self.transfer) {
            self.incoming.kept.notify_one();
        }

        // This may be the thread of the event loop, and the removal of a large file takes seconds.
        let large = self.transfer.file.take_if(|file| file.held().bytes > LARGE);
        if large.is_some() && Handle::try_current().is_ok() {
            drop(tasks::blocking(move || drop(large)));
        }
    }
}
