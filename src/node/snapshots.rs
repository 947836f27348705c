//! Decides when to take snapshots, and which peers are sent a snapshot.
//!
//! Invariants:
//! - Every `MsgSnapshot` is reported exactly once (H7). A peer in Snapshot state has an active
//!   transfer, or is reported as failed on the next tick (I16).
//! - If the file of a snapshot is unreadable, it is not sent again, and another snapshot is taken,
//!   if need be at the same index. Until that one is durable and recorded, the old file, its record
//!   and the log above it stay.

mod checkpoint;
mod pins;
mod retention;

use litemap::LiteMap;
use raft_rs::{ProgressState, SnapshotStatus};

use super::Node;
use super::effect::{Effect, Job};
use super::event::Transferred;
use super::on_demand::Asked;
use crate::log::{LogBatch, SnapshotRecord};
use crate::types::{Index, Message, Position, RaftId, SnapshotMeta};
use crate::zoo::{self, Bug};
use checkpoint::Syncing;
use pins::Pin;
pub(crate) use pins::RESUME_WITHIN;
pub(crate) use retention::Obsolete;

/// The time before a snapshot that failed or was lost is taken again, in election timeouts.
const RETRY_TIMEOUTS: u64 = 5;

/// The time between two snapshots that are taken because the disk is nearly full or the last one failed, in election timeouts.
const PRESS_TIMEOUTS: u64 = 60;

/// Members take a periodic snapshot earlier than the limits say, by less than one part in so many.
const STAGGER: u64 = 5;

/// See the module documentation.
#[derive(Debug, Default)]
pub(super) struct Snapshots {
    /// Whether a snapshot is being taken or its record is not durable yet.
    capturing: bool,
    /// No snapshot is taken before this tick.
    not_before: u64,
    /// No replacement for a lost snapshot is taken before this tick. Otherwise a disk that loses
    /// one snapshot after the other would keep the Store busy.
    mend_after: u64,
    /// No snapshot is taken to free disk space before this tick: it may not help, and it keeps the
    /// Store busy.
    press_after: u64,
    /// No periodic snapshot is taken before this tick, because a peer is about to be sent the newest one.
    offered_until: u64,
    /// A snapshot is known to need more free disk space than this, in bytes.
    too_little: u64,
    /// The index of the newest snapshot.
    newest: Index,
    /// Its size. A large state is captured again only after the log has grown by as much.
    newest_size: u64,
    /// The snapshots that are being sent, by receiver.
    transfers: LiteMap<RaftId, Sending>,
    /// The snapshots that are kept for peers, by receiver.
    pub(super) pins: LiteMap<RaftId, Pin>,
    /// Peers to which the last transfer of a snapshot failed.
    pauses: LiteMap<RaftId, Pause>,
    /// How many snapshots have been the newest so far. The position does not identify a snapshot,
    /// because the replacement for a lost one may have the same position.
    taken: u64,
    /// Why the last try to take a snapshot failed. Empty if it succeeded.
    failure: String,
    /// The peer that sends this node a snapshot, and the percentage that has arrived.
    receiving: Option<(RaftId, u8)>,
    /// The newest snapshot was recorded since the log was compacted.
    pub(super) recorded: bool,
    /// The last removal of files that was ordered.
    pub(super) dropped: Option<Obsolete>,
    /// The callers that wait for a snapshot.
    pub(super) asked: Asked,
    pub(super) syncing: Syncing,
}

/// A snapshot that is being sent to a peer.
#[derive(Clone, Copy, Debug)]
struct Sending {
    index: Index,
    /// The value of `Snapshots::taken` when the transfer began.
    taken: u64,
    /// The percentage that has been sent, once it is known.
    percent: Option<u8>,
}

/// After failed transfers, a peer is sent the next snapshot only after a pause.
#[derive(Clone, Copy, Debug, Default)]
struct Pause {
    /// How many transfers have failed in a row.
    failures: u32,
    /// No snapshot is sent to the peer before this tick.
    until: u64,
}

impl Snapshots {
    /// The state after a start, with this newest snapshot.
    pub(super) fn after(meta: Option<&SnapshotMeta>, store_is_durable: bool) -> Self {
        let mut snapshots = Self { syncing: Syncing::new(store_is_durable), ..Self::default() };
        meta.into_iter().for_each(|meta| snapshots.resume(meta));
        snapshots
    }

    /// Makes this snapshot the newest one.
    pub(super) fn resume(&mut self, meta: &SnapshotMeta) {
        self.advance(meta.position.index, meta.size);
        self.failure.clear();
    }

    /// A sync takes the place of the newest snapshot. If a view has just failed, the status goes on saying why.
    pub(super) fn synced(&mut self, index: Index, tick: u64) {
        self.advance(index, 0);
        if tick >= self.not_before {
            self.failure.clear();
        }
    }

