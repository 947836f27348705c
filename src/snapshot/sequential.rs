//! Reads a backup once from beginning to end, so that it can come through a pipe or from the
//! network.
//!
//! Invariant: the last bytes of the body are returned only if the checksum is right and the input
//! ends there.

use std::fs::File;
use std::io::{Read, Seek};
use std::path::{Path, PathBuf};

use bytes::Bytes;

use super::{BACKUP_REMEDY, CHUNK, CRC, MAGIC, MAX_HEAD, PREFIX, decode_head, io_error, u32_at};
use crate::error::StorageError;
use crate::types::SnapshotMeta;

/// How many bytes are enough to recognise the [`WRAPPERS`].
const SAMPLE: u64 = 512;

/// Formats in which a backup is often kept: the offset and the bytes of the signature, the name,
/// and a command that writes the content to standard output.
const WRAPPERS: [(usize, &[u8], &str, &str); 7] = [
    (0, b"\x1f\x8b", "compressed with gzip", "gzip -dc"),
    (0, b"\x28\xb5\x2f\xfd", "compressed with zstd", "zstd -dc"),
    (0, b"\xfd7zXZ\0", "compressed with xz", "xz -dc"),
    (0, b"\x04\x22\x4d\x18", "compressed with lz4", "lz4 -dc"),
    (0, b"BZh", "compressed with bzip2", "bzip2 -dc"),
    (0, b"PK\x03\x04", "a zip archive", "unzip -p"),
    (257, b"ustar", "a tar archive", "tar -xOf"),
];

/// Reads and verifies a backup from any reader, without seeking.
#[derive(Debug)]
pub(crate) struct BackupReader<R> {
    input: Input<R>,
    meta: SnapshotMeta,
    /// The bytes of the body that have not been read. None: the end has been verified.
    left: Option<u64>,
    hasher: crc32fast::Hasher,
}

impl BackupReader<File> {
    /// Opens a file or a pipe. A regular file is verified first, so that damage is found before any
    /// of it is used.
    ///
    /// # Errors
    /// As [`BackupReader::new`] and [`BackupReader::next_chunk`].
    pub(crate) fn open(path: &Path) -> Result<Self, StorageError> {
        let mut file = File::open(path).map_err(|e| io_error("open", path, e))?;
        if file.metadata().map_err(|e| io_error("measure", path, e))?.is_file() {
            BackupReader::new(&file, path)?.verify()?;
            file.rewind().map_err(|e| io_error("read", path, e))?;
        }
        Self::new(file, path)
    }
}

impl<R: Read> BackupReader<R> {
    /// Reads and checks the head. `name` stands for the input in errors.
    ///
    /// # Errors
    /// `Foreign` if the input has another format or is of a newer release, `Corrupt`, `Io`.
    pub(crate) fn new(reader: R, name: &Path) -> Result<Self, StorageError> {
        let mut input = Input { reader, name: name.to_owned(), offset: 0 };
        let mut head = input.read(PREFIX as u64)?;
        if !head.starts_with(&MAGIC) || head.len() < PREFIX {
            head.extend(input.read(SAMPLE)?);
            return Err(input.no_backup(&head));
        }
        let len = u32_at(&head, 12).unwrap_or(0) as usize;
        if !(PREFIX + CRC..=MAX_HEAD).contains(&len) {
            return Err(input.corrupt(12, format!("invalid header length {len}")));
        }
        head.extend(input.read((len - PREFIX) as u64)?);
        if head.len() < len {
            return Err(input.corrupt(input.offset, "it is incomplete: it ends in its head"));
        }
        let meta = decode_head(&head, name).map_err(|error| match error {
            StorageError::Corrupt { offset, reason, .. } => input.corrupt(offset, reason),
            other => other,
        })?;
        Ok(Self { input, left: Some(meta.size), meta, hasher: crc32fast::Hasher::new() })
    }

    pub(crate) fn meta(&self) -> &SnapshotMeta {
        &self.meta
    }

    /// The next bytes of the body. None after the last ones.
    ///
    /// # Errors
    /// `Corrupt` in place of the last bytes if the body is too short, too long or altered; `Io`.
    pub(crate) fn next_chunk(&mut self) -> Result<Option<Bytes>, StorageError> {
        let Some(left) = self.left else { return Ok(None) };
        let chunk = self.input.read(left.min(CHUNK as u64))?;
        let (size, rest) = (self.meta.size, left - chunk.len() as u64);
        if (chunk.len() as u64) < left.min(CHUNK as u64) {
            let found = size - rest;
            let reason =
                format!("it is incomplete: a body of {size} bytes expected, {found} found");
            return Err(self.input.corrupt(self.input.offset, reason));
        }
        self.hasher.update(&chunk);
        if rest == 0 {
            self.check_end()?;
        }
        self.left = (rest > 0).then_some(rest);
        Ok((!chunk.is_empty()).then(|| chunk.into()))
    }

    /// Reads and checks the rest.
    ///
    /// # Errors
    /// As [`BackupReader::next_chunk`].
    pub(crate) fn verify(mut self) -> Result<SnapshotMeta, StorageError> {
        while self.next_chunk()?.is_some() {}
        Ok(self.meta)
    }

    fn check_end(&mut self) -> Result<(), StorageError> {
        let (SnapshotMeta { size, crc32, .. }, end) = (&self.meta, self.input.offset);
        if !self.input.read(1)?.is_empty() {
            let reason = format!("a body of {size} bytes expected, more found");
            return Err(self.input.corrupt(end, reason));
        }
        let found = self.hasher.clone().finalize();
        if found != *crc32 {
            let reason = format!("checksum of the body is {found:08x}, not {crc32:08x}");
            return Err(self.input.corrupt(end - size, reason));
        }
        Ok(())
    }
}

#[derive(Debug)]
struct Input<R> {
    reader: R,
    name: PathBuf,
    offset: u64,
}

impl<R: Read> Input<R> {
    /// Returns fewer than `count` bytes only at the end.
    fn read(&mut self, count: u64) -> Result<Vec<u8>, StorageError> {
        let mut bytes = Vec::with_capacity(count.min(CHUNK as u64) as usize);
        let read = self.reader.by_ref().take(count).read_to_end(&mut bytes);
        self.offset += read.map_err(|e| io_error("read", &self.name, e))? as u64;
        Ok(bytes)
    }

    fn corrupt(&self, offset: u64, reason: impl Into<String>) -> StorageError {
        let (path, reason) = (self.name.clone(), reason.into());
        StorageError::Corrupt { path, offset, reason, remedy: BACKUP_REMEDY }
    }

    /// The error for an input that begins with `sample`, and not as a backup does.
    fn no_backup(&self, sample: &[u8]) -> StorageError {
        let wrapper = WRAPPERS.iter().find(|(offset, signature, ..)| {
            sample.get(*offset..).is_some_and(|rest| rest.starts_with(signature))
        });
        let reason = match wrapper {
            Some((.., format, command)) => format!(
                "it is {format}: unpack it first, or pass it through a pipe, as in `{command} \
                 FILE | raftctl verify -` or `restore -`"
            ),
            None if sample.is_empty() => return self.corrupt(0, "it is empty"),
            None => return self.corrupt(0, "it is not a backup: the signature is missing"),
        };
        StorageError::Foreign { path: self.name.clone(), reason }
    }
}
