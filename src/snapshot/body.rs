//! The body of a snapshot file as a stream for the Store.

use std::io::{self, Read};

use bytes::{Buf as _, Bytes};

use super::{CHUNK, SnapshotReader};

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
        (&mut self.chunk).reader().read(buf)
    }
}
