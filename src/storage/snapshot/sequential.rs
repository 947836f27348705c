//! Reads a backup once from beginning to end, so that it can come through a pipe or from the
//! network.

use std::fs::File;
use std::io::{self, Read, Seek};
use std::path::Path;

use super::reader::{Input, Reader, Source};
use super::{BACKUP_REMEDY, CHUNK};
use crate::error::StorageError;

/// How many bytes are enough to recognise the [`WRAPPERS`].
const SAMPLE: usize = 512;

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
pub(crate) type BackupReader<R> = Reader<R>;

impl<R: Read> Source for R {
    fn read_at(&mut self, _offset: u64, count: usize) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::with_capacity(count.min(CHUNK));
        self.by_ref().take(count as u64).read_to_end(&mut bytes)?;
        Ok(bytes)
    }
}

impl BackupReader<File> {
    /// Opens a file or a pipe. A regular file is verified first, so that damage is found before any
    /// of it is used.
    ///
    /// # Errors
    /// As [`BackupReader::new`] and [`BackupReader::next_chunk`].
    pub(crate) fn open(path: &Path) -> Result<Self, StorageError> {
        let mut file = File::open(path).map_err(StorageError::io("open", path))?;
        if file.metadata().map_err(StorageError::io("measure", path))?.is_file() {
            BackupReader::new(&file, path)?.verify()?;
            file.rewind().map_err(StorageError::io("read", path))?;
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
        Input { source: reader, path: name.to_owned(), remedy: BACKUP_REMEDY }.open(no_backup)
    }
}

/// Fails with the error for an input that begins with `sample`, and not as a backup does.
fn no_backup<R: Read>(mut input: Input<R>, mut sample: Vec<u8>) -> Result<Reader<R>, StorageError> {
    sample.extend(input.read(sample.len() as u64, SAMPLE)?);
    let wrapper = WRAPPERS.iter().find(|(offset, signature, ..)| {
        sample.get(*offset..).is_some_and(|rest| rest.starts_with(signature))
    });
    let reason = match wrapper {
        Some((.., format, command)) => format!(
            "it is {format}: unpack it first, or pass it through a pipe, as in `{command} \
             FILE | raftctl verify -` or `restore -`"
        ),
        None if sample.starts_with(b"SQLite format 3\0") => {
            "it is a SQLite database: make a backup of it with raftline::sqlite::import".to_owned()
        }
        None if sample.is_empty() => return Err(input.corrupt(0, "it is empty")),
        None => return Err(input.corrupt(0, "it is not a backup: the signature is missing")),
    };
    Err(StorageError::Foreign { path: input.path, reason })
}
