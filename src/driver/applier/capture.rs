//! A view of the Store on its way to the disk, while the Store applies on.
//!
//! Invariants:
//! - exactly one `SnapshotBuilt` or `SnapshotFailed` for each, whatever ends it: a view or a disk that fails
//!   or hangs, a panic, a runtime that never gets to it;
//! - a view becomes a snapshot only if it was written to its end without an error, and the Store can read it back
//!   (R20);
//! - one view is written at a time: one that hangs holds up the next, and no more than one thread.

use std::io::{self, BufWriter, Read, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::Duration;

use slog::{Logger, info, warn};
use tokio::time::Instant;

use crate::driver::inbox::Inbox;
use crate::driver::pace::Pace;
use crate::error::{Error, Result, StorageError};
use crate::lock::lock;
use crate::node::event::Event;
use crate::replica::batch::{panicked, reason_of};
use crate::snapshot::dir::{SnapshotDir, SnapshotWriter};
use crate::store::SnapshotCheck;
use crate::store::stream::{Capture, Snapshot};
use crate::types::{Membership, Position, SnapshotMeta};
use crate::zoo::{self, Bug};

/// Bytes that are collected before they go to the disk.
const BUFFER: usize = 256 << 10;
/// Bytes that go to the disk at once at most. A view that hands over everything in one call moves, too.
const PIECE: usize = 4 << 20;
/// A view that writes nothing for so long counts as failed: the log grows meanwhile.
const STALL: Duration = Duration::from_secs(600);

/// A snapshot that somebody waits for. When it is dropped, the node hears how it ended.
#[derive(Debug)]
pub(crate) struct Pending {
    position: Position,
    logger: Logger,
    inbox: Arc<Inbox>,
    /// Or why it was not.
    written: Result<SnapshotMeta, String>,
}

impl Pending {
    pub(crate) fn new(position: Position, inbox: &Arc<Inbox>, logger: &Logger) -> Self {
        let written = Err("it was interrupted".to_owned());
        Self { position, logger: logger.clone(), inbox: inbox.clone(), written }
    }
}

impl Drop for Pending {
    fn drop(&mut self) {
        let Position { index, term } = self.position;
        let interrupted = Err(String::new());
        self.inbox.complete(match std::mem::replace(&mut self.written, interrupted) {
            Ok(meta) => {
                info!(self.logger, "snapshot taken"; "index" => index, "term" => term,
                    "bytes" => meta.size);
                Event::SnapshotBuilt { meta }
            }
            Err(reason) => {
                warn!(self.logger, "the snapshot could not be written; it will be tried again";
                    "index" => index, "error" => &reason);
                Event::SnapshotFailed { reason }
            }
        });
    }
}

/// The place of the view that is being written.
#[derive(Debug, Default)]
pub(crate) struct SnapshotSlot {
    state: Mutex<State>,
    /// Ends the rest of a view that keeps to its pace.
    cancelled: Condvar,
    pace: Pace,
}

#[derive(Debug, Default)]
struct State {
    /// Whether a thread is at it, or will be.
    taken: bool,
    /// None once the view was given up.
    pending: Option<Pending>,
    /// When it wrote something last.
    last_progress: Option<Instant>,
}

impl SnapshotSlot {
    /// Views are written at so many bytes a second at most. 0: no limit.
    pub(crate) fn new(rate: u64) -> Self {
        Self { pace: Pace::new(rate), ..Self::default() }
    }

    /// Takes the place for a view, until the answer is dropped. None if another one is still being written.
    pub(crate) fn acquire(self: &Arc<Self>, pending: Pending) -> Option<SlotGuard> {
        let mut state = lock(&self.state);
        if state.taken {
            drop(state);
            let mut pending = pending;
            let reason =
                "the Store's last view is still being written, or hangs: see what it waits for";
            pending.written = Err(reason.to_owned());
            return None;
        }
        *state = State { taken: true, pending: Some(pending), last_progress: Some(Instant::now()) };
        Some(SlotGuard(self.clone()))
    }

    /// Gives up a view that has written nothing for too long. For another thread, now and then.
    pub(crate) fn check_progress(&self) {
        let stalled = lock(&self.state).last_progress.is_some_and(|at| at.elapsed() > STALL);
        if stalled {
            self.cancel(&format!("the Store's view has written nothing for {STALL:?}"));
        }
    }

    /// The view fails as soon as it writes again. The node hears of it now.
    pub(crate) fn cancel(&self, reason: &str) {
        let pending = {
            let mut state = lock(&self.state);
            state.last_progress = None;
            state.pending.take()
        };
        self.cancelled.notify_all();
        if let Some(mut pending) = pending {
            pending.written = Err(reason.to_owned());
        }
    }

    /// Whether a view waits for its turn.
    #[cfg(test)]
    pub(crate) fn is_throttled(&self) -> bool {
        self.pace.rest(0) > Duration::ZERO
    }

    /// Waits until the view may write so many more bytes. Fails if it was given up.
    fn throttle(&self, bytes: usize) -> io::Result<()> {
        let (state, rest) = (lock(&self.state), self.pace.rest(bytes));
        let rested =
            self.cancelled.wait_timeout_while(state, rest, |state| state.pending.is_some());
        let (mut state, _) = rested.unwrap_or_else(PoisonError::into_inner);
        record_progress(&mut state)
    }
}

/// The right to write a view.
#[derive(Debug)]
pub(crate) struct SlotGuard(Arc<SnapshotSlot>);

impl SlotGuard {
    /// Writes the view to a file, and tells. Blocks on the disk and on the view.
    pub(crate) fn write(
        self,
        dir: &SnapshotDir,
        membership: Membership,
        capture: Capture,
        check: SnapshotCheck,
    ) {
        let pending = lock(&self.0.state).pending.as_ref().map(|p| (p.position, p.logger.clone()));
        let Some((position, logger)) = pending else { return };
        info!(logger, "writing a snapshot"; "index" => position.index);
        let throttle = |bytes| self.0.throttle(bytes);
        let write = || {
            let is_checked = capture.is_checked();
            let writer = write_view(dir, position, membership, capture, throttle)?;
            if !is_checked {
                self.check(&writer, position, check)?;
            }
            Ok(writer.finish()?)
        };
        let written = match catch_unwind(AssertUnwindSafe(write)) {
            Ok(written) => written.map_err(reason_of),
            Err(panic) => Err(panicked("the Store's view", &*panic)),
        };
        if let Some(pending) = &mut lock(&self.0.state).pending {
            pending.written = written;
        }
    }

    /// Lets the Store read the unfinished file.
    fn check(
        &self,
        writer: &SnapshotWriter,
        position: Position,
        check: SnapshotCheck,
    ) -> Result<()> {
        let reader = writer.read_back()?;
        let size = reader.meta().size;
        let body = Watched { body: reader.into_body(), slot: self.0.clone() };
        check(&mut Snapshot::new(position.index, size, body)).map_err(|error| {
            Error::fatal(format!("the Store cannot read it back: {}", reason_of(error)))
        })
    }
}

/// The body of a snapshot that is being checked. A read counts as progress, and fails once the view was given up.
struct Watched<R> {
    body: R,
    slot: Arc<SnapshotSlot>,
}

impl<R: Read> Read for Watched<R> {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        record_progress(&mut lock(&self.slot.state))?;
        self.body.read(buf)
    }
}

