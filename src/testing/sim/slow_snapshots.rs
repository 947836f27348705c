//! Stores that apply nothing while they capture their state, and the check that no leader waits
//! for one (R41).

use super::marks::Mark;
use super::plan::Knob;
use super::schedule::{MS, Time};
use super::world::World;
use crate::consensus::node::snapshots::slow::WAIT_TIMEOUTS;
use crate::types::NodeId;

/// With a slower disk, a leadership transfer can fail without any fault.
const FAST_DISK_US: u64 = 5000;

/// What the check remembers about a running node.
#[derive(Debug, Default)]
pub(super) struct SlowSnapshot {
    /// When the Store declined a snapshot that it has not taken since.
    declined: Option<Time>,
    /// Until this time the Store is busy with such a snapshot.
    busy_until: Time,
}

impl World {
    /// For how long a snapshot blocks a Store.
    pub(super) fn capture_pause(&self) -> Time {
        if self.faults_stopped { 0 } else { self.plan.get(Knob::SlowCapture) * MS }
    }

    /// Whether the Store declines a snapshot. If it does not, it is busy with it for a while.
    pub(super) fn declines_capture(&mut self, id: NodeId, may_decline: bool) -> bool {
        let (now, pause) = (self.now(), self.capture_pause());
        if pause == 0 {
            return false;
        }
        // One timeout less, because the node and the Store do not act at the same moment.
        let patience = (WAIT_TIMEOUTS - 1) * self.election_timeout();
        let m = self.at(id);
        let Some(r) = m.running() else { return false };
        if may_decline {
            r.slow.declined = Some(now);
            return true;
        }
        let is_in_time = r.slow.declined.take().is_some_and(|declined| now < declined + patience);
        let follows = !r.replica.node().is_leader();
        r.slow.busy_until = if is_in_time { now + pause } else { 0 };
        m.store_hangs_until = m.store_hangs_until.max(now + pause);
        self.marks.hit_if(Mark::SlowSnapshot, is_in_time && follows);
        false
    }

    /// In a run without faults, a node does not lead during a snapshot that its Store had declined.
    pub(super) fn check_slow_snapshot(&mut self, id: NodeId) {
        let now = self.now();
        let Some(r) = self.at(id).running() else { return };
        if now < r.slow.busy_until && r.replica.node().is_leader() {
            let is_calm =
                self.plan.faults().is_empty() && self.plan.get(Knob::DiskUs) <= FAST_DISK_US;
            assert!(!is_calm, "R41: node {id} leads while its Store takes a slow snapshot");
        }
    }
}