    fn advance(&mut self, index: Index, size: u64) {
        self.taken += 1;
        (self.newest, self.newest_size, self.too_little) = (index, size, size);
    }

    /// What the Store was asked for is still due.
    pub(super) fn ask_again(&mut self) {
        (self.capturing, self.press_after) = (false, 0);
    }

    /// Why the last try to take a snapshot failed. Empty if it succeeded.
    pub(super) fn failure(&self) -> &str {
        &self.failure
    }

    /// The percentage that has arrived of a snapshot that a peer sends.
    pub(super) fn receives(&self) -> Option<u8> {
        self.receiving.map(|(_, percent)| percent)
    }

    /// The percentage that has been sent of the snapshot for a peer.
    pub(super) fn percent(&self, to: RaftId) -> Option<u8> {
        self.transfers.get(&to)?.percent
    }

    /// Whether a snapshot is being sent to this peer.
    pub(super) fn sends_to(&self, to: RaftId) -> bool {
        self.transfers.contains_key(&to)
    }

    /// The indices of the snapshots that are being sent.
    pub(super) fn sent(&self) -> impl Iterator<Item = Index> {
        self.transfers.values().map(|sending| sending.index)
    }

    pub(super) fn newest(&self) -> Index {
        self.newest
    }

    /// How many snapshots have been the newest so far.
    #[cfg(test)]
    pub(super) fn taken(&self) -> u64 {
        self.taken
    }
}

impl Node {
    /// Takes a snapshot of the Store if the log has grown enough, the disk is nearly full, the
    /// newest snapshot is lost, or a peer needs one.
    pub(super) fn maybe_capture(&mut self) {
        self.answer_with_snapshot();
        let asked = !self.snapshots.asked.is_empty();
        let paused = self.tick < self.snapshots.not_before && !asked;
        // If every view fails, a sync between two tries still compacts the log.
        let syncs_between = self.may_sync() && !self.snapshots.syncing.was_last;
        if self.snapshots.capturing || (paused && !syncs_between) {
            return;
        }
        // A database may write even for a view.
        if self.store_disk_is_exhausted() {
            return self.refuse_snapshot("the disk of the Store is full: free some space");
        }
        let newest = self.snapshots.newest.max(self.cache().compacted().index);
        let grown = self.emitted.saturating_sub(newest);
        // If the disk is nearly full, a snapshot helps: the log below it can be dropped.
        let fits = self.room.free > self.snapshots.too_little || self.may_sync();
        // A failed one is retried at the same pace, or health would report it until the next periodic one.
        let failed = !self.snapshots.failure.is_empty() && !self.lacks_space() && !self.may_sync();
        let pressed =
            (self.lacks_space() && fits || failed) && self.tick >= self.snapshots.press_after;
        let due = self.is_due(newest) || (pressed && grown > 0);
        let Some(membership) = &self.membership else { return };
        let low = u64::from(zoo::has(Bug::SnapshotIndexLow));
        let index = self.emitted.saturating_sub(low) + u64::from(zoo::has(Bug::SnapshotIndexHigh));
        let Some(term) = self.cache().term_at(index) else { return };
        let lost = self.cache().snapshot_is_lost();
        let mend =
            lost && !paused && self.tick >= self.snapshots.mend_after && self.emitted >= newest;
        // Another snapshot at the same index would not suit the peer either.
        let has = self.cache().snapshot_meta().is_some_and(|m| m.position.index >= self.emitted);
        let wanted = !paused && self.cache().take_wanted() && self.is_leader() && !lost && !has;
        // Index 1 is the founding entry. It holds no commands, so a snapshot there is never needed.
        if self.installing.is_some() || self.emitted < 2 || !(due || wanted || mend || asked) {
            return;
        }
        let position = Position { index, term };
        self.snapshots.syncing.was_last = self.may_sync() && !wanted && !asked && !mend;
        let effect = match self.snapshots.syncing.was_last {
            true => Effect::Store(Job::Sync { position }),
            false => Effect::Store(Job::Capture { position, membership: membership.clone() }),
        };
        self.snapshots.capturing = true;
        if pressed {
            self.snapshots.press_after = self.tick + PRESS_TIMEOUTS * self.limits.election_tick;
        }
        if lost {
            self.snapshots.mend_after = self.tick + RETRY_TIMEOUTS * self.limits.election_tick;
        }
        self.drop_snapshots();
        self.remember_for_snapshot(index);
        self.fifo(effect);
    }

    /// Whether a snapshot is being received, or taken for a caller.
    pub(super) fn awaits_file(&self) -> bool {
        let is_asked = self.snapshots.capturing && !self.snapshots.asked.is_empty();
        is_asked || self.snapshots.receiving.is_some()
    }

