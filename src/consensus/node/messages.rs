//! The path of Raft messages: from a peer through validation to the engine, and from the engine to
//! a peer.
//!
//! [`Node::on_message`] is the way in, and [`Node::send`] the way out. Raft tolerates lost messages,
//! so both apply backpressure by dropping a message: the leader sends the entries again.

use super::core::Core;
use super::effect::Effect;
use super::flow::lag::is_backlogged;
use super::flow::{backpressure, probe_throttle};
use super::health::vitals;
use super::leadership::probes;
use super::roll_call;
use super::snapshots::{pins, stragglers};
use super::validate::{self, GateView, Reject, Severity};
use super::{Node, read_requests};
use crate::base::protocol::{self, Release};
use crate::base::zoo::{self, Bug};
use crate::error::Error;
use crate::status::Level;
use crate::storage::log::{FreeSpace, cache};
use crate::types::eraftpb::{EntryType, MessageType};
use crate::types::sessions::Sessions;
use crate::types::{Index, Message, Position, RaftId, SnapshotMeta, Term};

/// A leader sends a snapshot within this many heartbeats to a follower that needs one.
const SNAPSHOT_WITHIN_HEARTBEATS: u64 = 5;

/// What this node remembers about the messages that it has received.
#[derive(Debug, Default)]
pub(super) struct Inbound {
    /// The prefix of the log that this node knows to match the current leader's log.
    agreed: Agreed,
    /// The log prefix that the leader's heartbeats show it believes this node has acknowledged.
    /// Recorded only if this node cannot confirm that its log matches that far (H10).
    counted: Agreed,
    /// The commit index in the leader's last append.
    leader_commit: Index,
    /// The snapshot of a `MsgSnapshot` that the engine has accepted. The next Ready installs it.
    snapshot: Option<(SnapshotMeta, Sessions)>,
    /// How many messages were rejected that no correct member sends.
    pub(super) refused: u64,
}

/// A prefix of the log that matches the log of a term's leader. A leader never overwrites an entry
/// that it has sent in its own term (Raft paper, 5.3). A message that tries to is rejected, because
/// the acknowledgement may already have been sent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Agreed {
    term: Term,
    index: Index,
}

impl Agreed {
    /// For an append: the leader's term, and the position up to which the logs match afterwards.
    fn after(message: &Message) -> Option<(Term, Position)> {
        let m = &message.inner;
        if m.get_msg_type() != MessageType::MsgAppend {
            return None;
        }
        let before = Position { index: m.index, term: m.log_term };
        let end = m.entries.last().map_or(before, |e| Position { index: e.index, term: e.term });
        Some((m.term, end))
    }

    /// Rejects a message that would overwrite an entry of the agreed prefix.
    fn keeps(self, message: &Message, ours: impl Fn(Index) -> Option<Term>) -> Result<(), Reject> {
        let m = &message.inner;
        let snapshot = || m.get_snapshot().get_metadata();
        let first = match m.get_msg_type() {
            _ if m.term != self.term => return Ok(()),
            MessageType::MsgAppend => (m.index, m.log_term),
            MessageType::MsgSnapshot => (snapshot().index, snapshot().term),
            _ => return Ok(()),
        };
        let all = std::iter::once(first).chain(m.entries.iter().map(|e| (e.index, e.term)));
        for (index, term) in all.take_while(|(index, _)| *index <= self.index) {
            // A compacted entry is committed, and its term is no longer known.
            if ours(index).is_some_and(|ours| ours != 0 && ours != term) {
                return Err(Reject::RewritesOwnTerm { index, term: m.term });
            }
        }
        Ok(())
    }
}

impl Inbound {
    /// Whether appends of the current leader have brought the log up to its commit index.
    pub(super) fn has_caught_up(&self, core: &Core) -> bool {
        self.agreed.term == core.term() && core.last_index() >= self.leader_commit
    }

    /// Takes the snapshot that the engine has accepted, if it has this index.
    pub(super) fn take_snapshot(&mut self, index: Index) -> Option<(SnapshotMeta, Sessions)> {
        self.snapshot.take().filter(|(meta, _)| meta.position.index == index)
    }

