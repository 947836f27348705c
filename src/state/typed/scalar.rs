//! The digests of numbers, names and bytes. `kind` distinguishes equal bits of different types.
//!
//! `shape` calls these functions for the leaves of a value, and assigns the kinds. To *pack* a list
//! of bytes is to write it as MessagePack's `bin`, and not as an array: see `codec::packed`.

use crate::types::digest::{mix, mix_bytes};

/// The digest of a blank value, such as `None`, zero, false or an empty collection, is the number
/// of its kind, which is below this.
pub(super) const KINDS: u64 = 32;
/// A hash of each byte value.
static BYTE_HASHES: [u64; 256] = {
    let mut hashes = [0; 256];
    let mut byte = 0;
    while byte < hashes.len() {
        hashes[byte] = mix(0, byte as u64);
        byte += 1;
    }
    hashes
};
/// The kind of a `u8`.
pub(super) const BYTE: u64 = 6;
/// The kinds of an `i128` and a `u128`.
const SIGNED: u64 = 5;
const UNSIGNED: u64 = 10;
/// What each `u8` adds to the digest of a sequence whose order does not count.
pub(super) static BYTE_ITEMS: [u64; 256] = {
    let mut hashes = [0; 256];
    let mut byte = 0;
    while byte < hashes.len() {
        hashes[byte] = mix(0, number(BYTE, byte as u64));
        byte += 1;
    }
    hashes
};
/// A shorter list of bytes is never packed. This is a part of the stored format.
pub(super) const MIN_PACKED: usize = 64;

/// The length of a sequence, if it is a list of bytes that can be packed. `item` is the type name
/// of its items, and the pair is the `size_hint` of its iterator, which must be exact.
#[inline(always)]
pub(super) fn packed_length(item: &str, (least, most): (usize, Option<usize>)) -> Option<usize> {
    if item == std::any::type_name::<&u8>() && least >= MIN_PACKED && most == Some(least) {
        return most;
    }
    None
}

#[inline]
pub(super) const fn number(kind: u64, bits: u64) -> u64 {
    if bits == 0 { kind } else { mix(kind, bits) }
}

/// The digest of an integer of any type. One that a `u64` can hold counts as a `u8`, whose lists
/// have a faster path.
#[inline]
pub(super) fn integer<N: Copy + TryInto<u64> + TryInto<i128>>(value: N, bits: u128) -> u64 {
    match (TryInto::<u64>::try_into(value), TryInto::<i128>::try_into(value)) {
        (Ok(value), _) => number(BYTE, value),
        (Err(_), Ok(_)) => wide_number(SIGNED, bits),
        (Err(_), Err(_)) => wide_number(UNSIGNED, bits),
    }
}

pub(super) fn wide_number(kind: u64, bits: u128) -> u64 {
    if bits == 0 { kind } else { mix(mix(kind, (bits >> 64) as u64), bits as u64) }
}

/// All NaNs have one digest, and so have both zeros. The sign and payload of a NaN, and the sign of
/// some zeros, depend on the processor.
pub(super) fn float(kind: u64, value: f64) -> u64 {
    match value {
        // This pattern also matches -0.0.
        0.0 => kind,
        _ if value.is_nan() => mix(kind, u64::MAX),
        _ => mix(kind, value.to_bits()),
    }
}

#[inline]
pub(super) fn named(kind: u64, names: &[&str]) -> u64 {
    names.iter().fold(kind, |digest, name| mix_bytes(digest, name.as_bytes()))
}

/// Hashes how often each byte occurs.
pub(super) fn unordered_bytes(kind: u64, bytes: &[u8]) -> u64 {
    let hashes = bytes.iter().map(|byte| BYTE_HASHES[usize::from(*byte)]);
    mix(kind, hashes.fold(0, u64::wrapping_add))
}