    /// The indices of the snapshots that are being sent, or are pinned.
    pub(super) fn files_for_peers(&self) -> impl Iterator<Item = Index> {
        self.snapshots.sent().chain(self.pinned_files())
    }

    /// Whether a periodic snapshot, or a sync in its place, is due above the one at `newest`.
    fn is_due(&self, newest: Index) -> bool {
        let urgent = self.last_to_drop(self.emitted) > newest;
        let grown = self.emitted > newest && (urgent || self.has_grown_enough(newest));
        // After a start without a snapshot, a crash may have left a file behind.
        let untidy =
            self.cache().snapshot_meta().is_some() || self.snapshots.newest.max(1) < newest;
        let failed = !self.snapshots.failure.is_empty();
        match self.may_sync() {
            true => (grown || untidy || failed) && !self.keeps_file(),
            // While a snapshot is pinned, a periodic one would take room and free none of the log.
            false => grown && self.pinned().is_none() && self.tick >= self.snapshots.offered_until,
        }
    }

    /// Whether the log above the snapshot at `newest` is long enough for a periodic snapshot.
    fn has_grown_enough(&self, newest: Index) -> bool {
        let bytes = match self.may_sync() {
            // A sync costs little.
            true => self.limits.snapshot_bytes / 4,
            false => self.limits.snapshot_bytes.max(self.snapshots.newest_size),
        };
        self.emitted.saturating_sub(newest) >= self.staggered(self.limits.snapshot_entries)
            || self.cache().bytes_between(newest, self.emitted) >= self.staggered(bytes)
    }

    /// Lowers a limit by this node's place among the members, so that a majority is rarely busy with
    /// snapshots at the same time. The periods differ, and not only their beginnings: members that
    /// have a snapshot at the same index, as after a transfer, part again.
    fn staggered(&self, limit: u64) -> u64 {
        let members = self.membership.as_ref().map_or(&[][..], |m| &m.members);
        let Some(place) = members.iter().position(|m| m.raft_id == self.raft_id) else {
            return limit;
        };
        limit - limit / (STAGGER * members.len() as u64) * place as u64
    }

    /// The snapshot of this node's Store is a durable file now: records it, then compacts the log.
    pub(super) fn snapshot_built(&mut self, meta: SnapshotMeta) {
        if self.is_superseded(&meta) {
            self.snapshots.capturing = false;
            return;
        }
        if zoo::has(Bug::CompactUnrecorded) {
            self.snapshot_recorded(meta.clone());
        }
        let record = SnapshotRecord { position: meta.position, installing: false };
        let batch = LogBatch { snapshot: Some(record), ..LogBatch::default() };
        self.persist_own(batch, Some(meta));
    }

    /// Whether a readable snapshot that is at least as new is known, or the log begins above this one.
    fn is_superseded(&self, meta: &SnapshotMeta) -> bool {
        let index = meta.position.index;
        let known = self.snapshots.newest.max(self.cache().compacted().index);
        let readable = self.cache().snapshot_meta().is_some() && !self.cache().snapshot_is_lost();
        index < known || (index == known && readable)
    }

    /// No snapshot is being taken any more.
    pub(super) fn capture_ended(&mut self) {
        self.snapshots.capturing = false;
    }

    pub(super) fn snapshot_failed(&mut self, reason: String) {
        self.snapshots.capturing = false;
        self.refuse_snapshot(&reason);
        self.status_changed |= self.snapshots.failure != reason;
        self.snapshots.failure = reason;
        self.raw.mut_store().try_snapshot_again();
        self.snapshots.not_before = self.tick + RETRY_TIMEOUTS * self.limits.election_tick;
    }

    /// The record of the snapshot is durable. It may be sent, and the log below it may be dropped (R10).
    pub(super) fn snapshot_recorded(&mut self, meta: SnapshotMeta) {
        self.snapshots.capturing = false;
        // The engine has asked with each append up to now. If this snapshot does not suit the peer, it asks again.
        if self.cache().take_wanted() {
            self.snapshots.offered_until = self.tick + self.limits.election_tick;
        }
        if self.is_superseded(&meta) {
            // An incoming snapshot came while the record was being written.
            return;
        }
        self.snapshots.resume(&meta);
        self.raw.mut_store().set_snapshot(meta);
        self.use_file();
        self.snapshots.recorded = true;
        if zoo::has(Bug::CompactUnrecorded) {
            self.compact();
        }
    }