    /// Records that the log matches the leader's up to `end`, if the log holds that entry and
    /// `term` is the current term.
    fn agree(&mut self, core: &Core, term: Term, end: Position) {
        if term == core.term() && term_of(core, end.index) == Some(end.term) {
            let before = if self.agreed.term == term { self.agreed.index } else { 0 };
            self.agreed = Agreed { term, index: before.max(end.index) };
        }
    }

    /// Lets a heartbeat commit only entries that are known to match the leader's log. An older copy
    /// of the data directory may hold entries that have been overwritten since (H10).
    fn limit_commit(&mut self, core: &Core, heartbeat: &mut Message) {
        let m = &mut heartbeat.inner;
        let last = core.last_index();
        // If the last entry has the leader's term, the whole log matches (Raft paper, section 5.3).
        let matched = match self.agreed {
            _ if term_of(core, last) == Some(m.term) => last,
            Agreed { term, index } if term == m.term => index,
            _ => 0,
        };
        if m.commit > matched && m.term >= core.term() {
            self.counted = Agreed { term: m.term, index: m.commit };
        }
        m.commit = m.commit.min(matched);
    }

    /// Fails if the current leader has a different entry at an index that it counts as acknowledged
    /// by this node. The leader would never send that entry again (H10).
    fn check_acknowledged(&self, core: &Core, message: &Message) -> Result<(), Error> {
        let Agreed { term, index } = self.counted;
        if term != core.term() || self.counted.keeps(message, |i| term_of(core, i)).is_ok() {
            return Ok(());
        }
        Err(Error::unusable_log(format!(
            "the leader has seen this node acknowledge index {index}, but its log holds other \
             entries: acknowledged entries are lost, for example because the data directory was \
             restored from an older copy; empty the directory and start this node again"
        )))
    }

    /// Drops an append that the disk has no space for, but records how far the logs match:
    /// heartbeats can then still commit earlier entries, so that compaction can free space.
    #[cold]
    fn drop_for_space(&mut self, core: &mut Core, append: &Message) {
        let m = &append.inner;
        self.agree(core, m.term, Position { index: m.index, term: m.log_term });
        if !core.disk.is_low() {
            let size = m.entries.iter().map(|e| e.data.len() as u64).sum();
            backpressure::record_refusal(core, size);
        }
        core.disk.dropped_in = m.term;
        core.disk.dropped_after = Some(core.last_index());
    }

    fn reject(&mut self, core: &mut Core, from: RaftId, kind: MessageType, reject: Reject) {
        match reject.severity() {
            Severity::Stale if !zoo::has(Bug::StaleIsHostile) => {}
            Severity::Stale | Severity::Hostile => {
                self.refused += 1;
                slog::warn!(core.logger, "message refused"; "from" => core.node_of(from),
                    "type" => ?kind, "reason" => %reject, "so_far" => self.refused);
            }
            Severity::Fatal => core.fail(Error::unusable_log(reject.to_string())),
        }
    }

    /// Steps the engine with a validated message, and records what the engine has accepted.
    fn step(&mut self, core: &mut Core, mut message: Message) {
        let appended = Agreed::after(&message);
        let m = &mut message.inner;
        let kind = m.get_msg_type();
        let asks_vote =
            matches!(kind, MessageType::MsgRequestVote | MessageType::MsgRequestPreVote);
        if zoo::has(Bug::VoteForAnyLog) && asks_vote {
            m.index = validate::MAX_INDEX;
            m.log_term = validate::MAX_INDEX;
        }
        let commit = m.commit;
        let is_snapshot = kind == MessageType::MsgSnapshot;
        // An error means that the engine does not know the sender, and has ignored the message.
        let _ = core.raw.step(message.inner);
        if let Some((term, end)) = appended.filter(|(term, _)| *term == core.term()) {
            self.agree(core, term, end);
            self.leader_commit = commit;
        }
        // The engine ignores a snapshot that is not newer, and then the earlier snapshot stays.
        // The position alone does not identify a snapshot, so the membership is compared too.
        if let Some(meta) = message.snapshot.filter(|_| is_snapshot)
            && core.raw.snap().is_some_and(|accepted| *accepted == cache::header(&meta))
        {
            self.snapshot = Some((*meta, *message.sessions.unwrap_or_default()));
        }
    }
}

