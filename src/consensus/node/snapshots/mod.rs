//! Snapshots and log compaction.
//!
//! This file tracks the newest snapshot from its capture until its record is durable. The rest is
//! in submodules:
//! - `policy`: when a snapshot is taken.
//! - `slow`: keeping a snapshot that blocks applies away from the leader.
//! - `checkpoint`: what replaces a periodic snapshot for a durable Store.
//! - `transfer`: sending a snapshot to a peer.
//! - `pins`: keeping a snapshot and the log above it for a peer.
//! - `compaction`: how far the log is compacted.
//! - `old_files`: deleting old snapshots.
//! - `unrecorded`: a file for a caller, while the old snapshot must stay.
//! - `stragglers`: keeping the log for members that have fallen behind on full disks.
//! - `log_eviction`: dropping applied entries from memory, and reading them back.
//!
//! A local snapshot goes through these steps:
//! 1. `maybe_capture` queues `Job::Capture`, and the Store writes the file.
//! 2. `on_built` writes the *record*, which names the snapshot in the log.
//! 3. `on_recorded` makes it the newest snapshot. Only now may it be sent, and the log compacted.
//!
//! Invariant: if the file of a snapshot is unreadable, it is not sent again, and another snapshot
//! is taken, at the same index if necessary. Until that one is durable and recorded, the old file,
//! its record and the log above it are kept.

mod checkpoint;
mod compaction;
pub(super) mod log_eviction;
mod old_files;
pub(super) mod pins;
mod policy;
pub(crate) mod slow;
pub(super) mod stragglers;
mod transfer;
mod unrecorded;

use super::core::Core;
use super::effect::{Effect, Obsolete};
use super::event::Purpose;
use crate::base::zoo::{self, Bug};
use crate::call::reply::Reply;
use crate::error::Error;
use crate::storage::log::{LogBatch, SnapshotRecord};
use crate::types::{Index, Position, RaftId, SnapshotMeta};
pub(crate) use pins::RESUME_WITHIN;
pub(super) use transfer::on_send_progress;

/// The delay before a failed or lost snapshot is taken again, in election timeouts. Also the
/// longest backoff between two transfers to a peer.
const RETRY_TIMEOUTS: u64 = 5;

/// The snapshots of this node. A checkpoint, in which the Store syncs its own state to disk, counts
/// as a snapshot without a file.
#[derive(Debug, Default)]
pub(super) struct Snapshots {
    /// The index of the newest snapshot.
    newest: Index,
    /// The size of the newest snapshot, in bytes.
    newest_size: u64,
    /// Incremented whenever another snapshot becomes the newest. The position does not identify a
    /// snapshot, because the replacement for a lost one may have the same position.
    generation: u64,
    /// Whether this run has taken the newest snapshot itself.
    is_own: bool,
    /// Whether a snapshot is being taken, or its record is not durable yet.
    capturing: bool,
    /// Why the last attempt to take a snapshot failed. Empty if it succeeded.
    failure: String,
    /// The callers that wait for a snapshot, each with the index that it must cover.
    requests: Vec<(Index, Purpose, Reply<SnapshotMeta>)>,
    /// The peer that is sending this node a snapshot, and the percentage received.
    receiving: Option<(RaftId, u8)>,
    schedule: policy::Schedule,
    slow: slow::Slow,
    postponed: slow::Postponed,
    checkpoint: checkpoint::Checkpoint,
    unrecorded: Option<unrecorded::Unrecorded>,
    /// Whether the next poll tries to compact the log.
    compaction_due: bool,
    /// The last request to delete snapshot files, so that it is not repeated on each tick.
    deleted: Option<Obsolete>,
    /// Whether an older snapshot is damaged, so that none is kept as a fallback (R36).
    spare_is_damaged: bool,
}

impl Snapshots {
    pub(super) fn new(newest: Option<&SnapshotMeta>) -> Self {
        let mut snapshots = Self::default();
        if let Some(meta) = newest {
            snapshots.set_newest(meta);
        }
        snapshots
    }

