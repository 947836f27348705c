//! Reads the files of `Config::tls`, and decides which of their contents a running node
//! takes.
//!
//! `Files` holds the bytes of one read. `Requirements::load` parses them into a `Loaded`, which has
//! the node's *identity*, its certificate chain and key, and its *trust*, the CAs. When the files
//! change, `Requirements::renew` tries the new identity with the new CAs, then the new CAs alone,
//! and then the new identity alone. It takes the first combination with which peers would accept
//! this node.
//!
//! Invariants:
//! - a renewal never replaces a working certificate or CA file by one with which peers would refuse
//!   this node;
//! - a bad certificate does not hold back a good CA file, and a bad CA file does not hold back a
//!   good certificate;
//! - the CAs of members and those of clients never overlap (R39);
//! - no error quotes a file, or a path that is itself a key.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::sync::Arc;

use tokio_rustls::rustls::client::{Resumption, WebPkiServerVerifier};
use tokio_rustls::rustls::server::NoServerSessionStorage;
use tokio_rustls::rustls::server::danger::ClientCertVerifier;
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::rustls::{
    ClientConfig, DEFAULT_VERSIONS, Error, ServerConfig, SupportedProtocolVersion,
};

use super::chain::{Role, Trust};
use super::messages::ALGORITHMS;
use super::names;
use super::own::{self, Validity};
use super::pem::Pem;
use super::x509::{Certificate, Names, Time};
use crate::base::crypto::provider;
use crate::config::{Secret, Tls};
use crate::storage::vfs::is_out_of_files;
use crate::types::NodeId;

/// The protocol that both ends agree on: HTTP/2.
const ALPN: &[u8] = b"h2";
/// A larger file is refused, in bytes. The CA bundles of operating systems are below 1 MiB.
const MAX_FILE: u64 = 4 << 20;
/// A file `cert` with more certificates is refused.
const MAX_CHAIN: usize = 32;

/// The roles of the listener for clients, which never connects. It accepts the certificates of
/// `client_ca` instead of those of `ca`.
pub(super) const CLIENT_PORT: &[Role] = &[Role::Server];

/// The bytes of each file, or why it cannot be read. Not `Debug`: it holds the key.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Files {
    cert: Result<Vec<u8>, String>,
    key: Result<Vec<u8>, String>,
    ca: Result<Vec<u8>, String>,
    client_ca: Option<Result<Vec<u8>, String>>,
    secret: Option<Result<Vec<u8>, String>>,
    /// A read failed for lack of file descriptors, so the files themselves may be fine.
    pub(super) out_of_files: bool,
}

impl Files {
    pub(super) fn read(tls: &Tls) -> Self {
        Self::read_with(tls, |path| {
            let mut bytes = Vec::new();
            File::open(path)?.take(MAX_FILE + 1).read_to_end(&mut bytes)?;
            Ok(bytes)
        })
    }

    pub(super) fn read_with(tls: &Tls, read: impl Fn(&Path) -> io::Result<Vec<u8>>) -> Self {
        let mut out_of_files = false;
        // If a path cannot be read, it may be a secret or a key by mistake. The arms that detect
        // this come before the one that quotes the path.
        let mut read_one = |field: &str, path: &Path| match (read(path), path.display()) {
            _ if path.as_os_str().is_empty() => Err(format!(
                "{field} is missing: TLS needs three files: cert, key and ca. A secret can replace \
                 them, unless names, operators or client_ca is set"
            )),
            (Ok(bytes), _) if bytes.len() as u64 <= MAX_FILE => Ok(bytes),
            (Ok(_), path) => Err(format!(
                "{path}: the file is larger than {} MiB; correct the path in Config::tls",
                MAX_FILE >> 20
            )),
            _ if Secret::occurs_in(&path.to_string_lossy()) => {
                Err(format!("{field} is a secret, not a path: give it as `secret` in Config::tls"))
            }
            _ if Tls::is_content(path) => Err(format!(
                "{field} is the content of a PEM file: write it to a file, and give the path in \
                 Config::tls"
            )),
            (Err(e), path) => {
                out_of_files |= is_out_of_files(&e);
                let remedy = match e.kind() {
                    _ if is_out_of_files(&e) => "raise the limit of open files",
                    io::ErrorKind::PermissionDenied => {
                        "check the owner and the permissions of the file: the user that runs this \
                         program must be able to read it"
                    }
                    _ => "correct the path in Config::tls",
                };
                Err(format!("{path}: {e}; {remedy}"))
            }
        };

        let cert = read_one("cert", &tls.cert);
        let key = read_one("key", &tls.key);
        let ca = read_one("ca", &tls.ca);
        let client_ca = tls.client_ca.as_ref().map(|path| read_one("client_ca", path));
        let secret = tls.secret_file.as_ref().map(|path| read_one("secret_file", path));
        Self { cert, key, ca, client_ca, secret, out_of_files }
    }

