//! The file system of the operating system.
//!
//! Writes go to explicit offsets (`pwrite`), and syncs are `fdatasync`. The lock of a directory is
//! `flock` on a file, so it ends with the process, even after a crash. Files (0600) and directories
//! (0700) are accessible only to their owner.
//!
//! Some network and FUSE file systems cannot sync a directory. They are used anyway: on such a
//! system there is no way to make names more durable, so refusing it would not help.

mod removal;

use std::fs::{DirBuilder, File, OpenOptions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt};
use std::path::Path;

use rustix::fs::FlockOperation;
use rustix::io::Errno;

use super::{OpenMode, Vfs, VfsFile, VfsLock};

/// How often to try again if the previous owner removes the lock file at the same moment.
const LOCK_TRIES: usize = 16;

/// The real file system.
#[derive(Clone, Copy, Debug, Default)]
pub struct RealVfs;

#[derive(Debug)]
struct RealFile(File);

/// The open lock file. Closing it releases the lock.
#[derive(Debug)]
struct RealLock {
    _file: File,
}

impl VfsLock for RealLock {}

/// The directory that contains `path`. For a bare name that is the working directory.
fn parent(path: &Path) -> Option<&Path> {
    path.parent().map(|p| if p.as_os_str().is_empty() { Path::new(".") } else { p })
}

/// Whether the file system does not support the operation, as opposed to an operation that failed.
fn is_unsupported(e: &io::Error) -> bool {
    let known = [Errno::INVAL, Errno::NOSYS, Errno::NOTSUP, Errno::OPNOTSUPP];
    Errno::from_io_error(e).is_some_and(|errno| known.contains(&errno))
}

/// Whether a call failed because the process or the system has no free file descriptor. Such a call has changed
/// nothing, and can be retried.
pub(crate) fn is_out_of_files(error: &io::Error) -> bool {
    matches!(Errno::from_io_error(error), Some(Errno::MFILE | Errno::NFILE))
}

/// Checks that two file descriptors are free: a new file needs one, and the sync of its directory another.
///
/// # Errors
/// Only those for which [`is_out_of_files`] is true.
pub(crate) fn check_descriptors() -> io::Result<()> {
    // A sandbox may forbid this path, but the system allocates the descriptor first.
    let open = || File::open("/dev/null");
    [open(), open()].into_iter().filter_map(Result::err).find(is_out_of_files).map_or(Ok(()), Err)
}

/// Adds a remedy to the error if the file system does not support locks.
fn explain_lock(errno: Errno) -> io::Error {
    let e = io::Error::from(errno);
    if !is_unsupported(&e) && errno != Errno::NOLCK {
        return e;
    }
    let advice = "this file system takes no locks (flock), without which two processes could use the \
                  directory at a time: mount it with locks, or use a local disk";
    io::Error::new(io::ErrorKind::Unsupported, format!("{e}; {advice}"))
}

/// Whether the path still refers to this file.
fn is_at(file: &File, path: &Path) -> io::Result<bool> {
    let held = file.metadata()?;
    match std::fs::metadata(path) {
        Ok(there) => Ok((there.dev(), there.ino()) == (held.dev(), held.ino())),
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(e) => Err(e),
    }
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
        match DirBuilder::new().mode(0o700).create(dir) {
            // The parent is synced, because otherwise a crash could remove the new directory with
            // all its files.
            Ok(()) => above.map_or(Ok(()), |above| self.sync_dir(above)),
            Err(e) if e.kind() == io::ErrorKind::AlreadyExists && dir.is_dir() => Ok(()),
            Err(e) => Err(e),
        }
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in std::fs::read_dir(dir)? {
            let entry = entry?;
            if !entry.file_type()?.is_dir() {
                // No file of this crate has a name that is not UTF-8, but such a file still counts
                // as foreign.
                names.push(entry.file_name().to_string_lossy().into_owned());
            }
        }
        Ok(names)
    }

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Box<dyn VfsFile>> {
        let mut options = OpenOptions::new();
        options.read(true).mode(0o600);
        match mode {
            OpenMode::Read => {}
            OpenMode::Write => {
                options.write(true);
            }
            OpenMode::Create => {
                options.write(true).create_new(true);
            }
        }
        let file = options.open(path)?;
        if mode == OpenMode::Read {
            removal::keep_whole(&file);
        }
        Ok(Box::new(RealFile(file)))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        std::fs::rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        removal::remove(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        match File::open(dir)?.sync_all() {
            Err(e) if is_unsupported(&e) => Ok(()),
            synced => synced,
        }
    }

    fn lock(&self, path: &Path) -> io::Result<Option<Box<dyn VfsLock>>> {
        let mut options = OpenOptions::new();
        options.read(true).write(true).create(true).truncate(false).mode(0o600);
        for _ in 0..LOCK_TRIES {
            let file = options.open(path)?;
            match rustix::fs::flock(&file, FlockOperation::NonBlockingLockExclusive) {
                Ok(()) => {}
                Err(Errno::WOULDBLOCK) => return Ok(None),
                Err(e) => return Err(explain_lock(e)),
            }
            // The previous owner may have removed the file. Another process may then lock a new
            // file of this name.
            if is_at(&file, path)? {
                return Ok(Some(Box::new(RealLock { _file: file })));
            }
        }
        Ok(None)
    }

    #[cfg(any(target_os = "linux", target_os = "android", target_vendor = "apple"))]
    fn exchange(&self, one: &Path, other: &Path) -> io::Result<()> {
        use rustix::fs::{CWD, RenameFlags, renameat_with};
        match renameat_with(CWD, one, CWD, other, RenameFlags::EXCHANGE).map_err(io::Error::from) {
            // Some sandboxes forbid system calls that they do not know.
            Err(e) if is_unsupported(&e) || e.kind() == io::ErrorKind::PermissionDenied => {
                Err(io::ErrorKind::Unsupported.into())
            }
            done => done,
        }
    }

    fn remove_dir(&self, dir: &Path) -> io::Result<()> {
        std::fs::remove_dir(dir)
    }

    fn free_space(&self, dir: &Path) -> Option<u64> {
        let disk = rustix::fs::statvfs(dir).ok().filter(|disk| disk.f_blocks > 0)?;
        // Without a free inode no file can be created, whatever else is free.
        let no_files = disk.f_files > 0 && disk.f_favail == 0;
        Some(if no_files { 0 } else { disk.f_bavail.saturating_mul(disk.f_frsize) })
    }
}

