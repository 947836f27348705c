//! The commands and the snapshots of the catalogue, as protobuf messages. They are stored in the
//! log, so a tag is never used again.

use crate::storage::log::shared::GroupId;
use crate::types::{NodeId, RaftId};

/// A command as it is proposed.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Proposal {
    /// None if a newer release has written the command.
    #[prost(oneof = "Command", tags = "1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15")]
    pub(crate) command: Option<Command>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub(crate) enum Command {
    #[prost(message, tag = "1")]
    Nodes(Nodes),
    #[prost(message, tag = "2")]
    Create(Create),
    #[prost(message, tag = "7")]
    Voting(Voting),
    /// Begins to delete a group.
    #[prost(uint64, tag = "3")]
    Delete(GroupId),
    #[prost(message, tag = "4")]
    Stopped(Stopped),
    /// Makes a draft an ordinary group.
    #[prost(uint64, tag = "5")]
    Publish(GroupId),
    /// Removes a group if it is still a draft.
    #[prost(uint64, tag = "6")]
    Discard(GroupId),
    #[prost(message, tag = "8")]
    Zone(Zone),
    #[prost(message, tag = "9")]
    Duty(SetDuty),
    /// Sets how many replicas the groups of a kind have.
    #[prost(message, tag = "10")]
    Replicas(Count),
    #[prost(message, tag = "11")]
    Plan(Plan),
    #[prost(message, tag = "12")]
    Pin(Pin),
    #[prost(message, tag = "13")]
    Moved(Moved),
    #[prost(message, tag = "14")]
    Recover(Recover),
    /// The group has removed one of its [`Entry::lost`] voters.
    #[prost(message, tag = "15")]
    Purged(Choice),
}

/// Why a command was refused. The reply to a command is this number in one byte, or is empty.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub(crate) enum Refusal {
    /// The catalogue does not know the nodes yet.
    NoNodes = 0,
    /// A group with this name is still being deleted.
    BeingDeleted = 1,
    /// A node would exceed its limit of replicas.
    Full = 2,
    /// The kind has another number of shards.
    OtherShardCount = 3,
    /// Too few nodes would be left for the replicas of a group.
    TooFewNodes = 4,
    /// The catalogue has changed since the proposer looked at it.
    Outdated = 5,
}

/// The members of group 0 as of a log index.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Nodes {
    #[prost(uint64, tag = "1")]
    pub(crate) membership: u64,
    #[prost(message, repeated, tag = "2")]
    pub(crate) nodes: Vec<NodeRecord>,
}

/// One data directory that is or was a member of group 0.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct NodeRecord {
    #[prost(uint64, tag = "1")]
    pub(crate) raft_id: RaftId,
    #[prost(uint64, tag = "2")]
    pub(crate) node_id: NodeId,
    #[prost(bytes = "vec", tag = "3")]
    pub(crate) incarnation: Vec<u8>,
    #[prost(bool, tag = "4")]
    pub(crate) is_removed: bool,
    /// None until the node has reported it. It is empty if the program sets none.
    #[prost(string, optional, tag = "5")]
    pub(crate) zone: Option<String>,
    #[prost(enumeration = "Duty", tag = "6")]
    pub(crate) duty: i32,
    /// Whether it votes in group 0.
    #[prost(bool, tag = "7")]
    pub(crate) is_voter: bool,
}

impl NodeRecord {
    /// Whether it is a member that may get further replicas.
    pub(crate) fn is_active(&self) -> bool {
        !self.is_removed && self.duty() == Duty::Active
    }
}

/// What the operator wants of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub(crate) enum Duty {
    Active = 0,
    /// Its replicas move to other nodes.
    Draining = 1,
    /// As `Draining`, and it may be removed although it still has replicas.
    Abandoned = 2,
}

/// A node reports its zone.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Zone {
    #[prost(uint64, tag = "1")]
    pub(crate) node: RaftId,
    #[prost(string, tag = "2")]
    pub(crate) zone: String,
}

#[derive(Clone, Copy, PartialEq, prost::Message)]
pub(crate) struct SetDuty {
    #[prost(uint64, tag = "1")]
    pub(crate) node: RaftId,
    #[prost(enumeration = "Duty", tag = "2")]
    pub(crate) duty: i32,
}

/// The orders of the planner. All are refused if another plan, or a change of the nodes, has come
/// first, so a deposed planner moves nothing.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Plan {
    #[prost(uint64, tag = "1")]
    pub(crate) epoch: u64,
    #[prost(message, repeated, tag = "2")]
    pub(crate) moves: Vec<Order>,
    /// The new replicas whose moves are given up.
    #[prost(message, repeated, tag = "3")]
    pub(crate) cancels: Vec<Choice>,
    /// The new preferred leaders.
    #[prost(message, repeated, tag = "4")]
    pub(crate) leaders: Vec<Choice>,
    /// The moves off lost nodes. Their groups may return when those nodes do.
    #[prost(message, repeated, tag = "5")]
    pub(crate) repairs: Vec<Order>,
}

