//! The index of a shared log: the small state of each replica, and where its live bytes are.
//!
//! The writer and the replay both change the index by applying the payloads of shared frames. So a
//! start rebuilds the index that the writer had. Bytes are *live* while a start would need them.
//!
//! A *shared* log holds the replicas of many groups. The payload of one of its frames is a sequence
//! of *items*, each of which changes one replica. A *slot* is the place of some live bytes, and an
//! *area* is a segment with the count of its live bytes (see `area`). To *carry* a record is to
//! copy it to the end of the log, so that its segment can be freed. The *catalogue* is the state of
//! group 0, which lists the groups.

use std::collections::hash_map::Entry as Place;
use std::path::Path;

use bytes::Bytes;
use fnv::FnvHashMap;

use super::area::{Areas, Reader, Slot};
use super::frame::FRAME_HEADER;
use super::item::{self, Cursor, Item, OWN};
use super::record::{Record, State};
use super::replica::{Payload, Replica};
use crate::base::zoo::{self, Bug};
use crate::error::StorageError;
use crate::storage::log::shared::{Listed, Listing, Loaded, ReplicaId};
use crate::storage::log::{Recovered, contract};
use crate::storage::vfs::Vfs;
use crate::types::Index;

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct SharedIndex {
    /// Includes group 0, as [`OWN`], once the log has a segment or an item.
    pub(super) replicas: FnvHashMap<ReplicaId, Box<Replica>>,
    pub(super) areas: Areas,
    /// The membership record of group 0. Every segment begins with it, so it stays in memory.
    membership: Option<Bytes>,
    /// The highest index of the catalogue that any record has named.
    catalogue: Index,
}

impl SharedIndex {
    /// The index of a log without segments.
    pub(super) fn empty() -> Self {
        Self { replicas: [(OWN, Box::default())].into_iter().collect(), ..Self::default() }
    }

    /// The number of replicas besides that of group 0.
    pub(super) fn count(&self) -> usize {
        self.replicas.len().saturating_sub(1)
    }

    /// The state with which a segment would begin now.
    pub(super) fn state(&self) -> State {
        let membership = self.membership.clone();
        let catalogue = Some(self.catalogue);
        let Some(own) = self.replicas.get(&OWN) else { return State::default() };
        let Replica { hard_state, compacted, snapshot, .. } = **own;
        State { hard_state, compacted, last: own.last(), snapshot, membership, catalogue }
    }

