//! Derives keys and certificates from a secret. It never verifies anything: rustls does.
//!
//! With a shared secret, a cluster needs no certificate files. Every node derives the same three
//! Ed25519 keys from it: a CA for nodes, a CA for clients, and the key of the certificate that all
//! nodes present. The secret of a client holds its name, a random key, the public key of the nodes'
//! CA, and a signature by the clients' CA, from which the client rebuilds its certificate.
//!
//! Invariants:
//! - the bytes never change, because nodes of all releases must agree on them, and the secret of a
//!   client holds only the signature of its certificate;
//! - nodes and clients have separate CAs, and a client has the private key of neither (R67);
//! - a certificate is valid from 1970 to 9999, so clocks do not matter.

use std::sync::Arc;

use tokio_rustls::rustls::pki_types::{PrivateKeyDer, TrustAnchor};
use tokio_rustls::rustls::sign::{CertifiedKey, SigningKey};
use tokio_rustls::rustls::{Error, RootCertStore, SignatureScheme};

use crate::base::crypto::{provider, sha256_suite};
use crate::config::{Credential, Secret};

/// The name in the certificate of every node. It cannot be that of a host (RFC 2606).
pub(super) const NODE_NAME: &str = "node.raftline.invalid";

// The labels of HKDF.
const SALT: &[u8] = b"raftline secret 1";
const NODE_CA: &[u8] = b"node ca";
const CLIENT_CA: &[u8] = b"client ca";
const NODE: &[u8] = b"node";

// The tags of DER, and those of RFC 5280, section 4.
const INTEGER: u8 = 0x02;
const BIT_STRING: u8 = 0x03;
const OCTET_STRING: u8 = 0x04;
const UTF8_STRING: u8 = 0x0c;
const UTC_TIME: u8 = 0x17;
const GENERALIZED_TIME: u8 = 0x18;
const SEQUENCE: u8 = 0x30;
const SET: u8 = 0x31;
const DNS_NAME: u8 = 0x82;
const VERSION: u8 = 0xa0;
const EXTENSIONS: u8 = 0xa3;

// Encoded object identifiers.
const COMMON_NAME: &[u8] = &[6, 3, 0x55, 4, 3];
const ALTERNATIVE_NAMES: &[u8] = &[6, 3, 0x55, 29, 17];
const EXTENDED_KEY_USAGE: &[u8] = &[6, 3, 0x55, 29, 37];
const CLIENT_AUTH: &[u8] = &[6, 8, 0x2b, 6, 1, 5, 5, 7, 3, 2];
/// The encoded algorithm identifier (RFC 8410).
const ED25519: &[u8] = &[SEQUENCE, 5, 6, 3, 0x2b, 101, 112];

/// What the holder of one secret presents and trusts.
pub(super) struct Derived {
    /// The common name of both CAs. It is public, and identifies the secret of the cluster.
    pub(super) issuer: String,
    pub(super) key: Arc<CertifiedKey>,
    pub(super) node_ca: Arc<RootCertStore>,
    /// `None` for a client.
    pub(super) client_ca: Option<Arc<RootCertStore>>,
}

impl Derived {
    pub(super) fn new(credential: &Credential) -> Result<Self, Error> {
        match credential {
            Credential::Cluster(secret) => {
                let node_ca = KeyPair::derive(secret, NODE_CA)?;
                let client_ca = KeyPair::derive(secret, CLIENT_CA)?;
                let own = KeyPair::derive(secret, NODE)?;
                let issuer = issuer(&node_ca.public);
                let body = node_body(&issuer, &own);
                Ok(Self {
                    key: own.certified(&body, &node_ca.sign(&body)?),
                    node_ca: root(&issuer, &node_ca.public),
                    client_ca: Some(root(&issuer, &client_ca.public)),
                    issuer,
                })
            }
            Credential::Client { name, private_key, node_ca, signature } => {
                let own = KeyPair::new(private_key)?;
                let issuer = issuer(node_ca);
                Ok(Self {
                    key: own.certified(&client_body(&issuer, name, &own), signature),
                    node_ca: root(&issuer, node_ca),
                    client_ca: None,
                    issuer,
                })
            }
        }
    }
}

impl Secret {
    /// Issues the secret of a client, which can neither join nor administer the cluster. The
    /// program on the node sees `name` as the common name of the caller.
    ///
    /// Of several secrets, the last one issues it. It is valid as long as the nodes have that one.
    ///
    /// # Errors
    /// `Config` if this is the secret of a client, or if the name is not 1 to 64 ASCII letters,
    /// digits and `-_.@`.
    pub fn for_client(&self, name: &str) -> crate::error::Result<Self> {
        let Some(Credential::Cluster(secret)) = self.0.last() else {
            return Err(Self::error("only the secret of the cluster can issue one for a client"));
        };
        if !Self::is_name(name) {
            return Err(Self::error("a client's name has 1 to 64 ASCII letters, digits and -_.@"));
        }
        let issued = issue(secret, name, Self::random_key()?);
        Ok(Self(vec![issued.map_err(|e| Self::error(&e.to_string()))?]))
    }
}

/// Signs the certificate of a client with the CA of clients, which only the cluster's secret yields.
fn issue(secret: &[u8; 32], name: &str, private_key: [u8; 32]) -> Result<Credential, Error> {
    let node_ca = KeyPair::derive(secret, NODE_CA)?.public;
    let body = client_body(&issuer(&node_ca), name, &KeyPair::new(&private_key)?);
    let signature = KeyPair::derive(secret, CLIENT_CA)?.sign(&body)?;
    Ok(Credential::Client { name: name.to_owned(), private_key, node_ca, signature })
}

