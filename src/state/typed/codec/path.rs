//! Names the place at which a state cannot be stored, such as `audit[3].written`.
//!
//! It runs only after a failure. It reads MessagePack and never the program's types, so it adds
//! nothing to a program's build, but cannot tell a field from a key that is a text.
//!
//! `explain` calls the `of_` functions. An *item* is a scalar, or the *head* of an array or a map,
//! which gives the number of values that follow. Each entry of a map counts as two values.

use std::collections::HashMap;
use std::fmt;

use rmp_serde::Deserializer;
use rmp_serde::decode::{Error, ReadRefReader};
use serde::Deserialize;

use crate::state::typed::depth::{self, MAX_STORED_DEPTH, split_item, values_after};
use crate::types::digest::mix_bytes;

/// Further steps of a path are shown as `..`.
const MAX_STEPS: usize = 12;
/// A text is shown only if it has at most this many bytes, and this many digits, all at its end.
const MAX_NAME: usize = 40;
const MAX_DIGITS: usize = 3;

/// The steps from a value to one of its parts.
pub(super) struct Path<'a>(Vec<Step<'a>>);

enum Step<'a> {
    Index(u64),
    /// An encoded key, field name or variant name.
    Key(&'a [u8]),
}

impl fmt::Display for Path<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() {
            return f.write_str("the top level");
        }
        let text: String = self.0.iter().take(MAX_STEPS).map(Step::text).collect();
        let rest = if self.0.len() > MAX_STEPS { ".." } else { "" };
        write!(f, "`{}{rest}`", text.trim_start_matches('.'))
    }
}

impl Step<'_> {
    fn text(&self) -> String {
        let key = match *self {
            Self::Index(index) => return format!("[{index}]"),
            Self::Key(key) => key,
        };
        if let Ok(name) = rmp_serde::from_slice::<&str>(key) {
            // A key may be a secret, and goes into the log and the health report.
            let stem = name.trim_end_matches(|c: char| c.is_ascii_digit());
            let may_be_field = name.len() <= MAX_NAME.min(stem.len() + MAX_DIGITS)
                && stem.chars().all(|c| c.is_alphabetic() || c == '_' || c == '-');
            return if may_be_field { format!(".{name}") } else { "[?]".to_owned() };
        }
        rmp_serde::from_slice::<i128>(key).map_or_else(|_| "[?]".to_owned(), |n| format!("[{n}]"))
    }
}

/// Whether the value begins with the marker of a map: fixmap, map 16 or map 32.
fn is_map(value: &[u8]) -> bool {
    matches!(value.first(), Some(0x80..=0x8f | 0xde | 0xdf))
}

/// The scalars, and the heads of the arrays and maps.
fn items(mut bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || split_item(&mut bytes))
}

/// The path of the first item that `is_target` accepts, given its depth. Otherwise, that of the
/// place where `bytes` break off.
fn find<'a>(bytes: &'a [u8], is_target: &mut dyn FnMut(&[u8], usize) -> bool) -> Path<'a> {
    // For each open array or map: the current step, and how many values are not complete.
    let mut open: Vec<(Step<'a>, u64)> = Vec::new();
    for item in items(bytes) {
        // An empty key means that the map expects its next key, which is this item.
        if let Some((Step::Key(key), _)) = open.last_mut()
            && key.is_empty()
        {
            *key = item;
        }
        if is_target(item, open.len()) {
            break;
        }

        // The head of an array or a map opens a level, unless it is empty.
        if let values @ 1.. = values_after(item) {
            open.push((if is_map(item) { Step::Key(&[]) } else { Step::Index(0) }, values));
            continue;
        }

        // Any other item completes a value. If that was the last value of its level, the level is
        // complete too, which may in turn complete the level around it.
        while matches!(open.last(), Some((_, 1))) {
            open.pop();
        }
        let Some((step, left)) = open.last_mut() else { break };
        *left -= 1;
        // In a map, an even number of remaining values means that a key comes next.
        match step {
            Step::Index(index) => *index += 1,
            Step::Key(key) if left.is_multiple_of(2) => *key = &[],
            Step::Key(_) => {}
        }
    }
    Path(open.into_iter().map(|(step, _)| step).collect())
}

