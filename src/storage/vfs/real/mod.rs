//! The file system of the operating system.
//!
//! This module has what is common to all systems; `unix` and `windows` have the rest. Reads and
//! writes are positional. A lock belongs to an open file, so it ends with the process, even after a
//! crash.
//!
//! Some network and FUSE file systems cannot sync a directory. They are used anyway, because they
//! offer no other way to make a name durable.

#[cfg(any(windows, test))]
mod busy;
#[cfg(feature = "redb")]
pub(super) mod shared;

#[cfg(test)]
mod tests;
#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::Path;

#[cfg(unix)]
use self::unix as os;
#[cfg(windows)]
use self::windows as os;
use super::{OpenMode, Vfs, VfsFile, VfsLock, read_range};

/// How often to lock again if the previous owner removes the lock file at the same moment. After
/// that the file counts as locked.
const LOCK_TRIES: usize = 16;
/// A read that bypasses the cache needs its offset, length and buffer aligned to a block. A disk
/// with larger blocks than this rejects it, and gets an ordinary read.
const BLOCK: usize = 4096;

/// The real file system.
///
/// On Unix, new files (0600) and directories (0700) are accessible only to their owner. On Windows
/// they inherit the access control list of their directory, and a call is retried for about two
/// seconds while another program, such as a virus scanner, holds the file.
#[derive(Clone, Copy, Debug, Default)]
pub struct RealVfs;

#[derive(Debug)]
struct RealFile(File);

/// The open lock file.
#[derive(Debug)]
struct RealLock(File);

impl Drop for RealLock {
    fn drop(&mut self) {
        // Closing the file is not enough: a child process that the program is starting holds a copy
        // of the descriptor until it calls `exec`. If this fails, the last close releases the lock.
        let _ = os::unlock(&self.0);
    }
}

impl VfsLock for RealLock {}

/// The directory that contains `path`. For a bare name that is the working directory.
fn parent(path: &Path) -> Option<&Path> {
    path.parent().map(|p| if p.as_os_str().is_empty() { Path::new(".") } else { p })
}

/// Whether the operating system returned one of these error codes.
fn has_code(error: &io::Error, codes: &[i32]) -> bool {
    error.raw_os_error().is_some_and(|code| codes.contains(&code))
}

/// Whether the file system does not support the operation, as opposed to an operation that failed.
fn is_unsupported(error: &io::Error) -> bool {
    has_code(error, &os::UNSUPPORTED)
}

/// Whether a call failed because the process or the system has no free file descriptor. Such a call
/// has changed nothing and can be retried.
pub(crate) fn is_out_of_files(error: &io::Error) -> bool {
    has_code(error, &os::OUT_OF_FILES)
}

/// Whether the disk or the file system reports that it has lost the data.
pub(crate) fn is_media_error(error: &io::Error) -> bool {
    has_code(error, os::MEDIA_ERRORS)
}

/// An error for which [`is_out_of_files`] is true.
#[cfg(any(test, feature = "testing"))]
pub(crate) fn out_of_files() -> io::Error {
    io::Error::from_raw_os_error(os::OUT_OF_FILES[0])
}

/// Checks that two file descriptors are free: one for a new file, one to sync its directory.
///
/// # Errors
/// Only those for which [`is_out_of_files`] is true.
pub(crate) fn check_descriptors() -> io::Result<()> {
    check_free_descriptors(2)
}

/// As [`check_descriptors`], for this many.
pub(crate) fn check_free_descriptors(count: usize) -> io::Result<()> {
    // Opening the null device tests for a free descriptor even in a sandbox that forbids the path,
    // because the system allocates the descriptor before it checks the path.
    let opened: Vec<_> = (0..count).map(|_| File::open(os::NULL_DEVICE)).collect();
    let shortage = opened.into_iter().filter_map(Result::err).find(is_out_of_files);
    match shortage {
        Some(error) => Err(error),
        None => Ok(()),
    }
}