    pub(super) fn newest(&self) -> Index {
        self.newest
    }

    /// The size of the newest snapshot in bytes; 0 if there is none, or it is a checkpoint.
    #[cfg(feature = "groups")]
    pub(super) fn newest_size(&self) -> u64 {
        self.newest_size
    }

    /// Whether no snapshot is being taken, sent, received or kept for a peer, or is still to be.
    #[cfg(feature = "groups")]
    pub(super) fn is_idle(&self, core: &Core) -> bool {
        let is_due = self.compaction_due || !self.requests.is_empty() || !self.failure.is_empty();
        let serves = core.peers.iter().any(|(_, p)| p.transfer.is_some() || p.pin.is_some());
        let is_busy = self.capturing || self.receiving.is_some() || core.store.slow_snapshot;
        !(is_due
            || serves
            || is_busy
            || self.unrecorded.is_some()
            || core.cache().snapshot_is_lost())
    }

    /// Whether a snapshot or a checkpoint has begun, and its record is not durable yet.
    pub(super) fn is_capturing(&self) -> bool {
        self.capturing
    }

    pub(super) fn generation(&self) -> u64 {
        self.generation
    }

    pub(super) fn failure(&self) -> &str {
        &self.failure
    }

    /// The percentage that has arrived of a snapshot that a peer is sending.
    pub(super) fn received_percent(&self) -> Option<u8> {
        self.receiving.map(|(_, percent)| percent)
    }

    pub(super) fn set_newest(&mut self, meta: &SnapshotMeta) {
        self.advance(meta.position.index, meta.size);
        self.failure.clear();
    }

    fn advance(&mut self, index: Index, size: u64) {
        self.generation += 1;
        self.is_own = false;
        self.newest = index;
        self.newest_size = size;
    }

    pub(super) fn tick(&mut self, core: &mut Core) {
        self.track_slow(core);
        self.review_pins(core);
        self.delete_old_snapshots(core);
        if transfer::indices(core).next().is_some() {
            self.checkpoint.keep_file(core);
        } else if !core.cache().snapshot_is_lost() && core.store.installing.is_none() {
            self.compaction_due |= compaction::must_repeat(core, self.newest);
        }
        transfer::fail_abandoned(core);
    }

    /// A caller asks for a snapshot, for example for a backup. It is answered once the newest one
    /// covers everything that had been queued for the Store at the time of the request.
    pub(super) fn request(&mut self, core: &Core, purpose: Purpose, reply: Reply<SnapshotMeta>) {
        self.requests.push((core.store.emitted, purpose, reply));
    }

    /// Answers the requests that the newest snapshot satisfies, and drops those that timed out.
    fn answer_requests(&mut self, core: &Core) {
        if self.requests.is_empty() {
            return;
        }
        self.checkpoint.keep_file(core);
        for (index, purpose, reply) in std::mem::take(&mut self.requests) {
            // `Rewrite` accepts only a file that this run of the program has written.
            match readable(core).filter(|_| self.is_own || purpose != Purpose::Rewrite) {
                Some(meta) if meta.position.index >= index => reply.send(Ok(meta.clone())),
                _ if reply.is_closed() => {}
                _ => self.requests.push((index, purpose, reply)),
            }
        }
    }

    pub(super) fn refuse_requests(&mut self, reason: &str) {
        for (.., reply) in self.requests.drain(..) {
            let reason = format!("no snapshot could be taken: {reason}");
            reply.send(Err(Error::not_ready(reason)));
        }
    }

    /// The file of a local snapshot is durable, so the snapshot is recorded in the log.
    pub(super) fn on_built(&mut self, core: &mut Core, meta: SnapshotMeta) {
        if self.is_superseded(core, &meta) {
            self.capturing = false;
            return;
        }
        if core.keeps_history() {
            return self.serve_unrecorded(core, &meta);
        }
        if zoo::has(Bug::CompactUnrecorded) {
            self.on_recorded(core, meta.clone());
        }
        core.persist(record(meta.position), Some(meta));
    }

