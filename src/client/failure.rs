//! Converts errors to and from gRPC statuses.
//!
//! The service turns a `Failure` into a status, or into a `wire::Refusal` for one call of a batch.
//! The client turns it back with `Failure::of`.
//!
//! Invariant: an error keeps its [`Outcome`](crate::Outcome) on the way. The kind travels in a
//! trailer, because gRPC libraries and proxies produce status codes of their own.

use prost::Message as _;
use tonic::metadata::MetadataValue;
use tonic::{Code, Status};

use super::wire::{self, failure::Kind};
use crate::error::Error;
use crate::error::legacy::KEY_DISPUTED;
use crate::status::Cause;
use crate::store::feed::Missed;
use crate::store::idempotency::horizon::KEY_FORGOTTEN;
use crate::store::skipping::FITS_NOWHERE;
use crate::types::{Index, NodeId};

const TRAILER: &str = "raftline-failure-bin";
/// Longer messages are truncated, in characters, because clients limit the size of trailers.
const MAX_TEXT: usize = 500;

/// Why one attempt failed.
#[derive(Debug)]
pub(super) enum Failure {
    /// An error that none of the other variants describes. Its outcome may be unknown.
    Error(Error),
    /// The log has given the command this error as its outcome, at or before this index.
    Applied(Error, Index),
    /// The replicas have not applied this attempt, because they may have forgotten its key (R39).
    /// Holds a current index, which the client can use as the `since` of a new attempt.
    KeyExpired(Index),
    /// The node no longer has the changes that a watch asks for.
    Missed(Missed),
    /// The changes that this node has sent on the stream may be wrong.
    Retracted(Missed, NodeId),
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::Error(error)
    }
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Error(error) | Failure::Applied(error, _) => error,
            Failure::KeyExpired(_) => Self::not_ready(KEY_FORGOTTEN),
            Failure::Missed(missed) | Failure::Retracted(missed, _) => {
                Self::not_ready(missed.to_string())
            }
        }
    }
}

impl From<Failure> for Status {
    fn from(failure: Failure) -> Self {
        status_of(failure.into())
    }
}

/// Converts a refusal into a status that carries the failure in its trailer.
pub(super) fn status_of(wire::Refusal { code, message, failure }: wire::Refusal) -> Status {
    let mut status = Status::new(code.into(), message);
    let sent = failure.unwrap_or_default();
    status.metadata_mut().insert_bin(TRAILER, MetadataValue::from_bytes(&sent.encode_to_vec()));
    status
}

impl From<Failure> for wire::Refusal {
    fn from(failure: Failure) -> Self {
        // None means that the kind or the code follows from the error, and 0 that there is no
        // index.
        let (kind, index, code) = match &failure {
            Failure::Error(_) => (None, 0, None),
            Failure::Applied(_, index) => (None, *index, None),
            Failure::KeyExpired(index) => (Some(Kind::KeyExpired), *index, Some(Code::Aborted)),
            Failure::Missed(missed) | Failure::Retracted(missed, _) => {
                (Some(Kind::Missed), missed.through, Some(Code::DataLoss))
            }
        };
        // On the wire, a retraction is a `Missed` that names a node.
        let retracts = if let Failure::Retracted(_, node) = failure { Some(node) } else { None };

        let error = Error::from(failure);
        let code = code.unwrap_or(match error {
            Error::WrongCluster(_) => Code::FailedPrecondition,
            _ => error.grpc_code(),
        });
        let (cause, needs_operator) = error.encode_cause();
        let (own, text, [size, limit, node]) = describe(error);

        let node = retracts.unwrap_or(node);
        let kind = kind.unwrap_or(own).into();
        let sent = wire::Failure { kind, index, size, limit, node, cause, needs_operator };
        let message = text.chars().take(MAX_TEXT).collect();
        Self { code: code.into(), message, failure: Some(sent) }
    }
}

