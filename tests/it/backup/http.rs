//! Tests the backup routes over HTTP/1.0, which some proxies use.

#[expect(dead_code, reason = "other routes use the rest")]
#[path = "../../../examples/kv/store.rs"]
mod store;

use std::net::SocketAddr;

use raftline::offline;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::support::{Calls, alone, assert_contains, config};
use store::{Command, Kv};

/// Returns the head and the body of the response.
async fn request(addr: SocketAddr, method: &str, body: &[u8]) -> (String, Vec<u8>) {
    let head = format!("{method} /backup HTTP/1.0\r\ncontent-length: {}\r\n\r\n", body.len());
    let (mut socket, mut response) = (TcpStream::connect(addr).await.unwrap(), Vec::new());
    socket.write_all(&[head.as_bytes(), body].concat()).await.unwrap();
    socket.read_to_end(&mut response).await.unwrap();
    let body = response.split_off(response.windows(4).position(|w| w == b"\r\n\r\n").unwrap() + 4);
    (String::from_utf8(response).unwrap(), body)
}

#[real(sockets, multi_thread)]
async fn a_backup_has_a_length_and_a_failed_one_has_an_error_status() {
    let dir = tempfile::tempdir().unwrap();
    let node = alone(dir.path(), Kv::default(), config());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addr = listener.local_addr().unwrap();
    let routes = raftline::service::backup_routes(node.mailbox.clone());
    tokio::spawn(axum::serve(listener, routes).into_future());
    let put = |value: &[u8]| {
        node.put(Command::Put { key: "a".into(), value: value.into() }.encode().unwrap())
    };
    put(b"old").await;
    let (head, backup) = request(addr, "GET", b"").await;
    assert!(head.contains(&format!("content-length: {}\r", backup.len())), "{head}");
    offline::inspect_backup_from(&backup[..]).unwrap();

    put(b"new").await;
    let (head, _) = request(addr, "PUT", &backup[..backup.len() - 1]).await;
    assert_contains(&head, &[" 400 "]);
    request(addr, "PUT", &backup).await;
    assert_eq!(node.query(b"a".into()).await.unwrap(), b"\x01old");

    put(b"newer").await;
    node.snapshot_now().await.unwrap();
    put(b"newest").await;
    std::fs::rename(dir.path().join("snapshots"), dir.path().join("gone")).unwrap();
    let (head, _) = request(addr, "GET", b"").await;
    assert_contains(&head, &[" 503 "]);
    node.crash().await;
}
