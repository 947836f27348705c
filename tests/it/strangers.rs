//! Clients that are not nodes, and occupy connection slots of a node's listener.

use std::sync::Arc;
use std::time::Duration;

use ::support::certificates::certificates;
use futures::future::join_all;
use raftline::Tls;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::rustls::{ClientConfig, ClientConnection, RootCertStore};

use crate::support::Calls;
use crate::tls::{pair, start};

/// The number of clients of each kind.
const STRANGERS: usize = 100;
/// Far longer than the handshake timeout of a node.
const LONG: Duration = Duration::from_secs(60);

/// Trusts the CA of the nodes, and has no certificate.
#[expect(deprecated, reason = "the provider of this process is as good as any")]
fn without_certificate(tls: &Tls) -> Arc<ClientConfig> {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(&tls.ca).unwrap()).unwrap();
    Arc::new(ClientConfig::builder().with_root_certificates(roots).with_no_client_auth())
}

/// With hundreds of such clients connected, the cluster still accepts writes and a new member. The
/// node then disconnects them.
#[real(sockets, multi_thread)]
async fn strangers_take_only_places_and_not_for_long() {
    let root = tempfile::tempdir().unwrap();
    let root = root.path();
    let tls = certificates(&root.join("tls"), "127.0.0.1");
    let [one, two] = pair(root, Some(&tls)).await;

    let config = without_certificate(&tls);
    let name = ServerName::try_from("127.0.0.1").unwrap();
    let mut hello = Vec::new();
    ClientConnection::new(config.clone(), name.clone()).unwrap().write_tls(&mut hello).unwrap();
    let mut held = Vec::new();
    for _ in 0..STRANGERS {
        let silent = TcpStream::connect(&one.addr).await.unwrap();
        let mut halfway = TcpStream::connect(&one.addr).await.unwrap();
        halfway.write_all(&hello).await.unwrap();
        held.extend([silent, halfway]);
    }
    // Closed or reset: either way the node has ended the connection.
    let held =
        held.into_iter().map(|mut io| async move { drop(io.read_to_end(&mut Vec::new()).await) });
    let refused = (0..STRANGERS).map(|_| async {
        let io = TcpStream::connect(&one.addr).await.unwrap();
        if let Ok(mut io) = TlsConnector::from(config.clone()).connect(name.clone(), io).await {
            io.read_to_end(&mut Vec::new()).await.expect_err("it is let in without a certificate");
        }
    });
    let hung_up = async { tokio::join!(join_all(held), join_all(refused)) };
    let goes_on = async {
        let three = start(root, 3, Some(&tls), Some(&one));
        three.voters(3).await;
        for node in [&one, &two, &three] {
            node.put(b"x".to_vec()).await;
        }
        three
    };
    let (ended, _three) = tokio::join!(timeout(LONG, hung_up), goes_on);
    ended.expect("strangers keep their places");
}