/// Begins a [`Move`].
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub(crate) struct Order {
    #[prost(uint64, tag = "1")]
    pub(crate) group: GroupId,
    /// The replica that leaves; 0: none.
    #[prost(uint64, tag = "2")]
    pub(crate) from: RaftId,
    /// The node that gets a replica; 0: none.
    #[prost(uint64, tag = "3")]
    pub(crate) to: RaftId,
}

/// One replica of a group.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub(crate) struct Choice {
    #[prost(uint64, tag = "1")]
    pub(crate) group: GroupId,
    #[prost(uint64, tag = "2")]
    pub(crate) replica: RaftId,
}

/// A placement by hand, which the planner does not balance away. With neither a move nor a leader,
/// it returns the group to the planner.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub(crate) struct Pin {
    #[prost(message, required, tag = "1")]
    pub(crate) order: Order,
    /// The new preferred leader; 0: unchanged.
    #[prost(uint64, tag = "2")]
    pub(crate) leader: RaftId,
}

/// A change of the replicas of a group. Both replicas are listed until it ends (R44).
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Move {
    /// The replica that leaves, and the one that comes. One of the two may be 0.
    #[prost(uint64, tag = "1")]
    pub(crate) from: RaftId,
    #[prost(uint64, tag = "2")]
    pub(crate) to: RaftId,
    /// The group is to remove `to` again, unless that votes already.
    #[prost(bool, tag = "3")]
    pub(crate) is_cancelled: bool,
    /// The voters that have reported its end.
    #[prost(uint64, repeated, tag = "4")]
    pub(crate) witnesses: Vec<RaftId>,
}

/// A voter has durably recorded a membership in which this move has ended.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub(crate) struct Moved {
    #[prost(uint64, tag = "1")]
    pub(crate) group: GroupId,
    #[prost(uint64, tag = "2")]
    pub(crate) witness: RaftId,
    #[prost(uint64, tag = "3")]
    pub(crate) from: RaftId,
    #[prost(uint64, tag = "4")]
    pub(crate) to: RaftId,
    /// If false, `to` was removed again and `from` stays.
    #[prost(bool, tag = "5")]
    pub(crate) is_done: bool,
}

/// Makes one replica the only one of a group that has lost its quorum (R46).
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub(crate) struct Recover {
    #[prost(uint64, tag = "1")]
    pub(crate) group: GroupId,
    /// It is refused if the group has got another replica since the proposer looked at it.
    #[prost(message, required, tag = "2")]
    pub(crate) recovery: Recovery,
}

/// The last forced recovery of a group.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub(crate) struct Recovery {
    /// The replica that makes itself the only voter.
    #[prost(uint64, tag = "1")]
    pub(crate) survivor: RaftId,
    /// The next raft id of that membership. Every earlier one has a lower one.
    #[prost(uint64, tag = "2")]
    pub(crate) next_raft_id: RaftId,
}

/// Creates a group, unless one has this name. It holds the proposer's settings, so that all
/// replicas decide alike.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Create {
    #[prost(string, tag = "1")]
    pub(crate) kind: String,
    #[prost(string, tag = "2")]
    pub(crate) name: String,
    #[prost(uint32, tag = "3")]
    pub(crate) replicas: u32,
    /// The most replicas that a node may hold.
    #[prost(uint64, tag = "4")]
    pub(crate) max_replicas: u64,
    /// If the group is a shard, how many its kind has. Otherwise 0.
    #[prost(uint32, tag = "5")]
    pub(crate) shards: u32,
    /// The nodes that the proposer does not hear. They are chosen last.
    #[prost(uint64, repeated, tag = "6")]
    pub(crate) silent: Vec<RaftId>,
    /// The protocol version of the cluster.
    #[prost(uint32, tag = "7")]
    pub(crate) protocol: u32,
    /// If the group begins with the state of a backup.
    #[prost(message, optional, tag = "8")]
    pub(crate) draft: Option<Draft>,
    /// The proposer knows no node with this or a higher raft id, so those count as silent, too.
    #[prost(uint64, optional, tag = "9")]
    pub(crate) unknown_from: Option<RaftId>,
}

impl Create {
    /// Whether the proposer did not hear this node.
    pub(super) fn is_silent(&self, node: RaftId) -> bool {
        self.silent.contains(&node) || self.unknown_from.is_some_and(|first| node >= first)
    }
}

