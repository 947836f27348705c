//! The settings of a node, in ticks and bytes.

use std::time::Duration;

use super::{envelope, validate};
use crate::config::Config;
use crate::log::MAX_WRITE_BYTES;
use crate::types::Index;

/// The parts of the configuration that a node needs.
#[derive(Clone, Debug)]
pub(super) struct Limits {
    /// The length of a tick.
    pub(super) heartbeat: Duration,
    pub(super) heartbeat_tick: u64,
    pub(super) election_tick: u64,
    pub(super) min_members: usize,
    pub(super) max_size_per_msg: u64,
    /// The size up to which this node fills messages, in bytes (`Config::message_size`).
    pub(super) message_size: u64,
    /// A batch for the disk takes no more entries once it holds this many bytes.
    pub(super) max_batch: u64,
    pub(super) max_apply_lag: u64,
    pub(super) remove_dead_after: Option<u64>,
    pub(super) snapshot_entries: u64,
    pub(super) snapshot_bytes: u64,
    pub(super) snapshot_trailing_entries: u64,
    pub(super) snapshot_trailing_bytes: u64,
    /// How many bytes of applied entries stay in memory. None if the log cannot read entries back.
    pub(super) eviction_window: Option<u64>,
    pub(super) skip_apply: Vec<Index>,
    /// The newest protocol version that this program can read.
    pub(super) speaks: u32,
    /// The newest protocol version to which this node allows the cluster to upgrade.
    pub(super) protocol: u32,
    /// The version of the user's program.
    pub(super) program: u32,
    pub(super) inbound: validate::Limits,
}

impl Limits {
    pub(super) fn new(c: &Config, speaks: u32) -> Self {
        Self {
            heartbeat: c.heartbeat,
            heartbeat_tick: c.heartbeat_tick as u64,
            election_tick: c.election_tick as u64,
            min_members: c.min_members,
            max_size_per_msg: c.max_size_per_msg,
            message_size: c.message_size(),
            max_batch: c.max_size_per_msg.saturating_mul(4).min(MAX_WRITE_BYTES),
            max_apply_lag: c.max_apply_lag,
            remove_dead_after: c.remove_dead_after.map(|after| c.ticks(after)),
            snapshot_entries: c.snapshot_entries,
            snapshot_bytes: c.snapshot_bytes,
            snapshot_trailing_entries: c.snapshot_trailing_entries,
            snapshot_trailing_bytes: c.snapshot_trailing_bytes,
            eviction_window: None,
            skip_apply: c.skip_apply.clone(),
            speaks,
            protocol: c.newest_protocol().min(speaks),
            program: if speaks >= envelope::V2 { c.program_version } else { 0 },
            inbound: validate::Limits::new(c),
        }
    }

    /// The minimum and the maximum timeout of a ReadIndex round, in ticks.
    pub(super) fn round_timeout(&self) -> (u64, u64) {
        (2 * self.heartbeat_tick, self.election_tick)
    }

    /// Converts ticks to milliseconds.
    pub(super) fn millis(&self, ticks: u64) -> u64 {
        let micros = self.heartbeat.as_micros().saturating_mul(u128::from(ticks));
        u64::try_from(micros / 1000).unwrap_or(u64::MAX)
    }
}
