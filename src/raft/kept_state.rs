//! Checks at the start that the Store belongs to this data directory, and that `Store::applied` is
//! accurate.
//!
//! A Store that keeps its state across restarts must report that in `Store::applied`. Otherwise the
//! log would be applied again at every start, on top of that state. Restoring a snapshot prevents
//! this, but a new cluster has none yet. So the initial state of the Store is saved as a snapshot
//! at the bootstrap index, and a Store that differs from it at a later start is reset to it.
//!
//! The log does not refer to that file. The first compaction deletes it, because a regular snapshot
//! exists by then.
//!
//! `start::prepare` calls `prepare` before the Store gets any entry. The *bootstrap index* is the
//! position at which the log of a new cluster begins.

use std::panic::AssertUnwindSafe;
use std::path::{Path, PathBuf};

use futures::FutureExt;
use slog::{Logger, debug, warn};

use super::fingerprint::{self, Fingerprint};
use crate::base::text::one_line;
use crate::consensus::node::Boot;
use crate::consensus::replica::batch::{panicked, reason_of};
use crate::consensus::replica::whole_state::check_restore;
use crate::error::{Error, Result};
use crate::runtime::driver::applier::capture::write_snapshot;
use crate::runtime::driver::data_dir::{BOOTSTRAP, blocking};
use crate::storage::snapshot::SnapshotReader;
use crate::storage::snapshot::dir::SnapshotDir;
use crate::store::Store;
use crate::store::stream::{Capture, Missing, Snapshot};
use crate::types::{Incarnation, Membership};

const REMEDY: &str = "Before it replays the log, the node resets the Store with a snapshot that it \
    took at its first start, and that reset has failed. If the Store keeps its state on disk, \
    implement Store::applied, which makes the reset unnecessary. Otherwise make Store::restore \
    accept the snapshots of earlier versions of your program. Then restart the node";

const MISSING_REMEDY: &str = "Restart the node when the Store can take snapshots";

/// What the data directory holds at startup, as far as it is needed to check and reset the Store.
#[derive(Debug)]
pub(crate) struct Start {
    dir: PathBuf,
    /// The random id by which a durable Store knows its data directory.
    directory: Incarnation,
    /// The log begins at the bootstrap index, and there is no snapshot.
    is_first: bool,
    /// Whether the data directory holds enough to rebuild the whole state in an empty Store.
    fills_a_store: bool,
    /// The membership, if the log has no entries yet. The Store then still has its initial state,
    /// which is saved with this membership. None at later starts.
    new_membership: Option<Membership>,
    snapshots: SnapshotDir,
    logger: Logger,
}

impl Start {
    pub(crate) fn new(
        boot: &Boot,
        (dir, snapshots): (&Path, &SnapshotDir),
        directory: Incarnation,
        logger: &Logger,
    ) -> Self {
        Self {
            dir: dir.to_owned(),
            directory,
            is_first: boot.snapshot.is_none() && boot.compacted == BOOTSTRAP,
            fills_a_store: boot.snapshot.is_some() || boot.compacted.index <= BOOTSTRAP.index,
            new_membership: boot.membership.clone().filter(|_| boot.entries.is_empty()),
            snapshots: snapshots.clone(),
            logger: logger.clone(),
        }
    }
}

/// Checks that the Store belongs to this directory. If the Store reports no applied index, and the
/// directory has no regular snapshot yet, this also saves or restores the Store's initial state.
///
/// # Errors
/// `DataDir` when the Store belongs to another directory; `StoreFailed` when the Store
/// cannot restore its initial snapshot, or does not implement snapshots.
pub(crate) async fn prepare<S: Store>(store: &mut S, start: Start) -> Result<()> {
    let asked = AssertUnwindSafe(async { store.belongs_to(start.directory).await }).catch_unwind();
    let refused = match asked.await {
        Ok(Ok(())) => None,
        Ok(Err(Error::Rejected(reason))) => Some(one_line(&reason)),
        // The program is at fault, and not the files.
        Ok(Err(error @ Error::Config { .. })) => return Err(error),
        Ok(Err(e)) => Some(reason_of(e)),
        Err(panic) => Some(panicked("belongs_to", &*panic)),
    };
    if let Some(reason) = refused {
        let if_lost = if start.fills_a_store {
            "empty the Store: the node then fills it from this directory"
        } else {
            "empty both the Store and this directory, but only if other members are running"
        };
        let reason = format!(
            "{reason}. Put back the Store and the data directory that belong together. If the \
             files of the Store are lost, {if_lost}"
        );
        return Err(Error::DataDir { dir: start.dir, reason });
    }

    if store.applied().is_some() || !start.is_first {
        return Ok(());
    }
    reset_to_initial_state(store, start).await
}

