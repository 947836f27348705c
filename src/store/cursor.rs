//! [`Cursor`], a position in the change feed that is valid on every node.
//!
//! A *change* is an applied command or wake. A cursor has the three numbers of a `Token`, and one
//! of three forms:
//! - After a change: the numbers of its token. The offset is `END` if it is the last change of its
//!   entry.
//! - After a bare index: the offset is `END`, and the term is 0.
//! - After an index in a group: the offset is `END`, and `term` holds `NO_TERM` and the group.
//!
//! With many groups, `term` is *qualified*: it has the term in its upper 32 bits, and the id of the
//! group in the lower ones. The term lets a feed detect a cursor from before a *recovery*, which
//! can lose entries and use their indices again.

use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::token::{self, Token};
use crate::error::{Error, Result};
use crate::types::{Index, Term};

/// In place of an offset: after everything in the entry.
const END: u32 = u32::MAX;
/// In place of the term, in a cursor that knows only its group. No group reaches it.
const NO_TERM: Term = u32::MAX as Term;

/// A position between two changes, from which a consumer resumes on any node of the cluster. Each
/// typed change has one. A log index converts into the position after that entry. With many
/// groups, the cursor of a change is valid only in its own group: any other reports `Missed`.
/// A bare index names no group, so convert it with the method `cursor` of the group's handle.
///
/// Store it as text, as bytes or with serde; these forms do not sort. Cursors compare by their
/// place in the log, so a later one is greater, except across a recovery.
#[derive(Clone, Copy, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Cursor {
    index: Index,
    offset: u32,
    /// As in the token of the change, or 0 if neither term nor group is known.
    term: Term,
}

impl Cursor {
    /// The length of a cursor in bytes.
    pub const SIZE: usize = Token::SIZE;

    /// The log entry that the position is in, or at the end of.
    pub fn index(self) -> Index {
        self.index
    }

    /// Encodes the cursor.
    pub fn to_bytes(self) -> [u8; Self::SIZE] {
        self.as_token().to_bytes()
    }

    /// The inverse of [`Cursor::to_bytes`].
    pub fn from_bytes(bytes: [u8; Self::SIZE]) -> Self {
        Self::after(Token::from_bytes(bytes))
    }

    /// The position after the change with this token.
    pub(super) fn after(Token { term, index, offset }: Token) -> Self {
        Self { index, offset, term }
    }

    /// The position after this entry of a group. That of group 0 is the bare index.
    pub(crate) fn in_group(group: u64, index: Index) -> Self {
        let term = if group == 0 { 0 } else { token::qualify(NO_TERM, group) };
        Self { term, ..index.into() }
    }

    /// The position after all changes of the same entry.
    pub(super) fn end_of_entry(self) -> Self {
        Self { offset: END, ..self }
    }

    /// The last entry that lies before this position completely.
    pub(crate) fn whole_entries(self) -> Index {
        // A position inside an entry has passed only the entries before that one.
        self.index.saturating_sub((self.offset != END).into())
    }

    /// Whether this is the position of a change, and was not made from an index.
    pub(super) fn has_term(self) -> bool {
        self.term > 0 && self.term >> u32::BITS != NO_TERM
    }

    /// Whether it is known to be a position in another group than this one.
    #[cfg(feature = "groups")]
    pub(crate) fn is_foreign_to(self, group: u64) -> bool {
        let own = if group == 0 { token::SINGLE } else { u64::from(group as u32) };
        // A cursor whose group is 0 names no group, so it may belong to any.
        ![0, own].contains(&token::split(self.term).1)
    }

    /// Whether no log can hold both positions, because terms never decrease along a log. One is
    /// then from before a recovery that has lost its entry.
    pub(super) fn conflicts_with(self, other: Self) -> bool {
        let decreases = |a: Self, b: Self| a.index <= b.index && a.term > b.term;
        self.has_term() && other.has_term() && (decreases(self, other) || decreases(other, self))
    }

    fn as_token(self) -> Token {
        Token { term: self.term, index: self.index, offset: self.offset }
    }
}

/// It ignores the term, so the position of the last change of an entry equals that of its index.
impl Ord for Cursor {
    fn cmp(&self, other: &Self) -> Ordering {
        (self.index, self.offset).cmp(&(other.index, other.offset))
    }
}

impl PartialOrd for Cursor {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Cursor {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Hash for Cursor {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.index, self.offset).hash(state);
    }
}

impl From<Index> for Cursor {
    fn from(index: Index) -> Self {
        Self { index, offset: END, term: 0 }
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.as_token(), f)
    }
}

impl fmt::Debug for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Cursor({self})")
    }
}

impl FromStr for Cursor {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        Token::parse(text).map(Self::after).ok_or_else(|| token::malformed("cursor"))
    }
}

impl From<Cursor> for String {
    fn from(cursor: Cursor) -> Self {
        cursor.to_string()
    }
}

impl TryFrom<String> for Cursor {
    type Error = Error;

    fn try_from(text: String) -> Result<Self> {
        text.parse()
    }
}
