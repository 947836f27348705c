//! Damages a file of a running node, which must find and replace it (R36).

use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::time::Instant;

use super::world::World;
use crate::status::Cause;
use crate::storage::vfs::Vfs;
use crate::testing::vfs::Fault;
use crate::types::NodeId;

/// The pause between two passes over the files, in the runs that have them.
pub(super) const SCRUB_EVERY: Duration = Duration::from_secs(1);

impl World {
    /// Flips a bit while clients write and other machines fail. Once the node reports no damage, it
    /// is killed, and must start again with everything.
    pub(super) async fn rot(&mut self, id: NodeId) {
        self.begin("damaged files", id, 4);
        self.rotten = Some(id);
        for _ in 0..self.rng.below(10) {
            self.tick().await;
        }
        let (path, damaged) = self.flip_bit(id);
        let found_by = Instant::now() + 3 * SCRUB_EVERY;
        let mut was_reported = false;
        while Instant::now() < found_by || self.reports_damage(id) {
            was_reported |= self.reports_damage(id);
            self.tick().await;
        }
        self.counts.add("reported files", was_reported.into());
        // A start can succeed without a snapshot. A flip in a segment may be in unused bytes.
        let remains = self.at(id).disk.contents(&path) == Some(damaged);
        let is_segment = path.extension().is_some_and(|extension| extension == "seg");
        assert!(!remains || is_segment, "R36: node {id} keeps the damaged {}", path.display());
        self.power_off(id).await;
        self.rotten = None;
    }

    /// Returns the damaged file and its bytes.
    fn flip_bit(&mut self, id: NodeId) -> (PathBuf, Vec<u8>) {
        let disk = self.at(id).disk.clone();
        let list = |dir: &'static str| {
            let names = disk.list(Path::new(dir)).expect("the disk has no fault");
            names.into_iter().map(move |name| Path::new(dir).join(name))
        };
        let is_checked = |path: &PathBuf| {
            // No node reads the backup of a resync, and none could replace it.
            let is_backup = path.to_string_lossy().contains("before-resync");
            let is_data = path.extension().is_some_and(|e| e == "seg" || e == "snap");
            path.ends_with("identity") || (is_data && !is_backup)
        };
        // Most bytes of a segment are zeros that were never used.
        let used =
            |path: PathBuf| Some((disk.contents(&path)?.iter().rposition(|b| *b != 0)?, path));
        let files = list("/data").chain(list("/data/snapshots")).filter(is_checked);
        let mut files: Vec<_> = files.filter_map(used).collect();
        let (last, path) = files.swap_remove(self.rng.below(files.len() as u64) as usize);
        let mut bytes = disk.contents(&path).expect("it was just read");
        let at = self.rng.below(last as u64 + 1) as usize;
        bytes[at] ^= 1 << self.rng.below(8);
        disk.set_contents(&path, bytes.clone());
        self.trace.line(self.trace.now(), || format!("byte {at} of {} flips", path.display()));
        (path, bytes)
    }

    fn reports_damage(&mut self, id: NodeId) -> bool {
        let problems = self.at(id).mailbox().into_iter().flat_map(|node| node.health().problems);
        problems.map(|p| p.cause).any(|cause| cause == Cause::FileDamaged)
    }

    /// R36: no other fault is mistaken for damage.
    pub(super) fn check_files(&mut self, id: NodeId) {
        if self.rotten == Some(id) || !self.reports_damage(id) {
            return;
        }
        let health = self.at(id).status().health;
        let is_explained = match self.at(id).failed_disk() {
            // Without power, every read fails as on a damaged disk.
            Some(Fault::PowerOff) => true,
            Some(_) => health.contains("cannot be read"),
            None => false,
        };
        assert!(is_explained, "R36: node {id} has intact files: {health}");
    }
}