/// Gives the current term to a refused pre-vote that commits an entry of this log. The engine would
/// ignore it if its sender has a lower term. That entry may remove the sender, which then neither
/// votes for a shorter log nor campaigns, so no leader would ever be elected (I15).
#[inline]
fn renew_refusal(core: &Core, message: &mut Message) {
    let m = &mut message.inner;
    if m.get_msg_type() == MessageType::MsgRequestPreVoteResponse
        && m.reject
        && (m.commit_term..core.term()).contains(&m.term)
        && (core.commit() + 1..=core.last_index()).contains(&m.commit)
        && term_of(core, m.commit) == Some(m.commit_term)
    {
        m.term = core.term();
    }
}

impl Node {
    /// Validates a message of an authenticated peer, and passes it to the engine.
    pub(super) fn on_message(&mut self, from: RaftId, mut message: Message) {
        // A probe tests a link between two members, and is not meant for the engine (R30).
        if let Some(probe) = probes::probe_in(&message) {
            return self.leadership.bridge.on_probe(&mut self.core, from, probe);
        }
        let Self { core, inbound, reads, .. } = self;
        renew_refusal(core, &mut message);
        let kind = message.inner.get_msg_type();

        // The engine trusts its peers, and panics on several kinds of corrupt message (H9, H11).
        let membership = core.membership.as_ref();
        let max_bytes = core.limits.max_inbound;
        let view = GateView::new(&core.raw.raft, from, membership, reads.nonce(), max_bytes);
        let admitted = validate::admit(&mut message.inner, from, &view)
            .and_then(|()| inbound.agreed.keeps(&message, |index| term_of(core, index)));
        // If the Store is newer than a restored copy of the log, startup takes stale entries as
        // committed. So a conflict with a committed entry can also mean that entries are lost.
        if matches!(admitted, Ok(()) | Err(Reject::ContradictsCommitted { .. }))
            && let Err(error) = inbound.check_acknowledged(core, &message)
        {
            return core.fail(error);
        }
        if let Err(reject) = admitted {
            return inbound.reject(core, from, kind, reject);
        }

        // Only a valid message counts as a sign of life.
        core.peers.entry(from).heard = Some(core.tick);
        if !self.failover.admits(core, from, &message) {
            return;
        }
        let m = &message.inner;
        let mut echoed = None;
        match kind {
            // Backpressure: while the Store or the disk hangs, entries must not pile up (R19).
            MessageType::MsgAppend if !m.entries.is_empty() && is_backlogged(core) => return,
            MessageType::MsgAppend if exceeds_disk_space(core, &message) => {
                inbound.drop_for_space(core, &message);
                return reads.refuse_beyond_log(core);
            }
            MessageType::MsgHeartbeat => inbound.limit_commit(core, &mut message),
            MessageType::MsgHeartbeatResponse => {
                echoed = roll_call::on_response(core, reads, from, &m.context);
            }
            MessageType::MsgAppendResponse => {
                probe_throttle::on_append_response(core.peers.entry(from), m);
                self.notices.on_acknowledgement(from, &message);
            }
            // The request carries no health data.
            MessageType::MsgReadIndex => {
                return self.read_requests.on_request(core, reads, message.inner);
            }
            // A sole voter must not campaign with unsynced entries (H6b).
            MessageType::MsgTimeoutNow if !core.may_tick() => return,
            MessageType::MsgSnapshot => {
                // The metadata of the verified file is authoritative. The message must match it.
                let file = message.snapshot.as_deref();
                let Some(meta) = file.filter(|meta| cache::header(meta) == *m.get_snapshot())
                else {
                    return;
                };
                if let Err(reject) = check_snapshot(core, meta, message.sessions.is_some()) {
                    return inbound.reject(core, from, kind, reject);
                }
                // If the replicas have diverged, the snapshot could destroy the right state (R49).
                if meta.position.index > core.commit() && !core.admit_snapshot(from) {
                    return;
                }
            }
            // Other messages need no further check.
            _ => {}
        }

        // Health data travels with Raft messages, and the engine consumes the message.
        let extra = message.aside;
        let report = message.vitals.take();
        inbound.step(core, message);
        let report = report.as_deref().map(|r| &r[..]);
        let clock = self.vitals.receive(core, &mut self.comparer, from, kind, extra, report);
        if let Some(answer) = echoed.zip(clock) {
            let newest = &mut core.peers.entry(from).echoed_clock;
            *newest = answer.max(*newest);
        }
    }

