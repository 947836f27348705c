//! The requests about one group, and their bytes.
//!
//! On the wire: a number and the length of a frame (u64 and u32, little endian), that frame, and
//! further bytes.
//!
//! The frame says what kind of request it is, and the meaning of the other two parts depends on
//! that. For example, a query is the number `QUERY`, a `Frame::Chunk` with the query, and then its
//! freshness and its timeout. A receiver ignores further bytes at the end, and the rest of the
//! layout must not change. `calls` sends and answers these requests.

use std::time::Duration;

use bytes::{Buf, BufMut, Bytes};
use prost::Message as _;

use crate::base::pb;
use crate::consensus::node::event::Freshness;
use crate::store::cursor::Cursor;
use crate::store::feed::Missed;
use crate::store::feed::batch::Batch;
use crate::transport::Refusal;
use crate::transport::wire::Frame;
use crate::types::{Message, RaftId};

/// The number beside a `Frame::Chunk`, which says what kind of request the chunk is.
const QUERY: u64 = 0;
const READ_INDEX: u64 = 1;
const CHANGES: u64 = 2;
/// The number that stands for [`Polled::Retracted`].
const RETRACTED: u64 = u64::MAX;

/// What the commands of a request wait for before they are proposed.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Gate {
    /// The version of the program that every member must run.
    pub(crate) program: u32,
    /// If the gate stays closed for this long, the answer is a `Chunk` with the reason.
    pub(crate) patience: Option<Duration>,
}

#[derive(Debug, PartialEq)]
pub(crate) enum Call {
    /// Answered by `Response`. A replica sends no gate, because it has checked that itself.
    Request(pb::Request, Option<Gate>),
    /// Answered by a `Response` with one outcome. For group 0 it is a question about the node's
    /// replicas, and is answered by `Chunk`. The duration is the timeout of the caller.
    Query(Bytes, Freshness, Option<Duration>),
    /// As a linearizable query, but only its index is wanted.
    ReadIndex,
    /// Answered by a `Chunk` of [`encode_changes`].
    Changes(Cursor),
    /// With its whole body. Answered by `End`.
    Snapshot(Message, Bytes),
    /// Answered by `Held`.
    AskHeld { from: RaftId, file: u64 },
    /// An encoded call for this node, whose answer is passed back.
    Relay(RaftId, Bytes),
    /// The caller of the query with this id has gone.
    Cancel(u64),
}

impl Call {
    /// Whether it runs a query of the program, which may take long and changes nothing.
    pub(super) fn can_be_cancelled(&self, group: u64) -> bool {
        if let Self::Relay(_, call) = self {
            return group != 0 && matches!(Self::decode(call.clone()), Ok(Self::Query(..)));
        }
        group != 0 && matches!(self, Self::Query(..))
    }

    pub(super) fn encode(self) -> Bytes {
        let (number, frame, bytes) = match self {
            Self::Request(request, gate) => {
                let millis = gate.and_then(|gate| u64::try_from(gate.patience?.as_millis()).ok());
                let patience = millis.into_iter().flat_map(u64::to_le_bytes).collect();
                // The number 0 stands for a request without a gate.
                let number = gate.map_or(0, |gate| u64::from(gate.program) + 1);
                (number, Frame::Request(request), patience)
            }
            Self::Query(query, freshness, timeout) => {
                // No index: linearizable. The index 0: stale. Any other index: at least that state.
                let mut bytes = match freshness {
                    Freshness::Linearizable => Vec::new(),
                    Freshness::AtLeast(index) => index.to_le_bytes().to_vec(),
                    Freshness::Stale => vec![0; 8],
                };
                // Four bytes are too few to be taken for an index.
                let millis = timeout.and_then(|timeout| u32::try_from(timeout.as_millis()).ok());
                bytes.extend(millis.into_iter().flat_map(u32::to_le_bytes));
                (QUERY, Frame::Chunk(query), bytes.into())
            }
            Self::ReadIndex => (READ_INDEX, Frame::Chunk(Bytes::new()), Bytes::new()),
            Self::Changes(after) => {
                (CHANGES, Frame::Chunk(Bytes::new()), after.to_bytes().to_vec().into())
            }
            Self::Snapshot(message, body) => (0, Frame::Snapshot(message), body),
            Self::AskHeld { from, file } => (from, Frame::AskHeld(file), Bytes::new()),
            Self::Relay(to, call) => (to, relay_frame(), call),
            Self::Cancel(id) => (id, cancel_frame(), Bytes::new()),
        };
        join(number, frame, &bytes)
    }

