//! The state of one node differs, and a resync repairs it under faults (L6, R34).

use std::io::Read;
use std::path::Path;
use std::sync::atomic::Ordering;

use super::machine::is_stray;
use super::operations::FAULT_SECONDS;
use super::world::World;
use crate::storage::snapshot::sequential::BackupReader;
use crate::types::NodeId;

impl World {
    pub(super) async fn resync(&mut self, id: NodeId) {
        self.begin("differences", id, 0);
        let strays = self.at(id).strays.clone();
        strays.store(true, Ordering::Relaxed);
        while strays.load(Ordering::Relaxed) {
            self.call(id, |mailbox| async move { mailbox.propose(Vec::new()).await }).await;
        }
        // The difference must also be in a snapshot, or any restart would repair it.
        self.call(id, |mailbox| async move { mailbox.snapshot_now().await }).await;
        self.begin("resyncs", id, FAULT_SECONDS);
        loop {
            let source = self.any();
            let resynced = self.retry(|mailbox| async move {
                match source == id {
                    true => mailbox.resync(id).await,
                    false => mailbox.resync_from(id, source).await,
                }
            });
            let backup = resynced.await.backup.expect("L6: a resync keeps no backup");
            self.note("completed resyncs", id);
            self.check_backup(id, &backup);
            if !self.has_faults() {
                break;
            }
        }
        if self.rng.one_in(2) {
            self.power_off(id).await;
        }
        self.converge().await;
        assert!(!self.history.iter().copied().any(is_stray), "L6: node {id} has its old state");
    }

    /// The backup must be complete, and hold every write from before the operation.
    fn check_backup(&mut self, id: NodeId, path: &Path) {
        let file = self.at(id).disk.contents(path).expect("L6: the backup of a resync is missing");
        let reader = BackupReader::new(&file[..], path).expect("L6: the backup has no valid head");
        let mut body = Vec::new();
        reader.into_body().read_to_end(&mut body).expect("L6: the backup is damaged");
        let writes: Vec<_> = body.as_chunks().0.iter().copied().map(u64::from_be_bytes).collect();
        assert!(writes.starts_with(&self.history), "L6: {writes:?} is kept for {:?}", self.history);
    }
}
