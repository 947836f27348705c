//! Puts a new backup in the place of a regular file, by way of a *partial file* beside it.
//!
//! Invariants:
//! - The backup of another cluster is never replaced. After the loss of all disks, a scheduled
//!   backup of the new, empty cluster would otherwise destroy the only copy of the data.
//! - A partial file is locked while its raftctl runs. Any other is left over from a stopped one.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use raftline::BoxError;
use raftline::admin_wire::inspect_head;
use raftline::offline::Backup;
use raftline::vfs::{RealVfs, Vfs};

use super::system;

/// The name of a partial file is that of the backup, this, a time, and [`SUFFIX`].
const INFIX: &str = ".raftctl-";
const SUFFIX: &str = ".partial";

/// Creates and locks the partial file for a backup at `path`.
pub(crate) fn create_partial(path: &Path) -> Result<(PathBuf, File), BoxError> {
    let micros = SystemTime::UNIX_EPOCH.elapsed()?.as_micros();
    let partial = with_suffix(path, &format!("{INFIX}{micros}{SUFFIX}"));
    let created = system::create_private(&partial);
    let file = created
        .map_err(|e| format!("cannot create a temporary file next to {}: {e}", path.display()))?;
    system::mark_in_use(&file);
    Ok((partial, file))
}

/// Deletes the partial files that stopped backups have left in the directory of `path`. Those of
/// other names go too, because scheduled backups often have the date in their names.
///
/// A file that cannot be deleted, such as one of another user, must not prevent a backup.
pub(crate) fn remove_leftovers(path: &Path) {
    let Some(Ok(entries)) = path.parent().map(fs::read_dir) else { return };
    for entry in entries.flatten() {
        let is_file = entry.file_type().is_ok_and(|kind| kind.is_file());
        let is_partial = is_file && is_partial(&entry.file_name().to_string_lossy());
        if is_partial && system::is_abandoned(&entry.path()) {
            let _ = fs::remove_file(entry.path());
        }
    }
}

fn is_partial(name: &str) -> bool {
    let parts = name.strip_suffix(SUFFIX).and_then(|name| name.rsplit_once(INFIX));
    parts.is_some_and(|(_, time)| time.parse::<u128>().is_ok())
}

/// Renames the partial file, which holds `backup`, to `path`. If a backup of another cluster is
/// there, that gets a name of its own first, which is returned.
pub(crate) fn finish(
    partial: &Path,
    path: &Path,
    backup: &Backup,
) -> Result<Option<PathBuf>, BoxError> {
    let older = match File::open(path) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(None),
        opened => opened.and_then(inspect_head),
    };
    let older = older.map_err(|e| {
        let path = path.display();
        format!("cannot see whether {path} is the backup of another cluster ({e}); move it away")
    })?;

    let foreign = older.filter(|older| older.cluster != backup.cluster);
    let kept = foreign.map(|older| {
        with_suffix(path, &format!(".cluster-{}-{}", older.cluster, older.position.index))
    });
    if let Some(kept) = &kept {
        RealVfs.rename(path, kept)?;
    }

    RealVfs.rename(partial, path).map_err(|error| match &kept {
        Some(kept) => format!("{error}; the older backup is now {}", kept.display()),
        None => error.to_string(),
    })?;
    Ok(kept)
}

fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}
