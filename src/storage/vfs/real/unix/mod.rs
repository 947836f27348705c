//! The system calls of Linux, macOS and other Unix systems.

mod removal;

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt};
use std::path::Path;

use rustix::fs::FlockOperation;
use rustix::io::Errno;

pub(super) use removal::{prevent_truncation, remove};
pub(super) use std::fs::{remove_dir, rename};

pub(super) const NULL_DEVICE: &str = "/dev/null";
pub(super) const OUT_OF_FILES: [i32; 2] =
    [Errno::MFILE.raw_os_error(), Errno::NFILE.raw_os_error()];
pub(super) const NO_LOCKS: [i32; 1] = [Errno::NOLCK.raw_os_error()];
pub(super) const UNSUPPORTED: [i32; 5] = [
    Errno::INVAL.raw_os_error(),
    Errno::NOSYS.raw_os_error(),
    Errno::NOTSUP.raw_os_error(),
    Errno::NOTTY.raw_os_error(),
    Errno::OPNOTSUPP.raw_os_error(),
];
/// ext4 and XFS report their own damaged metadata with the last two codes.
#[cfg(target_os = "linux")]
pub(super) const MEDIA_ERRORS: &[i32] =
    &[Errno::IO.raw_os_error(), Errno::BADMSG.raw_os_error(), Errno::UCLEAN.raw_os_error()];
#[cfg(not(target_os = "linux"))]
pub(super) const MEDIA_ERRORS: &[i32] = &[Errno::IO.raw_os_error()];

/// Whether the standard library syncs with `F_FULLFSYNC`, which also flushes the drive's cache.
const FULL_FSYNC: bool = cfg!(target_vendor = "apple");

pub(super) fn create_dir(dir: &Path) -> io::Result<()> {
    DirBuilder::new().mode(0o700).create(dir)
}

pub(super) fn open(options: &mut OpenOptions, path: &Path) -> io::Result<File> {
    options.mode(0o600).open(path)
}

/// Opens a file for reads that bypass the page cache. On macOS they add nothing to the cache, but
/// use what it holds.
pub(super) fn open_uncached(path: &Path) -> io::Result<File> {
    let file = File::open(path)?;
    #[cfg(target_os = "linux")]
    rustix::fs::fcntl_setfl(&file, rustix::fs::OFlags::DIRECT)?;
    #[cfg(target_vendor = "apple")]
    rustix::fs::fcntl_nocache(&file, true)?;
    Ok(file)
}

pub(super) fn open_dir(dir: &Path) -> io::Result<File> {
    File::open(dir)
}

pub(super) fn read_at(file: &File, buf: &mut [u8], offset: u64) -> io::Result<usize> {
    file.read_at(buf, offset)
}

pub(super) fn write_all_at(file: &File, buf: &[u8], offset: u64) -> io::Result<()> {
    file.write_all_at(buf, offset)
}

pub(super) fn set_len(file: &File, len: u64) -> io::Result<()> {
    file.set_len(len)
}

pub(super) fn sync_data(file: &File) -> io::Result<()> {
    or_fsync(file.sync_data(), FULL_FSYNC, || fsync(file))
}

pub(super) fn sync_all(file: &File) -> io::Result<()> {
    or_fsync(file.sync_all(), FULL_FSYNC, || fsync(file))
}

fn fsync(file: &File) -> io::Result<()> {
    Ok(rustix::io::retry_on_intr(|| rustix::fs::fsync(file))?)
}

/// Falls back to `fsync` if the file system lacks `F_FULLFSYNC`, as SMB and some external disks do.
/// Any other error is final: after a failed sync, a second one can succeed although data is lost.
fn or_fsync(
    synced: io::Result<()>,
    was_full_fsync: bool,
    fsync: impl FnOnce() -> io::Result<()>,
) -> io::Result<()> {
    match synced {
        Err(e) if was_full_fsync && super::is_unsupported(&e) => fsync(),
        synced => synced,
    }
}

/// Takes an exclusive lock. False if another handle holds a lock.
pub(super) fn try_lock(file: &File) -> io::Result<bool> {
    match rustix::fs::flock(file, FlockOperation::NonBlockingLockExclusive) {
        Ok(()) => Ok(true),
        Err(Errno::WOULDBLOCK) => Ok(false),
        Err(e) => Err(e.into()),
    }
}

pub(super) fn unlock(file: &File) -> io::Result<()> {
    Ok(rustix::fs::flock(file, FlockOperation::Unlock)?)
}

/// Whether the path refers to this file.
pub(super) fn is_at(file: &File, path: &Path) -> io::Result<bool> {
    let open = file.metadata()?;
    let named = fs::metadata(path)?;
    Ok((open.dev(), open.ino()) == (named.dev(), named.ino()))
}

/// How many names the file has. 0 once it is deleted.
pub(super) fn links(file: &File) -> io::Result<u64> {
    Ok(file.metadata()?.nlink())
}

