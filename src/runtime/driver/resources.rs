//! Monitors what a node needs besides its log: disk space for the Store and for snapshots, and file
//! descriptors.
//!
//! It never decides what is refused: the node does (R19). But the node learns of a full disk up to
//! a second late, so a Store is also checked right before it writes.
//!
//! The apply task asks the `StoreDisk` before a write. `LogQueue` calls `Monitor::report`
//! whenever it measures the free space of the log. The *reserve* is `Config::disk_reserve`.

use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use slog::{info, warn};

use super::replica_handle::ReplicaHandle;
use crate::base::lock::lock;
use crate::consensus::node::disk_space::Resources;
use crate::consensus::node::event::{DiskEvent, Event};
use crate::status::alarm::Kind;
use crate::storage::log::FreeSpace;
use crate::storage::snapshot::dir::SnapshotDir;
use crate::storage::vfs::{RealVfs, Vfs};
use crate::store::Store;
use crate::store::demands::Growth;

/// The pause before the Store's task checks again for disk space or a file descriptor.
pub(super) const RETRY: Duration = Duration::from_millis(200);

/// The free space that tests have set for the paths of Stores.
#[cfg(any(test, feature = "internal"))]
pub(crate) static FREE_SPACE: Mutex<std::collections::BTreeMap<PathBuf, u64>> =
    Mutex::new(std::collections::BTreeMap::new());

/// The free bytes on the disk of a [`Store::disk_path`], if they are known.
pub(crate) fn free_space(path: &Path) -> Option<u64> {
    #[cfg(any(test, feature = "internal"))]
    if let Some(free) = lock(&FREE_SPACE).get(path) {
        return Some(*free);
    }
    RealVfs.free_space(path)
}

/// The disk of a Store that is durable by itself. The default value represents a Store in memory.
#[derive(Clone, Debug, Default)]
pub(crate) struct StoreDisk(Option<Arc<Watched>>);

#[derive(Debug)]
struct Watched {
    /// [`Store::disk_path`]. None: the disk of the snapshots is measured.
    path: Option<PathBuf>,
    snapshots: SnapshotDir,
    reserve: u64,
    /// By how much the Store's file grows next, if it grows in large steps.
    growth: Option<Arc<Growth>>,
}

impl StoreDisk {
    /// Watches the disk of a durable Store. Nothing is measured for a Store in memory, or if
    /// `reserve` is 0.
    pub(crate) fn of(store: &impl Store, snapshots: &SnapshotDir, reserve: u64) -> Self {
        let watched = (reserve > 0 && store.applied().is_some()).then(|| {
            let path = store.disk_path();
            let snapshots = snapshots.clone();
            if let Some(internals) = store.internals() {
                internals.set_reserve(reserve);
            }
            let growth = store.internals().and_then(|store| store.demands().growth);
            Arc::new(Watched { path, snapshots, reserve, growth })
        });
        Self(watched)
    }

    pub(super) fn is_watched(&self) -> bool {
        self.0.is_some()
    }

    /// [`Store::disk_path`].
    pub(super) fn path(&self) -> Option<&Path> {
        self.0.as_ref()?.path.as_deref()
    }

    fn growth(&self) -> Option<&Growth> {
        self.0.as_ref()?.growth.as_deref()
    }

    /// The part of `space` that remains once the next growth of the Store's file is set aside.
    pub(super) fn usable(&self, space: FreeSpace) -> FreeSpace {
        self.growth().map_or(space, |growth| FreeSpace { free: growth.usable(space.free), ..space })
    }

    /// Measures the disk, and returns its [usable](Self::usable) space.
    pub(super) fn room(&self) -> Option<FreeSpace> {
        self.measure().map(|space| self.usable(space))
    }

    /// The free space of the disk. None if the disk is not watched, or its free space is unknown.
    pub(super) fn measure(&self) -> Option<FreeSpace> {
        let Watched { path, snapshots, reserve, .. } = self.0.as_deref()?;
        let free = path.as_deref().map_or_else(|| snapshots.free_space(), free_space);
        Some(FreeSpace { free: free?, reserve: *reserve })
    }

