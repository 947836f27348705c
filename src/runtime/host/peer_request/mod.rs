//! The requests between nodes as types, and their encoding.
//!
//! A request has a kind of its own, or travels in `Request.order` behind a prefix. The answers to
//! the latter borrow other messages: [`reply`] borrows `Proposed`, and [`info`] borrows fields of
//! `InfoAnswer`.
//!
//! This module only translates. The driver's `requests::handler` decides who may send what.
//!
//! Invariants:
//! - The bytes never change, because the peer may run another release.
//! - Decoding never fails. An `order` that is nothing else counts as a command of `raftctl`, or is
//!   ignored if the request has a kind.

pub(crate) mod info;

use std::time::Duration;

use bytes::Bytes;
use prost::Message as _;

use crate::base::internal::Introduction;
use crate::base::pb::request::Kind;
use crate::base::pb::response::Kind as Answer;
use crate::base::pb::{self, outcome};
use crate::consensus::node::envelope::Decision;
use crate::types::{self, Index, RaftId};

/// Followed by an [`Introduction`], in an `Info` request.
const INTRODUCTION: &[u8] = b"introduction ";
/// Followed by a protobuf message of `admin::resync`.
const RESYNC: &[u8] = b"resync-step\n";
/// Followed by a protobuf message of `archive::format`.
const ARCHIVE: &[u8] = b"archiver\n";
/// The whole `order`.
const CLIENT_ADDR: &[u8] = b"member-client-addr";
/// The whole `order`.
const RESET_TIME: &[u8] = b"reset-time";
/// The whole `order`.
const BEGIN_SERVICE: &[u8] = b"member-begin-service";
/// Followed by the timeout in milliseconds, in decimal digits.
const COMPARE: &[u8] = b"member-compare ";
/// Followed by the index and the receiver as u64 LE, and optionally by a [`Decision`].
const SKIP: &[u8] = b"standing ";
/// Followed by the receiver as u64 LE, in an `Info` request.
const MIGRATIONS: &[u8] = b"migrations ";

/// A request from another node, or from `raftctl`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum PeerRequest {
    /// Asks for the cluster of the receiver.
    Info(Option<Introduction>),
    /// A step of the bootstrap of several initial members: asks for the receiver's state, and may
    /// propose the first membership.
    Found(Box<pb::Found>),
    Join(pb::Join),
    /// With the encoded deadlines of its commands (`forward::deadlines`), which may be empty.
    Propose(pb::Propose, Bytes),
    Change(pb::Change),
    Transfer(pb::Transfer),
    Restore(Box<pb::Restore>),
    /// An encoded step of a resync. The answer is a [`reply`].
    Resync(Bytes),
    /// An encoded poll or fetch of the archiver. The answer is a [`reply`].
    Archive(Bytes),
    /// The text of a command (`types::commands`). The answer is a [`reply`].
    Raftctl(Bytes),
    /// An empty request, or a kind that a later release has added.
    Unknown,
}

/// What a member asks in the `order` of a request. A question takes precedence over the
/// [`PeerRequest`] that carries it. A node that does not answer the question serves that request
/// instead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Question {
    /// Asks for the address at which the receiver serves clients. See [`info::client_addr_answer`].
    ClientAddr,
    /// Asks the leader to reset the agreed time to the system clocks. The answer is `Done`.
    ResetTime,
    /// Asks the leader to record that the cluster awaits no restore (R86). The answer is `Done`.
    BeginService,
    /// Asks the leader to compare the replicas within this time. The answer is a [`reply`].
    Compare(Duration),
    /// Asks about an entry that may be skipped or refused (R35, R58). The answer is a [`reply`].
    Skip {
        index: Index,
        /// After members have swapped addresses, the answer of one must not count for another.
        to: RaftId,
        /// The decision that the receiver proposes if it is the leader.
        proposed: Option<Decision>,
    },
    /// Asks for the digests of the receiver's SQLite migrations. The answer is a [`reply`].
    Migrations { to: RaftId },
}

impl PeerRequest {
    /// The message, without the cluster id and the group, which are set when it is sent.
    pub(crate) fn encode(self) -> pb::Request {
        let of_kind = |kind| pb::Request { kind: Some(kind), ..pb::Request::default() };
        match self {
            Self::Info(None) => of_kind(Kind::Info(pb::Info {})),
            Self::Info(Some(from)) => info_with_order(&[INTRODUCTION, &from.encode_to_vec()]),
            Self::Found(found) => of_kind(Kind::Found(found)),
            Self::Join(join) => of_kind(Kind::Join(join)),
            Self::Propose(propose, order) => {
                pb::Request { order, ..of_kind(Kind::Propose(propose)) }
            }
            Self::Change(change) => of_kind(Kind::Change(change)),
            Self::Transfer(transfer) => of_kind(Kind::Transfer(transfer)),
            Self::Restore(step) => pb::Request { restore: Some(step), ..pb::Request::default() },
            Self::Resync(step) => with_order(&[RESYNC, &step]),
            Self::Archive(poll) => with_order(&[ARCHIVE, &poll]),
            Self::Raftctl(order) => pb::Request { order, ..pb::Request::default() },
            Self::Unknown => pb::Request::default(),
        }
    }

