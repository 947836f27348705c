//! The callers of committed commands whose replies this Store does not give: the command is a
//! repeat (R23), or the replica is isolated (R49).
//!
//! Invariant: such a caller learns that its command was applied only after the Store has passed the
//! entry. A committed command is not applied if every Store fails at it, and it is skipped (R3).
//!
//! `release` then calls `leave_to_twin`, which leaves the answer to the second reply handle of the
//! command, if it has one. `leave_undecided` is used where this node cannot be sure that the
//! command was applied: the outcome is then unknown, unless that second handle answers.

use std::collections::VecDeque;

use crate::base::zoo::{self, Bug};
use crate::call::reply::Reply;
use crate::consensus::node::event::Applied;
use crate::types::Index;

/// For how many election timeouts the caller of a refused command is assumed to repeat it.
const DOUBTFUL_TIMEOUTS: u64 = 300;

/// The callers, in the order of their entries.
#[derive(Debug, Default)]
pub(in crate::consensus::node) struct Replyless {
    waiting: VecDeque<(Index, Reply<Applied>)>,
    /// Whether this run skips an entry. A repeat does not show which entry held its first copy.
    pub(in crate::consensus::node) skips: bool,
    /// For this many more ticks, a repeat may be that of a command which was refused (R58).
    doubtful_ticks: u64,
}

impl Replyless {
    pub(in crate::consensus::node) fn push(&mut self, index: Index, reply: Reply<Applied>) {
        if self.skips || self.doubtful_ticks > 0 || zoo::has(Bug::CommittedMeansApplied) {
            reply.leave_undecided();
        } else if !reply.is_closed() {
            self.waiting.push_back((index, reply));
        }
    }

    /// The log has refused a command for lack of space.
    pub(in crate::consensus::node) fn on_refusal(&mut self, election_tick: u64) {
        self.doubtful_ticks = DOUBTFUL_TIMEOUTS.saturating_mul(election_tick);
        self.waiting.drain(..).for_each(|(_, reply)| reply.leave_undecided());
    }

    pub(super) fn tick(&mut self) {
        self.doubtful_ticks = self.doubtful_ticks.saturating_sub(1);
    }

    /// The Store has applied the log up to this index.
    #[inline]
    pub(in crate::consensus::node) fn release(&mut self, applied: Index) {
        while self.waiting.front().is_some_and(|(index, _)| *index <= applied)
            && let Some((_, reply)) = self.waiting.pop_front()
        {
            reply.leave_to_twin();
        }
    }
}
