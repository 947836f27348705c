//! Keeps a snapshot and the log above it for a peer that has received a part of it (R24).
//!
//! The peer can resume only the same file, and needs the log above it afterwards. So the leader *pins* the
//! snapshot: it offers the peer this one even if there is a newer one. A pin ends when one of these holds:
//! - The peer has the snapshot, and the entries that were committed during the transfer. If the log is unloaded, the
//!   peer must also have restored it, and have come near the end of the log.
//! - The log above the snapshot is larger than the snapshot. Then a new snapshot costs less.
//! - That log is larger than `Config::max_apply_lag`, or [`UNLOADED`] times as much if it is not in memory (R28).
//! - Nothing is being sent to the peer, no transfer has come further for [`RESUME_WITHIN`], and the peer is silent
//!   or lacks the snapshot.
//! - The file is unreadable, the disk will soon lack room for the next snapshot, the peer was removed, or
//!   this node does not lead.

use std::time::Duration;

use crate::log::Room;
use crate::node::Node;
use crate::node::event::Transferred;
use crate::types::{Index, RaftId};

/// How long both ends wait for a transfer that broke off. After that, the next one begins at the first byte.
pub(crate) const RESUME_WITHIN: Duration = Duration::from_secs(300);

/// A log that is unloaded still has a limit, because a start reads all of it into memory.
const UNLOADED: u64 = 4;

/// How long a pin keeps a leader from following the weights of the members.
const STAY_AT_MOST: Duration = Duration::from_secs(3600);

/// A snapshot that is pinned for a peer.
#[derive(Clone, Copy, Debug)]
pub(in crate::node) struct Pin {
    index: Index,
    size: u64,
    /// The pin has served when the peer holds the log up to here.
    goal: Index,
    /// The percentage that the last transfer has reached.
    percent: u8,
    /// The tick at which that was.
    since: u64,
    /// The tick at which the pin was made.
    began: u64,
    /// The peer has restored the snapshot. The pin keeps only the log now, and `index` follows the peer (R28).
    restored: bool,
}

impl Node {
    /// The index of the oldest snapshot that is pinned.
    pub(in crate::node) fn pinned(&self) -> Option<Index> {
        self.pinned_files().min()
    }

    /// The indices of the snapshots that are pinned.
    pub(in crate::node) fn pinned_files(&self) -> impl Iterator<Item = Index> {
        self.snapshots.pins.values().filter(|pin| !pin.restored).map(|pin| pin.index)
    }

    /// The pins keep the log above this index.
    pub(in crate::node) fn pinned_log(&self) -> Option<Index> {
        self.snapshots.pins.values().map(|pin| pin.index).min()
    }

    /// Whether this node should go on leading, because the next leader would send a snapshot all over again. A peer that
    /// refuses each transfer at its first chunk has nothing to lose.
    pub(in crate::node) fn stays_for_transfer(&self) -> bool {
        self.snapshots.pins.iter().any(|(to, pin)| {
            pin.percent > 0 && self.is_heard(*to) && self.time_since(pin.began) < STAY_AT_MOST
        })
    }

    pub(in crate::node) fn time_since(&self, tick: u64) -> Duration {
        self.limits.heartbeat.saturating_mul(u32::try_from(self.tick - tick).unwrap_or(u32::MAX))
    }

    /// A transfer of the snapshot at `index` has come so far.
    pub(in crate::node) fn pin(&mut self, to: RaftId, index: Index, percent: u8) {
        let since = self.tick;
        if let Some(pin) =
            self.snapshots.pins.get_mut(&to).filter(|pin| pin.index == index && !pin.restored)
        {
            if percent != pin.percent {
                (pin.percent, pin.since) = (percent, since);
            }
            return;
        }
        // Only the newest can be pinned: the removal of an older one may have been ordered.
        let newest = self.cache().snapshot_meta().filter(|m| m.position.index == index);
        let Some(size) = newest.map(|meta| meta.size) else { return };
        self.snapshots.pins.insert(
            to,
            Pin { index, size, goal: index, percent, since, began: since, restored: false },
        );
        self.raw.mut_store().pin_snapshot(to);
    }

    /// A transfer to a peer has ended.
    pub(in crate::node) fn settle_pin(&mut self, to: RaftId, how: Transferred) {
        let Some(pin) = self.snapshots.pins.get_mut(&to) else { return };
        match how {
            Transferred::Arrived => (pin.goal, pin.since) = (self.emitted, self.tick),
            Transferred::Broken => {}
            Transferred::Unreadable(_) => self.unpin(to),
        }
    }