    /// The secret from the file or from the settings, if any.
    pub(super) fn secret(&self, tls: &Tls) -> Result<Option<Secret>, String> {
        let Some((path, bytes)) = tls.secret_file.as_ref().zip(self.secret.as_ref()) else {
            return Ok(tls.secret.clone());
        };
        if tls.secret.is_some() {
            return Err("both secret and secret_file are set: remove one".to_owned());
        }
        Secret::parse(bytes.as_ref()?).map(Some).map_err(|e| format!("{}: {e}", path.display()))
    }

    /// Parses the files `cert` and `key`, and checks that they belong together.
    pub(super) fn identity(&self, tls: &Tls) -> Result<Arc<Identity>, String> {
        let cert = tls.cert.display();
        let key = tls.key.display();
        let mut chain = certificates(&tls.cert, &parse(&tls.cert, &self.cert)?)?;
        if chain.len() > MAX_CHAIN {
            return Err(format!(
                "{cert}: holds more than {MAX_CHAIN} certificates; keep only the node's \
                 certificate and its intermediate certificates"
            ));
        }

        let private = parse(&tls.key, &self.key)?.key().map_err(|e| format!("{key}: {e}"))?;
        let private = provider().key_provider.load_private_key(private).map_err(|_| {
            format!("{key}: the private key is damaged or of an unsupported kind: {ALGORITHMS}")
        })?;

        // TLS wants the certificate of the key first, and takes the others in any order. `false`
        // sorts first, so the order is: those of the key, and among them one that is no CA.
        let public = private.public_key();
        let is_own = |c: &Certificate| public.as_deref() == Some(c.public_key.as_slice());
        chain.sort_by_key(|certificate| (!is_own(certificate), certificate.is_ca));
        let Some(leaf) = chain.first().filter(|leaf| is_own(leaf)) else {
            return Err(format!(
                "the certificate {cert} and the key {key} cannot be used together: the certificate \
                 was issued for another key; replace both"
            ));
        };
        if !leaf.has_extensions {
            return Err(format!(
                "the certificate {cert} is of X.509 version 1, so it has no subjectAltName: issue it \
                 again with that extension (`openssl x509 -req -extfile`)"
            ));
        }

        let names = leaf.names.clone();
        let ders = chain.iter().map(|certificate| certificate.der.clone()).collect();
        Ok(Arc::new(Identity { chain, names, key: Arc::new(CertifiedKey::new(ders, private)) }))
    }

