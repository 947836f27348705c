//! What a Store must be when its node starts: the one of this data directory, and as far as it says.
//!
//! A Store that keeps its state from run to run must say so in `Store::applied`. If it does not, the log
//! would be applied to it again at every start, on top of what it holds. A snapshot is restored first where
//! there is one; before that, the log begins at the founding, where the Store holds nothing. So what a
//! Store says of itself there, before anything was given to it, is kept as a snapshot of the founding, and
//! a Store that says something else later is put back to it.
//!
//! The log does not name that file: it goes with the first compaction, when a snapshot serves.

use std::hash::{DefaultHasher, Hasher};
use std::io::{self, Write};
use std::panic::AssertUnwindSafe;
use std::path::PathBuf;

use futures::FutureExt;
use slog::{Logger, debug, warn};

use crate::driver::applier::capture::write_snapshot;
use crate::driver::lifecycle::open::{FOUNDING, Storage, blocking};
use crate::error::{Error, Result};
use crate::node::Boot;
use crate::replica::batch::{panicked, reason_of};
use crate::snapshot::SnapshotReader;
use crate::snapshot::dir::SnapshotDir;
use crate::store::Store;
use crate::store::stream::{Capture, Missing, Snapshot};
use crate::types::{Incarnation, Membership};

const REMEDY: &str = "Store::applied says None, so the log is applied from its beginning, and the Store has to \
    be put back to what it held then. Implement Store::applied if the Store keeps its state on disk; else let \
    restore read the snapshots of earlier versions of the program";

const MISSING_REMEDY: &str = "Then start the node again";

/// What a node is about to start from, as far as it concerns the Store.
#[derive(Debug)]
pub(super) struct Start {
    dir: PathBuf,
    directory: Incarnation,
    /// The log begins at the founding, and there is no snapshot.
    is_first: bool,
    /// Whether the directory holds the whole state.
    fills_a_store: bool,
    /// The membership of the founding, if nothing was ever applied.
    is_new: Option<Membership>,
    snapshots: SnapshotDir,
    logger: Logger,
}

impl Start {
    pub(super) fn new(
        boot: &Boot,
        storage: &Storage,
        directory: Incarnation,
        logger: &Logger,
    ) -> Self {
        Self {
            dir: storage.dir.clone(),
            directory,
            is_first: boot.snapshot.is_none() && boot.compacted == FOUNDING,
            fills_a_store: boot.snapshot.is_some() || boot.compacted.index <= FOUNDING.index,
            is_new: boot.membership.clone().filter(|_| boot.entries.is_empty()),
            snapshots: storage.snapshots.clone(),
            logger: logger.clone(),
        }
    }
}

/// Makes sure that a Store belongs to this directory, and takes the log up where it says, or where the log
/// begins.
///
/// # Errors
/// `DataDir` when it belongs to another one; `StoreFailed` when the Store does not take its own first
/// snapshot back, or can give none.
pub(super) async fn prepare<S: Store>(store: &mut S, start: Start) -> Result<()> {
    let asked = AssertUnwindSafe(async { store.belongs_to(start.directory).await }).catch_unwind();
    let refused = match asked.await {
        Ok(Ok(())) => None,
        Ok(Err(Error::Rejected(reason))) => Some(reason),
        Ok(Err(e)) => Some(reason_of(e)),
        Err(panic) => Some(panicked("belongs_to", &*panic)),
    };
    if let Some(reason) = refused {
        let if_lost = match start.fills_a_store {
            true => "empty the Store: the node then fills it from this directory",
            false => "and other members run, empty both the Store and this directory",
        };
        return Err(Error::DataDir {
            dir: start.dir,
            reason: format!(
                "{reason}. Put the files back that belong together. If those of the Store are lost, {if_lost}"
            ),
        });
    }
    if store.applied().is_some() || !start.is_first {
        return Ok(());
    }
    reset_to_initial_state(store, start).await
}

