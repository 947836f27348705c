//! The system calls of Windows.
//!
//! The standard library opens every file with all sharing modes, so an open file can be renamed and
//! removed, and it converts long paths. Locks are mandatory, so only the empty lock file is ever
//! locked. A sync is `FlushFileBuffers`, and is never retried.

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind};
use std::os::windows::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::Path;

use winapi_util::file::information;

use super::busy::{BY_HANDLE, BY_NAME, retry};

pub(super) const NULL_DEVICE: &str = "NUL";
/// The error codes for running out of file handles: `ERROR_TOO_MANY_OPEN_FILES`, `WSAEMFILE`.
pub(super) const OUT_OF_FILES: [i32; 2] = [4, 10024];
/// The error code of a file system that does not support locks: `ERROR_LOCK_FAILED`.
pub(super) const NO_LOCKS: [i32; 1] = [167];
/// The error codes of an unsupported operation: `ERROR_INVALID_FUNCTION`, `ERROR_NOT_SUPPORTED`,
/// `ERROR_INVALID_PARAMETER`.
pub(super) const UNSUPPORTED: [i32; 3] = [1, 50, 87];
/// `ERROR_CRC`, `ERROR_SECTOR_NOT_FOUND`, `ERROR_READ_FAULT`, `ERROR_DATA_CHECKSUM_ERROR`,
/// `ERROR_DEVICE_HARDWARE_ERROR`, `ERROR_IO_DEVICE`, `ERROR_FILE_CORRUPT`, `ERROR_DISK_CORRUPT`.
pub(super) const MEDIA_ERRORS: &[i32] = &[23, 27, 30, 323, 483, 1117, 1392, 1393];

const FILE_FLAG_NO_BUFFERING: u32 = 0x2000_0000;
const FILE_ADD_FILE: u32 = 0x2;
const FILE_ADD_SUBDIRECTORY: u32 = 0x4;
/// Required to open a directory.
const FILE_FLAG_BACKUP_SEMANTICS: u32 = 0x0200_0000;
/// `FILE_ATTRIBUTE_SPARSE_FILE`, `_COMPRESSED` and `_INTEGRITY_STREAM`. Overwriting such a file can
/// allocate disk space.
const NOT_IN_PLACE: u32 = 0x200 | 0x800 | 0x8000;

pub(super) fn create_dir(dir: &Path) -> io::Result<()> {
    retry(BY_NAME, || fs::create_dir(dir))
}

pub(super) fn open(options: &mut OpenOptions, path: &Path) -> io::Result<File> {
    retry(BY_NAME, || options.open(path))
}

/// Opens a file for reads that bypass the cache.
pub(super) fn open_uncached(path: &Path) -> io::Result<File> {
    open(File::options().read(true).custom_flags(FILE_FLAG_NO_BUFFERING), path)
}

/// Opens a directory for a sync, which needs the right to add files or the right to add
/// subdirectories. In the root of a drive, users often have only the second.
pub(super) fn open_dir(dir: &Path) -> io::Result<File> {
    let open = |right| {
        File::options().access_mode(right).custom_flags(FILE_FLAG_BACKUP_SEMANTICS).open(dir)
    };
    retry(BY_NAME, || match open(FILE_ADD_FILE) {
        Err(e) if e.kind() == ErrorKind::PermissionDenied => open(FILE_ADD_SUBDIRECTORY),
        opened => opened,
    })
}

pub(super) fn rename(from: &Path, to: &Path) -> io::Result<()> {
    retry(BY_NAME, || fs::rename(from, to))
}

pub(super) fn remove(path: &Path) -> io::Result<()> {
    retry(BY_NAME, || fs::remove_file(path))
}

pub(super) fn remove_dir(dir: &Path) -> io::Result<()> {
    retry(BY_NAME, || fs::remove_dir(dir))
}

/// One system call that carries the offset. It moves the cursor of the handle, which is never used.
pub(super) fn read_at(file: &File, buf: &mut [u8], offset: u64) -> io::Result<usize> {
    retry(BY_HANDLE, || file.seek_read(buf, offset))
}

pub(super) fn write_all_at(file: &File, mut buf: &[u8], mut offset: u64) -> io::Result<()> {
    while !buf.is_empty() {
        let written = retry(BY_HANDLE, || file.seek_write(buf, offset))?;
        buf = buf.get(written..).filter(|_| written > 0).ok_or(ErrorKind::WriteZero)?;
        offset += written as u64;
    }
    Ok(())
}

pub(super) fn set_len(file: &File, len: u64) -> io::Result<()> {
    retry(BY_HANDLE, || file.set_len(len))
}

pub(super) fn sync_data(file: &File) -> io::Result<()> {
    file.sync_data()
}

pub(super) fn sync_all(file: &File) -> io::Result<()> {
    file.sync_all()
}

/// Takes an exclusive lock. False if another handle holds a lock.
pub(super) fn try_lock(file: &File) -> io::Result<bool> {
    match fs4::FileExt::try_lock(file) {
        Ok(()) => Ok(true),
        Err(fs4::TryLockError::WouldBlock) => Ok(false),
        Err(fs4::TryLockError::Error(e)) => Err(e),
    }
}

pub(super) fn unlock(file: &File) -> io::Result<()> {
    fs4::FileExt::unlock(file)
}

/// Whether the path refers to this file.
pub(super) fn is_at(file: &File, path: &Path) -> io::Result<bool> {
    let id = |file: &File| information(file).map(|i| (i.volume_serial_number(), i.file_index()));
    // A handle without access rights conflicts with no other handle.
    match File::options().access_mode(0).open(path) {
        Ok(named) => Ok(id(&named)? == id(file)?),
        // The file was removed, and our own handle keeps its name.
        Err(e) if super::has_code(&e, BY_NAME) => Ok(false),
        Err(e) => Err(e),
    }
}

pub(super) fn links(file: &File) -> io::Result<u64> {
    Ok(information(file)?.number_of_links())
}

/// The free space of the volume, within the user's quota.
pub(super) fn free_space(dir: &Path) -> Option<u64> {
    // The canonical form may exceed `MAX_PATH`. Some RAM disks cannot provide it.
    let dir = fs::canonicalize(dir).ok().or_else(|| dir.exists().then(|| dir.to_path_buf()))?;
    fs4::available_space(dir).ok()
}

/// How many bytes of the file can be overwritten without allocating disk space.
pub(super) fn overwritable(file: &File) -> Option<u64> {
    if file.metadata().ok()?.file_attributes() & NOT_IN_PLACE != 0 {
        return Some(0);
    }
    fs4::FileExt::allocated_size(file).ok()
}