/// File systems that never overwrite data in place, by their `statfs` type: btrfs, ZFS, bcachefs.
#[cfg(target_os = "linux")]
const COPY_ON_WRITE: [u64; 3] = [0x9123_683e, 0x2fc1_2fc1, 0xca45_1a4e];

impl VfsFile for RealFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.0.read_at(buf, offset)
    }

    fn write_all_at(&mut self, buf: &[u8], offset: u64) -> io::Result<()> {
        self.0.write_all_at(buf, offset)
    }

    fn sync_data(&mut self) -> io::Result<()> {
        self.0.sync_data()
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }

    fn set_len(&mut self, len: u64) -> io::Result<()> {
        self.0.set_len(len)
    }

    fn is_deleted(&self) -> bool {
        self.0.metadata().is_ok_and(|file| file.nlink() == 0)
    }

    fn held(&self) -> Option<u64> {
        #[cfg(target_os = "linux")]
        if let Ok(disk) = rustix::fs::fstatfs(&self.0) {
            // The type is signed on some machines, and has 32 bits on others.
            if COPY_ON_WRITE.contains(&(disk.f_type as u64 & 0xffff_ffff)) {
                return Some(0);
            }
        }
        self.0.metadata().ok().map(|file| file.blocks().saturating_mul(512))
    }

    #[cfg(target_os = "linux")]
    fn prefetch(&self, bytes: std::ops::Range<u64>) {
        advise(&self.0, bytes, rustix::fs::Advice::WillNeed);
    }

    #[cfg(target_os = "linux")]
    fn evict(&self, bytes: std::ops::Range<u64>) {
        advise(&self.0, bytes, rustix::fs::Advice::DontNeed);
    }
}

#[cfg(target_os = "linux")]
fn advise(file: &File, bytes: std::ops::Range<u64>, advice: rustix::fs::Advice) {
    // To the system, no length means the rest of the file.
    if let len @ Some(_) = std::num::NonZero::new(bytes.end.saturating_sub(bytes.start)) {
        // If it refuses a hint, the node is only slower.
        let _ = rustix::fs::fadvise(file, bytes.start, len, advice);
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;
    use crate::vfs::conformance;

    #[test]
    fn behaves_as_every_vfs() {
        let dir = tempfile::tempdir().unwrap();
        conformance::run(&RealVfs, &dir.path().join("a/b"));
    }

    /// The directories of `/proc` cannot be synced (EINVAL), like those of some network file systems.
    #[cfg(target_os = "linux")]
    #[test]
    fn a_file_system_that_cannot_sync_a_directory_is_used_all_the_same() {
        let proc = Path::new("/proc");
        assert!(is_unsupported(&File::open(proc).unwrap().sync_all().unwrap_err()));
        RealVfs.sync_dir(proc).unwrap();
        assert!(RealVfs.sync_dir(Path::new("/proc/none")).is_err());
    }

    #[test]
    fn a_file_system_without_locks_is_named() {
        for errno in [Errno::NOSYS, Errno::NOTSUP, Errno::NOLCK] {
            let text = explain_lock(errno).to_string();
            assert!(text.contains("takes no locks") && text.contains("local disk"), "{text}");
        }
        assert_eq!(explain_lock(Errno::IO).raw_os_error(), Some(Errno::IO.raw_os_error()));
    }

    #[test]
    fn room_on_the_disk_and_in_a_file_is_told() {
        let dir = tempfile::tempdir().unwrap();
        assert!(RealVfs.free_space(dir.path()).is_some());
        assert_eq!(RealVfs.free_space(&dir.path().join("none")), None);
        let mut file = RealVfs.open(&dir.path().join("sparse"), OpenMode::Create).unwrap();
        file.set_len(1 << 20).unwrap();
        assert!(file.held().unwrap() < 1 << 20, "a hole is no room");
    }

    #[test]
    fn files_and_directories_are_for_their_owner_only() {
        let dir = tempfile::tempdir().unwrap();
        let made = dir.path().join("x/y");
        RealVfs.create_dir_all(&made).unwrap();
        RealVfs.open(&made.join("f"), OpenMode::Create).unwrap();
        let _lock = RealVfs.lock(&made.join("LOCK")).unwrap().unwrap();
        let mode = |p: &Path| std::fs::metadata(p).unwrap().permissions().mode() & 0o777;
        assert_eq!(mode(&dir.path().join("x")), 0o700);
        assert_eq!(mode(&made), 0o700);
        assert_eq!(mode(&made.join("f")), 0o600);
        assert_eq!(mode(&made.join("LOCK")), 0o600);
    }
}
