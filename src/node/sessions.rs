//! Each command is applied at most once, however often it comes ([R23](../../docs/rules.md#r23)).
//!
//! [`Sessions`] follow from the log alone. So a start builds them again from the entry where the log begins;
//! how they were there stands in the membership record. For that, this module remembers them at some indices,
//! and the log is compacted only up to one of these.

use bytes::Bytes;
use litemap::LiteMap;

use super::event::{Applied, Proposal};
use super::{Limits, Node, conf_change, envelope};
use crate::error::Error;
use crate::pb;
use crate::reply::Reply;
use crate::types::sessions::{self, Refusal, SessionId, Sessions};
use crate::types::{Entry, EntryKind, Identity, Index, Membership, SnapshotMeta, eraftpb};
use crate::zoo::{self, Bug};

/// So many times are the sessions remembered between two snapshots.
const REMEMBERED: u64 = 64;

/// See the module documentation.
#[derive(Debug)]
pub(super) struct Once {
    sessions: Sessions,
    /// How they were at some indices. Blank before the first of these.
    remembered: LiteMap<Index, Sessions>,
    /// The distance between two of them, in entries and in bytes.
    step: (u64, u64),
    /// The size of the entries since the last one.
    bytes: u64,
    /// They are remembered at this index as well.
    snapshot: Index,
}

/// The session of this start.
pub(super) fn session(identity: &Identity, token: u64) -> SessionId {
    let origin = identity.cluster.map_or(0, |(_, raft_id)| raft_id);
    SessionId { origin, start: identity.boot, token }
}

impl Once {
    /// The state of a log that begins above `compacted`, and has this newest snapshot.
    pub(super) fn new(
        sessions: Sessions,
        compacted: Index,
        snapshot: Option<&SnapshotMeta>,
        limits: &Limits,
    ) -> Self {
        let kept = limits.snapshot_entries.saturating_add(limits.snapshot_trailing_entries);
        let mut once = Self {
            sessions: Sessions::default(),
            remembered: LiteMap::new(),
            step: ((kept / REMEMBERED).max(1), limits.snapshot_trailing_bytes / 4),
            bytes: 0,
            snapshot: snapshot.map_or(0, |meta| meta.position.index),
        };
        once.reset(compacted, sessions);
        once
    }

    pub(super) fn sessions(&self) -> &Sessions {
        &self.sessions
    }

    /// An entry sets the agreed time back.
    pub(super) fn set_time(&mut self, millis: u64) {
        self.sessions.set_time(millis);
    }

    /// The entry at this index replaces the state. The log will be compacted up to there.
    pub(super) fn note_replacement(&mut self, index: Index) {
        self.sessions.note_command(index);
        self.remember(index);
    }

    /// The log continues above `to`, where the sessions were like this.
    fn reset(&mut self, to: Index, sessions: Sessions) {
        self.remembered.clear();
        self.sessions = sessions;
        self.remember(to);
    }

    /// Everything up to `index` was handled.
    fn pass(&mut self, index: Index, bytes: u64) {
        self.bytes += bytes;
        let last = self.remembered.last().map(|(last, _)| *last);
        let due = last.is_none_or(|last| index >= last.saturating_add(self.step.0))
            || self.bytes > self.step.1;
        if due || index == self.snapshot {
            self.remember(index);
        }
    }

    fn remember(&mut self, index: Index) {
        if !self.sessions.is_blank() {
            self.bytes = 0;
            self.remembered.insert(index, self.sessions.clone());
        }
    }

    /// The last index up to `wanted` at which the sessions are known.
    fn floor(&self, wanted: Index) -> Index {
        self.remembered.keys().copied().rfind(|index| *index <= wanted).unwrap_or(wanted)
    }
}

impl Node {
    /// The membership record, with the sessions where the log begins.
    pub(super) fn record(&self, membership: &Membership) -> Bytes {
        self.record_at(membership, &[self.cache().compacted().index])
    }

    fn record_at(&self, membership: &Membership, indices: &[Index]) -> Bytes {
        let known = |index: &Index| Some((*index, self.once.remembered.get(index)?));
        sessions::record(membership, indices.iter().filter_map(known))
    }

    /// How far the log may be compacted if it is to be compacted up to `wanted`. Records the sessions there.
    pub(super) fn prepare_compaction(&mut self, wanted: Index) -> Index {
        let (begin, through) = (self.cache().compacted().index, self.once.floor(wanted));
        if through > begin
            && self.once.remembered.contains_key(&through)
            && let Some(membership) = &self.membership
        {
            // After a crash the log may begin at either of them.
            let membership = Some(self.record_at(membership, &[begin, through]));
            self.persist_own(crate::log::LogBatch { membership, ..Default::default() }, None);
        }
        through
    }

    /// The log was compacted.
    pub(super) fn forget_sessions_below(&mut self, begin: Index) {
        self.once.remembered.retain(|index, _| *index >= begin);
    }

    /// A snapshot is taken at this index, up to which everything was handled.
    pub(super) fn remember_for_snapshot(&mut self, index: Index) {
        self.once.snapshot = index;
        self.once.remember(index);
    }