    /// Parses the files `ca` and `client_ca`, and checks that their CAs do not overlap.
    fn trust(&self, tls: &Tls, roles: &[Role]) -> Result<Arc<Trust>, String> {
        let load = |path: &Path, bytes| {
            let pem = parse(path, bytes)?;
            Trust::new(certificates(path, &pem)?, pem.revocation_lists())
                .map_err(|e| format!("{}: {e}", path.display()))
        };
        let members = load(&tls.ca, &self.ca)?;
        let Some((path, bytes)) = tls.client_ca.as_ref().zip(self.client_ca.as_ref()) else {
            return Ok(Arc::new(members));
        };

        let clients = load(path, bytes)?;
        if let Some((subject, reason)) = overlap(&members.roots, &clients.roots) {
            return Err(format!(
                "the CA {subject:?} in {} (client_ca) {reason}, so clients might be able to join \
                 or administer the cluster: give clients a root CA of their own, and keep it out \
                 of {} (ca)",
                path.display(),
                tls.ca.display()
            ));
        }
        Ok(Arc::new(if roles == CLIENT_PORT { members.accepting(clients) } else { members }))
    }
}

/// Finds a CA of clients whose certificates might verify as those of members. Returns its subject
/// and the reason.
fn overlap<'a>(
    members: &[Certificate],
    clients: &'a [Certificate],
) -> Option<(&'a str, &'static str)> {
    let is_root = |ca: &Certificate| ca.issuer == ca.subject;
    clients.iter().find_map(|ca| {
        let reason = if members.iter().any(|other| other.public_key == ca.public_key) {
            "is also a CA of the members"
        } else if !is_root(ca) {
            // Its issuers are not in the file, and one of them may be a CA of the members.
            "is not a self-signed root"
        } else if members.iter().any(|other| !is_root(other) && other.issuer == ca.subject) {
            "has issued a CA of the members"
        } else {
            return None;
        };
        Some((ca.subject.as_str(), reason))
    })
}

fn parse(path: &Path, bytes: &Result<Vec<u8>, String>) -> Result<Pem, String> {
    Pem::parse(bytes.as_ref()?).map_err(|e| format!("{}: {e}", path.display()))
}

fn certificates(path: &Path, pem: &Pem) -> Result<Vec<Certificate>, String> {
    let path = path.display();
    let all = pem.certificates().map_err(|e| format!("{path}: {e}"))?;
    let damaged =
        |number| format!("{path}: certificate {number} is not valid X.509; copy it again");
    let one = |(der, number): (_, usize)| Certificate::parse(der).ok_or_else(|| damaged(number));
    all.iter().zip(1..).map(one).collect()
}

/// The certificate chain of this node, with its key.
pub(super) struct Identity {
    /// The certificate of the node comes first.
    pub(super) chain: Vec<Certificate>,
    pub(super) names: Names,
    pub(super) key: Arc<CertifiedKey>,
}

/// An identity and the trusted CAs, ready for use.
pub(super) struct Loaded {
    /// The file contents that were loaded. `None` if `identity` and `trust` come from different
    /// reads, after a partial reload.
    source: Option<Files>,
    pub(super) identity: Arc<Identity>,
    pub(super) trust: Arc<Trust>,
    pub(super) server: Arc<ServerConfig>,
    pub(super) client: Arc<ClientConfig>,
    /// An error if the identity is not valid for a node. A program that only sends requests can
    /// still use it.
    pub(super) validity: Result<Validity, String>,
}

/// What the files are checked against.
pub(super) struct Requirements<'a> {
    pub(super) tls: &'a Tls,
    pub(super) roles: &'a [Role],
    /// Id and address of this node, once they are known.
    pub(super) member: Option<(NodeId, &'a str)>,
    pub(super) now: Time,
}

