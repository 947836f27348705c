//! Decides which old snapshot files are deleted.
//!
//! They are reviewed on each tick, and before each new snapshot. The driver does the deleting.
//!
//! Invariants:
//! - A snapshot file is deleted only if a newer one is readable and its record is durable (R10).
//! - Apart from the files that peers need (R24), at most two are kept: the newest, and the previous
//!   one as a fallback in case the newest is corrupt at startup.
//! - The previous file is deleted before the next one is written, unless that is a periodic one and
//!   the disk has plenty of free space. So a node needs space for two files, and a caller finds no
//!   third one when its call returns.

use super::{Snapshots, pins, readable, transfer};
use crate::consensus::node::core::Core;
use crate::consensus::node::effect::{Effect, Obsolete};
use crate::types::Index;

impl Snapshots {
    /// Asks the driver to delete the files below the newest snapshot, except those that peers need
    /// and perhaps one fallback. Does nothing if the previous request was the same, or while the
    /// newest snapshot is unreadable or being restored.
    pub(super) fn delete_old_snapshots(&mut self, core: &mut Core) {
        let Some(newest) = readable(core).filter(|_| core.store.installing.is_none()) else {
            return;
        };
        let below = newest.position.index;
        let size = newest.size;

        let in_use = transfer::indices(core).chain(pins::files(core));
        let kept: Vec<Index> = in_use.filter(|index| *index < below).collect();
        // `spare` keeps the previous snapshot as a fallback. It is given up whenever it would be a
        // third file: beside one that a peer needs, one that is arriving, or one that a caller
        // awaits.
        let expects_file =
            self.receiving.is_some() || (self.capturing && !self.requests.is_empty());
        let spare = kept.is_empty()
            && !expects_file
            && !self.spare_is_damaged
            && !core.store.syncs
            && core.disk.can_spare(size);

        let obsolete = Obsolete { below, kept, spare };
        if self.deleted.as_ref() != Some(&obsolete) {
            self.deleted = Some(obsolete.clone());
            core.out.push(Effect::DropSnapshots(obsolete));
        }
    }

    /// Makes the next tick repeat the last deletion, which may have failed for lack of file
    /// descriptors.
    pub(in crate::consensus::node) fn retry_deletion(&mut self) {
        self.deleted = None;
    }

    /// Sets whether an older snapshot file is damaged. While one is, no fallback is kept, so that
    /// the next deletion removes the damaged file (R36).
    pub(in crate::consensus::node) fn drop_spare(&mut self, is_damaged: bool) {
        self.spare_is_damaged = is_damaged;
    }

    /// Deletes the old snapshot files now, even if that was requested before.
    pub(in crate::consensus::node) fn delete_again(&mut self, core: &mut Core) {
        self.retry_deletion();
        self.delete_old_snapshots(core);
        // After a checkpoint, it is the compaction that deletes the files.
        self.compaction_due |= core.cache().snapshot_meta().is_none();
    }
}
