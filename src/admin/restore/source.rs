//! Reads the backup of a restore on a thread of its own, because a pipe or an upload may block for
//! any time.
//!
//! Invariant: the body ends without an error only if the whole backup was verified.

use std::fmt::Display;
use std::io::Read;

use tokio::sync::oneshot;

use crate::admin::chunks;
use crate::error::{Error, Result, StorageError};
use crate::snapshot::sequential::BackupReader;
use crate::tasks;
use crate::types::SnapshotMeta;

/// The maximum number of chunks that the thread reads ahead before it waits.
const AHEAD: usize = 4;

/// A backup whose head has been read. If it is dropped, the thread ends after its current read.
pub(crate) struct Source {
    pub(crate) meta: SnapshotMeta,
    /// The body of the backup, in chunks. Read errors arrive as `Invalid`.
    pub(super) chunks: chunks::Receiver,
}

impl Source {
    /// # Errors
    /// `Invalid`, with what is wrong with the backup.
    pub(crate) async fn open<R: Read>(
        open: impl FnOnce() -> Result<BackupReader<R>, StorageError> + Send + 'static,
    ) -> Result<Self> {
        let ((head, meta), (body, chunks)) = (oneshot::channel(), chunks::pipe(AHEAD));
        // A send fails only if the restore has ended, and then needs no result.
        let read = move || {
            let mut reader = match open() {
                Ok(reader) => reader,
                Err(error) => return drop(head.send(Err(error))),
            };
            let mut more = head.send(Ok(reader.meta().clone())).is_ok();
            while more {
                let chunk = reader.next_chunk();
                more = matches!(chunk, Ok(Some(_)))
                    & body.blocking_send(chunk.map(Option::unwrap_or_default).map_err(unreadable));
            }
        };
        tasks::thread("raftline-restore", read).map_err(|error| Error::NotReady {
            reason: format!("no thread can be started to read the backup: {error}"),
        })?;
        let meta = meta.await.map_err(|_| unreadable("its reader panicked"))?;
        Ok(Self { meta: meta.map_err(unreadable)?, chunks })
    }
}

fn unreadable(reason: impl Display) -> Error {
    Error::Invalid(format!("the backup cannot be read: {reason}"))
}
