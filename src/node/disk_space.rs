//! Tracks free disk space and file descriptors, and what this node refuses for lack of them (R19).
//!
//! The log can write into files that it has allocated before. A Store in a database cannot, so for such a Store the
//! free space of its own disk counts, too.

use super::Node;
use crate::error::Error;
use crate::log::Room;
use crate::types::{Index, Message};

/// Election timeouts for which a node remembers a command that its disk had no room for.
const LACKING_TIMEOUTS: u64 = 60;

/// A database is assumed to grow by up to this many times the size of a command: it copies pages, rounds sizes up,
/// and may keep the answer.
pub(crate) const GROWTH: u64 = 3;

/// What the driver has measured besides the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Resources {
    /// The free bytes on the disk of the snapshots. None: unknown.
    pub(crate) disk_free: Option<u64>,
    /// The free space on the disk of the Store. None: unknown, or the Store is in memory.
    pub(crate) store: Option<Room>,
    /// Whether the process has no free file descriptors.
    pub(crate) out_of_files: bool,
}

/// The last measurements.
#[derive(Debug, Default)]
pub(super) struct Measured {
    log: Option<Room>,
    resources: Resources,
    /// The index that the Store had applied when its disk was measured.
    applied: Index,
    /// The bytes of the entries above that index which have been compacted since.
    compacted: u64,
}

impl Node {
    /// The free space on the log's disk has changed.
    pub(super) fn on_room(&mut self, room: Room) {
        self.measured.log = Some(room);
        self.update_room();
    }

    pub(super) fn on_resources(&mut self, resources: Resources) {
        if self.measured.resources.out_of_files && !resources.out_of_files {
            // The last removal may have failed.
            self.snapshots.dropped = None;
        }
        let (log, applied) = (self.measured.log, self.store_applied);
        self.measured = Measured { log, resources, applied, compacted: 0 };
        self.update_room();
    }

    /// The log is about to be compacted. The space that its entries take in the Store may not be measured yet.
    pub(super) fn count_compaction(&mut self, through: Index) {
        self.measured.compacted += self.cache().bytes_between(self.measured.applied, through);
    }

    /// The free space of this node is that of the log or that of the Store, whichever is less.
    fn update_room(&mut self) {
        let known = self.measured.log.into_iter().chain(self.measured.resources.store);
        let Some(room) = known.min_by_key(|room| room.free) else { return };
        let was_lacking = self.lacks_space();
        let was = std::mem::replace(&mut self.room, room);
        if !self.room_less(self.lacked.0, self.lacked.0).is_short() {
            self.lacked = (0, 0);
        }
        self.status_changed |= was_lacking || self.lacks_space();
        let Room { free, reserve } = room;
        if room.is_short() && !was.is_short() {
            slog::warn!(self.logger, "the disk is nearly full: free some space. While this node leads, \
                it refuses proposals until there is room"; "free" => free, "reserve" => reserve);
        } else if was_lacking && !self.lacks_space() {
            slog::info!(self.logger, "the disk has room again"; "free" => free);
        }
    }

    /// This leader has refused a command of `size` bytes for lack of disk space. Smaller commands
    /// may still fit.
    pub(super) fn lack_room(&mut self, size: u64) {
        if !self.lacks_space() {
            let Room { free, reserve } = self.room;
            slog::warn!(self.logger, "the disk is nearly full: free some space. This node leads, and \
                refused a command that is larger than the room"; "bytes" => size, "free" => free,
                "reserve" => reserve);
        }
        self.remember_lack(size);
    }

    fn remember_lack(&mut self, size: u64) {
        let until = self.tick + LACKING_TIMEOUTS * self.limits.election_tick;
        self.lacked = (self.lacked().max(size), until);
        self.status_changed = true;
    }

    /// Whether this node refuses commands for lack of disk space or file descriptors, or would do so as the leader.
    pub(super) fn lacks_room(&self) -> bool {
        self.lacks_space() || self.measured.resources.out_of_files
    }

    /// The same for disk space alone.
    pub(super) fn lacks_space(&self) -> bool {
        self.room.is_short() || self.lacked() > 0
    }

    /// Whether the Store must not be asked to write.
    pub(super) fn store_disk_is_exhausted(&self) -> bool {
        self.measured.resources.store.is_some_and(Room::is_exhausted)
    }

    /// Whether the disk can hold a snapshot of this size that is not needed: one that has doubled would still fit.
    pub(super) fn can_spare(&self, size: u64) -> bool {
        let needed = size.saturating_mul(2).saturating_add(self.room.reserve);
        !self.lacks_space() && self.measured.resources.disk_free.is_none_or(|free| free > needed)
    }

    /// Without file descriptors a leader refuses all proposals, because its log could not begin the next segment.
    pub(super) fn refuse_for_files(&mut self) {
        if !self.measured.resources.out_of_files {
            return;
        }
        let node = self.identity.node_id;
        for proposal in self.proposals.take_queued() {
            let reason = format!(
                "node {node}, which leads, has no free file descriptors: close connections there, or raise \
                 its limit of open files. The command was not applied"
            );
            self.proposals.refuse(proposal, Error::NotReady { reason });
        }
    }

    /// The size of the largest command that was refused lately because there was room for smaller ones only.
    pub(super) fn lacked(&self) -> u64 {
        if self.tick < self.lacked.1 { self.lacked.0 } else { 0 }
    }

    /// The free space that will be left after all entries taken in since the last measurement, and
    /// `more` bytes besides, have been written.
    pub(super) fn room_after(&self, more: u64) -> Room {
        let unstable = self.raw.raft.raft_log.unstable.entries_size as u64 + more;
        self.room_less(unstable + self.pipeline.taken(), unstable)
    }

    /// The free space that is left after the log has written `logged` bytes, and the Store has applied `more` bytes
    /// besides the entries that its last measurement does not include.
    fn room_less(&self, logged: u64, more: u64) -> Room {
        let unmeasured = self.cache().bytes_between(self.measured.applied, self.cache().last());
        let applied = unmeasured + self.measured.compacted + more;
        let less = |room: Room, bytes| Room { free: room.free.saturating_sub(bytes), ..room };
        let log = self.measured.log.map(|room| less(room, logged));
        let grown = applied.saturating_mul(GROWTH);
        let store = self.measured.resources.store.map(|room| less(room, grown));
        log.into_iter().chain(store).min_by_key(|room| room.free).unwrap_or_default()
    }

    /// This follower has no disk space for the entries of a message. Refuses the reads that wait for them.
    pub(super) fn refuse_append(&mut self, message: &Message) {
        if !self.lacks_space() {
            self.remember_lack(message.inner.entries.iter().map(|e| e.data.len() as u64).sum());
        }
        let node = self.identity.node_id;
        for read in self.reads.take_beyond(self.last_index()) {
            let reason = format!(
                "the disk of node {node} is full, so that it misses new commands and cannot answer this \
                 read; free some space there, or ask another node"
            );
            read.reply.send(Err(Error::NotReady { reason }));
        }
    }
}
