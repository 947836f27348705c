//! Compacts the log behind a Store that makes its own state durable, without a copy of it (R26).
//!
//! Where another Store is captured, this one is *synced*. The log then gets a snapshot record that has no file.
//! A file is written only for a peer or a caller, and the next sync removes it. Invariants:
//! - The record is written after the Store has reported the sync.
//! - Log and files are removed only after the record is durable.

use crate::log::{LogBatch, SnapshotRecord};
use crate::node::Node;
use crate::node::envelope::V2;
use crate::types::{Index, Position};

/// How long a file stays after its last use, in election timeouts. Longer than the pause between two transfers.
const KEEP_TIMEOUTS: u64 = 6;

/// See the module documentation.
#[derive(Debug, Default)]
pub(in crate::node) struct Syncing {
    /// The Store is durable, and has not declined a sync.
    possible: bool,
    /// Whether the Store was last asked for a sync, and not for a view.
    pub(in crate::node) was_last: bool,
    /// The file of the newest snapshot stays until this tick.
    keep_until: u64,
    /// The number of the batch that records a sync, and the index of the sync.
    recording: Option<(u64, Index)>,
}

impl Syncing {
    pub(in crate::node) fn new(store_is_durable: bool) -> Self {
        Self { possible: store_is_durable, ..Self::default() }
    }
}

impl Node {
    /// Whether the Store is asked for a sync in place of a periodic snapshot. Release 0.1 needs the file.
    pub(in crate::node) fn may_sync(&self) -> bool {
        self.snapshots.syncing.possible && self.protocol() >= V2
    }

    /// A peer or a caller uses the file of the newest snapshot, or is about to.
    pub(in crate::node) fn use_file(&mut self) {
        self.snapshots.syncing.keep_until = self.tick + KEEP_TIMEOUTS * self.limits.election_tick;
    }

    /// Whether a sync would remove a file that is still of use. If the log above it is larger, a new one costs less.
    pub(in crate::node) fn keeps_file(&self) -> bool {
        let Some(meta) = self.cache().snapshot_meta() else { return false };
        let most = self.limits.snapshot_bytes.max(meta.size);
        let pays = self.cache().bytes_between(meta.position.index, self.emitted) <= most;
        let used = self.tick < self.snapshots.syncing.keep_until;
        self.pinned().is_some() || (used && pays)
    }

    /// The Store does not sync, so it is captured from now on.
    pub(in crate::node) fn sync_declined(&mut self) {
        self.snapshots.syncing.possible = false;
        self.snapshots.ask_again();
    }

    /// The Store holds everything up to this position on its disk.
    pub(in crate::node) fn on_synced(&mut self, position: Position) {
        if position.index < self.snapshots.newest() {
            // The record of an incoming snapshot must stay the newest one.
            return self.capture_ended();
        }
        let record = SnapshotRecord { position, installing: false };
        let batch = LogBatch { snapshot: Some(record), ..LogBatch::default() };
        let number = self.persist_own(batch, None);
        self.snapshots.syncing.recording = Some((number, position.index));
    }

    /// If the record of a sync is durable now, the sync takes the place of the newest snapshot.
    pub(in crate::node) fn finish_sync(&mut self) {
        let durable = self.pipeline.durable();
        let recorded = self.snapshots.syncing.recording.take_if(|(number, _)| *number <= durable);
        let Some((_, index)) = recorded else { return };
        self.capture_ended();
        // A snapshot may have come meanwhile, or a transfer may have begun.
        if index >= self.snapshots.newest() && !self.keeps_file() {
            self.snapshots.synced(index, self.tick);
            self.snapshots.recorded = true;
            self.raw.mut_store().forget_snapshot();
            self.status_changed = true;
        }
    }
}
