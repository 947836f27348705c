//! A listener with TLS. Each handshake is a task, so a slow one delays no other connection.

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use axum::serve::Listener;
use slog::Logger;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

use super::SettingsError;
use crate::transport::grpc::tls::https::ServerCertificate;

/// A connection whose handshake takes longer is closed.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// While this many handshakes are open, further connections wait in the backlog of the socket.
const MAX_HANDSHAKES: usize = 512;

type Connection = (TlsStream<TcpStream>, SocketAddr);

pub(super) struct HttpsListener {
    tcp: TcpListener,
    acceptor: TlsAcceptor,
    handshakes: JoinSet<Option<Connection>>,
    _renewal: JoinSet<()>,
}

impl HttpsListener {
    pub(super) fn new(
        tcp: TcpListener,
        cert: &Path,
        key: &Path,
        log: Logger,
    ) -> Result<Self, SettingsError> {
        let wrong =
            |reason: String| SettingsError::new(&format!("https_cert, https_key: {reason}"));
        let certificate = ServerCertificate::read(cert, key).map_err(wrong)?;
        let acceptor = certificate.clone().acceptor().map_err(wrong)?;
        let mut renewal = JoinSet::new();
        renewal.spawn(certificate.follow_files(log));
        Ok(Self { tcp, acceptor, handshakes: JoinSet::new(), _renewal: renewal })
    }
}

impl Listener for HttpsListener {
    type Io = TlsStream<TcpStream>;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> Connection {
        loop {
            let has_room = self.handshakes.len() < MAX_HANDSHAKES;
            tokio::select! {
                (socket, from) = Listener::accept(&mut self.tcp), if has_room => {
                    let _ = socket.set_nodelay(true);
                    let handshake = timeout(HANDSHAKE_TIMEOUT, self.acceptor.accept(socket));
                    self.handshakes.spawn(async move { Some((handshake.await.ok()?.ok()?, from)) });
                }
                Some(ended) = self.handshakes.join_next() => {
                    if let Ok(Some(connection)) = ended {
                        return connection;
                    }
                }
            }
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.tcp.local_addr()
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::sync::Arc;

    use tokio_rustls::TlsConnector;
    use tokio_rustls::rustls::{ClientConfig, RootCertStore, crypto};

    use super::*;

    /// Writes a new certificate with its key, and returns a client that trusts only that one.
    #[allow(deprecated, reason = "the crate uses ring, which some versions of rustls deprecate")]
    fn issue(path: &Path) -> TlsConnector {
        let issued = rcgen::generate_simple_self_signed(["api".to_owned()]).unwrap();
        std::fs::write(path, issued.cert.pem() + &issued.signing_key.serialize_pem()).unwrap();
        let mut roots = RootCertStore::empty();
        roots.add(issued.cert.der().clone()).unwrap();
        let config =
            ClientConfig::builder_with_provider(Arc::new(crypto::ring::default_provider()));
        let config = config.with_safe_default_protocol_versions().unwrap();
        Arc::new(config.with_root_certificates(roots).with_no_client_auth()).into()
    }

    async fn connect(listener: &mut HttpsListener, client: &TlsConnector) {
        let socket = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let connected = async { client.connect("api".try_into().unwrap(), socket).await.unwrap() };
        let _ = tokio::join!(listener.accept(), connected);
    }

    async fn await_reload() {
        tokio::time::pause();
        tokio::time::sleep(Duration::from_secs(5)).await;
        tokio::time::resume();
    }

    #[tokio::test]
    async fn clients_connect_beside_a_silent_one_and_through_a_renewal() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("api.pem");
        let client = issue(&path);
        let tcp = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let _silent = TcpStream::connect(tcp.local_addr().unwrap()).await.unwrap();
        let mut listener = HttpsListener::new(tcp, &path, &path, crate::tracing_logger()).unwrap();
        connect(&mut listener, &client).await;
        assert_eq!(listener.handshakes.len(), 1);

        std::fs::write(&path, "damaged").unwrap();
        await_reload().await;
        connect(&mut listener, &client).await;

        let client = issue(&path);
        await_reload().await;
        connect(&mut listener, &client).await;
    }
}
