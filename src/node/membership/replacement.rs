//! The entry that replaces the state of every Store by a backup (R27).
//!
//! The entry only names a file, which every member has got before. Invariants:
//! - The leader appends the entry only if the membership is still the one whose members got the file. A later
//!   member begins with a snapshot above the entry (H13).
//! - The entry counts as a change of the membership. So no second entry names the same file.
//! - A file is removed only when no entry of the durable log names it, and none can be appended that does.

use bytes::Bytes;
use litemap::LiteMap;

use super::super::effect::{Effect, Job};
use super::super::event::{Again, Applied, Proposal};
use super::super::{Node, envelope, proposals};
use crate::error::Error;
use crate::log::LogBatch;
use crate::reply::Reply;
use crate::types::{BackupId, Index, Term};
use crate::zoo::{self, Bug};

/// See the module documentation.
#[derive(Debug, Default)]
pub(super) struct Replacements {
    /// The committed entries in the log that name a file.
    entries: LiteMap<Index, BackupId>,
    /// The removal of the files for memberships below this index was ordered.
    dropped_below: Index,
}

impl Node {
    /// Appends the entry. The caller is answered when it is committed.
    pub(in crate::node) fn replace_state(&mut self, backup: BackupId, reply: Reply<Applied>) {
        if !self.may_change() || self.protocol() < envelope::V2 {
            return reply.send(Err(Error::NotLeader { leader: None }));
        }
        let same = self.membership.as_ref().is_some_and(|m| m.index == backup.membership);
        if (!same && !zoo::has(Bug::BackupForOthers)) || self.is_joint() {
            let reason = "the members changed while the backup was sent to them: restore it again";
            return reply.send(Err(Error::Membership(reason.to_owned())));
        }
        if !reply.begin() {
            return;
        }
        let entry = proposals::entry(envelope::replace(backup));
        if let Err(error) = self.propose_entries(vec![entry]) {
            return reply.send(Err(error));
        }
        self.await_own_change();
        let waits = Proposal { data: Bytes::new(), keyed: false, reply, again: Again::Never };
        self.proposals.register(self.raw.raft.term, self.last_index(), vec![waits]);
    }

    /// Steps down as if a peer had sent this term. The next election gives a leader with a higher one.
    pub(in crate::node) fn raise_term(&mut self, term: Term) {
        if self.is_leader() && self.raw.raft.term < term {
            self.raw.raft.become_follower(term, raft_rs::INVALID_ID);
        }
    }

    /// The entry is committed. Returns whether the membership changed.
    pub(in crate::node) fn apply_replacement(&mut self, index: Index, backup: BackupId) -> bool {
        if backup.names_a_file() {
            self.changes.replacements.entries.insert(index, backup);
            self.once.note_replacement(index);
        }
        let Some(m) = self.membership.as_mut().filter(|m| m.index < index) else { return false };
        m.index = index;
        true
    }

    /// The index of the last entry in the log that has replaced the state, up to `limit`. 0: none.
    pub(in crate::node) fn last_replacement(&self, limit: Index) -> Index {
        self.changes
            .replacements
            .entries
            .keys()
            .copied()
            .rfind(|index| *index <= limit)
            .unwrap_or(0)
    }

    /// Removes the files that no Store can be given any more.
    pub(in crate::node) fn drop_backups(&mut self) {
        let Some(present) = self.membership.as_ref().map(|m| m.index) else { return };
        let begin = match zoo::has(Bug::BackupDroppedEarly) {
            true => self.emitted,
            false => self.cache().compacted().index,
        };
        if self.last_replacement(begin) > 0 {
            self.changes.replacements.entries.retain(|index, _| *index > begin);
            // The log does not report a compaction, but it writes this batch after it.
            let hard_state = Some(self.hard_state());
            self.gate = self.persist_own(LogBatch { hard_state, ..LogBatch::default() }, None);
        }
        let known = &mut self.changes.replacements;
        let below = known.entries.values().next().map_or(present, |backup| backup.membership);
        if below > known.dropped_below && self.emitted >= present {
            known.dropped_below = below;
            self.fifo(Effect::Store(Job::DropBackups { below }));
        }
    }
}
