//! Secrets of clusters and of clients, and their form as text.
//!
//! Invariants:
//! - only [`Secret::expose`] returns a secret as text, and no error quotes its input (R67);
//! - a text is refused unless everything outside its comments is an intact secret.
//!
//! As text, a secret is one word: a prefix, for a client its name and an underscore, the bytes of
//! its keys in hexadecimal, and eight hexadecimal digits with the CRC-32 of all that comes before.

use std::fmt;
use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::str::FromStr;

use serde::{Deserialize, Deserializer};

use super::ascii;
use crate::error::{Error, Result};

/// How every secret begins.
const START: &str = "raftline_";
// The digit is the version of the format, and of the derivation of keys.
const CLUSTER_PREFIX: &str = "raftline_secret1_";
const CLIENT_PREFIX: &str = "raftline_client1_";
/// More secrets are refused, because a handshake lists them all.
const MAX_SECRETS: usize = 8;
/// A longer name of a client is refused. It is the limit of a common name in X.509.
const MAX_NAME: usize = 64;
/// A larger file is refused, in bytes.
const MAX_FILE: usize = 64 << 10;

/// The secret of a cluster or of one of its clients, for [`Tls`](crate::Tls). During a rotation it
/// holds several, at most eight.
///
/// The secret of a cluster is `raftline_secret1_`, followed by 256 random bits and a CRC-32 in
/// hexadecimal. Passwords are refused, because anybody who reaches a node could guess them offline.
/// White space or commas separate secrets, and `#` begins a comment. Quotes and CRLF do no harm. A
/// file is in UTF-8, or in UTF-16 with a byte order mark. Neither `Debug` nor an error shows a
/// secret.
///
/// A node derives three Ed25519 keys with HKDF-SHA256: a CA of nodes, a CA of clients, and the key
/// that all nodes present. The handshake is ordinary mutual TLS 1.3. The secret of a client holds a
/// key of its own, the signature that binds it to its name, and the public key of the CA of nodes.
///
/// ```
/// use raftline::{Secret, Tls};
///
/// let text = Secret::generate()?.expose();
/// let tls = Tls::from_secret(text.parse()?);
/// assert!(!format!("{tls:?}").contains(&text));
/// # Ok::<(), raftline::Error>(())
/// ```
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(pub(crate) Vec<Credential>);

/// A single secret. Not `Debug`: it holds a key.
#[derive(Clone, PartialEq, Eq)]
pub(crate) enum Credential {
    /// The random key from which every node derives the same TLS keys.
    Cluster([u8; 32]),
    Client {
        name: String,
        private_key: [u8; 32],
        /// The public key of the CA of nodes.
        node_ca: [u8; 32],
        /// The signature of the client's certificate.
        signature: [u8; 64],
    },
}

impl Secret {
    /// Creates the secret of a cluster, as `raftctl secret` does.
    ///
    /// # Errors
    /// `Config` if the random generator of the operating system fails.
    pub fn generate() -> Result<Self> {
        Ok(Self(vec![Credential::Cluster(Self::random_key()?)]))
    }

    /// Reads a file once. To follow its changes, use [`Tls::secret_file`](crate::Tls::secret_file).
    ///
    /// # Errors
    /// `Config`, with the path and the cause.
    pub fn read(path: impl AsRef<Path>) -> Result<Self> {
        let path = path.as_ref();
        let mut bytes = Vec::new();
        // The extra byte lets `parse` notice a file that is too large.
        let limit = MAX_FILE as u64 + 1;
        let read = match File::open(path).and_then(|f| f.take(limit).read_to_end(&mut bytes)) {
            Ok(_) => Self::parse(&bytes),
            Err(_) if Self::occurs_in(&path.to_string_lossy()) => {
                return Err(Self::error("a secret is given in place of the path of its file"));
            }
            Err(error) => Err(error.to_string()),
        };
        read.map_err(|reason| Self::error(&format!("{}: {reason}", path.display())))
    }

    /// Returns the text to store, with one line for each secret.
    pub fn expose(&self) -> String {
        self.0.iter().map(Credential::encode).collect::<Vec<_>>().join("\n")
    }

    /// Whether a text appears to contain a secret, even a damaged one, and so must not be logged.
    pub fn occurs_in(text: &str) -> bool {
        let text = text.to_ascii_lowercase();
        text.contains(CLUSTER_PREFIX) || text.contains(CLIENT_PREFIX)
    }

    pub(crate) fn error(reason: &str) -> Error {
        Error::Config { field: "tls", reason: reason.to_owned() }
    }

    pub(crate) fn random_key() -> Result<[u8; 32]> {
        let mut key = [0; 32];
        getrandom::fill(&mut key).map_err(|e| Self::error(&format!("random generator: {e}")))?;
        Ok(key)
    }

    /// Whether a client may have this name.
    pub(crate) fn is_name(name: &str) -> bool {
        (1..=MAX_NAME).contains(&name.len())
            && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.@".contains(c))
            && !Self::occurs_in(name)
    }

    /// # Errors
    /// If the input is not a valid list of secrets. The message names the cause.
    pub(crate) fn parse(bytes: &[u8]) -> Result<Self, String> {
        if bytes.len() > MAX_FILE {
            return Err(format!("more than {} KiB are too much for a secret", MAX_FILE >> 10));
        }

        let text = normalized(&ascii::decode(bytes, START)?);
        let is_separator = |c: char| c.is_control() || " ,\"'".contains(c);
        let mut all = Vec::new();
        for (line, number) in text.lines().zip(1_usize..) {
            let line = line.split_once('#').map_or(line, |(before, _comment)| before);
            for word in line.split(is_separator).filter(|word| !word.is_empty()) {
                all.push(Credential::decode(word).map_err(|e| format!("line {number} {e}"))?);
            }
        }

        match all.len() {
            0 => Err("the secret is empty: create one with `raftctl secret`".to_owned()),
            1..=MAX_SECRETS => Ok(Self(all)),
            _ => Err(format!("there are more than {MAX_SECRETS} secrets: remove the old ones")),
        }
    }
}

