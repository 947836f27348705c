//! The types that every layer shares: ids, entries, hard state, members.
//!
//! There are two kinds of id, which must not be confused. A [`NodeId`] is the user's name for a
//! machine. A `RaftId` belongs to one data directory and is never reused, so that an empty disk is
//! never mistaken for the one that it replaces. The API, the logs and the status use node ids; raft
//! messages and votes use raft ids.

mod addr;
pub(crate) mod cause;
#[doc(hidden)]
pub(crate) mod commands;
pub(crate) mod deadline;
pub(crate) mod digest;
pub(crate) mod entropy;
pub(crate) mod fields;
pub(crate) mod generated_key;
mod membership;
pub(crate) mod metadata;
pub(crate) mod preview;
pub(crate) mod selection;
pub(crate) mod sessions;
pub(crate) mod spare;

use std::fmt;

use bytes::Bytes;
pub(crate) use raft_rs::eraftpb;
pub(crate) use raft_rs::eraftpb::MessageType;

use crate::base::{pb, protocol};
pub(crate) use addr::{MAX_ADDR, check_addr, is_loopback, node_name, placeholder_addr, srv_name};
pub use membership::{ConfState, Member, MemberRole, Membership, Progress};

/// The user's name for a machine. Not 0.
pub type NodeId = u64;
/// A raft term (Raft paper, section 5.1).
pub type Term = u64;
/// A log index. Index 1 stands for the bootstrap of the cluster, and the first entry has index 2.
pub type Index = u64;
/// The id by which raft knows a data directory. Never reused within a cluster.
pub type RaftId = u64;

macro_rules! random_id {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
        pub struct $name(u128);

        impl $name {
            /// A fresh random id.
            ///
            /// # Errors
            /// If the random generator of the operating system fails.
            pub fn random() -> std::io::Result<Self> {
                let high = crate::base::system::random()?;
                let low = crate::base::system::random()?;
                Ok(Self(u128::from(high) << 64 | u128::from(low)))
            }

            /// The id with these 128 bits.
            pub const fn from_u128(bits: u128) -> Self {
                Self(bits)
            }

            /// The 16 bytes in which the id is sent and stored.
            pub fn to_bytes(self) -> [u8; 16] {
                self.0.to_be_bytes()
            }

            /// The id in these bytes. None unless there are exactly 16.
            pub fn from_slice(bytes: &[u8]) -> Option<Self> {
                Some(Self(u128::from_be_bytes(bytes.try_into().ok()?)))
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{:032x}", self.0)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{:032x}", self.0)
            }
        }
    };
}

random_id! {
    /// The random id that a cluster gets when it is bootstrapped.
    ClusterId
}
random_id! {
    /// The random id that a data directory gets when it is created. So a new, empty directory under
    /// a known node id can be recognised.
    Incarnation
}

/// The kind of a log entry (raft-rs `EntryType`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum EntryKind {
    /// Commands of callers packed into one payload, or the empty entry of a new leader.
    #[default]
    Normal,
    /// A membership change in the old single-step form. This crate never writes it.
    ConfChange,
    /// A membership change (raft-rs `ConfChangeV2`).
    ConfChangeV2,
}

/// One entry of the replicated log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Entry {
    /// The term of the leader that appended it.
    pub term: Term,
    /// The index of the entry in the log.
    pub index: Index,
    /// The kind of the entry.
    pub kind: EntryKind,
    /// The payload.
    pub data: Bytes,
    /// For a membership change: the accompanying change to the member list, such as addresses.
    pub context: Bytes,
}

impl Entry {
    /// Roughly how much memory and disk space the entry takes, in bytes.
    pub fn size(&self) -> usize {
        self.data.len() + self.context.len() + 32
    }
}

impl From<&eraftpb::Entry> for Entry {
    fn from(e: &eraftpb::Entry) -> Self {
        let kind = match e.get_entry_type() {
            eraftpb::EntryType::EntryNormal => EntryKind::Normal,
            eraftpb::EntryType::EntryConfChange => EntryKind::ConfChange,
            eraftpb::EntryType::EntryConfChangeV2 => EntryKind::ConfChangeV2,
        };
        Self {
            term: e.term,
            index: e.index,
            kind,
            data: e.data.clone(),
            context: e.context.clone(),
        }
    }
}

