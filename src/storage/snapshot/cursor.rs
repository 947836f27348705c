//! The decisions of a chunked transfer: how long the next chunk is, whether a chunk continues the
//! body, and whether the body is complete.
//!
//! Snapshot transfers, restores and backups all read through a [`Reader`](super::reader::Reader)
//! and receive through a [`SnapshotWriter`](super::dir::SnapshotWriter). Each of the two keeps a
//! [`Cursor`], which does no IO.

use crc32fast::Hasher;

use crate::types::SnapshotMeta;

/// The length and the checksum of the part of a body that has been read or written.
#[derive(Debug, Default)]
pub(super) struct Cursor {
    offset: u64,
    hasher: Hasher,
}

impl Cursor {
    /// A cursor after the first `offset` bytes, which have this checksum.
    pub(super) fn at(offset: u64, crc32: u32) -> Self {
        Self { offset, hasher: Hasher::new_with_initial(crc32) }
    }

    pub(super) fn offset(&self) -> u64 {
        self.offset
    }

    pub(super) fn crc32(&self) -> u32 {
        self.hasher.clone().finalize()
    }

    pub(super) fn advance(&mut self, chunk: &[u8]) {
        self.hasher.update(chunk);
        self.offset += chunk.len() as u64;
    }

    /// The length of the next chunk, at most `max`. It is 0 only at the end of the body.
    pub(super) fn next_len(&self, meta: &SnapshotMeta, max: usize) -> usize {
        meta.size.saturating_sub(self.offset).min(max.max(1) as u64) as usize
    }

    /// Checks that `len` more bytes do not exceed the body.
    pub(super) fn check_fits(&self, meta: &SnapshotMeta, len: usize) -> Result<(), String> {
        if len > self.next_len(meta, len) {
            return Err(format!("a body of {} bytes expected, more found", meta.size));
        }
        Ok(())
    }

    /// Checks that the bytes so far are the whole body.
    pub(super) fn check_end(&self, meta: &SnapshotMeta) -> Result<(), String> {
        let SnapshotMeta { size, crc32, .. } = *meta;
        if self.offset != size {
            let found = self.offset;
            return Err(format!(
                "it is incomplete: a body of {size} bytes expected, {found} found"
            ));
        }

        let found = self.crc32();
        if found != crc32 {
            return Err(format!("checksum of the body is {found:08x}, not {crc32:08x}"));
        }
        Ok(())
    }
}
