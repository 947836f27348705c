//! How connections between nodes are protected.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

use serde::de::{Error, Unexpected};
use serde::{Deserialize, Deserializer};

use super::units::NumberOrText;
use crate::types::NodeId;

/// Mutual TLS on every connection between nodes: [`Config::tls`](super::Config::tls).
///
/// Both ends show a certificate, and check that of the other end against the same CA. The node
/// reads the files again while it runs: to renew a certificate, replace the files.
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
    /// use a CA that signs certificates for this cluster only.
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
    /// A PEM file with the root CAs of clients, which `Handle::serve_clients` requires. They must
    /// be separate from the CAs in [`Tls::ca`], so that a client can neither join nor administer
    /// the cluster: a node refuses files in which they overlap. Default: none.
    pub client_ca: Option<PathBuf>,
}

impl Tls {
    /// TLS with these files, required on every connection.
    pub fn new(cert: impl Into<PathBuf>, key: impl Into<PathBuf>, ca: impl Into<PathBuf>) -> Self {
        Self { cert: cert.into(), key: key.into(), ca: ca.into(), ..Self::default() }
    }

    /// Whether a path is the content of a PEM file, given by mistake. It may be a key, so it is
    /// never shown.
    pub(crate) fn is_content(path: &Path) -> bool {
        /// The length in base64 of the shortest private key, an Ed25519 key.
        const SHORTEST_KEY: usize = 64;
        let text = path.to_string_lossy();
        // In base64, DER begins with an M, and PEM with LS0t.
        let is_base64 = (text.starts_with('M') || text.starts_with("LS0t"))
            && text.len() >= SHORTEST_KEY
            && text.chars().all(|c| c.is_ascii_alphanumeric() || "+/= \\".contains(c));
        is_base64 || text.contains("-----") || text.contains('\n')
    }
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { cert, key, ca, allow_plain, names, operators, client_ca } = self;
        let mut all = f.debug_struct("Tls");
        let client_ca = client_ca.as_ref().map(|path| ("client_ca", path));
        for (field, path) in [("cert", cert), ("key", key), ("ca", ca)].into_iter().chain(client_ca)
        {
            all.field(field, if Self::is_content(path) { &"<not a path>" } else { path });
        }
        all.field("allow_plain", allow_plain)
            .field("names", names)
            .field("operators", operators)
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

fn names<'de, D: Deserializer<'de>>(d: D) -> Result<BTreeMap<NodeId, String>, D::Error> {
    let names = BTreeMap::<NodeKey, String>::deserialize(d)?;
    Ok(names.into_iter().map(|(NodeKey(id), name)| (id, name)).collect())
}
