//! How connections between nodes are protected.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

use serde::de::{Error, Unexpected};
use serde::{Deserialize, Deserializer};

use super::secret::Secret;
use super::units::NumberOrText;
use crate::types::NodeId;

/// Mutual TLS on every connection between nodes: [`Config::tls`](super::Config::tls).
///
/// Two ends connect if they share a [`Secret`], or else if each trusts the CA of the other's
/// certificate. Set a secret, or `cert`, `key` and `ca`, or both. The node reads the files again
/// while it runs: to rotate the secret or renew a certificate, replace them.
///
/// # Certificates
///
/// The certificate of a node needs:
///
/// - X.509 version 3, `CA:FALSE` or no basic constraints, and a `subjectAltName`. The common name
///   does not count.
/// - Both `serverAuth` and `clientAuth`, if it or an intermediate one has an extended key usage.
///   That of an operator needs only `clientAuth`.
/// - A path to a certificate in the node's own `ca`, which may be a root or an intermediate one.
/// - A supported algorithm.
///
/// Otherwise `Raft::new` returns `Error::Config`. With wrong dates or the wrong host, the node
/// starts and reports that in its health, and its peers refuse it.
///
/// A wildcard stands for one label and needs at least two after it: `*.kv.svc` works, and `*.kv`
/// does not. An address may end in a dot; the name in the certificate has none.
///
/// Health warns in the last fifth of the lifetime of a certificate, an intermediate one or their
/// CA, at most 30 days ahead. After a renewal, open connections keep the old certificate, and are
/// replaced in its last seconds. A connection ends within a second after the certificate of either
/// end has expired, or no longer verifies against `ca`. If both ends have valid certificates by
/// then, they connect again at once. A leader that the others refuse is replaced.
///
/// # Algorithms and file formats
///
/// The table holds for the feature `ring`. With `aws-lc-rs`, P-521 is supported too.
///
/// | | supported | not supported |
/// | --- | --- | --- |
/// | key of a node | ECDSA on P-256 or P-384, Ed25519, RSA of 2048 to 4096 bits | P-521, secp256k1, Ed448, DSA |
/// | key of a CA | the same, and RSA up to 8192 bits | the same |
/// | signature | ECDSA with SHA-256 or SHA-384; Ed25519; RSA PKCS#1 or PSS with SHA-256, SHA-384 or SHA-512 | SHA-1; ECDSA with SHA-512 |
/// | key format | PKCS#8, PKCS#1, SEC1 | encrypted keys, OpenSSH |
///
/// A file may have up to 4 MiB, and `cert` up to 32 certificates in any order. Key and certificates
/// may share a file, which is in UTF-8, or in UTF-16 with a byte order mark. CRLF, indentation,
/// other text, and missing or escaped line breaks do no harm, and lines that begin with `#` are
/// ignored. DER, PKCS#12, PKCS#7, `TRUSTED CERTIFICATE` and a whole file in base64 are refused,
/// with the command that converts them. So is a damaged block, with its number.
#[derive(Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Tls {
    /// A PEM file with the certificate of this node, followed by any intermediate certificates.
    pub cert: PathBuf,
    /// A PEM file with its private key.
    pub key: PathBuf,
    /// A PEM file with the certificate of the CA. A node can join the cluster with any certificate
    /// that this CA has signed for the node's host, unless [`Tls::operators`] lists its name. So
    /// use a CA that signs certificates for this cluster only. The file may also hold the CA's
    /// [revocation list](crate::manual::tls#revoke-a-certificate).
    pub ca: PathBuf,
    /// Whether this node also accepts connections without TLS, and makes one where the other node
    /// speaks no TLS. Default false. True is for the change of a running cluster from plain
    /// connections to TLS: restart every node with true, then every node with false.
    pub allow_plain: bool,
    /// The name in the certificate of a node, by node id. A node that is listed here must show a
    /// certificate with this name, in both directions, and no other node may. A node that is not
    /// listed must show one for the host of its address. Default: none is listed.
    #[serde(deserialize_with = "names")]
    pub names: BTreeMap<NodeId, String>,
    /// Names in the certificates of people and programs that may send requests and administer the
    /// cluster, but may not join it. Default: none.
    pub operators: Vec<String>,
    /// A PEM file with the CAs of clients, which `Handle::serve_clients` requires unless the node
    /// has a secret. Default: none.
    ///
    /// So that a client can neither join nor administer the cluster, each must be a self-signed
    /// root that neither shares its key with a CA in [`Tls::ca`], nor has issued one. Otherwise
    /// `Raft::new` returns `Error::Config`, and a running node keeps its old CAs and reports that
    /// in its health. A node can compare only its own files.
    pub client_ca: Option<PathBuf>,
    /// The secret of the cluster or, for a `Client`, of that client. Default: none.
    pub secret: Option<Secret>,
    /// A file with the secret, in place of [`Tls::secret`]. Default: none.
    pub secret_file: Option<PathBuf>,
}

