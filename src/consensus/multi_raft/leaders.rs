//! Returns the leadership of a group to its preferred leader, and hands it over when the node stops
//! (R45).
//!
//! The catalogue names a *preferred leader* for each group, to spread the leaders over the nodes. A
//! *return* is a transfer of the leadership to that replica, and it is *owed* while it should still
//! happen. Each `Slot` has a `Return`, and calls it around every step. An *order* is the
//! `MsgTimeoutNow` with which a leader tells its successor to take over.
//!
//! Leadership returns only after one of these events: the preferred leader has changed, its node
//! has failed, declined to lead or had a broken link, or there was an election. A requested transfer,
//! or one away from an unhealthy leader, is not such an event.
//!
//! A replica may miss an election, and get the leadership by a later transfer. So every new term
//! counts as an election, unless the replica has seen the transfer that began it. A learner sees
//! none. Such a replica may revert a requested transfer, once.
//!
//! A successor may also have missed any other event, or forgotten it in a restart. So the order to
//! take over carries whether a return is owed.

use super::node_of;
use super::pulses::Pulses;
use crate::base::zoo::{self, Bug};
use crate::consensus::node::Node;
use crate::types::{Message, MessageType, RaftId, Term};

/// The pause after an attempt that has failed, in election timeouts, and how often it doubles.
const PAUSE_TIMEOUTS: u64 = 5;
const MAX_DOUBLINGS: u32 = 6;
/// The `health` of a `MsgTimeoutNow` whose receiver must return the leadership.
const RETURN_OWED: u32 = 1;

/// One replica's part in the return to the preferred leader. Any of them may have to do it.
#[derive(Debug, Default)]
pub(super) struct Return {
    /// The preferred leader has led since the last event.
    is_done: bool,
    /// This replica was preferred without leading, so a leader with an older catalogue may still
    /// transfer to it.
    may_get_it: bool,
    /// The last term whose leader this replica has known.
    term: Term,
    /// The replica that a transfer is to make the leader of the term after that; 0: none.
    transferee: RaftId,
    /// A return is owed even if a transfer ends that term.
    is_owed: bool,
    /// This replica leads by a transfer. The old leader may have had a newer catalogue, in
    /// which this replica is preferred, so a pause comes before the first attempt.
    must_pause: bool,
    attempts: u32,
    /// The next attempt begins at this tick of the node.
    not_before: u64,
    /// While an attempt waits for the preferred leader to be fit: the tick at which it gives up.
    until: Option<u64>,
}

impl Return {
    /// Makes a return owed again, without a pause. Called after each event that the module lists.
    pub(super) fn renew(&mut self) {
        self.is_done = false;
        self.attempts = 0;
        self.not_before = 0;
        self.until = None;
        self.must_pause = false;
    }

    /// Notes what an incoming message shows about a transfer, or about a return that is owed.
    pub(super) fn on_message(&mut self, message: &Message) {
        let is_current = is_order(message) && message.term() >= self.term;
        self.is_owed |= is_current && message.aside.health == RETURN_OWED;
        // A request for probes also shows a broken link.
        self.is_owed |= message.asks_for_probes();
        if let Some(transferee) = message.transferee_after(self.term) {
            self.transferee = transferee;
        }
    }

    /// Passes a return that is owed on to the successor, if this message orders one to take over.
    pub(super) fn mark_order(&self, node: &Node, message: &mut Message) {
        if !is_order(message) || message.to() == node.preferred() {
            return;
        }
        let is_pending = !self.is_done && message.from() != node.preferred();
        if is_pending || node.is_leaving_broken_link() {
            message.aside.health = RETURN_OWED;
        }
    }

    /// The preferred leader is another replica than before. `was_own`: it was this one.
    pub(super) fn on_change(&mut self, node: &Node, was_own: bool) {
        self.may_get_it |= was_own && !node.is_leader();
        self.renew();
    }

    /// Whether this leader must wake, because that node has become steady.
    pub(super) fn awaits(&self, node: &Node, steady: RaftId) -> bool {
        !self.is_done && node.is_leader() && node_of(node.preferred()) == steady
    }

    /// Whether an attempt keeps the leader awake.
    pub(super) fn is_running(&self) -> bool {
        self.until.is_some()
    }

    /// In how many ticks a leader that falls asleep must wake for the next attempt.
    pub(super) fn next_attempt(&self, node: &Node, pulses: &Pulses) -> Option<u64> {
        self.is_due(node, pulses).then(|| self.not_before.saturating_sub(pulses.tick))
    }

    fn is_due(&self, node: &Node, pulses: &Pulses) -> bool {
        let is_due = !self.is_done && node.is_leader() && pulses.is_steady(node.preferred());
        is_due && !zoo::has(Bug::LeaderStays)
    }

    /// Updates whether a return is owed. Called after each step of the replica, because before the
    /// step the replica may still take a leader that has exited for current.
    pub(super) fn observe(&mut self, node: &Node, pulses: &Pulses) {
        let was_transferred = self.detect_election(node);
        let leader = node.leader_raft_id();
        if node.is_leader() && self.may_get_it {
            self.may_get_it = false;
            self.renew();
        } else if !self.is_done && leader == node.preferred() && pulses.may_lead(leader) {
            self.renew();
            self.is_done = true;
        }
        self.must_pause |= was_transferred && node.is_leader() && !self.is_done;
    }

    /// Renews the return in each new term with a leader, unless a known transfer has begun it.
    /// Returns whether one has just done so.
    fn detect_election(&mut self, node: &Node) -> bool {
        if node.has_missed_its_leader() {
            self.transferee = 0;
        }
        let leader = node.leader_raft_id();
        let term = node.position().term;
        if leader == 0 || term == self.term {
            return false;
        }

        let was_transferred = term == self.term + 1 && leader == self.transferee;
        self.term = term;
        self.transferee = 0;
        if std::mem::take(&mut self.is_owed) || !was_transferred {
            self.renew();
        }
        was_transferred
    }

    /// Tries to transfer the leadership to the preferred leader, if a return is due. Called before
    /// each step of the replica. `timeout` is the election timeout in ticks, and `ticks` is true if
    /// that step ticks.
    pub(super) fn step(&mut self, node: &mut Node, pulses: &Pulses, timeout: u64, ticks: bool) {
        if std::mem::take(&mut self.must_pause) {
            self.not_before = pulses.tick + PAUSE_TIMEOUTS * timeout;
        }
        if !self.is_due(node, pulses) || pulses.tick < self.not_before {
            self.until = None;
            return;
        }

        let until = *self.until.get_or_insert(pulses.tick + timeout * pulses.common_pace());
        // An attempt ends when the transfer begins, or when the preferred leader has not become fit
        // in time. The pause before the next attempt doubles each time.
        if ticks && (node.offer_leadership(node.preferred()) || pulses.tick >= until) {
            self.not_before = pulses.tick + (PAUSE_TIMEOUTS << self.attempts) * timeout;
            self.attempts = MAX_DOUBLINGS.min(self.attempts + 1);
            self.until = None;
        }
    }
}

/// Whether this message orders its receiver to take over the leadership.
fn is_order(message: &Message) -> bool {
    message.inner.get_msg_type() == MessageType::MsgTimeoutNow
}