/// Notes that a view has made progress. Fails if it was given up.
fn record_progress(state: &mut State) -> io::Result<()> {
    if state.pending.is_none() {
        return Err(io::Error::other("the snapshot was given up"));
    }
    state.last_progress = Some(Instant::now());
    Ok(())
}

impl Drop for SlotGuard {
    fn drop(&mut self) {
        // NB: a pending one is dropped after the lock is.
        let _ended = std::mem::take(&mut *lock(&self.0.state));
    }
}

/// Writes a view to a file, which is complete and durable then. `throttle` is asked before each piece,
/// with its size, and at the end.
///
/// # Errors
/// `Storage` if the disk failed or has no room; otherwise the error of the view. Nothing is left then.
pub(crate) fn write_snapshot(
    dir: &SnapshotDir,
    position: Position,
    membership: Membership,
    capture: Capture,
    throttle: impl Fn(usize) -> io::Result<()>,
) -> Result<SnapshotMeta> {
    Ok(write_view(dir, position, membership, capture, throttle)?.finish()?)
}

/// As [`write_snapshot`], but the file is not finished.
fn write_view(
    dir: &SnapshotDir,
    position: Position,
    membership: Membership,
    capture: Capture,
    throttle: impl Fn(usize) -> io::Result<()>,
) -> Result<SnapshotWriter> {
    let capture = capture.for_protocol(membership.protocol);
    let mut writer = dir.create(position, membership)?;
    if let Some(size) = capture.size() {
        writer.require_room(size)?;
    }
    let file = File { writer, failure: None, throttle };
    let mut out = BufWriter::with_capacity(BUFFER, file);
    let viewed = capture.write_to(&mut out);
    let flushed = if viewed.is_ok() { out.flush() } else { Ok(()) };
    // NB: not by dropping it, which would write the rest of a view that failed.
    let (file, _) = out.into_parts();
    // The view may have taken an error of the disk for its own, or for none.
    if let Some(failure) = file.failure {
        return Err(failure.into());
    }
    if !zoo::has(Bug::HalfView) {
        viewed.map_err(Error::Fatal)?;
    }
    flushed?;
    (file.throttle)(0)?;
    Ok(file.writer)
}

/// The file of a snapshot, as a view sees it.
struct File<F> {
    writer: SnapshotWriter,
    failure: Option<StorageError>,
    throttle: F,
}

impl<F: Fn(usize) -> io::Result<()>> Write for File<F> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.failure.is_some() {
            return Err(io::Error::other("the snapshot could not be written"));
        }
        let bytes = bytes.get(..PIECE).unwrap_or(bytes);
        (self.throttle)(bytes.len())?;
        let mut written = self.writer.write(bytes);
        if written.is_ok() && zoo::has(Bug::SnapshotDoubled) {
            written = self.writer.write(bytes);
        }
        written.map(|()| bytes.len()).map_err(|failure| {
            let told = io::Error::other(failure.to_string());
            self.failure = Some(failure);
            told
        })
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