    /// Replays the frame at this offset of a segment.
    pub(super) fn replay(
        &mut self,
        generation: u64,
        path: &Path,
        offset: u64,
        record: Record,
    ) -> Result<(), &'static str> {
        match record {
            Record::State(State { catalogue: None, .. }) | Record::Batch(_) => {
                Err("a record of a `Raft` is in the log of `Groups`")
            }
            Record::State(state) => {
                let own = self.replicas.entry(OWN).or_insert_with(|| Replica::unknown().into());
                own.bound(state.compacted, state.last, &mut self.areas)?;
                own.hard_state = state.hard_state;
                own.snapshot = state.snapshot;
                self.membership = state.membership;
                if !zoo::has(Bug::CatalogueForgotten) {
                    self.catalogue = self.catalogue.max(state.catalogue.unwrap_or(0));
                }
                Ok(())
            }
            Record::Shared(bytes) => self.apply(generation, path, offset, &bytes),
            Record::Compact(_) | Record::Seal { .. } => Ok(()),
        }
    }

    /// Applies the payload of the shared frame at this offset of the newest segment.
    pub(super) fn apply(
        &mut self,
        generation: u64,
        path: &Path,
        offset: u64,
        bytes: &[u8],
    ) -> Result<(), &'static str> {
        let address = self.areas.enter(generation, path) + offset + FRAME_HEADER as u64;
        let mut cursor = Cursor::new(bytes);
        while !cursor.is_done() {
            let (id, item) =
                cursor.item().ok_or("a record with a correct checksum cannot be decoded")?;
            self.apply_item(id, item, Payload { bytes, address })?;
        }
        Ok(())
    }

    /// Applies one item to its replica.
    fn apply_item(
        &mut self,
        id: ReplicaId,
        item: Item,
        payload: Payload<'_>,
    ) -> Result<(), &'static str> {
        let is_valid_for_own =
            matches!(item, Item::Append(_) | Item::Compact(_) | Item::CarriedEntries(_));
        if id.group == 0 && !(id == OWN && is_valid_for_own) {
            return Err("a record creates or drops group 0");
        }

        let areas = &mut self.areas;
        let replica = match (self.replicas.entry(id), &item) {
            (Place::Occupied(_), Item::Create { .. }) => return Err("a replica is created twice"),
            (Place::Occupied(place), _) => place.into_mut(),
            (Place::Vacant(place), Item::Create { .. }) => place.insert(Box::default()),
            // In a replay, the item that created the replica may be in a freed segment. Its carried
            // state then follows later, which `settle` checks.
            (Place::Vacant(place), _) => place.insert(Replica::unknown().into()),
        };

        // Carrying visits only the replicas that an area lists.
        if let Some(area) = areas.all.back_mut()
            && area.generation != replica.listed
        {
            replica.listed = area.generation;
            area.replicas.push_back(id);
        }

        match item {
            Item::Create { catalogue, about, change } => {
                self.catalogue = self.catalogue.max(catalogue);
                replica.anchor(about, payload, areas);
                replica.change(change, payload, areas)
            }
            Item::Append(mut change) => {
                // Group 0 keeps its membership record in memory, and has no snapshot file in the
                // log.
                if id == OWN {
                    let membership = change.membership.take().map(|range| payload.copy(range));
                    self.membership = membership.or(self.membership.take());
                    change.file = None;
                }
                replica.change(change, payload, areas)
            }
            Item::Compact(through) => replica.compact(through, areas),
            Item::Dropping { catalogue } => {
                self.catalogue = self.catalogue.max(catalogue);
                replica.begin_dropping(areas);
                Ok(())
            }
            Item::Dropped => {
                replica.slots().for_each(|slot| areas.remove(*slot));
                self.replicas.remove(&id);
                Ok(())
            }
            Item::CarriedState { about, is_dropping, last, change } => {
                replica.is_dropping = is_dropping;
                replica.anchor(about, payload, areas);
                replica.restate(last, change, payload, areas)
            }
            Item::CarriedEntries(run) => replica.adopt_carried(&run, payload, areas),
        }
    }

    /// Ends a replay, and checks that nothing is missing.
    pub(super) fn settle(&mut self) -> Result<(), String> {
        for (id, replica) in &mut self.replicas {
            let group = id.group;
            if *id != OWN && replica.state.is_none() {
                return Err(format!("the state of group {group} is missing"));
            }
            replica
                .settle()
                .map_err(|index| format!("entry {index} of group {group} is missing"))?;
        }
        // No slot moves. The call counts the carried entries that `settle` has just put in place.
        self.relocate(|_| {});
        Ok(())
    }

    /// Calls `moved` for every slot, which may change its address, and then rebuilds the live bytes
    /// and the list of replicas of each area. Only a start does this.
    pub(super) fn relocate(&mut self, moved: impl Fn(&mut Slot)) {
        self.areas.live = 0;
        for area in &mut self.areas.all {
            area.live = 0;
            area.replicas.clear();
        }

        let mut replicas: Vec<_> = self.replicas.iter_mut().collect();
        replicas.sort_unstable_by_key(|(id, _)| **id);
        for (id, replica) in replicas {
            let mut listed = 0;
            for slot in replica.slots() {
                moved(slot);
                let Some(area) = self.areas.add(*slot) else { continue };
                if area.replicas.back() != Some(id) {
                    area.replicas.push_back(*id);
                    listed = area.generation.max(listed);
                }
            }
            replica.listed = listed;
        }

        self.areas.all.iter_mut().for_each(|area| area.replicas.shrink_to_fit());
    }

    pub(super) fn listing(&self) -> Listing {
        let others = self.replicas.iter().filter(|(id, _)| **id != OWN);
        let mut replicas: Vec<Listed> = others
            .map(|(id, r)| Listed {
                replica: *id,
                about: r.about.clone(),
                is_dropping: r.is_dropping,
            })
            .collect();
        replicas.sort_unstable_by_key(|listed| listed.replica);
        Listing { catalogue: self.catalogue, replicas }
    }

    /// Reads a replica from the files. Its entries share one buffer, which holds nothing else.
    pub(super) fn load(&self, vfs: &dyn Vfs, id: ReplicaId) -> Result<Loaded, StorageError> {
        let replica = self.replicas.get(&id).filter(|replica| !replica.is_dropping);
        let replica = replica.ok_or_else(|| no_replica(id))?;

        let mut reader = Reader::new(vfs, &self.areas);
        let membership = reader.blob(replica.membership)?.map(Bytes::from);
        let mut encoded = Vec::new();
        let slots = Vec::from_iter(replica.entries.iter().copied());
        reader.read(&slots, &mut encoded)?;
        let entries = item::entries(&encoded.into(), replica.floor, slots.len());
        let entries = entries.ok_or_else(|| contract("a verified entry cannot be decoded"))?;
        let file = reader.blob(replica.file)?.map(Bytes::from);

        let Replica { hard_state, compacted, snapshot, .. } = **replica;
        let recovered = Recovered {
            hard_state,
            compacted,
            entries,
            membership,
            snapshot,
            ..Recovered::default()
        };
        Ok(Loaded { recovered, file })
    }
}

pub(super) fn no_replica(ReplicaId { group, raft_id }: ReplicaId) -> StorageError {
    contract(&format!("it holds no running replica of group {group} with raft id {raft_id}"))
}
