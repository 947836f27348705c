//! Builds messages of the engine.

use raft_rs::eraftpb::{Entry, Message, MessageType as T};

use crate::types::{Index, RaftId, Term};

/// All types, in the order of their numbers.
pub(crate) const TYPES: [T; 19] = [
    T::MsgHup,
    T::MsgBeat,
    T::MsgPropose,
    T::MsgAppend,
    T::MsgAppendResponse,
    T::MsgRequestVote,
    T::MsgRequestVoteResponse,
    T::MsgSnapshot,
    T::MsgHeartbeat,
    T::MsgHeartbeatResponse,
    T::MsgUnreachable,
    T::MsgSnapStatus,
    T::MsgCheckQuorum,
    T::MsgTransferLeader,
    T::MsgTimeoutNow,
    T::MsgReadIndex,
    T::MsgReadIndexResp,
    T::MsgRequestPreVote,
    T::MsgRequestPreVoteResponse,
];

/// A message to raft id 1.
pub(crate) fn message(msg_type: T, from: RaftId, term: Term) -> Message {
    Message { msg_type, from, to: 1, term, ..Message::default() }
}

pub(crate) fn entry(index: Index, term: Term, data: &[u8]) -> Entry {
    Entry { index, term, data: data.to_vec().into(), ..Entry::default() }
}

/// An append to raft id 1. After the index and the term in `before`, it has one empty entry for
/// each of `terms`.
pub(crate) fn append(from: RaftId, term: Term, before: (Index, Term), terms: &[Term]) -> Message {
    let (index, log_term) = before;
    let entries = terms.iter().zip(index + 1..).map(|(term, at)| entry(at, *term, b"")).collect();
    Message { index, log_term, entries, ..message(T::MsgAppend, from, term) }
}

/// A `MsgSnapshot` to raft id 1, for a snapshot at this index and term with the voters 1, 2 and 3.
pub(crate) fn snapshot(from: RaftId, term: Term, position: (Index, Term)) -> Message {
    let mut m = message(T::MsgSnapshot, from, term);
    let meta = m.mut_snapshot().mut_metadata();
    (meta.index, meta.term) = position;
    meta.mut_conf_state().voters = vec![1, 2, 3];
    m
}