    /// None if the Store may write this many bytes now. Otherwise the free bytes that the write
    /// needs.
    pub(super) fn needed_for(&self, bytes: u64) -> Option<u64> {
        let room = self.room()?;
        let next = self.growth().map_or(0, |growth| growth.next.load(Ordering::Relaxed));
        let left = FreeSpace { free: room.free.saturating_sub(bytes), ..room };
        // A write may use the reserve down to its last quarter. So it needs its own bytes, the next
        // growth of the file, and that quarter.
        left.is_exhausted().then(|| bytes.saturating_add(next).saturating_add(room.reserve / 4))
    }

    /// Why the Store must not write now. None: it may.
    pub(crate) fn lack(&self) -> Option<String> {
        self.needed_for(0).map(|needed| self.describe(needed))
    }

    /// Describes a write that has not fitted. `needed` is a lower bound.
    pub(super) fn describe(&self, needed: u64) -> String {
        let Some(FreeSpace { free, .. }) = self.measure() else {
            return "the disk of the Store has no space for its write".to_owned();
        };
        let needed = if needed > free {
            format!("{} KiB or more", needed.div_ceil(1024))
        } else {
            "more".to_owned()
        };
        format!(
            "the disk of the Store has {} KiB free, and the Store needs {needed} for its write",
            free >> 10
        )
    }

    /// How much the restore of a snapshot of this size is expected to write.
    pub(super) fn cost_of_restore(&self, size: u64) -> u64 {
        // A file that doubles may take twice what it holds.
        let doubles = self.growth().is_some_and(|growth| growth.next.load(Ordering::Relaxed) > 0);
        let size = if doubles { size.saturating_mul(2) } else { size };
        // A Store that names no path may be on a larger disk than the one that is measured.
        if self.path().is_some() { size } else { 0 }
    }
}

/// Reports free space and file descriptors to the node and to its health status.
#[derive(Debug)]
pub(crate) struct Monitor {
    replica: Arc<ReplicaHandle>,
    snapshots: SnapshotDir,
    store: StoreDisk,
    reported: Mutex<Resources>,
}

impl Monitor {
    pub(crate) fn new(
        replica: Arc<ReplicaHandle>,
        snapshots: SnapshotDir,
        store: StoreDisk,
    ) -> Self {
        Self { replica, snapshots, store, reported: Mutex::default() }
    }

    /// Whether a Store needs disk space, too.
    pub(super) fn watches_store(&self) -> bool {
        self.store.is_watched()
    }

    /// Measures the disks. `files` is the error of a call that found no free file descriptor.
    pub(super) fn report(&self, files: Option<String>) {
        let logger = &self.replica.logger;
        let inbox = &self.replica.inbox;

        let mut reported = lock(&self.reported);
        let disk_free = self.snapshots.free_space();
        let store = self.store.room();
        let resources = Resources { disk_free, store, out_of_files: files.is_some() };
        let before = std::mem::replace(&mut *reported, resources);

        // For a Store, even an unchanged value is reported: it shows that the entries applied since
        // the last report used no space.
        if resources != before || store.is_some() {
            inbox.complete(Event::Disk(DiskEvent::Resources(resources)));
        }

        if resources.out_of_files != before.out_of_files {
            match &files {
                Some(error) => {
                    warn!(logger, "the process has no free file descriptors, so this node refuses \
                    writes: close connections, or raise the limit of open files"; "error" => error)
                }
                None => info!(logger, "the process has free file descriptors again"),
            }
            self.replica.set_alarm(Kind::OutOfFiles, files);
        }

        let wait = lock(&self.replica.failures.wait).clone().map(|(_, reason)| reason);
        self.replica.set_alarm(Kind::StoreDiskFull, wait.or_else(|| self.store.lack()));
    }
}