async fn reset_to_initial_state<S: Store>(store: &mut S, start: Start) -> Result<()> {
    let Start { snapshots, logger, is_new, .. } = start;
    if let Some(membership) = is_new {
        let Some(capture) = capture(store).await? else { return Ok(()) };
        let write = move || write_snapshot(&snapshots, FOUNDING, membership, capture, |_| Ok(()));
        if let Err(error) = blocking(write).await {
            debug!(logger, "the founding has no snapshot"; "error" => %error);
        }
        return Ok(());
    }
    let read = move || {
        let mut hashing = Hashing::default();
        // Its last piece comes only if the checksum is right.
        io::copy(&mut snapshots.open_snapshot(FOUNDING)?.into_body(), &mut hashing)?;
        Ok((snapshots.open_snapshot(FOUNDING)?, hashing.fingerprint()))
    };
    let Some(now) = fingerprint_of(store).await? else { return Ok(()) };
    let Ok((reader, first)) = blocking(read).await else { return Ok(()) };
    if first == now {
        return Ok(());
    }
    if let Err(error) = restore(store, reader).await {
        // Nothing was touched: it is another program, whose Store is as it begins.
        if fingerprint_of(store).await? == Some(now) {
            warn!(logger, "the Store cannot read what its snapshot was at the founding, as after a change of \
                its format: the log is applied to what it holds now. If it keeps its state on disk, implement \
                Store::applied: otherwise commands are applied twice"; "error" => %error);
            return Ok(());
        }
        return Err(error);
    }
    // A Store whose snapshots of one state differ has not shown that it kept anything.
    if fingerprint_of(store).await? == Some(first) {
        warn!(
            logger,
            "the Store holds a state of an earlier run, but its Store::applied says None: \
            it was emptied, and the whole log is applied again at every start. If it keeps its state \
            on disk, implement Store::applied"
        );
    }
    Ok(())
}

/// None where the Store gives none: it is asked again, and told of, when one is due.
async fn capture<S: Store>(store: &S) -> Result<Option<Capture>> {
    let call = AssertUnwindSafe(async { store.capture().await }).catch_unwind();
    match call.await {
        Ok(Ok(capture)) => Ok(Some(capture)),
        Ok(Err(e)) if Missing::is_in(&e) => {
            let index = FOUNDING.index;
            Err(Error::StoreFailed { index, reason: reason_of(e), remedy: MISSING_REMEDY })
        }
        Ok(Err(_)) | Err(_) => Ok(None),
    }
}

/// Tells states apart without holding them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Fingerprint {
    size: u64,
    hash: u64,
}

async fn fingerprint_of<S: Store>(store: &S) -> Result<Option<Fingerprint>> {
    let Some(capture) = capture(store).await? else { return Ok(None) };
    let hashed = blocking(move || {
        let mut hashing = Hashing::default();
        capture.write_to(&mut hashing)?;
        Ok(hashing.fingerprint())
    });
    Ok(hashed.await.ok())
}

/// NB: no CRC-32, which is the same for all states of a Store that ends its snapshots with one.
#[derive(Default)]
struct Hashing {
    size: u64,
    hasher: DefaultHasher,
}

impl Hashing {
    fn fingerprint(&self) -> Fingerprint {
        Fingerprint { size: self.size, hash: self.hasher.finish() }
    }
}

impl Write for Hashing {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.hasher.write(bytes);
        self.size += bytes.len() as u64;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

async fn restore<S: Store>(store: &mut S, first: SnapshotReader) -> Result<()> {
    let mut first = Snapshot::new(FOUNDING.index, first.meta().size, first.into_body());
    let call = AssertUnwindSafe(async { store.restore_from(&mut first).await }).catch_unwind();
    let restored = call.await;
    let reason = match (restored, first.failure()) {
        (Ok(Ok(())), None) => return Ok(()),
        (Ok(Ok(())), Some(reason)) => format!("restore went on without the rest: {reason}"),
        (Ok(Err(e)), _) => format!("restore failed: {}", reason_of(e)),
        (Err(panic), _) => panicked("restore", &*panic),
    };
    Err(Error::StoreFailed { index: FOUNDING.index, reason, remedy: REMEDY })
}
