//! Verifies certificate chains against the trusted CAs, and finds out when they expire.
//!
//! The time is always an argument. As in the handshake, the dates of a trusted CA do not affect the
//! result.

use std::sync::Arc;
use std::time::Duration;

use tokio_rustls::rustls::client::{
    WebPkiServerVerifier, verify_server_cert_signed_by_trust_anchor,
};
use tokio_rustls::rustls::pki_types::{CertificateDer, CertificateRevocationListDer, UnixTime};
use tokio_rustls::rustls::server::danger::ClientCertVerifier;
use tokio_rustls::rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use tokio_rustls::rustls::{CertificateError, Error, RootCertStore};

use super::x509::{Certificate, Time};
use crate::base::crypto::provider;

/// The clock of this machine.
pub(super) fn now() -> Time {
    let since = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
    Time::try_from(since.as_secs()).unwrap_or(Time::MAX)
}

/// The end of a connection that presents a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Server,
    Client,
}

/// The revocation lists of a file. None stands for one that cannot be used.
type Lists = Vec<Option<CertificateRevocationListDer<'static>>>;

/// The CAs that a node trusts, and the certificates that they have revoked.
pub(super) struct Trust {
    pub(super) roots: Vec<Certificate>,
    /// Those for members, and then those for clients.
    lists: Lists,
    /// `roots`, in the form that rustls needs.
    store: Arc<RootCertStore>,
    /// The verifiers of the accepting end and of the connecting end of a connection.
    pub(super) servers: Arc<WebPkiServerVerifier>,
    pub(super) clients: Arc<dyn ClientCertVerifier>,
    /// Only on the port for clients.
    client_port: Option<ClientPort>,
}

/// What the port for clients needs in addition to the rest of its [`Trust`].
struct ClientPort {
    /// The CAs behind [`Trust::clients`].
    roots: Vec<Certificate>,
    /// The verifier that the port for members uses.
    members: Arc<dyn ClientCertVerifier>,
}

impl Trust {
    /// # Errors
    /// Which certificate cannot be used as a CA.
    pub(super) fn new(roots: Vec<Certificate>, mut lists: Lists) -> Result<Self, String> {
        let mut store = RootCertStore::empty();
        for root in &roots {
            let unusable = |e| format!("{:?} cannot be used as a CA: {e}", root.subject);
            store.add(root.der.clone()).map_err(unusable)?;
        }

        let store = Arc::new(store);
        let servers = WebPkiServerVerifier::builder_with_provider(store.clone(), provider());
        let clients = WebPkiClientVerifier::builder_with_provider(store.clone(), provider());
        for list in &mut lists {
            list.take_if(|list| servers.clone().with_crls([list.clone()]).build().is_err());
        }
        // A CA without a list has revoked nothing. rustls uses the first list of a CA, even one that
        // has expired, and the newest is appended.
        let usable = || lists.iter().rev().flatten().cloned();
        let servers = servers.with_crls(usable()).allow_unknown_revocation_status();
        let clients = clients.with_crls(usable()).allow_unknown_revocation_status();
        // The names of a large bundle would not fit into a handshake message.
        let clients = clients.clear_root_hint_subjects().build().map_err(|e| e.to_string())?;
        let servers = servers.build().map_err(|e| e.to_string())?;
        Ok(Self { roots, lists, store, servers, clients, client_port: None })
    }

    /// Verifies incoming connections against the CAs of `clients` instead of these.
    pub(super) fn accepting(self, clients: Self) -> Self {
        let client_port = ClientPort { roots: clients.roots, members: self.clients };
        let lists = [self.lists, clients.lists].concat();
        Self { lists, clients: clients.clients, client_port: Some(client_port), ..self }
    }

    pub(super) fn has_unusable_list(&self) -> bool {
        self.lists.contains(&None)
    }

    /// Whether both trust the same CAs with the same lists, for members and for clients.
    pub(super) fn has_roots_of(&self, other: &Self) -> bool {
        let own_client_roots = self.client_port.as_ref().map(|port| &port.roots);
        let other_client_roots = other.client_port.as_ref().map(|port| &port.roots);
        self.roots == other.roots
            && self.lists == other.lists
            && own_client_roots == other_client_roots
    }

    /// Whether this is the port for clients, and the port for members would accept this chain too.
    pub(super) fn is_also_member(&self, chain: &[CertificateDer<'_>]) -> bool {
        let Some(port) = &self.client_port else { return false };
        let Some((leaf, rest)) = chain.split_first() else { return false };
        port.members.verify_client_cert(leaf, rest, UnixTime::now()).is_ok()
    }

    /// Verifies a chain as a handshake at this time does, except for the host name.
    ///
    /// # Errors
    /// The error of that handshake.
    pub(super) fn verify(&self, chain: &[Certificate], role: Role, at: Time) -> Result<(), Error> {
        let (leaf, rest) = chain.split_first().ok_or(Error::NoCertificatesPresented)?;
        let rest: Vec<_> = rest.iter().map(|certificate| certificate.der.clone()).collect();
        let at = UnixTime::since_unix_epoch(Duration::from_secs(at.try_into().unwrap_or(0)));
        let as_client = self.clients.verify_client_cert(&leaf.der, &rest, at).map(drop);
        match role {
            Role::Client => as_client,
            // The function below knows no lists.
            _ if as_client == Err(Error::InvalidCertificate(CertificateError::Revoked)) => {
                as_client
            }
            Role::Server => verify_server_cert_signed_by_trust_anchor(
                &ParsedCertificate::try_from(&leaf.der)?,
                &self.store,
                &rest,
                at,
                provider().signature_verification_algorithms.all,
            ),
        }
    }

    /// The certificates of `chain` that matter at time `at`: those needed to verify it, and the one
    /// whose expiry will make it fail. A file may hold others, such as a former intermediate.
    pub(super) fn needed(&self, chain: &[Certificate], at: Time) -> Vec<Certificate> {
        let fails = |chain: &[Certificate], at| self.verify(chain, Role::Client, at).is_err();
        let expiries = chain.iter().map(|certificate| certificate.not_after);
        // The first expiry after which the chain no longer verifies.
        let end = expiries.filter(|end| *end >= at && fails(chain, end.saturating_add(1))).min();

        let is_needed = |(index, certificate): &(usize, &Certificate)| {
            let mut without = chain.to_vec();
            without.remove(*index);
            // The first certificate is that of the node itself.
            *index == 0 || Some(certificate.not_after) == end || fails(&without, at)
        };
        chain.iter().enumerate().filter(is_needed).map(|(_, needed)| needed.clone()).collect()
    }

    /// The trusted CA that has signed a chain. Of several, the one that expires last.
    pub(super) fn root_of(&self, chain: &[Certificate], at: Time) -> Option<Certificate> {
        let has_signed = |root: &&Certificate| {
            chain.iter().any(|certificate| certificate.issuer == root.subject)
                && Self::new(vec![(*root).clone()], Vec::new())
                    .is_ok_and(|alone| alone.verify(chain, Role::Client, at).is_ok())
        };
        self.roots.iter().filter(has_signed).max_by_key(|root| root.not_after).cloned()
    }
}
