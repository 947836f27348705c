//! Holds a command back until every member runs the versions that it needs.
//!
//! During a rolling upgrade, a member that is not upgraded yet could not apply a new kind of
//! command. Two versions guard against that: the *protocol* version of raftline, and the *program*
//! version, which the user sets in `Config::program_version`. The status has the versions that all
//! members support. A call that needs the version 0 needs no particular one.

use std::time::Duration;

use super::{Call, Mailbox};
use crate::base::protocol::Release;
use crate::call::reply::clock::Time;
use crate::error::{Error, Result};
use crate::runtime::driver::replica_handle::KeyTracking;
use crate::status::Status;

impl Mailbox {
    /// The version of the program that every member must run before a command with an idempotency
    /// key is proposed; 0 if any will do.
    pub(crate) fn program_for_keys(&self) -> u32 {
        // Every program with a state in SQLite knows keys, also if another Store wraps it.
        #[cfg(feature = "sqlite")]
        if self.replica.database.calls().is_some() {
            return 0;
        }
        // If the Store remembers the replies itself, an older program on another member may stop at
        // a key. So the cluster's first command with a key waits until all members run this
        // program.
        let is_first = matches!(self.replica.key_tracking, KeyTracking::Store { may_be_new: true })
            && !self.replica.status.borrow().uses_keys;
        if is_first { self.replica.config.program_version } else { 0 }
    }

    /// [`Status::program_version`], without a call to the event loop.
    #[cfg(feature = "sqlite")]
    pub(crate) fn program_version(&self) -> u32 {
        self.replica.status.borrow().program_version
    }

    /// Waits until every member supports these versions of the protocol and of the user's program.
    /// Returns what is left of the timeout. If the versions are still missing at the deadline, the
    /// error is `NotReady`.
    pub(crate) async fn await_versions(&self, protocol: u32, program: u32) -> Result<Duration> {
        self.check_caller()?;
        // With SQLite, the command also waits for the schema migrations of its program version.
        // `gate` returns None if none is pending, and otherwise a future that gives the remaining
        // time.
        #[cfg(feature = "sqlite")]
        if let Some(migrated) = self.replica.database.gate(program, self.timeout) {
            return self.with_timeout(migrated.await?).wait_for_versions(protocol, program).await;
        }

        if (protocol, program) == (0, 0)
            || has_versions(&self.replica.status.borrow(), protocol, program)
        {
            return Ok(self.timeout);
        }
        self.wait_for_versions(protocol, program).await
    }

    /// The slow path of [`Mailbox::await_versions`].
    fn wait_for_versions(&self, protocol: u32, program: u32) -> Call<'_, Duration> {
        Box::pin(async move {
            let begin = Time::now();
            let known = self.explain(self.wait_for(|s| has_versions(s, protocol, program)).await);
            let status = self.replica.status.borrow();
            let waited = Time::now().saturating_duration_since(begin);

            let reason = match known {
                Ok(_) => return Ok(self.timeout.saturating_sub(waited)),
                Err(Error::Timeout) if status.protocol < protocol => format!(
                    "a member of the cluster runs an older release, or Config::max_protocol holds \
                     the cluster back: this call needs release {} on every node",
                    Release::of(protocol).series()
                ),
                Err(Error::Timeout) => format!(
                    "the command needs version {program} of the program (Config::program_version) \
                     on every member, and some run version {}",
                    status.program_version
                ),
                Err(e) => return Err(e),
            };
            Err(Error::NotReady { reason })
        })
    }
}

fn has_versions(status: &Status, protocol: u32, program: u32) -> bool {
    status.protocol >= protocol && status.program_version >= program
}
