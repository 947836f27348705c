//! Checks the changes of one call against the contract of the log, and encodes them as items.
//!
//! This module changes neither the index nor the files, so a call that is refused has no effect.
//!
//! An *item* is one change of one replica, and a payload is a sequence of items. `Groups::append`
//! creates a `Draft` for each call, lets the caller add its changes, and writes the payload. A
//! later change of a call may depend on an earlier one, so the draft tracks the `Bounds` that each
//! replica will have. Group 0 has the id `OWN`.

use fnv::FnvHashMap;

use crate::error::StorageError;
use crate::storage::log::shared::{MAX_SMALL_SNAPSHOT, Record, ReplicaId};
use crate::storage::log::wal::index::{SharedIndex, no_replica};
use crate::storage::log::wal::item::{self, MAX_ENTRY_HEADER, OWN};
use crate::storage::log::{LogBatch, SnapshotRecord, check_compaction, contract};
use crate::types::{Index, Position, RaftId, Term};

/// What the checks need to know about a replica.
#[derive(Clone, Copy, Debug, Default)]
struct Bounds {
    is_dropping: bool,
    vote: (Term, RaftId),
    compacted: Position,
    last: Index,
    snapshot: Option<SnapshotRecord>,
}

/// The payload of one call.
#[derive(Debug)]
pub(super) struct Draft<'a> {
    index: &'a SharedIndex,
    /// The replicas that this call has named so far. None: there is no such replica.
    changed: FnvHashMap<ReplicaId, Option<Bounds>>,
    pub(super) payload: Vec<u8>,
    /// Whether a term or a vote changes. A seal must then follow the write.
    pub(super) changes_vote: bool,
}

impl<'a> Draft<'a> {
    /// A draft for about `count` changes, which reuses the buffer `payload`.
    pub(super) fn new(index: &'a SharedIndex, count: usize, mut payload: Vec<u8>) -> Self {
        payload.clear();
        let changed = FnvHashMap::with_capacity_and_hasher(count, Default::default());
        Self { index, changed, payload, changes_vote: false }
    }

    /// The bounds of a replica after the changes that the draft holds so far.
    fn bounds(&mut self, id: ReplicaId) -> &mut Option<Bounds> {
        self.changed.entry(id).or_insert_with(|| {
            self.index.replicas.get(&id).map(|replica| Bounds {
                is_dropping: replica.is_dropping,
                vote: (replica.hard_state.term, replica.hard_state.vote),
                compacted: replica.compacted,
                last: replica.last(),
                snapshot: replica.snapshot,
            })
        })
    }

    /// Like [`Draft::bounds`], but refuses a replica that is missing or being dropped.
    fn running(&mut self, id: ReplicaId) -> Result<&mut Bounds, StorageError> {
        self.bounds(id).as_mut().filter(|bounds| !bounds.is_dropping).ok_or_else(|| no_replica(id))
    }

    /// Adds a batch of group 0.
    pub(super) fn own(&mut self, batch: &LogBatch) -> Result<(), StorageError> {
        if !batch.is_empty() {
            self.check_batch(OWN, batch)?;
            item::put_append(&mut self.payload, OWN, batch, None);
        }
        Ok(())
    }

    /// Adds a record of another group.
    pub(super) fn record(&mut self, record: &Record) -> Result<(), StorageError> {
        let (Record::Create { replica, .. }
        | Record::Append { replica, .. }
        | Record::Compact { replica, .. }
        | Record::Dropping { replica, .. }
        | Record::Dropped { replica }) = *record;
        if replica.group == 0 {
            return Err(contract("a record names group 0"));
        }

        match record {
            Record::Create { about, first, .. } => {
                require_size(about.len() as u64)?;
                if self.bounds(replica).replace(Bounds::default()).is_some() {
                    let group = replica.group;
                    return Err(contract(&format!("a replica of group {group} is created twice")));
                }
                self.check_batch(replica, first)?;
            }
            Record::Append { batch, file, .. } => {
                let is_wrong = |size| size > MAX_SMALL_SNAPSHOT || batch.snapshot.is_none();
                if file.as_ref().is_some_and(|file| is_wrong(file.len())) {
                    return Err(contract(
                        "a snapshot file is too large, or has no snapshot record",
                    ));
                }
                self.check_batch(replica, batch)?;
                if batch.is_empty() {
                    return Ok(());
                }
            }
            Record::Compact { through, .. } => return self.compact(replica, *through),
            Record::Dropping { .. } => {
                let bounds = self.bounds(replica).as_mut().ok_or_else(|| no_replica(replica))?;
                bounds.is_dropping = true;
            }
            Record::Dropped { .. } => {
                self.bounds(replica).take().ok_or_else(|| no_replica(replica))?;
            }
        }

        item::put_record(&mut self.payload, record);
        Ok(())
    }

    /// Adds a compaction of any group.
    pub(super) fn compact(
        &mut self,
        replica: ReplicaId,
        through: Position,
    ) -> Result<(), StorageError> {
        let bounds = self.running(replica)?;
        if through.index > bounds.compacted.index {
            check_compaction(through.index, bounds.snapshot, bounds.last)?;
            bounds.compacted = through;
            item::put_record(&mut self.payload, &Record::Compact { replica, through });
        }
        Ok(())
    }

    /// Checks a batch against the bounds of its replica, and advances the bounds.
    fn check_batch(&mut self, id: ReplicaId, batch: &LogBatch) -> Result<(), StorageError> {
        for entry in &batch.entries {
            require_size(entry.data.len() as u64 + entry.context.len() as u64)?;
        }
        require_size(batch.membership.as_ref().map_or(0, |record| record.len() as u64))?;

        let bounds = self.running(id)?;
        (bounds.compacted, bounds.last) = batch.check((bounds.compacted, bounds.last))?;
        bounds.snapshot = batch.snapshot.or(bounds.snapshot);

        let vote = batch.hard_state.map_or(bounds.vote, |h| (h.term, h.vote));
        let is_new_vote = bounds.vote != vote;
        bounds.vote = vote;
        self.changes_vote |= is_new_vote;
        Ok(())
    }
}

fn require_size(size: u64) -> Result<(), StorageError> {
    if size + MAX_ENTRY_HEADER > u64::from(u32::MAX) {
        return Err(contract("an entry or a record is larger than 4 GiB"));
    }
    Ok(())
}
