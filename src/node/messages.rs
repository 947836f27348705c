//! Checks the messages of peers and passes them to the engine.

use super::Node;
use super::validate::{self, GateView, Severity};
use crate::error::{Error, StorageError};
use crate::log::cache;
use crate::protocol::{self, Release};
use crate::types::eraftpb::{EntryType, MessageType};
use crate::types::sessions::Sessions;
use crate::types::{Index, Membership, Message, Position, RaftId, SnapshotMeta, Term};
use crate::zoo::{self, Bug};

/// This many refused messages are logged one by one, then only every hundredth.
const LOGGED_REFUSALS: u64 = 10;

/// Up to where the log equals the log of a term's leader. This node has acknowledged these entries,
/// or is about to. A leader never replaces an entry that it has sent in its own term (Raft paper,
/// 5.3). A message that tries to is refused, because the acknowledgement may already have left.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Agreed {
    term: Term,
    index: Index,
}

impl Agreed {
    /// Whether an append of the leader of this term has fitted this log.
    pub(super) fn is_of(self, term: Term) -> bool {
        self.term == term
    }

    /// Returns the leader's term and the position up to which the log will equal the leader's log
    /// after this message.
    fn after(message: &Message) -> Option<(Term, Position)> {
        let m = &message.inner;
        if m.get_msg_type() != MessageType::MsgAppend {
            return None;
        }
        let before = Position { index: m.index, term: m.log_term };
        let end = m.entries.last().map_or(before, |e| Position { index: e.index, term: e.term });
        Some((m.term, end))
    }

    /// Refuses a message that would replace entries on which this node and the leader already agree.
    fn keeps(
        self,
        message: &Message,
        ours: impl Fn(Index) -> Option<Term>,
    ) -> Result<(), validate::Reject> {
        let m = &message.inner;
        let cut = match m.get_msg_type() {
            MessageType::MsgAppend => Some((m.index, m.log_term)),
            MessageType::MsgSnapshot => {
                let cut = m.get_snapshot().get_metadata();
                Some((cut.index, cut.term))
            }
            _ => None,
        };
        let Some(cut) = cut.filter(|_| m.term == self.term) else { return Ok(()) };
        let all = std::iter::once(cut).chain(m.entries.iter().map(|e| (e.index, e.term)));
        for (index, term) in all.take_while(|(index, _)| *index <= self.index) {
            // A compacted entry is committed. Its term is no longer known.
            if ours(index).is_some_and(|ours| ours != 0 && ours != term) {
                return Err(validate::Reject::RewritesOwnTerm { index, term: m.term });
            }
        }
        Ok(())
    }
}

impl Node {
    /// Passes a message of an authenticated peer to the engine if the gate accepts it.
    pub(super) fn on_message(&mut self, from: RaftId, mut message: Message) {
        let limits = self.limits.gate;
        let view = GateView::new(
            &self.raw.raft,
            from,
            self.membership.as_ref(),
            self.reads.nonce(),
            limits,
        );
        let admitted = validate::admit(&mut message.inner, from, &view)
            .and_then(|()| self.agreed.keeps(&message, |index| self.term_of(index)));
        // A start beside a newer database takes the entries of an older copy for committed.
        if matches!(admitted, Ok(()) | Err(validate::Reject::ContradictsCommitted { .. }))
            && let Err(error) = self.holds_what_counts(&message)
        {
            return self.fail(error);
        }
        if let Err(reject) = admitted {
            return self.refuse(from, &message, reject);
        }
        self.hear(from);
        let mut snapshot = None;
        match message.inner.get_msg_type() {
            // R19: while the Store or the disk hangs, entries must not fill the memory or the disk.
            MessageType::MsgAppend if !message.inner.entries.is_empty() && self.is_behind() => {
                return;
            }
            MessageType::MsgAppend if self.has_no_room(&message) => {
                // Heartbeats may still commit the entries before, so that a compaction can free room.
                let m = &message.inner;
                self.agree(Some((m.term, Position { index: m.index, term: m.log_term })));
                return self.refuse_append(&message);
            }
            MessageType::MsgHeartbeat => self.limit_commit(&mut message),
            MessageType::MsgAppendResponse => self.note_append_answer(from, &message),
            // H6b: the only voter must not campaign with unsynced entries.
            MessageType::MsgTimeoutNow if !self.may_tick() => return,
            MessageType::MsgSnapshot => {
                // The metadata of the verified file counts. The message must agree with it.
                let Some(meta) = message.snapshot.take() else { return };
                if cache::header(&meta) != *message.inner.get_snapshot() {
                    return;
                }
                let (ours, commit) = (self.membership.as_ref(), self.raw.raft.raft_log.committed);
                let read = self.check_version(&meta.membership);
                let read =
                    read.and_then(|()| self.check_sessions(&meta, message.sessions.is_some()));
                if let Err(reject) =
                    read.and_then(|()| validate::membership_goes_on(&meta, ours, commit))
                {
                    return self.refuse(from, &message, reject);
                }
                snapshot = Some((*meta, *message.sessions.take().unwrap_or_default()));
            }
            // All other messages need no further check.
            _ => {}
        }
        self.step(from, message, snapshot);
    }

