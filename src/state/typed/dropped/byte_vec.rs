//! Decodes a `Vec<u8>` from a `bin` with one copy. serde pushes each byte by itself, which takes
//! fifty times as long.

use std::any::type_name;

use serde::de::value::SeqDeserializer;
use serde::de::{self, Visitor};

/// Whether `V` is serde's own visitor for a `Vec<u8>`. The compiler decides this condition. If serde
/// renames the visitor, decoding only becomes slower.
#[inline(always)]
pub(super) fn is_made_by<V>() -> bool {
    type_name::<V>().starts_with("serde_core::") && type_name::<V>().ends_with("::VecVisitor<u8>")
}

/// Whether this part of `input` follows the header of a `bin`. rmp-serde also offers a string of
/// invalid UTF-8 as bytes, and no `Vec<u8>` accepts that.
pub(super) fn is_bin(input: &[u8], part: &[u8]) -> bool {
    let before = input.get(..part.as_ptr().addr().wrapping_sub(input.as_ptr().addr()));
    let before = before.unwrap_or_default();
    let length = (part.len() as u64).to_be_bytes();
    [(0xc4, 1), (0xc5, 2), (0xc6, 4)].into_iter().any(|(marker, width)| {
        let (high, low) = length.split_at(length.len() - width);
        high.iter().all(|byte| *byte == 0)
            && before.strip_suffix(low).and_then(<[u8]>::last) == Some(&marker)
    })
}

/// Builds the value of a visitor for which [`is_made_by`] holds.
pub(super) fn copy<'de, V: Visitor<'de>, E: de::Error>(
    visitor: V,
    bytes: &[u8],
) -> Result<V::Value, E> {
    let mut value = visitor.visit_seq(SeqDeserializer::<_, E>::new(std::iter::empty::<u8>()))?;
    let list = castaway::cast!(&mut value, &mut Vec<u8>);
    *list.map_err(|_| E::custom("invariant: the visitor makes a Vec<u8>"))? = bytes.to_vec();
    Ok(value)
}

#[cfg(test)]
mod tests {
    use crate::state::typed::{Codec, MessagePack};

    #[test]
    fn exactly_the_inputs_are_accepted_that_serde_itself_accepts() {
        for length in [0_usize, 1, 31, 0xc4, 0xc4c4, 0x1_c4c5] {
            for marker in [0xc4, 0xc5, 0xc6, 0xd9, 0xda, 0xdb, 0xdc, 0xdd] {
                let width = match marker {
                    0xc4 | 0xd9 => 1,
                    0xc5 | 0xda | 0xdc => 2,
                    _ => 4,
                };
                for byte in [7, 0xff] {
                    let header = [&[marker], &(length as u32).to_be_bytes()[4 - width..]].concat();
                    let body = vec![byte; length % (1 << (8 * width))];
                    let input = [header, body].concat();
                    let expected = rmp_serde::from_slice::<Vec<u8>>(&input).ok();
                    let decoded = MessagePack::decode::<Vec<u8>>(&input).ok();
                    assert!(decoded == expected, "{marker:x}, {length} times {byte}");
                }
            }
        }
    }
}
