//! How far this node has migrated, as its callers, its log and its health see it.
//!
//! The writer records here how many migrations the database has had, and why the next one has
//! failed. `migrate` reads that to decide whether to propose a migration. Each change is reported
//! to the node, as alarms and as an `Event::Database`. A migration is *pending* if it is enabled
//! and the database has not had it.
//!
//! Invariant: each replica records a migration of the log that had no effect, whether its SQL has
//! failed, an operator has skipped it, or it has fitted nowhere. So that is known on every node, and
//! also if the caller that has proposed it has gone.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock};

use bytes::Bytes;
use rusqlite::Connection;

use super::schema::{self, Applied, Migrations};
use super::{text, tokens};
use crate::base::lock::lock;
use crate::base::protocol::DATABASE_RULES;
use crate::call::reply::clock::Time;
use crate::consensus::node::event::{Database, Event};
use crate::error::{Error, Result};
use crate::mailbox::Mailbox;
use crate::runtime::driver::replica_handle::database::calls::Calls;
use crate::runtime::driver::replica_handle::database::{Allowed, HasRoom};
use crate::status::alarm::Kind;
use crate::types::NodeId;

/// After this many of its instructions, SQLite asks whether to interrupt a statement.
const INSTRUCTIONS_PER_CHECK: i32 = 10_000;

#[derive(Default)]
pub(super) struct Progress {
    /// The migrations of the program.
    pub(super) known: OnceLock<Migrations>,
    /// The digests of the enabled migrations, which the members compare: see `agreement`.
    pub(super) digests: OnceLock<Bytes>,
    /// The migrations that the database has had with another text, such as with their "down" part.
    pub(super) deviating: Mutex<Vec<Applied>>,
    /// The number of migrations in the last commit.
    count: AtomicUsize,
    /// The highest count of this run, which a restore does not lower.
    highest: AtomicUsize,
    /// Why the next migration has failed.
    failure: Mutex<Option<Failure>>,
    /// A member whose program has another text for a pending migration.
    conflict: Mutex<Option<NodeId>>,
    /// The node, once the database has a handle.
    mailbox: OnceLock<Mailbox>,
    /// Held by the call that proposes a migration.
    pub(super) proposing: tokio::sync::Mutex<()>,
    /// Until when calls wait for a new cluster to agree on a program version.
    pub(super) patience: OnceLock<Time>,
    /// The agreed versions when a member last failed to confirm the next migration. Calls do not ask
    /// again until those change.
    pub(super) unconfirmed_at: Mutex<Option<(u32, Allowed)>>,
    /// Shows the node which call of the program is running, and lets a stop interrupt it.
    pub(super) calls: Arc<Calls>,
}

/// Why the next migration has had no effect.
pub(super) struct Failure {
    pub(super) reason: String,
    /// The protocol version of the attempt. `Progress::check` allows another attempt if the cluster
    /// has newer rules by now. So 0, which is below every version, always allows one: it stands for
    /// a failure that was only a trial, or that the operator wants repeated.
    pub(super) protocol: u32,
    /// Set if the migration has fitted on no replica. It is repeated when there is more room.
    pub(super) has_room: Option<HasRoom>,
}

impl Progress {
    /// Links the database to its node, and reports the state of the schema for the first time.
    pub(super) fn attach(self: &Arc<Self>, mailbox: &Mailbox) {
        if self.mailbox.set(mailbox.clone()).is_ok() {
            mailbox.replica.database.attach(Arc::<Self>::downgrade(self), self.calls.clone());
            self.change(|_| ());
        }
    }

    /// Lets a replica that stops interrupt the calls on this connection. Unlike `sqlite3_interrupt`,
    /// a handler cannot be missed between two statements, and never hits a commit.
    pub(super) fn watch(&self, db: &mut Connection) {
        let calls = self.calls.clone();
        // It fails only for a connection that rusqlite has not opened.
        _ = db.progress_handler(INSTRUCTIONS_PER_CHECK, Some(move || calls.interrupts()));
    }

    pub(super) fn mailbox(&self) -> Result<&Mailbox> {
        self.mailbox.get().ok_or(Error::ShuttingDown)
    }

    /// The migrations of the program, up to the version that it offers.
    pub(super) fn enabled(&self) -> Migrations {
        let known = self.known.get().copied().unwrap_or_default();
        let up_to = |limit| known.partition_point(|(version, _)| *version <= limit);
        let Some(mailbox @ Mailbox { replica, .. }) = self.mailbox.get() else {
            return known.split_at(up_to(0)).0;
        };
        let mut count = up_to(replica.config.program_version);
        if replica.config.max_program_version.is_some() {
            let allowed =
                if let Allowed::UpTo(version) = replica.allowed_migrations() { version } else { 0 };
            let offered = replica.config.offered_version(mailbox.program_version().max(allowed));
            // The first one never waits, because an empty database serves no call.
            count = count.min(up_to(offered).max(self.highest()).max(1));
        }
        known.split_at(count).0
    }

    pub(super) fn pending(&self) -> Migrations {
        self.enabled().get(self.count()..).unwrap_or_default()
    }

    pub(super) fn count(&self) -> usize {
        self.count.load(Ordering::Acquire)
    }