    /// Gives a checked message to the engine, and notes what the engine has taken in.
    fn step(
        &mut self,
        from: RaftId,
        mut message: Message,
        snapshot: Option<(SnapshotMeta, Sessions)>,
    ) {
        let told = Agreed::after(&message);
        let (kind, aside) = (message.inner.get_msg_type(), message.aside);
        let (term, commit) = (message.inner.term, message.inner.commit);
        use MessageType as T;
        let asks = matches!(message.inner.get_msg_type(), T::MsgRequestVote | T::MsgRequestPreVote);
        if zoo::has(Bug::VoteForAnyLog) && asks {
            (message.inner.index, message.inner.log_term) =
                (validate::MAX_INDEX, validate::MAX_INDEX);
        }
        // An error means that the engine does not know the sender as a member. The message is ignored.
        let _ = self.raw.step(message.inner);
        self.agree(told);
        self.take_aside(from, kind, aside);
        self.take_vitals(from, kind, message.vitals.as_deref());
        if kind == MessageType::MsgAppend && term == self.raw.raft.term {
            self.leadership.storing.leader_is_at(commit);
        }
        // The engine ignores a snapshot that is not newer. In that case `incoming` keeps the
        // snapshot that the engine took before. The position alone does not identify a snapshot, so
        // the membership is compared, too.
        let taken = |m: &SnapshotMeta| self.raw.snap().is_some_and(|s| *s == cache::header(m));
        if snapshot.as_ref().is_some_and(|(meta, _)| taken(meta)) {
            self.incoming = snapshot;
        }
    }

    /// Records up to where this log equals the leader's log, if the engine took in what the leader sent.
    fn agree(&mut self, told: Option<(Term, Position)>) {
        let Some((term, end)) = told.filter(|(term, _)| *term == self.raw.raft.term) else {
            return;
        };
        if self.term_of(end.index) == Some(end.term) {
            let before = if self.agreed.term == term { self.agreed.index } else { 0 };
            self.agreed = Agreed { term, index: before.max(end.index) };
        }
    }

    /// Lets a heartbeat commit only what this node itself knows to equal the leader's log. An older copy of the
    /// directory may hold entries that were replaced since (H10).
    fn limit_commit(&mut self, heartbeat: &mut Message) {
        let (m, last) = (&mut heartbeat.inner, self.last_index());
        let matched = match self.agreed {
            _ if self.term_of(last) == Some(m.term) => last,
            agreed if agreed.is_of(m.term) => agreed.index,
            _ => 0,
        };
        if m.commit > matched && m.term >= self.raw.raft.term {
            self.counted = Agreed { term: m.term, index: m.commit };
        }
        m.commit = m.commit.min(matched);
    }

    /// H10: fails if the present leader shows another entry than this node holds, at an index that it counts as
    /// acknowledged. It would never send that entry again.
    fn holds_what_counts(&self, message: &Message) -> Result<(), Error> {
        let is_present = self.counted.is_of(self.raw.raft.term);
        if !is_present || self.counted.keeps(message, |index| self.term_of(index)).is_ok() {
            return Ok(());
        }
        Err(Error::Storage(StorageError::Contract(format!(
            "the leader has seen this node acknowledge index {}, but its log holds other entries: acknowledged \
             entries are lost, as after putting an older copy of a data directory back; empty the directory and \
             start this node again",
            self.counted.index
        ))))
    }

