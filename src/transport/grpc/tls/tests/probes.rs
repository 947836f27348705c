//! A probe whose handshake fails is refused, unless the peer has sent nothing.

use std::net::SocketAddr;

use tonic::transport::server::{Server, TcpIncoming};

use super::*;
use crate::base::rng::sized;

fn options(tls: Option<Tls>) -> GrpcOptions {
    GrpcOptions { tls, connect_timeout: Duration::from_secs(60), ..GrpcOptions::default() }
}

async fn assert_probes(tls: Option<Tls>, at: SocketAddr, is_answer: bool) {
    let one = GrpcTransport::mounted(options(tls));
    let addr = at.to_string();
    let probe = || async {
        let kind = Some(pb::request::Kind::Info(pb::Info {}));
        let request = pb::Request { kind, ..pb::Request::default() };
        let error = one.call(&addr, request, Duration::from_secs(60)).await.unwrap_err();
        assert_eq!(matches!(error, TransportError::Refused(_)), is_answer, "{error:?}");
    };
    for _ in 0..sized(4, 20) {
        tokio::join!(probe(), probe());
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "real tls"]
async fn every_mismatch_of_tls_refuses_every_probe() {
    let ca = Ca::new();
    let other = Ca::new();
    let (good, foreign) = (ca.node(), other.node());
    let wrong = [
        Some(Tls { ca: good.ca.clone(), ..foreign.clone() }),
        Some(foreign.clone()),
        Some(ca.issue("expired", &["127.0.0.1"], 2001)),
        None,
    ];
    let servers = wrong[1..].iter().cloned().chain([Some(ca.issue("named", &["kv-9"], 3000))]);
    let pairs = wrong.iter().map(|client| (client.clone(), Some(good.clone())));
    for (client, server) in pairs.chain(servers.map(|server| (Some(good.clone()), server))) {
        let two = GrpcTransport::bind("127.0.0.1:0".parse().unwrap(), options(server)).unwrap();
        two.start(recorder(2).0.arc()).unwrap();
        assert_probes(client, two.local_addr().unwrap(), true).await;
    }
}

/// A server that leaves the handshake to tonic sends its settings and resets the connection. Other
/// systems than Linux may discard the settings then.
#[cfg_attr(not(target_os = "linux"), ignore = "a reset may discard the answer")]
#[tokio::test(flavor = "multi_thread")]
#[ignore = "real tls"]
async fn a_plain_grpc_server_refuses_a_probe_with_tls() {
    let (ca, listener) = (Ca::new(), TcpListener::bind("127.0.0.1:0").await.unwrap());
    let (at, two) = (listener.local_addr().unwrap(), GrpcTransport::mounted(options(None)));
    tokio::spawn(Server::builder().serve_with_incoming(two.service(), TcpIncoming::from(listener)));
    assert_probes(Some(ca.node()), at, true).await;
}

#[tokio::test]
#[ignore = "real tls"]
async fn a_connection_that_is_closed_or_reset_in_the_handshake_is_silence() {
    for bytes_read in [1, 1 << 16] {
        let (ca, listener) = (Ca::new(), TcpListener::bind("127.0.0.1:0").await.unwrap());
        let at = listener.local_addr().unwrap();
        tokio::spawn(async move {
            while let Ok((mut io, _)) = listener.accept().await {
                let _ = io.read(&mut vec![0; bytes_read]).await;
            }
        });
        assert_probes(Some(ca.node()), at, false).await;
    }
}
