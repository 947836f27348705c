//! Flips bits on the disks.

use std::path::PathBuf;

use super::super::life::Crash;
use super::super::machine::DATA;
use super::super::world::World;
use crate::storage::vfs::Vfs;

impl World {
    /// A bit flips on the disk of a machine that is not running.
    pub(super) fn rot(&mut self) {
        let id = self.any();
        if !super::is_in_cluster(self.at(id)) || !self.can_lose(id) {
            return;
        }
        self.crash(id, Crash::Kill);
        let vfs = self.at(id).vfs.clone();
        let mut files: Vec<PathBuf> = Vec::new();
        for dir in [PathBuf::from(DATA), PathBuf::from(DATA).join("snapshots")] {
            let names = vfs.list(&dir).unwrap_or_default().into_iter();
            // Damage in a backup shows only at its entry, when the cluster may no longer be able to
            // lose this disk.
            files.extend(names.filter(|n| !n.starts_with("backup-")).map(|n| dir.join(n)));
        }
        let Some(path) = &self.one_of(&files) else { return };
        let mut bytes = vfs.contents(path).unwrap_or_default();
        let at = self.chance.fault.below(bytes.len() as u64) as usize;
        let bit = self.chance.fault.below(8);
        let Some(byte) = bytes.get_mut(at) else { return };
        *byte ^= 1 << bit;
        vfs.set_contents(path, bytes);
        self.note(|| format!("node {id}: bit {bit} of byte {at} of {} flips", path.display()));
        self.at(id).rotten = true;
        self.nemesis.rotten.insert(id);
    }
}
