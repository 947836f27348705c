//! Message validation: checks every message of a peer before `RawNode::step` gets it. This is "the
//! gate" of docs/internals/rules/engine.md, which lists rules 1 to 9.
//!
//! The engine (raft-rs 0.7.0) trusts its messages. A dozen kinds of malformed messages make it
//! panic, and others corrupt its state (H9-H11). The gate checks a message against the state of the
//! node. It changes nothing except that it writes membership entries in their canonical form (rule
//! 8).
//!
//! The gate must never refuse a message that a correct member sends in a healthy cluster, unless
//! the engine would ignore the message anyway or its sender retries it (`Severity::Stale`).
//!
//! - Each rule has its own function. They run in the order of their numbers, cheap ones first.
//!   Rules 1 to 3 are here, 4, 5, 8 and 9 in `leader`, 6 and 7 in `member`.
//! - A message with an old term is only checked for form. The engine ignores its contents, and its
//!   indices refer to a different log.
//! - The data of normal entries is not checked here. If the gate dropped an envelope of a newer
//!   release, this node would stall without a reason in its log; the node refuses it with an error
//!   when it applies the entry.
//! - A member that lies consistently, for example by acknowledging entries that it does not hold or
//!   by voting twice, is beyond what Raft and the gate can detect.

mod leader;
mod member;
mod reject;

#[cfg(test)]
mod tests;

use raft_rs::eraftpb::{Message, MessageType as T};
use raft_rs::{Raft, RaftLog, StateRole, Storage};

use crate::types::{Index, Membership, RaftId, Term};

pub(crate) use leader::membership_is_current;
pub(crate) use reject::{Reject, Severity};

/// The largest index and term. The sum of two of them does not overflow.
pub(crate) const MAX_INDEX: u64 = 1 << 62;
/// How far the term of a message may be ahead. No correct cluster holds that many elections between
/// two messages.
pub(crate) const MAX_TERM_AHEAD: u64 = 1 << 32;
/// The maximum number of members in a configuration, over all of its lists.
pub(crate) const MAX_CONF_STATE: usize = 1 << 10;
/// The maximum number of ReadIndex requests that may be pending on a leader. Further ones are
/// dropped, and their senders retry.
pub(crate) const MAX_PENDING_READS: usize = 1 << 16;
/// The minimum size of an entry on the wire, in bytes: a term and an index.
const MIN_ENTRY: usize = 4;

/// The terms of the entries in this node's log.
pub(crate) trait Terms {
    /// The term at an index; 0 at index 0 of a log that was never compacted. None if the index is
    /// compacted or beyond the end.
    fn term_at(&self, index: Index) -> Option<Term>;
}

impl<S: Storage> Terms for RaftLog<S> {
    fn term_at(&self, index: Index) -> Option<Term> {
        let known = self.first_index() - 1..=self.last_index();
        if known.contains(&index) { self.term(index).ok() } else { None }
    }
}

/// The state of the node that a message is checked against.
#[derive(Clone, Copy)]
pub(crate) struct GateView<'a> {
    /// The raft id of this node.
    pub(crate) id: RaftId,
    pub(crate) term: Term,
    pub(crate) role: StateRole,
    /// The leader of `term`; 0: unknown.
    pub(crate) leader: RaftId,
    pub(crate) commit: Index,
    pub(crate) last_index: Index,
    /// The last index that is durable.
    pub(crate) persisted: Index,
    /// Whether the engine has taken in a snapshot that it does not count as applied yet.
    pub(crate) installing: bool,
    pub(crate) terms: &'a dyn Terms,
    /// On a leader, the last index that the sender has acknowledged. None if the sender is not a
    /// member.
    pub(crate) matched: Option<Index>,
    /// On a leader, how many reads wait for their index.
    pub(crate) pending_reads: usize,
    pub(crate) membership: Option<&'a Membership>,
    /// The nonce of this run, which every read context of this node contains.
    pub(crate) read_nonce: u64,
    /// The largest size of all entries in a message together, in bytes.
    pub(crate) max_bytes: usize,
}

