//! Nodes whose Stores hold data before they start (L8).

use std::io::Read;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::machine::{Call, Restore};
use super::operations::{CONTENTS, FAULT_SECONDS};
use super::world::World;
use crate::config::Durability;
use crate::storage::snapshot::SnapshotReader;
use crate::storage::snapshot::dir::SnapshotDir;
use crate::types::NodeId;

/// Nodes start together if they start within this time. `lead` looks for peers for longer.
const TOGETHER_MILLIS: u64 = 500;
/// A node that joins without faults has received its first snapshot after this time.
const JOIN_SECONDS: u64 = 4;

impl World {
    /// Up to three writes. Contents of one length are equal, and share no write with others.
    fn some_contents(&mut self) -> Vec<u64> {
        let count = self.rng.pick(&[0, 0, 1, 2, 3]);
        (0..count).map(|n| CONTENTS + 10 * count + n).collect()
    }

    /// Gives contents to the machines, which are scheduled for their first start, and runs that.
    pub(super) async fn start_with_contents(&mut self) {
        let is_together = self.rng.one_in(2);
        let call = self.rng.one_in(4).then(|| Call::Start(self.addrs()));
        for id in self.ids() {
            self.at(id).contents = self.some_contents();
            if is_together {
                let gap = Duration::from_millis(self.rng.below(TOGETHER_MILLIS));
                self.at(id).starts_at = Instant::now() + gap;
                self.at(id).call = Call::Plain(self.addrs(), self.some_time());
            }
            if let Some(call) = &call {
                self.at(id).call = call.clone();
            }
        }
        self.note("starts with contents", 0);
        self.converge().await;
        let initial = self.initial_contents();
        let all: Vec<_> = self.machines.values().map(|machine| &machine.contents).collect();
        assert!(all.contains(&&initial), "L8: the cluster begins with {initial:?}, of {all:?}");
        let is_largest = all.iter().all(|contents| contents.len() <= initial.len());
        assert!(is_largest || !is_together && call.is_none(), "L8: {initial:?} wins, of {all:?}");
        for id in self.ids() {
            self.check_kept(id, true);
        }
    }

    /// A new machine with contents joins, perhaps under faults.
    pub(super) async fn join_with_contents(&mut self) {
        let members = self.addrs();
        let id = self.add_machine();
        self.at(id).contents = self.some_contents();
        self.at(id).call = Call::Join(members);
        let is_calm = self.config.durability == Durability::Volatile || self.rng.one_in(2);
        if !is_calm && self.rng.one_in(2) {
            self.kill_in_first_restore(id).await;
        }
        self.begin("joins with contents", id, if is_calm { 0 } else { FAULT_SECONDS });
        self.converge().await;
        self.check_kept(id, is_calm);
    }

    /// Kills a new node after it has received its first snapshot, and before it has restored it.
    async fn kill_in_first_restore(&mut self, id: NodeId) {
        self.at(id).restore = Restore::Takes(Duration::from_secs(2 * JOIN_SECONDS));
        self.begin_calm("interrupted first restores", id, JOIN_SECONDS);
        while self.has_faults() {
            self.tick().await;
        }
        self.power_off(id).await;
        self.at(id).restore = Restore::Works;
    }

    fn initial_contents(&self) -> Vec<u64> {
        self.history.iter().copied().filter(|write| *write >= CONTENTS).collect()
    }

    /// Checks that the contents of a member are the cluster's, or in a backup. Unless it `is_calm`,
    /// the node may not have learned the initial contents, and then keeps its own anyway.
    fn check_kept(&mut self, id: NodeId, is_calm: bool) {
        let initial = self.initial_contents();
        let machine = self.at(id);
        let contents = std::mem::take(&mut machine.contents);
        if machine.config.durability == Durability::Volatile {
            return;
        }
        let dir = Path::new("/data").join(SnapshotDir::NAME);
        let kept = SnapshotDir::peek(Arc::new(machine.disk.clone()), dir).kept_contents();
        let kept = kept.expect("the faults have ended");
        if contents.is_empty() || contents == initial {
            return assert!(kept.is_empty() || !is_calm, "L8: node {id} has the backup {kept:?}");
        }
        // A restart before the first restore compares the contents with the received snapshot, so
        // they may be kept once as larger, and once as not.
        let has_both = matches!(kept[..], [(_, first), (_, second)] if first != second);
        let is_kept = kept.len() == 1 || has_both && !is_calm;
        assert!(is_kept, "L8: node {id} has {kept:?} for {contents:?}");
        let expected: Vec<u8> = contents.iter().copied().flat_map(u64::to_be_bytes).collect();
        let health = machine.status().health;
        for (path, _) in &kept {
            let mut bytes = Vec::new();
            let backup =
                SnapshotReader::of_file(&machine.disk, path, "").expect("L8: a damaged backup");
            backup.into_body().read_to_end(&mut bytes).expect("L8: a damaged backup");
            assert_eq!(bytes, expected, "L8: the backup of node {id}");
            assert!(health.contains(&*path.to_string_lossy()), "L8: no backup is named: {health}");
        }
        // In memory, all these contents are within the margin.
        let is_larger = machine.database.is_some() && contents.len() > initial.len();
        let is_right = health.contains("contents-replaced") == is_larger;
        assert!(is_right || !is_calm, "L8: {contents:?} beside {initial:?}: {health}");
        self.note("kept contents", id);
        if has_both {
            self.note("contents kept twice", id);
        }
    }
}
