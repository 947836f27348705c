//! Writes contents that no cluster holds yet into a backup.
//!
//! A program with existing data uses this to give a new cluster its first state: it writes the
//! backup, and restores it like any other. `import` does so for a Store. `NewBackup` writes the
//! file, also for the imports and conversions of databases.
//!
//! It never changes its source. Invariants:
//! - A backup gets its name only when it is complete, checked and synced.
//! - It replaces no file.
//! - All temporary files are in a directory of their own, so those of a killed run hinder no other.

use std::fs;
use std::io::{self, BufWriter, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures::FutureExt;

use crate::base::internal::BackupLabel;
use crate::base::protocol::FLOOR;
use crate::base::{system, tasks};
use crate::error::{Error, Result, StorageError};
use crate::storage::snapshot::CHUNK;
use crate::storage::snapshot::dir::{SnapshotDir, SnapshotWriter};
use crate::storage::vfs::{RealVfs, Vfs};
use crate::store::idempotency::{snapshot_check, without_keys};
use crate::store::stream::{BoxError, Snapshot};
use crate::store::{SnapshotCheck, Store, panic_text};
use crate::types::{ClusterId, ConfState, Membership, Position};

/// Writes the contents of a Store to the new file `backup`, without a node.
/// [`offline::restore_backup`](crate::offline::restore_backup) or `raftctl restore` then makes that
/// the first state of a cluster, and `Kind::create_from` that of a group. [`manual::coming_from`](crate::manual::coming_from) has
/// the steps.
///
/// Pass a [`Store`], `Durable::new(store)?` for a [`DurableStore`](crate::DurableStore), or
/// `typed::Machine::<M>::new(state)` for a `StateMachine`. The Store is only read: the view from
/// [`Store::capture`] is streamed into the file, which [`Store::check_snapshot`] then checks.
///
/// ```no_run
/// # async fn move_in(existing: impl raftline::Store) -> raftline::Result<()> {
/// raftline::import(&existing, "first.backup").await?;
/// raftline::offline::restore_backup("first.backup", "raft-1", 1, "10.0.0.1:5000")?;
/// # Ok(())
/// # }
/// ```
///
/// # Errors
/// `Invalid` if `backup` exists or cannot be written, or if the Store fails or panics. There is then
/// no new backup.
///
/// # Panics
/// Outside of a tokio runtime.
///
/// # Cancel safety
/// If the future is dropped, the backup appears whole or not at all. A process that is killed leaves
/// a directory `raftline-import-*` beside it, which you can delete.
pub async fn import<S: Store>(store: &S, backup: impl AsRef<Path>) -> Result<()> {
    let backup = backup.as_ref().to_owned();
    let written = write_store(store, snapshot_check(store), backup.clone()).await;
    written.map_err(|reason| failed("the Store", &backup, &reason))
}

async fn write_store(
    store: &dyn Store,
    check: SnapshotCheck,
    path: PathBuf,
) -> Result<(), BoxError> {
    let captured = AssertUnwindSafe(async { store.capture().await }).catch_unwind().await;
    let capture =
        captured.map_err(|panic| format!("capture panicked: {}", panic_text(&*panic)))??;

    let write = move || {
        let backup = NewBackup::begin(&path)?;
        let capture = without_keys(capture);
        backup.write(|out| capture.write_to(out), |written| Ok(check(written)?))
    };
    tasks::blocking(move || contained(write)).await?
}

/// Turns a panic of the program's code into an error.
pub(crate) fn contained(work: impl FnOnce() -> Result<(), BoxError>) -> Result<(), BoxError> {
    catch_unwind(AssertUnwindSafe(work))
        .map_err(|panic| format!("the program panicked: {}", panic_text(&*panic)))?
}

/// The error of an import.
pub(crate) fn failed(source: impl std::fmt::Display, backup: &Path, reason: &BoxError) -> Error {
    Error::Invalid(format!("cannot import {source} into {}: {reason}", backup.display()))
}

/// A backup that is being made. Dropping it removes its temporary files.
pub(crate) struct NewBackup {
    path: PathBuf,
    /// The directory for temporary files, beside the backup.
    pub(crate) scratch: PathBuf,
    pub(crate) position: Position,
    pub(crate) membership: Membership,
    pub(crate) label: BackupLabel,
}

impl NewBackup {
    /// Begins the backup of a state without a history. A backup must name a position and a cluster,
    /// so it gets index 1 of term 1, and a random cluster without members.
    pub(crate) fn begin(path: &Path) -> Result<Self, BoxError> {
        check_absent(path)?;
        let membership = Membership {
            cluster_id: ClusterId::random().map_err(|error| error.to_string())?,
            index: 1,
            conf_state: ConfState::default(),
            members: Vec::new(),
            next_raft_id: 1,
            protocol: FLOOR,
        };

        let scratch = parent(path).join(format!("raftline-import-{:016x}", system::random()?));
        RealVfs.create_dir_all(&scratch).map_err(StorageError::io("create directory", &scratch))?;
        let position = Position { index: 1, term: 1 };
        Ok(Self { path: path.to_owned(), scratch, position, membership, label: Default::default() })
    }

    /// Writes the body, checks it, and gives the file its name.
    pub(crate) fn write(
        &self,
        write: impl FnOnce(&mut dyn Write) -> Result<(), BoxError>,
        check: impl FnOnce(&mut Snapshot) -> Result<(), BoxError>,
    ) -> Result<(), BoxError> {
        let directory = SnapshotDir::peek(Arc::new(RealVfs), &self.scratch);
        let file =
            directory.create_labelled(self.position, self.membership.clone(), &self.label)?;
        let mut out = BufWriter::with_capacity(CHUNK, Body { file, failure: None });
        let written = write(&mut out).and_then(|()| Ok(out.flush()?));

        let (Body { mut file, failure }, _) = out.into_parts();
        // The program may have wrapped or ignored an error of the disk, so that error comes first.
        if let Some(failure) = failure {
            return Err(failure.into());
        }
        written?;

        let body = file.read_back()?.into_body();
        // `written` returns the length and the checksum of the body.
        let snapshot = Snapshot::new(self.position.index, file.written().0, body);
        let temp = file.seal(&self.label)?;
        check(&mut snapshot.beside(temp))?;
        self.publish(temp)
    }

    /// Gives the finished file its name, durably.
    fn publish(&self, temp: &Path) -> Result<(), BoxError> {
        // Unlike a rename, a link cannot replace a file. Some file systems have no links.
        if fs::hard_link(temp, &self.path).is_err() {
            check_absent(&self.path)?;
            RealVfs.rename(temp, &self.path)?;
        }

        if let Err(error) = RealVfs.sync_dir(parent(&self.path)) {
            // A failed import leaves no backup.
            drop(fs::remove_file(&self.path));
            return Err(error.into());
        }
        Ok(())
    }
}

impl Drop for NewBackup {
    fn drop(&mut self) {
        // What remains only takes space.
        drop(fs::remove_dir_all(&self.scratch));
    }
}

fn parent(path: &Path) -> &Path {
    path.parent().filter(|parent| *parent != Path::new("")).unwrap_or(Path::new("."))
}

fn check_absent(path: &Path) -> Result<(), BoxError> {
    if path.try_exists()? {
        return Err("that file exists: remove it, or choose another name".into());
    }
    Ok(())
}

/// The writer that the program gets. It remembers the first error of the disk.
struct Body {
    file: SnapshotWriter,
    failure: Option<StorageError>,
}

impl Write for Body {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if let Err(error) = self.file.write(bytes) {
            let first_failure = self.failure.get_or_insert(error);
            return Err(io::Error::other(first_failure.to_string()));
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
