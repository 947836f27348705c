//! The settings that a node derives from its `Config`, in ticks and bytes.

use std::time::Duration;

use crate::config::Config;
use crate::storage::log::MAX_WRITE_BYTES;

/// The derived settings. Those that need no conversion are read from `Core::config`.
#[derive(Clone, Debug)]
pub(super) struct Limits {
    /// The length of a tick.
    pub(super) heartbeat: Duration,
    pub(super) heartbeat_tick: u64,
    pub(super) election_tick: u64,
    /// The size up to which this node fills messages, in bytes (`Config::message_size`).
    pub(super) message_size: u64,
    /// A batch for the disk takes no more entries once it holds this many bytes.
    pub(super) max_batch: u64,
    /// `Config::remove_dead_after`, in ticks.
    pub(super) remove_dead_after: Option<u64>,
    /// How many bytes of applied entries stay in memory. None if the log cannot read entries back.
    pub(super) eviction_window: Option<u64>,
    /// The newest protocol version that this program can read.
    pub(super) speaks: u32,
    /// The newest protocol version to which this node allows the cluster to upgrade.
    pub(super) protocol: u32,
    /// The version of the user's program.
    pub(super) program: u32,
    /// The most bytes of entries that a peer may send in one message. It is the limit of the
    /// transport, so that a member that is configured with larger limits is not rejected.
    pub(super) max_inbound: usize,
}

impl Limits {
    pub(super) fn new(c: &Config, speaks: u32) -> Self {
        Self {
            heartbeat: c.heartbeat,
            heartbeat_tick: c.heartbeat_tick as u64,
            election_tick: c.election_tick as u64,
            message_size: c.message_size(),
            max_batch: c.max_size_per_msg.saturating_mul(4).min(MAX_WRITE_BYTES),
            remove_dead_after: c.remove_dead_after.map(|after| c.ticks(after)),
            eviction_window: None,
            speaks,
            protocol: c.newest_protocol().min(speaks),
            program: c.program_version,
            max_inbound: usize::try_from(c.largest_message()).unwrap_or(usize::MAX),
        }
    }

    /// Converts ticks to milliseconds.
    pub(super) fn millis(&self, ticks: u64) -> u64 {
        let micros = self.heartbeat.as_micros().saturating_mul(u128::from(ticks));
        u64::try_from(micros / 1000).unwrap_or(u64::MAX)
    }
}
