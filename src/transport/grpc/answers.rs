//! Distinguishes an answer from silence when a connection or a request fails. `Transport::call`
//! requires that for *probes*, the requests that ask what is at an address, because a node may
//! bootstrap a new cluster if its probes meet only silence.
//!
//! The result is a `Heard`: silence, another service, or a rejection behind which a node may be.
//! The evidence is the first bytes of the connection (`Greeting`), and the HTTP status of the
//! response (`HttpStatus`).
//!
//! This module never decides whether a request was processed. A proxy that reports its backend as
//! unavailable counts as silence, because it does so for a node that has not started.

use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};

use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use tonic::Code;
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::codegen::http::{Request, Response, StatusCode};
use tonic::transport::Channel;

use super::headers::PeerHeaders;
use crate::transport::Heard;

/// An empty SETTINGS frame, with which an HTTP/2 server may begin (RFC 9113, section 3.4).
pub(super) const SETTINGS: [u8; 9] = [0, 0, 0, 4, 0, 0, 0, 0, 0];
/// How many bytes a [`Greeting`] keeps. Further ones are ignored.
const MAX_GREETING: usize = "HTTP/1.1 503".len();

/// Why an attempt to connect has failed.
#[derive(Clone, Debug)]
pub(super) struct DialError {
    pub(super) reason: String,
    pub(super) heard: Heard,
}

impl DialError {
    pub(super) fn silent(reason: impl Into<String>) -> Self {
        Self { reason: reason.into(), heard: Heard::Silence }
    }
}

/// The first bytes that a server has sent.
#[derive(Debug, Default)]
pub(super) struct Greeting(Vec<u8>);

impl Greeting {
    pub(super) fn extend(&mut self, bytes: &[u8]) {
        self.0.extend(bytes.iter().take(MAX_GREETING - self.0.len()));
    }

    /// Classifies the greeting. Only another protocol than HTTP/2 counts as an answer.
    pub(super) fn heard(&self) -> Heard {
        match &self.0[..] {
            // A SETTINGS frame of HTTP/2, or its start: three bytes of length, then the type 4. A
            // proxy without a backend sends one, too.
            [] | [0] | [0, _] | [0, _, _] | [0, _, _, 4, ..] => Heard::Silence,
            // A TLS record: an alert, or a handshake.
            [0x15 | 0x16, ..] => Heard::Rejection,
            [b'H', b'T', b'T', b'P', _, _, _, _, b' ', status @ ..] => {
                StatusCode::from_bytes(status).map_or(Heard::Rejection, heard_in)
            }
            _ => Heard::OtherService,
        }
    }
}

/// As an extension of a request, receives the HTTP status of its response. tonic loses that status
/// if the response has an error page, which it tries to decode.
#[derive(Clone, Debug, Default)]
pub(super) struct HttpStatus(Arc<OnceLock<StatusCode>>);

impl HttpStatus {
    /// What has answered the request, which has failed with this code.
    pub(super) fn heard(&self, code: Code) -> Heard {
        let Some(status) = self.0.get() else { return Heard::Silence };
        match code {
            _ if !status.is_success() => heard_in(*status),
            Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled => Heard::Silence,
            Code::Unimplemented => Heard::OtherService,
            _ => Heard::Rejection,
        }
    }
}

/// Classifies a response by its HTTP status.
fn heard_in(status: StatusCode) -> Heard {
    match status.as_u16() {
        // A proxy lacks its backend.
        502..=504 => Heard::Silence,
        // The server does not know the protocol, the method or the path.
        200 | 400 | 404 | 405 | 415 | 501 | 505 => Heard::OtherService,
        _ => Heard::Rejection,
    }
}

/// A channel that sets the [`HttpStatus`] of its requests, and adds the program's headers.
#[derive(Clone, Debug)]
pub(super) struct RecordingChannel {
    pub(super) channel: Channel,
    pub(super) headers: PeerHeaders,
}

impl Service<Request<Body>> for RecordingChannel {
    type Response = Response<Body>;
    type Error = tonic::transport::Error;
    type Future = BoxFuture<'static, Result<Self::Response, Self::Error>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.channel.poll_ready(cx)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        let wanted = request.extensions_mut().remove::<HttpStatus>();
        let record = move |response: &Response<Body>| {
            if let Some(HttpStatus(status)) = wanted {
                status.get_or_init(|| response.status());
            }
        };
        self.headers.add_to(request.headers_mut());
        self.channel.call(request).inspect_ok(record).boxed()
    }
}
