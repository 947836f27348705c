//! Streams between a Store and its snapshot files: [`Capture`] writes one, [`Snapshot`] reads one.
//!
//! Neither needs the whole state in memory. The files themselves are managed in `crate::storage::snapshot`.

use std::fmt;
use std::io::{self, Read, Write};

use super::consent::{Dropping, Standing};
use crate::base::large_buffer::LargeBuffer;
use crate::base::tasks;
use crate::error::{Error, Result};
use crate::types::Index;

/// A boxed error. `?` converts any error into it.
pub type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// The bytes of a snapshot.
pub(super) type Body = Box<dyn Read + Send>;

/// Writes a frozen view of the state to a snapshot.
type WriteView = Box<dyn FnOnce(&mut dyn Write) -> Result<(), BoxError> + Send>;

/// A frozen view of a Store's state, which is written to a snapshot later.
///
/// The view must not change as further commands are applied: use a read transaction, a checkpoint,
/// or a clone of an `Arc`. [`Store::capture`](crate::Store::capture) creates it, and must be quick,
/// because it blocks applies. The library then writes the view to a file, on a thread that may
/// block, while applies continue.
///
/// ```
/// use std::sync::Arc;
///
/// use raftline::Capture;
///
/// let lines: Arc<Vec<String>> = Arc::default(); // a part of your state
/// let view = lines.clone();
/// let capture = Capture::new(move |out| {
///     for line in &*view {
///         writeln!(out, "{line}")?;
///     }
///     Ok(())
/// });
/// # drop(capture);
/// ```
pub struct Capture {
    write: WriteView,
    size: Option<u64>,
    /// Whether the write function verifies its own output, so that `check_snapshot` can be skipped.
    is_checked: bool,
}

impl Capture {
    /// Creates a capture from a function that writes the view. The function is called at most once,
    /// with a buffered writer.
    ///
    /// If it fails or panics, the snapshot is discarded and retried later, so propagate every
    /// error. If it writes nothing for ten minutes, it counts as failed, and no other capture
    /// starts until it returns.
    pub fn new(
        write: impl FnOnce(&mut dyn Write) -> Result<(), BoxError> + Send + 'static,
    ) -> Self {
        Self { write: Box::new(write), size: None, is_checked: false }
    }

    /// Creates a capture of about `size` bytes whose function verifies its own output, so that
    /// `check_snapshot` can be skipped.
    #[cfg(feature = "typed")]
    pub(crate) fn checked(
        size: Option<u64>,
        write: impl FnOnce(&mut dyn Write) -> Result<(), BoxError> + Send + 'static,
    ) -> Self {
        Self { write: Box::new(write), size, is_checked: true }
    }

    pub(crate) fn is_checked(&self) -> bool {
        self.is_checked
    }

    /// The expected size in bytes, if known.
    pub(crate) fn size(&self) -> Option<u64> {
        self.size
    }

    /// Writes the view.
    ///
    /// # Errors
    /// If the view or `out` fails.
    pub fn write_to(self, out: &mut dyn Write) -> Result<(), BoxError> {
        (self.write)(out)
    }
}

/// Captures a state that is already encoded in memory.
impl From<Vec<u8>> for Capture {
    fn from(state: Vec<u8>) -> Self {
        let size = Some(state.len() as u64);
        let state = LargeBuffer(state);
        Self { size, ..Self::new(move |out| Ok(out.write_all(state.as_ref())?)) }
    }
}

impl Capture {
    /// Wraps the capture in `write`, which adds about `more` bytes to its output.
    pub(super) fn wrap(
        self,
        more: u64,
        write: impl FnOnce(Self, &mut dyn Write) -> Result<(), BoxError> + Send + 'static,
    ) -> Self {
        let size = self.size.map(|size| size + more);
        let is_checked = self.is_checked;
        let write = move |out: &mut dyn Write| write(self, out);
        Self { write: Box::new(write), size, is_checked }
    }
}

impl fmt::Debug for Capture {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Capture").field("size", &self.size).finish_non_exhaustive()
    }
}

