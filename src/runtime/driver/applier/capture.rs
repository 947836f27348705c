//! Writes a [`Capture`], a point-in-time view of the Store, to a snapshot file while applies
//! continue.
//!
//! The apply task acquires the replica's `SnapshotSlot`, takes the view, and calls
//! `SlotGuard::write` on a blocking thread. That writes the file, has the Store check it, and
//! stores the result in a `Pending`. Dropping the `Pending` posts the result to the node, so no
//! path can forget to report. To cancel a snapshot is to take its `Pending` out of the slot.
//!
//! Invariants:
//! - each capture produces exactly one `SnapshotEvent::Built` or `Failed`, even if the view or the
//!   disk fails or hangs, something panics, or the runtime never runs the write;
//! - a view becomes a snapshot only if it was written completely and without an error, and the
//!   Store can read it back (R20);
//! - one view is written at a time, so one that hangs blocks later snapshots but only one thread.

use std::io::{self, BufWriter, Read, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::Duration;

use slog::{info, warn};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;

use crate::base::lock::lock;
use crate::base::zoo::{self, Bug};
use crate::consensus::node::event::{Event, SnapshotEvent};
use crate::consensus::replica::batch::{panicked, reason_of};
use crate::error::{Error, Result, StorageError};
use crate::runtime::driver::replica_handle::ReplicaHandle;
use crate::runtime::host::rates::{RateLimit, Ticket};
use crate::storage::snapshot::dir::{SnapshotDir, SnapshotWriter};
use crate::store::stream::{Capture, Snapshot};
use crate::types::{Membership, Position, SnapshotMeta};

/// Size of the write buffer, in bytes.
const BUFFER: usize = 256 << 10;
/// Maximum size of one file write, in bytes. Larger writes of the Store's snapshot view are split,
/// so that their progress is visible.
const PIECE: usize = 4 << 20;
/// A snapshot fails if it makes no progress for this long, because the log grows meanwhile.
const STALL: Duration = Duration::from_secs(600);

/// A snapshot that the node waits for. Dropping it reports the result to the node.
#[derive(Debug)]
struct Pending {
    position: Position,
    replica: Arc<ReplicaHandle>,
    /// The written snapshot, or the reason for the failure.
    written: Result<SnapshotMeta, String>,
    /// Whether the replica has stopped first. That is no failure, and nothing tries again.
    is_abandoned: bool,
    /// The permit that limits how many snapshots the node writes at once. It is held here, and not
    /// by the writer, so that a view that hangs loses the permit after [`STALL`].
    _permit: OwnedSemaphorePermit,
}

impl Drop for Pending {
    fn drop(&mut self) {
        let Position { index, term } = self.position;
        let event = match self.written.clone() {
            Ok(meta) => {
                info!(self.replica.logger, "snapshot taken"; "index" => index, "term" => term,
                    "bytes" => meta.size);
                Event::Snapshot(SnapshotEvent::Built { meta: Box::new(meta) })
            }
            Err(reason) if self.is_abandoned => {
                info!(self.replica.logger, "an unfinished snapshot is dropped, because the replica stops";
                    "index" => index);
                Event::Snapshot(SnapshotEvent::Failed { reason })
            }
            Err(reason) => {
                warn!(self.replica.logger, "the snapshot could not be written; it will be tried again";
                    "index" => index, "error" => &reason);
                Event::Snapshot(SnapshotEvent::Failed { reason })
            }
        };
        self.replica.inbox.complete(event);
    }
}

/// Ensures that one snapshot is written at a time, and tracks its progress.
#[derive(Debug, Default)]
pub(crate) struct SnapshotSlot {
    state: Mutex<State>,
    /// Wakes a rate-limited writer when its snapshot is cancelled.
    cancelled: Condvar,
    rate_limit: RateLimit,
    /// Set while a snapshot waits for its permit among those of the node.
    pub(super) ticket: Mutex<Option<Ticket>>,
}

#[derive(Debug, Default)]
struct State {
    /// Whether a [`SlotGuard`] exists.
    taken: bool,
    /// The snapshot that is being written. None once it is cancelled.
    pending: Option<Pending>,
    /// When the writer last made progress.
    last_progress: Option<Instant>,
}

impl SnapshotSlot {
    pub(crate) fn new(rate_limit: RateLimit) -> Self {
        Self { rate_limit, ..Self::default() }
    }

    /// Occupies the slot until the guard is dropped. If another snapshot is still being written,
    /// reports a failure and returns None.
    pub(crate) fn acquire(
        self: &Arc<Self>,
        position: Position,
        replica: &Arc<ReplicaHandle>,
        permit: OwnedSemaphorePermit,
    ) -> Option<SlotGuard> {
        let pending = |reason: &str| Pending {
            position,
            replica: replica.clone(),
            written: Err(reason.to_owned()),
            is_abandoned: false,
            _permit: permit,
        };
        let mut state = lock(&self.state);
        if state.taken {
            drop(state);
            drop(pending(
                "the previous snapshot is still being written, or the Store's view is blocked",
            ));
            return None;
        }

        // This reason is reported unless the writer stores a result first.
        let pending = Some(pending("it was interrupted"));
        *state = State { taken: true, pending, last_progress: Some(Instant::now()) };
        Some(SlotGuard(self.clone()))
    }

    /// Cancels a snapshot that has stalled for [`STALL`]. Call it periodically from another thread.
    pub(crate) fn check_progress(&self) {
        let stalled = lock(&self.state).last_progress.is_some_and(|at| at.elapsed() > STALL);
        if stalled {
            self.cancel(&format!("the Store's view has written nothing for {STALL:?}"));
        }
    }

    /// Cancels the snapshot because the replica stops.
    pub(crate) fn abandon(&self) {
        if let Some(pending) = &mut lock(&self.state).pending {
            pending.is_abandoned = true;
        }
        self.cancel("the node ends");
    }

    /// Reports the failure to the node now. The writer fails at its next write.
    pub(crate) fn cancel(&self, reason: &str) {
        *lock(&self.ticket) = None;
        let pending = {
            let mut state = lock(&self.state);
            state.last_progress = None;
            state.pending.take()
        };
        self.cancelled.notify_all();
        // Dropping `pending` reports the reason to the node.
        if let Some(mut pending) = pending {
            pending.written = Err(reason.to_owned());
        }
    }

    /// Whether the rate limit is delaying the writer.
    #[cfg(test)]
    pub(crate) fn is_throttled(&self) -> bool {
        self.rate_limit.rest(0) > Duration::ZERO
    }

    /// Blocks until the rate limit allows `bytes` more. Fails if the snapshot is cancelled.
    fn throttle(&self, bytes: usize) -> io::Result<()> {
        let state = lock(&self.state);
        let rest = self.rate_limit.rest(bytes);
        let rested =
            self.cancelled.wait_timeout_while(state, rest, |state| state.pending.is_some());
        let (mut state, _) = rested.unwrap_or_else(PoisonError::into_inner);
        record_progress(&mut state)
    }
}

/// Occupies the [`SnapshotSlot`] until it is dropped.
#[derive(Debug)]
pub(crate) struct SlotGuard(Arc<SnapshotSlot>);

impl SlotGuard {
    /// Writes the Store's view of its state to a snapshot file, and reports the result. Blocks on
    /// the disk and on the view.
    pub(crate) fn write(
        self,
        dir: &SnapshotDir,
        membership: Membership,
        capture: Capture,
        replica: &ReplicaHandle,
    ) {
        let Some(position) = lock(&self.0.state).pending.as_ref().map(|p| p.position) else {
            return;
        };

        info!(replica.logger, "writing a snapshot"; "index" => position.index);
        let write = || {
            let is_checked = capture.is_checked();
            let writer =
                write_view(dir, position, membership, capture, |len| self.0.throttle(len))?;
            if !is_checked {
                self.check(&writer, replica)?;
            }
            Ok(writer.finish()?)
        };
        let written = catch_unwind(AssertUnwindSafe(write));

        // A panic, or any error that is not one of the disk, is the fault of the Store.
        let has_store_failed = !matches!(written, Ok(Ok(_) | Err(Error::Storage(_))));
        replica.capture_failed.store(has_store_failed, Relaxed);
        let written = match written {
            Ok(written) => written.map_err(reason_of),
            Err(panic) => Err(panicked("the Store's view", &*panic)),
        };
        if let Some(pending) = &mut lock(&self.0.state).pending {
            pending.written = written;
        }
    }

    /// Has the Store verify the snapshot file before it is finished.
    fn check(&self, writer: &SnapshotWriter, replica: &ReplicaHandle) -> Result<()> {
        let reader = writer.read_back()?;
        let SnapshotMeta { position, size, .. } = *reader.meta();
        let body = Watched { body: reader.into_body(), slot: self.0.clone() };
        (replica.check_snapshot)(&mut Snapshot::new(position.index, size, body)).or_else(|error| {
            // A fault of the disk must not count as damage of the Store.
            writer.read_back()?.verify()?;
            let reason = format!("the Store cannot read its own snapshot: {}", reason_of(error));
            Err(Error::fatal(reason))
        })
    }
}

/// The body of a snapshot that is being verified. Each read counts as progress, and fails once the
/// snapshot is cancelled.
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

/// Records that the snapshot has made progress. Fails if it is cancelled.
fn record_progress(state: &mut State) -> io::Result<()> {
    if state.pending.is_none() {
        return Err(io::Error::other("the snapshot was cancelled"));
    }
    state.last_progress = Some(Instant::now());
    Ok(())
}

impl Drop for SlotGuard {
    fn drop(&mut self) {
        // Dropping a `Pending` posts an event, so it happens after the lock is released.
        let _ended = std::mem::take(&mut *lock(&self.0.state));
    }
}

/// Writes a view to a complete, durable file. Calls `throttle` with the size of each piece before
/// writing it, and once at the end.
///
/// # Errors
/// `Storage` if the disk fails or is full; otherwise the view's error. No file is left behind.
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
pub(crate) fn write_view(
    dir: &SnapshotDir,
    position: Position,
    membership: Membership,
    capture: Capture,
    throttle: impl Fn(usize) -> io::Result<()>,
) -> Result<SnapshotWriter> {
    let mut writer = dir.create(position, membership)?;
    if let Some(size) = capture.size() {
        writer.require_space(size)?;
    }

    let file = File { writer, failure: None, throttle };
    let mut out = BufWriter::with_capacity(BUFFER, file);
    let viewed = capture.write_to(&mut out);
    let flushed = if viewed.is_ok() { out.flush() } else { Ok(()) };
    // Dropping the `BufWriter` would flush the remaining bytes of a failed view.
    let (file, _) = out.into_parts();

    // The view may have wrapped or ignored an error of the disk.
    if let Some(failure) = file.failure {
        return Err(failure.into());
    }
    if !zoo::has(Bug::HalfView) {
        viewed.map_err(Error::Fatal)?;
    }
    flushed?;
    // This fails if the snapshot was cancelled after its last write.
    (file.throttle)(0)?;
    Ok(file.writer)
}

/// The writer into which the Store's view writes a snapshot. Remembers the first disk error.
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
        match written {
            Ok(()) => Ok(bytes.len()),
            Err(failure) => {
                let error = io::Error::other(failure.to_string());
                self.failure = Some(failure);
                Err(error)
            }
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
