//! The secrets of a node or client, ready for handshakes.
//!
//! Two ends connect if they share any secret, so a rotation needs no agreed moment. The connecting
//! end lists its CAs in the extension `certificate_authorities` (RFC 8446, section 4.2.4). The
//! accepting end chooses one, and asks for a certificate of that one.
//!
//! Invariant: a port trusts either the CA of nodes or that of clients, never both (R67).

use std::sync::Arc;

use tokio_rustls::rustls::client::{ResolvesClientCert, WebPkiServerVerifier};
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::sign::CertifiedKey;
use tokio_rustls::rustls::version::TLS13;
use tokio_rustls::rustls::{ClientConfig, DistinguishedName, ServerConfig, SignatureScheme};

use super::chain::Role;
use super::derive::{Derived, common_name};
use super::files::{CLIENT_PORT, configs};
use super::x509::Certificate;
use crate::base::crypto::provider;
use crate::config::{Credential, Secret};

/// The keys of all secrets in their order. Empty without a secret.
#[derive(Debug, Default)]
pub(super) struct Keyring {
    pub(super) source: Option<Secret>,
    pub(super) all: Vec<Keys>,
    /// The encoded name of the CAs of each secret in `all`.
    pub(super) hints: Vec<DistinguishedName>,
}

/// The keys of one secret.
#[derive(Debug)]
pub(super) struct Keys {
    /// The name of its CAs, in the form of [`Certificate::issuer`].
    pub(super) issuer: String,
    /// The certificate that this end presents, with its private key.
    key: Arc<CertifiedKey>,
    /// Verifies the certificates of nodes that accept a connection.
    pub(super) servers: Arc<WebPkiServerVerifier>,
    /// The rustls settings for accepting, and those for connecting.
    pub(super) server: Arc<ServerConfig>,
    pub(super) client: Arc<ClientConfig>,
}

impl Keyring {
    /// # Errors
    /// Why the secrets cannot be used in these roles.
    pub(super) fn new(source: Option<Secret>, roles: &[Role]) -> Result<Self, String> {
        let mut keyring = Self::default();
        for credential in source.iter().flat_map(|secret| &secret.0) {
            if roles.contains(&Role::Server) && matches!(credential, Credential::Client { .. }) {
                return Err("a node needs the secret of the cluster, not that of a client".into());
            }
            keyring.add(credential, roles).map_err(|e| format!("TLS cannot be set up: {e}"))?;
        }
        Ok(Self { source, ..keyring })
    }

    fn add(
        &mut self,
        credential: &Credential,
        roles: &[Role],
    ) -> Result<(), Box<dyn std::error::Error>> {
        let Derived { issuer, key, node_ca, client_ca } = Derived::new(credential)?;
        // The CA for incoming connections: that of clients on their port, and otherwise that of
        // nodes.
        let callers = client_ca.filter(|_| roles == CLIENT_PORT).unwrap_or_else(|| node_ca.clone());
        let callers = WebPkiClientVerifier::builder_with_provider(callers, provider()).build()?;
        let servers = WebPkiServerVerifier::builder_with_provider(node_ca, provider()).build()?;
        let (server, client) = configs(key.clone(), servers.clone(), callers, &[&TLS13])?;
        self.hints.push(DistinguishedName::in_sequence(&common_name(&issuer)));
        self.all.push(Keys {
            issuer: format!("CN={issuer}"),
            key,
            servers,
            server: Arc::new(server),
            client: Arc::new(client),
        });
        Ok(())
    }

    /// Finds a secret whose CA the other end has listed. It prefers the last one, which outlives a
    /// rotation.
    pub(super) fn shared(&self, listed: &[&[u8]]) -> Option<&Keys> {
        self.all.get(self.hints.iter().rposition(|hint| listed.contains(&hint.as_ref()))?)
    }

    pub(super) fn with_issuer(&self, issuer: &str) -> Option<&Keys> {
        self.all.iter().find(|keys| keys.issuer == issuer)
    }

    /// The secret from which a certificate claims to be. This verifies nothing.
    pub(super) fn claimed_by(&self, certificate: &CertificateDer<'_>) -> Option<&Keys> {
        self.with_issuer(&Certificate::parse(certificate)?.issuer)
    }
}

/// Presents the certificate of the secret that the accepting end has chosen, if any.
#[derive(Debug)]
pub(super) struct ChosenCertificate {
    pub(super) keyring: Arc<Keyring>,
    pub(super) otherwise: Arc<dyn ResolvesClientCert>,
}

impl ResolvesClientCert for ChosenCertificate {
    fn resolve(&self, listed: &[&[u8]], schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        match self.keyring.shared(listed) {
            Some(keys) => Some(keys.key.clone()),
            None => self.otherwise.resolve(listed, schemes),
        }
    }

    fn has_certs(&self) -> bool {
        true
    }
}
