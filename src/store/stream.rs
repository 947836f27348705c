//! The two streams between a Store and the files of its snapshots: [`Capture`] out, [`Snapshot`] in.
//!
//! They hold a position or a view, never the whole state. Who writes and reads the files is elsewhere.

use std::fmt;
use std::io::{self, Read, Write};

use crate::error::{Error, Result};
use crate::protocol::NEWEST;
use crate::tasks;
use crate::types::Index;

/// Any error; `?` turns every error into one.
pub type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// The bytes of a snapshot.
pub(super) type Body = Box<dyn Read + Send>;

/// The number is the protocol version that the bytes may need.
type WriteView = Box<dyn FnOnce(&mut dyn Write, u32) -> Result<(), BoxError> + Send>;

/// The state of a Store at one moment, which is written out later.
///
/// It holds a view that does not change when the Store goes on: a read transaction, a checkpoint, a
/// clone of an `Arc`. [`Store::capture`](crate::Store::capture) makes it, and must be quick, because no
/// command is applied meanwhile. The library then writes it to a file, on a thread that may block, while
/// the Store applies more commands.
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
    protocol: u32,
    /// Whether the view itself checks that its bytes can be restored.
    is_checked: bool,
}

impl Capture {
    /// Writes the view with this function. It is called at most once. Small writes are collected.
    ///
    /// If it fails or panics, there is no snapshot, and the Store is asked again later. So pass on every
    /// error. If it writes nothing for ten minutes, it counts as failed, and no other view is taken until
    /// it returns.
    pub fn new(
        write: impl FnOnce(&mut dyn Write) -> Result<(), BoxError> + Send + 'static,
    ) -> Self {
        let write = Box::new(move |out: &mut dyn Write, _| write(out));
        Self { write, size: None, protocol: NEWEST, is_checked: false }
    }

    /// A view of about `size` bytes that writes only what it has read back. It gets the protocol version of the cluster.
    #[cfg(feature = "typed")]
    pub(crate) fn checked(
        size: u64,
        write: impl FnOnce(&mut dyn Write, u32) -> Result<(), BoxError> + Send + 'static,
    ) -> Self {
        Self { write: Box::new(write), size: Some(size), protocol: NEWEST, is_checked: true }
    }

    pub(crate) fn is_checked(&self) -> bool {
        self.is_checked
    }

    /// The same view, for a cluster that uses this protocol version.
    pub(crate) fn for_protocol(self, protocol: u32) -> Self {
        Self { protocol, ..self }
    }

    /// How many bytes it will write, if that is known.
    pub(crate) fn size(&self) -> Option<u64> {
        self.size
    }

    /// Writes the view.
    ///
    /// # Errors
    /// Those of the view, and of `out`.
    pub fn write_to(self, out: &mut dyn Write) -> Result<(), BoxError> {
        (self.write)(out, self.protocol)
    }
}

/// A state that is in memory as a whole.
impl From<Vec<u8>> for Capture {
    fn from(state: Vec<u8>) -> Self {
        let size = Some(state.len() as u64);
        Self { size, ..Self::new(move |out| Ok(out.write_all(&state)?)) }
    }
}

impl Capture {
    /// Writes the view with another function, which gets this one.
    pub(super) fn wrap(
        self,
        more: u64,
        write: impl FnOnce(Self, &mut dyn Write) -> Result<(), BoxError> + Send + 'static,
    ) -> Self {
        let size = self.size.map(|size| size + more);
        let (protocol, is_checked) = (self.protocol, self.is_checked);
        let write = move |out: &mut dyn Write, protocol| write(self.for_protocol(protocol), out);
        Self { write: Box::new(write), size, protocol, is_checked }
    }
}

impl fmt::Debug for Capture {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Capture").field("size", &self.size).finish_non_exhaustive()
    }
}

/// A snapshot on its way into a Store: the bytes that a [`Capture`] has written, in the same order.
///
/// All of them were checked before the Store gets the first one. Reading blocks on the disk.
pub struct Snapshot {
    index: Index,
    size: u64,
    body: Body,
    /// Why it could not be read to its end.
    failure: Option<String>,
}

impl Snapshot {
    /// A snapshot of `size` bytes that was taken at this log index. For tests of a Store.
    pub fn new(index: Index, size: u64, body: impl Read + Send + 'static) -> Self {
        Self { index, size, body: Box::new(body), failure: None }
    }

    /// The last log index whose effect is in it. A durable Store keeps this index together with the data.
    pub fn index(&self) -> Index {
        self.index
    }

    /// How many bytes it has.
    pub fn size(&self) -> u64 {
        self.size
    }

    /// Everything that was not read yet, in memory. It blocks no thread of the runtime.
    ///
    /// # Errors
    /// If it cannot be read, or does not fit into the memory.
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

    /// Gives the rest to a function that may block, and goes on with the body that it returns.
    pub(super) async fn read_with<T: Send + 'static>(
        &mut self,
        read: impl FnOnce(Body) -> io::Result<(T, Body)> + Send + 'static,
    ) -> Result<T> {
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

    /// So many bytes did not belong to the state.
    pub(super) fn exclude_prefix(&mut self, bytes: u64) {
        self.size = self.size.saturating_sub(bytes);
    }

    /// Why it could not be read to its end, if somebody has tried.
    pub(crate) fn failure(&self) -> Option<&str> {
        self.failure.as_deref()
    }

    fn fail(&mut self, error: &io::Error) {
        self.failure.get_or_insert_with(|| error.to_string());
    }
}

fn too_large(size: u64) -> io::Error {
    let reason = format!(
        "the snapshot has {size} bytes, which do not fit into the memory: implement Store::restore_from, \
         which reads it piece by piece"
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

/// What a Store says that has neither of two methods, of which it needs one.
#[derive(Debug, thiserror::Error)]
#[error("the Store has neither {one} nor {other}: implement one of them")]
pub(crate) struct Missing {
    pub(crate) one: &'static str,
    pub(crate) other: &'static str,
}

impl Missing {
    pub(crate) const APPLY: Self = Self { one: "Store::apply_commands", other: "Store::apply" };
    pub(crate) const CAPTURE: Self = Self { one: "Store::capture", other: "Store::snapshot" };
    pub(crate) const RESTORE: Self = Self { one: "Store::restore_from", other: "Store::restore" };

    /// Whether this error says that a method is missing.
    pub(crate) fn is_in(error: &Error) -> bool {
        matches!(error, Error::Fatal(source) if source.is::<Self>())
    }
}