    /// Whether, right after startup, a leader may still send a newer snapshot. Restoring the local
    /// one, which can take long, would then be wasted. False once appends have brought the log up
    /// to the leader's commit index, a heartbeat has shown that the log is not behind, or the leader
    /// has had enough time to begin a transfer. It may also be false if the disk has no space for
    /// the appends.
    pub(crate) fn may_get_snapshot(&self) -> bool {
        let core = &self.core;
        // A state that differs must be kept as a backup first.
        if core.is_leader() || core.is_sole_voter() || core.is_divided() {
            return false;
        }
        // An idle leader sends no appends. Only these heartbeats would report a log that is behind.
        let heartbeats_report = !core.hosting.is_hosted();
        let (caught_up, wait) = match core.raw.raft.leader_id {
            0 => (false, 2 * core.limits.election_tick),
            _ => (
                self.inbound.has_caught_up(core) || heartbeats_report && self.vitals.has_caught_up,
                SNAPSHOT_WITHIN_HEARTBEATS * core.limits.heartbeat_tick,
            ),
        };
        self.snapshots.received_percent().is_some() || (!caught_up && core.leader_ticks() <= wait)
    }

    /// Sends messages of the engine. Snapshots go on a stream of their own. A leader whose disk is
    /// stalled sends no appends, heartbeats or snapshots, so that the other voters elect a new
    /// leader (R12).
    #[inline]
    pub(super) fn send(&mut self, messages: Vec<Message>) {
        if !messages.is_empty() {
            self.send_some(messages);
        }
    }

    /// Sends the appends that waited for a stalled disk. If they were dropped, the followers would
    /// reject the next ones, and a disk that stalls at every write leaves no time to repair that.
    #[inline]
    pub(super) fn send_withheld(&mut self) {
        if !self.core.pipeline.withheld.is_empty() {
            let mut appends = std::mem::take(&mut self.core.pipeline.withheld);
            appends.retain(|m| self.core.is_leader() && m.inner.term == self.core.term());
            self.send(appends);
        }
    }

    fn send_some(&mut self, mut messages: Vec<Message>) {
        use MessageType as T;
        let stalled = self.core.is_leader() && self.core.is_disk_stalled();
        let silent = stalled && !zoo::has(Bug::SendWhileStalled);
        messages.retain_mut(|message| {
            if message.is_heartbeat() {
                if !admit_heartbeat(&mut self.core, message) {
                    return false;
                }
                // A follower of a hosted group may sleep, and the cluster's health level would go
                // stale there. So such a follower gets only its own level.
                let level = if !self.core.hosting.is_hosted() {
                    self.cluster_health()
                } else if self.core.keeps_up(message.to()) {
                    Level::Healthy
                } else {
                    Level::AtRisk
                };
                message.aside.health = vitals::encode_level(level);
                // In a heartbeat, `applied` carries the index above which followers keep their log
                // for members that are behind, plus one; 0: none.
                self.core.hosting.keep_above = stragglers::keep_above(&self.core);
                message.aside.applied = self.core.hosting.keep_above.map_or(0, |index| index + 1);
            }
            self.vitals.attach(&self.core, &mut self.comparer, &self.snapshots, message);
            match message.inner.get_msg_type() {
                T::MsgAppend if silent && !self.core.hosting.is_hosted() => {
                    self.core.pipeline.withheld.push(message.clone());
                    false
                }
                T::MsgAppend | T::MsgHeartbeat | T::MsgSnapshot if silent => false,
                T::MsgAppend if pins::withholds_entries(&self.core, message.to()) => false,
                T::MsgAppend => {
                    // The engine repeats a probing append after each heartbeat response (H17).
                    probe_throttle::throttle(&mut self.core, &mut message.inner);
                    true
                }
                // A member must know that it has diverged, so that it backs its state up first
                // (R49).
                T::MsgSnapshot if !self.comparer.has_informed(&self.core, message.to()) => false,
                T::MsgSnapshot => {
                    // A snapshot is large, and would delay the messages behind it on this stream.
                    self.snapshots.send(&mut self.core, message.clone());
                    false
                }
                T::MsgReadIndexResp => {
                    read_requests::remove_own_context(&mut message.inner);
                    true
                }
                // All other types are small control messages.
                _ => true,
            }
        });
        if !messages.is_empty() {
            self.core.out.push(Effect::Send(messages));
        }
    }
}