/// A group that is being filled from a backup. It holds its name, and no caller can reach it.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Draft {
    /// The node that has the backup, and becomes the only founder.
    #[prost(uint64, tag = "1")]
    pub(crate) founder: RaftId,
    /// A random number, by which that node finds the call.
    #[prost(uint64, tag = "2")]
    pub(crate) call: u64,
    /// Tells this backup from others. It is not empty.
    #[prost(bytes = "vec", tag = "3")]
    pub(crate) source: Vec<u8>,
}

/// A replica that is no founder has become a voter.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub(crate) struct Voting {
    #[prost(uint64, tag = "1")]
    pub(crate) group: GroupId,
    #[prost(uint64, tag = "2")]
    pub(crate) replica: RaftId,
}

/// A replica of a deleted group has durably recorded that it never runs again.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub(crate) struct Stopped {
    #[prost(uint64, tag = "1")]
    pub(crate) group: GroupId,
    #[prost(uint64, tag = "2")]
    pub(crate) replica: RaftId,
    /// It has applied a membership whose voters are one of [`Entry::configurations`].
    #[prost(bool, tag = "3")]
    pub(crate) is_placed: bool,
}

/// One group.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Entry {
    #[prost(uint64, tag = "1")]
    pub(crate) id: GroupId,
    #[prost(string, tag = "2")]
    pub(crate) kind: String,
    #[prost(string, tag = "3")]
    pub(crate) name: String,
    /// The initial voters.
    #[prost(uint64, repeated, tag = "4")]
    pub(crate) founders: Vec<RaftId>,
    /// The replicas that are to exist now.
    #[prost(uint64, repeated, tag = "5")]
    pub(crate) replicas: Vec<RaftId>,
    /// Those of them that are no founders, and have reported that they vote.
    #[prost(uint64, repeated, tag = "14")]
    pub(crate) promoted: Vec<RaftId>,
    /// How many replicas the group gets once there are enough nodes.
    #[prost(uint32, tag = "6")]
    pub(crate) wanted: u32,
    /// How many replicas were added after the founders.
    #[prost(uint32, tag = "7")]
    pub(crate) generation: u32,
    /// The protocol version with which the group is founded.
    #[prost(uint32, tag = "8")]
    pub(crate) protocol: u32,
    #[prost(bool, tag = "9")]
    pub(crate) is_deleting: bool,
    /// The replicas of a deleted group that have stopped.
    #[prost(uint64, repeated, tag = "10")]
    pub(crate) stopped: Vec<RaftId>,
    /// One of them has reported [`Stopped::is_placed`].
    #[prost(bool, tag = "11")]
    pub(crate) is_placed: bool,
    /// [`Draft::source`] if the group has begun with a backup, and otherwise empty.
    #[prost(bytes = "vec", tag = "12")]
    pub(crate) source: Vec<u8>,
    /// [`Draft::call`] while the group is a draft.
    #[prost(uint64, optional, tag = "13")]
    pub(crate) draft: Option<u64>,
    /// The replica that should lead. Elections do not change it.
    #[prost(uint64, tag = "15")]
    pub(crate) leader: RaftId,
    #[prost(message, optional, boxed, tag = "16")]
    pub(crate) moving: Option<Box<Move>>,
    /// The planner moves it only to repair it, or to drain a node.
    #[prost(bool, tag = "17")]
    pub(crate) is_pinned: bool,
    #[prost(message, optional, tag = "18")]
    pub(crate) recovery: Option<Recovery>,
    /// The unlisted voters on nodes that were removed by force. They count against its quorum until
    /// the group has removed them, too.
    #[prost(uint64, repeated, tag = "19")]
    pub(crate) lost: Vec<RaftId>,
    /// The nodes that the planner has moved it off in this era of the catalogue.
    #[prost(uint64, repeated, tag = "20")]
    pub(crate) left: Vec<RaftId>,
    #[prost(uint64, tag = "21")]
    pub(crate) left_in: u64,
}

/// A number that belongs to a kind.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Count {
    #[prost(string, tag = "1")]
    pub(crate) kind: String,
    #[prost(uint32, tag = "2")]
    pub(crate) count: u32,
}

/// A snapshot.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct State {
    #[prost(uint64, tag = "1")]
    pub(crate) version: u64,
    #[prost(uint64, tag = "2")]
    pub(crate) membership: u64,
    #[prost(message, repeated, tag = "3")]
    pub(crate) nodes: Vec<NodeRecord>,
    #[prost(message, repeated, tag = "4")]
    pub(crate) groups: Vec<Entry>,
    #[prost(uint64, tag = "5")]
    pub(crate) last_group: GroupId,
    #[prost(message, repeated, tag = "6")]
    pub(crate) shards: Vec<Count>,
    #[prost(message, repeated, tag = "7")]
    pub(crate) replicas: Vec<Count>,
    #[prost(uint64, tag = "8")]
    pub(crate) epoch: u64,
    #[prost(uint64, tag = "9")]
    pub(crate) era: u64,
}
