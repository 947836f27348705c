//! Long lists of bytes, such as a `Vec<u8>`, as MessagePack's `bin` and not as arrays of numbers.
//!
//! serde does not distinguish such a list from any other, and an array takes ten times as long. A
//! *packed* value has format 1, followed by [`PACKED_SUFFIX`].
//!
//! Invariant: every `bin` of at least [`MIN_PACKED`] bytes in a packed value stands for an array. So
//! [`unpack`] needs no type, and returns exactly the bytes that the value has without packing.

use crate::state::typed::depth::{self, MAX_STORED_DEPTH};
use crate::state::typed::fields::defaults;
use crate::state::typed::marks::PACKED_SUFFIX;
use crate::state::typed::nils;
use crate::state::typed::scalar::MIN_PACKED;

/// Returns the bytes of a packed value with arrays in place of its `bin`s, and without its suffix.
/// None if `bytes` is not a packed value.
pub(crate) fn unpack(bytes: &[u8]) -> Option<Vec<u8>> {
    let (bytes, defaults) = bytes.split_at(defaults::strip(bytes).len());
    let (_, value) = nils::split(bytes);
    let mut rest = value.strip_suffix(&PACKED_SUFFIX)?;
    // The suffix must follow the value. A value that is not packed may end with the same bytes.
    let (_, after_value) = depth::of_bytes(value, MAX_STORED_DEPTH).ok()?;
    if after_value != PACKED_SUFFIX {
        return None;
    }

    // The header of format 4, if there is one, stays as it is.
    let header = &bytes[..bytes.len() - value.len()];
    let mut out = Vec::with_capacity(bytes.len());
    out.extend_from_slice(header);
    while let Some(item) = depth::split_item(&mut rest) {
        match item {
            // `bin 8`, `bin 16` and `bin 32`: a marker, the length, and the bytes.
            [0xc4, _, list @ ..] | [0xc5, _, _, list @ ..] | [0xc6, _, _, _, _, list @ ..]
                if list.len() >= MIN_PACKED =>
            {
                rmp_serde::encode::write(&mut out, list).ok()?;
            }
            _ => out.extend_from_slice(item),
        }
    }
    out.extend_from_slice(defaults);
    Some(out)
}
