//! Hashes a long list of bytes in a state, such as a `Vec<u8>`, without a call for each byte.
//!
//! Invariant: the digest is the one that the walk would compute item by item, unless the order
//! counts and the format is not [`StateFormat::Items`].

use rmp_serde::encode::Error;
use serde::ser::Error as _;

use super::Order;
use crate::state::typed::scalar::{BYTE, BYTE_ITEMS, number};
use crate::state::typed::stored::StateWalk;
use crate::types::digest::{StateFormat, mix, mix_bytes};

/// The bytes that are hashed at once. This is a part of [`StateFormat::Blocks`].
const BLOCK: usize = 1024;

/// Continues `digest` with a list of `length` bytes. `next` fills a block with the next ones.
pub(super) fn digest(
    state: &StateWalk<'_>,
    order: Order,
    mut digest: u64,
    length: usize,
    next: &mut dyn FnMut(&mut [u8]),
) -> Result<u64, Error> {
    let mut buffer = [0; BLOCK];
    let mut first = None;
    for start in (0..length).step_by(BLOCK) {
        let block = &mut buffer[..BLOCK.min(length - start)];
        next(block);
        state.account(block.len()).map_err(Error::custom)?;

        let bytes = block.iter().copied();
        if order == Order::InDoubt && bytes.clone().any(|b| *first.get_or_insert(b) != b) {
            state.is_partial.set(true);
        }
        digest = match (order, state.format) {
            (Order::Counts, StateFormat::Blocks | StateFormat::Bare) => mix_bytes(digest, block),
            (Order::Counts, StateFormat::Items) => {
                bytes.map(|byte| number(BYTE, byte.into())).fold(digest, mix)
            }
            (Order::InDoubt | Order::Ignored, _) => {
                bytes.map(|byte| BYTE_ITEMS[usize::from(byte)]).fold(digest, u64::wrapping_add)
            }
        };
    }
    Ok(digest)
}
