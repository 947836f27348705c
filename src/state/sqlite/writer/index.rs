//! Keeps a full btrfs from killing the process through the index of the WAL.
//!
//! SQLite maps that file into memory. btrfs needs a new block for each write to it, even for that of
//! a read, and can report a failure only by SIGBUS. So this file is overwritten in place, as after
//! `chattr +C`. An index in memory would lock other programs out of the database.

use std::fs::File;
use std::io;

use rustix::fs::{IFlags, ioctl_getflags, ioctl_setflags, statfs};

use crate::state::sqlite::space::Space;

/// The magic number by which `statfs` identifies btrfs.
const BTRFS: u64 = 0x9123_683e;

/// On btrfs, creates the index before SQLite does, because only an empty file takes the attribute.
pub(super) fn create_without_copy_on_write(space: &Space) -> io::Result<()> {
    // `f_type` is signed on some machines and has 32 bits on others, so only the low 32 bits count.
    if statfs(space.directory())?.f_type as u64 & 0xffff_ffff != BTRFS {
        return Ok(());
    }
    // Closing a descriptor of an existing index would release the locks that SQLite holds on it.
    let file = File::create_new(space.path_with("-shm"))?;
    Ok(ioctl_setflags(&file, ioctl_getflags(&file)? | IFlags::NOCOW)?)
}
