//! The node's last measurements of its disk and its file descriptors, which all replicas share.
//!
//! The log learns of the entries of a turn only at its end. Until then they are subtracted here, or
//! many replicas would each accept a command that fits only alone (R19).

use crate::consensus::node::disk_space::Resources;
use crate::storage::log::FreeSpace;

/// The replicas get a new figure whenever a turn has taken this many more bytes.
const STEP: u64 = 64 << 10;

#[derive(Debug, Default)]
pub(super) struct Measured {
    space: Option<FreeSpace>,
    pub(super) resources: Option<Resources>,
    /// The size of the entries of this turn, in bytes.
    taken: u64,
    /// Counts the changes.
    pub(super) version: u64,
}

impl Measured {
    pub(super) fn set_space(&mut self, space: FreeSpace) {
        (self.space, self.version) = (Some(space), self.version + 1);
    }

    pub(super) fn set_resources(&mut self, resources: Resources) {
        (self.resources, self.version) = (Some(resources), self.version + 1);
    }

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
