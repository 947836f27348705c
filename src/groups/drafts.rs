//! Passes a backup from a call of `create_from` to the replica that begins with it.
//!
//! A *draft* is a group that the catalogue lists, but that no caller reaches yet. Its *founder* is
//! its first replica, on the node of the call. `from_backup` lists the steps.
//!
//! The call and the replica run in different tasks. The call leaves its backup here with
//! `Founding::begin`, under a random number, which it also writes into the catalogue. The founder
//! reads that number there, and takes the backup with `Drafts::take` (`life::founder`). A refill
//! (`restore`) passes its backup in the same way.

use std::collections::BTreeMap;
use std::sync::Mutex;

use tokio::sync::mpsc;

pub(super) use crate::admin::restore::Incoming as Backup;
use crate::base::lock::lock;
use crate::base::system::wall_clock;
use crate::error::{Error, Result, StorageError};
use crate::offline::numbering;
use crate::runtime::driver::data_dir::random_number;
use crate::types::{Position, Term};

/// The calls of `create_from` that run on this node, by their random numbers.
#[derive(Default)]
pub(super) struct Drafts(Mutex<BTreeMap<u64, Job>>);

struct Job {
    /// None once the founder has taken the backup.
    backup: Option<Backup>,
    position: Position,
    term: Term,
    /// Carries a failure of the founder to the call. It closes when the call ends.
    caller: mpsc::Sender<Error>,
}

impl Drafts {
    pub(super) fn count(&self) -> usize {
        lock(&self.0).len()
    }

    pub(super) fn is_running(&self, call: u64) -> bool {
        lock(&self.0).contains_key(&call)
    }

    /// Returns the backup of a running call, once. With it come the position of the first snapshot,
    /// the first term, and a channel that closes when the call ends.
    pub(super) fn take(&self, call: u64) -> Option<(Backup, Position, Term, mpsc::Sender<Error>)> {
        let mut jobs = lock(&self.0);
        let job = jobs.get_mut(&call)?;
        Some((job.backup.take()?, job.position, job.term, job.caller.clone()))
    }

    /// Ends a running call with this error, unless it has an earlier one.
    pub(super) fn fail(&self, call: u64, error: Error) {
        if let Some(job) = lock(&self.0).get(&call) {
            drop(job.caller.try_send(error));
        }
    }
}

/// A call of `create_from`. Dropping it gives its draft up.
pub(super) struct Founding<'a> {
    drafts: &'a Drafts,
    pub(super) call: u64,
    /// The position of the first snapshot.
    pub(super) position: Position,
    /// Why the founder has stopped.
    pub(super) failures: mpsc::Receiver<Error>,
}

impl<'a> Founding<'a> {
    pub(super) fn begin(drafts: &'a Drafts, backup: Backup, term: Term) -> Result<Self> {
        let call = random_number()?;
        let (caller, failures) = mpsc::channel(1);
        // The new log begins above every index that the backup's cluster may have reached since.
        let index = numbering::index_above(backup.meta.position.index, wall_clock());
        let position = Position { index, ..backup.meta.position };

        lock(&drafts.0).insert(call, Job { backup: Some(backup), position, term, caller });
        Ok(Self { drafts, call, position, failures })
    }
}

impl Drop for Founding<'_> {
    fn drop(&mut self) {
        lock(&self.drafts.0).remove(&self.call);
    }
}

pub(super) fn unreadable(error: &StorageError) -> Error {
    Error::Invalid(format!("the backup cannot be read: {error}"))
}
