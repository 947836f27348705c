//! The file layer. Everything durable goes through it, so that tests can replace it and make it
//! fail.
//!
//! A [`Vfs`] finds files by path and returns [`VfsFile`]s. Nothing is durable by itself: the bytes
//! of a file are durable after `sync_data`, and its creation, rename or removal after `sync_dir`.
//!
//! An open file can always be renamed and removed, and its handles keep working. Beyond that, an
//! implementation may behave like Unix or like Windows, and the crate works with both:
//!
//! | | Unix | Windows, depending on the file system |
//! | --- | --- | --- |
//! | removing an open file | the name is gone at once | the name is listed, and unusable, until the last handle is closed; only then can the removal become durable |
//! | renaming over an open file | succeeds | fails with `PermissionDenied` and changes nothing |
//! | reading a locked file | succeeds | fails |

#[cfg(test)]
pub(crate) mod conformance;
mod memory;
mod real;

use std::ops::Range;
use std::path::Path;
use std::{fmt, io};

pub use memory::MemVfs;
pub use real::RealVfs;
#[cfg(any(feature = "redb", feature = "sqlite"))]
pub(crate) use real::check_free_descriptors;
#[cfg(any(
    feature = "client",
    feature = "service",
    all(feature = "groups", any(feature = "redb", feature = "sqlite"))
))]
pub(crate) use real::max_open_files;
#[cfg(any(test, feature = "testing"))]
pub(crate) use real::out_of_files;
#[cfg(all(unix, any(feature = "client", feature = "service")))]
pub(crate) use real::raise_open_files;
#[cfg(feature = "redb")]
pub(crate) use real::shared::SharedFile;
pub(crate) use real::{check_descriptors, is_media_error, is_out_of_files};

/// The mode in which a file is opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpenMode {
    /// For reading. The file must exist.
    Read,
    /// For reading and writing. The file must exist.
    Write,
    /// For reading and writing. The file must not exist.
    Create,
}

/// A file system. The trait is object-safe, and several threads share one value.
pub trait Vfs: fmt::Debug + Send + Sync + 'static {
    /// Creates a directory and its parents, accessible only to their owner (0700). It is no error
    /// if they exist.
    ///
    /// # Errors
    /// Those of the file system.
    fn create_dir_all(&self, dir: &Path) -> io::Result<()>;

    /// The names of the files in a directory, in any order and without directories.
    ///
    /// # Errors
    /// Those of the file system.
    fn list(&self, dir: &Path) -> io::Result<Vec<String>>;

    /// The names of the directories in a directory, in any order. It may leave out those without
    /// files.
    #[doc(hidden)]
    fn list_dirs(&self, dir: &Path) -> io::Result<Vec<String>> {
        let _ = dir;
        Ok(Vec::new())
    }

    /// Opens a file. A new file must be accessible only to its owner (0600).
    ///
    /// # Errors
    /// Those of the file system.
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Box<dyn VfsFile>>;

    /// Renames a file atomically. It replaces a file that has the new name.
    ///
    /// # Errors
    /// Those of the file system. It may return `PermissionDenied` if the replaced file is open.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Removes a file. If it is open, its name may stay until it is closed.
    ///
    /// # Errors
    /// Those of the file system.
    fn remove(&self, path: &Path) -> io::Result<()>;

    /// Makes the creations, renames and removals in a directory durable.
    ///
    /// # Errors
    /// Those of the file system. If the file system cannot sync directories at all, return `Ok`.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;

    /// Takes an exclusive lock on the file `path`, which is created if necessary. The lock ends
    /// when the guard is dropped or the process ends. None if another process or guard holds it.
    /// The lock file may be removed while it is locked.
    ///
    /// # Errors
    /// Those of the file system.
    fn lock(&self, path: &Path) -> io::Result<Option<Box<dyn VfsLock>>>;

    /// Exchanges the names of two files atomically. This needs no disk space, and neither file is
    /// lost. The default returns `Unsupported`.
    ///
    /// # Errors
    /// `Unsupported` if the file system cannot do it; `NotFound` if one of the files is missing.
    fn exchange(&self, one: &Path, other: &Path) -> io::Result<()> {
        let _ = (one, other);
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Removes an empty directory. The default returns `Unsupported`, and the directory stays.
    ///
    /// # Errors
    /// Those of the file system, for example if the directory is not empty.
    fn remove_dir(&self, dir: &Path) -> io::Result<()> {
        let _ = dir;
        Err(io::ErrorKind::Unsupported.into())
    }

    /// How many more bytes this process may write to the file system of a directory. None, the
    /// default, means unknown.
    fn free_space(&self, dir: &Path) -> Option<u64> {
        let _ = dir;
        None
    }

    /// Opens a file, reads `count` bytes at an offset, and closes it. Returns fewer only at the end
    /// of the file. If possible, the bytes come from the disk and stay out of any cache. The default
    /// is an ordinary read.
    ///
    /// # Errors
    /// Those of the file system.
    fn read_uncached(&self, path: &Path, offset: u64, count: usize) -> io::Result<Vec<u8>> {
        read_range(&*self.open(path, OpenMode::Read)?, offset, count)
    }

    /// Whether all files are small and in memory now, so that reading one needs no blocking thread.
    /// Only the library's own file layer of a replica implements this.
    #[doc(hidden)]
    fn is_in_memory(&self) -> bool {
        false
    }
}

