//! Tracks the free space on the disk of the log, and what this node refuses for lack of it (R19).

use super::Node;
use crate::error::Error;
use crate::log::Room;

/// Election timeouts for which a node remembers a command that its disk had no room for.
const LACKING_TIMEOUTS: u64 = 60;

impl Node {
    /// The free space on the log's disk has changed.
    pub(super) fn on_room(&mut self, room: Room) {
        let (was, was_lacking) = (std::mem::replace(&mut self.room, room), self.lacks_room());
        if room.free >= room.reserve.saturating_add(self.lacked.0) {
            self.lacked = (0, 0);
        }
        self.status_changed |= was_lacking || self.lacks_room();
        let Room { free, reserve } = room;
        if room.is_short() && !was.is_short() {
            slog::warn!(self.logger, "the disk is nearly full: free some space. While this node leads, \
                it refuses proposals until there is room"; "free" => free, "reserve" => reserve);
        } else if was_lacking && !self.lacks_room() {
            slog::info!(self.logger, "the disk has room again"; "free" => free);
        }
    }

    /// This leader has refused a command of `size` bytes for lack of disk space. Smaller commands
    /// may still fit.
    pub(super) fn lack_room(&mut self, size: u64) {
        if !self.lacks_room() {
            let Room { free, reserve } = self.room;
            slog::warn!(self.logger, "the disk is nearly full: free some space. This node leads, and \
                refused a command that is larger than the room"; "bytes" => size, "free" => free,
                "reserve" => reserve);
        }
        let until = self.tick + LACKING_TIMEOUTS * self.limits.election_tick;
        self.lacked = (self.lacked().max(size), until);
        self.status_changed = true;
    }

    /// Whether the disk is so full that this node refuses commands, or would refuse them as the leader.
    pub(super) fn lacks_room(&self) -> bool {
        self.room.is_short() || self.lacked() > 0
    }

    /// The size of the largest command that was refused lately because there was room for smaller ones only.
    pub(super) fn lacked(&self) -> u64 {
        if self.tick < self.lacked.1 { self.lacked.0 } else { 0 }
    }

    /// The free space that will be left after all entries taken in since the last measurement, and
    /// `more` bytes besides, have been written.
    pub(super) fn room_after(&self, more: u64) -> Room {
        let taken =
            self.raw.raft.raft_log.unstable.entries_size as u64 + self.pipeline.taken() + more;
        Room { free: self.room.free.saturating_sub(taken), ..self.room }
    }

    /// Refuses the reads that wait for entries for which the disk of this node has no room.
    pub(super) fn refuse_reads_for_room(&mut self) {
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
