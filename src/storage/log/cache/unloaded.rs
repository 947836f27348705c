//! Evicted entries: the oldest ones of the cache, of which only term and size stay in memory (R28).
//!
//! The node evicts entries to limit its memory (`consensus::node::snapshots::log_eviction`). If a
//! slow peer needs an evicted entry, the node has the entry *read back* from the log on disk, and
//! passes the result to `reload`. If that read fails, the node calls `lose_unloaded`, and the peer
//! gets a snapshot.
//!
//! Invariant: an entry that was read back is used only if its index, term and size match the ones
//! kept here. Then it is the same entry (Raft paper, section 5.3), whatever has happened to the
//! files meanwhile.

use std::collections::VecDeque;

use litemap::LiteMap;

use super::{LogCache, size_of};
use crate::types::{Entry, Index, RaftId, Term, eraftpb};

/// The terms of the evicted entries, and the entries that were read back from disk for peers.
#[derive(Debug, Default)]
pub(super) struct Unloaded {
    /// The term of each evicted entry, starting just above the compaction point.
    pub(super) terms: VecDeque<Term>,
    /// Contiguous entries that were read back, by the peer that needs them.
    read: LiteMap<RaftId, Vec<eraftpb::Entry>>,
    /// Evicted entries up to this index count as unreadable, because a read from disk failed. A
    /// peer that needs one of them gets a snapshot.
    pub(super) lost: Index,
}

impl LogCache {
    /// All entries above this index are in memory.
    pub(crate) fn unloaded_through(&self) -> Index {
        self.compacted.index + self.unloaded.terms.len() as u64
    }

    /// The highest index that can no longer be sent, because it is compacted or unreadable. A peer
    /// that lacks this entry needs a snapshot.
    pub(crate) fn gone_through(&self) -> Index {
        self.compacted.index.max(self.unloaded.lost)
    }

    /// Evicts the entries up to `through`, except the newest `kept` bytes of them.
    pub(crate) fn unload(&mut self, through: Index, kept: u64) {
        while self.bytes_between(self.unloaded_through(), through) > kept
            && let Some(entry) = self.entries.pop_front()
        {
            self.unloaded.terms.push_back(entry.term);
        }
    }

    /// Frees the unused capacity, and the entries that were read back.
    #[cfg(feature = "groups")]
    pub(crate) fn shrink(&mut self) {
        self.unloaded.read = LiteMap::new();
        self.unloaded.terms.shrink_to_fit();
        self.entries.shrink_to_fit();
        self.ends.shrink_to_fit();
    }

    /// Whether this entry was evicted from memory and must be read from disk before it is sent.
    pub(crate) fn must_read(&self, index: Index) -> bool {
        index > self.gone_through()
            && index <= self.unloaded_through()
            && self.read_from(index).is_empty()
    }

    /// Caches entries that were read back for a peer, replacing earlier ones. They begin at `from`;
    /// those above `commit` are ignored. Returns whether the first one matches the log.
    pub(crate) fn reload(
        &mut self,
        peer: RaftId,
        from: Index,
        entries: Vec<Entry>,
        commit: Index,
    ) -> bool {
        let mut matching = Vec::new();
        for (index, entry) in (from..=commit).zip(entries) {
            let entry = eraftpb::Entry::from(entry);
            let expected = (index, self.term_at(index), self.bytes_between(index - 1, index));
            if (entry.index, Some(entry.term), size_of(&entry)) != expected {
                break;
            }
            matching.push(entry);
        }

        self.unloaded.read.insert(peer, matching);
        !self.read_from(from).is_empty()
    }

    /// Marks all evicted entries as unreadable, so that peers get a snapshot instead.
    pub(crate) fn lose_unloaded(&mut self) {
        self.unloaded.lost = self.unloaded_through();
    }

    /// The peers for which entries read from disk are cached, each with the last cached index. That
    /// index is 0 if no entry of the read has matched the log.
    pub(crate) fn reloaded(&self) -> Vec<(RaftId, Index)> {
        let last = |read: &[eraftpb::Entry]| read.last().map_or(0, |e| e.index);
        self.unloaded.read.iter().map(|(peer, read)| (*peer, last(read))).collect()
    }

    /// Frees the entries that were read back for a peer.
    pub(crate) fn release(&mut self, peer: RaftId) {
        self.unloaded.read.remove(&peer);
    }

    /// The entries from this index on that were read back, for whichever peer. Empty if no read
    /// holds the index.
    pub(super) fn read_from(&self, index: Index) -> &[eraftpb::Entry] {
        for read in self.unloaded.read.values() {
            let Some(first) = read.first() else { continue };
            let Some(skipped) = index.checked_sub(first.index) else { continue };
            if let Some(rest) = read.get(skipped as usize..)
                && !rest.is_empty()
            {
                return rest;
            }
        }
        &[]
    }
}
