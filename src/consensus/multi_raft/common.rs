//! The state of a node that all its replicas share, and that each step borrows.
//!
//! `MultiRaft` owns it, and passes it to `Slot::step`. To *trim* a log is to take a snapshot and
//! compact the log before that would be due.

use std::collections::{BTreeSet, VecDeque};

use super::bundle::Bundles;
use super::measured::Measured;
use super::pulses::Pulses;
use super::waiting::Waiting;
use super::writes::Writes;
use crate::config::Config;
use crate::consensus::node::effect::Effect;
use crate::consensus::node::hosted::buffers::Buffers;
use crate::consensus::replica::input::Input;
use crate::storage::log::shared::GroupId;
use crate::types::RaftId;

#[derive(Debug)]
pub(super) struct Common {
    pub(super) heartbeat_tick: u64,
    pub(super) election_tick: u64,
    pub(super) pulses: Pulses,
    pub(super) bundles: Bundles,
    pub(super) writes: Writes,
    pub(super) measured: Measured,
    /// The newest protocol version that any replica has written.
    pub(super) protocol: u32,
    /// The version of the program in group 0.
    pub(super) program: u32,
    /// Whether the current turn leaves calls for later ones.
    pub(super) is_overloaded: bool,
    /// As `Node::has_many_opposed_nodes` of group 0.
    pub(super) has_many_opposed_nodes: bool,
    pub(super) waiting: Waiting,
    /// The size of the entries in all logs, in bytes.
    pub(super) log_bytes: u64,
    /// While all logs together are larger, replicas that are awake evict their entries, too.
    pub(super) max_cached_bytes: u64,
    /// The bytes that wait for the Stores or the disk, and their bound.
    pub(super) lag: u64,
    max_lag: u64,
    /// While all logs together are too large: the size from which a busy one is trimmed.
    pub(super) share_of_log: Option<u64>,
    /// How much log each replica that is awake may keep for members that take no entries, in bytes.
    pub(super) straggler_bytes: u64,
    /// The replicas that wait for a permit to trim their logs.
    pub(super) trim_queue: VecDeque<GroupId>,
    /// How many replicas have such a permit now.
    pub(super) trimming: usize,
    /// The groups whose leadership this node must still hand over before it stops.
    pub(super) handing: BTreeSet<GroupId>,
    /// The buffers of the replica that is being stepped.
    pub(super) input: Input,
    pub(super) buffers: Buffers,
    pub(super) effects: Vec<Effect>,
}

impl Common {
    pub(super) fn new(config: &Config, node: RaftId, boot: u64) -> Self {
        let election_tick = config.election_tick as u64;
        let tick_millis = u64::try_from(config.heartbeat.as_millis()).unwrap_or(u64::MAX);
        Self {
            heartbeat_tick: config.heartbeat_tick as u64,
            election_tick,
            pulses: Pulses::new(election_tick, tick_millis),
            bundles: Bundles::new(node, boot),
            writes: Writes::default(),
            measured: Measured::default(),
            protocol: 0,
            program: 0,
            is_overloaded: false,
            has_many_opposed_nodes: false,
            waiting: Waiting::default(),
            log_bytes: 0,
            max_cached_bytes: config.log_segment_size,
            lag: 0,
            max_lag: config.max_apply_lag,
            share_of_log: None,
            straggler_bytes: config.disk_reserve,
            trim_queue: VecDeque::new(),
            trimming: 0,
            handing: BTreeSet::new(),
            input: Input::default(),
            buffers: Buffers::default(),
            effects: Vec::new(),
        }
    }

    pub(super) fn is_disk_stalled(&self) -> bool {
        self.writes.is_stalled(self.pulses.tick, 4 * self.election_tick, self.heartbeat_tick)
    }

    /// Whether work may wait for a later step. It counts as lag until then, so it must not bring the
    /// node near its bound (R19).
    pub(super) fn may_defer(&self) -> bool {
        self.lag < self.max_lag / 4
    }
}
