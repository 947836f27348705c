//! Moves backups between a running node and a file, a pipe or a standard stream.
//!
//! Invariant: only a regular file is ever replaced, and only by a backup that is durable and
//! verified.
//!
//! A backup travels in *chunks*, one for each request. The first request opens a download or an
//! upload on the node, and returns its id. Each further request names that id, and an empty chunk
//! marks the end. `running.rs` and the files in `groups` call this module.

use std::fs::{self, File};
use std::io::{self, IsTerminal, Read, Write};
use std::path::{Path, PathBuf};

use bytes::{Buf, Bytes};
use raftline::BoxError;
use raftline::admin_wire::{Action, Command, OnState};
use raftline::offline::{self, Backup};
use raftline::vfs::{RealVfs, Vfs};
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;

use super::at_rest::{Output, is_standard};
use super::connection::{Connection, Unknown, Usage};
use super::progress::{GOES_ON, how_to_check, progress, unless_interrupted};
use super::text::plain;
use super::{replacement, system};

/// The maximum size of a chunk of an upload, in bytes.
const CHUNK_SIZE: u64 = 256 << 10;
/// A longer chain of symbolic links is treated as a loop.
const MAX_LINKS: usize = 40;

/// A backup that has reached its destination.
pub(crate) struct Written {
    pub(crate) backup: Backup,
    /// The new name of the backup of another cluster that was there before.
    kept: Option<PathBuf>,
}

impl Written {
    /// Adds to the output of the command which backup was kept, if any.
    pub(crate) fn report_kept(&self, mut output: Output) -> Output {
        if let Some(kept) = &self.kept {
            let kept = kept.display().to_string();
            output.text += &format!(
                "\nWARNING: the file held a backup of ANOTHER CLUSTER, or something that raftctl \
                 cannot read. It is kept as {}. If this cluster has lost its data, restore that one.",
                plain(&kept)
            );
            output.facts["kept"] = kept.into();
        }
        output
    }
}

/// Where a backup goes.
#[derive(Debug)]
pub(crate) enum Destination {
    Stdout,
    /// A named pipe or a device, which is written in place.
    Stream {
        path: PathBuf,
        /// True for a block device, whose contents the backup overwrites.
        holds_data: bool,
    },
    /// A regular file, after following symbolic links.
    File {
        path: PathBuf,
        exists: bool,
    },
}

impl Destination {
    /// Finds out what kind of destination the path is. Creates and changes nothing.
    pub(crate) fn of(path: &Path) -> Result<Self, BoxError> {
        if takes_stdout(path) {
            return Self::stdout();
        }
        if system::is_windows_stream(path) {
            return Ok(Self::Stream { path: path.to_owned(), holds_data: false });
        }

        let found = match fs::metadata(path) {
            Err(e) if e.kind() == io::ErrorKind::NotFound => None,
            found => Some(found.map_err(|e| format!("cannot write {}: {e}", path.display()))?),
        };
        match found {
            Some(found) if found.is_dir() => {
                Err(Usage(format!("{} is a directory: name a file", path.display())).into())
            }
            #[cfg(unix)]
            Some(found) if !found.is_file() => {
                let holds_data =
                    std::os::unix::fs::FileTypeExt::is_block_device(&found.file_type());
                Ok(Self::Stream { path: path.to_owned(), holds_data })
            }
            found => Ok(Self::File { path: follow_links(path)?, exists: found.is_some() }),
        }
    }

    fn stdout() -> Result<Self, BoxError> {
        if io::stdout().is_terminal() {
            let advice = "a backup is binary: redirect the standard output, or name a file";
            return Err(Usage(advice.to_owned()).into());
        }
        Ok(Self::Stdout)
    }

    /// The path whose content the backup destroys, if any.
    pub(crate) fn replaces(&self) -> Option<&Path> {
        match self {
            Self::Stream { path, holds_data: true } | Self::File { path, exists: true } => {
                Some(path)
            }
            Self::Stdout | Self::Stream { .. } | Self::File { .. } => None,
        }
    }

