//! The file operations of backups that differ between operating systems.

use std::fs::File;
use std::io;
use std::path::{Component, Path, Prefix};

pub(crate) use imp::{is_abandoned, is_disk, is_stdout, mark_in_use, stdout};

/// Whether this is a named pipe or the null device of Windows. It is recognised by its name,
/// because asking for the metadata of a pipe would use up the connection of its reader.
pub(crate) fn is_windows_stream(path: &Path) -> bool {
    let Ok(path) = std::path::absolute(path) else { return false };
    let Some(Component::Prefix(prefix)) = path.components().next() else { return false };
    matches!(prefix.kind(), Prefix::DeviceNS(device)
        if device.eq_ignore_ascii_case("pipe") || device.eq_ignore_ascii_case("nul"))
}

/// Creates a file for its owner only. On Windows it inherits the permissions of its directory.
pub(crate) fn create_private(path: &Path) -> io::Result<File> {
    let mut options = File::options();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    options.write(true).create_new(true).open(path)
}

/// Makes the contents of a file durable.
pub(crate) fn sync(file: &File) -> io::Result<()> {
    let synced = file.sync_all();
    // Network shares and some external disks lack `F_FULLFSYNC`.
    #[cfg(target_vendor = "apple")]
    if let Err(error) = &synced {
        use rustix::io::Errno;
        if let Some(Errno::NOTSUP | Errno::NOTTY | Errno::INVAL) = Errno::from_io_error(error) {
            return Ok(rustix::fs::fsync(file)?);
        }
    }
    synced
}

#[cfg(unix)]
mod imp {
    use std::os::fd::AsFd;
    use std::os::unix::fs::{FileTypeExt, MetadataExt};

    use rustix::fs::{FlockOperation, flock};

    use super::{File, Path, io};

    /// Locks a file until it is closed. Where locks fail, no file counts as abandoned either.
    pub(crate) fn mark_in_use(file: &File) {
        let _ = flock(file, FlockOperation::LockExclusive);
    }

    /// Whether no process has marked this file as in use.
    pub(crate) fn is_abandoned(path: &Path) -> bool {
        // NFS grants this lock only for a file that is open for writing.
        let opened = File::options().write(true).open(path);
        opened.is_ok_and(|file| flock(&file, FlockOperation::NonBlockingLockExclusive).is_ok())
    }

    /// An unbuffered handle of the standard output.
    pub(crate) fn stdout() -> io::Result<File> {
        Ok(io::stdout().as_fd().try_clone_to_owned()?.into())
    }

    /// Whether the path leads to the standard output, as `/dev/stdout` does.
    pub(crate) fn is_stdout(path: &Path) -> bool {
        // On macOS, these names report another device than the descriptor that they stand for.
        if ["/dev/stdout", "/dev/fd/1"].iter().any(|name| path == Path::new(name)) {
            return true;
        }
        let id = |found: std::fs::Metadata| (found.dev(), found.ino());
        let stdout = stdout().and_then(|stdout| stdout.metadata());
        path.metadata().is_ok_and(|found| stdout.is_ok_and(|stdout| id(stdout) == id(found)))
    }

    /// Whether this is a regular file or a block device, which keep data and can be synced.
    pub(crate) fn is_disk(file: &File) -> io::Result<bool> {
        let kind = file.metadata()?.file_type();
        Ok(kind.is_file() || kind.is_block_device())
    }
}

#[cfg(windows)]
mod imp {
    use std::os::windows::fs::OpenOptionsExt;
    use std::os::windows::io::AsHandle;

    use super::{File, Path, io};

    /// An unbuffered handle of the standard output.
    pub(crate) fn stdout() -> io::Result<File> {
        Ok(io::stdout().as_handle().try_clone_to_owned()?.into())
    }

    /// Windows knows which files are open.
    pub(crate) fn mark_in_use(_: &File) {}

    /// Whether no process has this file open.
    pub(crate) fn is_abandoned(path: &Path) -> bool {
        File::options().write(true).share_mode(0).open(path).is_ok()
    }

    /// Windows has no path for the standard output.
    pub(crate) fn is_stdout(_: &Path) -> bool {
        false
    }

    /// Whether this is a file on a disk. `Metadata::is_file` is true for a pipe, too.
    pub(crate) fn is_disk(file: &File) -> io::Result<bool> {
        Ok(winapi_util::file::typ(file)?.is_disk())
    }
}
