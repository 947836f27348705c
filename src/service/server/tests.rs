#![expect(clippy::unwrap_used, reason = "tests")]

use std::future::{pending, ready};
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use axum::body::Body;
use axum::extract::{ConnectInfo, Request};
use axum::http::StatusCode;
use axum::routing::{get, post};
use futures::FutureExt;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

use super::*;
use crate::service::Settings;
use crate::service::log::tests::recorded;

/// Only a failing test waits this long.
const PATIENCE: Duration = Duration::from_secs(60);
/// The limits are so long that only [`skip`] reaches them.
const HOUR: Duration = Duration::from_secs(3600);
const LARGE: usize = 1 << 20;
pub(super) const GET: &str = "GET / HTTP/1.1\r\n\r\n";
const UPLOAD: &str = "POST /?token HTTP/1.1\r\ncontent-length: 2\r\nexpect: 100-continue\r\n\r\n";
const STREAM: &str = "GET /stream HTTP/1.1\r\n\r\n";
const UPGRADE: &str = "GET /echo HTTP/1.1\r\nconnection: upgrade\r\nupgrade: echo\r\n\r\n";

pub(super) fn router() -> Router {
    let caller = |ConnectInfo(from): ConnectInfo<SocketAddr>| ready(format!("<{from}>"));
    let stream = || ready(Body::from_stream(futures::stream::pending::<io::Result<String>>()));
    Router::new()
        .route("/", post(ready::<String>).get(caller))
        .route("/stream", get(stream))
        .route("/large", get(|| ready(vec![0_u8; LARGE])))
        .route("/echo", get(echo))
}

async fn echo(request: Request) -> StatusCode {
    let upgrade = hyper::upgrade::on(request);
    tokio::spawn(async move {
        let (mut input, mut output) = tokio::io::split(TokioIo::new(upgrade.await.unwrap()));
        tokio::io::copy(&mut input, &mut output).await
    });
    StatusCode::SWITCHING_PROTOCOLS
}

pub(super) async fn port(
    connections: usize,
    requests: Arc<Requests>,
    close: BoxFuture<'static, ()>,
) -> Port {
    let tcp = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let limits = Limits { connections, header_timeout: 10 * HOUR, min_idle: HOUR };
    Port::new(tcp, limits, requests, close, crate::tracing_logger())
}

async fn start(connections: usize) -> (SocketAddr, Arc<Requests>) {
    let requests = Arc::new(Requests::default());
    let port = port(connections, requests.clone(), pending().boxed()).await;
    let addr = port.local_addr().unwrap();
    tokio::spawn(serve(port, router(), pending().boxed()));
    (addr, requests)
}

/// Advances the clock in steps, between which the server reads its sockets.
pub(super) async fn skip(hours: u32) {
    tokio::time::pause();
    for _ in 0..hours * 10 {
        tokio::time::advance(HOUR / 10).await;
    }
    tokio::time::resume();
}

/// Sends a text, and returns the answer up to `end`.
pub(super) async fn ask(
    client: &mut (impl AsyncRead + AsyncWrite + Unpin),
    text: &str,
    end: &str,
) -> String {
    client.write_all(text.as_bytes()).await.unwrap();
    let mut answer = String::new();
    while !answer.ends_with(end) {
        answer.push(timeout(PATIENCE, client.read_u8()).await.unwrap().unwrap().into());
    }
    answer
}

async fn open(addr: SocketAddr, text: &str, end: &str) -> TcpStream {
    let mut client = TcpStream::connect(addr).await.unwrap();
    ask(&mut client, text, end).await;
    client
}

pub(super) async fn assert_closed(mut client: TcpStream) {
    let _ = timeout(PATIENCE, client.read_to_end(&mut Vec::new())).await.unwrap();
}

#[tokio::test]
#[ignore = "real sockets"]
async fn only_a_connection_with_overdue_headers_times_out() {
    let (addr, _) = start(9).await;
    let silent = open(addr, "", "").await;
    let in_first = open(addr, "GET / HT", "").await;
    let mut in_second = open(addr, GET, ">").await;
    ask(&mut in_second, "GET / HT", "").await;
    let mut idle = open(addr, GET, ">").await;
    let mut upload = open(addr, UPLOAD, "\r\n\r\n").await;
    ask(&mut upload, "a", "").await;
    skip(20).await;
    for client in [silent, in_first, in_second] {
        assert_closed(client).await;
    }
    ask(&mut upload, "b", "\r\nab").await;
    let answer = ask(&mut idle, GET, ">").await;
    assert!(answer.ends_with(&format!("<{}>", idle.local_addr().unwrap())), "{answer}");
    assert!(answer.contains("content-length"), "{answer}");
}