/// Reads `count` bytes at an offset; fewer if the file ends.
fn read_range(file: &dyn VfsFile, offset: u64, count: usize) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; count];
    let read = read_full(file, &mut bytes, offset)?;
    bytes.truncate(read);
    Ok(bytes)
}

/// Holds a lock until it is dropped.
pub trait VfsLock: fmt::Debug + Send + Sync {}

/// An open file.
#[expect(clippy::len_without_is_empty, reason = "an empty file is of no interest")]
pub trait VfsFile: fmt::Debug + Send {
    /// Reads at most `buf.len()` bytes at an offset and returns how many. 0 means the end of the
    /// file.
    ///
    /// # Errors
    /// Those of the file system.
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize>;

    /// Writes all of `buf` at an offset.
    ///
    /// # Errors
    /// Those of the file system. Any part of `buf` may have been written then.
    fn write_all_at(&mut self, buf: &[u8], offset: u64) -> io::Result<()>;

    /// Makes the file's bytes and length durable (`fdatasync`).
    ///
    /// # Errors
    /// Those of the file system. It is then unknown what was written, and the file must not be used
    /// again.
    fn sync_data(&mut self) -> io::Result<()>;

    /// The length of the file in bytes.
    ///
    /// # Errors
    /// Those of the file system.
    fn len(&self) -> io::Result<u64>;

    /// Truncates the file, or extends it with zeros.
    ///
    /// # Errors
    /// Those of the file system.
    fn set_len(&mut self, len: u64) -> io::Result<()>;

    /// How much of its disk space the file can overwrite without needing new space, in bytes. None,
    /// the default, means its whole length.
    #[doc(alias = "allocated")]
    fn held(&self) -> Option<u64> {
        None
    }

    /// Whether the file has been deleted and will disappear when it is closed. The default returns
    /// false.
    fn is_deleted(&self) -> bool {
        false
    }

    /// A hint to read these bytes into memory in the background, because small writes will replace
    /// them soon. Otherwise each write that ends within a page may wait for a read of that page.
    /// The default does nothing.
    fn prefetch(&self, bytes: Range<u64>) {
        let _ = bytes;
    }

    /// A hint that these bytes need not stay in memory. It must not undo a write. The default does
    /// nothing.
    fn evict(&self, bytes: Range<u64>) {
        let _ = bytes;
    }
}

/// Whether a call failed because the disk is full or a quota is used up.
pub(crate) fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// Durably removes the files of a directory whose names match. On success none of these names is
/// left, not even that of a file that another program had open. The directory may be missing.
///
/// # Errors
/// Those of the file system; `ResourceBusy` if a file stays open.
pub(crate) fn remove_all(
    vfs: &dyn Vfs,
    dir: &Path,
    matches: impl Fn(&str) -> bool,
) -> io::Result<()> {
    let list = || vfs.list(dir).map(|names| names.into_iter().filter(|name| matches(name)));
    let names = match list() {
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(()),
        names => names?,
    };

    let remove = |name: String| match vfs.remove(&dir.join(&name)) {
        Err(e) if e.kind() != io::ErrorKind::NotFound => {
            Err(io::Error::new(e.kind(), format!("{name}: {e}")))
        }
        Ok(()) | Err(_) => Ok(()),
    };
    names.into_iter().try_for_each(remove)?;

    // On Windows, a second removal waits a moment for an open file to be closed.
    let retried = list()?.try_for_each(remove);
    if let Some(name) = list()?.next() {
        let cause = retried.err().map_or(name, |e| e.to_string());
        let reason = format!("a removed file is still open ({cause}): close it, then try again");
        return Err(io::Error::new(io::ErrorKind::ResourceBusy, reason));
    }
    vfs.sync_dir(dir)
}

/// Reads from an offset until `buf` is full or the file ends. Returns the number of bytes read.
///
/// # Errors
/// Those of the file system.
pub fn read_full(file: &dyn VfsFile, buf: &mut [u8], offset: u64) -> io::Result<usize> {
    let mut done = 0;
    while let Some(rest) = buf.get_mut(done..).filter(|rest| !rest.is_empty()) {
        match file.read_at(rest, offset + done as u64) {
            Ok(0) => break,
            Ok(n) => done += n,
            Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
            Err(e) => return Err(e),
        }
    }
    Ok(done)
}
