//! Limits the nesting depth of MessagePack values, and provides enough stack for it: serde recurses
//! once per level.
//!
//! A *level* is an array or a map, and its *head* is the marker and the length before its values.
//! The byte 0xc1 begins no MessagePack value, so the codec uses it for the prefixes and suffixes of
//! its formats.

use smallvec::SmallVec;

/// Maximum nesting of arrays and maps in a new command or reply; a deeper value is refused. An enum
/// variant with data counts as a map. Documented at `MessagePack`.
pub(super) const MAX_DEPTH: usize = 1023;
/// Maximum nesting of a state. It is higher, because a state cannot be refused before it is
/// committed, and because release 0.2 allowed [`MAX_DEPTH`] levels without counting enums.
pub(super) const MAX_STATE_DEPTH: usize = 4095;
/// Maximum nesting when decoding stored data. Release 0.2 did not count enums, but overflowed its
/// stack far below this depth, so everything that it stored is accepted.
pub(super) const MAX_STORED_DEPTH: usize = 100_000;
/// Nesting up to this depth fits on any stack.
pub(super) const SHALLOW: usize = 16;
/// Bytes of stack for each level: several times what an unoptimised build takes for a large struct.
const STACK_PER_LEVEL: usize = 32 << 10;
/// The largest stack, in bytes. Only the pages that are used take memory.
const MAX_STACK: usize = 512 << 20;

/// Runs `work`, which recurses `depth` levels, on a new stack if the current one may be too small.
pub(super) fn with_stack<R>(depth: usize, work: impl FnOnce() -> R) -> R {
    if depth <= SHALLOW {
        return work();
    }
    let size = depth.saturating_mul(STACK_PER_LEVEL).min(MAX_STACK);
    stacker::maybe_grow(size, size, work)
}

/// The error message for a value that exceeds `limit`.
pub(super) fn too_deep(limit: usize) -> String {
    format!(
        "the value is nested more than {limit} levels deep: keep the parts of a recursive type in a list or a map"
    )
}

/// Whether a short value is at most [`SHALLOW`] levels deep and has no prefix or suffix, judged by
/// its bytes alone, which is several times faster than parsing them.
pub(super) fn is_plainly_shallow(bytes: &[u8]) -> bool {
    if bytes.len() > u8::MAX.into() {
        return false;
    }
    // A value of fewer than 16 bytes cannot have more than 16 levels.
    let Some(last) = bytes.last_chunk::<SHALLOW>() else {
        return !bytes.contains(&0xc1);
    };

    // A value is no deeper than the number of its bytes that look like the head of an array or a
    // map. They are counted in rows of 16, with one counter for each column, as one vector.
    let mut heads = [0_u8; SHALLOW];
    let (rows, rest) = bytes.as_chunks::<SHALLOW>();
    for row in rows {
        count_heads(&mut heads, row);
    }
    if !rest.is_empty() {
        // An overlapping row is faster than single bytes, and can only overestimate the depth.
        count_heads(&mut heads, last);
    }
    usize::from(heads.iter().map(|count| u16::from(*count)).sum::<u16>()) <= SHALLOW
}

#[inline(always)]
fn count_heads(heads: &mut [u8; SHALLOW], row: &[u8; SHALLOW]) {
    for (count, byte) in heads.iter_mut().zip(row) {
        // 0x80 to 0x9f begin a short map or array, and 0xdc to 0xdf a long one.
        *count += u8::from((byte & 0xe0 == 0x80) | (byte & 0xfc == 0xdc));
        // 0xc1 begins a prefix or a suffix. It sets the bit for 128, which counts as too many
        // heads.
        *count |= u8::from(*byte == 0xc1) << 7;
    }
}

