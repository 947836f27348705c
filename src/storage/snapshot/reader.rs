//! The reading side of every transfer: reads a snapshot or a backup in chunks, and verifies it.
//!
//! The *body* is the data of the Store, and the *head* is everything before it. The head begins
//! with the signature (8 bytes), the protocol version (at offset 8), the length of the head (at
//! 12), and the length of the protobuf header (at 16). The header, padding and a checksum follow.
//! `file`, `sequential` and `dir::scrub` each supply a `Source`.
//!
//! Invariant: the last bytes of the body are returned only if the checksum is right and the input
//! ends there.

use std::io::{self, Read};
use std::iter;
use std::path::PathBuf;

use bytes::{Buf as _, Bytes};
use prost::Message as _;

use super::cursor::Cursor;
use super::{CHUNK, CRC, MAGIC, MAX_HEAD, PREFIX};
use crate::base::internal::BackupLabel;
use crate::base::pb;
use crate::base::protocol::{self, NEWEST, OLDEST, Release};
use crate::base::shape;
use crate::error::StorageError;
use crate::types::SnapshotMeta;

/// A file or a stream.
pub(crate) trait Source {
    /// Returns fewer than `count` bytes only at the end. A stream is read in order, so it can
    /// ignore `offset`.
    fn read_at(&mut self, offset: u64, count: usize) -> io::Result<Vec<u8>>;
}

/// A file or stream to read a snapshot from, with the path and the remedy that its errors report.
#[derive(Debug)]
pub(super) struct Input<S> {
    pub(super) source: S,
    pub(super) path: PathBuf,
    pub(super) remedy: &'static str,
}

impl<S: Source> Input<S> {
    pub(super) fn read(&mut self, offset: u64, count: usize) -> Result<Vec<u8>, StorageError> {
        self.source.read_at(offset, count).map_err(StorageError::io("read", &self.path))
    }

    pub(super) fn corrupt(&self, offset: u64, reason: impl Into<String>) -> StorageError {
        let path = self.path.clone();
        let reason = reason.into();
        StorageError::Corrupt { path, offset, reason, remedy: self.remedy }
    }

    /// Reads and checks the head. If the signature is missing, `unknown` gets the first bytes and
    /// returns the error.
    pub(super) fn open(
        mut self,
        unknown: impl FnOnce(Self, Vec<u8>) -> Result<Reader<S>, StorageError>,
    ) -> Result<Reader<S>, StorageError> {
        let mut head = self.read(0, PREFIX)?;
        if head.len() < PREFIX || !head.starts_with(&MAGIC) {
            return unknown(self, head);
        }

        let len = u32_at(&head, 12).unwrap_or(0) as usize;
        if !(PREFIX + CRC..=MAX_HEAD).contains(&len) {
            return Err(self.corrupt(12, format!("invalid header length {len}")));
        }
        head.extend(self.read(PREFIX as u64, len - PREFIX)?);
        if head.len() < len {
            return Err(self.corrupt(head.len() as u64, "it is incomplete: the header is cut off"));
        }

        let (meta, label) = self.decode_head(&head)?;
        Ok(Reader { label, ..self.into_reader(meta, len) })
    }

    pub(super) fn into_reader(self, meta: SnapshotMeta, head_len: usize) -> Reader<S> {
        Reader {
            input: self,
            meta,
            label: BackupLabel::default(),
            head_len,
            cursor: Cursor::default(),
            has_ended: false,
        }
    }

    /// Decodes the metadata in a head whose length has been checked.
    fn decode_head(&self, head: &[u8]) -> Result<(SnapshotMeta, BackupLabel), StorageError> {
        let (covered, crc) = head.split_at(head.len() - CRC);
        if u32_at(crc, 0) != Some(crc32fast::hash(covered)) {
            return Err(self.corrupt(covered.len() as u64, "checksum of the head does not match"));
        }

        let version = u32_at(head, 8).unwrap_or(0);
        let header_len = u32_at(head, 16).unwrap_or(u32::MAX) as usize;
        let Some(header) = covered.get(PREFIX..).and_then(|rest| rest.get(..header_len)) else {
            return Err(self.corrupt(16, "the header length exceeds the space reserved for it"));
        };

        // The label and the header are different fields of the same protobuf bytes. Their errors
        // wait until the version is checked, so that a newer format is not reported as damage.
        let label = BackupLabel::decode(header);
        let header = shape::check(header, &shape::HEADER)
            .and_then(|()| pb::SnapshotHeader::decode(header).map_err(|e| e.to_string()));
        if !(OLDEST..=NEWEST).contains(&version) {
            let release = Release(header.map_or(0, |h| h.release));
            let reason = protocol::too_new(version, NEWEST, release);
            return Err(StorageError::foreign(&self.path, reason));
        }

        let malformed = |reason: String| self.corrupt(PREFIX as u64, format!("header: {reason}"));
        let header = header.map_err(malformed)?;
        let meta = SnapshotMeta::from_pb(header).map_err(malformed)?;
        let label = label.map_err(|e| malformed(e.to_string()))?;
        Ok((meta, label))
    }
}