/// The kind, the text, and the fields `size`, `limit` and `node` of an error. A field that the kind
/// does not use is 0.
fn describe(error: Error) -> (Kind, String, [u64; 3]) {
    let text = error.to_string();
    match error {
        Error::Rejected(reason) => (Kind::Rejected, reason, [0; 3]),
        // `PermissionDenied` has no kind of its own on the wire.
        Error::Invalid(reason) | Error::PermissionDenied(reason) => (Kind::Invalid, reason, [0; 3]),
        Error::NotReady { reason, .. } => (Kind::NotReady, reason, [0; 3]),
        Error::WrongCluster(reason) => (Kind::WrongCluster, reason, [0; 3]),
        Error::Unknown { reason } => (Kind::Unknown, reason, [0; 3]),
        Error::NoSuchGroup { name } => (Kind::NoSuchGroup, name, [0; 3]),
        Error::ReplyLost { reason } => (Kind::ReplyLost, reason, [0; 3]),
        Error::NoLeader | Error::NotLeader { .. } => (Kind::NoLeader, text, [0; 3]),
        Error::Timeout => (Kind::Timeout, text, [0; 3]),
        Error::TooLarge { size, limit } => (Kind::TooLarge, text, [size, limit, 0]),
        Error::Overloaded { bound, .. } => {
            (Kind::Overloaded, text, [0, error.encode_bound(bound), 0])
        }
        Error::DiskFull { node, free, reserve } => (Kind::DiskFull, text, [free, reserve, node]),
        // The rest concerns this node alone, so another one may succeed.
        other if other.outcome_unknown() => (Kind::Unknown, text, [0; 3]),
        _ => (Kind::NotReady, text, [0; 3]),
    }
}

impl Failure {
    /// Whether the command may still be in the log of a leader. One with a disputed key is decided.
    pub(super) fn is_in_doubt(&self) -> bool {
        matches!(self, Self::Error(Error::Unknown { reason }) if reason != KEY_DISPUTED)
    }

    /// None if the status does not come from the service.
    pub(super) fn of(status: &Status) -> Option<Self> {
        let bytes = status.metadata().get_bin(TRAILER)?.to_bytes().ok()?;
        let sent = wire::Failure::decode(bytes).ok()?;
        let wire::Failure { index, size, limit, node, needs_operator, .. } = sent;
        let reason = status.message().to_owned();

        Some(Self::Error(match sent.kind() {
            // The log has recorded that the command fits on no disk. That outcome travels as a
            // rejection with a fixed text, and names no node.
            Kind::Rejected if reason == FITS_NOWHERE => {
                let error = Error::DiskFull { node: 0, free: 0, reserve: 0 };
                return Some(Self::Applied(error, index));
            }
            Kind::Rejected => return Some(Self::Applied(Error::Rejected(reason), index)),
            // Every retry would get the same answer.
            Kind::Unknown if reason == KEY_DISPUTED => {
                return Some(Self::Applied(Error::Unknown { reason }, index));
            }
            Kind::ReplyLost => return Some(Self::Applied(Error::ReplyLost { reason }, index)),
            Kind::KeyExpired => return Some(Self::KeyExpired(index)),
            Kind::Missed if node != 0 => {
                return Some(Self::Retracted(Missed { through: index }, node));
            }
            Kind::Missed => return Some(Self::Missed(Missed { through: index })),
            Kind::Unknown => Error::Unknown { reason },
            Kind::Invalid if status.code() == Code::PermissionDenied => {
                Error::PermissionDenied(reason)
            }
            Kind::Invalid => Error::Invalid(reason),
            Kind::TooLarge => Error::TooLarge { size, limit },
            Kind::NoLeader => Error::NoLeader,
            Kind::NotReady => {
                Error::NotReady { reason, cause: Cause::from_code(&sent.cause), needs_operator }
            }
            Kind::Timeout => Error::Timeout,
            Kind::Overloaded => Error::decode_overloaded("the node", limit),
            Kind::DiskFull => Error::DiskFull { node, free: size, reserve: limit },
            Kind::WrongCluster => Error::WrongCluster(reason),
            Kind::NoSuchGroup => Error::NoSuchGroup { name: reason },
        }))
    }
}
