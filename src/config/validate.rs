//! Validates a [`Config`]: each field against its limits, and against the other fields.

use std::time::Duration;

use super::{Config, MIB};
use crate::error::{Error, Result};

/// The resolution of tokio's timers.
const SHORTEST_TICK: Duration = Duration::from_millis(1);
/// A longer tick is a mistake, and could overflow the deadlines that are computed from it.
const LONGEST_TICK: Duration = Duration::from_secs(3600);
/// The longest that anything waits for an answer.
pub(crate) const LONGEST_TIMEOUT: Duration = Duration::from_secs(30 * 24 * 3600);

/// More than any machine has open, and within the limit of a tokio semaphore.
const MAX_CONNECTIONS: usize = 1 << 20;
/// The largest command that a configuration allows.
const MAX_ENTRY: u64 = 1024 * MIB;

impl Config {
    /// Checks every field against the others. `Raft::new` calls it.
    ///
    /// # Errors
    /// [`Error::Config`] with the field and its valid values.
    pub fn validate(&self) -> Result<()> {
        self.check_timers()?;
        self.check_bootstrap()?;
        self.check_counts()?;
        self.check_sizes()
    }

    fn check_timers(&self) -> Result<()> {
        check(
            (SHORTEST_TICK..=LONGEST_TICK).contains(&self.heartbeat),
            "heartbeat",
            "must be between a millisecond and an hour",
        )?;
        check(self.heartbeat_tick > 0, "heartbeat_tick", "must be at least 1")?;
        check(
            self.election_tick > self.heartbeat_tick,
            "election_tick",
            "must be above heartbeat_tick; five to ten times is usual",
        )?;
        check(self.election_tick <= 1 << 20, "election_tick", "must be at most 1048576")?;
        check(
            !self.request_timeout.is_zero() && self.request_timeout <= LONGEST_TIMEOUT,
            "request_timeout",
            "must be longer than 0, and 30 days at most",
        )?;
        check(
            self.remove_dead_after.is_none_or(|after| after >= self.election_timeout() * 10),
            "remove_dead_after",
            "must be at least ten election timeouts, or a member could be removed while it \
             restarts",
        )
    }

    fn check_bootstrap(&self) -> Result<()> {
        check(
            self.bootstrap_expect != Some(0),
            "bootstrap_expect",
            "must be at least 1; leave it out to bootstrap with all addresses given to start",
        )?;
        check(
            self.bootstrap_expect.is_none_or(|expect| expect >= self.min_members),
            "min_members",
            "must not be above bootstrap_expect: the cluster would have too few initial members \
             to ever elect a leader",
        )
    }

    fn check_counts(&self) -> Result<()> {
        check(self.max_inflight_msgs > 0, "max_inflight_msgs", "must be at least 1")?;
        check(self.max_pending_requests > 0, "max_pending_requests", "must be at least 1")?;
        check(self.snapshot_entries > 0, "snapshot_entries", "must be at least 1")?;
        check(
            self.max_protocol != Some(0),
            "max_protocol",
            "must be at least 1; leave it out to use the newest version that all members speak",
        )?;
        check(
            (1..=MAX_CONNECTIONS).contains(&self.max_connections),
            "max_connections",
            "must be between 1 and 1048576",
        )
    }

    fn check_sizes(&self) -> Result<()> {
        check(
            (1..=MAX_ENTRY).contains(&self.max_entry_size),
            "max_entry_size",
            "must be between 1 byte and 1 GiB",
        )?;
        check(
            self.max_apply_lag > self.max_entry_size,
            "max_apply_lag",
            "must be above max_entry_size, or the largest command could never be applied",
        )?;
        check(self.snapshot_bytes > 0, "snapshot_bytes", "must be at least 1")?;
        check(
            self.snapshot_rate == 0 || self.snapshot_rate >= 1 << 10,
            "snapshot_rate",
            "must be 0 (unlimited) or at least 1 KiB per second",
        )?;
        check(
            self.capture_rate == 0 || self.capture_rate >= MIB,
            "capture_rate",
            "must be 0 (unlimited) or at least 1 MiB per second",
        )?;
        check(
            (64 << 10..=1024 * MIB).contains(&self.log_segment_size),
            "log_segment_size",
            "must be between 64 KiB and 1 GiB",
        )?;
        let needed = self.needed_message_size();
        check(
            self.grpc_message_size <= 2 * MAX_ENTRY,
            "grpc_message_size",
            "must be at most 2 GiB",
        )?;
        check(
            self.grpc_message_size == 0 || self.grpc_message_size >= needed,
            "grpc_message_size",
            format!("must be 0 (automatic) or at least {needed} for these entry and message sizes"),
        )
    }
}

fn check(ok: bool, field: &'static str, reason: impl Into<String>) -> Result<()> {
    if ok { Ok(()) } else { Err(Error::Config { field, reason: reason.into() }) }
}
