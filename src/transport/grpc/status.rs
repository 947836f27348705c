//! Converts refusals and failures to and from gRPC statuses.
//!
//! A [`Refusal`] travels in the details of a status, so the peer gets the same value. A status
//! without such details means only that the connection or the peer failed.

use std::error::Error;

use prost::Message as _;
use tonic::{Code, Status};

use super::socket::causes;
use super::tls;
use crate::base::pb;
use crate::error::causes::append;
use crate::transport::convert::{self, clip};
use crate::transport::{Refusal, TransportError};

/// Converts a refusal into a status.
pub(crate) fn refuse(refusal: Refusal) -> Status {
    let code = match &refusal {
        Refusal::Protocol { .. } | Refusal::Receiver(_) => Code::FailedPrecondition,
        Refusal::Cluster { .. }
        | Refusal::Removed(_)
        | Refusal::Sender(_)
        | Refusal::Rejected(_)
        | Refusal::OtherService(_) => Code::PermissionDenied,
        Refusal::Busy(_) => Code::ResourceExhausted,
        Refusal::Malformed(_) => Code::InvalidArgument,
    };
    let text = clip(refusal.to_string());
    let details = convert::refusal_to_wire(refusal).encode_to_vec();
    Status::with_details(code, text, details.into())
}

/// The refusal in a status, if it is one.
pub(crate) fn refusal(status: &Status) -> Option<Refusal> {
    if status.details().is_empty() {
        return None;
    }
    convert::refusal_from_wire(pb::Refusal::decode(status.details()).ok()?)
}

/// Classifies a failed request to `addr`.
pub(super) fn failure(addr: &str, status: &Status) -> TransportError {
    if let Some(refusal) = refusal(status) {
        return TransportError::Refused(refusal);
    }
    let reason = describe(status);
    if is_unprocessed(status) {
        return TransportError::Unreachable { addr: addr.to_owned(), reason };
    }
    TransportError::Lost { addr: addr.to_owned(), reason }
}

/// Whether the peer is known not to have processed the request:
/// - the connection could not be made, or it ended while the request was still queued; or
/// - the peer refused the stream, or its GOAWAY named an earlier stream as the last (RFC 9113,
///   section 8.7). Streams up to that one may have been processed, and fail with another error.
fn is_unprocessed(status: &Status) -> bool {
    causes(status.source()).any(|error| {
        error.is::<tonic::ConnectError>()
            || error.downcast_ref().is_some_and(hyper::Error::is_canceled)
            || error.downcast_ref().is_some_and(|e: &h2::Error| e.is_remote() && e.is_go_away())
            || is_refusal_of_a_stream(error)
    })
}

/// Whether the peer refused only this stream because of its stream limit. The connection stays
/// usable.
pub(super) fn is_refused_stream(status: &Status) -> bool {
    causes(status.source()).any(is_refusal_of_a_stream)
}

fn is_refusal_of_a_stream(error: &(dyn Error + 'static)) -> bool {
    error.downcast_ref().is_some_and(|e: &h2::Error| {
        e.is_remote() && e.is_reset() && e.reason() == Some(h2::Reason::REFUSED_STREAM)
    })
}

/// Describes a status for an error message.
pub(super) fn describe(status: &Status) -> String {
    if let Some(reason) = status.source().and_then(tls::ended) {
        return reason;
    }
    if status.code() == Code::OutOfRange {
        return format!(
            "{}: the message is too large for the other node; raise max_entry_size there, or run the \
             same release on both",
            status.message()
        );
    }
    // Another gRPC service returns this code, and tonic maps HTTP status 404 to it.
    if status.code() == Code::Unimplemented {
        return "not a raftline node's port for members: it is the port for clients, or another \
                HTTP/2 or gRPC service listens there; check the port. Nodes of another library, \
                such as rmqtt-raft, cannot be in the same cluster"
            .to_owned();
    }
    let mut text = status.message().to_owned();
    if text.is_empty() {
        text = status.code().description().to_owned();
    }
    status.source().into_iter().fold(text, append)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_refusal_comes_back_as_it_was() {
        let all = [
            Refusal::Protocol { theirs: 9 },
            Refusal::Cluster { ours: "a".to_owned(), theirs: "b".to_owned() },
            Refusal::Receiver("r".to_owned()),
            Refusal::Removed(4),
            Refusal::Sender("s".to_owned()),
            Refusal::Busy("b".to_owned()),
            Refusal::Malformed("m".to_owned()),
        ];
        for one in all {
            assert_eq!(refusal(&refuse(one.clone())), Some(one));
        }
    }

    #[test]
    fn long_text_is_cut_between_characters() {
        let status = refuse(Refusal::Busy("ä".repeat(1000)));
        assert_eq!(refusal(&status), Some(Refusal::Busy("ä".repeat(256))));
    }

    #[test]
    fn only_a_failed_connect_means_that_nothing_was_sent() {
        let cause = || Box::new(std::io::Error::other("no route"));
        let failed = Status::from_error(Box::new(tonic::ConnectError(cause())));
        let TransportError::Unreachable { reason, .. } = failure("h:1", &failed) else {
            panic!("{failed:?}")
        };
        assert!(reason.contains("no route"), "{reason}");
        let other = Status::from_error(cause());
        assert!(matches!(failure("h:1", &other), TransportError::Lost { .. }));
    }

    #[test]
    fn the_text_of_a_status_never_decides_the_outcome() {
        let text = super::super::socket::CertificateRefused("it has expired").to_string();
        assert!(matches!(failure("h:1", &Status::internal(text)), TransportError::Lost { .. }));
        assert!(describe(&Status::unimplemented("")).starts_with("not a raftline node"));
    }

    #[test]
    fn a_plain_status_or_foreign_details_are_no_refusal() {
        assert_eq!(refusal(&Status::internal("x")), None);
        let foreign = Status::with_details(Code::Internal, "x", vec![0xff, 0xff].into());
        assert_eq!(refusal(&foreign), None);
        assert!(matches!(failure("h:1", &foreign), TransportError::Lost { .. }));
    }
}
