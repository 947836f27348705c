//! Which members count towards a majority (R49).
//!
//! A *copy* is a member whose state may come from a snapshot that already held the difference. It
//! agrees with its source whether or not that source is right, so it must not count.
//!
//! Suppose the voters 1, 2 and 3 have the classes {1} and {2}, and node 3 is down. All three count,
//! and no class is a quorum. Node 3 returns, and gets a snapshot from the leader, node 1. The next
//! comparison finds the class {1, 3}, with two of three voters. But node 3 no longer counts, so
//! there is still no majority. If the operator had ordered that copy with a resync, node 3 would
//! count.
//!
//! `Verdict::counted` is stored and sent as a plain list. It is empty while no difference is
//! known, and then all members count. It never becomes empty while the difference lasts.

use crate::base::internal::Verdict;
use crate::consensus::node::core::Core;
use crate::consensus::node::peers::MAX_LISTED;
use crate::types::RaftId;

/// Replaces a member that no longer counts, so that the list does not become empty. No member has
/// this raft id.
const STRUCK_OUT: RaftId = 0;

impl Verdict {
    pub(super) fn counts(&self, id: RaftId) -> bool {
        self.counted.is_empty() || self.counted.contains(&id)
    }

    /// Lets only the present voters count, if a difference has just been found.
    pub(in crate::consensus::node) fn count_voters(&mut self, core: &Core) {
        if self.has_difference() && self.counted.is_empty() {
            let members = core.members().iter().map(|member| member.raft_id);
            self.counted = members.filter(|id| !core.is_learner(*id)).take(MAX_LISTED).collect();
        }
    }

    pub(super) fn stop_counting(&mut self, id: RaftId) {
        for listed in self.counted.iter_mut().filter(|listed| **listed == id) {
            *listed = STRUCK_OUT;
        }
    }

    pub(super) fn start_counting(&mut self, id: RaftId) {
        if !self.counted.contains(&id) && self.counted.len() < MAX_LISTED {
            self.counted.retain(|listed| *listed != STRUCK_OUT);
            self.counted.push(id);
        }
    }
}