/// The little-endian u32 at an offset. None beyond the end.
fn u32_at(bytes: &[u8], offset: usize) -> Option<u32> {
    bytes.get(offset..)?.first_chunk::<4>().map(|b| u32::from_le_bytes(*b))
}

/// Reads a body whose head has been checked.
#[derive(Debug)]
pub(crate) struct Reader<S> {
    pub(super) input: Input<S>,
    meta: SnapshotMeta,
    pub(super) label: BackupLabel,
    pub(super) head_len: usize,
    pub(super) cursor: Cursor,
    /// Whether the end of the body has been verified.
    has_ended: bool,
}

impl<S: Source> Reader<S> {
    pub(crate) fn meta(&self) -> &SnapshotMeta {
        &self.meta
    }

    pub(crate) fn label(&self) -> &BackupLabel {
        &self.label
    }

    /// The next bytes of the body, at most `max`. None after the last ones.
    ///
    /// # Errors
    /// `Corrupt` in place of the last bytes if the body is too short, too long or altered; `Io`.
    pub(crate) fn next_chunk(&mut self, max: usize) -> Result<Option<Bytes>, StorageError> {
        if self.has_ended {
            return Ok(None);
        }
        let len = self.cursor.next_len(&self.meta, max);
        let chunk = self.input.read(self.offset(), len)?;
        self.cursor.advance(&chunk);

        // The last chunk is returned only if the checksum is right and the input ends here.
        let is_cut_off = chunk.len() < len;
        if is_cut_off || self.cursor.offset() == self.meta.size {
            // Reading one more byte shows whether the input ends with the body.
            let excess = if is_cut_off { 0 } else { self.input.read(self.offset(), 1)?.len() };
            let fits = self.cursor.check_fits(&self.meta, excess);
            let whole = fits.and_then(|()| self.cursor.check_end(&self.meta));
            whole.map_err(|reason| self.input.corrupt(self.offset(), reason))?;
            self.has_ended = true;
        }
        Ok((!chunk.is_empty()).then(|| chunk.into()))
    }

    /// The rest of the body, in chunks of at most [`CHUNK`] bytes.
    pub(crate) fn chunks(mut self) -> impl Iterator<Item = Result<Bytes, StorageError>> {
        iter::from_fn(move || self.next_chunk(CHUNK).transpose())
    }

    /// The rest of the body as a stream for the Store.
    pub(crate) fn into_body(self) -> impl Read {
        concat(self.chunks())
    }

    /// Checks the rest of the body. A file can then be read again from the start of its body.
    ///
    /// # Errors
    /// As [`Reader::next_chunk`].
    pub(crate) fn verify(&mut self) -> Result<SnapshotMeta, StorageError> {
        while self.next_chunk(CHUNK)?.is_some() {}
        self.cursor = Cursor::default();
        self.has_ended = false;
        Ok(self.meta.clone())
    }

    fn offset(&self) -> u64 {
        self.head_len as u64 + self.cursor.offset()
    }
}

/// Joins chunks to a stream of bytes. The caller must pass no empty chunk, which would read as the
/// end of the stream.
pub(crate) fn concat<E: std::error::Error + Send + Sync + 'static>(
    chunks: impl Iterator<Item = Result<Bytes, E>>,
) -> impl Read {
    Concat {
        chunks: chunks.map(|chunk| chunk.map_err(io::Error::other)).fuse(),
        unread: Bytes::new(),
    }
}

struct Concat<I> {
    chunks: I,
    unread: Bytes,
}

impl<I: Iterator<Item = io::Result<Bytes>>> Read for Concat<I> {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        if self.unread.is_empty() {
            self.unread = self.chunks.next().transpose()?.unwrap_or_default();
        }
        (&mut self.unread).reader().read(buf)
    }
}
