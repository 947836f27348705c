//! Gives the error page of a proxy a gRPC status. tonic would take it for a malformed message.
//!
//! A proxy that cannot pass a request on responds with an HTTP error and a page of text.
//! `ErrorPages` wraps the channel of each `Batcher`, and adds the header `grpc-status` to such a
//! response.

use std::task::{Context, Poll};

use futures::TryFutureExt;
use futures::future::MapOk;
use tonic::Code;
use tonic::codegen::{Service, http};

#[derive(Clone, Debug)]
pub(super) struct ErrorPages<S>(pub(super) S);

impl<S: Service<R, Response = http::Response<B>>, R, B> Service<R> for ErrorPages<S> {
    type Response = S::Response;
    type Error = S::Error;
    type Future = MapOk<S::Future, fn(S::Response) -> S::Response>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.0.poll_ready(cx)
    }

    fn call(&mut self, request: R) -> Self::Future {
        self.0.call(request).map_ok(with_status)
    }
}

fn with_status<B>(mut response: http::Response<B>) -> http::Response<B> {
    let status = response.status();
    let headers = response.headers_mut();
    if status.is_success() || headers.contains_key("grpc-status") {
        return response;
    }

    // With `Unimplemented` and `OutOfRange`, the proxy has refused the request for its method or
    // its size, so no node has seen it. After any other status, a node may have processed it.
    let code = match status.as_u16() {
        403..=405 | 501 => Code::Unimplemented,
        413 => Code::OutOfRange,
        _ => Code::Unavailable,
    };
    headers.insert("grpc-status", i32::from(code).into());
    if let Ok(text) = format!("a proxy has responded with {status}").parse() {
        headers.insert("grpc-message", text);
    }
    response
}
