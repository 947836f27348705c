//! Format 4 of the default codec, which tells `Some(None)` from `None`.
//!
//! MessagePack writes `None` and `()` as nil, and `Some(x)` as `x`. Format 4 is [`PREFIX`], the
//! number of nils in the value as a big-endian `u32`, one byte for each nil that counts the `Some`s
//! directly around it, and then the value in one of the other formats.
//!
//! For example, `vec![None, Some(None), Some(Some(()))]` has three nils, with the *counts* 0, 1 and
//! 2. `narrow` reports each count to `note` while it writes a value, and `dropped` puts the `Some`s
//! back with `Nil` while it reads one.
//!
//! rmp-serde writes a unit struct as an empty array. Where it reads one, it reports a unit, which the
//! reader counts as a nil. Under `tag` or `flatten`, or in a skipped field, it reports the array. So
//! a value with a unit struct has a second candidate, in which that is a nil like any other.
//!
//! Invariant: only a value with a nil directly in a `Some` has this format.

use std::cell::RefCell;
use std::marker::PhantomData;

use serde::de::{self, Deserializer, Visitor};

use super::marks::LATER_FORMAT;

const PREFIX: [u8; 2] = [LATER_FORMAT, 4];
/// A nil in more `Some`s is refused. They take stack, but do not count as levels of nesting.
pub(super) const MAX_SOMES: u8 = 32;
pub(super) const TOO_MANY_SOMES: &str = "more than 32 `Some`s are nested directly in each other";

thread_local! {
    /// The counts of the value that is being written. They are in a thread-local, because a
    /// reference to them in the serializer would slow down all values that have another format.
    static COUNTS: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

/// Notes that the next nil is written, directly inside this many `Some`s.
#[cold]
pub(super) fn note(somes: u8) {
    COUNTS.with_borrow_mut(|counts| counts.push(somes));
}

/// Runs `write`, and returns what must precede the value that it has written.
pub(super) fn header_of<E: serde::ser::Error>(
    write: impl FnOnce() -> Result<(), E>,
) -> Result<Vec<u8>, E> {
    // A `Serialize` may call the codec itself.
    let outer = COUNTS.take();
    let written = write();
    let counts = COUNTS.replace(outer);
    written?;

    let length = u32::try_from(counts.len()).map_err(|_| E::custom("it has too many nils"))?;
    Ok([&PREFIX[..], &length.to_be_bytes()[..], &counts[..]].concat())
}

/// Returns the counts and the value. There are no counts unless `bytes` has a valid header.
pub(super) fn split(bytes: &[u8]) -> (&[u8], &[u8]) {
    let parts = bytes.strip_prefix(&PREFIX).and_then(|rest| {
        let (length, rest) = rest.split_first_chunk::<4>()?;
        let (counts, value) = rest.split_at_checked(u32::from_be_bytes(*length) as usize)?;
        counts.iter().all(|somes| *somes <= MAX_SOMES).then_some((counts, value))
    });
    parts.unwrap_or((&[], bytes))
}

/// Deserializes a nil inside a number of `Some`s. It visits no compound value, so a program compiles
/// little code for it.
pub(super) struct Nil<E> {
    somes: u8,
    error: PhantomData<E>,
}

impl<E> Nil<E> {
    pub(super) fn inside(somes: u8) -> Self {
        Self { somes, error: PhantomData }
    }
}

impl<'de, E: de::Error> Deserializer<'de> for Nil<E> {
    type Error = E;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, E> {
        match self.somes {
            0 => visitor.visit_unit(),
            somes => visitor.visit_some(Self::inside(somes - 1)),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, E> {
        match self.somes {
            0 => visitor.visit_none(),
            somes => visitor.visit_some(Self::inside(somes - 1)),
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, E> {
        visitor.visit_newtype_struct(self)
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf unit
        unit_struct seq tuple tuple_struct map struct enum identifier ignored_any
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}