    /// Ends the pins that serve no more.
    pub(in crate::node) fn review_pins(&mut self) {
        for to in self.snapshots.pins.keys().copied().collect::<Vec<_>>() {
            self.follow_peer(to);
            if self.snapshots.pins.get(&to).is_some_and(|pin| !self.pin_serves(to, pin)) {
                self.unpin(to);
            }
        }
    }

    /// Moves a pin along with its peer, until the entries that a compaction leaves are enough for the peer.
    fn follow_peer(&mut self, to: RaftId) {
        let Some(matched) = self.window().and(self.raw.raft.prs().get(to)).map(|p| p.matched)
        else {
            return;
        };
        let is_far = self.emitted.saturating_sub(matched) > self.limits.snapshot_trailing_entries
            || self.cache().bytes_between(matched, self.emitted)
                > self.limits.snapshot_trailing_bytes
            || self.holds_back(to);
        let applied =
            self.applied_by(to).filter(|_| !self.snapshots.sends_to(to)).unwrap_or(0).min(matched);
        let Some(pin) = self.snapshots.pins.get_mut(&to) else { return };
        if is_far {
            pin.goal = self.emitted;
        }
        if applied >= pin.index {
            (pin.index, pin.restored) = (applied, true);
            self.raw.mut_store().unpin_snapshot(to);
        }
    }

    /// Whether this leader sends a learner no entries, because they would only wait in its memory for its Store
    /// (R28). A voter always gets them, because a majority may need it. So does a learner whose pin could soon end.
    pub(in crate::node) fn holds_back(&self, to: RaftId) -> bool {
        let (Some(pin), Some(window)) = (self.snapshots.pins.get(&to), self.window()) else {
            return false;
        };
        let is_learner =
            self.membership.as_ref().is_some_and(|m| m.conf_state.learners.contains(&to));
        let matched = self.raw.raft.prs().get(to).map_or(0, |p| p.matched.min(self.emitted));
        let cache = self.cache();
        let waiting = self
            .applied_by(to)
            .map_or(0, |applied| cache.bytes_between(applied.max(pin.index), matched));
        is_learner
            && waiting > window
            && cache.bytes_between(pin.index, self.emitted) <= self.most_kept(pin) / 2
    }

    /// Whether a peer is known to restore its pinned snapshot still, and this leader can keep the log for it on disk.
    /// Such a learner is not promoted yet, because it would then be sent everything.
    pub(in crate::node) fn waits_for_restore(&self, to: RaftId) -> bool {
        let Some(pin) = self.snapshots.pins.get(&to) else { return false };
        !pin.restored
            && self.window().is_some()
            && self.applied_by(to).is_some_and(|applied| applied < pin.index)
    }

    /// How many bytes of log a pin may keep.
    fn most_kept(&self, pin: &Pin) -> u64 {
        let times = if self.window().is_some() { UNLOADED } else { 1 };
        pin.size.min(self.limits.max_apply_lag.saturating_mul(times))
    }

    fn pin_serves(&self, to: RaftId, pin: &Pin) -> bool {
        let Some(progress) = self.raw.raft.prs().get(to) else { return false };
        let recent = self.time_since(pin.since) < RESUME_WITHIN;
        // A Store can take much longer to restore a snapshot than the transfer took.
        let restores = progress.matched >= pin.index && self.is_heard(to);
        let needs =
            progress.matched < pin.goal || self.waits_for_restore(to) || self.holds_back(to);
        let behind = (recent || restores) && needs;
        let kept = self.cache().bytes_between(pin.index, self.emitted);
        let pays = kept <= self.most_kept(pin) && pin.index >= self.cache().gone_through();
        // If the log took the room of the next snapshot, it could never be compacted.
        let next = if self.may_sync() { 0 } else { pin.size };
        let needed = next.saturating_add(kept).saturating_add(self.room.reserve);
        let roomy = self.room == Room::default() || self.room.free > needed;
        (self.snapshots.sends_to(to) || behind) && pays && roomy && self.is_leader()
    }

    fn unpin(&mut self, to: RaftId) {
        let Some(pin) = self.snapshots.pins.remove(&to) else { return };
        let (kept, most) =
            (self.cache().bytes_between(pin.index, self.emitted), self.most_kept(&pin));
        if self.is_leader() && kept > most && most < pin.size {
            slog::warn!(self.logger, "so much was written during a transfer that the peer may need another snapshot: if that \
                happens, raise Config::max_apply_lag"; "peer" => self.node_of(to));
        }
        // The pin may have held a compaction back.
        let has_newer = pin.index < self.snapshots.newest() && !self.cache().snapshot_is_lost();
        self.snapshots.recorded |= has_newer && self.is_leader();
        self.raw.mut_store().unpin_snapshot(to);
    }
}