    /// Which commands the snapshot at this index holds, for a peer. None: nothing was ever noted.
    pub(super) fn sessions_for_peer(&mut self, index: Index) -> Option<Box<Sessions>> {
        let known = self.once.remembered.get(&index).cloned();
        if known.is_none() && self.once.floor(index) != index {
            let reason =
                format!("the applied commands of the snapshot at index {index} are not known");
            self.fail(Error::Internal { part: "node", reason });
        }
        known.filter(|_| !zoo::has(Bug::SessionsLeftOut)).map(Box::new)
    }

    /// A snapshot of the leader takes the place of the log.
    pub(super) fn adopt_sessions(&mut self, meta: &SnapshotMeta, sessions: Sessions) {
        self.once.snapshot = meta.position.index;
        self.once.reset(meta.position.index, sessions);
        self.proposals.own.adopt(&self.once.sessions);
    }

    /// Everything up to this entry was handled. Returns the agreed time.
    pub(super) fn pass_entry(&mut self, entry: &Entry, notes: &pb::Notes, commands: &[u8]) -> u64 {
        if !commands.is_empty() {
            self.once.sessions.note_command(entry.index);
        }
        let time = self.once.sessions.pass(notes.time);
        if notes.program > 0 {
            self.once.sessions.raise_program(notes.program);
            self.status_changed = true;
        }
        if notes.keyed && !self.once.sessions.is_keyed() {
            self.once.sessions.note_key();
            self.status_changed = true;
        }
        if entry.kind == EntryKind::ConfChangeV2
            && let Ok(change) = conf_change::decode(&entry.data)
        {
            let removed = |c: &&eraftpb::ConfChangeSingle| {
                c.get_change_type() == eraftpb::ConfChangeType::RemoveNode
            };
            let removed = change.get_changes().iter().filter(removed);
            removed.for_each(|c| self.once.sessions.remove(c.node_id));
            self.proposals.own.check(&self.once.sessions);
        }
        self.once.pass(entry.index, entry.size() as u64);
        time
    }

    /// Leaves out the commands that were applied before, and finds whom to answer.
    pub(super) fn judge_commands(
        &mut self,
        commands: Bytes,
        notes: &pb::Notes,
        proposals: Vec<Proposal>,
    ) -> (Bytes, Vec<Reply<Applied>>) {
        if notes.runs.is_empty() {
            return (commands, proposals.into_iter().map(|p| p.reply).collect());
        }
        let mut refused = Vec::new();
        let mut before = 0;
        for run in &notes.runs {
            if run.origin != 0 {
                self.once.sessions.apply(run, |place, why| refused.push((before + place, why)));
            }
            before += run.count as usize;
        }
        let own = notes.runs.iter().any(|run| run.origin == self.raft_id);
        if own {
            self.proposals.own.check(&self.once.sessions);
        }
        let replies = match proposals.is_empty() {
            true if own => self.callers(&notes.runs, &refused),
            true => Vec::new(),
            false => self.take_refused(proposals, &refused),
        };
        if refused.is_empty() {
            return (commands, replies);
        }
        let places: Vec<usize> = refused.iter().map(|(place, _)| *place).collect();
        (envelope::without(&commands, &places), replies)
    }

    /// The ways back to own callers whose commands another node has appended. Empty if none of them waits.
    fn callers(&mut self, runs: &[pb::Run], refused: &[Refused]) -> Vec<Reply<Applied>> {
        let mut replies = Vec::new();
        let mut before = 0;
        for run in runs {
            let count = run.count as usize;
            let taken = (0..count).filter(|place| why(refused, before + place).is_none());
            replies.extend(taken.map(|place| self.proposals.own.caller(run, place)));
            before += count;
        }
        if replies.iter().all(Reply::is_closed) {
            replies.clear();
        }
        replies
    }

    /// The ways back to the callers of an entry that this node has appended, but for those of refused commands.
    fn take_refused(&mut self, all: Vec<Proposal>, refused: &[Refused]) -> Vec<Reply<Applied>> {
        if refused.is_empty() {
            return all.into_iter().map(|p| p.reply).collect();
        }
        let mut replies = Vec::with_capacity(all.len());
        for (place, p) in all.into_iter().enumerate() {
            match why(refused, place) {
                None => replies.push(p.reply),
                Some(Refusal::Repeated) => p.reply.leave_to_twin(),
                // This copy did nothing. Nobody knows about an earlier one, unless its answer is on the way.
                Some(Refusal::Late) if p.reply.is_in_doubt() => drop(p),
                Some(Refusal::Late) => self.proposals.try_again(p, Error::Dropped),
            }
        }
        replies
    }
}

/// The place of a command in its entry, and why it is not applied.
type Refused = (usize, Refusal);

fn why(refused: &[Refused], place: usize) -> Option<Refusal> {
    let found = refused.binary_search_by_key(&place, |(place, _)| *place).ok()?;
    refused.get(found).map(|(_, why)| *why)
}
