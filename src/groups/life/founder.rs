//! Gives the first replica of a group from a backup its state. That replica is the *founder*, of a
//! new group (`from_backup`) or of one that has lost all replicas (`restore`).
//!
//! Invariant: the founder's log is empty until its snapshot is durable and has passed the Store's
//! check (R1). So the founder leads with the state of the backup, or never.
//!
//! `life::start` calls `fill` at every start of a replica. The *call* is the `create_from` or the
//! restore that runs on this node, and has left its backup in `drafts`.

use std::sync::Arc;

use slog::info;
use tokio::sync::mpsc;

use super::Life;
use crate::admin::chunks::on_thread;
use crate::consensus::multi_raft::catalogue::records::Entry;
use crate::consensus::replica::batch::reason_of;
use crate::error::{Error, Result};
use crate::groups::drafts::{Backup, unreadable};
use crate::groups::shared::GroupsState;
use crate::runtime::driver::multi_raft_io::files::Files;
use crate::storage::log::shared::{Loaded, Record, ReplicaId};
use crate::storage::log::{LogBatch, SnapshotRecord};
use crate::storage::snapshot::dir::{SnapshotDir, SnapshotWriter};
use crate::store::SnapshotCheck;
use crate::store::space::OutOfSpace;
use crate::store::stream::Snapshot;
use crate::types::{ConfState, HardState, Membership, Position};

/// If a call waits for this replica, writes its backup as the first snapshot, and returns the state
/// of the replica after that.
pub(super) async fn fill(
    life: &Life,
    files: &Arc<Files>,
    check: SnapshotCheck,
) -> Result<Option<Loaded>> {
    let shared = life.shared();
    let replica = life.id;
    let founder = || {
        let catalogue = shared.catalogue.read();
        let entry = catalogue.group(replica.group)?;
        let members = catalogue.members(&[replica.raft_id]);
        Some((call_of(shared, entry, replica)?, members, entry.protocol, entry.term))
    };
    let Some((call, members, protocol, least_term)) = founder() else { return Ok(None) };
    let Some((backup, position, term, caller)) = shared.drafts.take(call) else { return Ok(None) };
    info!(shared.hub.host.logger, "creating a group from a backup"; "group" => life.name(),
        "bytes" => backup.meta.size);

    let membership = Membership {
        cluster_id: shared.hub.host.view().cluster().ok_or(Error::ShuttingDown)?.0,
        index: position.index,
        members,
        next_raft_id: replica.raft_id + 1,
        conf_state: ConfState { voters: vec![replica.raft_id], ..ConfState::default() },
        protocol,
    };
    let term = term.max(least_term);
    let batch = LogBatch {
        reset: Some(position),
        hard_state: Some(HardState { term, vote: 0, commit: position.index }),
        membership: Some(membership.encode()),
        snapshot: Some(SnapshotRecord { position, installing: true }),
        ..LogBatch::default()
    };

    let dir =
        SnapshotDir::peek(files.clone(), files.path()).with_reserve(shared.config.disk_reserve);
    let path = dir.path(position);
    let waiting = caller.clone();
    let check = shared.root.replica.backup_check(check);
    let write = move || {
        let check = |snapshot: Snapshot| check(snapshot.beside(&dir.path(position)));
        Ok(copy(backup, dir.create(position, membership)?, position, check, &waiting))
    };
    tokio::select! {
        biased;
        // The thread is not awaited: it may hang in a read of a pipe, and writes nothing more.
        () = caller.closed() => return Err(given_up()),
        // Three things can fail: the thread, the creation of the file, and the copy.
        written = on_thread("copy", write) => written???,
    }

    let file = files.in_memory(&path);
    shared.hub.write(vec![Record::Append { replica, batch, file }]).await?;
    shared.hub.read(move |log| log.load_replica(replica)).await.map(Some)
}

/// The number of the call that fills this replica, if it is the founder of a draft, or the only
/// replica after a refill whose call still runs.
fn call_of(shared: &GroupsState, entry: &Entry, replica: ReplicaId) -> Option<u64> {
    let is_due =
        |call: &u64| entry.replicas == [replica.raft_id] && shared.drafts.is_running(*call);
    shared.own_draft(entry).or(entry.refill.filter(is_due))
}

/// Copies the state into the snapshot, which gets its name only if the Store can read it.
fn copy(
    backup: Backup,
    mut writer: SnapshotWriter,
    position: Position,
    check: impl FnOnce(Snapshot) -> Result<()>,
    caller: &mpsc::Sender<Error>,
) -> Result<()> {
    let size = backup.meta.size;
    let is_wanted = || if caller.is_closed() { Err(given_up()) } else { Ok(()) };

    writer.require_space(size)?;
    for chunk in backup.into_chunks() {
        let chunk = chunk.map_err(|e| unreadable(&e))?;
        is_wanted()?;
        writer.write(&chunk)?;
    }

    let snapshot = Snapshot::new(position.index, size, writer.read_back()?.into_body());
    check(snapshot).map_err(|error| match OutOfSpace::find(&error) {
        Some(_) => Error::not_ready("the disk has no space to check the backup"),
        None => foreign(&reason_of(error)),
    })?;
    is_wanted()?;
    Ok(writer.finish().map(drop)?)
}

fn given_up() -> Error {
    Error::not_ready("the call of create_from has ended")
}

fn foreign(reason: &str) -> Error {
    Error::Invalid(format!(
        "the Store of this kind cannot restore the state in the backup, so no group was created. \
         Use a backup of the same type of state. The Store reported: {reason}"
    ))
}

/// If a call fills this replica, passes the failure to that call, and returns true.
pub(super) fn take_failure(shared: &GroupsState, replica: ReplicaId, error: &Error) -> bool {
    let call = shared
        .catalogue
        .read()
        .group(replica.group)
        .and_then(|entry| call_of(shared, entry, replica));
    let Some(call) = call else { return false };

    let error = match error {
        Error::Invalid(reason) => Error::Invalid(reason.clone()),
        Error::StoreFailed { reason, .. } => foreign(reason),
        other => Error::not_ready(format!(
            "no group was created, because its replica has failed: {other}"
        )),
    };
    shared.drafts.fail(call, error);
    true
}
