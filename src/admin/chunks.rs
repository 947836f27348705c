//! Carries a backup in chunks between a task and a thread that may block.
//!
//! The threads belong to no runtime, because a mailbox works on any executor, and a pipe or an
//! upload may block for any time.
//!
//! Invariant: only an empty chunk ends the stream. If the sender is dropped before that, the
//! receiver gets an error, so an interrupted transfer never looks complete.

use std::io::{self, Read};
use std::iter;
use std::panic::{AssertUnwindSafe, catch_unwind};

use bytes::Bytes;
use tokio::sync::{Semaphore, mpsc, oneshot};

use crate::base::{system, tasks};
use crate::error::{Error, Result, StorageError};
use crate::storage::snapshot;
use crate::store::panic_text;

/// The maximum number of chunks that a thread reads ahead before it waits.
const READ_AHEAD: usize = 4;

/// The receiving end of a stream of chunks.
pub(super) struct Chunks(pub(super) mpsc::Receiver<Result<Bytes>>);

impl Chunks {
    /// Reads the chunks on a new thread. The thread ends after an error, or after its current read
    /// if the returned `Chunks` is dropped.
    pub(super) fn read_ahead(
        chunks: impl Iterator<Item = Result<Bytes>> + Send + 'static,
    ) -> Result<Self> {
        // A simulation waits until the thread has ended, so all chunks must fit.
        let ahead = if system::is_simulated() { Semaphore::MAX_PERMITS } else { READ_AHEAD };
        let (sender, receiver) = mpsc::channel(ahead);
        spawn(move || {
            for chunk in chunks.chain([Ok(Bytes::new())]) {
                let failed = chunk.is_err();
                if sender.blocking_send(chunk).is_err() || failed {
                    return;
                }
            }
        })?;
        Ok(Self(receiver))
    }

    /// The next chunk; empty at the end.
    pub(super) async fn next(&mut self) -> Result<Bytes> {
        self.0.recv().await.unwrap_or_else(interrupted)
    }

    /// The chunks as a reader, for a thread that may block.
    pub(super) fn into_reader(mut self) -> impl Read {
        let chunks = iter::repeat_with(move || self.0.blocking_recv().unwrap_or_else(interrupted));
        snapshot::concat(chunks.take_while(|chunk| !chunk.as_ref().is_ok_and(Bytes::is_empty)))
    }
}

fn interrupted() -> Result<Bytes> {
    Err(Error::Invalid("the transfer of the backup was interrupted".to_owned()))
}

/// Runs work on a thread of its own. The outer error means that the thread could not run it. The
/// inner result is that of `work`, in which a panic becomes an IO error of the operation `op`.
pub(crate) async fn on_thread<T: Send + 'static>(
    op: &'static str,
    work: impl FnOnce() -> Result<T, StorageError> + Send + 'static,
) -> Result<Result<T, StorageError>> {
    let (sender, done) = oneshot::channel();
    spawn(move || {
        let outcome = catch_unwind(AssertUnwindSafe(work));
        // The send fails only if the caller was dropped.
        drop(sender.send(outcome));
    })?;

    let outcome = done.await.map_err(|_| Error::ShuttingDown)?;
    Ok(outcome.unwrap_or_else(|panic| {
        let source = io::Error::other(panic_text(&*panic));
        Err(StorageError::Io { op, path: "the backup".into(), source })
    }))
}

fn spawn(work: impl FnOnce() + Send + 'static) -> Result<()> {
    tasks::thread("raftline-backup", work).map(drop).map_err(|error| {
        Error::not_ready(format!("no thread can be started for the backup: {error}"))
    })
}