#[cfg(not(target_vendor = "apple"))]
pub(super) fn free_space(dir: &Path) -> Option<u64> {
    // A file system that reports no blocks at all has an unknown free space, and is not full.
    let disk = rustix::fs::statvfs(dir).ok().filter(|disk| disk.f_blocks > 0)?;
    // Without a free inode no file can be created, however many blocks are free.
    let no_inodes = disk.f_files > 0 && disk.f_favail == 0;
    Some(if no_inodes { 0 } else { disk.f_bavail.saturating_mul(disk.f_frsize) })
}

/// Apple's `statvfs` counts in 32 bits, and its file systems have no fixed number of inodes.
#[cfg(target_vendor = "apple")]
pub(super) fn free_space(dir: &Path) -> Option<u64> {
    let disk = rustix::fs::statfs(dir).ok().filter(|disk| disk.f_blocks > 0)?;
    Some(disk.f_bavail.saturating_mul(disk.f_bsize.into()))
}

/// How many bytes of the file can be overwritten without allocating disk space.
pub(super) fn overwritable(file: &File) -> Option<u64> {
    if is_copy_on_write(file) {
        return Some(0);
    }
    // `stat` counts blocks of 512 bytes, whatever the block size of the file system.
    file.metadata().ok().map(|file| file.blocks().saturating_mul(512))
}

#[cfg(target_os = "linux")]
fn is_copy_on_write(file: &File) -> bool {
    /// The `statfs` types of btrfs, ZFS and bcachefs.
    const TYPES: [u64; 3] = [0x9123_683e, 0x2fc1_2fc1, 0xca45_1a4e];
    // The field is signed on some machines, and has 32 bits on others.
    rustix::fs::fstatfs(file).is_ok_and(|disk| TYPES.contains(&(disk.f_type as u64 & 0xffff_ffff)))
}

#[cfg(any(target_vendor = "apple", target_os = "freebsd"))]
fn is_copy_on_write(file: &File) -> bool {
    let disk = rustix::fs::fstatfs(file);
    disk.is_ok_and(|disk| is_copy_on_write_type(&disk.f_fstypename.map(|c| c as u8)))
}

#[cfg(not(any(target_os = "linux", target_vendor = "apple", target_os = "freebsd")))]
fn is_copy_on_write(_: &File) -> bool {
    false
}

/// Whether the file system with this NUL-terminated type name never overwrites data in place.
#[cfg(any(target_vendor = "apple", target_os = "freebsd", test))]
fn is_copy_on_write_type(name: &[u8]) -> bool {
    name.starts_with(b"apfs\0") || name.starts_with(b"zfs\0")
}

#[cfg(target_os = "linux")]
pub(super) fn advise(file: &File, bytes: std::ops::Range<u64>, advice: rustix::fs::Advice) {
    // A length of zero would mean the rest of the file.
    if let len @ Some(_) = std::num::NonZero::new(bytes.end.saturating_sub(bytes.start)) {
        // A rejected hint only costs speed.
        let _ = rustix::fs::fadvise(file, bytes.start, len, advice);
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;
    use crate::storage::vfs::{OpenMode, RealVfs, Vfs};

    #[test]
    fn fsync_replaces_only_an_unsupported_full_fsync() {
        let sync = |first: Errno, was_full, second: Result<(), Errno>| {
            let synced = or_fsync(Err(first.into()), was_full, || Ok(second?));
            synced.map_err(|e| Errno::from_io_error(&e).unwrap())
        };
        for unsupported in [Errno::NOTSUP, Errno::INVAL, Errno::NOTTY] {
            assert_eq!(sync(unsupported, true, Ok(())), Ok(()));
            assert_eq!(sync(unsupported, true, Err(Errno::IO)), Err(Errno::IO));
            assert_eq!(sync(unsupported, false, Ok(())), Err(unsupported));
        }
        for failed in [Errno::IO, Errno::NOSPC] {
            assert_eq!(sync(failed, true, Ok(())), Err(failed));
        }
        or_fsync(Ok(()), true, || Err(Errno::IO.into())).unwrap();
    }

    #[test]
    fn apfs_and_zfs_are_copy_on_write() {
        let names: [&[u8]; 4] = [b"apfs\0\0", b"zfs\0x", b"hfs\0", b"apfs2\0"];
        assert_eq!(names.map(is_copy_on_write_type), [true, true, false, false]);
    }

    #[test]
    fn files_and_directories_are_for_their_owner_only() {
        let dir = tempfile::tempdir().unwrap();
        let inner = dir.path().join("x/y");
        RealVfs.create_dir_all(&inner).unwrap();
        RealVfs.open(&inner.join("f"), OpenMode::Create).unwrap();
        let _lock = RealVfs.lock(&inner.join("LOCK")).unwrap().unwrap();
        let mode = |name| fs::metadata(dir.path().join(name)).unwrap().permissions().mode() & 0o777;
        assert_eq!(["x", "x/y", "x/y/f", "x/y/LOCK"].map(mode), [0o700, 0o700, 0o600, 0o600]);
    }
}
