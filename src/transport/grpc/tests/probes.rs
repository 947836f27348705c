//! The error of a probe tells an answer from silence.

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use tonic::transport::server::{Server, TcpIncoming};
use tonic::{Code, Status};

use super::*;

async fn assert_probes(addr: &str, is_answer: bool) {
    let one = GrpcTransport::mounted(GrpcOptions::default());
    for _ in 0..10 {
        let error = one.call(addr, info(), LONG).await.unwrap_err();
        assert_eq!(matches!(error, TransportError::Refused(_)), is_answer, "{error:?}");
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
async fn an_http_error_is_an_answer_unless_a_proxy_lacks_its_backend() {
    for code in [200, 302, 401, 403, 404, 429, 500, 502, 503, 504] {
        for page in ["", "<html>an error page</html>"] {
            let status = StatusCode::from_u16(code).unwrap();
            let addr = responding(move || (status, page).into_response()).await;
            assert_probes(&addr, code < 502).await;
        }
    }
}

#[tokio::test]
async fn a_grpc_error_is_an_answer_unless_it_reports_silence() {
    for (code, is_answer) in [
        (Code::Unauthenticated, true),
        (Code::PermissionDenied, true),
        (Code::Unimplemented, true),
        (Code::Unavailable, false),
        (Code::DeadlineExceeded, false),
    ] {
        let addr = responding(move || Status::new(code, "no").into_http()).await;
        assert_probes(&addr, is_answer).await;
    }
}

#[tokio::test]
async fn another_protocol_is_an_answer_and_a_closed_connection_is_not() {
    use crate::transport::grpc::{answers, socket};
    for (bytes, is_answer) in [
        (&b"\x15\x03\x03\x00\x02\x02\x32"[..], true),
        (b"HTTP/1.1 400 Bad Request\r\n\r\n", true),
        (b"HTTP/1.0 503 Service Unavailable\r\n\r\n", false),
        (&answers::SETTINGS, false),
        (b"", false),
    ] {
        let (listener, addr) = listen().await;
        tokio::spawn(async move {
            while let Ok((io, _)) = listener.accept().await {
                tokio::spawn(socket::close_with(io, bytes));
            }
        });
        assert_probes(&addr, is_answer).await;
    }
}