/// How many files the process may open. `usize::MAX` if there is no limit, or if this is not Unix.
#[cfg(any(
    feature = "client",
    feature = "service",
    all(feature = "groups", any(feature = "redb", feature = "sqlite"))
))]
pub(crate) fn max_open_files() -> usize {
    #[cfg(unix)]
    if let Some(limit) = rustix::process::getrlimit(rustix::process::Resource::Nofile).current {
        return limit.try_into().unwrap_or(usize::MAX);
    }
    usize::MAX
}

/// Raises the soft limit of open files to `wanted`, as far as the hard limit allows.
#[cfg(all(unix, any(feature = "client", feature = "service")))]
pub(crate) fn raise_open_files(wanted: u64) {
    use rustix::process::{Resource, getrlimit, setrlimit};

    let mut limit = getrlimit(Resource::Nofile);
    if let Some(raised) = raised_soft_limit(wanted, limit) {
        limit.current = Some(raised);
        // After a failure, a port gets fewer connections, and the log says so.
        let _ = setrlimit(Resource::Nofile, limit);
    }
}

/// The new soft limit, or None if it is already that high. In an `Rlimit`, None means unlimited.
#[cfg(all(unix, any(feature = "client", feature = "service")))]
fn raised_soft_limit(wanted: u64, limit: rustix::process::Rlimit) -> Option<u64> {
    let allowed = wanted.min(limit.maximum.unwrap_or(u64::MAX));
    (allowed > limit.current?).then_some(allowed)
}

#[cfg(all(unix, any(feature = "client", feature = "service")))]
#[test]
fn the_limit_of_open_files_is_raised_up_to_the_hard_limit_and_never_lowered() {
    for (wanted, current, maximum, expected) in [
        (20, Some(1024), Some(524_288), None),
        (4000, Some(1024), Some(524_288), Some(4000)),
        (4000, Some(1024), None, Some(4000)),
        (u64::MAX, Some(1024), Some(4096), Some(4096)),
        (4000, None, None, None),
    ] {
        let limit = rustix::process::Rlimit { current, maximum };
        assert_eq!(raised_soft_limit(wanted, limit), expected, "{wanted} {limit:?}");
    }
}

/// Adds a remedy to the error if the file system does not support locks.
fn explain_lock(error: io::Error) -> io::Error {
    if !is_unsupported(&error) && !has_code(&error, &os::NO_LOCKS) {
        return error;
    }
    let advice = "this file system does not support locks, so two processes could use the \
                  directory at once: mount it with locks, or use a local disk";
    io::Error::new(ErrorKind::Unsupported, format!("{error}; {advice}"))
}

/// Reads whole blocks from the disk, and returns the requested bytes of them.
fn read_direct(path: &Path, offset: u64, count: usize) -> io::Result<Vec<u8>> {
    let file = os::open_uncached(path)?;
    // The read begins at the start of the block that holds `offset`, `skipped` bytes early.
    let skipped = (offset % BLOCK as u64) as usize;
    let length = (skipped + count).next_multiple_of(BLOCK);
    let mut buffer = vec![0u8; length + BLOCK];

    // The buffer has one extra block, so that it contains `length` bytes at an aligned address.
    let start = buffer.as_ptr().addr().wrapping_neg() % BLOCK;
    let blocks = &mut buffer[start..start + length];
    let mut done = 0;

    // A read can continue only at the start of a block.
    while done < length && done.is_multiple_of(BLOCK) {
        match os::read_at(&file, &mut blocks[done..], offset - skipped as u64 + done as u64) {
            Ok(0) => break,
            Ok(read) => done += read,
            Err(e) if e.kind() == ErrorKind::Interrupted => {}
            Err(e) => return Err(e),
        }
    }
    Ok(blocks[skipped.min(done)..done.min(skipped + count)].to_vec())
}

/// The names of the directories in `dir`, or of everything else.
fn names_in(dir: &Path, of_dirs: bool) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() == of_dirs {
            // A name that is not UTF-8 is listed too, because it marks a foreign directory.
            names.push(entry.file_name().to_string_lossy().into_owned());
        }
    }
    Ok(names)
}

