//! Certificates for nodes on this machine.
#![expect(clippy::unwrap_used, reason = "tests")]

use std::path::{Path, PathBuf};

use raftline::Tls;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};

/// Writes a new CA to `dir`, with a certificate and key for `host` signed by it.
pub fn certificates(dir: &Path, host: &str) -> Tls {
    std::fs::create_dir_all(dir).unwrap();
    let mut params = CertificateParams::new(Vec::new()).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let ca = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
    let key = KeyPair::generate().unwrap();
    let node = CertificateParams::new(vec![host.to_owned()]).unwrap();
    let node = node.signed_by(&key, &ca).unwrap();
    let write = |name: &str, pem: String| -> PathBuf {
        let path = dir.join(name);
        std::fs::write(&path, pem).unwrap();
        path
    };
    Tls::new(
        write("cert.pem", node.pem()),
        write("key.pem", key.serialize_pem()),
        write("ca.pem", ca.pem()),
    )
}
