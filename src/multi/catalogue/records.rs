//! The commands and the snapshots of the catalogue, as protobuf messages. They are stored in the
//! log, so a tag is never used again.

use crate::log::shared::GroupId;
use crate::types::{NodeId, RaftId};

/// A command as it is proposed.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Proposal {
    /// None if a newer release has written the command.
    #[prost(oneof = "Command", tags = "1, 2, 3, 4, 5, 6, 7")]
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
}

/// Why a group was not created. The reply to a command is this number in one byte, or is empty.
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
    /// It has applied a membership in which exactly the listed replicas vote.
    #[prost(bool, tag = "3")]
    pub(crate) is_placed: bool,
}

impl Entry {
    /// Whether this replica is listed, and is not known to vote yet.
    pub(crate) fn awaits(&self, replica: RaftId) -> bool {
        let votes = self.founders.contains(&replica) || self.promoted.contains(&replica);
        self.replicas.contains(&replica) && !votes
    }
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
    /// The initial voters. The first one campaigns first.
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
    /// One of them has reported that exactly the listed replicas vote.
    #[prost(bool, tag = "11")]
    pub(crate) is_placed: bool,
    /// [`Draft::source`] if the group has begun with a backup, and otherwise empty.
    #[prost(bytes = "vec", tag = "12")]
    pub(crate) source: Vec<u8>,
    /// [`Draft::call`] while the group is a draft.
    #[prost(uint64, optional, tag = "13")]
    pub(crate) draft: Option<u64>,
}

impl Entry {
    /// Whether callers can find this group by its name.
    pub(crate) fn is_visible(&self) -> bool {
        !self.is_deleting && self.draft.is_none()
    }

    /// Makes a new group a draft. Every replica but the founder's starts empty, and gets a snapshot.
    pub(super) fn begin_as(&mut self, Draft { founder, call, source }: Draft) {
        (self.source, self.draft, self.founders) = (source, Some(call), vec![founder]);
        for replica in self.replicas.iter_mut().filter(|node| **node != founder) {
            self.generation += 1;
            *replica |= u64::from(self.generation) << 32;
        }
    }
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Shards {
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
    pub(crate) shards: Vec<Shards>,
}
