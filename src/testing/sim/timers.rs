//! The deadlines of a typed state (R38): a due one is served without any call, and no leader
//! appends a no-op without one.

use std::collections::BTreeSet;

use super::schedule::{MS, SECOND, Time};
use super::world::World;
use crate::consensus::node::event::{Event, TimeEvent};
use crate::store::{Command, wake};
use crate::types::{Index, NodeId};

/// How many deadlines a healed cluster must serve.
const DEMANDED: usize = 3;
/// A run waits only for deadlines within this time, in milliseconds.
const HORIZON: u64 = 60_000;
/// How long after its deadline a no-op may come. It covers the longest pause between two no-ops,
/// and a wrong clock that is needed for a quorum.
const SERVED_WITHIN: Time = 60 * SECOND;

/// What the Stores have reported.
#[derive(Debug, Default)]
pub(super) struct Timers {
    /// Each deadline, after the index of the state that has it.
    deadlines: BTreeSet<(Index, u64)>,
    no_ops: BTreeSet<Index>,
    /// Whether deadlines are hidden from the nodes, so that the run can come to rest.
    is_off: bool,
}

impl Timers {
    /// Requires for each no-op that a state since the previous one had a deadline that is due.
    pub(super) fn check(&mut self, batch: &[Command<'_>]) {
        for no_op in batch.iter().filter(|command| command.is_no_op) {
            let (index, time) = (no_op.context.index, no_op.context.millis());
            let previous = self.no_ops.range(..index).next_back().copied().unwrap_or(0);
            let mut since = self.deadlines.range((previous, 0)..(index, 0));
            let is_due = since.any(|(_, deadline)| *deadline <= time);
            assert!(is_due, "R38: the no-op at {index} was appended without a due deadline");
            self.no_ops.insert(index);
        }
    }
}

impl World {
    /// The applied index and the deadline of a node's Store.
    fn deadline_of(&self, id: NodeId) -> Option<(Index, u64)> {
        let r = self.machines.get(&id)?.process()?;
        let deadline = wake::deadline(&*r.store, r.applied);
        Some((r.applied, deadline.unwrap_or_else(|e| panic!("node {id}: {e}"))?))
    }

    /// Tells a node the deadline of its Store, as the apply task does.
    pub(super) fn report_deadline(&mut self, id: NodeId) {
        let found = self.deadline_of(id).filter(|_| !self.timers.is_off);
        self.timers.deadlines.extend(found);
        // A run without deadlines gets no such event, which would change what its seed does.
        let has_deadlines = !self.timers.deadlines.is_empty();
        if let Some(r) = self.at(id).running().filter(|_| has_deadlines) {
            r.input
                .completions
                .push(Event::Time(TimeEvent::Deadline(found.map(|(_, deadline)| deadline))));
        }
    }

    /// Requires that the healed cluster serves its next deadlines, although no client calls.
    pub(super) fn demand_wakes(&mut self) {
        for _ in 0..DEMANDED {
            let Some(leader) = self.leader() else { break };
            let now = self.true_time();
            let next = self.deadline_of(leader).filter(|(_, at)| *at < now + HORIZON);
            let Some((applied, deadline)) = next else { break };
            let end = self.now() + deadline.saturating_sub(now) * MS + SERVED_WITHIN;
            while !self.is_served(applied, deadline) {
                assert!(
                    self.now() < end,
                    "R38: the deadline after {applied} is not served: {self}"
                );
                self.run_until(self.now() + 100 * MS);
            }
        }
        self.timers.is_off = true;
        self.ids(|m| m.is_up()).into_iter().for_each(|id| self.report_deadline(id));
    }

    /// Whether an entry after `applied` has reached the deadline, or one has replaced it.
    fn is_served(&self, applied: Index, deadline: u64) -> bool {
        let mut later = self.oracle.contexts.range(applied + 1..);
        let is_replaced = |id| {
            let has_moved = self.machines[&id].process().is_some_and(|r| r.applied > applied);
            has_moved && self.deadline_of(id).is_none_or(|(_, now)| now != deadline)
        };
        later.any(|(_, context)| context.millis() >= deadline)
            || self.leader().is_some_and(is_replaced)
    }
}