#[tokio::test]
#[ignore = "real sockets"]
async fn at_the_limit_only_idle_connections_make_room() {
    let (addr, requests) = start(4).await;
    let mut upload = open(addr, UPLOAD, "\r\n\r\n").await;
    let _stream = open(addr, STREAM, "\r\n\r\n").await;
    let mut upgraded = open(addr, UPGRADE, "\r\n\r\n").await;
    let mut idle = open(addr, GET, ">").await;
    for _ in 0..40 {
        skip(2).await;
        assert_closed(std::mem::replace(&mut idle, open(addr, GET, ">").await)).await;
    }

    let (logger, text) = recorded();
    requests.log_as_cut(&logger);
    assert_eq!(text().matches("INFO the stop cuts a stream").count(), 2, "{}", text());
    assert_eq!(text().matches("WARN").count(), 1, "{}", text());
    assert!(text().contains("method: POST, path: /, from: 127.0.0.1:"), "{}", text());
    ask(&mut upload, "ab", "\r\nab").await;
    ask(&mut upgraded, "hello", "hello").await;
}

#[tokio::test]
#[ignore = "real sockets"]
async fn a_slow_download_over_http2_keeps_its_slot_until_it_ends() {
    let (addr, _) = start(1).await;
    let (mut client, connection) = h2::client::handshake(open(addr, "", "").await).await.unwrap();
    tokio::spawn(connection);
    let request = axum::http::Request::get("http://api/large").body(()).unwrap();
    let (response, _sender) = client.send_request(request, true).unwrap();
    let mut body = response.await.unwrap().into_body();
    let mut next = open(addr, GET, "").await;
    skip(20).await;
    let mut length = 0;
    while let Some(chunk) = body.data().await {
        let size = chunk.unwrap().len();
        body.flow_control().release_capacity(size).unwrap();
        length += size;
    }
    assert_eq!(length, LARGE);
    skip(2).await;
    ask(&mut next, "", ">").await;
}

#[tokio::test]
#[ignore = "real sockets"]
async fn a_response_ends_its_connection_if_another_waits_or_the_server_stops() {
    let (addr, requests) = start(1).await;
    let mut busy = open(addr, GET, ">").await;
    let mut next = open(addr, GET, "").await;
    let told = async { while !ask(&mut busy, GET, ">").await.contains("connection: close") {} };
    timeout(PATIENCE, told).await.unwrap();
    assert!(!ask(&mut next, "", ">").await.contains("connection: close"));
    requests.is_stopping.store(true, Ordering::Relaxed);
    assert!(ask(&mut next, GET, ">").await.contains("connection: close"));
}

/// Other systems may complete `connect` before the connection is in the backlog.
#[cfg(target_os = "linux")]
#[tokio::test]
#[ignore = "real sockets"]
async fn a_closing_port_accepts_its_backlog() {
    let mut port = port(9, Arc::default(), ready(()).boxed()).await;
    let _client = open(port.local_addr().unwrap(), GET, "").await;
    let _ = timeout(PATIENCE, port.accept()).await.unwrap();
    assert!(port.local_addr().is_err());
}

#[tokio::test]
#[ignore = "real sockets"]
async fn a_connection_has_tcp_keepalive() {
    let mut port = port(1, Arc::default(), pending().boxed()).await;
    let _client = open(port.local_addr().unwrap(), "", "").await;
    let (socket, _) = port.accept().await;
    assert!(socket2::SockRef::from(&socket.tcp).keepalive().unwrap());
}

#[test]
fn the_limits_leave_descriptors_for_the_node() {
    let mut settings = Settings::new(1, "a:1");
    for (wanted, expected) in [(0, 512), (10, 10), (usize::MAX, 768)] {
        settings.http_max_connections = NonZeroUsize::new(wanted);
        assert_eq!(Limits::api(&settings, 1024).connections, expected);
        assert_eq!(Limits::ops(&settings, 1024).connections, 64);
    }
    assert!(Limits::api(&settings, usize::MAX).connections <= tokio::sync::Semaphore::MAX_PERMITS);
}
