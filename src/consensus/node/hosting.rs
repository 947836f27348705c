//! The settings of a replica among many groups, which change while the replica runs.
//!
//! The *catalogue* is the state of group 0. It lists all other groups, the *hosted* ones, and the
//! nodes of their replicas. The node passes on to each replica what the catalogue wants (R42).

use super::peers::Versions;
use crate::status::comparison::ReplayHold;
use crate::types::{Index, Member, Membership, RaftId};

/// What a node with many groups decides for this replica (R42). Group 0 learns only of the disk.
#[derive(Debug, Default)]
pub(super) struct Hosting {
    /// The voter that campaigns first, and the seed that orders the others. None unless the group
    /// is hosted.
    pub(super) order: Option<(RaftId, u64)>,
    /// The name of a hosted group, for the commands that its errors advise.
    pub(super) name: Box<str>,
    /// Whether the writes of the hosted groups are stalled. The batches of this replica cannot show
    /// that: they wait behind those of others, and group 0 seldom has any.
    pub(super) disk_stalled: bool,
    /// The part of `Config::max_apply_lag` that all replicas use together, in bytes.
    pub(super) lag_of_all: u64,
    /// The members whose nodes are silent, while this replica sleeps without a leader.
    pub(super) silent: Vec<RaftId>,
    /// The node is overloaded, so this step leaves out heartbeats that appends make redundant
    /// (R43).
    pub(super) saves_heartbeats: bool,
    /// The log must be compacted through this index soon; 0: none.
    pub(super) trim_through: Index,
    /// The index above which the last leader has kept its log for members that are behind.
    pub(super) keep_above: Option<Index>,
    /// The most bytes of log that are kept for those members.
    pub(super) straggler_bytes: u64,
    /// What the catalogue wants, as far as this node has applied it. Empty for the founders, the
    /// replicas with which the group was created.
    pub(super) placement: Placement,
    /// The versions that all nodes have reached (R51). They are 0 until this node knows them.
    pub(super) agreed: Versions,
    /// The tick at which the last sleep has ended. Up to that tick, a member counts as heard if its
    /// node was heard.
    pub(super) slept_until: u64,
    #[cfg(feature = "groups")]
    pub(super) initial: Initial,
    /// Whether this run has applied an entry with the initial state (R85).
    pub(super) has_initial_entry: bool,
    /// This is the group 0 of a node with many groups.
    pub(super) is_catalogue: bool,
    /// In group 0: the most serious reason for which the replay of another replica keeps this node
    /// from being ready (R57).
    pub(super) replays: Option<ReplayHold>,
    /// Too many nodes have a replica whose replay a quorum opposes, so none of those replicas stops
    /// a rollout (R57).
    pub(super) has_many_opposed_nodes: bool,
}

impl Hosting {
    pub(super) fn is_hosted(&self) -> bool {
        self.order.is_some()
    }
}

/// What the catalogue wants of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Placement {
    pub(crate) members: Vec<Member>,
    /// Every replica that this catalogue has ever listed has a lower raft id.
    pub(crate) next_raft_id: RaftId,
    /// The preferred leader.
    pub(crate) leader: RaftId,
    /// The replica that a move removes, and the one that it adds; 0: none.
    pub(crate) from: RaftId,
    pub(crate) to: RaftId,
    /// The move is cancelled: `to` is removed again, unless it votes already. In a removal, which
    /// has no `to`, `from` stays unless it has already left (R44).
    pub(crate) is_cancelled: bool,
    /// The node of `from` was removed by force, so that replica is lost in any case.
    pub(crate) is_from_lost: bool,
}

impl Placement {
    /// If a removal is cancelled: the `next_raft_id` that the group must record to undo it. None
    /// otherwise.
    ///
    /// A leader ignores a placement whose `next_raft_id` is below that of the group. The upper 32
    /// bits of a raft id are a generation, and the cancellation has begun a new one. So this value
    /// is above the `next_raft_id` of all earlier placements, and no leader follows the order to
    /// remove any more.
    pub(super) fn fence(&self) -> Option<RaftId> {
        (self.is_cancelled && self.to == 0).then(|| self.next_raft_id.saturating_sub(1 << 32) + 1)
    }

    /// How the move has ended in this membership: true if it is done, false if it is undone. None
    /// while the move runs.
    pub(crate) fn outcome(&self, m: &Membership) -> Option<bool> {
        let has_come = self.to == 0 || m.conf_state.voters.contains(&self.to);
        let has_left = self.from == 0 || m.was_removed(self.from);
        let is_undone = match self.fence() {
            Some(fence) => !has_left && m.next_raft_id >= fence,
            None => self.to != 0 && m.was_removed(self.to),
        };
        (!m.is_joint() && (is_undone || (has_come && has_left))).then_some(!is_undone)
    }
}

/// What a replica knows about the state with which its Store has begun.
#[cfg(feature = "groups")]
#[derive(Debug, Default)]
pub(crate) struct Initial {
    /// The snapshot of the new Store, while this replica may append the first entry.
    pub(crate) state: Option<bytes::Bytes>,
    /// Whether the data directory keeps no copy of that state, apart from the log and the snapshots.
    pub(crate) is_rebuilt: bool,
}
