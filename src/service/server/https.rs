//! A listener with TLS. Each handshake is a task, so a slow one delays no other connection.
//! The limits of the [`Port`] bound their number and their time.

use std::io;
use std::net::SocketAddr;
use std::path::Path;

use axum::serve::Listener;
use slog::Logger;
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

use super::port::Port;
use super::socket::Socket;
use crate::service::SettingsError;
use crate::transport::grpc::tls::https::ServerCertificate;

type Connection = (TlsStream<Socket>, SocketAddr);

pub(in crate::service) struct HttpsListener {
    port: Port,
    acceptor: TlsAcceptor,
    handshakes: JoinSet<Option<Connection>>,
    /// The task that reloads the certificate. Dropping the listener aborts it.
    _renewal: JoinSet<()>,
}

impl HttpsListener {
    pub(in crate::service) fn new(
        port: Port,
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
        Ok(Self { port, acceptor, handshakes: JoinSet::new(), _renewal: renewal })
    }
}

impl Listener for HttpsListener {
    type Io = TlsStream<Socket>;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> Connection {
        loop {
            tokio::select! {
                (socket, from) = self.port.accept() => {
                    let handshake = self.acceptor.accept(socket);
                    self.handshakes.spawn(async move { Some((handshake.await.ok()?, from)) });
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
        self.port.local_addr()
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::future::pending;
    use std::sync::Arc;
    use std::time::Duration;

    use tokio::net::TcpStream;
    use tokio_rustls::TlsConnector;
    use tokio_rustls::rustls::version::{TLS12, TLS13};
    use tokio_rustls::rustls::{ClientConfig, RootCertStore, SupportedProtocolVersion};

    use super::*;
    use crate::service::server::serve;
    use crate::service::server::tests::{GET, ask, assert_closed, port, router, skip};

    /// Writes a new certificate with its key, and returns a client that trusts only that one.
    fn issue(path: &Path, version: &'static SupportedProtocolVersion) -> TlsConnector {
        let issued = rcgen::generate_simple_self_signed(["api".to_owned()]).unwrap();
        std::fs::write(path, issued.cert.pem() + &issued.signing_key.serialize_pem()).unwrap();
        let mut roots = RootCertStore::empty();
        roots.add(issued.cert.der().clone()).unwrap();
        let config = ClientConfig::builder_with_provider(crate::base::crypto::provider());
        let config = config.with_protocol_versions(&[version]).unwrap();
        Arc::new(config.with_root_certificates(roots).with_no_client_auth()).into()
    }

    async fn connect(addr: SocketAddr, client: &TlsConnector) {
        let socket = TcpStream::connect(addr).await.unwrap();
        let caller = format!("<{}>", socket.local_addr().unwrap());
        let mut socket = client.connect("api".try_into().unwrap(), socket).await.unwrap();
        ask(&mut socket, GET, &caller).await;
    }

    async fn await_reload() {
        tokio::time::pause();
        tokio::time::sleep(Duration::from_secs(5)).await;
        tokio::time::resume();
    }

    #[tokio::test]
    #[ignore = "real tls"]
    async fn clients_connect_beside_a_silent_one_and_through_a_renewal() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("api.pem");
        let client = issue(&path, &TLS12);
        let port = port(9, Arc::default(), Box::pin(pending())).await;
        let addr = port.local_addr().unwrap();
        let silent = TcpStream::connect(addr).await.unwrap();
        let listener = HttpsListener::new(port, &path, &path, crate::tracing_logger()).unwrap();
        tokio::spawn(serve(listener, router(), Box::pin(pending())));
        connect(addr, &client).await;

        std::fs::write(&path, "damaged").unwrap();
        await_reload().await;
        connect(addr, &client).await;

        let client = issue(&path, &TLS13);
        await_reload().await;
        connect(addr, &client).await;

        skip(20).await;
        assert_closed(silent).await;
    }
}
