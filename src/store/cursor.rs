//! [`Cursor`], a position in the change feed that is valid on every node.
//!
//! A *change* is an applied command or wake. A cursor has the three numbers of a `Token`, and one
//! of four forms:
//! - After a change: the numbers of its token. The offset is `END` if it is the last change of its
//!   entry.
//! - After a bare index: the offset is `END`, and the term is 0.
//! - After an index in a group: the offset is `END`, and `term` holds `NO_TERM` and the group.
//! - After an index, *dated*: `term` holds `NO_TERM` and the group or 0. In the encodings, a
//!   [`Date`] takes the place of the offset, which is known to be `END`.
//!
//! With many groups, `term` is *qualified*: it has the term in its upper 32 bits, and the id of the
//! group in the lower ones. The term or the date lets a feed detect a cursor from before a
//! *recovery*, which can lose entries and use their indices again (R81).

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

/// A term that a log has reached since its last recovery, and which is therefore below the terms
/// after its next one (R81). 0: unknown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Date(pub(crate) u32);

impl Date {
    pub(crate) fn of(term: Term) -> Self {
        Self(u32::try_from(term).ok().filter(|term| *term != END).unwrap_or(0))
    }
}

/// A position between two changes, from which a consumer resumes on any node of the cluster. Each
/// typed change has one. A log index converts into the position after that entry. With many
/// groups, the cursor of a change is valid only in its own group: any other reports `Missed`.
///
/// **Do not store a bare index.** It names no group, and a disaster recovery can use it again for
/// another entry. Convert it with the method `cursor` of the handle, right after the call that has
/// returned it. That cursor reports `Missed` in both cases.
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
    /// Unknown for the position of a change, which has a term instead.
    date: Date,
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
        Self::decode(Token::from_bytes(bytes))
    }

    /// The position after the change with this token.
    pub(super) fn after(Token { term, index, offset }: Token) -> Self {
        Self { index, offset, term, date: Date(0) }
    }

    /// The inverse of [`Cursor::as_token`].
    fn decode(token: Token) -> Self {
        let cursor = Self::after(token);
        let is_dated = token.term >> u32::BITS == NO_TERM && token.offset != END;
        if is_dated { Self { date: Date(token.offset), ..cursor.end_of_entry() } } else { cursor }
    }

    /// The position after this entry of a group. In group 0 and without a date, it is the bare index.
    pub(crate) fn in_group(group: u64, index: Index, date: Date) -> Self {
        let is_bare = group == 0 && date == Date(0);
        let term = if is_bare { 0 } else { NO_TERM << u32::BITS | u64::from(group as u32) };
        Self { term, date, ..index.into() }
    }

    /// The position after a later entry, which is as old as this one.
    pub(crate) fn moved_to(self, index: Index) -> Self {
        Self::in_group(0, index, Date::of(self.known_term().unwrap_or(0)))
    }

    /// Whether it is known to be from a time before the log had reached this term.
    pub(super) fn is_older_than(self, term: Term) -> bool {
        self.known_term().is_some_and(|own| own < term)
    }

    /// Whether both are the position of the same change in the same log.
    pub(super) fn is_same_change(self, other: Self) -> bool {
        self.has_term() && self.as_token() == other.as_token()
    }

    /// The term of its change, or its date.
    fn known_term(self) -> Option<Term> {
        let term = if self.has_term() { token::split(self.term).0 } else { self.date.0.into() };
        (term > 0).then_some(term)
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
        let offset = if self.date == Date(0) { self.offset } else { self.date.0 };
        Token { term: self.term, index: self.index, offset }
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
        Self { index, offset: END, term: 0, date: Date(0) }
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
        Token::parse(text).map(Self::decode).ok_or_else(|| token::malformed("cursor"))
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

#[test]
fn r81_a_cursor_survives_the_encodings_with_and_without_a_date() {
    for (group, term, text) in [
        (0, 0, "0000000000000000-0000000000000009-ffffffff"),
        (5, 0, "ffffffff00000005-0000000000000009-ffffffff"),
        (0, 3, "ffffffff00000000-0000000000000009-00000003"),
        (5, 3, "ffffffff00000005-0000000000000009-00000003"),
    ] {
        let cursor = Cursor::in_group(group, 9, Date::of(term));
        assert_eq!(cursor.to_string(), text);
        for read in text.parse().into_iter().chain([Cursor::from_bytes(cursor.to_bytes())]) {
            assert_eq!((read, read.to_string()), (Cursor::from(9), text.to_owned()));
            assert_eq!([3, 4].map(|later| read.is_older_than(later)), [false, term > 0]);
        }
    }
}