impl Requirements<'_> {
    /// Parses the files.
    ///
    /// # Errors
    /// The file, what is wrong with it, and what to do.
    pub(super) fn load(&self, files: &Files) -> Result<Loaded, String> {
        let loaded = self.combine(files.identity(self.tls)?, files.trust(self.tls, self.roles)?)?;
        Ok(Loaded { source: Some(files.clone()), ..loaded })
    }

    /// Applies as much of the new files as is valid. Returns what to use from now on, unless
    /// nothing changes, and the reason if some of the files are not used.
    pub(super) fn renew(
        &self,
        files: &Files,
        current: &Loaded,
    ) -> (Option<Loaded>, Option<String>) {
        if current.source.as_ref() == Some(files) {
            return (None, None);
        }

        // The new certificate must have the node's name only if the current one is free of faults.
        // If that lacks the name too, for example, this is no reason to reject the new one.
        let member = self.member.filter(|_| self.fault(current).is_none());
        let required = Requirements { member, ..*self };
        let working = |loaded: Loaded| required.fault(&loaded).map_or(Ok(loaded), Err);
        let reason = match self.load(files).and_then(working) {
            Ok(loaded) => return (Some(loaded), None),
            Err(reason) => reason,
        };

        let mixed = |identity, trust| self.combine(identity, trust).and_then(working).ok();
        // The new files cannot be used together. Try the new CA file alone first, because removing
        // a CA from it revokes certificates.
        let trust = files.trust(self.tls, self.roles).ok();
        let is_current = trust.as_ref().is_some_and(|trust| trust.has_roots_of(&current.trust));
        let identity = files.identity(self.tls).ok();
        let identity = identity.filter(|identity| identity.chain != current.identity.chain);
        let with_new_ca =
            trust.filter(|_| !is_current).and_then(|t| mixed(current.identity.clone(), t));

        let kept = if is_current || with_new_ca.is_some() {
            "the old certificate stays in use"
        } else {
            "the old CAs stay trusted"
        };
        let loaded = with_new_ca.or_else(|| mixed(identity?, current.trust.clone()));
        let reload_error = format!("the new files of Config::tls cannot be used, {kept}: {reason}");
        (loaded, Some(reload_error))
    }

    /// Why peers with the same CAs refuse this node now. None: they accept it.
    pub(super) fn fault(&self, loaded: &Loaded) -> Option<String> {
        let validity = match &loaded.validity {
            Ok(validity) => validity,
            Err(reason) => return Some(reason.clone()),
        };
        validity.fault(self.tls, self.now).or_else(|| {
            let (node, addr) = self.member?;
            let reason = names::check_member(self.tls, &loaded.identity.names, node, addr).err()?;
            let cert = self.tls.cert.display();
            Some(format!("other nodes refuse the certificate {cert}: {reason}"))
        })
    }

    fn combine(&self, identity: Arc<Identity>, trust: Arc<Trust>) -> Result<Loaded, String> {
        let (server, client) = configs(
            identity.key.clone(),
            trust.servers.clone(),
            trust.clients.clone(),
            DEFAULT_VERSIONS,
        )
        .map_err(|e| format!("TLS cannot be set up: {e}"))?;
        Ok(Loaded {
            source: None,
            validity: own::verify(self.tls, &identity.chain, &trust, self.roles, self.now),
            identity,
            trust,
            server: Arc::new(server),
            client: Arc::new(client),
        })
    }
}

/// Builds the rustls settings of both ends. `servers` and `clients` verify the other end.
pub(super) fn configs(
    key: Arc<CertifiedKey>,
    servers: Arc<WebPkiServerVerifier>,
    clients: Arc<dyn ClientCertVerifier>,
    versions: &[&'static SupportedProtocolVersion],
) -> Result<(ServerConfig, ClientConfig), Error> {
    let key = Arc::new(SingleCertAndKey::from(key));
    let mut server = ServerConfig::builder_with_provider(provider())
        .with_protocol_versions(versions)?
        .with_client_cert_verifier(clients)
        .with_cert_resolver(key.clone());
    server.alpn_protocols = vec![ALPN.to_vec()];
    // A resumed session would not present its certificate again, which may have expired.
    server.session_storage = Arc::new(NoServerSessionStorage {});
    server.send_tls13_tickets = 0;

    let mut client = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(versions)?
        .with_webpki_verifier(servers)
        .with_client_cert_resolver(key);
    client.alpn_protocols = vec![ALPN.to_vec()];
    client.resumption = Resumption::disabled();
    Ok((server, client))
}