impl Tls {
    /// TLS from this secret, required on every connection. A rotation needs restarts.
    pub fn from_secret(secret: Secret) -> Self {
        Self { secret: Some(secret), ..Self::default() }
    }

    /// TLS from the secret in this file, required on every connection. The node follows changes of
    /// the file, so a rotation needs no restart.
    pub fn from_secret_file(path: impl Into<PathBuf>) -> Self {
        Self { secret_file: Some(path.into()), ..Self::default() }
    }

    /// TLS with these files, required on every connection.
    pub fn new(cert: impl Into<PathBuf>, key: impl Into<PathBuf>, ca: impl Into<PathBuf>) -> Self {
        Self { cert: cert.into(), key: key.into(), ca: ca.into(), ..Self::default() }
    }

    #[cfg(any(feature = "tls", feature = "client"))]
    pub(crate) fn has_secret(&self) -> bool {
        self.secret.is_some() || self.secret_file.is_some()
    }

    /// Whether `cert`, `key` and `ca` are needed. Every setting about certificates counts, so that
    /// none is ignored in silence.
    #[cfg(feature = "tls")]
    pub(crate) fn has_certificates(&self) -> bool {
        !self.has_secret()
            || [&self.cert, &self.key, &self.ca].iter().any(|path| !path.as_os_str().is_empty())
            || self.client_ca.is_some()
            || !self.names.is_empty()
            || !self.operators.is_empty()
    }

    /// Whether a path is a secret or the content of a PEM file, given by mistake. It is never
    /// shown.
    pub(crate) fn is_content(path: &Path) -> bool {
        /// The length in base64 of the shortest private key, an Ed25519 key.
        const SHORTEST_KEY: usize = 64;
        let text = path.to_string_lossy();
        // In base64, DER begins with an M, and PEM with LS0t.
        let is_base64 = (text.starts_with('M') || text.starts_with("LS0t"))
            && text.len() >= SHORTEST_KEY
            && text.chars().all(|c| c.is_ascii_alphanumeric() || "+/= \\".contains(c));
        is_base64 || text.contains("-----") || text.contains('\n') || Secret::occurs_in(&text)
    }
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { cert, key, ca, allow_plain, names, operators, client_ca, secret, secret_file } =
            self;
        let mut all = f.debug_struct("Tls");
        let client_ca = client_ca.as_ref().map(|path| ("client_ca", path));
        let secret_file = secret_file.as_ref().map(|path| ("secret_file", path));
        let required = [("cert", cert), ("key", key), ("ca", ca)];
        for (field, path) in required.into_iter().chain(client_ca).chain(secret_file) {
            all.field(field, if Self::is_content(path) { &"<not a path>" } else { path });
        }
        all.field("allow_plain", allow_plain)
            .field("names", names)
            .field("operators", operators)
            .field("secret", secret)
            .finish()
    }
}

/// A node id as the key of a map. It may be given as text, because many configuration formats allow
/// only string keys.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct NodeKey(NodeId);

impl<'de> Deserialize<'de> for NodeKey {
    fn deserialize<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        let expected = "a node id such as 1";
        match NumberOrText::read(d, expected)? {
            NumberOrText::Number(id) => Ok(Self(id)),
            NumberOrText::Text(text) => {
                let no_number = |_| D::Error::invalid_value(Unexpected::Str(&text), &expected);
                text.trim().parse().map(Self).map_err(no_number)
            }
        }
    }
}

/// Deserializes `Tls::names`, whose keys may be numbers or text.
fn names<'de, D: Deserializer<'de>>(d: D) -> Result<BTreeMap<NodeId, String>, D::Error> {
    let names = BTreeMap::<NodeKey, String>::deserialize(d)?;
    Ok(names.into_iter().map(|(NodeKey(id), name)| (id, name)).collect())
}
