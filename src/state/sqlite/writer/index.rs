//! Chooses where the index of the WAL is.
//!
//! SQLite maps that file into memory. btrfs needs a new block for each write to it, even for that of
//! a read, and a full one can report the failure only by SIGBUS. An index in memory locks other
//! programs out, so it is not used where the file is overwritten in place.

use std::path::Path;

use rusqlite::ffi;

use crate::state::sqlite::native::WalIndex;
use crate::store::space::OutOfSpace;
use crate::store::stream::BoxError;

/// Calls `open` with the index that suits this directory, and with the other if that cannot be had.
pub(super) fn choose<T>(
    directory: &Path,
    open: impl Fn(WalIndex) -> Result<T, BoxError>,
) -> Result<T, BoxError> {
    let first = if is_copying_btrfs(directory) { WalIndex::Memory } else { WalIndex::File };
    match (first, open(first)) {
        (WalIndex::File, Err(error)) if OutOfSpace::find(&*error).is_some() => {
            open(WalIndex::Memory)
        }
        // A program that reads the database must not keep the node from starting.
        (WalIndex::Memory, Err(error)) if is_locked(&error) => open(WalIndex::File),
        (_, opened) => opened,
    }
}

fn is_locked(error: &BoxError) -> bool {
    let Some(rusqlite::Error::SqliteFailure(failure, _)) = error.downcast_ref() else {
        return false;
    };
    i32::from(failure.extended_code) & 0xff == ffi::SQLITE_BUSY
}

/// Whether this directory is on btrfs, and lacks the attribute that `chattr +C` sets.
#[cfg(target_os = "linux")]
fn is_copying_btrfs(directory: &Path) -> bool {
    use rustix::fs::{IFlags, ioctl_getflags, statfs};
    const BTRFS: u64 = 0x9123_683e;
    let flags = || ioctl_getflags(std::fs::File::open(directory).ok()?).ok();
    // The field is signed on some machines, and has 32 bits on others.
    statfs(directory).is_ok_and(|disk| disk.f_type as u64 & 0xffff_ffff == BTRFS)
        && flags().is_none_or(|flags| !flags.contains(IFlags::NOCOW))
}

#[cfg(not(target_os = "linux"))]
fn is_copying_btrfs(_: &Path) -> bool {
    false
}