impl<'a> GateView<'a> {
    /// The state of this engine, for a message from `sender`.
    pub(crate) fn new<S: Storage>(
        raft: &'a Raft<S>,
        sender: RaftId,
        membership: Option<&'a Membership>,
        read_nonce: u64,
        max_bytes: usize,
    ) -> Self {
        let log = &raft.raft_log;
        Self {
            id: raft.id,
            term: raft.term,
            role: raft.state,
            leader: raft.leader_id,
            commit: log.committed,
            last_index: log.last_index(),
            persisted: log.persisted,
            installing: log.applied + 1 < log.first_index(),
            terms: log,
            matched: raft.prs().get(sender).map(|p| p.matched),
            pending_reads: raft.pending_read_count(),
            membership,
            read_nonce,
            max_bytes,
        }
    }

    /// Whether the engine processes the contents of this message. It ignores those of older terms.
    fn is_current(&self, message: &Message) -> bool {
        message.term >= self.term
    }

    /// Whether this message answers something that this node did as the leader of the current term.
    fn led_by_us(&self, message: &Message) -> bool {
        self.role == StateRole::Leader && message.term == self.term
    }
}

/// Checks a message of an authenticated sender. The message may be stepped only if this returns Ok.
///
/// # Errors
/// The first broken rule. The message must not be stepped. `Reject::severity` determines what to
/// do.
pub(crate) fn admit(m: &mut Message, sender: RaftId, view: &GateView<'_>) -> Result<(), Reject> {
    known_type(m)?;
    own_fields_only(m)?;
    right_address(m, sender, view)?;
    numbers_in_range(m, view)?;
    match m.get_msg_type() {
        T::MsgAppend => {
            leader::append_well_formed(m, view)?;
            leader::one_leader_per_term(m, view)?;
            leader::append_agrees_with_log(m, view)?;
            leader::membership_entries_canonical(m)
        }
        T::MsgHeartbeat => {
            leader::one_leader_per_term(m, view)?;
            member::context_ours_or_empty(m)?;
            leader::heartbeat_within_log(m, view)
        }
        T::MsgSnapshot => {
            leader::one_leader_per_term(m, view)?;
            leader::snapshot_well_formed(m, view)
        }
        T::MsgTimeoutNow => leader::campaign_wanted(m, view),
        T::MsgRequestVote | T::MsgRequestPreVote => member::vote_well_formed(m),
        T::MsgRequestVoteResponse | T::MsgRequestPreVoteResponse => {
            member::vote_answer_expected(m, view)
        }
        T::MsgAppendResponse => member::append_answer_plausible(m, view),
        T::MsgHeartbeatResponse => {
            member::context_ours_or_empty(m)?;
            member::answer_within_log(m, view)
        }
        T::MsgReadIndex => member::read_request(m, view),
        T::MsgReadIndexResp => {
            leader::one_leader_per_term(m, view)?;
            member::read_answer(m, view)
        }
        // `known_type` refuses these. They are listed so that a new type does not compile without a
        // decision.
        T::MsgHup | T::MsgBeat | T::MsgCheckQuorum | T::MsgPropose => known_type(m),
        T::MsgTransferLeader | T::MsgUnreachable | T::MsgSnapStatus => known_type(m),
    }
}

fn ensure(ok: bool, reject: impl FnOnce() -> Reject) -> Result<(), Reject> {
    if ok { Ok(()) } else { Err(reject()) }
}

/// Rule 1: refuses the message types that peers never send: local commands to the engine, which
/// would carry out a transfer or a report from any sender. A forwarded proposal would bypass
/// admission control.
fn known_type(m: &Message) -> Result<(), Reject> {
    let kind = m.get_msg_type();
    let is_timer = matches!(kind, T::MsgHup | T::MsgBeat | T::MsgCheckQuorum);
    let is_request = matches!(kind, T::MsgPropose | T::MsgTransferLeader);
    let is_report = matches!(kind, T::MsgUnreachable | T::MsgSnapStatus);
    ensure(!(is_timer || is_request || is_report), || Reject::LocalType { kind })
}