/// Where `bytes` have more levels than `limit`, or else where their serializer has failed.
pub(super) fn of_unwritten(bytes: &[u8], limit: usize) -> Path<'_> {
    find(bytes, &mut |item, depth| {
        // These markers begin an array or a map, which would be one level more.
        depth >= limit && matches!(item.first(), Some(0x80..=0x9f | 0xdc..=0xdf))
    })
}

/// The path of the last item of `bytes` that `reader` has consumed.
///
/// It reads on to the next text, whose address shows how many items are consumed by then. If that
/// text is item 12, and it took 3 attempts to get there, the decoding had stopped at item 9.
pub(super) fn of_last_read<'a>(
    bytes: &'a [u8],
    reader: &mut Deserializer<ReadRefReader<'a, [u8]>>,
) -> Path<'a> {
    // rmp-serde does not report its position, but the address of the next text reveals it. Each
    // attempt to read a text consumes one item.
    let mut attempts = 0;
    let end = loop {
        reader.set_max_depth(MAX_STORED_DEPTH);
        match <&[u8]>::deserialize(&mut *reader) {
            Ok(text) => {
                attempts += 1;
                break text.as_ptr_range().end;
            }
            Err(Error::InvalidMarkerRead(_)) => break bytes.as_ptr_range().end,
            Err(_) => attempts += 1,
        }
    };

    // The attempts have consumed the last of these items, and the failed decoding all others.
    let consumed = items(bytes).take_while(|item| item.as_ptr() < end).count();
    let mut seen = 0;
    find(bytes, &mut |_, _| {
        seen += 1;
        seen + attempts >= consumed
    })
}

/// A place where two values differ in more than their order, which hashed collections do not keep.
pub(super) fn of_difference<'a>(mut old: &'a [u8], mut new: &'a [u8]) -> Option<Path<'a>> {
    if hash(old) == hash(new) {
        return None;
    }
    let mut steps = Vec::new();
    while steps.len() <= MAX_STEPS && is_map(old) == is_map(new) {
        let differing = if is_map(old) { differing_entry } else { differing_item };
        let Some((step, pair)) = differing(&parts(old), &parts(new)) else { break };
        steps.push(step);
        let Some(pair) = pair else { break };
        (old, new) = pair;
    }
    Some(Path(steps))
}

/// The step to a part that differs, and its two values if it exists on both sides.
type Difference<'a> = (Step<'a>, Option<(&'a [u8], &'a [u8])>);

fn differing_entry<'a>(old: &[&'a [u8]], new: &[&'a [u8]]) -> Option<Difference<'a>> {
    let mut others: HashMap<&'a [u8], &'a [u8]> =
        new.as_chunks::<2>().0.iter().map(|&[key, value]| (key, value)).collect();
    for &[key, value] in old.as_chunks::<2>().0 {
        let other = others.remove(key);
        if other.map(hash) != Some(hash(value)) {
            return Some((Step::Key(key), other.map(|other| (value, other))));
        }
    }
    others.into_keys().min().map(|key| (Step::Key(key), None))
}

fn differing_item<'a>(old: &[&'a [u8]], new: &[&'a [u8]]) -> Option<Difference<'a>> {
    let (index, item) = unmatched(old, new)?;
    Some((Step::Index(index), unmatched(new, old).map(|(_, other)| (item, other))))
}

/// The first of `values` for which `others` have no equal left.
fn unmatched<'a>(values: &[&'a [u8]], others: &[&[u8]]) -> Option<(u64, &'a [u8])> {
    let mut counts = HashMap::<u64, i64>::new();
    for other in others {
        *counts.entry(hash(other)).or_default() += 1;
    }
    (0_u64..).zip(values.iter().copied()).find(|(_, value)| {
        let count = counts.entry(hash(value)).or_default();
        *count -= 1;
        *count < 0
    })
}

/// The items of an array, or the keys and values of a map.
fn parts(mut value: &[u8]) -> Vec<&[u8]> {
    let mut parts = Vec::new();
    for _ in 0..split_item(&mut value).map_or(0, values_after) {
        let Ok((_, rest)) = depth::of_bytes(value, MAX_STORED_DEPTH) else { break };
        parts.push(&value[..value.len() - rest.len()]);
        value = rest;
    }
    parts
}

/// A hash that ignores the order of the items.
fn hash(value: &[u8]) -> u64 {
    items(value).map(|item| mix_bytes(1, item)).fold(0, u64::wrapping_add)
}
