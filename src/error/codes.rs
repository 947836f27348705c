//! Maps errors to HTTP and gRPC status codes.

use super::Error;

impl Error {
    /// The HTTP status that fits this error. 429 and 503 mean that this call did nothing, and that
    /// the client may try again, with the same key if it had one, and with 503 perhaps at another
    /// node. 504 and 500 mean that a write may have taken effect.
    pub fn http_status(&self) -> u16 {
        match self {
            Self::Invalid(_) => 400,
            Self::PermissionDenied(_) => 403,
            Self::NoSuchGroup { .. } => 404,
            Self::Membership(_) => 409,
            Self::TooLarge { .. } => 413,
            Self::Rejected(_) => 422,
            Self::Overloaded { .. } => 429,
            Self::Unknown { .. } => 504,
            Self::NotLeader { .. }
            | Self::NoLeader
            | Self::NotReady { .. }
            | Self::Dropped
            | Self::DiskFull { .. }
            | Self::ShuttingDown
            | Self::NotHere { .. }
            | Self::Removed { .. }
            | Self::Timeout
            | Self::Unreachable { .. } => 503,
            Self::ReplyLost { .. }
            | Self::Reentrant
            | Self::Fatal(_)
            | Self::Storage(_)
            | Self::StoreFailed { .. }
            | Self::Internal { .. }
            | Self::WrongCluster(_)
            | Self::ClusterExists { .. }
            | Self::Config { .. }
            | Self::Listen { .. }
            | Self::DataDir { .. } => 500,
        }
    }

    /// The gRPC code that fits this error. `Unavailable` and `ResourceExhausted` mean that this
    /// call did nothing, and that the client may try again. `DeadlineExceeded` and `Internal` mean
    /// that a write may have taken effect.
    pub fn grpc_code(&self) -> tonic::Code {
        match self.http_status() {
            400 | 413 => tonic::Code::InvalidArgument,
            403 => tonic::Code::PermissionDenied,
            404 => tonic::Code::NotFound,
            409 | 422 => tonic::Code::FailedPrecondition,
            429 => tonic::Code::ResourceExhausted,
            503 => tonic::Code::Unavailable,
            504 => tonic::Code::DeadlineExceeded,
            _ => tonic::Code::Internal,
        }
    }
}

#[cfg(test)]
impl Error {
    /// One error of each kind that a request can fail with.
    pub(crate) fn samples() -> Vec<Self> {
        vec![
            Self::rejected("no"),
            Self::Invalid("bytes".to_owned()),
            Self::fatal("broken"),
            Self::NotLeader { leader: None },
            Self::NoLeader,
            Self::not_ready("waits"),
            Self::Dropped,
            Self::Overloaded { what: "x", bound: 1 },
            Self::TooLarge { size: 2, limit: 1 },
            Self::DiskFull { node: 1, free: 2, reserve: 3 },
            Self::ShuttingDown,
            Self::Timeout,
            Self::unknown("lost"),
            Self::reply_lost(),
            Self::membership("no"),
            Self::Removed { node: 1 },
            Self::Internal { part: "x", reason: String::new() },
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::Outcome;

    #[test]
    fn an_error_of_bincode_is_a_rejection_unless_the_disk_has_caused_it() {
        let short = bincode::deserialize_from::<_, u64>(&[1_u8][..]).map_err(Error::from);
        assert!(matches!(short, Err(Error::Rejected(_))), "{short:?}");
        let full = bincode::Error::from(std::io::Error::from(std::io::ErrorKind::StorageFull));
        assert!(matches!(Error::from(full), Error::Fatal(_)));
    }

    #[test]
    fn any_error_becomes_a_rejection_with_its_text() {
        let boxed: Box<dyn std::error::Error> = "no such key".into();
        let rejected = Error::reject(boxed);
        assert!(matches!(&rejected, Error::Rejected(text) if text == "no such key"));
    }

    #[test]
    fn a_code_never_promises_more_than_the_error() {
        for error in Error::samples() {
            let (http, grpc) = (error.http_status(), error.grpc_code());
            let may_be_applied =
                error.outcome_unknown() || matches!(error, Error::ReplyLost { .. });
            assert_eq!(matches!(http, 500 | 504), may_be_applied, "{error}: {http}");
            let retry = matches!(grpc, tonic::Code::Unavailable | tonic::Code::ResourceExhausted);
            assert!(!retry || error.outcome() == Outcome::NotApplied, "{error}: {grpc:?}");
            assert!(retry || !error.is_retryable(), "{error}: {grpc:?}");
        }
    }
}
