//! Reads and writes the snapshot files of a resync on blocking threads, so that the disk does not
//! stall the node's runtime. The source reads its snapshot with `chunks`. The target writes the
//! backup of its old state, and the downloaded snapshot, through `Partial`.
//!
//! Invariant: each write is short, and none begins after the node has begun to stop.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt, stream};
use tokio::runtime::Handle;

use crate::base::tasks;
use crate::error::{Error, Result, StorageError};
use crate::runtime::driver::data_dir::blocking;
use crate::runtime::driver::replica_handle::ReplicaHandle;
use crate::runtime::host::Phase;
use crate::storage::snapshot::SnapshotReader;
use crate::storage::snapshot::dir::{SnapshotDir, SnapshotWriter};
use crate::transport::SnapshotStream;
use crate::types::SnapshotMeta;

/// The body of a snapshot, in chunks of at most `size` bytes.
pub(super) fn chunks(reader: SnapshotReader, size: usize) -> SnapshotStream {
    let next = move |mut reader: SnapshotReader| async move {
        let read = move || reader.next_chunk(size).map(|chunk| chunk.map(|chunk| (chunk, reader)));
        tasks::blocking(read).await.map_err(io::Error::other)?.map_err(io::Error::other)
    };
    stream::try_unfold(reader, next).boxed()
}

/// Runs an operation on the snapshot directory.
pub(super) async fn on_disk<T: Send + 'static>(
    replica: &Arc<ReplicaHandle>,
    work: impl FnOnce(&SnapshotDir) -> Result<T, StorageError> + Send + 'static,
) -> Result<T> {
    let replica = replica.clone();
    blocking(move || {
        // The node waits for this lock before it releases its data directory.
        let _running = replica.staging.lock();
        let dir = replica.snapshots.get().filter(|_| replica.phase() < Phase::Stopping);
        Ok(work(dir.ok_or(Error::ShuttingDown)?)?)
    })
    .await
}

/// Checks that `needed` bytes are free beside the reserve of the log.
pub(super) async fn require_space(replica: &Arc<ReplicaHandle>, needed: u64) -> Result<()> {
    let needed = needed.saturating_add(replica.config.disk_reserve);
    match on_disk(replica, |dir| Ok(dir.free_space())).await? {
        Some(free) if free < needed => Err(Error::not_ready(format!(
            "its disk has {free} bytes free, and needs {needed}: free some space"
        ))),
        _ => Ok(()),
    }
}

/// A copy of a snapshot that is being written. Dropping it removes the file.
#[derive(Debug)]
pub(super) struct Partial {
    replica: Arc<ReplicaHandle>,
    /// None during an operation, and after one has failed.
    writer: Option<SnapshotWriter>,
}

impl Partial {
    /// Begins a temporary file for the snapshot with this metadata.
    pub(super) async fn create(replica: &Arc<ReplicaHandle>, meta: SnapshotMeta) -> Result<Self> {
        let writer = on_disk(replica, |dir| dir.receive(meta)).await?;
        Ok(Self { replica: replica.clone(), writer: Some(writer) })
    }

    pub(super) async fn write(&mut self, chunk: Bytes) -> Result<()> {
        let write = move |_: &SnapshotDir, mut writer: SnapshotWriter| {
            writer.write(&chunk).map(|()| writer)
        };
        self.writer = Some(self.take(write).await?);
        Ok(())
    }

    /// A reader of what was written.
    pub(super) async fn read_back(&mut self) -> Result<SnapshotReader> {
        let (reader, writer) = self.take(|_, writer| Ok((writer.read_back()?, writer))).await?;
        self.writer = Some(writer);
        Ok(reader)
    }

    /// Runs an operation that consumes the writer.
    pub(super) async fn take<T: Send + 'static>(
        &mut self,
        work: impl FnOnce(&SnapshotDir, SnapshotWriter) -> Result<T, StorageError> + Send + 'static,
    ) -> Result<T> {
        let failed = || StorageError::Contract("a file was used after an error".to_owned());
        let writer = self.writer.take().ok_or_else(failed)?;
        on_disk(&self.replica, move |dir| work(dir, writer)).await
    }
}

impl Drop for Partial {
    fn drop(&mut self) {
        // This may be the thread of the event loop, and the removal of a large file takes seconds.
        if let Some(writer) = self.writer.take().filter(|_| Handle::try_current().is_ok()) {
            drop(tasks::blocking(move || drop(writer)));
        }
    }
}
