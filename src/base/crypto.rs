//! The cryptography that the program has chosen by the features `ring` and `aws-lc-rs`.
//!
//! Every TLS configuration of the crate names this provider. The process-wide default of rustls
//! belongs to the program, and is neither read nor installed.

use std::sync::Arc;

use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::{CipherSuite, Tls13CipherSuite};

/// `aws-lc-rs` wins, because a program that names it often cannot turn the default feature off.
#[cfg(feature = "aws-lc-rs")]
pub(crate) fn provider() -> Arc<CryptoProvider> {
    Arc::new(tokio_rustls::rustls::crypto::aws_lc_rs::default_provider())
}

#[cfg(all(feature = "ring", not(feature = "aws-lc-rs")))]
#[allow(deprecated, reason = "rustls deprecates ring, and the program has chosen it")]
pub(crate) fn provider() -> Arc<CryptoProvider> {
    Arc::new(tokio_rustls::rustls::crypto::ring::default_provider())
}

#[cfg(not(any(feature = "ring", feature = "aws-lc-rs")))]
pub(crate) fn provider() -> Arc<CryptoProvider> {
    compile_error!(
        "raftline's features `tls`, `service` and `s3` need cryptography: add \"ring\" or \
         \"aws-lc-rs\" to the features of raftline in your Cargo.toml"
    )
}

/// The cipher suite through which rustls offers SHA-256, and HKDF and HMAC with it.
pub(crate) fn sha256_suite() -> Option<&'static Tls13CipherSuite> {
    let provider = provider();
    let mut suites = provider.cipher_suites.iter();
    suites.find(|suite| suite.suite() == CipherSuite::TLS13_AES_128_GCM_SHA256)?.tls13()
}
