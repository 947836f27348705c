//! The log of a node that runs many groups: the records of all its replicas, in one sequence.
//!
//! Group 0 uses the same log through [`LogStorage`](super::LogStorage). A record of any other group
//! names its replica by group and raft id, so a later replica of a group never inherits anything
//! from an earlier one. The log decides nothing about replicas. It only decides when to copy the
//! live records of its oldest segment to its end ("carrying"), so that no replica pins a segment.
//!
//! The *catalogue* is the state of group 0, which lists the groups and their replicas. An "index of
//! the catalogue" is a log index of group 0. A record is *live* while a start would need it. A
//! replica is removed in two steps: `Dropping` is written before its Store and files are deleted,
//! and `Dropped` afterwards. `wal::groups` implements `SharedLog`.

use std::path::{Path, PathBuf};

use bytes::Bytes;

use super::{LogBatch, ReadBack, Recovered};
use crate::error::StorageError;
use crate::types::{Index, Position, RaftId};

/// The number of a group. It is never used again in a cluster. Group 0 holds the catalogue.
pub(crate) type GroupId = u64;

/// The largest snapshot file that is stored as a record of the log, in bytes.
pub(crate) const MAX_SMALL_SNAPSHOT: usize = 32 << 10;

/// One replica of a group other than 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct ReplicaId {
    pub(crate) group: GroupId,
    pub(crate) raft_id: RaftId,
}

impl ReplicaId {
    /// The directory inside a data directory that holds the directories of the replicas.
    pub(crate) const DIRS: &str = "groups";

    /// The directory for this replica's files outside the log.
    pub(crate) fn dir(self, data_dir: &Path) -> PathBuf {
        data_dir.join(Self::DIRS).join(format!("{}-{}", self.group, self.raft_id))
    }

    /// The replica whose directory has this name.
    pub(crate) fn of_dir(name: &str) -> Option<Self> {
        let (group, raft_id) = name.split_once('-')?;
        Some(Self { group: group.parse().ok()?, raft_id: raft_id.parse().ok()? })
    }
}

/// One atomic change of one replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Record {
    /// The replica exists from now on, with `first` as its state. The log does not interpret
    /// `about`. `catalogue` is the index of the catalogue that has asked for the replica.
    Create { replica: ReplicaId, catalogue: Index, about: Bytes, first: LogBatch },
    /// Changes the replica as `LogStorage::append` does. `file` is the whole snapshot file that
    /// `batch.snapshot` names, if it is small. The log keeps it until a snapshot record names
    /// another position.
    Append { replica: ReplicaId, batch: LogBatch, file: Option<Bytes> },
    /// Drops entries as `LogStorage::compact` does.
    Compact { replica: ReplicaId, through: Position },
    /// The replica never runs again. The log keeps only its `about`, until `Dropped`.
    Dropping { replica: ReplicaId, catalogue: Index },
    /// The replica's Store and files are deleted, and the log forgets it.
    Dropped { replica: ReplicaId },
}

/// The replicas that a log holds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Listing {
    /// The highest index of the catalogue that any record has ever named.
    pub(crate) catalogue: Index,
    /// In the order of their ids.
    pub(crate) replicas: Vec<Listed>,
}

/// A replica in a [`Listing`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Listed {
    pub(crate) replica: ReplicaId,
    pub(crate) about: Bytes,
    pub(crate) is_dropping: bool,
}

/// The state of one replica.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Loaded {
    /// Has neither `identity` nor `dropped_tail`, because both belong to the node.
    pub(crate) recovered: Recovered,
    /// The snapshot file that `recovered.snapshot` names, if it is small.
    pub(crate) file: Option<Bytes>,
}

/// The size of a log, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Usage {
    /// The segments that hold records.
    pub(crate) total: u64,
    /// The records that a start would need.
    pub(crate) live: u64,
    /// What was carried since the log was opened.
    pub(crate) carried: u64,
    /// The replica whose record cannot be read. No segment is freed until it is replaced.
    pub(crate) unreadable: Option<ReplicaId>,
}

/// The part of a log that serves the groups other than 0. Its calls never overlap with each other,
/// or with those of the `LogStorage`, whose contract also holds here.
pub(crate) trait SharedLog {
    /// Lists the replicas.
    fn listing(&self) -> Listing;

    /// Reads the state of a replica that is not being dropped. It can be called at any time.
    ///
    /// # Errors
    /// `Contract` if there is no such replica; `Corrupt` or `Io`, which do not poison the log.
    fn load_replica(&mut self, replica: ReplicaId) -> Result<Loaded, StorageError>;

    /// Makes the batches of group 0 and then the records durable, with one write and one sync. A
    /// crash leaves a prefix of them. The same write carries old records if that is due.
    ///
    /// # Errors
    /// As `LogStorage::append`. `Contract` also if a record names a replica that does not exist, or
    /// creates one that does.
    fn append_all(&mut self, own: &[LogBatch], records: &[Record]) -> Result<(), StorageError>;

    /// As `LogStorage::read_back`, for this replica.
    fn read_back_of(&mut self, replica: ReplicaId, from: Index) -> Option<ReadBack>;

    /// Carries some megabytes if that is due, and returns whether more is due. The log's thread
    /// calls it while it has nothing else to write.
    ///
    /// # Errors
    /// As `LogStorage::append`.
    fn carry(&mut self) -> Result<bool, StorageError>;

    /// Requests an erasure: later calls of [`SharedLog::carry`] remove every file that may hold
    /// bytes of a replica that was dropped so far. Returns whether the previous erasure has ended.
    /// If it has not, the new erasure begins afterwards.
    fn erase(&mut self) -> bool;

    /// The current size of the log.
    fn usage(&self) -> Usage;
}

/// What [`LogStorage::shared`](super::LogStorage::shared) returns. Only this crate can make one.
#[doc(hidden)]
pub struct Shared<'a>(pub(crate) &'a mut dyn SharedLog);

impl std::fmt::Debug for Shared<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Shared").field(&self.0.usage()).finish()
    }
}
