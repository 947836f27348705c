//! Validates a [`Config`]: each field against its limits, and against the other fields.

use std::time::Duration;

use super::{Config, MIB};
use crate::base::protocol;
use crate::error::{Error, Result};

/// The resolution of tokio's timers.
const SHORTEST_TICK: Duration = Duration::from_millis(1);
/// A longer tick is a mistake, and could overflow the deadlines that are computed from it.
const LONGEST_TICK: Duration = Duration::from_secs(3600);
/// The longest that anything waits for an answer.
pub(crate) const LONGEST_TIMEOUT: Duration = Duration::from_secs(30 * 24 * 3600);

/// The upper limit for `max_connections`: more connections than any machine has open, and within
/// the limit of a tokio semaphore.
const MAX_CONNECTIONS: usize = 1 << 20;
/// The largest command that a configuration allows.
const MAX_ENTRY: u64 = 1024 * MIB;

/// The name of a field, and the requirement that its value does not meet.
type Violation = (&'static str, &'static str);

impl Config {
    /// Checks every field against the others. `Raft::new` calls it.
    ///
    /// # Errors
    /// [`Error::Config`] with the field and its valid values.
    pub fn validate(&self) -> Result<()> {
        if let Some((field, reason)) = self.bad_timer().or(self.bad_count()).or(self.bad_size()) {
            return Err(Error::Config { field, reason: reason.to_owned() });
        }
        let needed = self.needed_message_size();
        // Here and in `bad_size`, a range from 1 exempts the value 0, which means automatic or
        // unlimited.
        if (1..needed).contains(&self.grpc_message_size) {
            let reason = format!(
                "must be 0 (automatic) or at least {needed} for these entry and message sizes"
            );
            return Err(Error::Config { field: "grpc_message_size", reason });
        }
        Ok(())
    }

    fn bad_timer(&self) -> Option<Violation> {
        if !(SHORTEST_TICK..=LONGEST_TICK).contains(&self.heartbeat) {
            Some(("heartbeat", "must be between a millisecond and an hour"))
        } else if self.heartbeat_tick == 0 {
            Some(("heartbeat_tick", "must be at least 1"))
        } else if self.election_tick <= self.heartbeat_tick {
            Some(("election_tick", "must be above heartbeat_tick; five to ten times is usual"))
        } else if self.election_tick > 1 << 20 {
            Some(("election_tick", "must be at most 1048576"))
        } else if self.request_timeout.is_zero() || self.request_timeout > LONGEST_TIMEOUT {
            Some(("request_timeout", "must be longer than 0, and 30 days at most"))
        } else if self.remove_dead_after.is_some_and(|after| after < self.election_timeout() * 10) {
            let reason = "must be at least ten election timeouts, or a member could be removed \
                while it restarts";
            Some(("remove_dead_after", reason))
        } else {
            None
        }
    }

    fn bad_count(&self) -> Option<Violation> {
        if self.bootstrap_expect == Some(0) {
            let reason = "must be at least 1; leave it out to bootstrap with every address \
                given to Raft::start";
            Some(("bootstrap_expect", reason))
        } else if self.bootstrap_expect.is_some_and(|expect| expect < self.min_members) {
            let reason = "must not be above bootstrap_expect: the cluster would have too few \
                initial members to ever elect a leader";
            Some(("min_members", reason))
        } else if self.max_inflight_msgs == 0 {
            Some(("max_inflight_msgs", "must be at least 1"))
        } else if self.max_pending_requests == 0 {
            Some(("max_pending_requests", "must be at least 1"))
        } else if self.snapshot_entries == 0 {
            Some(("snapshot_entries", "must be at least 1"))
        } else if self.max_protocol.is_some_and(|most| most < protocol::FLOOR) {
            let reason = "must be at least 8, because this release writes no older version. To upgrade \
                a running cluster that is held at 7, first remove max_protocol in a rolling restart \
                under raftline 0.9.0. Or remove it now, and restart all nodes at once: see \
                docs/upgrading.md#upgrade-by-a-restart-of-all-nodes. With 8, the cluster can go \
                back to 0.9.0";
            Some(("max_protocol", reason))
        } else if !(1..=MAX_CONNECTIONS).contains(&self.max_connections) {
            Some(("max_connections", "must be between 1 and 1048576"))
        } else {
            None
        }
    }

    fn bad_size(&self) -> Option<Violation> {
        if !(1..=MAX_ENTRY).contains(&self.max_entry_size) {
            Some(("max_entry_size", "must be between 1 byte and 1 GiB"))
        } else if self.max_apply_lag <= self.max_entry_size {
            let reason =
                "must be above max_entry_size, or the largest command could never be applied";
            Some(("max_apply_lag", reason))
        } else if self.snapshot_bytes == 0 {
            Some(("snapshot_bytes", "must be at least 1"))
        } else if (1..1 << 10).contains(&self.snapshot_rate) {
            Some(("snapshot_rate", "must be 0 (unlimited) or at least 1 KiB per second"))
        } else if (1..MIB).contains(&self.capture_rate) {
            Some(("capture_rate", "must be 0 (unlimited) or at least 1 MiB per second"))
        } else if !(64 << 10..=1024 * MIB).contains(&self.log_segment_size) {
            Some(("log_segment_size", "must be between 64 KiB and 1 GiB"))
        } else if self.grpc_message_size > 2 * MAX_ENTRY {
            Some(("grpc_message_size", "must be at most 2 GiB"))
        } else {
            None
        }
    }
}