    /// Refuses a membership that names a protocol version which this program does not read.
    fn check_version(&self, theirs: &Membership) -> Result<(), validate::Reject> {
        let (version, speaks) = (theirs.protocol, self.limits.speaks);
        if version <= speaks {
            return Ok(());
        }
        let reason = protocol::too_new(version, speaks, Release::of(version));
        Err(validate::Reject::Membership { reason: format!("a snapshot {reason}") })
    }

    /// Refuses a newer snapshot that does not say which commands it holds, although the log before it does (R23).
    fn check_sessions(&self, meta: &SnapshotMeta, given: bool) -> Result<(), validate::Reject> {
        let is_newer = meta.position.index > self.raw.raft.raft_log.committed;
        if given || !is_newer || self.once.sessions().is_blank() || zoo::has(Bug::SessionsLeftOut) {
            return Ok(());
        }
        let reason = "a snapshot comes without the numbers of its commands".to_owned();
        Err(validate::Reject::Membership { reason })
    }

    fn term_of(&self, index: Index) -> Option<Term> {
        self.raw.raft.raft_log.term(index).ok()
    }

    /// Whether the Store or the disk is too far behind. Entries that are durable but not committed
    /// do not count, because only further appends can commit or replace them.
    fn is_behind(&self) -> bool {
        let given = self.cache().bytes_between(self.store_applied, self.emitted);
        given.max(self.pipeline.bytes()) > self.limits.max_apply_lag
    }

    /// Whether the disk has no room for the commands in a message. Membership changes and the first
    /// entry of a leader are always accepted: they are small, and may help to free space.
    fn has_no_room(&self, message: &Message) -> bool {
        let entries = &message.inner.entries;
        let commands = entries.iter().filter(|e| e.get_entry_type() == EntryType::EntryNormal);
        let bytes: u64 = commands.map(|e| e.data.len() as u64).sum();
        bytes > 0 && self.room_after(bytes).is_spent()
    }

    fn refuse(&mut self, from: RaftId, message: &Message, reject: validate::Reject) {
        match reject.severity() {
            Severity::Stale if !zoo::has(Bug::StaleIsHostile) => {}
            Severity::Stale | Severity::Hostile => {
                self.refused_messages += 1;
                let n = self.refused_messages;
                if n <= LOGGED_REFUSALS || n.is_multiple_of(100) {
                    slog::warn!(self.logger, "message refused"; "from" => self.node_of(from),
                        "type" => ?message.inner.get_msg_type(), "reason" => %reject, "so_far" => n);
                }
            }
            Severity::Fatal => {
                self.fail(Error::Storage(StorageError::Contract(reject.to_string())));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::eraftpb;

    fn append(term: Term, (index, log_term): (Index, Term), terms: &[Term]) -> Message {
        let mut m = eraftpb::Message::default();
        m.set_msg_type(MessageType::MsgAppend);
        (m.term, m.index, m.log_term) = (term, index, log_term);
        for (term, index) in terms.iter().zip(index + 1..) {
            m.entries.push(eraftpb::Entry { term: *term, index, ..eraftpb::Entry::default() });
        }
        Message::new(m)
    }

    #[test]
    fn a_leader_takes_nothing_back_that_it_sent_in_its_term() {
        let log = |index: Index| [0, 1, 1, 1, 2].get(index as usize).copied();
        let agreed = Agreed { term: 3, index: 3 };
        for (message, kept) in [
            (append(3, (1, 1), &[1, 1, 3]), true),
            (append(3, (1, 1), &[3]), false),
            (append(3, (3, 2), &[3]), false),
            (append(3, (3, 1), &[3]), true),
            (append(4, (1, 1), &[4]), true),
        ] {
            assert_eq!(agreed.keeps(&message, log).is_ok(), kept, "{message:?}");
        }
        assert_eq!(
            Agreed::after(&append(3, (1, 1), &[1, 3])),
            Some((3, Position { index: 3, term: 3 }))
        );
    }
}
