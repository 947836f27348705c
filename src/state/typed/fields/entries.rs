//! Walks the entries of the maps in an encoded value, and makes copies with an entry changed.

use std::ops::Range;

use smallvec::SmallVec;

use crate::state::typed::depth::{self, MAX_STORED_DEPTH, SHALLOW};
use crate::state::typed::marks::READABLE_PREFIX;
use crate::state::typed::nils;
use crate::types::digest::mix_bytes;

/// The bytes of the default codec, with any prefixes and suffixes.
#[derive(Clone, Copy)]
pub(super) struct Value<'a> {
    pub(super) bytes: &'a [u8],
    /// Where its MessagePack begins.
    start: usize,
}

/// An entry of a map. The ranges are offsets in the bytes of the value.
#[derive(Clone)]
pub(super) struct Entry {
    /// The marker and the length of its map.
    head: Range<usize>,
    key: Range<usize>,
}

/// A child of an array or a map.
pub(super) enum Child {
    /// An item that is an array or a map itself, with its position.
    Item(u64),
    Entry(Entry),
}

struct Level {
    head: Range<usize>,
    is_map: bool,
    /// How many children it has, and how many of them were visited.
    len: u64,
    done: u64,
    state: u64,
}

impl<'a> Value<'a> {
    pub(super) fn new(bytes: &'a [u8]) -> Self {
        let (_, body) = nils::split(bytes);
        let body = body.strip_prefix(&READABLE_PREFIX).unwrap_or(body);
        Self { bytes, start: bytes.len() - body.len() }
    }

