//! What the apply task records in the data directory for later runs: skipped entries, and where the
//! Store failed.
//!
//! Each note is an empty file whose name holds its data. So it needs no free block and cannot be
//! torn. `docs/internals/snapshot-format.md` lists the names. Every call blocks on the disk.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::sync::Arc;

use crate::consensus::replica::skip::ALL;
use crate::consensus::replica::skip::refusal::Lack;
use crate::consensus::replica::suspects::Culprit;
pub(crate) use crate::consensus::replica::suspects::Note;
use crate::error::StorageError;
use crate::storage::vfs::{self, OpenMode, Vfs};
use crate::store::skipping::{SkippedKey, SkippedKeys};
use crate::types::Index;

/// A file of release 0.5, which nothing reads any more.
const REPLY_FILE: &str = "reply-digests";
/// The state at the last graceful stop: see `applier::stopped`.
pub(crate) const STOPPED_FILE: &str = "stopped-state";

impl Note {
    fn name(self) -> String {
        match self {
            Self::Skipped(index) => format!("skipped-{index}"),
            Self::SkippedCommand { index, position: ALL } => format!("skipped-{index}-all"),
            Self::SkippedCommand { index, position } => format!("skipped-{index}-{position}"),
            Self::SkippedKey(SkippedKey { hash, index, time }) => {
                format!("skipped-key-{index}-{time}-{hash}")
            }
            Self::Refused { index, position } => format!("skip-refused-{index}-{position}"),
            Self::NoSpace { index, lack: Lack { position, done, is_unapplied, ballot } } => {
                let unsure = if is_unapplied { "" } else { "-unsure" };
                let ballot = ballot.map(|ballot| format!("-{ballot}")).unwrap_or_default();
                format!("apply-no-space-{index}-{position}-{done}{ballot}{unsure}")
            }
            Self::Listed(index) => format!("skip-listed-{index}"),
            Self::Unsettled { first, last } => format!("skip-unsettled-{first}-{last}"),
            Self::Applying { first, last } => format!("applying-{first}-{last}"),
            Self::Failed { first, last, unapplied, culprit } => {
                let culprit = match culprit {
                    Culprit::Unknown => String::new(),
                    Culprit::Sought => "-split".to_owned(),
                    Culprit::Command(position) => format!("-{position}"),
                    Culprit::Isolated(position) => format!("-split-{position}"),
                    Culprit::Hung(position) => format!("-hung-{position}"),
                    Culprit::Entry => "-all".to_owned(),
                };
                format!("apply-failed-{first}-{last}-{unapplied}{culprit}")
            }
        }
    }

    /// The inverse of [`Note::name`]. It builds every note that the numbers in the name could stand
    /// for, and returns the note with exactly this name.
    fn parse(name: &str) -> Option<Self> {
        // Every candidate below has one of these prefixes. This saves formatting them for other files.
        if !name.starts_with("skip") && !name.starts_with("apply") {
            return None;
        }

        // For example, `apply-failed-40-42-41-2` gives 40, 42, 41 and 2. Missing numbers become 0.
        let numbers: Vec<Index> = name.split('-').filter_map(|part| part.parse().ok()).collect();
        let [first, last, third, fourth] = [0, 1, 2, 3].map(|at| numbers.get(at).map_or(0, |n| *n));
        let failed = |culprit| Self::Failed { first, last, unapplied: third, culprit };
        let lack = Lack {
            position: last as u32,
            done: third as u32,
            is_unapplied: !name.ends_with("-unsure"),
            ballot: numbers.get(3).map(|ballot| *ballot as u32),
        };

        // A number that is too large for a position changes the name, and so matches no note.
        let candidates = [
            Self::Skipped(first),
            Self::SkippedCommand { index: first, position: ALL },
            Self::SkippedCommand { index: first, position: last as u32 },
            Self::SkippedKey(SkippedKey { index: first, time: last, hash: third }),
            Self::Listed(first),
            Self::Refused { index: first, position: last as u32 },
            Self::NoSpace { index: first, lack },
            Self::Unsettled { first, last },
            Self::Applying { first, last },
            failed(Culprit::Unknown),
            failed(Culprit::Sought),
            failed(Culprit::Command(fourth as u32)),
            failed(Culprit::Isolated(fourth as u32)),
            failed(Culprit::Hung(fourth as u32)),
            failed(Culprit::Entry),
        ];
        candidates.into_iter().find(|note| note.name() == name)
    }
}

/// The notes of one data directory: empty marker files that tell later runs which entries were
/// skipped, and where the Store failed.
#[derive(Clone, Debug)]
pub(crate) struct Notes {
    pub(in crate::runtime::driver::applier) vfs: Arc<dyn Vfs>,
    pub(in crate::runtime::driver::applier) dir: PathBuf,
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
        let is_own =
            |name: &str| [REPLY_FILE, STOPPED_FILE].contains(&name) || Note::parse(name).is_some();
        vfs::remove_all(&*self.vfs, &self.dir, is_own)
            .map_err(StorageError::io("remove notes in", &self.dir))
    }

    /// Adds and removes notes durably.
    ///
    /// # Errors
    /// `Io`.
    pub(crate) fn change(&self, add: &[Note], remove: &[Note]) -> Result<(), StorageError> {
        add.iter().try_for_each(|note| self.add(*note))?;
        remove.iter().try_for_each(|note| self.remove(*note))?;
        if add.is_empty() && remove.is_empty() { Ok(()) } else { self.sync() }
    }

    /// The skipped keys among the notes `found`. Further ones are recorded in this directory.
    pub(crate) fn skipped_keys(&self, found: &[Note]) -> SkippedKeys {
        let key = |note: &Note| if let Note::SkippedKey(key) = note { Some(*key) } else { None };
        let notes = self.clone();
        let record = move |keys: &[SkippedKey]| {
            let added: Vec<Note> = keys.iter().copied().map(Note::SkippedKey).collect();
            Ok(notes.change(&added, &[])?)
        };
        SkippedKeys::new(found.iter().filter_map(key).collect(), Box::new(record))
    }

    /// Adds a note. It survives a process crash, and after [`Notes::sync`] also a power loss.
    pub(crate) fn add(&self, note: Note) -> Result<(), StorageError> {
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

/// The indices of the entries that were skipped in earlier runs, whole or in part.
pub(crate) fn skipped(notes: &[Note]) -> BTreeSet<Index> {
    let index = |note: &Note| match note {
        Note::Skipped(index) | Note::SkippedCommand { index, .. } => Some(*index),
        Note::SkippedKey(_)
        | Note::Listed(_)
        | Note::Refused { .. }
        | Note::NoSpace { .. }
        | Note::Unsettled { .. }
        | Note::Applying { .. }
        | Note::Failed { .. } => None,
    };
    notes.iter().filter_map(index).collect()
}

/// Treats an error of the kind `harmless` as success.
fn unless(result: io::Result<()>, harmless: ErrorKind) -> io::Result<()> {
    result.or_else(|e| if e.kind() == harmless { Ok(()) } else { Err(e) })
}
