//! [`Token`], the number that identifies a command or a wake, and the seed derived from it (R37).
//!
//! Programs store both in their state, and a replay of the log must yield them again. So neither
//! the encodings nor [`seed`] may ever change.
//!
//! The first number of a token has one of two forms. The *plain* form is the term. The *qualified*
//! form also holds the id of a group, so that no two groups have the same token (R50). In term 9,
//! a plain token begins with `0000000000000009`, and one of group 7 with `0000000900000007`.
//!
//! Every qualified token is above every plain one. So a single `Raft` that may have taken over the
//! state of a group needs the qualified form too, or its tokens would fall (R61).
//! `Context::in_log` chooses the form. Restores and recoveries keep the terms rising across
//! clusters: see `offline::numbering`.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};
use crate::types::{Index, Term};

/// Stands for the id of a group in the qualified tokens of a single `Raft` (R61). Stored tokens
/// have this value, so it must not change.
pub(super) const SINGLE: u64 = u32::MAX as u64;

/// Identifies one command or one wake: see [`Context::token`](crate::Context::token). Use it as a
/// fencing token, or as an id.
///
/// A later one compares greater, and so do its text and its bytes. serde stores the text. The
/// default is below every token that a cluster returns.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
#[doc(alias = "fencing")]
pub struct Token {
    /// The term comes first, because a recovery may use an index again, but never a term. In the
    /// qualified form, this number also holds the id of a group: see [`qualify`].
    pub(crate) term: Term,
    pub(crate) index: Index,
    /// The position of a command in its entry, from 1. The wake before them has 0.
    pub(crate) offset: u32,
}

impl Token {
    /// The length of a token in bytes.
    pub const SIZE: usize = 20;

    /// Encodes the token. The bytes sort as the tokens do.
    pub fn to_bytes(self) -> [u8; Self::SIZE] {
        let mut bytes = [0; Self::SIZE];
        bytes[..8].copy_from_slice(&self.term.to_be_bytes());
        bytes[8..16].copy_from_slice(&self.index.to_be_bytes());
        bytes[16..].copy_from_slice(&self.offset.to_be_bytes());
        bytes
    }

    /// The inverse of [`Token::to_bytes`].
    pub fn from_bytes(bytes: [u8; Self::SIZE]) -> Self {
        let number = |part: &[u8]| part.iter().fold(0, |all, byte| all << 8 | u64::from(*byte));
        let term = number(&bytes[..8]);
        let index = number(&bytes[8..16]);
        let offset = number(&bytes[16..]) as u32;
        Self { term, index, offset }
    }

    /// The inverse of `Display`. It accepts no other spelling, which would sort differently.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let mut parts = text.split('-').map(|part| u64::from_str_radix(part, 16).ok());
        let term = parts.next()??;
        let index = parts.next()??;
        let offset = parts.next()??.try_into().ok()?;

        let token = Self { term, index, offset };
        (token.to_string() == text).then_some(token)
    }
}

/// Three hexadecimal numbers of fixed width, 42 characters in all.
impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}-{:016x}-{:08x}", self.term, self.index, self.offset)
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Token({self})")
    }
}

impl FromStr for Token {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        Self::parse(text).ok_or_else(|| malformed("token"))
    }
}

impl From<Token> for String {
    fn from(token: Token) -> Self {
        token.to_string()
    }
}

impl TryFrom<String> for Token {
    type Error = Error;

    fn try_from(text: String) -> Result<Self> {
        text.parse()
    }
}

/// The first number of a token: the term, with the id of a group in the 32 bits below it (R50).
/// Terms have 32 bits too (`offline::numbering`), so the result is above every plain term.
///
/// The caller passes 0 as `group` for the plain form. An entry must get the same form in every
/// replay, so the choice may depend only on the entry and on its log.
pub(super) fn qualify(term: Term, group: u64) -> u64 {
    if group == 0 { term } else { term << u32::BITS | u64::from(group as u32) }
}

/// The inverse of [`qualify`]: the term, and the id of the group or 0.
pub(super) fn split(first: u64) -> (Term, u64) {
    match first >> u32::BITS {
        0 => (first, 0),
        term => (term, u64::from(first as u32)),
    }
}

pub(super) fn malformed(what: &str) -> Error {
    Error::Invalid(format!("not a {what}: expected 42 characters of the form {}", Token::default()))
}

/// Hashes a token and its agreed time with the output function of SplitMix64.
pub(super) fn seed(token: Token, millis: u64) -> u64 {
    [token.term, token.index, millis, token.offset.into()].into_iter().fold(0, |hash: u64, word| {
        let mixed = (hash ^ word).wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    })
}
