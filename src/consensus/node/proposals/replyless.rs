//! The callers of committed commands whose replies this Store does not give: the command is a
//! repeat (R23), or the replica is isolated (R49).
//!
//! Invariant: such a caller learns that its command was applied only after the Store has passed the
//! entry. A committed command is not applied if every Store fails at it, and it is skipped (R3).

use std::collections::VecDeque;

use crate::base::zoo::{self, Bug};
use crate::call::reply::Reply;
use crate::consensus::node::event::Applied;
use crate::types::Index;

/// The callers, in the order of their entries.
#[derive(Debug, Default)]
pub(in crate::consensus::node) struct Replyless {
    waiting: VecDeque<(Index, Reply<Applied>)>,
    /// Whether this run skips an entry. A repeat does not show which entry held its first copy.
    pub(in crate::consensus::node) skips: bool,
}

impl Replyless {
    pub(in crate::consensus::node) fn push(&mut self, index: Index, reply: Reply<Applied>) {
        if self.skips || zoo::has(Bug::CommittedMeansApplied) {
            reply.leave_undecided();
        } else if !reply.is_closed() {
            self.waiting.push_back((index, reply));
        }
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