impl Vfs for RealVfs {
    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        if dir.is_dir() {
            return Ok(());
        }
        let above = parent(dir);
        if let Some(above) = above {
            self.create_dir_all(above)?;
        }
        match os::create_dir(dir) {
            // Without this sync, a crash could remove the new directory with all its files.
            Ok(()) => above.map_or(Ok(()), |above| self.sync_dir(above)),
            Err(e) if e.kind() == ErrorKind::AlreadyExists && dir.is_dir() => Ok(()),
            Err(e) => Err(e),
        }
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        names_in(dir, false)
    }

    fn list_dirs(&self, dir: &Path) -> io::Result<Vec<String>> {
        names_in(dir, true)
    }

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Box<dyn VfsFile>> {
        let mut options = File::options();
        options.read(true).write(mode != OpenMode::Read).create_new(mode == OpenMode::Create);
        let file = os::open(&mut options, path)?;
        #[cfg(unix)]
        if mode == OpenMode::Read {
            os::prevent_truncation(&file);
        }
        Ok(Box::new(RealFile(file)))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        os::rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        os::remove(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        match os::sync_all(&os::open_dir(dir)?) {
            Err(e) if is_unsupported(&e) => Ok(()),
            synced => synced,
        }
    }

    fn lock(&self, path: &Path) -> io::Result<Option<Box<dyn VfsLock>>> {
        let mut options = File::options();
        options.read(true).write(true).create(true).truncate(false);
        for _ in 0..LOCK_TRIES {
            let file = os::open(&mut options, path)?;
            if !os::try_lock(&file).map_err(explain_lock)? {
                return Ok(None);
            }
            // The previous owner may have removed the file, and another process may then lock a new
            // file of the same name.
            match os::is_at(&file, path) {
                Ok(true) => return Ok(Some(Box::new(RealLock(file)))),
                Err(e) if e.kind() != ErrorKind::NotFound => return Err(e),
                Ok(false) | Err(_) => {}
            }
        }
        Ok(None)
    }

    #[cfg(any(target_os = "linux", target_os = "android", target_vendor = "apple"))]
    fn exchange(&self, one: &Path, other: &Path) -> io::Result<()> {
        use rustix::fs::{CWD, RenameFlags, renameat_with};
        match renameat_with(CWD, one, CWD, other, RenameFlags::EXCHANGE).map_err(io::Error::from) {
            // Some sandboxes forbid system calls that they do not know.
            Err(e) if is_unsupported(&e) || e.kind() == ErrorKind::PermissionDenied => {
                Err(ErrorKind::Unsupported.into())
            }
            done => done,
        }
    }

    fn remove_dir(&self, dir: &Path) -> io::Result<()> {
        os::remove_dir(dir)
    }

    fn free_space(&self, dir: &Path) -> Option<u64> {
        os::free_space(dir)
    }

    fn read_uncached(&self, path: &Path, offset: u64, count: usize) -> io::Result<Vec<u8>> {
        match read_direct(path, offset, count) {
            Err(e) if is_unsupported(&e) => {
                read_range(&*self.open(path, OpenMode::Read)?, offset, count)
            }
            read => read,
        }
    }
}

impl VfsFile for RealFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        os::read_at(&self.0, buf, offset)
    }

    fn write_all_at(&mut self, buf: &[u8], offset: u64) -> io::Result<()> {
        os::write_all_at(&self.0, buf, offset)
    }

    fn sync_data(&mut self) -> io::Result<()> {
        os::sync_data(&self.0)
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }

    fn set_len(&mut self, len: u64) -> io::Result<()> {
        os::set_len(&self.0, len)
    }

    fn is_deleted(&self) -> bool {
        os::links(&self.0).is_ok_and(|links| links == 0)
    }

    fn held(&self) -> Option<u64> {
        os::overwritable(&self.0)
    }

    #[cfg(target_os = "linux")]
    fn prefetch(&self, bytes: std::ops::Range<u64>) {
        os::advise(&self.0, bytes, rustix::fs::Advice::WillNeed);
    }

    #[cfg(target_os = "linux")]
    fn evict(&self, bytes: std::ops::Range<u64>) {
        os::advise(&self.0, bytes, rustix::fs::Advice::DontNeed);
    }
}