    pub(super) fn decode(body: Bytes) -> Result<Self, Refusal> {
        let (number, frame, mut bytes) = split(body)?;
        Ok(match (frame, number) {
            (Frame::Request(request), _) => {
                let program = number.checked_sub(1).map(|v| u32::try_from(v).unwrap_or(u32::MAX));
                let patience = bytes.try_get_u64_le().ok().map(Duration::from_millis);
                Self::Request(request, program.map(|program| Gate { program, patience }))
            }
            (Frame::Chunk(query), QUERY) => {
                let freshness = match bytes.try_get_u64_le() {
                    Ok(0) => Freshness::Stale,
                    Ok(index) => Freshness::AtLeast(index),
                    Err(_) => Freshness::Linearizable,
                };
                let timeout = bytes.try_get_u32_le().ok().map(u64::from).map(Duration::from_millis);
                Self::Query(query, freshness, timeout)
            }
            (Frame::Chunk(_), READ_INDEX) => Self::ReadIndex,
            (Frame::Chunk(_), CHANGES) => {
                Self::Changes(Cursor::from_bytes(bytes[..].try_into().map_err(|_| truncated())?))
            }
            (Frame::Snapshot(message), _) => Self::Snapshot(message, bytes),
            (Frame::AskHeld(file), from) => Self::AskHeld { from, file },
            (frame, to) if is_relay(&frame) && !bytes.is_empty() => Self::Relay(to, bytes),
            (frame, id) if is_cancel(&frame) => Self::Cancel(id),
            _ => return Err(unknown_kind()),
        })
    }
}

// A relay and a cancellation have no variants of `Frame`. They reuse the encodings of two answers,
// which no other request has.

fn relay_frame() -> Frame {
    Frame::End
}

fn is_relay(frame: &Frame) -> bool {
    matches!(frame, Frame::End)
}

fn cancel_frame() -> Frame {
    Frame::Held(Default::default())
}

fn is_cancel(frame: &Frame) -> bool {
    matches!(frame, Frame::Held(_))
}

/// Encodes the three parts of a request, in the layout that the head of this module describes.
pub(super) fn join(number: u64, frame: Frame, bytes: &[u8]) -> Bytes {
    let frame = frame.encode();
    let mut body = Vec::with_capacity(12 + frame.len() + bytes.len());
    body.put_u64_le(number);
    body.put_u32_le(u32::try_from(frame.len()).unwrap_or(u32::MAX));
    body.extend_from_slice(&frame);
    body.extend_from_slice(bytes);
    body.into()
}

/// The inverse of [`join`].
pub(super) fn split(mut body: Bytes) -> Result<(u64, Frame, Bytes), Refusal> {
    let number = body.try_get_u64_le().map_err(|_| truncated())?;
    let length = body.try_get_u32_le().map_err(|_| truncated())? as usize;
    let frame = (length <= body.len()).then(|| body.split_to(length)).ok_or_else(truncated)?;
    Ok((number, Frame::decode(frame)?, body))
}

/// A replica's answer to [`Call::Changes`].
#[derive(Debug)]
pub(crate) enum Polled {
    Changes(Batch),
    Missed(Missed),
    /// The changes that this replica has sent before may be wrong (R49).
    Retracted,
}

/// Encodes the answer as a u64 and a batch. The number is 0 for a batch of changes, `RETRACTED` for
/// a retraction, and otherwise one more than the index through which changes are missed. That index
/// is capped, so that the number never equals `RETRACTED`.
pub(super) fn encode_changes(polled: Polled) -> Bytes {
    let (number, batch) = match polled {
        Polled::Changes(batch) => (0, batch),
        Polled::Missed(missed) => (missed.through.min(RETRACTED - 2) + 1, Batch::default()),
        Polled::Retracted => (RETRACTED, Batch::default()),
    };
    [&number.to_le_bytes()[..], &batch.encode_to_vec()].concat().into()
}

/// None if it is malformed.
pub(crate) fn decode_changes(mut body: Bytes) -> Option<Polled> {
    match body.try_get_u64_le().ok()? {
        0 => Batch::decode(body).ok().map(Polled::Changes),
        RETRACTED => Some(Polled::Retracted),
        number => Some(Polled::Missed(Missed { through: number - 1 })),
    }
}

fn truncated() -> Refusal {
    Refusal::Malformed("a request about a group is truncated".to_owned())
}

pub(super) fn unknown_kind() -> Refusal {
    Refusal::Malformed("a request about a group is of an unknown kind".to_owned())
}