    /// The whole MessagePack value that begins at this offset.
    fn at(self, offset: usize) -> &'a [u8] {
        let bytes = self.bytes.get(offset..).unwrap_or_default();
        let rest = depth::of_bytes(bytes, MAX_STORED_DEPTH).map_or(0, |(_, rest)| rest.len());
        &bytes[..bytes.len() - rest]
    }

    /// The suffixes that follow the value.
    pub(super) fn rest(self) -> &'a [u8] {
        &self.bytes[self.start + self.at(self.start).len()..]
    }

    pub(super) fn key(self, entry: &Entry) -> &'a [u8] {
        &self.bytes[entry.key.clone()]
    }

    /// The key, if it is a text that is not empty.
    pub(super) fn name(self, entry: &Entry) -> Option<&'a [u8]> {
        match self.key(entry) {
            [0xa1..=0xbf, name @ ..] | [0xd9, _, name @ ..] => Some(name),
            _ => None,
        }
    }

    pub(super) fn value(self, entry: &Entry) -> &'a [u8] {
        self.at(entry.key.end)
    }

    /// A hash of all keys in the map of this entry, which tells the types of most structs apart.
    fn siblings(self, entry: &Entry) -> u64 {
        let mut offset = entry.head.end;
        (0..depth::values_after(&self.bytes[entry.head.clone()]) / 2).fold(0, |hash, _| {
            let key = self.at(offset);
            offset += key.len();
            offset += self.at(offset).len();
            mix_bytes(hash, key)
        })
    }

    /// Returns a function that gives [`Self::siblings`], and reads a map once for adjacent entries.
    pub(super) fn siblings_of(self) -> impl FnMut(&Entry) -> u64 {
        let mut maps: Vec<(usize, u64)> = Vec::new();
        move |entry| {
            // Entries come in the order of the bytes, so the maps that begin later have ended.
            maps.truncate(maps.partition_point(|(start, _)| *start <= entry.head.start));
            match maps.last() {
                Some((start, hash)) if *start == entry.head.start => *hash,
                _ => {
                    let hash = self.siblings(entry);
                    maps.push((entry.head.start, hash));
                    hash
                }
            }
        }
    }

    /// Visits the children at all levels, in the order of the bytes. `state` is that of the value.
    ///
    /// `visit` gets the state of a parent and its child, and returns the state for the child's own
    /// children. With None, those are left out.
    pub(super) fn walk(self, state: u64, mut visit: impl FnMut(&mut u64, Child) -> Option<u64>) {
        let mut levels = SmallVec::<[Level; SHALLOW]>::new();
        let mut offset = self.start;
        let mut entered = Some(state);
        loop {
            let mut rest = &self.bytes[offset..];
            let Some((item, values)) = depth::split_counting(&mut rest) else { return };
            match (entered, values) {
                (Some(state), values @ 1..) => {
                    let is_map = matches!(item, [0x80..=0x8f | 0xde | 0xdf, ..]);
                    let (head, len) = (offset..offset + item.len(), values >> u8::from(is_map));
                    offset = head.end;
                    levels.push(Level { head, is_map, len, done: 0, state });
                }
                (None, 1..) => offset += self.at(offset).len(),
                (_, 0) => offset += item.len(),
            }

            while levels.last().is_some_and(|level| level.done == level.len) {
                levels.pop();
            }
            let Some(level) = levels.last_mut() else { return };
            level.done += 1;
            entered = if level.is_map {
                let key = match self.bytes.get(offset) {
                    // A short text, as every name is.
                    Some(head @ 0xa0..=0xbf) => {
                        offset..self.bytes.len().min(offset + 1 + usize::from(head & 0x1f))
                    }
                    _ => offset..offset + self.at(offset).len(),
                };
                offset = key.end;
                visit(&mut level.state, Child::Entry(Entry { head: level.head.clone(), key }))
            } else if depth::values_after(&self.bytes[offset..]) > 0 {
                visit(&mut level.state, Child::Item(level.done))
            } else {
                None
            };
        }
    }

    /// A copy in which these entries have a name that no type knows.
    pub(super) fn garbled<'e>(self, entries: impl IntoIterator<Item = &'e Entry>) -> Vec<u8> {
        let mut bytes = self.bytes.to_vec();
        for entry in entries {
            let length = self.name(entry).map_or(0, <[u8]>::len);
            bytes[entry.key.end - length..entry.key.end].fill(1);
        }
        bytes
    }

    /// A copy in which this entry occurs twice. It lacks the header of format 4, which counts nils.
    pub(super) fn doubled(self, entry: &Entry) -> Vec<u8> {
        let Entry { head, key } = entry;
        let len = depth::values_after(&self.bytes[head.clone()]) as u32 / 2 + 1;
        let begin = self.bytes.len() - nils::split(self.bytes).1.len();
        let end = key.end + self.value(entry).len();
        let (before, after) = (&self.bytes[begin..head.start], &self.bytes[key.start..]);
        [before, &[0xdf], &len.to_be_bytes(), &self.bytes[head.end..end], after].concat()
    }

    /// Returns a function that tells whether the value of an entry is a nil inside a `Some`. It must
    /// get the entries in the order of the bytes.
    pub(super) fn some_nils(self) -> impl FnMut(&Entry) -> bool {
        let (mut counts, _) = nils::split(self.bytes);
        let mut rest = &self.bytes[self.start..];
        move |entry| {
            while !counts.is_empty() && self.bytes.len() - rest.len() < entry.key.end {
                match depth::split_item(&mut rest) {
                    Some([0xc0]) => counts = &counts[1..],
                    Some(_) => {}
                    None => break,
                }
            }
            self.value(entry) == [0xc0] && counts.first().is_some_and(|somes| *somes > 0)
        }
    }
}

/// Whether a value is nil, zero, false or empty.
pub(super) fn is_blank(value: &[u8]) -> bool {
    match value {
        [0 | 0x80 | 0x90 | 0xa0 | 0xc0 | 0xc2] => true,
        // Bytes and floats.
        [0xc4 | 0xca | 0xcb, rest @ ..] => rest.iter().all(|byte| *byte == 0),
        _ => false,
    }
}
