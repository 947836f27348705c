//! Reads a snapshot or a backup from a file, whose length is known and which can be read again.
//!
//! The *body* of the file is the data of the Store, and the *head* is the metadata before it. A
//! *label* is further fields in the head of a backup, such as its group and its agreed time.

use std::io::{self, Write};
use std::path::Path;

use bytes::Bytes;

use super::cursor::Cursor;
use super::reader::{Input, Reader, Source};
use super::{CHUNK, labelled_head, page_cache};
use crate::base::internal::BackupLabel;
use crate::base::zoo::{self, Bug};
use crate::error::StorageError;
use crate::storage::vfs::{OpenMode, Vfs, VfsFile, read_full};

/// Reads and verifies a snapshot file.
pub(crate) type SnapshotReader = Reader<OpenFile>;

/// A file, and its length when it was opened.
#[derive(Debug)]
pub(crate) struct OpenFile {
    pub(super) file: Box<dyn VfsFile>,
    pub(super) len: u64,
}

impl Source for OpenFile {
    fn read_at(&mut self, offset: u64, count: usize) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; self.len.saturating_sub(offset).min(count as u64) as usize];
        let read = read_full(&*self.file, &mut bytes, offset)?;
        bytes.truncate(read);
        if let Some(done) = page_cache::evictable(offset..offset + read as u64) {
            self.file.evict(done);
        }
        Ok(bytes)
    }
}

impl SnapshotReader {
    /// Opens a file, and checks its head and its length. `remedy` is reported with any damage.
    ///
    /// # Errors
    /// `Corrupt` for damage, `Foreign` if a newer release wrote the file, `Io`.
    pub(crate) fn of_file(
        vfs: &dyn Vfs,
        path: &Path,
        remedy: &'static str,
    ) -> Result<Self, StorageError> {
        let file = vfs.open(path, OpenMode::Read).map_err(StorageError::io("open", path))?;
        let len = file.len().map_err(StorageError::io("measure", path))?;
        let input = Input { source: OpenFile { file, len }, path: path.to_owned(), remedy };
        let no_signature = "it is not a snapshot: the signature is missing";
        let reader = input.open(|input, _| Err(input.corrupt(0, no_signature)))?;

        let size = reader.meta().size;
        let found = len - reader.head_len as u64;
        if size != found {
            let reason = format!("a body of {size} bytes expected, {found} found");
            return Err(reader.input.corrupt(len, reason));
        }
        Ok(reader)
    }

    /// Checks the whole body, and returns the reader at its start.
    ///
    /// # Errors
    /// `Corrupt`, `Io`.
    pub(crate) fn verified(mut self) -> Result<Self, StorageError> {
        self.verify()?;
        Ok(self)
    }

    /// Skips the first bytes of the body, which have this checksum. The checksum of the whole body
    /// is still verified at its end.
    ///
    /// A resumed transfer calls this with the part that the receiver already has (R24).
    pub(crate) fn skip(&mut self, bytes: u64, crc32: u32) {
        let crc32 = if zoo::has(Bug::ResumedUnchecked) { 0 } else { crc32 };
        self.cursor = Cursor::at(bytes.min(self.meta().size), crc32);
    }

    /// Returns the rest of the body after checking it.
    ///
    /// # Errors
    /// `Corrupt`, `Io`.
    #[cfg(any(test, feature = "testing"))]
    pub(crate) fn read_all(mut self) -> Result<Vec<u8>, StorageError> {
        Ok(self.next_chunk(usize::MAX)?.unwrap_or_default().into())
    }

    /// Makes copies of this file carry this label.
    pub(crate) fn with_label(mut self, label: BackupLabel) -> Self {
        self.label = label;
        self
    }

    /// The head that a copy gets because of its label. None if the copy keeps the head of the file.
    fn new_head(&self) -> Option<Vec<u8>> {
        (self.label != BackupLabel::default()).then(|| labelled_head(self.meta(), &self.label))
    }

    /// The length of the whole file, in bytes.
    pub(crate) fn file_len(&self) -> u64 {
        self.new_head().map_or(self.input.source.len, |head| head.len() as u64 + self.meta().size)
    }

    /// The whole file, head and body, in chunks of at most [`CHUNK`] bytes.
    pub(crate) fn file_chunks(mut self) -> impl Iterator<Item = Result<Bytes, StorageError>> {
        let head = match self.new_head() {
            Some(head) => Ok(head),
            None => self.input.read(0, self.head_len),
        };
        let head = match head {
            Ok(head) => head.chunks(CHUNK).map(|part| Ok(Bytes::copy_from_slice(part))).collect(),
            Err(error) => vec![Err(error)],
        };
        head.into_iter().chain(self.chunks())
    }

    /// Writes a copy of the whole file.
    ///
    /// # Errors
    /// `Corrupt`, `Io`. The output is then incomplete, which its reader detects.
    pub(crate) fn copy_to(self, out: &mut dyn Write) -> Result<(), StorageError> {
        let path = self.input.path.clone();
        let write_error = || StorageError::io("write a copy of", &path);
        for chunk in self.file_chunks() {
            out.write_all(&chunk?).map_err(write_error())?;
        }
        out.flush().map_err(write_error())
    }
}