/// Saves the initial state of a new Store. At a later start, restores that state if the Store
/// differs from it.
async fn reset_to_initial_state<S: Store>(store: &mut S, start: Start) -> Result<()> {
    let Start { snapshots, logger, new_membership, .. } = start;
    if let Some(membership) = new_membership {
        let Some(capture) = capture(store).await? else { return Ok(()) };
        let write = move || write_snapshot(&snapshots, BOOTSTRAP, membership, capture, |_| Ok(()));
        if let Err(error) = blocking(write).await {
            debug!(logger, "could not save the initial state of the Store"; "error" => %error);
        }
        return Ok(());
    }

    // This is a later start. `first` is the fingerprint of the saved initial state, and `now` that
    // of the Store. If either is unavailable, the log is replayed without a reset.
    let read = move || {
        if !snapshots.positions()?.contains(&BOOTSTRAP) {
            return Ok(None);
        }
        let first = fingerprint::of_file(&snapshots, BOOTSTRAP)?;
        Ok(Some((snapshots.open_snapshot(BOOTSTRAP)?, first)))
    };
    let Some(now) = fingerprint_of(store).await? else { return Ok(()) };
    let read = blocking(read).await.inspect_err(|error| {
        warn!(logger, "the snapshot of the Store's initial state cannot be read, so the log is \
            replayed without resetting the Store. If the Store keeps its state on disk, implement \
            Store::applied, or commands are applied twice"; "error" => %error);
    });
    let Ok(Some((reader, first))) = read else { return Ok(()) };
    if first == now {
        return Ok(());
    }

    if let Err(error) = restore(store, reader).await {
        // If the failed restore has left the Store unchanged, assume that this is a newer version
        // of the program, whose Store is in its own initial state.
        if fingerprint_of(store).await? == Some(now) {
            warn!(logger, "the Store cannot restore the snapshot of its initial state, perhaps \
                because its format has changed, so the log is replayed without resetting it. If the \
                Store keeps its state on disk, implement Store::applied, or commands are applied twice"; "error" => %error);
            return Ok(());
        }
        return Err(error);
    }

    // The Store now has its initial state. If its fingerprint still differs from `first`, its
    // snapshots are not deterministic. The earlier difference then proves nothing, and gets no
    // warning.
    if fingerprint_of(store).await? == Some(first) {
        warn!(
            logger,
            "the Store does not begin with the state of its first start, and Store::applied returned \
             None, so it was reset to that state before the log is replayed. If the program has \
             changed its initial contents, make that change with a command instead. If the Store \
             keeps its state on disk, implement Store::applied"
        );
    }
    Ok(())
}

/// Captures a snapshot of the Store. It is an error only if the Store implements no snapshots. Any
/// other failure gives None, and is reported later, when a regular snapshot is due.
async fn capture<S: Store>(store: &S) -> Result<Option<Capture>> {
    match fingerprint::capture(store).await {
        Ok(capture) => Ok(Some(capture)),
        Err(e) if Missing::is_in(&e) => {
            let index = BOOTSTRAP.index;
            Err(Error::StoreFailed { index, reason: reason_of(e), remedy: MISSING_REMEDY })
        }
        Err(_) => Ok(None),
    }
}

async fn fingerprint_of<S: Store>(store: &S) -> Result<Option<Fingerprint>> {
    let Some(capture) = capture(store).await? else { return Ok(None) };
    Ok(fingerprint::of_capture(capture).await.ok())
}

async fn restore<S: Store>(store: &mut S, first: SnapshotReader) -> Result<()> {
    let mut first = Snapshot::new(BOOTSTRAP.index, first.meta().size, first.into_body());
    let call = AssertUnwindSafe(async { store.restore_from(&mut first).await }).catch_unwind();
    let restored = call.await;
    check_restore(&first, restored).map_err(|failed| failed.with_remedy(REMEDY))
}
