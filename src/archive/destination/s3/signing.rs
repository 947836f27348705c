//! Gives object_store the provider of TLS, with which it signs its requests.
//!
//! The features `ring` and `aws-lc-rs` do not turn on those of object_store instead, because Cargo
//! would then put object_store and its dependencies into the lock file of every program.

use object_store::client::{
    CryptoProvider, DigestAlgorithm, DigestContext, HmacContext, Signer, SigningAlgorithm,
};
use object_store::{Error, Result};
use tokio_rustls::rustls::Tls13CipherSuite;
use tokio_rustls::rustls::crypto::tls13::OkmBlock;

use crate::base::crypto::sha256_suite;

/// The block size of SHA-256. HMAC replaces a longer key by its hash (RFC 2104).
const BLOCK: usize = 64;

#[derive(Debug)]
pub(super) struct Signing;

impl CryptoProvider for Signing {
    fn digest(&self, algorithm: DigestAlgorithm) -> Result<Box<dyn DigestContext>> {
        let state = suite(&algorithm)?.common.hash_provider.start();
        Ok(Box::new(Digest { state, result: Vec::new() }))
    }

    fn hmac(&self, algorithm: DigestAlgorithm, secret: &[u8]) -> Result<Box<dyn HmacContext>> {
        let suite = suite(&algorithm)?;
        let key = if secret.len() > BLOCK {
            OkmBlock::new(suite.common.hash_provider.hash(secret).as_ref())
        } else {
            OkmBlock::new(secret)
        };
        Ok(Box::new(Hmac { suite, key, message: Vec::new(), result: Vec::new() }))
    }

    fn sign(&self, algorithm: SigningAlgorithm, _: &[u8]) -> Result<Box<dyn Signer>> {
        Err(unsupported(&algorithm))
    }
}

fn suite(algorithm: &DigestAlgorithm) -> Result<&'static Tls13CipherSuite> {
    let suite = sha256_suite().filter(|_| *algorithm == DigestAlgorithm::Sha256);
    suite.ok_or_else(|| unsupported(algorithm))
}

fn unsupported(algorithm: &dyn std::fmt::Debug) -> Error {
    Error::NotSupported { source: format!("a signature for S3 with {algorithm:?}").into() }
}

struct Digest {
    state: Box<dyn tokio_rustls::rustls::crypto::hash::Context>,
    result: Vec<u8>,
}

impl DigestContext for Digest {
    fn update(&mut self, data: &[u8]) {
        self.state.update(data);
    }

    fn finish(&mut self) -> Result<&[u8]> {
        self.result = self.state.fork_finish().as_ref().to_vec();
        Ok(&self.result)
    }
}

struct Hmac {
    suite: &'static Tls13CipherSuite,
    key: OkmBlock,
    message: Vec<u8>,
    result: Vec<u8>,
}

impl HmacContext for Hmac {
    fn update(&mut self, data: &[u8]) {
        self.message.extend(data);
    }

    fn finish(&mut self) -> Result<&[u8]> {
        let tag = self.suite.hkdf_provider.hmac_sign(&self.key, &self.message);
        self.result = tag.as_ref().to_vec();
        Ok(&self.result)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::protocol::released::assert_bytes;

    /// The example of FIPS 180-2.
    #[test]
    fn the_digest_is_sha_256() {
        let mut digest = Signing.digest(DigestAlgorithm::Sha256).unwrap();
        digest.update(b"a");
        digest.update(b"bc");
        let expected = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
        assert_bytes(digest.finish().unwrap(), expected);
    }

    /// The cases 1 and 6 of RFC 4231.
    #[test]
    fn the_hmac_is_right_for_short_and_long_keys() {
        for (key, message, expected) in [
            (
                &[0x0b; 20][..],
                "Hi There",
                "b0344c61d8db38535ca8afceaf0bf12b881dc200c9833da726e9376c2e32cff7",
            ),
            (
                &[0xaa; 131],
                "Test Using Larger Than Block-Size Key - Hash Key First",
                "60e431591ee0b67f0d8a26aacbf5b77f8e0bc6213728c5140546040f0ee37f54",
            ),
        ] {
            let mut hmac = Signing.hmac(DigestAlgorithm::Sha256, key).unwrap();
            message.as_bytes().chunks(3).for_each(|part| hmac.update(part));
            assert_bytes(hmac.finish().unwrap(), expected);
        }
    }
}
