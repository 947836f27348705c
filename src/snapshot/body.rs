//! The body of a snapshot file as a stream for the Store.

use std::io::{self, Read};

use bytes::{Buf as _, Bytes};

use super::SnapshotReader;

/// How much is read from the disk at a time, in bytes.
const CHUNK: usize = 256 << 10;

/// Reads the body in chunks. Damage is an error in place of the last one.
#[derive(Debug)]
pub(crate) struct Body {
    reader: SnapshotReader,
    chunk: Bytes,
}

impl SnapshotReader {
    /// The unread rest of the body.
    pub(crate) fn into_body(self) -> Body {
        Body { reader: self, chunk: Bytes::new() }
    }
}

impl Read for Body {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        if self.chunk.is_empty() {
            self.chunk =
                self.reader.next_chunk(CHUNK).map_err(io::Error::other)?.unwrap_or_default();
        }
        let n = self.chunk.len().min(buf.len());
        self.chunk.copy_to_slice(buf.get_mut(..n).unwrap_or_default());
        Ok(n)
    }
}
