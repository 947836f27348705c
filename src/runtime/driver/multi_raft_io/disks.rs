//! Measures the disks that the Stores of the hosted groups write to (R19).
//!
//! Thousands of Stores share a few volumes, so a poll measures each volume once. It runs on neither
//! the node's thread nor the log's, because a lost mount may block it.
//!
//! A *volume* identifies a file system: on Unix, it is the device number. `Hub::watch_disks` passes
//! the free space of each volume to the event loop, whose replicas refuse commands if it is low.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use super::{Hub, HubOrder};
use crate::base::lock::lock;
use crate::base::tasks;
use crate::consensus::multi_raft::measured::{StoreVolume, Volume};
use crate::runtime::driver::replica_handle::ReplicaHandle;
use crate::runtime::driver::resources::StoreDisk;
use crate::status::alarm::Kind;
use crate::storage::log::FreeSpace;
use crate::storage::log::shared::GroupId;
use crate::storage::vfs::{RealVfs, Vfs};

/// Stands for the disk of the data directory, for the Stores that name no path.
const DATA_DIR: Volume = Volume::MAX;

/// The disks of the running Stores, and of the shared databases.
#[derive(Debug, Default)]
pub(crate) struct Disks {
    stores: Mutex<BTreeMap<Volume, BTreeMap<GroupId, StoreDisk>>>,
    databases: Mutex<Vec<PathBuf>>,
    pub(super) is_full: AtomicBool,
}

impl Disks {
    /// Watches the disk of a shared database, also while no replica is in it.
    pub(crate) fn add_database(&self, path: Option<PathBuf>) {
        lock(&self.databases).extend(path);
    }

    /// Whether one of these disks, or that of the log, has less free space than the reserve.
    pub(crate) fn is_full(&self) -> bool {
        self.is_full.load(Ordering::Relaxed)
    }

    /// Watches the disk of a Store, and returns its volume. None for a Store in memory.
    pub(super) fn add(&self, group: GroupId, disk: &StoreDisk) -> Option<StoreVolume> {
        // The first `?` returns for a Store that is not watched, and the second for an unknown
        // volume.
        let volume = disk.is_watched().then(|| disk.path().map_or(Some(DATA_DIR), volume_of))??;
        lock(&self.stores).entry(volume).or_default().insert(group, disk.clone());
        Some(StoreVolume { volume, at_start: disk.room() })
    }

    pub(super) fn remove(&self, group: GroupId) {
        lock(&self.stores).retain(|_, stores| {
            stores.remove(&group);
            !stores.is_empty()
        });
    }

    /// The free space of each volume, and a path on it. It blocks. Each Store sets some space aside
    /// for the next growth of its file, so the least usable space among the Stores of a volume
    /// counts.
    fn measure(&self, reserve: u64) -> BTreeMap<Volume, (FreeSpace, Option<PathBuf>)> {
        let first = |(volume, all): (&Volume, &BTreeMap<GroupId, StoreDisk>)| {
            Some((*volume, all.values().next()?.clone()))
        };
        let stores: Vec<_> = lock(&self.stores).iter().filter_map(first).collect();
        let databases = lock(&self.databases).clone();

        let of_store = |(volume, disk): (Volume, StoreDisk)| {
            let space = disk.measure()?;
            let stores = lock(&self.stores);
            let usable = stores.get(&volume)?.values().map(|store| store.usable(space));
            let least = usable.min_by_key(|space| space.free)?;
            Some((volume, (least, disk.path().map(Path::to_owned))))
        };
        let of_database = |path: PathBuf| {
            let space = FreeSpace { free: RealVfs.free_space(&path)?, reserve };
            Some((volume_of(&path)?, (space, Some(path))))
        };

        let databases = databases.into_iter().filter_map(of_database);
        // If a volume has both, the figure of its Stores comes later, and replaces that of a
        // database.
        databases.chain(stores.into_iter().filter_map(of_store)).collect()
    }
}

impl Hub {
    /// Passes the free space to the replicas and to the health of the node, once in each election
    /// timeout.
    pub(crate) async fn watch_disks(self: &Arc<Self>, root: &ReplicaHandle) -> Infallible {
        let config = &self.host.config;
        let mut had_any = false;
        loop {
            let has_stores = !lock(&self.disks.stores).is_empty();
            let has_any = has_stores || !lock(&self.disks.databases).is_empty();
            // One more pass after the last disk has gone clears the alarm.
            let is_due = has_any || had_any;
            had_any = has_any;

            if is_due {
                let hub = self.clone();
                let reserve = config.disk_reserve;
                let measured = tasks::blocking(move || hub.disks.measure(reserve)).await;
                let measured = measured.unwrap_or_default();

                let fullest = measured.values().min_by_key(|(space, _)| space.free);
                let detail = fullest.filter(|(space, _)| space.is_low()).map(|(space, path)| {
                    let path = path.as_deref().unwrap_or(Path::new("the data directory")).display();
                    let free = space.free >> 10;
                    format!("the disk of {path} has {free} KiB free, less than the reserve")
                });
                root.set_alarm(Kind::StoreDiskLow, detail);

                let spaces = measured.into_iter().map(|(volume, (space, _))| (volume, space));
                self.order(HubOrder::Volumes(spaces.collect()));
            }
            tokio::time::sleep(config.election_timeout()).await;
        }
    }
}

/// The device of a path. A Store may create its file later, so the nearest ancestor counts.
#[cfg(unix)]
fn volume_of(path: &Path) -> Option<Volume> {
    let found = std::path::absolute(path).ok()?.ancestors().find_map(|p| p.metadata().ok())?;
    Some(std::os::unix::fs::MetadataExt::dev(&found))
}

/// A hash of the drive or the share of a path.
#[cfg(not(unix))]
fn volume_of(path: &Path) -> Option<Volume> {
    let path = path.canonicalize().or_else(|_| std::path::absolute(path)).ok()?;
    Some(crc32fast::hash(path.components().next()?.as_os_str().as_encoded_bytes()).into())
}
