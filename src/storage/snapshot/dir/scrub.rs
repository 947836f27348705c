//! Verifies snapshots and staged backups in the background (R36).
//!
//! A check opens its file for each read, so that it never keeps a file from being replaced or
//! removed. Invariant: an error counts only if the file was not replaced since the check began.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use super::SnapshotDir;
use crate::error::StorageError;
use crate::storage::log::FileCheck;
use crate::storage::snapshot::REMEDY;
use crate::storage::snapshot::reader::{Input, Reader, Source};
use crate::storage::vfs::Vfs;
use crate::types::{BackupId, Position};

impl SnapshotDir {
    pub(crate) fn snapshot_check(&self, position: Position) -> Box<dyn FileCheck> {
        let dir = self.clone();
        let path = self.path(position);
        Box::new(Check { dir, path, position: Some(position), number: None, reader: None })
    }

    pub(crate) fn backup_check(&self, backup: BackupId) -> Box<dyn FileCheck> {
        let dir = self.clone();
        let path = self.backup_path(backup);
        Box::new(Check { dir, path, position: None, number: None, reader: None })
    }

    /// Whether the snapshot has a file once the scheduled removals are done.
    ///
    /// # Errors
    /// `Io` if the directory cannot be read.
    pub(crate) fn remains(&self, position: Position) -> Result<bool, StorageError> {
        self.shared.removals.wait();
        Ok(self.positions()?.contains(&position))
    }
}

/// A file that is opened for each read, and is read from the disk instead of the page cache.
#[derive(Debug)]
struct Uncached {
    vfs: Arc<dyn Vfs>,
    path: PathBuf,
}

impl Source for Uncached {
    fn read_at(&mut self, offset: u64, count: usize) -> io::Result<Vec<u8>> {
        self.vfs.read_uncached(&self.path, offset, count)
    }
}

/// The background check of one snapshot or staged backup.
#[derive(Debug)]
struct Check {
    dir: SnapshotDir,
    path: PathBuf,
    /// None for a backup, which is never replaced once the log names it.
    position: Option<Position>,
    /// The random id of the file at the first step. The id changes if the file is replaced.
    number: Option<u64>,
    reader: Option<Reader<Uncached>>,
}

impl FileCheck for Check {
    fn step(&mut self, max: usize) -> Result<usize, StorageError> {
        // The id is taken once, at the first step.
        self.number = self.number.or_else(|| self.current_number());
        match self.read(max) {
            // The file was replaced or removed meanwhile, so the check ends (0) without a finding.
            Err(_) if self.current_number() != self.number => Ok(0),
            read => read,
        }
    }
}

impl Check {
    fn current_number(&self) -> Option<u64> {
        self.position.map(|position| self.dir.number(position))
    }

    fn read(&mut self, max: usize) -> Result<usize, StorageError> {
        // An error drops the reader, so that the next step begins at the first byte.
        let mut reader = match self.reader.take() {
            Some(reader) => reader,
            None => self.open()?,
        };
        let chunk = reader.next_chunk(max)?;
        self.reader = Some(reader);
        Ok(chunk.map_or(0, |chunk| chunk.len()))
    }

    fn open(&self) -> Result<Reader<Uncached>, StorageError> {
        let source = Uncached { vfs: self.dir.shared.vfs.clone(), path: self.path.clone() };
        let input = Input { source, path: self.path.clone(), remedy: REMEDY };
        let reader = input.open(|input, _| Err(input.corrupt(0, "the signature is missing")))?;
        if self.position.is_some_and(|position| position != reader.meta().position) {
            return Err(reader.input.corrupt(0, "it holds another snapshot"));
        }
        Ok(reader)
    }
}