    /// The record of a local snapshot is durable. The snapshot may now be sent, and the log below
    /// it may be compacted (R10).
    pub(super) fn on_recorded(&mut self, core: &mut Core, meta: SnapshotMeta) {
        self.capturing = false;
        // This consumes the engine's request for a snapshot. If this one does not suit the peer,
        // the engine asks again.
        if core.cache().take_wanted() {
            self.schedule.periodic_after = core.after_timeouts(1);
        }
        if self.is_superseded(core, &meta) {
            // A snapshot arrived from the leader while the record was being written.
            return;
        }

        self.set_newest(&meta);
        self.is_own = true;
        core.raw.mut_store().set_snapshot(meta);
        self.checkpoint.keep_file(core);
        self.compaction_due = true;
        if zoo::has(Bug::CompactUnrecorded) {
            self.compact_log(core);
        }
    }

    pub(super) fn on_failed(&mut self, core: &mut Core, reason: String) {
        self.capturing = false;
        self.refuse_requests(&reason);
        core.status_changed |= self.failure != reason;
        self.failure = reason;
        core.raw.mut_store().try_snapshot_again();
        self.schedule.retry_after = core.after_timeouts(RETRY_TIMEOUTS);
    }

    /// The snapshot was not taken, because a newer one arrived from the leader first.
    pub(super) fn on_capture_replaced(&mut self) {
        self.capturing = false;
    }

    /// This percentage of a snapshot has arrived from a peer. None if the transfer has ended.
    pub(super) fn on_receiving(&mut self, core: &mut Core, from: RaftId, percent: Option<u8>) {
        // The end of one peer's transfer must not erase the progress of another peer's.
        let other = self.receiving.filter(|(sender, _)| *sender != from);
        self.receiving = percent.map(|p| (from, p.min(100))).or(other);
        if percent.is_some() {
            core.disk.snapshot_dropped_after = None;
        }
        core.status_changed = true;
    }

    /// Whether there is a newer snapshot than `meta`, or the log starts above `meta`. An earlier
    /// snapshot at the same index does not count, because the file of `meta` has replaced its file.
    fn is_superseded(&self, core: &Core, meta: &SnapshotMeta) -> bool {
        meta.position.index < self.newest.max(core.compacted())
    }
}

/// The Store has restored a snapshot. Records that, so that a restart does not restore it again.
pub(super) fn on_installed(core: &mut Core, index: Index) {
    core.store.applied = core.store.applied.max(index);
    if core.store.installing.take_if(|installing| *installing == index).is_none() {
        return;
    }

    let position = core.cache().snapshot_meta().map(|m| m.position);
    let Some(position) = position.filter(|p| p.index == index) else { return };
    core.persist(record(position), None);
    // A log that starts before this snapshot is not compacted: if this snapshot turns out to be
    // corrupt, an older one and the log can replace it.
    if core.cache().compacted() == position {
        core.out.push(Effect::Compact { through: position, keep_snapshot: index });
    }
}

/// The file of a snapshot cannot be read. If it is the newest, it is marked as lost and replaced at
/// once: without new writes no periodic snapshot would be due, and followers would wait forever.
pub(super) fn on_unreadable(core: &mut Core, position: Position) {
    if readable(core).is_some_and(|meta| meta.position == position) {
        slog::error!(core.logger, "the newest snapshot cannot be read; taking a new one";
            "index" => position.index, "term" => position.term);
        core.raw.mut_store().lose_snapshot();
    }
}

/// The newest snapshot, if it has a file that is not known to be unreadable.
pub(super) fn readable(core: &Core) -> Option<&SnapshotMeta> {
    core.cache().snapshot_meta().filter(|_| !core.cache().snapshot_is_lost())
}

/// The batch that records a complete snapshot or a checkpoint.
fn record(position: Position) -> LogBatch {
    let snapshot = Some(SnapshotRecord { position, installing: false });
    LogBatch { snapshot, ..LogBatch::default() }
}