impl From<Entry> for eraftpb::Entry {
    fn from(e: Entry) -> Self {
        let Entry { term, index, data, context, .. } = e;
        let entry_type = match e.kind {
            EntryKind::Normal => eraftpb::EntryType::EntryNormal,
            EntryKind::ConfChange => eraftpb::EntryType::EntryConfChange,
            EntryKind::ConfChangeV2 => eraftpb::EntryType::EntryConfChangeV2,
        };
        Self { entry_type, term, index, data, context, ..Self::default() }
    }
}

/// The term, vote and commit index that a node must not forget (Raft paper, figure 2, persistent
/// state).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HardState {
    /// The latest term this node has seen.
    pub term: Term,
    /// The raft id that got this node's vote in `term`; 0: none.
    pub vote: RaftId,
    /// An index that is known to be committed. The cluster may have committed more.
    pub commit: Index,
}

/// A position in the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Position {
    /// The index.
    pub index: Index,
    /// The term of the entry at that index.
    pub term: Term,
}

/// Identifies a backup that was sent to all members to replace their state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BackupId {
    /// The log index of the membership that was in effect when the backup was sent.
    pub(crate) membership: Index,
    /// A random number; 0 if the restore was aborted.
    pub(crate) number: u64,
}

impl BackupId {
    /// False for an aborted restore, which has no backup file.
    pub(crate) fn names_a_file(self) -> bool {
        self.number != 0
    }
}

/// The identity of a data directory. It is written before the first vote or acknowledgement, and
/// checked at each start and in every handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The user's name for this machine.
    pub node_id: NodeId,
    /// The random id of this data directory.
    pub incarnation: Incarnation,
    /// The id of the cluster and the raft id in it. None until the directory has bootstrapped or
    /// joined a cluster.
    pub cluster: Option<(ClusterId, RaftId)>,
    /// How often this directory has been started.
    pub boot: u64,
}

/// The metadata of a snapshot. Position, membership and the Store's data are from the same moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotMeta {
    /// The last entry that the snapshot covers.
    pub position: Position,
    /// The membership after that entry.
    pub membership: Membership,
    /// The size of the Store's data in bytes.
    pub size: u64,
    /// The CRC-32 of the Store's data.
    pub crc32: u32,
}

impl SnapshotMeta {
    /// The protobuf form, as it is sent and stored.
    pub(crate) fn to_pb(&self) -> pb::SnapshotHeader {
        pb::SnapshotHeader {
            index: self.position.index,
            term: self.position.term,
            membership: Some(self.membership.to_pb()),
            size: self.size,
            crc32: self.crc32,
            release: match self.membership.protocol {
                protocol::OLDEST => 0,
                newer => protocol::Release::of(newer).0,
            },
            sessions: None,
        }
    }

    /// Converts from the protobuf form.
    ///
    /// # Errors
    /// A description of the invalid field.
    pub(crate) fn from_pb(p: pb::SnapshotHeader) -> Result<Self, String> {
        let membership = Membership::from_pb(p.membership.ok_or("snapshot without membership")?)?;
        if p.index == 0 || p.term == 0 {
            return Err("invalid snapshot header: it has index 0 or term 0".to_owned());
        }
        Ok(Self {
            position: Position { index: p.index, term: p.term },
            membership,
            size: p.size,
            crc32: p.crc32,
        })
    }
}

/// A raft message to or from a peer. Only the engine interprets its contents.
///
/// A `MsgSnapshot` also has the metadata of its snapshot. The Store's data is sent as a file.
#[derive(Clone, Debug, PartialEq)]
pub struct Message {
    pub(crate) inner: eraftpb::Message,
    pub(crate) snapshot: Option<Box<SnapshotMeta>>,
    /// With a snapshot: the sessions as of its index, which deduplicate retried commands. None if
    /// nothing has been recorded in them.
    pub(crate) sessions: Option<Box<sessions::Sessions>>,
    /// Fields that raftline adds to the message, and that the engine never sees.
    pub(crate) aside: HeartbeatExtra,
    /// Health data: see `node::health::vitals`. Few messages have any, and the box keeps a message
    /// within 256 bytes, above which each move costs twice as much.
    pub(crate) vitals: Option<Box<Bytes>>,
    pub(crate) resume: Resume,
}

