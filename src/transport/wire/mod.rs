//! The encoding of everything that a [`Transport`](super::Transport) carries between processes.
//!
//! | the network provides | use |
//! | --- | --- |
//! | byte streams (TCP, TLS, QUIC, Unix sockets) | [`Connection`] and [`serve`], which implement the whole exchange |
//! | its own framing (HTTP, a message broker) | [`Frame::encode`] and [`Frame::decode`] |
//!
//! # Format
//!
//! A frame is the protobuf message `Frame` in the crate's file `proto/internal.proto`.
//! [`Message::encode`] writes an `Envelope` of that file. Both contain messages of `proto/raft.proto`.
//!
//! The format is stable: every later release decodes it, and adds only fields that are safe to
//! ignore. It has no checksum and no encryption; the network must provide both.
//!
//! # Limits
//!
//! Decoding never panics, and does not copy payloads. It refuses `n` bytes that would take more
//! than 64 MiB + 16 × `n` in memory. The caller must limit `n`. The text of a [`Refusal`] is
//! truncated to 512 bytes when it is encoded.

mod connection;

use bytes::Bytes;
use prost::Message as _;

use super::convert::{self, malformed};
use super::{Held, Refusal, shape};
use crate::base::internal::{self, frame::Kind};
use crate::base::pb;
use crate::types::{Message, Resume};
pub use connection::{Connection, MAX_FRAME, serve};

/// The bytes are truncated, invalid, or above the [memory limit](self#limits).
///
/// It does not convert into a `TransportError`, because the outcome depends on the direction. If a
/// request cannot be decoded, nothing was executed, and the receiver may answer with
/// `Refusal::from(error)`. If a *response* cannot be decoded, the request may have been executed,
/// and the sender must return [`Lost`](super::TransportError::Lost).
///
/// ```compile_fail,E0277
/// use raftline::transport::{TransportError, wire::Frame};
///
/// fn response(body: Vec<u8>) -> Result<Frame, TransportError> {
///     Ok(Frame::decode(body)?)
/// }
/// ```
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct DecodeError(Refusal);

impl From<DecodeError> for Refusal {
    fn from(error: DecodeError) -> Self {
        error.0
    }
}

/// A unit of the exchange between two nodes.
#[derive(Clone, Debug, PartialEq)]
#[expect(clippy::large_enum_variant, reason = "a frame is short-lived; boxes hinder matching")]
#[non_exhaustive]
pub enum Frame {
    /// The identity of the sender, for [`Handler::admit`](super::Handler::admit), or its answer.
    Hello(pb::Hello),
    /// Raft messages. They have no answer.
    Messages(Vec<Message>),
    /// The header of a snapshot, including where its body resumes. Chunks and an `End` follow.
    Snapshot(Message),
    /// The next bytes of a snapshot.
    Chunk(Bytes),
    /// The end of a snapshot or of the messages. As an answer: the receiver has accepted them.
    End,
    /// Asks how much of this snapshot file the receiver holds.
    AskHeld(u64),
    /// The answer to `AskHeld`.
    Held(Held),
    /// A request for [`Handler::call`](super::Handler::call). It needs no hello.
    Request(pb::Request),
    /// The answer to a request. It also carries the errors of commands, with their outcome.
    Response(pb::Response),
    /// The answer of a receiver that refuses.
    Refused(Refusal),
    /// Keeps a connection alive. The receiver ignores it.
    Ping,
}

impl Frame {
    /// Encodes the frame, without a length prefix.
    pub fn encode(self) -> Bytes {
        let kind = match self {
            Self::Hello(hello) => Kind::Hello(hello),
            Self::Messages(all) => {
                Kind::Messages(internal::Messages { messages: all.into_iter().map(wrap).collect() })
            }
            Self::Snapshot(message) => Kind::Snapshot(Box::new(wrap(message))),
            Self::Chunk(bytes) => Kind::Chunk(bytes),
            Self::End => Kind::End(true),
            Self::AskHeld(file) => Kind::AskHeld(file),
            Self::Held(Held { bytes, crc32 }) => Kind::Held(internal::Held { bytes, crc32 }),
            Self::Request(request) => Kind::Request(request),
            Self::Response(response) => Kind::Response(Box::new(response)),
            Self::Refused(refusal) => Kind::Refused(convert::refusal_to_wire(refusal)),
            Self::Ping => Kind::Ping(true),
        };
        internal::Frame { kind: Some(kind) }.encode_to_vec().into()
    }

    /// Decodes exactly one frame. It is safe to call with untrusted bytes.
    ///
    /// # Errors
    /// The bytes are not a valid frame. For a response, see [`DecodeError`].
    pub fn decode(bytes: impl Into<Bytes>) -> Result<Self, DecodeError> {
        Self::parse(bytes.into()).map_err(DecodeError)
    }

    fn parse(bytes: Bytes) -> Result<Self, Refusal> {
        let unknown = || malformed("not a raftline frame, or one of a newer release");
        let frame: internal::Frame = shape::decode(bytes)?;
        Ok(match frame.kind.ok_or_else(unknown)? {
            Kind::Hello(hello) => Self::Hello(hello),
            Kind::Messages(all) => {
                Self::Messages(all.messages.into_iter().map(unwrap).collect::<Result<_, _>>()?)
            }
            Kind::Snapshot(envelope) => Self::Snapshot(unwrap(*envelope)?),
            Kind::Chunk(bytes) => Self::Chunk(bytes),
            Kind::End(_) => Self::End,
            Kind::AskHeld(file) => Self::AskHeld(file),
            Kind::Held(internal::Held { bytes, crc32 }) => Self::Held(Held { bytes, crc32 }),
            Kind::Request(request) => Self::Request(request),
            Kind::Response(response) => Self::Response(*response),
            Kind::Refused(wire) => {
                Self::Refused(convert::refusal_from_wire(wire).ok_or_else(unknown)?)
            }
            Kind::Ping(_) => Self::Ping,
        })
    }
}

impl Message {
    /// Encodes the message in the stable [format](crate::transport::wire#format). For a snapshot,
    /// this includes its header and where its body resumes, but not the body.
    pub fn encode(&self) -> Bytes {
        wrap(self.clone()).encode_to_vec().into()
    }

    /// Decodes what [`Message::encode`] wrote. It is safe to call with untrusted bytes.
    ///
    /// # Errors
    /// The bytes are not a valid message.
    pub fn decode(bytes: impl Into<Bytes>) -> Result<Self, DecodeError> {
        shape::decode(bytes.into()).and_then(unwrap).map_err(DecodeError)
    }
}

/// Puts a message into its envelope, with its health data and the offset of a snapshot.
fn wrap(mut message: Message) -> internal::Envelope {
    let vitals = message.vitals.take().map(|vitals| *vitals);
    let Resume { file, offset } = message.resume;
    internal::Envelope { vitals, file, offset, message: Some(convert::to_wire(message)) }
}

/// The inverse of [`wrap`]. It validates the fields of the envelope.
fn unwrap(envelope: internal::Envelope) -> Result<Message, Refusal> {
    let internal::Envelope { vitals, file, offset, message } = envelope;
    let message = message.ok_or_else(|| malformed("truncated, or not a Raft message"))?;
    let message = convert::from_wire(message)?;

    let vitals = vitals.map(convert::checked_vitals).transpose()?;
    if offset > message.snapshot.as_ref().map_or(0, |meta| meta.size) {
        return Err(malformed("a snapshot that is resumed beyond its end"));
    }
    Ok(Message { vitals, resume: Resume { file, offset }, ..message })
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests;
