//! Nodes that share a port with the program's axum server, and publish values.

use std::collections::BTreeMap;

use axum::Router;
use axum::extract::Request;
use axum::http::StatusCode;
use axum::middleware::map_request;
use axum::serve::ListenerExt;
use raftline::{Config, Groups, Mailbox};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use crate::support::{Calls, config, journals, logger, on_disk, within_limit};

const TOKEN: &str = "Bearer of-the-program";

async fn authenticate(request: Request) -> Result<Request, StatusCode> {
    let is_known = request.headers().get("authorization").is_some_and(|token| token == TOKEN);
    if is_known { Ok(request) } else { Err(StatusCode::UNAUTHORIZED) }
}

/// Runs a node as the documentation of `Raft::mounted` does. The task ends with the server.
fn start(
    id: u64,
    listener: TcpListener,
    peers: Vec<String>,
    config: Config,
) -> (Mailbox, JoinHandle<()>) {
    let addr = listener.local_addr().unwrap().to_string();
    let config = Config { advertise_addr: Some(addr.clone()), ..config };
    let (node, service) = Groups::mounted(logger(), config).unwrap();
    let mailbox = node.mailbox();
    mailbox.set_peer_header("authorization", TOKEN).unwrap();
    mailbox.publish("http", &addr).unwrap();
    let app: Router = Router::new()
        .route_service("/raftline.v1.Raft/{method}", service)
        .route_layer(map_request(authenticate));
    let listener = listener.tap_io(|tcp| drop(tcp.set_nodelay(true)));
    let (stop, stopped) = oneshot::channel::<()>();
    let server = axum::serve(listener, app).with_graceful_shutdown(async { _ = stopped.await });
    let server = tokio::spawn(server.into_future());
    let node = node.start(id, peers);
    let task = tokio::spawn(async move {
        node.await.unwrap();
        drop(stop);
        server.await.unwrap().unwrap();
    });
    (mailbox, task)
}

async fn status_of(addr: &str, path: &str) -> String {
    let mut stream = TcpStream::connect(addr).await.unwrap();
    let request = format!("GET {path} HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    response.split(' ').nth(1).unwrap().to_owned()
}

async fn until_published(mailbox: &Mailbox, wanted: &BTreeMap<u64, String>) {
    within_limit(async {
        while mailbox.published("http") != *wanted {
            mailbox.status().await.unwrap();
            tokio::task::yield_now().await;
        }
    })
    .await;
}

#[real(sockets, multi_thread)]
async fn groups_share_a_port_with_axum_behind_its_authentication() {
    let root = tempfile::tempdir().unwrap();
    let one = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let two = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let peers = [&one, &two].map(|listener| listener.local_addr().unwrap().to_string());
    let nodes = [(1, one), (2, two)].map(|(id, listener): (u64, _)| {
        start(id, listener, peers.to_vec(), on_disk(root.path().join(id.to_string())))
    });
    let all: BTreeMap<u64, String> = (1..).zip(peers.clone()).collect();
    for (mailbox, _) in &nodes {
        mailbox.voters(2).await;
        until_published(mailbox, &all).await;
    }
    assert_eq!(status_of(&peers[0], "/missing").await, "404");
    assert_eq!(status_of(&peers[0], "/raftline.v1.Raft/Call").await, "401");
    for (mailbox, task) in nodes {
        assert_eq!(mailbox.published("http"), all, "the second node has no quorum");
        mailbox.shutdown().await.unwrap();
        within_limit(task).await.unwrap();
    }
}

#[simulated(multi_thread)]
async fn a_published_value_returns_when_it_is_lost_and_keeps_the_other_metadata() {
    let cluster = journals(1, config()).await;
    let mailbox = cluster.mailbox(1).unwrap();
    let wanted = BTreeMap::from([(1, "a:80".to_owned())]);
    mailbox.publish("http", "a:80").unwrap();
    mailbox.set_leader_weight(1, 3).await.unwrap();
    until_published(&mailbox, &wanted).await;
    mailbox.update_member(1, None, Some("rack=7".into())).await.unwrap();
    mailbox.read_index().await.unwrap();
    until_published(&mailbox, &wanted).await;
    mailbox.publish("http", "").unwrap();
    until_published(&mailbox, &BTreeMap::new()).await;
    assert_eq!(mailbox.members().await.unwrap()[0].metadata, "rack=7\nleader-weight=3\n");
}
