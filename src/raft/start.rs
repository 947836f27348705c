//! The steps of a start that are the same for every replica, from an opened directory to its
//! driver.
//!
//! `opening.rs` and `unstarted.rs` call them for the node's own Raft, and `groups::life` for the
//! replica of a hosted group. The order is `check`, `read`, `prepare`. In each, `applied` is the
//! result of `Store::applied`: None for a Store in memory.

use std::sync::Arc;

use futures::FutureExt;
use slog::warn;

use super::kept_state;
use crate::consensus::node::Boot;
use crate::error::{Error, Result};
use crate::runtime::driver::applier::failures::notes::Notes;
use crate::runtime::driver::applier::thread::lend;
use crate::runtime::driver::applier::{Origin, reentry};
use crate::runtime::driver::data_dir::{BOOTSTRAP, Opened, Storage};
use crate::runtime::driver::replica_handle::ReplicaHandle;
use crate::runtime::host::Scope;
use crate::storage::vfs::Vfs;
use crate::store::Store;
use crate::store::idempotency::IdempotentStore;
use crate::types::Index;

/// Checks the log against the snapshots and the Store. It blocks.
pub(crate) fn check(opened: &mut Opened, applied: Option<Index>, scope: &Scope) -> Result<()> {
    // An *undo copy* is a file with the state of a database, which release 0.5 restored at each
    // start. A kill during that restore may have left the Store empty. The copy then serves as a
    // snapshot.
    if applied == Some(0)
        && opened.recovered.compacted.index > BOOTSTRAP.index
        && let Ok(Some(copy)) = opened.storage.snapshots.undo_copy()
        && copy.index >= opened.recovered.compacted.index
        && matches!(opened.check(applied), Err(Error::Storage(_)))
    {
        warn!(scope.logger, "the database is empty: the node restores its undo copy, and replays \
            the log"; "path" => %copy.path.display());
        opened.storage.snapshots.adopt(&copy)?;
    }

    if let Some((damage, instead)) = opened.check(applied)? {
        warn!(scope.logger, "a snapshot is damaged or missing: the node starts from what is \
            intact, loses nothing, and takes a new snapshot now. If this happens again, check the \
            disk";
            "damage" => %damage, "starts_from" => instead);
    }
    Ok(())
}

/// Reads what the node and its apply task begin with: the `Boot` for the node, the `Storage` for
/// the driver, and the `Origin` for the apply task. It blocks.
pub(crate) fn read(
    opened: Opened,
    applied: Option<Index>,
    vfs: Arc<dyn Vfs>,
    scope: &Scope,
) -> Result<(Boot, Storage, Origin)> {
    let (boot, storage) = opened.into_boot(applied)?;
    storage.snapshots.prepare()?;
    let notes = Notes::new(vfs, storage.dir.clone());

    // Only a database can have an undo copy of release 0.5. Thousands of groups in memory need not
    // list a folder for it.
    let undo_copy = if applied.is_some() { storage.snapshots.undo_copy()? } else { None };
    let undo_copy = undo_copy.map(|copy| copy.to_string());
    if let Some(advice) = &undo_copy {
        warn!(scope.logger, "the data directory holds an undo copy of raftline 0.5";
            "advice" => advice);
    }

    let origin = Origin::read(&boot, notes, undo_copy, &scope.config)?;
    Ok((boot, storage, origin))
}

/// Gives the Store the idempotency keys of skipped commands, and then runs `kept_state::prepare`,
/// which checks that it belongs to the directory. `kept` is None if the Store cannot keep anything
/// across a restart, and needs no check.
///
/// `held` is any value that must outlive the Store: if this future is dropped, `held` is dropped
/// only after the Store.
pub(crate) async fn prepare(
    replica: &ReplicaHandle,
    mut store: IdempotentStore<dyn Store>,
    origin: &Origin,
    kept: Option<kept_state::Start>,
    held: impl Send + 'static,
) -> Result<IdempotentStore<dyn Store>> {
    store.skipped_keys = origin.notes.skipped_keys(&origin.found);
    let Some(kept) = kept else { return Ok(store) };

    // `lend` runs the calls on a thread of their own if the Store blocks. `reentry::scope` makes a
    // call from the Store to its own Mailbox fail instead of hang.
    let inbox = replica.inbox.clone();
    let prepared =
        lend(store, held, |store| reentry::scope(inbox, kept_state::prepare(store, kept)).boxed());
    let (store, prepared) = prepared.await?;
    prepared.map(|()| store)
}
