//! Puts a new backup in the place of a regular file, by way of a *partial file* beside it.
//!
//! Invariants:
//! - The backup of another cluster is never replaced. After the loss of all disks, a scheduled
//!   backup of the new, empty cluster would otherwise destroy the only copy of the data. Neither is
//!   a file that may be such a backup, because it is compressed, damaged or of a later release.
//! - A partial file is locked while its raftctl runs. Any other is left over from a stopped one.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use raftline::BoxError;
use raftline::admin_wire::inspect_head;
use raftline::offline::Backup;
use raftline::vfs::{RealVfs, Vfs};

use super::system;

/// The name of a partial file is that of the backup, this, a time, and [`SUFFIX`].
const INFIX: &str = ".raftctl-";
const SUFFIX: &str = ".partial";
/// A younger partial file may belong to another machine, whose lock some file systems do not show.
const LEAST_AGE: Duration = Duration::from_secs(600);

/// Creates and locks the partial file for a backup at `path`.
pub(crate) fn create_partial(path: &Path) -> Result<(PathBuf, File), BoxError> {
    let partial = with_suffix(path, &format!("{INFIX}{}{SUFFIX}", micros()?));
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
        let is_old_file = |file: fs::Metadata| {
            let age = file.modified().ok().and_then(|time| time.elapsed().ok());
            file.is_file() && age.is_some_and(|age| age >= LEAST_AGE)
        };
        if is_partial(&entry.file_name().to_string_lossy())
            && entry.metadata().is_ok_and(is_old_file)
            && system::is_abandoned(&entry.path())
        {
            let _ = fs::remove_file(entry.path());
        }
    }
}

fn is_partial(name: &str) -> bool {
    let parts = name.strip_suffix(SUFFIX).and_then(|name| name.rsplit_once(INFIX));
    parts.is_some_and(|(_, time)| time.parse::<u128>().is_ok())
}

/// Renames the partial file, which holds `backup`, to `path`. If that has other contents than
/// a backup of the same cluster, it gets a name of its own first, which is returned.
pub(crate) fn finish(
    partial: &Path,
    path: &Path,
    backup: &Backup,
) -> Result<Option<PathBuf>, BoxError> {
    let label = label_to_keep(path, backup).map_err(|e| {
        let path = path.display();
        format!("cannot see whether {path} is the backup of another cluster ({e}); move it away")
    })?;

    // With the time in the name, a backup that runs beside this one replaces no kept file.
    let time = micros()?;
    let kept = label.map(|label| with_suffix(path, &format!(".{label}-{time}")));
    if let Some(kept) = &kept {
        RealVfs.rename(path, kept)?;
    }

    RealVfs.rename(partial, path).map_err(|error| match &kept {
        Some(kept) => format!("{error}; the older backup is now {}", kept.display()),
        None => error.to_string(),
    })?;
    Ok(kept)
}

/// Says what the file at `path` is, unless `backup` may replace it.
fn label_to_keep(path: &Path, backup: &Backup) -> io::Result<Option<String>> {
    let file = match File::open(path) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(None),
        opened => opened?,
    };
    Ok(match inspect_head(&file)? {
        Some(older) => {
            (older.cluster != backup.cluster).then(|| format!("cluster-{}", older.cluster))
        }
        None => (file.metadata()?.len() > 0).then(|| "unreadable".to_owned()),
    })
}

fn micros() -> Result<u128, BoxError> {
    Ok(SystemTime::UNIX_EPOCH.elapsed()?.as_micros())
}

fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}
