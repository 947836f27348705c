//! Lets the leaders of a node compare their replicas a few at a time, also those that sleep (R33).
//!
//! All groups become due together after a start, and each comparison reads a whole state on every
//! replica. A comparison that a caller, a move or a difference asks for does not wait here.
//!
//! A *comparison* checks that the replicas of a group have the same state. `MultiRaft` calls
//! `schedule` after the steps of a replica, and `grant` on each tick.

use std::collections::{BTreeMap, BTreeSet};

use super::slot::Slot;
use crate::base::zoo::{self, Bug};
use crate::storage::log::shared::GroupId;

/// The most comparisons that begin on one tick, and that run at a time. Documented in
/// R33.
const PER_TICK: usize = 2;
const MAX_RUNNING: usize = 16;

/// The leaders that want to compare, and those that do.
#[derive(Debug, Default)]
pub(super) struct Comparisons {
    /// By the tick of the node at which each is due. `Slot::compare_at` has the same tick.
    due: BTreeSet<(u64, GroupId)>,
    running: Vec<GroupId>,
}

impl Comparisons {
    /// Records when this replica is due. The tick of one that is awake drifts, so a change of less
    /// than `slack` ticks is ignored.
    pub(super) fn schedule(&mut self, slot: &mut Slot, now: u64, slack: u64) {
        let is_asleep = slot.sleep.since.is_some();
        let due_in = slot.replica.node().comparison_due_in();
        let due_in = due_in.filter(|_| !(is_asleep && zoo::has(Bug::SleeperUncompared)));
        let at = due_in.map(|ticks| now.saturating_add(ticks));
        let is_known = match (slot.compare_at, at) {
            // A comparison that is overdue counts as due now, so that it keeps its place in the
            // queue.
            (Some(old), Some(new)) => {
                let tolerance = if is_asleep { 0 } else { slack };
                old.max(now).abs_diff(new) <= tolerance
            }
            (old, new) => old == new,
        };
        if !is_known {
            self.forget(slot);
            slot.compare_at = at;
            self.due.extend(at.map(|at| (at, slot.id.group)));
        }
    }

    pub(super) fn forget(&mut self, slot: &Slot) {
        if let Some(at) = slot.compare_at {
            self.due.remove(&(at, slot.id.group));
        }
    }

    /// Lets the next comparisons begin, and returns their groups, which must wake.
    pub(super) fn grant(
        &mut self,
        slots: &mut BTreeMap<GroupId, Box<Slot>>,
        now: u64,
    ) -> Vec<GroupId> {
        self.running.retain(|id| slots.get(id).is_some_and(|s| s.replica.node().is_comparing()));
        let before = self.running.len();
        while self.running.len() < MAX_RUNNING.min(before + PER_TICK)
            && self.due.first().is_some_and(|(at, _)| *at <= now)
            && let Some(slot) = self.due.pop_first().and_then(|(_, id)| slots.get_mut(&id))
        {
            slot.compare_at = None;
            slot.replica.node_mut().grant_comparison();
            self.running.push(slot.id.group);
        }
        self.running[before..].to_vec()
    }
}
