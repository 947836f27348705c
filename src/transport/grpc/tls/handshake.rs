//! Both ends of a handshake. They use a secret if they share one, and otherwise their certificates.
//!
//! `Security::accept` and `Security::dial` turn a TCP connection into an `Io`. Each TLS connection
//! gets a `Grant`, by which it is closed later if its certificate or its secret becomes invalid.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use slog::warn;
use tokio::net::TcpStream;
use tokio_rustls::rustls::client::WebPkiServerVerifier;
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::Acceptor;
use tokio_rustls::rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme,
};
use tokio_rustls::{LazyConfigAcceptor, TlsConnector};

use super::chain::{self, Role};
use super::derive::NODE_NAME;
use super::files::{CLIENT_PORT, Loaded};
use super::keyring::{ChosenCertificate, Keyring, Keys};
use super::x509::Names;
use super::{Io, PeerCertificate, Security, messages};
use crate::base::lock::lock;
use crate::config::Tls;
use crate::transport::Heard;
use crate::transport::grpc::answers::DialError;
use crate::transport::grpc::names::host;
use crate::transport::grpc::socket;
use crate::types::NodeId;

/// What this end presents and trusts in one handshake.
enum Means<'a> {
    Secret(&'a Keys),
    Certificates(Arc<Loaded>),
}

impl Security {
    /// What to use if the two ends share no secret: the certificates, or else any secret. With such
    /// a secret, the handshake fails in a way that both ends can explain.
    fn fallback<'a>(&self, keyring: &'a Keyring) -> Result<Means<'a>, String> {
        match keyring.all.last() {
            Some(keys) if !self.has_certificates() => Ok(Means::Secret(keys)),
            _ => self.loaded().map(Means::Certificates),
        }
    }

    /// Detects TLS by the first byte of an accepted connection, and completes the handshake. The
    /// caller limits the time.
    pub(in crate::transport::grpc) async fn accept(
        &self,
        io: TcpStream,
    ) -> io::Result<(Io, PeerCertificate)> {
        let from = io.peer_addr().ok();
        let mut first = [0];
        if !self.is_off() {
            io.peek(&mut first).await?;
        }
        if first != [socket::TLS_HANDSHAKE] {
            // If TLS is required, the service refuses a plain connection with a clear message.
            return Ok((Io::Plain(io), PeerCertificate::default()));
        }

        let mut hello = LazyConfigAcceptor::new(Acceptor::default(), io);
        let start = match (&mut hello).await {
            Ok(start) => start,
            Err(error) => return Err(self.refuse(from, hello.take_io(), error, None).await),
        };

        let keyring = self.keyring().map_err(io::Error::other)?;
        let listed = start.client_hello().certificate_authorities().unwrap_or_default();
        let shared = keyring.shared(&listed.iter().map(AsRef::as_ref).collect::<Vec<&[u8]>>());
        let means = match shared {
            Some(keys) => Means::Secret(keys),
            None => self.fallback(&keyring).map_err(io::Error::other)?,
        };
        // The explanation for the log, in case the handshake fails over a certificate.
        let (config, cause) = match &means {
            Means::Secret(keys) if shared.is_some() => (&keys.server, Some(messages::WRONG_PORT)),
            Means::Secret(keys) => (&keys.server, Some(messages::OTHER_SECRET)),
            Means::Certificates(loaded) => (&loaded.server, None),
        };

        let began = chain::now();
        let stream = match start.into_stream(config.clone()).into_fallible().await {
            Ok(stream) => stream,
            Err((error, io)) => return Err(self.refuse(from, Some(io), error, cause).await),
        };

        let peer = stream.get_ref().1.peer_certificates().unwrap_or_default();
        let grant = match &means {
            Means::Secret(keys) => self.grants.add_secret(keys),
            Means::Certificates(loaded) if loaded.trust.is_also_member(peer) => {
                let error = io::Error::other(messages::ALSO_MEMBER);
                return Err(self.refuse(from, None, error, None).await);
            }
            Means::Certificates(loaded) => self.grants.add(loaded, Role::Server, peer, began),
        };
        let shown = PeerCertificate {
            names: Some(Arc::new(peer.first().map_or_else(Names::default, Names::of))),
            is_from_secret: matches!(means, Means::Secret(_)),
        };
        Ok((Io::Tls(Box::new(stream.into()), grant), shown))
    }

    /// Logs the failed handshake of an accepted connection at a limited rate, and closes it.
    /// `cause` replaces the explanation of a refused certificate.
    async fn refuse(
        &self,
        from: Option<SocketAddr>,
        io: Option<TcpStream>,
        error: io::Error,
        cause: Option<&str>,
    ) -> io::Error {
        // A peer may close a connection mid-handshake whenever its membership changes.
        let is_failure = !socket::is_closed_by_peer(&error);
        if let Some(suppressed) = is_failure.then(|| lock(&self.failures).admit()).flatten() {
            let reason = match cause {
                Some(cause) if messages::is_about_certificate(&error) => cause.to_owned(),
                _ => messages::accepted(&error, self.roles == CLIENT_PORT),
            };
            warn!(self.log, "a connection was refused: TLS failed";
                "from" => from.map(|from| from.to_string()), "reason" => reason,
                "left_out_before" => suppressed);
        }
        if let Some(io) = io {
            socket::close_with(io, &[]).await;
        }
        error
    }

    /// Connects to `target`, a resolved address of `addr`. `node` is the expected peer, if known.
    ///
    /// # Errors
    /// A description of which end has to change what.
    pub(in crate::transport::grpc) async fn dial(
        &self,
        target: SocketAddr,
        addr: &str,
        node: Option<NodeId>,
    ) -> Result<Io, DialError> {
        let Some(tls) = &self.tls else {
            return socket::connect(target, addr).await.map(Io::Plain);
        };
        let names = expected(tls, addr, node);
        let servers: Result<Vec<_>, _> =
            names.iter().map(|name| ServerName::try_from(name.clone())).collect();
        let servers = servers.map_err(|e| {
            DialError::silent(format!("{names:?} has an invalid TLS server name: {e}"))
        })?;
        let Some(first) = servers.first().cloned() else {
            return Err(DialError::silent("the address has no host name"));
        };

        let keyring = self.keyring().map_err(DialError::silent)?;
        let fallback = self.fallback(&keyring).map_err(DialError::silent)?;
        let (connector, verifier) = connector(&keyring, &fallback, servers);

        let io = socket::connect(target, addr).await?;
        let began = chain::now();
        let stream = match connector.connect(first, io).await {
            Ok(stream) => stream,
            Err(error) if tls.allow_plain && messages::speaks_no_tls(&error) => {
                // Record that this member has no TLS, and connect again without it.
                lock(&self.with_tls).retain(|other| Some(*other) != node);
                return socket::connect(target, addr).await.map(Io::Plain);
            }
            Err(error) => {
                // If the refused certificate comes from a secret, or this end has only secrets, the
                // cause is that the two ends share no secret.
                let reason = match verifier.refused.get() {
                    Some(shown) if shown.dns == [NODE_NAME] || !tls.has_certificates() => {
                        messages::OTHER_SECRET.to_owned()
                    }
                    shown => messages::dialled(&error, &names.join(" or "), shown),
                };
                let heard = Heard::rejection_if(messages::is_answer(&error));
                return Err(DialError { reason, heard });
            }
        };

        let peer = stream.get_ref().1.peer_certificates().unwrap_or_default();
        // An operator that has taken over a member's address must not receive the log.
        if node.is_some() && peer.first().is_some_and(|c| Names::of(c).is_operator(tls)) {
            let reason = "the peer's certificate is an operator's, not a member's (Config::tls)";
            return Err(DialError { reason: reason.to_owned(), heard: Heard::Rejection });
        }

        lock(&self.with_tls).extend(node);
        let shared = peer.first().and_then(|leaf| keyring.claimed_by(leaf));
        let grant = match shared.map_or(fallback, Means::Secret) {
            Means::Secret(keys) => self.grants.add_secret(keys),
            Means::Certificates(loaded) => self.grants.add(&loaded, Role::Client, peer, began),
        };
        Ok(Io::Tls(Box::new(stream.into()), grant))
    }
}

