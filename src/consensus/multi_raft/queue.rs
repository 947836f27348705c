//! The order in which replicas with input are stepped.
//!
//! Work that has begun comes before new calls. While a node is overloaded, the calls of each group
//! therefore accumulate in its inbox, and then share one entry or one ReadIndex round. No timer
//! delays a call: a node that has nothing else to do takes them turn after turn.
//!
//! Invariants:
//! - Each of the two queues is first in, first out, and holds a replica at most once.
//! - Every turn admits some called replicas, however many messages wait.

use std::collections::{BTreeMap, VecDeque};

use super::slot::Slot;
use crate::storage::log::shared::GroupId;

/// How many called replicas a short turn admits.
pub(crate) const CALLS_PER_TURN: usize = 16;
/// A long turn admits one for this many other steps. An entry causes about four.
const STEPS_PER_CALL: usize = 8;

#[derive(Debug)]
pub(super) struct Queue {
    /// The replicas with messages, durable writes or news of the nodes.
    ready: VecDeque<GroupId>,
    /// The replicas to whose inbox something was posted.
    called: VecDeque<GroupId>,
    calls_per_turn: usize,
}

impl Queue {
    pub(super) fn new(calls_per_turn: usize) -> Self {
        Self { ready: VecDeque::new(), called: VecDeque::new(), calls_per_turn }
    }

    pub(super) fn push(&mut self, slot: &mut Slot) {
        if !std::mem::replace(&mut slot.queued.is_ready, true) {
            self.ready.push_back(slot.id.group);
        }
    }

    pub(super) fn push_called(&mut self, slot: &mut Slot) {
        if !std::mem::replace(&mut slot.queued.is_called, true) {
            self.called.push_back(slot.id.group);
        }
    }

    /// Makes the first called replicas ready, for a turn with this many other steps. Returns whether
    /// any are left.
    pub(super) fn admit(&mut self, steps: usize, slots: &mut BTreeMap<GroupId, Box<Slot>>) -> bool {
        for _ in 0..self.called.len().min(self.calls_per_turn.max(steps / STEPS_PER_CALL)) {
            if let Some(slot) = self.called.pop_front().and_then(|group| slots.get_mut(&group)) {
                slot.queued.is_called = false;
                slot.queued.takes_calls = true;
                self.push(slot);
            }
        }
        !self.called.is_empty()
    }

    /// Takes the next ready replica. The caller must clear its `Queued::is_ready`, or the replica is
    /// never queued again.
    pub(super) fn pop(&mut self) -> Option<GroupId> {
        self.ready.pop_front()
    }

    /// How many replicas are ready.
    pub(super) fn ready(&self) -> usize {
        self.ready.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.ready.is_empty() && self.called.is_empty()
    }
}