    pub(super) fn highest(&self) -> usize {
        self.highest.load(Ordering::Acquire)
    }

    /// Records the number of migrations in the database. The same number changes nothing.
    pub(super) fn set_count(&self, count: usize) {
        if count != self.count() {
            self.change(|failure| {
                self.highest.fetch_max(count, Ordering::AcqRel);
                self.count.store(count, Ordering::Release);
                *failure = None;
                *lock(&self.conflict) = None;
            });
        }
    }

    /// Records that a command with these migrations had no effect, unless this program would propose
    /// others. An attempt with an old text, or with a "down" part, must not block the next one.
    pub(super) fn on_failed(&self, tried: &[Applied], new: Failure) {
        let known = self.known.get().copied().unwrap_or_default();
        let is_own = |(ran, own): (&Applied, &(u32, &str))| {
            tokens::difference(&ran.1, &text::proposed(own.1)).is_none()
        };
        if tried.len() > self.count()
            && schema::check_known(tried, known).is_ok()
            && tried.iter().zip(known).skip(self.count()).all(is_own)
        {
            self.change(|failure| *failure = Some(new));
        }
    }

    /// Records that the migrations after the first `count` have failed, perhaps before they reached
    /// the log. It does nothing if the count has changed meanwhile, or if a failure under the same
    /// or a newer protocol version is recorded.
    pub(super) fn set_refused(&self, count: usize, reason: String, protocol: u32) {
        self.change(|failure| {
            if count == self.count() && failure.as_ref().is_none_or(|f| f.protocol < protocol) {
                *failure = Some(Failure { reason, protocol, has_room: None });
            }
        });
    }

    /// Call it when the state was replaced.
    pub(super) fn forget_failure(&self) {
        self.change(|failure| *failure = None);
    }

    pub(super) fn set_conflict(&self, node: Option<NodeId>) {
        if *lock(&self.conflict) != node {
            self.change(|_| *lock(&self.conflict) = node.filter(|_| !self.pending().is_empty()));
        }
    }

    /// Allows one more attempt, and keeps the alarm. Returns false if no migration has failed.
    pub(super) fn unblock(&self) -> bool {
        self.change(|failure| failure.as_mut().map(|failure| failure.protocol = 0).is_some())
    }

    /// Makes a change under the lock of `failure`, and reports the result to the node. The lock is
    /// held until the report is sent, so reports keep the order of the changes.
    fn change<T>(&self, change: impl FnOnce(&mut Option<Failure>) -> T) -> T {
        let mut failure = lock(&self.failure);
        let result = change(&mut failure);
        *lock(&self.unconfirmed_at) = None;

        let Some(Mailbox { replica, .. }) = self.mailbox.get() else { return result };
        let conflict = lock(&self.conflict).map(|node| {
            format!("node {node} has another text for a pending migration: deploy one program")
        });
        replica.set_alarm(
            Kind::MigrationFailed,
            conflict.or(failure.as_ref().map(|f| f.reason.clone())),
        );
        // Without any migration, the database refuses all commands. A failure with protocol 0
        // raises no such alarm, because another attempt follows.
        let refuses = self.count() == 0 && failure.as_ref().is_some_and(|f| f.protocol > 0);
        replica.set_alarm(Kind::NoSchema, refuses.then(|| "the database has no tables".to_owned()));

        let version = |(version, _): &(u32, &str)| *version;
        replica.inbox.complete(Event::Database(Database {
            // SQLite belongs to the node, so group 0 reports it once for all.
            sqlite: if replica.is_hosted() { 0 } else { super::version() },
            schema: self.enabled().iter().take(self.count()).next_back().map_or(0, version),
            pending: self.pending().first().map(version),
        }));
        result
    }

    pub(super) fn log_failed_vacuum(&self, reason: &str) {
        if let Some(mailbox) = self.mailbox.get() {
            slog::warn!(mailbox.replica.logger, "cannot shrink the database yet"; "reason" => reason);
        }
    }

    pub(super) fn log_migration(&self, before: u32, version: u32) {
        if let Some(mailbox) = self.mailbox.get() {
            slog::info!(mailbox.replica.logger, "the schema was migrated";
                "version" => version, "before" => before);
        }
    }

    /// Fails if the next migration has failed under the rules that the cluster uses now.
    pub(super) fn check(&self) -> Result<()> {
        // Versions above `DATABASE_RULES` count as the same rules, so they allow no new attempt.
        let rules = self.mailbox()?.replica.view().protocol().min(DATABASE_RULES);
        match &*lock(&self.failure) {
            Some(Failure { protocol, .. }) if *protocol < rules => Ok(()),
            Some(Failure { has_room: Some(has_room), .. }) if has_room() => Ok(()),
            Some(Failure { reason, has_room: Some(_), .. }) => Err(Error::Invalid(format!(
                "{reason}. This call needs that migration, and had no effect"
            ))),
            Some(Failure { reason, .. }) => Err(Error::Invalid(format!(
                "{reason}. This call needs that migration, and had no effect. Repair the rows and \
                 run `raftctl retry`, or deploy a program with a fixed migration"
            ))),
            None => Ok(()),
        }
    }
}
