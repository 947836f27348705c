//! Puts small entries side by side into shared blocks, so that they need no allocation of their own.
//!
//! A block is freed with the last of its entries. They leave the log in order, so at most one block
//! is partly unused at either end.

use bytes::{Bytes, BytesMut};

use super::Packer;
use crate::base::pb;

/// The largest buffer whose entry is copied into a block, in bytes.
const SMALL: usize = 512;
/// Blocks grow up to this many bytes, so that a group with few writes holds little.
const MAX_BLOCK: usize = 8 << 10;

#[derive(Debug, Default)]
pub(in crate::consensus::node) struct Blocks {
    /// The empty buffer in which the next entry is packed.
    buffer: Vec<u8>,
    /// The unused rest of the current block.
    rest: BytesMut,
    /// The size with which the current block was allocated, in bytes.
    size: usize,
}

impl Blocks {
    /// As [`Packer::new`].
    pub(in crate::consensus::node) fn packer(&mut self, protocol: u32, capacity: usize) -> Packer {
        Packer::in_buffer(protocol, capacity, std::mem::take(&mut self.buffer))
    }

    /// As [`Packer::finish`].
    pub(in crate::consensus::node) fn finish(
        &mut self,
        packer: Packer,
        notes: &pb::Notes,
    ) -> Bytes {
        let mut data = packer.into_buffer(notes);
        if data.capacity() > SMALL {
            return data.into();
        }

        if self.rest.capacity() < data.len() {
            self.size = (2 * self.size).clamp(data.len(), MAX_BLOCK);
            self.rest = BytesMut::with_capacity(self.size);
        }
        self.rest.extend_from_slice(&data);
        data.clear();
        self.buffer = data;
        self.rest.split().freeze()
    }
}

#[test]
fn an_entry_in_a_block_has_the_bytes_of_one_that_stands_alone() {
    let (mut blocks, notes) = (Blocks::default(), pb::Notes { time: 7, ..pb::Notes::default() });
    let pack = |size: usize| {
        let command = vec![size.to_le_bytes()[0]; size];
        let (mut shared, mut alone) =
            (blocks.packer(super::V2, size), Packer::new(super::V2, size));
        shared.push(&command, false);
        alone.push(&command, false);
        (blocks.finish(shared, &notes), alone.finish(&notes))
    };
    let (shared, alone): (Vec<_>, Vec<_>) = (0..2 * SMALL).chain(0..SMALL).map(pack).unzip();
    assert_eq!(shared, alone);
}