    /// Sends a `MsgSnapshot` together with the file of its snapshot, on a stream of its own.
    pub(super) fn send_snapshot(&mut self, mut message: Message) {
        let to = message.to();
        let index = message.inner.get_snapshot().get_metadata().index;
        let meta = self.cache().snapshots_for(to).find(|m| m.position.index == index).cloned();
        let Some(meta) = meta else {
            self.raw.report_snapshot(to, SnapshotStatus::Failure);
            return;
        };
        message.sessions = self.sessions_for_peer(index);
        if self.snapshots.transfers.contains_key(&to) {
            // The running transfer will report the outcome for both.
            return;
        }
        if self.snapshots.pauses.get(&to).is_some_and(|pause| self.tick < pause.until) {
            self.raw.report_snapshot(to, SnapshotStatus::Failure);
            return;
        }
        self.use_file();
        let taken = self.snapshots.taken;
        self.snapshots.transfers.insert(to, Sending { index, taken, percent: None });
        slog::info!(self.logger, "sending snapshot"; "to" => self.node_of(to), "index" => index);
        message.snapshot = Some(Box::new(meta));
        self.out.push(Effect::SendSnapshot { to, message });
    }

    pub(super) fn snapshot_progress(&mut self, to: RaftId, percent: u8) {
        if let Some(sending) = self.snapshots.transfers.get_mut(&to) {
            sending.percent = Some(percent.min(100));
            let index = sending.index;
            self.pin(to, index, percent);
            self.status_changed = true;
        }
    }

    /// This percentage of a snapshot has arrived. None: the transfer has ended.
    pub(super) fn snapshot_comes(&mut self, from: RaftId, percent: Option<u8>) {
        let others = self.snapshots.receiving.filter(|(sender, _)| *sender != from);
        self.snapshots.receiving = percent.map(|p| (from, p.min(100))).or(others);
        self.status_changed = true;
    }

    pub(super) fn snapshot_sent(&mut self, to: RaftId, how: Transferred) {
        if zoo::has(Bug::TransferUnreported) {
            return;
        }
        let Some(sent) = self.snapshots.transfers.remove(&to) else { return };
        self.settle_pin(to, how);
        // A sync could not remove the file while it was sent.
        self.snapshots.recorded |= self.cache().snapshot_meta().is_none();
        if how == Transferred::Broken {
            let longest = RETRY_TIMEOUTS * self.limits.election_tick;
            let pause = self.snapshots.pauses.entry(to).or_default();
            pause.until = self.tick + (1 << pause.failures.min(16)).min(longest);
            pause.failures += 1;
        } else {
            self.snapshots.pauses.remove(&to);
        }
        let status = match how {
            Transferred::Arrived => SnapshotStatus::Finish,
            Transferred::Broken => SnapshotStatus::Failure,
            Transferred::Unreadable(position) => {
                self.snapshot_unreadable(position, sent);
                SnapshotStatus::Failure
            }
        };
        self.raw.report_snapshot(to, status);
    }

    /// The file of a snapshot cannot be read. If it is the newest snapshot, another one is taken at
    /// once, because without new writes none would ever become due, and followers would wait for
    /// ever. A late report may be about an older snapshot at the same position; it is ignored.
    fn snapshot_unreadable(&mut self, position: Position, sent: Sending) {
        let same = sent.taken == self.snapshots.taken;
        if same {
            self.lose_snapshot(position);
        }
    }

    /// The file of the snapshot at this position cannot be read. If it is the newest, another is taken.
    pub(super) fn lose_snapshot(&mut self, position: Position) {
        let newest = self.cache().snapshot_meta().is_some_and(|m| m.position == position);
        if !newest || self.cache().snapshot_is_lost() {
            return;
        }
        slog::error!(self.logger, "the newest snapshot cannot be read; another is taken";
            "index" => position.index, "term" => position.term);
        self.raw.mut_store().lose_snapshot();
    }

    /// H7: on each tick, reports a failed transfer for every peer in Snapshot state to which
    /// nothing is being sent.
    pub(super) fn watch_transfers(&mut self) {
        self.review_pins();
        self.drop_snapshots();
        if !self.snapshots.transfers.is_empty() {
            self.use_file();
        } else if !self.cache().snapshot_is_lost() && self.installing.is_none() {
            // A crash or a transfer may have held back the compaction that drops such an entry.
            self.snapshots.recorded |= self.last_to_drop(self.snapshots.newest) > 0;
        }
        if !self.is_leader() {
            self.snapshots.pauses.clear();
            return;
        }
        let prs = self.raw.raft.prs();
        self.snapshots.pauses.retain(|id, _| prs.get(*id).is_some());
        let lost: Vec<RaftId> = self
            .raw
            .raft
            .prs()
            .iter()
            .filter(|(_, p)| p.state == ProgressState::Snapshot)
            .map(|(id, _)| *id)
            .filter(|id| !self.snapshots.transfers.contains_key(id))
            .collect();
        for id in lost {
            self.raw.report_snapshot(id, SnapshotStatus::Failure);
        }
    }
}
