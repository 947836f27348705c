//! The sessions by which a command is applied at most once, however often it is retried (R23).
//!
//! [`Sessions`] are derived from the log alone. At startup they are rebuilt from the first entry of
//! the log, starting from the copy in the membership record. For that, this module saves copies at
//! some indices, and the log is compacted only up to one of those.

use bytes::Bytes;
use litemap::LiteMap;

use super::conf_change;
use crate::base::pb;
use crate::base::zoo::{self, Bug};
use crate::config::Config;
use crate::types::sessions::{self, Sessions};
use crate::types::{Entry, EntryKind, Index, Membership, eraftpb::ConfChangeType};

/// About how many copies of the deduplication sessions are saved over the length of the retained
/// log. The log can be compacted only up to an index that has a copy.
const COPIES: u64 = 64;

/// The deduplication sessions as of the last committed entry, and copies from earlier indices.
#[derive(Debug)]
pub(super) struct SessionLog {
    pub(super) current: Sessions,
    /// Copies of the sessions, by log index. Before the first copy, the sessions held no data.
    saved: LiteMap<Index, Sessions>,
    /// The distance between two copies: the next one is due after this many entries, or bytes.
    interval_entries: u64,
    interval_bytes: u64,
    /// The size of the entries since the last copy, in bytes.
    bytes: u64,
    /// The index of the newest snapshot, where a copy is saved as well.
    snapshot: Index,
    /// The index at which this run has last replaced a state that may have been wrong: by a resync,
    /// or by the snapshot of a member that differs.
    pub(super) discarded_at: Index,
}

impl SessionLog {
    /// `sessions` are those at the index `compacted`, above which the log starts.
    pub(super) fn new(sessions: Sessions, compacted: Index, snapshot: Index, c: &Config) -> Self {
        let kept = c.snapshot_entries.saturating_add(c.snapshot_trailing_entries);
        let mut log = Self {
            current: sessions,
            saved: LiteMap::new(),
            interval_entries: (kept / COPIES).max(1),
            interval_bytes: c.snapshot_trailing_bytes / 4,
            bytes: 0,
            snapshot,
            discarded_at: 0,
        };
        log.save(compacted);
        log
    }

    /// Saves a copy of the sessions at an entry that restores a backup, because the log will be
    /// compacted up to that entry.
    pub(super) fn on_replacement(&mut self, index: Index) {
        self.current.record_command(index);
        self.current.restored_at = index;
        self.save(index);
    }

    /// A snapshot from the leader replaces the log up to this index.
    pub(super) fn install(&mut self, index: Index, sessions: Sessions) {
        self.saved.clear();
        self.current = sessions;
        self.save_for_snapshot(index);
    }

    /// Saves a copy of the sessions for a snapshot at this index, which must be the last one that
    /// was applied to them.
    pub(super) fn save_for_snapshot(&mut self, index: Index) {
        self.snapshot = index;
        self.save(index);
    }

    /// Saves the sessions that another member had at an earlier index, for its snapshot (R34).
    pub(super) fn insert(&mut self, index: Index, sessions: Sessions) {
        self.discarded_at = index;
        if !sessions.is_blank() {
            self.saved.insert(index, sessions);
        }
    }

    fn save(&mut self, index: Index) {
        if !self.current.is_blank() {
            self.bytes = 0;
            self.saved.insert(index, self.current.clone());
        }
    }

    pub(super) fn is_saved(&self, index: Index) -> bool {
        self.saved.contains_key(&index)
    }

    /// The last index up to `limit` at which the sessions are known. Without a copy that early, it
    /// is `limit` itself, because the sessions were still blank.
    pub(super) fn last_saved(&self, limit: Index) -> Index {
        self.saved.keys().copied().rfind(|index| *index <= limit).unwrap_or(limit)
    }

    /// Whether it is certain that no entry above `after` and up to `through` holds a command, and
    /// that no backup or resync has replaced the state there. `through` must be committed.
    pub(super) fn has_no_commands(&self, after: Index, through: Index) -> bool {
        let saved = self.saved.iter().find(|(index, _)| **index >= through);
        let sessions = saved.map_or(&self.current, |(_, sessions)| sessions);
        self.discarded_at <= after && sessions.lacks_nothing(after)
    }

    /// Drops the copies that a log compaction has made unnecessary.
    pub(super) fn forget_below(&mut self, start: Index) {
        self.saved.retain(|index, _| *index >= start);
    }

    /// The membership record for the log, with the sessions at these indices.
    pub(super) fn record(&self, membership: &Membership, indices: &[Index]) -> Bytes {
        let saved = indices.iter().filter_map(|index| Some((*index, self.saved.get(index)?)));
        sessions::record(membership, saved)
    }

    /// The deduplication sessions to send with the snapshot at this index. None if they held no
    /// data then, as under protocol version 1.
    ///
    /// # Errors
    /// If no copy was saved at that index, which is a bug.
    pub(super) fn at_snapshot(&self, index: Index) -> Result<Option<Box<Sessions>>, String> {
        if self.last_saved(index) != index {
            return Err(format!("no deduplication sessions were saved for snapshot {index}"));
        }
        let saved = self.saved.get(&index).filter(|_| !zoo::has(Bug::SessionsLeftOut));
        Ok(saved.cloned().map(Box::new))
    }

    /// Updates the sessions for a committed entry, after its commands have been deduplicated:
    /// records the leader's metadata (`notes`), ends the sessions of removed members, and saves a
    /// copy if one is due. `commands` are those that remain. Returns whether the status is
    /// affected.
    pub(super) fn finish_entry(
        &mut self,
        entry: &Entry,
        notes: &pb::Notes,
        commands: &[u8],
    ) -> bool {
        let affects_status = notes.program > 0 || (notes.keyed && !self.current.is_keyed());
        if !commands.is_empty() {
            self.current.record_command(entry.index);
        }
        self.current.record_notes(notes);

        if entry.kind == EntryKind::ConfChangeV2
            && let Ok(change) = conf_change::decode(&entry.data)
        {
            for step in change.get_changes() {
                if step.get_change_type() == ConfChangeType::RemoveNode {
                    self.current.remove(step.node_id);
                }
            }
        }

        self.bytes += entry.size() as u64;
        let next_copy =
            self.saved.last().map_or(0, |(last, _)| last.saturating_add(self.interval_entries));
        let is_due = entry.index >= next_copy || self.bytes > self.interval_bytes;
        if is_due || entry.index == self.snapshot {
            self.save(entry.index);
        }
        affects_status
    }
}
