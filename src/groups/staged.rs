//! Keeps checked backups in the data directory until a restore uses them.
//!
//! Invariant: a file lasts as long as its [`Staged`]. The next start removes what a crash has left.
//!
//! A backup arrives as a stream, which can be read only once. A restore of many groups checks all
//! backups before it replaces any state, and a restore that drops failed replicas tries the backup
//! out first. Both *stage* the backup: they copy it to a file, which they can read again.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use tokio::sync::OnceCell;

use super::drafts::{Backup, unreadable};
use crate::admin::chunks::on_thread;
use crate::base::internal::BackupLabel;
use crate::base::tasks;
use crate::call::reply::clock::Time;
use crate::consensus::replica::batch::reason_of;
use crate::error::{Error, Result, StorageError};
use crate::runtime::driver::data_dir::{blocking, random_number};
use crate::storage::snapshot::dir::SnapshotDir;
use crate::storage::vfs::{Vfs, remove_all};
use crate::store::stream::Snapshot;
use crate::types::{Position, SnapshotMeta};

/// The folder of the files in the data directory. Each start empties the folder, so its name must
/// be one that an operator is unlikely to choose.
const FOLDER: &str = "raftline-staged";

/// What a restore may do that is refused by default.
#[derive(Clone, Copy, Default)]
pub(super) struct Consent {
    /// The backup may be of another cluster or name.
    pub(super) foreign: bool,
    /// If no replica works, those that have failed are deleted.
    pub(super) drop_failed: bool,
}

/// The part that this node has in restores of many groups, by their ids.
#[derive(Default)]
pub(super) struct Restores {
    /// Whether the catalogue has applied the log that this node had at its start.
    pub(super) has_replayed: std::sync::atomic::AtomicBool,
    /// The restores on which this node is working.
    pub(super) running: Mutex<BTreeSet<u64>>,
    /// The uploaded backups of the restores that have not begun on this node.
    pub(super) waiting: Mutex<BTreeMap<u64, Batch>>,
    folder: OnceCell<PathBuf>,
}

/// The backups that raftctl has uploaded for one restore.
pub(super) struct Batch {
    /// By `KIND/NAME`.
    pub(super) backups: BTreeMap<String, Arc<Staged>>,
    /// None if the restore only creates groups.
    pub(super) replace: Option<Consent>,
    /// When raftctl was last heard.
    pub(super) held: Time,
}

impl Restores {
    /// The folder for the files. The first call empties it.
    pub(super) async fn folder(&self, vfs: Arc<dyn Vfs>, data_dir: &Path) -> Result<PathBuf> {
        let path = data_dir.join(FOLDER);
        let empty = move || {
            remove_all(&*vfs, &path, |_| true).map_err(StorageError::io("remove", &path))?;
            Ok(path)
        };
        self.folder.get_or_try_init(|| blocking(empty)).await.cloned()
    }
}

/// A whole backup that has passed `Store::check_snapshot`.
pub(super) struct Staged {
    vfs: Arc<dyn Vfs>,
    files: SnapshotDir,
    /// Names the file. Its term is random, because backups may have the same position.
    place: Position,
    meta: SnapshotMeta,
    label: BackupLabel,
}

impl Staged {
    pub(super) async fn write(
        vfs: Arc<dyn Vfs>,
        folder: PathBuf,
        reserve: u64,
        backup: Backup,
        check: impl FnOnce(Snapshot) -> Result<()> + Send + 'static,
    ) -> Result<Arc<Self>> {
        let staged = Arc::new(Self {
            files: SnapshotDir::peek(vfs.clone(), &folder).with_reserve(reserve),
            vfs,
            place: Position { term: random_number()? >> 16, ..backup.meta.position },
            meta: backup.meta.clone(),
            label: backup.label.clone(),
        });

        let write = move || {
            let created = staged.vfs.create_dir_all(&folder);
            created.map_err(StorageError::io("create directory", &folder))?;
            Ok(staged.fill(backup, check).map(|()| staged))
        };

        let written = on_thread("copy", write).await?.unwrap_or_else(|error| Err(error.into()));
        written.map_err(|error| match error {
            Error::Storage(error) => {
                Error::not_ready(format!("this node cannot keep a copy of the backup: {error}"))
            }
            other => other,
        })
    }

    /// Copies the backup into the file, which is finished only if `check` can read it back.
    fn fill(&self, backup: Backup, check: impl FnOnce(Snapshot) -> Result<()>) -> Result<()> {
        let mut writer = self.files.create(self.place, self.meta.membership.clone())?;
        writer.require_space(self.meta.size)?;
        for chunk in backup.into_chunks() {
            writer.write(&chunk.map_err(|error| unreadable(&error))?)?;
        }

        let body = writer.read_back()?.into_body();
        let snapshot = Snapshot::new(self.place.index, self.meta.size, body);
        check(snapshot.beside(&self.files.path(self.place))).map_err(|error| {
            let reason = reason_of(error);
            Error::Invalid(format!("the Store of this kind cannot read the backup: {reason}"))
        })?;
        Ok(writer.finish().map(drop)?)
    }

    /// The file stays until the backup is dropped.
    pub(super) async fn read(self: &Arc<Self>) -> Result<Backup> {
        let staged = self.clone();
        blocking(move || {
            let meta = staged.meta.clone();
            let label = staged.label.clone();
            let chunks = staged.files.open_snapshot(staged.place)?.chunks();

            // The iterator owns `staged`, so the file stays until the iterator is dropped.
            let chunks = chunks.inspect(move |_| _ = &staged);
            Ok(Backup { meta, label, chunks: Mutex::new(Box::new(chunks)) })
        })
        .await
    }
}

impl Drop for Staged {
    fn drop(&mut self) {
        let vfs = self.vfs.clone();
        let path = self.files.path(self.place);
        // After a failure, the next start removes the file.
        drop(tasks::thread("raftline-backup", move || drop(vfs.remove(&path))));
    }
}