/// Records a heartbeat as sent, or returns false to leave it out. An overloaded node leaves out a
/// periodic one if the member has acknowledged new entries since the last tick. Heartbeats also carry
/// health data, so the member still gets about three in an election timeout.
fn admit_heartbeat(core: &mut Core, heartbeat: &Message) -> bool {
    if !core.hosting.is_hosted() {
        return true;
    }
    let peer = core.peers.entry(heartbeat.to());
    let is_redundant = core.hosting.saves_heartbeats
        && heartbeat.inner.context.is_empty()
        && peer.acknowledged.is_some_and(|(_, at)| at == core.tick)
        && core.tick - peer.last_heartbeat <= core.limits.election_tick / 4;
    if !is_redundant {
        peer.last_heartbeat = core.tick;
    }
    !is_redundant
}

/// Rejects a snapshot if this program cannot read its protocol version, if it lacks the
/// deduplication sessions although this node has some (R23), or if its membership is out of date.
fn check_snapshot(core: &Core, meta: &SnapshotMeta, has_sessions: bool) -> Result<(), Reject> {
    let version = meta.membership.protocol;
    let speaks = core.limits.speaks;
    if version > speaks {
        let reason = protocol::too_new(version, speaks, Release::of(version));
        return Err(Reject::Membership { reason: format!("a snapshot {reason}") });
    }
    let needs_sessions = meta.position.index > core.commit() && !core.sessions.current.is_blank();
    if needs_sessions && !has_sessions && !zoo::has(Bug::SessionsLeftOut) {
        let reason = "a snapshot lacks the sessions that deduplicate commands".to_owned();
        return Err(Reject::Membership { reason });
    }
    validate::membership_is_current(meta, core.membership.as_ref(), core.commit())
}

fn term_of(core: &Core, index: Index) -> Option<Term> {
    core.raw.raft.raft_log.term(index).ok()
}

/// Whether the disk lacks space for the commands in an append. Membership changes, decisions, the
/// rise of the protocol version and the empty entry of a new leader are always accepted: they are
/// small, and may help to free space.
fn exceeds_disk_space(core: &Core, append: &Message) -> bool {
    let commands =
        append.inner.entries.iter().filter(|e| e.get_entry_type() == EntryType::EntryNormal);
    let commands = commands.filter(|e| super::envelope::Decision::decode(&e.data).is_none());
    let commands = commands.filter(|e| !super::envelope::is_raise(&e.data));
    let bytes: u64 = commands.map(|e| e.data.len() as u64).sum();
    // The decision that the Store waits for may be behind these entries (R58).
    if core.disk.store_wait.has_reported {
        return bytes > 0 && backpressure::exhausts_log(core, bytes);
    }
    // The catalogue goes on for longer, because it drops the replicas that free the space.
    let limit =
        if core.hosting.is_catalogue { FreeSpace::is_exhausted } else { FreeSpace::is_critical };
    bytes > 0 && limit(backpressure::remaining_after(core, bytes))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consensus::node::tests::messages;

    fn append(term: Term, before: (Index, Term), terms: &[Term]) -> Message {
        Message::new(messages::append(2, term, before, terms))
    }

    #[test]
    fn a_leader_cannot_overwrite_what_it_sent_in_its_term() {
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
        let end = Position { index: 3, term: 3 };
        assert_eq!(Agreed::after(&append(3, (1, 1), &[1, 3])), Some((3, end)));
    }
}