/// The type of a message that carries entries and calls of many groups in its context. Raft never
/// sends this type to a peer.
pub(crate) const BULK_BUNDLE: MessageType = MessageType::MsgPropose;

/// Where a snapshot transfer resumes (R24).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Resume {
    /// The random id of the sender's file; 0 if the sender will not resume this transfer.
    pub(crate) file: u64,
    /// How many bytes of the body are skipped, because the receiver already has them.
    pub(crate) offset: u64,
}

/// Fields of a heartbeat, or of its response, that are not part of Raft. 0 means unknown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct HeartbeatExtra {
    /// An index plus one, so that 0 can mean unknown. In a response, it is the applied index of the
    /// sender's Store. In a heartbeat of a group in a database, it is the index above which the
    /// followers keep their log for members that are behind.
    pub(crate) applied: Index,
    /// A small number whose meaning depends on the type of the message:
    /// - In a heartbeat, the health level of the cluster: 1 healthy, 2 degraded, 3 at risk, 4
    ///   unavailable.
    /// - In the response, 4 means that the sender is low on disk space or file descriptors.
    /// - In a `MsgTimeoutNow` of a group, 1 means that the receiver must return the leadership to
    ///   the preferred leader of the group (R45).
    /// - In the acknowledgement of an append, 8 asks the leader to announce each commit at once
    ///   (R64).
    pub(crate) health: u32,
    /// In a response: the newest protocol version to which the sender allows the cluster to
    /// upgrade.
    pub(crate) protocol: u32,
    /// In a response: the version of the user's program.
    pub(crate) program: u32,
}

impl Message {
    pub(crate) fn is_heartbeat(&self) -> bool {
        self.inner.get_msg_type() == MessageType::MsgHeartbeat
    }

    pub(crate) fn answers_heartbeat(&self) -> bool {
        self.inner.get_msg_type() == MessageType::MsgHeartbeatResponse
    }

    /// Whether it accepts an append.
    #[cfg(feature = "groups")]
    pub(crate) fn acknowledges(&self) -> bool {
        self.inner.get_msg_type() == MessageType::MsgAppendResponse && !self.inner.reject
    }

    /// The target of a leadership transfer that is to end `term`, if the message belongs to one.
    #[cfg(feature = "groups")]
    pub(crate) fn transferee_after(&self, term: Term) -> Option<RaftId> {
        match self.inner.get_msg_type() {
            MessageType::MsgTimeoutNow => (self.term() == term).then_some(self.to()),
            MessageType::MsgRequestVote if self.inner.context == raft_rs::CAMPAIGN_TRANSFER => {
                (self.term() == term + 1).then_some(self.from())
            }
            _ => None,
        }
    }

    pub(crate) fn new(inner: eraftpb::Message) -> Self {
        Self {
            inner,
            snapshot: None,
            sessions: None,
            aside: HeartbeatExtra::default(),
            vitals: None,
            resume: Resume::default(),
        }
    }

    /// The raft id of the receiver.
    pub fn to(&self) -> RaftId {
        self.inner.to
    }

    /// The raft id of the sender.
    pub fn from(&self) -> RaftId {
        self.inner.from
    }

    /// The term of the sender.
    pub fn term(&self) -> Term {
        self.inner.term
    }

    /// Roughly how much memory the message takes in a queue, in bytes.
    pub fn size(&self) -> usize {
        let entries: usize =
            self.inner.entries.iter().map(|e| e.data.len() + e.context.len() + 32).sum();
        entries + self.inner.context.len() + 64
    }

    /// Whether the message belongs to the stream for log entries, so that it does not delay votes
    /// and heartbeats.
    pub fn is_bulk(&self) -> bool {
        use eraftpb::MessageType as T;
        matches!(
            self.inner.get_msg_type(),
            T::MsgAppend | T::MsgAppendResponse | T::MsgSnapshot | T::MsgTimeoutNow | BULK_BUNDLE
        )
    }
}