/// Returns a connector that offers all secrets, and its verifier.
fn connector(
    keyring: &Arc<Keyring>,
    fallback: &Means<'_>,
    names: Vec<ServerName<'static>>,
) -> (TlsConnector, Arc<AnyNameVerifier>) {
    let (mut client, verifier) = match fallback {
        Means::Secret(keys) => ((*keys.client).clone(), keys.servers.clone()),
        Means::Certificates(loaded) => ((*loaded.client).clone(), loaded.trust.servers.clone()),
    };
    let verifier = Arc::new(AnyNameVerifier {
        keyring: keyring.clone(),
        verifier,
        names,
        refused: OnceLock::new(),
    });
    client.dangerous().set_certificate_verifier(verifier.clone());
    let otherwise = client.client_auth_cert_resolver.clone();
    client.client_auth_cert_resolver =
        Arc::new(ChosenCertificate { keyring: keyring.clone(), otherwise });
    (TlsConnector::from(Arc::new(client)), verifier)
}

/// The names that the certificate at an address may have.
fn expected(tls: &Tls, addr: &str, node: Option<NodeId>) -> Vec<String> {
    let host = host(addr).to_owned();
    match node {
        _ if !tls.has_certificates() => vec![NODE_NAME.to_owned()],
        Some(node) => vec![tls.names.get(&node).cloned().unwrap_or(host)],
        // The node at this address is not known yet.
        None => std::iter::once(host).chain(tls.names.values().cloned()).collect(),
    }
}

/// Verifies a certificate as usual, but accepts any of several names, or a node with any of several
/// secrets.
#[derive(Debug)]
struct AnyNameVerifier {
    keyring: Arc<Keyring>,
    verifier: Arc<WebPkiServerVerifier>,
    /// The acceptable names; never empty.
    names: Vec<ServerName<'static>>,
    /// The names of a certificate that was refused, for the error message.
    refused: OnceLock<Names>,
}

impl ServerCertVerifier for AnyNameVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if let Some(keys) = self.keyring.claimed_by(end_entity) {
            let name = ServerName::try_from(NODE_NAME).map_err(|_| Error::UnsupportedNameType)?;
            return keys.servers.verify_server_cert(end_entity, &[], &name, ocsp, now);
        }

        let mut refused = Error::InvalidCertificate(CertificateError::NotValidForName);
        for name in &self.names {
            match self.verifier.verify_server_cert(end_entity, intermediates, name, ocsp, now) {
                Ok(verified) => return Ok(verified),
                Err(error) => refused = error,
            }
        }
        self.refused.get_or_init(|| Names::of(end_entity));
        Err(refused)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verifier.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verifier.verify_tls13_signature(message, certificate, signature)
    }

    fn root_hint_subjects(&self) -> Option<&[DistinguishedName]> {
        // TLS forbids an empty list.
        (!self.keyring.hints.is_empty()).then_some(self.keyring.hints.as_slice())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.verifier.supported_verify_schemes()
    }
}