/// A reader of the bytes that a [`Capture`] wrote, passed to a Store that restores them.
///
/// The checksums of the whole file are verified before the Store reads the first byte. Reading
/// blocks on the disk.
///
/// ```rust
/// use std::collections::BTreeMap;
/// use std::io::{BufRead, BufReader};
/// use std::sync::Arc;
///
/// use raftline::{Capture, Result, Snapshot, Store, async_trait};
///
/// #[derive(Default)]
/// struct Lines(BTreeMap<u64, Arc<str>>); // cloning it copies pointers, not lines
///
/// #[async_trait]
/// impl Store for Lines {
///     async fn apply(&mut self, command: &[u8]) -> Result<Vec<u8>> {
///         let line = std::str::from_utf8(command).map_err(|_| "a line is text")?;
///         self.0.insert(self.0.len() as u64, line.replace('\n', " ").into());
///         Ok(Vec::new())
///     }
///     async fn query(&self, _query: &[u8]) -> Result<Vec<u8>> {
///         Ok(self.0.len().to_string().into())
///     }
///     async fn capture(&self) -> Result<Capture> {
///         let view = self.0.clone();
///         Ok(Capture::new(move |out| {
///             for line in view.values() {
///                 writeln!(out, "{line}")?;
///             }
///             Ok(())
///         }))
///     }
///     async fn restore_from(&mut self, snapshot: &mut Snapshot) -> Result<()> {
///         let lines = BufReader::new(snapshot).lines().zip(0..);
///         self.0 = lines.map(|(line, n)| Ok((n, line?.into()))).collect::<Result<_>>()?;
///         Ok(())
///     }
/// }
/// ```
pub struct Snapshot {
    index: Index,
    size: u64,
    body: Body,
    is_of_replica: bool,
    /// Whether the body is small and in memory, so that reading it needs no blocking thread.
    pub(crate) is_in_memory: bool,
    /// For the check of a backup: a directory for temporary files.
    #[cfg_attr(not(feature = "sqlite"), allow(dead_code, reason = "only SQLite needs it"))]
    pub(crate) scratch: Option<std::path::PathBuf>,
    /// Set by the check of a typed state: the fields that a restore would drop (R77).
    pub(crate) dropping: Option<Dropping>,
    /// The first read error.
    failure: Option<String>,
}

impl Standing {
    /// Runs the Store's check of a backup, which also fails if its restore would wait for consent.
    pub(crate) fn check(self, check: super::SnapshotCheck, mut backup: Snapshot) -> Result<()> {
        check(&mut backup)?;
        backup.dropping.map_or(Ok(()), |dropping| self.answer(dropping))
    }
}

impl Snapshot {
    /// Creates a snapshot of `size` bytes that was taken at `index`, for testing a Store.
    pub fn new(index: Index, size: u64, body: impl Read + Send + 'static) -> Self {
        let body = Box::new(body);
        Self {
            index,
            size,
            body,
            is_of_replica: false,
            is_in_memory: false,
            scratch: None,
            dropping: None,
            failure: None,
        }
    }

    /// Lets the check of a backup restore it on trial, in the directory of this file.
    pub(crate) fn beside(mut self, file: &std::path::Path) -> Self {
        self.scratch = file.parent().map(Into::into);
        self
    }

    /// Sets [`Snapshot::is_of_replica`], for testing a Store.
    #[must_use]
    pub fn of_replica(self) -> Self {
        Self { is_of_replica: true, ..self }
    }

    /// True if a Store restores the state that the replicas had at [`Snapshot::index`]; false for a
    /// backup that replaces the state of the running cluster. If true, the Store must keep nothing
    /// of its old state, which may be the wrong one that a resync repairs.
    pub fn is_of_replica(&self) -> bool {
        self.is_of_replica
    }

    /// The last log index that the snapshot includes. A Store that persists its own state stores it
    /// with the data.
    pub fn index(&self) -> Index {
        self.index
    }

    /// The size in bytes.
    pub fn size(&self) -> u64 {
        self.size
    }

