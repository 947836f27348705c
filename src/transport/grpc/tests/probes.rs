//! The error of a probe tells an answer from silence.

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use tonic::transport::server::{Server, TcpIncoming};
use tonic::{Code, Status};

use super::*;
use crate::transport::{Heard, Refusal};

async fn assert_probes(addr: &str, expected: Heard) {
    let one = GrpcTransport::mounted(GrpcOptions::default());
    for _ in 0..10 {
        let error = one.call(addr, info(), LONG).await.unwrap_err();
        let heard = match error {
            TransportError::Refused(Refusal::OtherService(_)) => Heard::OtherService,
            TransportError::Refused(_) => Heard::Rejection,
            TransportError::Unreachable { .. } | TransportError::Lost { .. } => Heard::Silence,
        };
        assert_eq!(heard, expected, "{error:?}");
    }
    let error = one.call(addr, pb::Request::default(), LONG).await.unwrap_err();
    assert!(!matches!(error, TransportError::Refused(_)), "it may have had an effect: {error:?}");
}

/// Starts an HTTP/2 server that gives this response to every request.
async fn responding(with: impl Fn() -> Response + Clone + Send + Sync + 'static) -> String {
    let routes = axum::Router::new().fallback(move || std::future::ready(with()));
    let (listener, addr) = listen().await;
    let server = Server::builder().add_routes(routes.into());
    tokio::spawn(server.serve_with_incoming(TcpIncoming::from(listener)));
    addr
}

#[tokio::test]
#[ignore = "real sockets"]
async fn an_http_error_is_an_answer_unless_a_proxy_lacks_its_backend() {
    for code in [200, 302, 401, 403, 404, 429, 500, 502, 503, 504] {
        let expected = match code {
            404 => Heard::OtherService,
            502.. => Heard::Silence,
            _ => Heard::Rejection,
        };
        for page in ["", "<html>an error page</html>"] {
            let status = StatusCode::from_u16(code).unwrap();
            let addr = responding(move || (status, page).into_response()).await;
            assert_probes(&addr, expected).await;
        }
    }
}

#[tokio::test]
#[ignore = "real sockets"]
async fn a_grpc_error_is_an_answer_unless_it_reports_silence() {
    for (code, expected) in [
        (Code::Unauthenticated, Heard::Rejection),
        (Code::PermissionDenied, Heard::Rejection),
        (Code::Unimplemented, Heard::OtherService),
        (Code::Unavailable, Heard::Silence),
        (Code::DeadlineExceeded, Heard::Silence),
    ] {
        let addr = responding(move || Status::new(code, "no").into_http()).await;
        assert_probes(&addr, expected).await;
    }
}

#[tokio::test]
#[ignore = "real sockets"]
async fn another_protocol_is_an_answer_and_a_closed_connection_is_not() {
    use crate::transport::grpc::{answers, socket};
    for (bytes, expected) in [
        (&b"\x15\x03\x03\x00\x02\x02\x32"[..], Heard::Rejection),
        (b"HTTP/1.1 400 Bad Request\r\n\r\n", Heard::OtherService),
        (b"<!DOCTYPE HTML>", Heard::OtherService),
        (b"HTTP/1.1 401 Unauthorized\r\n\r\n", Heard::Rejection),
        (b"HTTP/1.0 503 Service Unavailable\r\n\r\n", Heard::Silence),
        (&answers::SETTINGS, Heard::Silence),
        (b"", Heard::Silence),
    ] {
        let (listener, addr) = listen().await;
        tokio::spawn(async move {
            while let Ok((io, _)) = listener.accept().await {
                tokio::spawn(socket::close_with(io, bytes));
            }
        });
        assert_probes(&addr, expected).await;
    }
}
