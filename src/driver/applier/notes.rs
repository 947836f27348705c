//! What the apply task records in the data directory for later runs: skipped entries, and where the
//! Store failed.
//!
//! Each note is an empty file whose name holds its data. So it needs no free block and cannot be
//! torn, and earlier releases ignore it. `docs/snapshot-format.md` lists the names. Every call
//! blocks on the disk.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::sync::Arc;

use crate::error::StorageError;
pub(crate) use crate::replica::suspects::Note;
use crate::types::Index;
use crate::vfs::{self, OpenMode, Vfs};

impl Note {
    fn name(self) -> String {
        match self {
            Self::Skipped(index) => format!("skipped-{index}"),
            Self::Applying { first, last } => format!("applying-{first}-{last}"),
            Self::Failed { first, last, unapplied } => {
                format!("apply-failed-{first}-{last}-{unapplied}")
            }
        }
    }

    fn parse(name: &str) -> Option<Self> {
        let numbers: Vec<Index> = name.split('-').filter_map(|part| part.parse().ok()).collect();
        let note = match numbers[..] {
            [index] => Self::Skipped(index),
            [first, last] => Self::Applying { first, last },
            [first, last, unapplied] => Self::Failed { first, last, unapplied },
            _ => return None,
        };
        (note.name() == name).then_some(note)
    }
}

/// The notes of one data directory: empty marker files that tell later runs which entries were
/// skipped, and where the Store failed.
#[derive(Clone, Debug)]
pub(crate) struct Notes {
    vfs: Arc<dyn Vfs>,
    dir: PathBuf,
}

impl Notes {
    pub(crate) fn new(vfs: Arc<dyn Vfs>, dir: PathBuf) -> Self {
        Self { vfs, dir }
    }

    /// Reads all notes from the data directory.
    ///
    /// # Errors
    /// `Io`.
    pub(crate) fn read(&self) -> Result<Vec<Note>, StorageError> {
        match self.vfs.list(&self.dir) {
            Ok(names) => Ok(names.iter().filter_map(|name| Note::parse(name)).collect()),
            Err(e) if e.kind() == ErrorKind::NotFound => Ok(Vec::new()),
            Err(e) => Err(StorageError::io("list", &self.dir)(e)),
        }
    }

    /// Removes all notes durably, because they refer to a log that is gone.
    ///
    /// # Errors
    /// `Io`.
    pub(crate) fn clear(&self) -> Result<(), StorageError> {
        vfs::remove_all(&*self.vfs, &self.dir, |name| Note::parse(name).is_some())
            .map_err(StorageError::io("remove notes in", &self.dir))
    }

    /// Adds a note. It survives a process crash, and after [`Notes::sync`] also a power loss.
    pub(super) fn add(&self, note: Note) -> Result<(), StorageError> {
        let path = self.dir.join(note.name());
        let created = self.vfs.open(&path, OpenMode::Create).map(drop);
        unless(created, ErrorKind::AlreadyExists).map_err(StorageError::io("create", &path))
    }

    /// Removes a note's marker file.
    ///
    /// # Errors
    /// `Io`.
    pub(super) fn remove(&self, note: Note) -> Result<(), StorageError> {
        let path = self.dir.join(note.name());
        unless(self.vfs.remove(&path), ErrorKind::NotFound)
            .map_err(StorageError::io("remove", &path))
    }

    /// Makes the added and removed notes durable.
    ///
    /// # Errors
    /// `Io`.
    pub(super) fn sync(&self) -> Result<(), StorageError> {
        self.vfs.sync_dir(&self.dir).map_err(StorageError::io("sync directory", &self.dir))
    }

    /// The free space of the disk in bytes, if it is known.
    pub(super) fn free_space(&self) -> Option<u64> {
        self.vfs.free_space(&self.dir)
    }
}

/// The indices of the entries that were skipped in earlier runs.
pub(crate) fn skipped(notes: &[Note]) -> BTreeSet<Index> {
    let index = |note: &Note| match note {
        Note::Skipped(index) => Some(*index),
        Note::Applying { .. } | Note::Failed { .. } => None,
    };
    notes.iter().filter_map(index).collect()
}

fn unless(result: io::Result<()>, harmless: ErrorKind) -> io::Result<()> {
    result.or_else(|e| if e.kind() == harmless { Ok(()) } else { Err(e) })
}
