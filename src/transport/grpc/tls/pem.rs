//! Reads certificates and keys from PEM, in the forms that tools and editors write.
//!
//! Invariants:
//! - no error quotes the input, which may be a private key;
//! - a certificate is returned or the file is refused, unless its lines are commented out with `#`.

use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{
    CertificateDer, CertificateRevocationListDer, PrivateKeyDer,
};

use crate::config::ascii;

const DASHES: &str = "-----";
const BEGIN: &str = "-----BEGIN";
const END: &str = "-----END";
/// `-----BEGIN` in base64.
const BEGIN_IN_BASE64: &str = "LS0tLS1CRUdJT";

/// The blocks of one file.
pub(super) struct Pem {
    blocks: Vec<Block>,
    /// What the file holds instead of PEM blocks, if it has none, for the error message.
    instead: &'static str,
}

/// Label and base64, both without white space.
struct Block {
    label: String,
    body: String,
}

impl Pem {
    /// # Errors
    /// A block has no beginning or no end, or is in another encoding.
    pub(super) fn parse(bytes: &[u8]) -> Result<Self, String> {
        let text = compact(ascii::decode(bytes, BEGIN)?);
        let mut blocks = Vec::new();
        let mut rest = text.as_str();
        loop {
            let number = blocks.len() + 1;
            let incomplete = |line: &str| {
                format!(
                    "PEM block {number} has no {line} line: the file is truncated or damaged; copy it again"
                )
            };

            let next = rest.split_once(BEGIN);
            if next.map_or(rest, |(before, _)| before).contains(END) {
                return Err(incomplete("valid BEGIN"));
            }
            let Some((_, block)) = next else { break };

            let (label, block) = block.split_once(DASHES).ok_or_else(|| incomplete("END"))?;
            let ended = block.split_once(&format!("{END}{label}{DASHES}"));
            let ended = ended.filter(|(body, _)| !body.contains(BEGIN));
            let (body, after) = ended.ok_or_else(|| incomplete("END"))?;
            blocks.push(Block { label: label.to_owned(), body: body.to_owned() });
            rest = after;
        }
        Ok(Self { blocks, instead: other_format(bytes, &text) })
    }

    /// All certificates, in the order of the file; at least one.
    ///
    /// # Errors
    /// What the file holds instead, and how to convert it.
    pub(super) fn certificates(&self) -> Result<Vec<CertificateDer<'static>>, String> {
        let mut all = Vec::new();
        for (block, number) in self.blocks.iter().zip(1..) {
            let (format, command) = match block.label.as_str() {
                "CERTIFICATE" | "X509CERTIFICATE" => {
                    all.push(block.decode("CERTIFICATE", number)?);
                    continue;
                }
                // Its trust settings may forbid the use, so they cannot be ignored.
                "TRUSTEDCERTIFICATE" => ("a TRUSTED CERTIFICATE of OpenSSL", "x509"),
                "PKCS7" => ("PKCS#7", "pkcs7 -print_certs"),
                _ => continue,
            };
            return Err(format!(
                "PEM block {number} is {format}: convert it with `openssl {command} -in FILE`"
            ));
        }

        if all.is_empty() {
            let content = self.content();
            return Err(format!(
                "holds no certificate in PEM (-----BEGIN CERTIFICATE-----): {content}"
            ));
        }
        Ok(all)
    }

    /// The first private key.
    ///
    /// # Errors
    /// What the file holds instead, and how to convert it.
    pub(super) fn key(&self) -> Result<PrivateKeyDer<'static>, String> {
        for (block, number) in self.blocks.iter().zip(1..) {
            let is_encrypted = block.body.starts_with("Proc-Type:4,ENCRYPTED");
            if is_encrypted || block.label == "ENCRYPTEDPRIVATEKEY" {
                let reason = "the private key is encrypted with a passphrase: decrypt it with \
                    `openssl pkey -in FILE`";
                return Err(reason.to_owned());
            }
            match block.label.as_str() {
                "PRIVATEKEY" => return block.decode("PRIVATE KEY", number),
                "RSAPRIVATEKEY" => return block.decode("RSA PRIVATE KEY", number),
                "ECPRIVATEKEY" => return block.decode("EC PRIVATE KEY", number),
                _ => {}
            }
        }
        Err(format!("no private key in PEM: {}", self.content()))
    }

    /// The certificate revocation lists. None stands for one that is damaged.
    pub(super) fn revocation_lists(&self) -> Vec<Option<CertificateRevocationListDer<'static>>> {
        let lists = self.blocks.iter().filter(|block| block.label == "X509CRL");
        lists.map(|block| block.decode("X509 CRL", 0).ok()).collect()
    }

    /// Describes what the file holds, for an error about something that it lacks.
    fn content(&self) -> &'static str {
        match self.blocks.last().map(|block| block.label.as_str()) {
            None => self.instead,
            Some("CERTIFICATE") => "it holds a certificate; are the paths swapped?",
            Some("OPENSSHPRIVATEKEY") => "it holds an OpenSSH key, and TLS needs PKCS#8",
            Some("DSAPRIVATEKEY") => "it holds a DSA key, which TLS 1.3 does not support",
            Some(label) if label.ends_with("PRIVATEKEY") => {
                "it holds a private key; are the paths swapped?"
            }
            Some(label) if label.ends_with("PUBLICKEY") => "it holds a public key",
            Some(label) if label.ends_with("REQUEST") => {
                "it holds a certificate request, which the CA has yet to sign"
            }
            Some(_) => "its PEM blocks are of other kinds",
        }
    }
}

impl Block {
    fn decode<T: PemObject>(&self, label: &str, number: usize) -> Result<T, String> {
        let pem = format!("{BEGIN} {label}{DASHES}\n{}\n{END} {label}{DASHES}\n", self.body);
        // Drop the parser's error: it quotes its input, which may be a private key.
        T::from_pem_slice(pem.as_bytes()).map_err(|_| {
            format!("PEM block {number} is not valid base64: the file is damaged; copy it again")
        })
    }
}

/// The text without comment lines, white space and escaped line breaks.
fn compact(mut text: String) -> String {
    for (escaped, plain) in [("\\n", "\n"), ("\\r", "\n"), ("\\t", " "), ("\\", "")] {
        text = text.replace(escaped, plain);
    }
    let lines = text.split(['\n', '\r']).filter(|line| !line.trim_start().starts_with('#'));
    lines.flat_map(str::split_whitespace).collect()
}

/// Guesses the format of a file without PEM blocks. `text` is the result of [`compact`].
fn other_format(bytes: &[u8], text: &str) -> &'static str {
    match bytes {
        _ if bytes.trim_ascii().is_empty() => "the file is empty",
        // An ASN.1 sequence: a long one, or a short one that begins with a version.
        [0x30, 0x80..=0x84, ..] | [0x30, _, 0x02, 0x01, ..] => {
            "the file is binary, DER or PKCS#12; convert it with `openssl x509 -inform der`, `openssl \
             pkey -inform der` or `openssl pkcs12 -nodes`"
        }
        _ if text.starts_with(BEGIN_IN_BASE64) => {
            "the whole file is in base64, as in a Kubernetes secret; decode it with `base64 -d`"
        }
        _ => "it has no BEGIN line with five hyphens on each side, outside of comments",
    }
}