    /// Returns the question in a message, if any, and the request that carries the question.
    pub(crate) fn decode(message: pb::Request) -> (Option<Question>, Self) {
        let pb::Request { kind, restore, order, .. } = message;
        let question = Question::decode(&order);
        let request = match (kind, restore) {
            (Some(Kind::Info(_)), _) => Self::Info(decode_introduction(&order)),
            (Some(Kind::Found(found)), _) => Self::Found(found),
            (Some(Kind::Join(join)), _) => Self::Join(join),
            (Some(Kind::Propose(propose)), _) => Self::Propose(propose, order),
            (Some(Kind::Change(change)), _) => Self::Change(change),
            (Some(Kind::Transfer(transfer)), _) => Self::Transfer(transfer),
            (None, Some(step)) => Self::Restore(step),
            (None, None) if order.is_empty() => Self::Unknown,
            (None, None) if order.starts_with(RESYNC) => Self::Resync(order.slice(RESYNC.len()..)),
            (None, None) if order.starts_with(ARCHIVE) => {
                Self::Archive(order.slice(ARCHIVE.len()..))
            }
            (None, None) => Self::Raftctl(order),
        };
        (question, request)
    }
}

impl Question {
    /// As [`PeerRequest::encode`].
    pub(crate) fn encode(self) -> pb::Request {
        match self {
            Self::ClientAddr => with_order(&[CLIENT_ADDR]),
            Self::ResetTime => with_order(&[RESET_TIME]),
            Self::BeginService => with_order(&[BEGIN_SERVICE]),
            Self::Compare(timeout) => {
                with_order(&[COMPARE, timeout.as_millis().to_string().as_bytes()])
            }
            Self::Skip { index, to, proposed } => {
                let proposed = proposed.map(Decision::encode).unwrap_or_default();
                with_order(&[SKIP, &index.to_le_bytes(), &to.to_le_bytes(), &proposed])
            }
            // A member that cannot list its migrations then still shows that it is running.
            Self::Migrations { to } => info_with_order(&[MIGRATIONS, &to.to_le_bytes()]),
        }
    }

    fn decode(order: &[u8]) -> Option<Self> {
        if order == CLIENT_ADDR {
            return Some(Self::ClientAddr);
        }
        if order == RESET_TIME {
            return Some(Self::ResetTime);
        }
        if order == BEGIN_SERVICE {
            return Some(Self::BeginService);
        }
        if let Some(digits) = order.strip_prefix(COMPARE) {
            let millis = str::from_utf8(digits).ok().and_then(|digits| digits.parse().ok());
            return Some(Self::Compare(Duration::from_millis(millis.unwrap_or(0))));
        }
        if let Some(rest) = order.strip_prefix(SKIP) {
            let (index, rest) = rest.split_first_chunk()?;
            let (to, rest) = rest.split_first_chunk()?;
            return Some(Self::Skip {
                index: Index::from_le_bytes(*index),
                to: RaftId::from_le_bytes(*to),
                proposed: Decision::decode(rest),
            });
        }
        let to = order.strip_prefix(MIGRATIONS)?.try_into().ok()?;
        Some(Self::Migrations { to: RaftId::from_le_bytes(to) })
    }
}

/// An answer that consists of bytes, in the form of the outcome of one command. `index` is that of
/// the entry which the answer is about, or 0.
pub(crate) fn reply(index: Index, data: Bytes) -> Answer {
    let outcome = pb::Outcome { index, kind: Some(outcome::Kind::Reply(data)) };
    Answer::Proposed(pb::Proposed { outcomes: vec![outcome] })
}

/// The bytes of a [`reply`]. None for any other answer.
pub(crate) fn reply_in(answer: Answer) -> Option<Bytes> {
    let Answer::Proposed(mut proposed) = answer else { return None };
    let outcome::Kind::Reply(data) = proposed.outcomes.pop()?.kind? else { return None };
    Some(data)
}

fn with_order(parts: &[&[u8]]) -> pb::Request {
    pb::Request { order: parts.concat().into(), ..pb::Request::default() }
}

fn info_with_order(parts: &[&[u8]]) -> pb::Request {
    pb::Request { kind: Some(Kind::Info(pb::Info {})), ..with_order(parts) }
}

fn decode_introduction(order: &[u8]) -> Option<Introduction> {
    let introduction = Introduction::decode(order.strip_prefix(INTRODUCTION)?).ok();
    // Anyone may send an introduction, and the receiver logs and dials the address.
    introduction.filter(|from| types::check_addr(&from.addr).is_ok())
}

#[cfg(test)]
mod tests;
