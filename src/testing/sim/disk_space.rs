//! Disks that are nearly full for a while: leaders refuse proposals, and followers refuse appends.

use super::schedule::{SECOND, Time};
use super::world::{What, World};
use crate::consensus::node::event::{DiskEvent, Event};
use crate::storage::log::FreeSpace;
use crate::types::NodeId;

const RESERVE: u64 = 1 << 20;
const PLENTY: u64 = 1 << 40;

impl World {
    /// A disk gets less free space than its reserve. In half of the cases it is the leader's.
    pub(super) fn fill_disk(&mut self) {
        let Some(id) = self.leader_or_any() else { return };
        let free = self.chance.fault.pick(&[RESERVE - 1, 0]);
        let epoch = self.at(id).epoch;
        self.report_space(id, epoch, free);
        let lasts: Time = SECOND + self.chance.fault.below(5 * SECOND);
        self.schedule.after(lasts, What::FreeDisk(id, epoch));
    }

    /// Frees space on the disk.
    pub(super) fn free_disk(&mut self, id: NodeId, epoch: u64) {
        self.report_space(id, epoch, PLENTY);
    }

    fn report_space(&mut self, id: NodeId, epoch: u64, free: u64) {
        let Some(r) = self.alive(id, epoch) else { return };
        r.lacks_space = free < RESERVE;
        let space = FreeSpace { free, reserve: RESERVE };
        self.complete(id, epoch, Event::Disk(DiskEvent::FreeSpace(space)));
    }
}
