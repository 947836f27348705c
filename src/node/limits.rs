//! The settings of a node.

use super::{envelope, validate};
use crate::config::Config;
use crate::log::MUCH_TO_WRITE;
use crate::types::Index;

/// The parts of the configuration that a node needs, in ticks and bytes.
#[derive(Clone, Debug)]
pub(super) struct Limits {
    pub(super) heartbeat: std::time::Duration,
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
    pub(super) skip_apply: Vec<Index>,
    /// The newest protocol version that this program reads.
    pub(super) speaks: u32,
    /// The newest protocol version to which this node lets the cluster rise.
    pub(super) protocol: u32,
    /// The version of the user's program.
    pub(super) program: u32,
    pub(super) gate: validate::Limits,
}

impl Limits {
    /// The shortest and the longest time to wait for the answer to a ReadIndex round, in ticks.
    pub(super) fn round_timeout(&self) -> (u64, u64) {
        (2 * self.heartbeat_tick, self.election_tick)
    }

    pub(super) fn new(c: &Config, speaks: u32) -> Self {
        Self {
            heartbeat: c.heartbeat,
            heartbeat_tick: c.heartbeat_tick as u64,
            election_tick: c.election_tick as u64,
            min_members: c.min_members,
            max_size_per_msg: c.max_size_per_msg,
            message_size: c.message_size(),
            max_batch: c.max_size_per_msg.saturating_mul(4).min(MUCH_TO_WRITE),
            max_apply_lag: c.max_apply_lag,
            remove_dead_after: c.remove_dead_after.map(|after| c.ticks(after)),
            snapshot_entries: c.snapshot_entries,
            snapshot_bytes: c.snapshot_bytes,
            snapshot_trailing_entries: c.snapshot_trailing_entries,
            snapshot_trailing_bytes: c.snapshot_trailing_bytes,
            skip_apply: c.skip_apply.clone(),
            speaks,
            protocol: c.newest_protocol().min(speaks),
            program: if speaks >= envelope::V2 { c.program_version } else { 0 },
            gate: validate::Limits::new(c),
        }
    }
}
