//! Finds the fields of an encoded value that this program does not know.
//!
//! The candidates are the keys that are missing once the decoded value is encoded again. An alias,
//! an omitted default and a field of the type `IgnoredAny` are missing too, so each name is tested.
//! The codec calls this only if decoding has skipped or buffered something.

use std::collections::{BTreeMap, HashSet};

use super::entries::{Child, Entry, Value};
use super::{Again, Repeat, defaults};
use crate::types::digest::{mix, mix_bytes};

/// Further names are not tested. Each test decodes the value twice.
const MAX_NAMES: usize = 64;
/// A name is tested in this many structs with different fields. It then counts as unknown in further
/// ones if it was unknown in any.
const MAX_STRUCTS: usize = 8;

/// The name of each unknown field, and whether it holds anything but its default.
pub(in crate::state::typed) type Unknown<'a> = BTreeMap<&'a [u8], bool>;

/// `again` is the value that `bytes` decode to.
pub(in crate::state::typed) fn find<'a>(
    bytes: &'a [u8],
    again: &Again,
    repeat: Repeat<'_>,
) -> Unknown<'a> {
    let (stored, kept) = (Value::new(bytes), Value::new(&again.bytes));
    let mut unknown = Unknown::new();
    if bytes.starts_with(&again.bytes) || sum_of_keys(stored) == sum_of_keys(kept) {
        return unknown;
    }

    let mut paths = HashSet::new();
    each_path(kept, &mut |path, _| {
        paths.insert(path);
        true
    });

    let is_unknown = |entry: &Entry| {
        repeat(&stored.doubled(entry)).is_some()
            && repeat(&stored.garbled([entry])).is_some_and(|lost| lost.shape.matches(again.shape))
    };
    let mut tested = BTreeMap::<&[u8], BTreeMap<u64, bool>>::new();
    let mut siblings = stored.siblings_of();
    let mut test = |name, entry: &Entry| {
        if tested.len() == MAX_NAMES && !tested.contains_key(name) {
            return false;
        }
        let (structs, owner) = (tested.entry(name).or_default(), siblings(entry));
        if structs.len() == MAX_STRUCTS && !structs.contains_key(&owner) {
            return structs.values().any(|is_unknown| *is_unknown);
        }
        *structs.entry(owner).or_insert_with(|| is_unknown(entry))
    };
    let defaults = defaults::Listed::of(stored);
    let mut is_some_nil = stored.some_nils();
    each_path(stored, &mut |path, entry| {
        let is_kept = paths.contains(&path);
        if let Some(name) = stored.name(entry).filter(|_| !is_kept)
            && test(name, entry)
        {
            let is_default = defaults.has(name, stored.value(entry)) && !is_some_nil(entry);
            *unknown.entry(name).or_default() |= !is_default;
        }
        is_kept
    });
    unknown
}

/// Visits each entry with a hash of its path, and goes into its value if `visit` returns true.
fn each_path(value: Value<'_>, visit: &mut dyn FnMut(u64, &Entry) -> bool) {
    value.walk(0, |parent, child| match child {
        Child::Item(position) => Some(mix(*parent, position)),
        Child::Entry(entry) => {
            let path = mix_bytes(*parent, value.key(&entry));
            visit(path, &entry).then_some(path)
        }
    });
}

/// A hash of all paths that ignores every order, and takes no memory.
fn sum_of_keys(value: Value<'_>) -> u64 {
    let mut sum = 0_u64;
    value.walk(0, |parent, child| {
        let Child::Entry(entry) = child else { return Some(*parent) };
        let path = mix_bytes(*parent, value.key(&entry));
        sum = sum.wrapping_add(path);
        Some(path)
    });
    sum
}
