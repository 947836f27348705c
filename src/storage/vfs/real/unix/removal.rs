//! Removes a large file in steps. Freeing gigabytes at once stalls every sync on that disk for
//! seconds.
//!
//! Invariant: a file is truncated only if it has no name, even after a crash, and this crate is not
//! reading it. Windows can guarantee neither, so this is for Unix only.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rustix::fs::{FlockOperation, flock};

use super::{sync_all, sync_data};

/// A file up to this size is removed at once, in bytes.
const SMALL: u64 = 64 << 20;
/// How many bytes of a large file are freed per truncation step. It is small because, on a disk
/// that discards freed blocks, each of the several I/O requests of a log write may wait for one
/// step.
const STEP: u64 = 2 << 20;

/// Keeps [`remove`] from truncating a file as long as this handle is open.
pub(in crate::storage::vfs::real) fn prevent_truncation(file: &File) {
    // If the file system has no locks, `remove` cannot lock the file either, and does not truncate.
    let _ = flock(file, FlockOperation::NonBlockingLockShared);
}

pub(in crate::storage::vfs::real) fn remove(path: &Path) -> io::Result<()> {
    let is_large = fs::symlink_metadata(path).is_ok_and(|file| file.len() > SMALL);
    // An open handle keeps the blocks of the file allocated after its name is removed.
    let held = is_large.then(|| File::options().write(true).open(path));
    fs::remove_file(path)?;
    if let (Some(Ok(file)), Some(dir)) = (held, path.parent()) {
        // After an error, the rest is freed at once when the last handle is closed.
        let _ = shorten(&file, dir);
    }
    Ok(())
}

/// Truncates a removed file step by step, unless it has another name or a reader holds its lock.
fn shorten(file: &File, dir: &Path) -> io::Result<()> {
    let found = file.metadata()?;
    if found.nlink() > 0 {
        return Ok(());
    }
    flock(file, FlockOperation::NonBlockingLockExclusive)?;

    // The removal must be durable first, or a crash could bring back a truncated file.
    sync_all(&File::open(dir)?)?;
    for step in (0..found.len() / STEP).rev() {
        file.set_len(step * STEP)?;
        sync_data(file)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::vfs::{OpenMode, RealVfs, Vfs};

    #[test]
    fn a_large_file_is_shortened_unless_it_has_a_reader_or_another_name() -> io::Result<()> {
        let dir = tempfile::tempdir()?;
        let path = dir.path().join("large");
        for (read, linked, left) in [(false, false, 0), (true, false, 2), (false, true, 2)] {
            let file = File::create(&path)?;
            file.set_len(2 * SMALL)?;
            let _reader = read.then(|| RealVfs.open(&path, OpenMode::Read)).transpose()?;
            linked.then(|| fs::hard_link(&path, dir.path().join("link"))).transpose()?;
            RealVfs.remove(&path)?;
            assert_eq!((path.exists(), file.metadata()?.len()), (false, left * SMALL));
        }
        Ok(())
    }
}
