//! Checkpoints: log compaction without a snapshot file, for a Store that is durable itself (R26).
//!
//! Such a Store syncs its own state, and the log gets a snapshot record that has no file. A file is
//! written only for a peer or a caller, and the next checkpoint deletes it. Invariants:
//! - The record is written only after the Store has reported the sync.
//! - The log is compacted and files are deleted only after the record is durable.

use super::{Snapshots, pins, record};
use crate::consensus::node::core::Core;
use crate::types::{Index, Position};

/// How long a snapshot file is kept after its last use, in election timeouts. This exceeds the
/// backoff between two transfers.
const KEEP_TIMEOUTS: u64 = 6;

/// The state of the latest checkpoint, in which the Store syncs its own state to disk in place of
/// writing a snapshot.
#[derive(Debug, Default)]
pub(super) struct Checkpoint {
    /// Whether the last request to the Store was for a checkpoint rather than a snapshot.
    pub(super) was_last: bool,
    /// The file of the newest snapshot is kept until this tick.
    keep_until: u64,
    /// It is also kept for as long as this is the commit index.
    keep_at: Option<Index>,
    /// The number of the batch that records a checkpoint, and the index of the checkpoint.
    recording: Option<(u64, Index)>,
}

impl Checkpoint {
    /// Keeps the file of the newest snapshot for longer, because a peer or a caller uses it, or is
    /// about to.
    pub(super) fn keep_file(&mut self, core: &Core) {
        self.keep_until = core.after_timeouts(KEEP_TIMEOUTS);
    }

    /// Whether a checkpoint would delete a file that is pinned for a peer, or was used recently. A
    /// recent use stops counting once the log above the file exceeds both the file and
    /// `Config::snapshot_bytes`, because a new snapshot is then cheaper to send.
    pub(super) fn is_file_in_use(&self, core: &Core) -> bool {
        let Some(meta) = core.cache().snapshot_meta() else { return false };
        let limit = core.config.snapshot_bytes.max(meta.size);
        let is_cheaper = core.bytes_emitted_after(meta.position.index) <= limit;
        let is_kept = core.tick < self.keep_until || self.keep_at == Some(core.commit());
        pins::files(core).next().is_some() || (is_kept && is_cheaper)
    }
}

impl Snapshots {
    /// Keeps the file of the snapshot that is being taken until this node learns of another commit.
    /// If the quorum still needs it when this node leads again, it need not be taken anew (R72).
    pub(in crate::consensus::node) fn keep_file_until_commit(&mut self, core: &Core) {
        self.checkpoint.keep_at = Some(core.commit());
    }

    /// In how many milliseconds a checkpoint may delete the snapshot file, if that is still ahead.
    #[cfg(feature = "groups")]
    pub(in crate::consensus::node) fn file_expires_in(&self, core: &Core) -> Option<u64> {
        let has_file = core.store.syncs && core.cache().snapshot_meta().is_some();
        let ticks = self.checkpoint.keep_until.checked_sub(core.tick).filter(|_| has_file)?;
        Some((ticks + 1).saturating_mul(core.limits.heartbeat.as_millis() as u64))
    }

    /// The Store cannot sync its state on demand, so it is asked for snapshots from now on,
    /// starting with one in place of the declined checkpoint.
    pub(in crate::consensus::node) fn on_checkpoint_declined(&mut self, core: &mut Core) {
        core.store.syncs = false;
        self.capturing = false;
        // The snapshot need not wait for the pause that the checkpoint may have begun.
        self.schedule.pressure_after = 0;
    }

    /// The Store has made everything up to this position durable.
    pub(in crate::consensus::node) fn on_checkpoint(
        &mut self,
        core: &mut Core,
        position: Position,
    ) {
        if position.index < self.newest {
            // A newer snapshot has arrived from the leader, so this checkpoint is not recorded.
            self.capturing = false;
        } else {
            let number = core.persist(record(position), None);
            self.checkpoint.recording = Some((number, position.index));
        }
    }

    /// Once the record of a checkpoint is durable, the checkpoint replaces the newest snapshot.
    pub(in crate::consensus::node) fn finish_checkpoint(&mut self, core: &mut Core) {
        let durable = core.pipeline.durable();
        let recorded = self.checkpoint.recording.take_if(|(number, _)| *number <= durable);
        let Some((_, index)) = recorded else { return };
        self.capturing = false;
        // A snapshot may have arrived meanwhile, or a transfer may have begun.
        if index < self.newest || self.checkpoint.is_file_in_use(core) {
            return;
        }

        // The size is 0, because a checkpoint has no file.
        self.advance(index, 0);
        // If a snapshot has just failed, the status keeps reporting why.
        if core.tick >= self.schedule.retry_after {
            self.failure.clear();
        }
        self.compaction_due = true;
        core.raw.mut_store().forget_snapshot();
        core.status_changed = true;
    }
}