    /// Deletes what stopped backups have left beside this destination.
    pub(crate) fn remove_leftovers(&self) {
        if let Self::File { path, .. } = self {
            replacement::remove_leftovers(path);
        }
    }

    /// Writes a download to this destination.
    pub(crate) async fn write(&self, download: Download) -> Result<Written, BoxError> {
        let stream = match self {
            Self::File { path, .. } => return replace(download, path).await,
            Self::Stdout => system::stdout()?,
            Self::Stream { path, .. } => {
                let opened = File::options().write(true).open(path);
                opened.map_err(|e| format!("cannot write {}: {e}", path.display()))?
            }
        };
        let copied = download.copy(&stream).await;
        let backup = copied.map_err(|e| format!("the output is not a complete backup: {e}"))?;
        Ok(Written { backup, kept: None })
    }
}

/// Whether the path names the standard output, as `-` and `/dev/stdout` do. Messages then go to the
/// standard error.
pub(crate) fn takes_stdout(path: &Path) -> bool {
    is_standard(path) || system::is_stdout(path)
}

/// The absolute path after following all symbolic links. It need not exist.
fn follow_links(path: &Path) -> Result<PathBuf, BoxError> {
    let mut path = std::path::absolute(path)?;
    for _ in 0..MAX_LINKS {
        if !path.is_symlink() {
            return Ok(path);
        }
        let target = fs::read_link(&path)?;
        path.pop();
        path.push(target);
    }
    Err(format!("{} leads through too many symbolic links", path.display()).into())
}

/// Downloads a backup into a regular file. An older backup at this path stays until the new one is
/// durable and verified.
async fn replace(download: Download, path: &Path) -> Result<Written, BoxError> {
    let (partial, file) = replacement::create_partial(path)?;
    let fetch = async {
        let backup = download.copy(&file).await?;
        let kept = replacement::finish(&partial, path, &backup)?;
        Ok::<_, BoxError>(Written { backup, kept })
    };
    let written = fetch.await.map_err(|error| match fs::remove_file(&partial) {
        Ok(()) => format!("no backup was written: {error}"),
        Err(e) => {
            format!("no backup was written: {error}; cannot delete {} ({e})", partial.display())
        }
    })?;

    if let Some(dir) = path.parent() {
        RealVfs.sync_dir(dir)?;
    }
    Ok(written)
}

/// A download whose first chunk has arrived. Nothing is written before that, so it can be retried
/// on another node.
pub(crate) struct Download {
    node: Connection,
    /// The request for the next chunk.
    next: Command,
    /// The chunk that has arrived.
    first: Bytes,
}

impl Download {
    /// Starts a backup of the node's own Raft, and fetches the first chunk.
    pub(crate) async fn begin(node: &Connection) -> Result<Self, BoxError> {
        // False: a stale backup is not accepted, so the node needs a quorum.
        let id = node.act(Action::State(OnState::Backup(false))).await?;
        Self::by(node.to(node.id()), Command::Piece(id)).await
    }

    /// Fetches the first chunk from `node`. `next` is the request for each chunk.
    pub(crate) async fn by(node: Connection, next: Command) -> Result<Self, BoxError> {
        Ok(Self { first: node.send(&next).await?, node, next })
    }

    /// Writes the backup to `out`, verifies it on the way, and syncs `out` if it is on a disk.
    async fn copy(self, mut out: &File) -> Result<Backup, BoxError> {
        let (chunks, received) = mpsc::channel(1);
        let verified = spawn_blocking(|| {
            offline::inspect_backup_from(Chunks { received, chunk: Bytes::new() })
        });

        let mut chunk = self.first;
        while !chunk.is_empty() {
            out.write_all(&chunk)?;
            if chunks.send(chunk).await.is_err() {
                // Verification has failed. Its task returns the error below.
                break;
            }
            chunk = self.node.send(&self.next).await?;
        }

        drop(chunks);
        let backup = verified.await??;
        if system::is_disk(out)? {
            system::sync(out)?;
        }
        Ok(backup)
    }
}

/// A blocking reader of the chunks of a download. Its input ends when the sender is dropped.
struct Chunks {
    received: mpsc::Receiver<Bytes>,
    chunk: Bytes,
}