    /// Reads the remaining bytes into memory, without blocking the runtime.
    ///
    /// # Errors
    /// If it cannot be read, or does not fit in memory.
    pub async fn read_all(&mut self) -> Result<Vec<u8>> {
        let size = self.size;
        let read = move |mut body: Body| {
            let mut bytes = Vec::new();
            let capacity = usize::try_from(size).map_err(io::Error::other)?;
            bytes.try_reserve_exact(capacity).map_err(|_| too_large(size))?;
            body.read_to_end(&mut bytes)?;
            Ok((bytes, Box::new(io::empty()) as Body))
        };
        self.read_with(read).await
    }

    /// Passes the unread body to `read` on a blocking thread unless it is in memory, and continues
    /// with the body that `read` returns.
    pub(super) async fn read_with<T: Send + 'static>(
        &mut self,
        read: impl FnOnce(Body) -> io::Result<(T, Body)> + Send + 'static,
    ) -> Result<T> {
        if self.is_in_memory {
            return self.read_here(read);
        }

        let body = std::mem::replace(&mut self.body, Box::new(io::empty()));
        let read = tasks::blocking(move || read(body)).await;
        let read = read.unwrap_or_else(|e| Err(io::Error::other(e)));
        let (result, rest) = read.inspect_err(|e| self.fail(e))?;
        self.body = rest;
        Ok(result)
    }

    /// As [`Snapshot::read_with`], on the calling thread.
    pub(super) fn read_here<T>(
        &mut self,
        read: impl FnOnce(Body) -> io::Result<(T, Body)>,
    ) -> Result<T> {
        let body = std::mem::replace(&mut self.body, Box::new(io::empty()));
        let (result, rest) = read(body).inspect_err(|e| self.fail(e))?;
        self.body = rest;
        Ok(result)
    }

    /// Reduces the size by a prefix of `bytes` that was consumed and is not part of the state.
    pub(super) fn exclude_prefix(&mut self, bytes: u64) {
        self.size = self.size.saturating_sub(bytes);
    }

    /// The first read error, even if the Store ignored it.
    pub(crate) fn failure(&self) -> Option<&str> {
        self.failure.as_deref()
    }

    fn fail(&mut self, error: &io::Error) {
        self.failure.get_or_insert_with(|| error.to_string());
    }
}

fn too_large(size: u64) -> io::Error {
    let reason = format!(
        "the snapshot has {size} bytes, which do not fit in memory: implement \
         Store::restore_from to read it as a stream"
    );
    io::Error::new(io::ErrorKind::OutOfMemory, reason)
}

impl Read for Snapshot {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        let read = self.body.read(buf);
        if let Err(error) = &read
            && error.kind() != io::ErrorKind::Interrupted
        {
            self.fail(error);
        }
        read
    }
}

impl fmt::Debug for Snapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { index, size, .. } = self;
        f.debug_struct("Snapshot").field("index", index).field("size", size).finish_non_exhaustive()
    }
}

/// The error of a Store that implements neither of two alternative methods.
#[derive(Debug, thiserror::Error)]
#[error("the Store implements neither {one} nor {other}: implement one of them")]
pub(crate) struct Missing {
    pub(crate) one: &'static str,
    pub(crate) other: &'static str,
}

impl Missing {
    pub(crate) const APPLY: Self = Self { one: "Store::apply_commands", other: "Store::apply" };
    pub(crate) const CAPTURE: Self = Self { one: "Store::capture", other: "Store::snapshot" };
    pub(crate) const RESTORE: Self = Self { one: "Store::restore_from", other: "Store::restore" };

    /// Whether `error` wraps a [`Missing`].
    pub(crate) fn is_in(error: &Error) -> bool {
        matches!(error, Error::Fatal(source) if source.is::<Self>())
    }
}

#[test]
fn a_snapshot_in_memory_is_read_without_a_runtime() {
    let mut snapshot = Snapshot { is_in_memory: true, ..Snapshot::new(1, 2, &b"ab"[..]) };
    let read = futures::FutureExt::now_or_never(snapshot.read_all());
    assert_eq!(read.and_then(Result::ok), Some(b"ab".to_vec()));
}
