//! How far this node has migrated, as its callers, its log and its health see it.
//!
//! Invariant: the writer records each result. So it is known on every node, and also if the caller
//! that has proposed the migration has gone.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, OnceLock};

use crate::base::lock::lock;
use crate::call::reply::clock::Time;
use crate::error::{Error, Result};
use crate::mailbox::Mailbox;
use crate::status::alarm::Kind;

#[derive(Default)]
pub(super) struct Progress {
    /// The number of migrations in the last commit.
    count: AtomicUsize,
    /// Why the next migration has failed. It would fail again until the state is replaced.
    failure: Mutex<Option<String>>,
    /// The node, once the database has a handle.
    mailbox: OnceLock<Mailbox>,
    /// Held by the call that proposes a migration.
    pub(super) turn: tokio::sync::Mutex<()>,
    /// Until when calls wait for a new cluster to agree on a program version.
    pub(super) patience: OnceLock<Time>,
}

impl Progress {
    pub(super) fn attach(&self, mailbox: &Mailbox) {
        let failure = lock(&self.failure);
        self.mailbox.get_or_init(|| mailbox.clone());
        self.set_alarm(failure.clone());
    }

    pub(super) fn count(&self) -> usize {
        self.count.load(Ordering::Acquire)
    }

    /// Records the number of migrations after a start, a migration or a restore.
    pub(super) fn set_count(&self, count: usize) {
        self.set_failure(None);
        self.count.store(count, Ordering::Release);
    }

    pub(super) fn set_failure(&self, reason: Option<String>) {
        let mut failure = lock(&self.failure);
        failure.clone_from(&reason);
        self.set_alarm(reason);
    }

    fn set_alarm(&self, reason: Option<String>) {
        if let Some(mailbox) = self.mailbox.get() {
            mailbox.group.set_alarm(Kind::MigrationFailed, reason);
        }
    }

    pub(super) fn log_migration(&self, before: u32, version: u32) {
        if let Some(mailbox) = self.mailbox.get() {
            slog::info!(mailbox.group.logger, "the schema was migrated";
                "version" => version, "before" => before);
        }
    }

    /// Fails if the next migration has failed.
    pub(super) fn check(&self) -> Result<()> {
        lock(&self.failure).as_deref().map_or(Ok(()), |reason| Err(failure(reason)))
    }
}

/// The error of a call that needs a migration which has failed.
pub(super) fn failure(reason: &str) -> Error {
    Error::Invalid(format!(
        "{reason}. This call had no effect. Fix the migration, give it a higher version, and \
         deploy that program"
    ))
}