/// Returns the depth of the first value in `bytes`, measured without recursion, and the bytes after
/// it. Malformed input is measured up to the error, which the decoder then reports.
///
/// # Errors
/// If the depth exceeds `limit`.
pub(super) fn of_bytes(mut bytes: &[u8], limit: usize) -> Result<(usize, &[u8]), String> {
    // Values remaining in the innermost open array or map, and in each enclosing one.
    let mut left = 1;
    let mut outer = SmallVec::<[u64; SHALLOW]>::new();
    let mut deepest = 0;

    while let Some(item) = next(&mut bytes) {
        left -= 1;
        if let Item::Level(values) = item {
            outer.push(left);
            left = values;
            deepest = deepest.max(outer.len());
            if deepest > limit {
                return Err(too_deep(limit));
            }
        }
        while left == 0 {
            let Some(around) = outer.pop() else { return Ok((deepest, bytes)) };
            left = around;
        }
    }
    Ok((deepest, &[]))
}

/// Splits a scalar, or the head of an array or a map, off the front.
pub(super) fn split_item<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    Some(split_counting(bytes)?.0)
}

/// As [`split_item`], together with the [`values_after`] the item.
#[inline(always)]
pub(super) fn split_counting<'a>(bytes: &mut &'a [u8]) -> Option<(&'a [u8], u64)> {
    let all = *bytes;
    let values = match next(bytes)? {
        Item::Level(values) => values,
        Item::Plain => 0,
    };
    Some((all.get(..all.len() - bytes.len())?, values))
}

/// How many values belong to the array or map with this head. 0 for a scalar.
pub(super) fn values_after(mut item: &[u8]) -> u64 {
    split_counting(&mut item).map_or(0, |(_, values)| values)
}

enum Item {
    Plain,
    /// The head of an array or a map, with the number of values that follow.
    Level(u64),
}

/// Consumes one item, following the format table of the MessagePack specification.
#[inline(always)]
fn next(bytes: &mut &[u8]) -> Option<Item> {
    let marker = *bytes.split_off_first()?;
    // Small numbers and short texts are most items, and are faster outside of the table.
    if marker < 0x80 {
        return Some(Item::Plain);
    }
    if marker & 0xe0 == 0xa0 {
        *bytes = bytes.get(usize::from(marker & 0x1f)..)?;
        return Some(Item::Plain);
    }

    // Reads a big-endian length of `size` bytes. Below, consecutive markers stand for sizes that
    // double, which the shifts compute: 0xc4, 0xc5 and 0xc6 have lengths of 1, 2 and 4 bytes.
    let mut length = |size: usize| {
        Some(bytes.split_off(..size)?.iter().fold(0, |n, byte| n << 8 | u64::from(*byte)))
    };

    let payload = match marker {
        // fixmap, fixarray, array 16 and 32, map 16 and 32. An entry of a map is two values.
        0x80..=0x8f => return Some(Item::Level(2 * u64::from(marker & 0x0f))),
        0x90..=0x9f => return Some(Item::Level(u64::from(marker & 0x0f))),
        0xdc | 0xdd => return Some(Item::Level(length(2 << (marker - 0xdc))?)),
        0xde | 0xdf => return Some(Item::Level(2 * length(2 << (marker - 0xde))?)),
        // fixint, nil and bool, which are only a marker.
        0x00..=0x7f | 0xc0..=0xc3 | 0xe0..=0xff => 0,
        // fixstr, bin, and ext with its type byte.
        0xa0..=0xbf => u64::from(marker & 0x1f),
        0xc4..=0xc6 => length(1 << (marker - 0xc4))?,
        0xc7..=0xc9 => length(1 << (marker - 0xc7))? + 1,
        // float, uint and int, fixext with its type byte, and str.
        0xca | 0xcb => 4 << (marker - 0xca),
        0xcc..=0xd3 => 1 << (marker & 0x03),
        0xd4..=0xd8 => (1 << (marker - 0xd4)) + 1,
        0xd9..=0xdb => length(1 << (marker - 0xd9))?,
    };
    bytes.split_off(..usize::try_from(payload).ok()?)?;
    Some(Item::Plain)
}