impl FromStr for Secret {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        Self::parse(text.as_bytes()).map_err(|reason| Self::error(&reason))
    }
}

impl<'de> Deserialize<'de> for Secret {
    fn deserialize<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        Self::parse(String::deserialize(d)?.as_bytes()).map_err(serde::de::Error::custom)
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(..)")
    }
}

impl Credential {
    fn encode(&self) -> String {
        let (mut text, bytes) = match self {
            Self::Cluster(key) => (CLUSTER_PREFIX.to_owned(), key.to_vec()),
            Self::Client { name, private_key, node_ca, signature } => {
                let parts: [&[u8]; 3] = [private_key, node_ca, signature];
                (format!("{CLIENT_PREFIX}{name}_"), parts.concat())
            }
        };
        text.extend(bytes.iter().map(|byte| format!("{byte:02x}")));
        let checksum = crc32fast::hash(text.as_bytes());
        format!("{text}{checksum:08x}")
    }

    fn decode(word: &str) -> Result<Self, &'static str> {
        if !Secret::occurs_in(word) {
            return Err("has text that is not a secret: only the output of `raftctl secret` is \
                accepted, without a name before it and not in base64");
        }
        // Encoding it again checks the prefix, the length and the checksum.
        Self::fields(word).filter(|credential| credential.encode() == word).ok_or(
            "has a secret that is truncated or damaged: copy it again, unchanged and on one line",
        )
    }

    /// Reads the fields of a secret, and checks neither its prefix, its length nor its checksum.
    fn fields(word: &str) -> Option<Self> {
        let (head, mut digits) = word.rsplit_once('_')?;
        let Some(name) = head.strip_prefix(CLIENT_PREFIX) else {
            return take_hex(&mut digits).map(Self::Cluster);
        };
        Some(Self::Client {
            name: Secret::is_name(name).then(|| name.to_owned())?,
            private_key: take_hex(&mut digits)?,
            node_ca: take_hex(&mut digits)?,
            signature: take_hex(&mut digits)?,
        })
    }
}

/// Decodes `N` bytes from the start of `digits`, and advances it past them.
fn take_hex<const N: usize>(digits: &mut &str) -> Option<[u8; N]> {
    let mut bytes = [0; N];
    for byte in &mut bytes {
        let (pair, rest) = digits.split_at_checked(2)?;
        *byte = u8::from_str_radix(pair, 16).ok()?;
        *digits = rest;
    }
    Some(bytes)
}

/// The text with plain line breaks, and with a space before each secret.
fn normalized(text: &str) -> String {
    let mut text = text.replace("\r\n", "\n").replace('\r', "\n");
    // A secret may have been appended to a file without a final line break.
    for prefix in [CLUSTER_PREFIX, CLIENT_PREFIX] {
        text = text.replace(prefix, &format!(" {prefix}"));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_read_as_people_save_them() {
        let both = Secret(vec![Credential::Cluster([1; 32]), Credential::Cluster([2; 32])]);
        let [a, b] = [0, 1].map(|index| both.0[index].encode());
        for text in [
            both.expose(),
            format!("\u{feff}{a}\r\n{b}\r\n\r\n\x1a"),
            format!("# März\r  {a}\u{a0} # old\r\t{b}\r#{a}"),
            format!("\"{a}\", '{b}'"),
            // In UTF-16, one byte of the first character is that of a line feed.
            format!("# \u{4e0a} old\n“{a}” {b}"),
            format!("{a}{b}"),
        ] {
            let marked = format!("\u{feff}{text}");
            let little: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
            let big: Vec<u8> = marked.encode_utf16().flat_map(u16::to_be_bytes).collect();
            for bytes in [little, big, text.into_bytes()] {
                assert_eq!(Secret::parse(&bytes).as_ref(), Ok(&both));
            }
        }
        let latin1 = [b"# M\xe4rz\n", both.expose().as_bytes()].concat();
        assert_eq!(Secret::parse(&latin1), Ok(both));
    }

    #[test]
    fn a_secret_in_another_encoding_is_not_skipped() {
        let line = Credential::Cluster([1; 32]).encode() + "\n";
        let plain = line.as_bytes();
        let wide: Vec<u8> = line.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let marked = [&[0xff, 0xfe], &wide[..]].concat();
        for bytes in [[plain, &marked].concat(), [&marked, plain].concat(), wide] {
            assert!(
                Secret::parse(&bytes).is_err_and(|why| why.contains("save all of it as UTF-8"))
            );
        }
    }

    #[test]
    fn r67_anything_else_is_refused_and_not_quoted() {
        let good = Credential::Cluster([0xab; 32]).encode();
        for (text, words) in [
            ("# none\n".to_owned(), "is empty"),
            ("ab".repeat(32), "line 1 has text that is not a secret"),
            (format!("SECRET={good}"), "without a name"),
            (format!("{good}\r\n{}", &good[..60]), "line 2 has a secret that is truncated"),
            (good.replacen("ab", "ac", 1), "damaged"),
            (format!("{good}0"), "damaged"),
            (good.repeat(9), "more than 8"),
        ] {
            let error = format!("{:?}", text.parse::<Secret>());
            assert!(error.contains(words) && !error.contains("abab"), "{error}");
        }
        let error = format!("{:?}", Secret::read(good));
        assert!(error.contains("in place of the path") && !error.contains("abab"), "{error}");
    }
}