/// Rules 1 and 7: a field that raft-rs never sets in this type of message means corruption.
fn own_fields_only(m: &Message) -> Result<(), Reject> {
    ensure(m.request_snapshot == 0, || Reject::RequestsSnapshot)?;
    ensure(m.priority == 0 && m.deprecated_priority == 0, || Reject::Priority)?;

    let kind = m.get_msg_type();
    let vote = matches!(kind, T::MsgRequestVote | T::MsgRequestPreVote);
    let vote_answer = matches!(kind, T::MsgRequestVoteResponse | T::MsgRequestPreVoteResponse);
    let heartbeat = matches!(kind, T::MsgHeartbeat | T::MsgHeartbeatResponse);
    let append = matches!(kind, T::MsgAppend | T::MsgAppendResponse);
    let entries = matches!(kind, T::MsgAppend | T::MsgReadIndex | T::MsgReadIndexResp);
    let answer = kind == T::MsgAppendResponse;

    let only = |field, set: bool, allowed: bool| {
        ensure(!set || allowed, || Reject::ForeignField { kind, field })
    };
    only("log_term", m.log_term != 0, append && (!answer || m.reject) || vote)?;
    only("index", m.index != 0, append || vote || kind == T::MsgReadIndexResp)?;
    only("entries", !m.entries.is_empty(), entries)?;
    only("commit", m.commit != 0, append || heartbeat || vote || vote_answer)?;
    only("commit_term", m.commit_term != 0, vote || vote_answer)?;
    only("snapshot", m.has_snapshot() && !m.get_snapshot().is_empty(), kind == T::MsgSnapshot)?;
    only("reject", m.reject, answer || vote_answer)?;
    only("reject_hint", m.reject_hint != 0, answer && m.reject)?;
    only("context", !m.context.is_empty(), heartbeat || kind == T::MsgRequestVote)
}

/// Rule 2: the message is addressed to this node and names its real sender. The sender is a member
/// or may be one that this node does not know yet, but not a removed member: the engine would
/// follow a removed leader.
fn right_address(m: &Message, sender: RaftId, view: &GateView<'_>) -> Result<(), Reject> {
    ensure(m.to == view.id, || Reject::NotForUs { to: m.to, id: view.id })?;
    ensure(m.from == sender, || Reject::NotFromSender { from: m.from, sender })?;
    ensure(m.from != 0 && m.from != view.id, || Reject::ImpossibleSender)?;
    let removed = view.membership.is_some_and(|members| members.was_removed(m.from));
    ensure(!removed, || Reject::RemovedSender { from: m.from })
}

/// Rule 3: terms and indices are small enough that no arithmetic of the engine overflows. For the
/// engine, term 0 means "local", and it skips its term checks. Only ReadIndex is sent with term 0.
fn numbers_in_range(m: &Message, view: &GateView<'_>) -> Result<(), Reject> {
    let highest = view.term.saturating_add(MAX_TERM_AHEAD).min(MAX_INDEX);
    let possible = match m.get_msg_type() {
        T::MsgReadIndex => m.term == 0,
        _ => (1..=highest).contains(&m.term),
    };
    ensure(possible, || Reject::Term { term: m.term, current: view.term })?;

    let in_range =
        |field, value| ensure(value <= MAX_INDEX, || Reject::OutOfRange { field, value });
    in_range("log_term", m.log_term)?;
    in_range("index", m.index)?;
    in_range("commit", m.commit)?;
    in_range("commit_term", m.commit_term)?;
    in_range("reject_hint", m.reject_hint)?;

    let Some(snapshot) = m.snapshot.as_ref() else { return Ok(()) };
    in_range("snapshot index", snapshot.get_metadata().index)?;
    in_range("snapshot term", snapshot.get_metadata().term)
}

/// Rules 4 and 6: index 0 has term 0, and no other index has. The engine would take term 0 beyond
/// the end of its log for a match and acknowledge entries that it does not hold.
fn position(index: Index, log_term: Term) -> Result<(), Reject> {
    ensure((index == 0) == (log_term == 0), || Reject::Position { index, log_term })
}
