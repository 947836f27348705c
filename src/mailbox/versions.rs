//! Holds a command back until every member runs the versions that it needs.
//!
//! During a rolling upgrade, a member that is not upgraded yet could not apply a new kind of
//! command. The *program* version, which the user sets in `Config::program_version`, guards against
//! that, and the *protocol* version of raftline does so for backups. The status has the versions
//! that all members support. A call that needs the version 0 needs no particular one.

use std::time::Duration;

use super::{Call, Mailbox};
use crate::base::protocol::{FLOOR, Release};
use crate::call::reply::clock::Time;
use crate::error::{Error, Result};
use crate::runtime::driver::replica_handle::KeyTracking;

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

    /// `Status::program_version`, without a call to the event loop.
    #[cfg(feature = "sqlite")]
    pub(crate) fn program_version(&self) -> u32 {
        self.replica.status.borrow().program_version
    }

    /// Whether a member may run an older version of the user's program than this node.
    #[cfg(feature = "typed")]
    #[inline]
    pub(crate) fn is_rolling_out(&self) -> bool {
        let own = self.replica.config.program_version;
        own > 0 && self.replica.status.borrow().program_version < own
    }

    /// Waits until every member runs this version of the user's program. Returns what is left of
    /// the timeout. If the version is still missing at the deadline, the error is `NotReady`.
    pub(crate) async fn await_program(&self, program: u32) -> Result<Duration> {
        self.check_caller()?;
        // With SQLite, the command also waits for the schema migrations of its program version.
        // `gate` returns None if none is pending, and otherwise a future that gives the remaining
        // time.
        #[cfg(feature = "sqlite")]
        if let Some(migrated) = self.replica.database.gate(program, self.timeout) {
            // A replica that refuses calls explains why it has not migrated.
            let left = migrated.await.or_else(|error| {
                self.replica.admit(crate::status::gate::Call::Peek).and(Err(error))
            })?;
            return self.with_timeout(left).wait_for_program(program).await;
        }

        if program == 0 || self.replica.status.borrow().program_version >= program {
            return Ok(self.timeout);
        }
        self.wait_for_program(program).await
    }

    /// The slow path of [`Mailbox::await_program`].
    fn wait_for_program(&self, program: u32) -> Call<'_, Duration> {
        Box::pin(async move {
            let begin = Time::now();
            match self.explain(self.wait_for(|status| status.program_version >= program).await) {
                Ok(_) => {
                    Ok(self.timeout.saturating_sub(Time::now().saturating_duration_since(begin)))
                }
                Err(Error::Timeout) => Err(self.lacks_program(program)),
                Err(error) => Err(error),
            }
        })
    }

    fn lacks_program(&self, program: u32) -> Error {
        let agreed = self.replica.status.borrow().program_version;
        let why = match self.replica.config.max_program_version.filter(|cap| *cap < program) {
            Some(cap) => format!(
                "Config::max_program_version is {cap} on this node: remove that setting on every \
                 node to complete the rollout"
            ),
            None => format!(
                "some run version {agreed}, or Config::max_program_version holds them at it"
            ),
        };
        Error::not_ready(format!(
            "the command needs version {program} of the program (Config::program_version) on every \
             member, and {why}"
        ))
    }

    /// Waits until the cluster can restore a backup of this protocol version. A member that cannot
    /// read the version would accept the file, and stop when it has to restore it.
    pub(crate) async fn await_protocol(&self, of_backup: u32) -> Result<()> {
        self.check_caller()?;
        let needed = of_backup.max(FLOOR);
        match self.explain(self.wait_for(|status| status.protocol >= needed).await) {
            Err(Error::Timeout) => Err(Error::not_ready(format!(
                "a member of the cluster runs an older release, or Config::max_protocol holds \
                     the cluster back: this call needs release {} on every node",
                Release::of(needed).series()
            ))),
            reached => reached.map(drop),
        }
    }
}