impl Read for Chunks {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.chunk.is_empty() {
            self.chunk = self.received.blocking_recv().unwrap_or_default();
        }
        (&mut self.chunk).reader().read(buffer)
    }
}

/// Opens a backup that is to be restored. A regular file is verified first; the node verifies a
/// pipe while it receives it.
pub(crate) fn open(path: &Path) -> Result<Box<dyn Read>, BoxError> {
    if is_standard(path) {
        return Ok(Box::new(super::at_rest::stdin()?));
    }
    if !system::is_windows_stream(path) && path.is_file() {
        offline::inspect_backup(path)?;
    }
    Ok(Box::new(File::open(path).map_err(|e| format!("cannot read {}: {e}", path.display()))?))
}

/// Replaces the state of the cluster by a backup. Returns the log index of the replacement.
pub(crate) async fn restore(
    node: &Connection,
    backup: impl Read,
    foreign: bool,
) -> Result<u64, BoxError> {
    let id = node.act(Action::Restore(foreign)).await.map_err(unchanged)?;
    upload_one(node, None, |chunk| Command::Upload(id, chunk), backup).await
}

/// Sends a backup in chunks, each wrapped by `command`, and ends with an empty chunk. The node
/// answers 0 while it needs more. Returns its last answer, such as the log index of the restore.
pub(crate) async fn upload(
    node: &Connection,
    command: impl Fn(Bytes) -> Command,
    backup: impl Read,
) -> Result<u64, BoxError> {
    // `drop` discards the lines of progress.
    match send_body(node, &command, backup, drop).await? {
        0 => node.ask(&command(Bytes::new())).await,
        number => Ok(number),
    }
}

/// As [`upload`], for the only backup of a command: it shows its progress, and explains Ctrl-C.
pub(crate) async fn upload_one(
    node: &Connection,
    group: Option<&str>,
    command: impl Fn(Bytes) -> Command,
    backup: impl Read,
) -> Result<u64, BoxError> {
    let advice = how_to_check(node, group).await;
    // A read of a pipe may block this thread, and a handler of Ctrl-C could not run then. So Ctrl-C
    // ends the process as usual until the body is sent. Nothing has been replaced by then.
    let number = send_body(node, &command, backup, progress()).await?;
    if number > 0 {
        return Ok(number);
    }

    // The empty chunk makes the node carry out the restore. If the outcome is unknown, the error
    // gets the advice on how to check it. The `?` returns any other error unchanged.
    let cause = match unless_interrupted(node.ask::<u64>(&command(Bytes::new()))).await {
        None => GOES_ON.to_owned(),
        Some(Ok(number)) => return Ok(number),
        Some(Err(error)) => error.downcast::<Unknown>()?.0,
    };
    Err(Unknown(format!("{cause}. {advice}")).into())
}

/// Sends all chunks but the empty last one. Returns 0 if the node still waits for that chunk. If
/// the node gives its final answer earlier, which is never 0, this stops and returns that answer.
async fn send_body(
    node: &Connection,
    command: &impl Fn(Bytes) -> Command,
    mut backup: impl Read,
    progress: impl Fn(String),
) -> Result<u64, BoxError> {
    let mut sent = 0;
    loop {
        let mut chunk = Vec::new();
        let read = backup.by_ref().take(CHUNK_SIZE).read_to_end(&mut chunk);
        sent += read.map_err(|e| format!("the backup cannot be read: {e}"))? as u64;
        if chunk.is_empty() {
            return Ok(0);
        }

        let number: u64 = node.ask(&command(chunk.into())).await.map_err(unchanged)?;
        if number > 0 {
            return Ok(number);
        }
        progress(format!("sent {} MiB; until all is sent, Ctrl-C changes nothing", sent >> 20));
    }
}

/// Rewords an unknown outcome of a chunk before the last one. Such a chunk replaces nothing.
fn unchanged(error: BoxError) -> BoxError {
    if error.is::<Unknown>() {
        return format!("nothing was replaced, because the upload has failed: {error}").into();
    }
    error
}
