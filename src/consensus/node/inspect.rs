//! Read-only access to the internals of a node, for the simulator and the tests.

use raft_rs::{GetEntriesContext, ProgressState};

use super::Node;
use crate::types::{ConfState, Index, Membership, RaftId, Term};

/// The role and the indices of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NodeState {
    pub(crate) raft_id: RaftId,
    pub(crate) term: Term,
    pub(crate) leads: bool,
    pub(crate) candidate: bool,
    pub(crate) leader: RaftId,
    pub(crate) commit: Index,
    pub(crate) last: Index,
    /// The log begins above this index.
    pub(crate) compacted: Index,
    pub(crate) emitted: Index,
    pub(crate) store_applied: Index,
    pub(crate) installing: bool,
    pub(crate) refused: u64,
}

impl Node {
    pub(crate) fn inspect(&self) -> NodeState {
        let raft = &self.core.raw.raft;
        NodeState {
            raft_id: self.core.raft_id(),
            term: raft.term,
            leads: self.is_leader(),
            candidate: raft.state == raft_rs::StateRole::Candidate,
            leader: raft.leader_id,
            commit: raft.raft_log.committed,
            last: self.core.last_index(),
            compacted: self.core.compacted(),
            emitted: self.core.store.emitted,
            store_applied: self.core.store.applied,
            installing: self.core.store.installing.is_some(),
            refused: self.inbound.refused,
        }
    }

    /// Whether the node leads and has committed an entry of its own term.
    pub(crate) fn is_settled_leader(&self) -> bool {
        self.core.is_established_leader()
    }

    /// The term of an entry of the log. None if the log does not hold the entry.
    pub(crate) fn term_at(&self, index: Index) -> Option<Term> {
        self.core.raw.raft.raft_log.term(index).ok().filter(|term| *term > 0)
    }

    /// Type and data of an entry of the log. None if the log does not hold the entry.
    pub(crate) fn entry_at(&self, index: Index) -> Option<(u8, bytes::Bytes)> {
        let context = GetEntriesContext::empty(false);
        let mut found = self.core.raw.raft.raft_log.slice(index, index + 1, None, context).ok()?;
        let entry = found.pop().filter(|e| e.index == index)?;
        Some((entry.get_entry_type() as u8, entry.data))
    }

    pub(crate) fn members(&self) -> Option<&Membership> {
        self.core.membership.as_ref()
    }

    /// The configuration by which the engine counts votes.
    pub(crate) fn conf(&self) -> ConfState {
        (&self.core.raw.raft.prs().conf().to_conf_state()).into()
    }

    /// On a leader, the peers that the engine considers to be receiving a snapshot (I16).
    pub(crate) fn peers_in_snapshot(&self) -> Vec<RaftId> {
        let waiting = |(id, p): (&RaftId, &raft_rs::Progress)| {
            (p.state == ProgressState::Snapshot).then_some(*id)
        };
        if self.is_leader() {
            self.core.raw.raft.prs().iter().filter_map(waiting).collect()
        } else {
            Vec::new()
        }
    }

    /// How many proposals still wait although their entry is decided (I14).
    pub(crate) fn overdue_proposals(&self) -> usize {
        self.proposals.overdue(self.core.store.emitted)
    }
}
