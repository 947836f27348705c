//! The node's last measurements of its disks and its file descriptors, which all replicas share.
//!
//! The log learns of the entries of a turn only at its end. Until then they are subtracted here, or
//! many replicas would each accept a command that fits only alone (R19).

use std::collections::BTreeMap;

use crate::consensus::node::disk_space::Resources;
use crate::storage::log::FreeSpace;

/// The replicas get a new figure whenever a turn has taken this many more bytes.
const STEP: u64 = 64 << 10;

/// Identifies a disk that Stores write to.
pub(crate) type Volume = u64;

/// The disk of one Store.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StoreVolume {
    pub(crate) volume: Volume,
    /// The free space at the start of the replica. It counts until the node has measured the volume.
    pub(crate) at_start: Option<FreeSpace>,
}

#[derive(Debug, Default)]
pub(super) struct Measured {
    space: Option<FreeSpace>,
    resources: Option<Resources>,
    volumes: BTreeMap<Volume, FreeSpace>,
    /// The disks that were nearly full on the last tick. None stands for that of the log.
    full: Vec<Option<Volume>>,
    /// The size of the entries of this turn, in bytes.
    taken: u64,
    /// Counts the changes. A slot passes the figures to its replica only if this has changed.
    pub(super) version: u64,
}

impl Measured {
    pub(super) fn set_space(&mut self, space: FreeSpace) {
        self.space = Some(space);
        self.version += 1;
    }

    pub(super) fn set_resources(&mut self, resources: Resources) {
        self.resources = Some(resources);
        self.version += 1;
    }

    pub(super) fn set_volumes(&mut self, volumes: BTreeMap<Volume, FreeSpace>) {
        self.volumes = volumes;
        self.version += 1;
    }

    /// The resources of a replica whose Store writes to this disk.
    pub(super) fn resources(&self, disk: Option<StoreVolume>) -> Option<Resources> {
        let Some(disk) = disk else { return self.resources };
        let store = self.volumes.get(&disk.volume).copied().or(disk.at_start);
        Some(Resources { store, ..self.resources.unwrap_or_default() })
    }

    /// Returns whether any disk is nearly full, and whether one has become so since the last call.
    pub(super) fn check_disks(&mut self) -> (bool, bool) {
        let volumes = self.volumes.iter().map(|(volume, space)| (Some(*volume), *space));
        let all = volumes.chain(self.space().map(|space| (None, space)));
        let full = all.filter(|(_, space)| space.is_low()).map(|(disk, _)| disk).collect();
        let before = std::mem::replace(&mut self.full, full);
        (!self.full.is_empty(), self.full.iter().any(|disk| !before.contains(disk)))
    }

    /// The free space of the log's disk, less the entries of this turn, which are rounded down to a
    /// multiple of `STEP`.
    pub(super) fn space(&self) -> Option<FreeSpace> {
        let taken = self.taken - self.taken % STEP;
        self.space.map(|space| FreeSpace { free: space.free.saturating_sub(taken), ..space })
    }

    /// A replica has added entries of this size to the write of the turn.
    pub(super) fn take(&mut self, bytes: u64) {
        self.set_taken(self.taken + bytes);
    }

    pub(super) fn end_turn(&mut self) {
        self.set_taken(0);
    }

    fn set_taken(&mut self, taken: u64) {
        self.version += u64::from(taken / STEP != self.taken / STEP);
        self.taken = taken;
    }
}

#[test]
fn the_entries_of_a_turn_count_against_the_free_space_until_it_ends() {
    let mut measured = Measured::default();
    measured.set_space(FreeSpace { free: 10 << 20, reserve: 1 });
    let seen = |measured: &Measured| (measured.version, measured.space().map(|s| s.free >> 20));
    measured.take(100);
    assert_eq!(seen(&measured), (1, Some(10)));
    measured.take(3 << 20);
    assert_eq!(seen(&measured), (2, Some(7)));
    measured.end_turn();
    assert_eq!(seen(&measured), (3, Some(10)));
}

#[test]
fn a_full_disk_of_stores_is_new_once_and_concerns_only_their_replicas() {
    let (mut measured, space) = (Measured::default(), |free| FreeSpace { free, reserve: 5 });
    let checked = [(9, 9), (4, 9), (3, 9), (3, 4), (3, 9)].map(|(first, second)| {
        measured.set_volumes([(1, space(first)), (2, space(second))].into());
        measured.check_disks()
    });
    assert_eq!(checked, [(false, false), (true, true), (true, false), (true, true), (true, false)]);
    let on = |volume| Some(StoreVolume { volume, at_start: Some(space(1)) });
    let seen = [on(1), on(2), on(3), None].map(|disk| measured.resources(disk)?.store);
    assert_eq!(seen, [Some(space(3)), Some(space(9)), Some(space(1)), None]);
}