/// An Ed25519 key.
struct KeyPair {
    private: Arc<dyn SigningKey>,
    public: [u8; 32],
}

impl KeyPair {
    fn new(private_key: &[u8]) -> Result<Self, Error> {
        let wrapped = der(OCTET_STRING, &[&der(OCTET_STRING, &[private_key])]);
        let pkcs8 = der(SEQUENCE, &[&der(INTEGER, &[&[0]]), ED25519, &wrapped]);
        let private =
            provider().key_provider.load_private_key(PrivateKeyDer::Pkcs8(pkcs8.into()))?;
        let public = private.public_key().and_then(|info| info.last_chunk::<32>().copied());
        Ok(Self { private, public: public.ok_or_else(unsupported)? })
    }

    /// Derives the key with this label from the secret.
    fn derive(secret: &[u8; 32], label: &[u8]) -> Result<Self, Error> {
        let hkdf = sha256_suite().ok_or_else(unsupported)?.hkdf_provider;
        Self::new(hkdf.extract_from_secret(Some(SALT), secret).expand_block(&[label]).as_ref())
    }

    fn sign(&self, body: &[u8]) -> Result<[u8; 64], Error> {
        let signer = self.private.choose_scheme(&[SignatureScheme::ED25519]);
        signer.ok_or_else(unsupported)?.sign(body)?.try_into().map_err(|_| unsupported())
    }

    /// Joins the signed part of a certificate and its signature, and pairs the result with this
    /// key.
    fn certified(&self, body: &[u8], signature: &[u8; 64]) -> Arc<CertifiedKey> {
        let certificate = der(SEQUENCE, &[body, ED25519, &bits(signature)]);
        Arc::new(CertifiedKey::new(vec![certificate.into()], self.private.clone()))
    }
}

fn unsupported() -> Error {
    Error::General("the crypto provider lacks Ed25519 or HKDF-SHA256".to_owned())
}

/// The name of both CAs of a secret, made from the public key of the nodes' CA.
fn issuer(node_ca: &[u8; 32]) -> String {
    let mut name = "raftline ".to_owned();
    name.extend(node_ca.iter().take(16).map(|byte| format!("{byte:02x}")));
    name
}

fn root(name: &str, public_key: &[u8; 32]) -> Arc<RootCertStore> {
    let anchor = TrustAnchor {
        subject: common_name(name).into(),
        subject_public_key_info: key_info(public_key).into(),
        name_constraints: None,
    };
    Arc::new(RootCertStore { roots: vec![anchor] })
}

fn node_body(issuer: &str, key: &KeyPair) -> Vec<u8> {
    let name = der(DNS_NAME, &[NODE_NAME.as_bytes()]);
    body(issuer, NODE_NAME, key, &extension(ALTERNATIVE_NAMES, &name))
}

fn client_body(issuer: &str, name: &str, key: &KeyPair) -> Vec<u8> {
    body(issuer, name, key, &extension(EXTENDED_KEY_USAGE, CLIENT_AUTH))
}

/// The signed part of a certificate. It has no basic constraints, so it cannot act as a CA.
fn body(issuer: &str, subject: &str, key: &KeyPair, extension: &[u8]) -> Vec<u8> {
    let version_3 = der(VERSION, &[&der(INTEGER, &[&[2]])]);
    let serial = der(INTEGER, &[&[1]]);
    let issuer = der(SEQUENCE, &[&common_name(issuer)]);
    let not_before = der(UTC_TIME, &[b"700101000000Z"]);
    let not_after = der(GENERALIZED_TIME, &[b"99991231235959Z"]);
    let validity = der(SEQUENCE, &[&not_before, &not_after]);
    let subject = der(SEQUENCE, &[&common_name(subject)]);
    let key = der(SEQUENCE, &[&key_info(&key.public)]);
    let extensions = der(EXTENSIONS, &[&der(SEQUENCE, &[extension])]);
    der(SEQUENCE, &[&version_3, &serial, ED25519, &issuer, &validity, &subject, &key, &extensions])
}

/// An extension whose value is a list of one item.
fn extension(id: &[u8], item: &[u8]) -> Vec<u8> {
    der(SEQUENCE, &[id, &der(OCTET_STRING, &[&der(SEQUENCE, &[item])])])
}

/// The contents of a distinguished name.
pub(super) fn common_name(name: &str) -> Vec<u8> {
    der(SET, &[&der(SEQUENCE, &[COMMON_NAME, &der(UTF8_STRING, &[name.as_bytes()])])])
}

/// The contents of a `SubjectPublicKeyInfo`.
fn key_info(public_key: &[u8; 32]) -> Vec<u8> {
    [ED25519, bits(public_key).as_slice()].concat()
}

/// Encodes a bit string. Its first byte is the number of unused bits.
fn bits(bytes: &[u8]) -> Vec<u8> {
    der(BIT_STRING, &[&[0], bytes])
}

/// Encodes one value. Names are bounded, so its length fits into two bytes.
fn der(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let contents = parts.concat();
    let [.., high, low] = contents.len().to_be_bytes();
    let header = match contents.len() {
        0..0x80 => vec![tag, low],
        0x80..0x100 => vec![tag, 0x81, low],
        _ => vec![tag, 0x82, high, low],
    };
    [header, contents].concat()
}
