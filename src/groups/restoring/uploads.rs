//! Restores many groups from the backups that raftctl uploads (R60).
//!
//! 1. raftctl spreads the files over the nodes. Each checks its files, and keeps them as a batch.
//! 2. Each node confirms that the replicas of its groups still run.
//! 3. raftctl has the restore recorded. From then on it only watches.
//! 4. Each node that finds itself in the record restores its batch.
//!
//! A *batch* is the set of backups that one node holds for one restore, and the *record* is the
//! catalogue's entry for that restore (`restoring`).

use std::collections::BTreeMap;
use std::io::Read;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::{StreamExt, stream};

use super::replicas::check_replicas;
use super::{Record, Run, is_done};
use crate::admin::chunks::on_thread;
use crate::admin::overview::json;
use crate::admin::remote::transfer::upload;
use crate::admin::restore::with_retries;
use crate::admin::wire::{LastRestore, OnRestore};
use crate::base::internal::groups::{RestoreBegin, Restoring};
use crate::base::lock::lock;
use crate::call::reply::clock::Time;
use crate::error::{Error, Result};
use crate::groups::drafts::{Backup, unreadable};
use crate::groups::kind::Untyped;
use crate::groups::shared::GroupsState;
use crate::groups::staged::{Batch, Consent, Staged};
use crate::offline::STREAM;
use crate::runtime::driver::data_dir::random_number;
use crate::storage::snapshot::sequential::BackupReader;

/// How many groups a node restores at a time.
const CONCURRENCY: usize = 8;
/// A batch whose restore has not begun is deleted once raftctl has been silent for this long.
const IDLE_TIMEOUT: Duration = Duration::from_secs(120);

/// Executes one step of raftctl's restore, and returns the answer as JSON.
pub(in crate::groups) async fn execute(record: Record, command: OnRestore) -> Result<String> {
    let waiting = &record.shared.restores.waiting;
    match command {
        OnRestore::Last => return Ok(json(&last(&record).await?)),
        OnRestore::NewId => {
            // The id 0 stands for no restore.
            return Ok(json(&random_number()?.max(1)));
        }
        OnRestore::IsDone(group) => {
            let done = record.read(|catalogue, last| is_done(catalogue, last, &group)).await?;
            return Ok(json(&(done == Some(true))));
        }
        OnRestore::Stage(id, replace, foreign, drop_failed, group) => {
            let replace = replace.then_some(Consent { foreign, drop_failed });
            let shared = record.shared.clone();
            let stage = move |file| stage(record, id, replace, group.into(), file);
            return Ok(json(&shared.transfers.begin(&shared.root, |all| upload(stage, all))?));
        }
        OnRestore::Hold(id) => {
            if let Some(batch) = lock(waiting).get_mut(&id) {
                batch.held = Time::now();
            }
        }
        OnRestore::Discard(id) => _ = lock(waiting).remove(&id),
        OnRestore::Confirm(id, count) => confirm(&record, id, count).await?,
        OnRestore::Begin(id, follows, resumes, left, point, nodes, arguments) => {
            let raft_id = |id| record.shared.catalogue.read().node(id).map(|node| node.raft_id);
            let nodes: Option<Vec<_>> = nodes.into_iter().map(raft_id).collect();
            let new = Restoring {
                nodes: nodes
                    .ok_or_else(|| Error::not_ready("a node has left: repeat the restore"))?,
                left,
                point,
                arguments: arguments.into(),
                #[cfg(feature = "archive")]
                undo_after: record.root.history().last_undo().await,
                ..Restoring::default()
            };

            // `follows` is the id of the unfinished restore that this one takes over from, or 0.
            // That restore is *fenced*, so that none of its nodes replaces a group later
            // (`claims`).
            if resumes {
                // A resume needs the fence only for the groups that --force leaves out.
                record.try_fence(follows).await;
            } else if follows != 0 {
                Box::pin(record.fence(follows)).await?;
            }
            record.begin(id, RestoreBegin { record: Some(new), follows, resumes }).await?;
        }
        OnRestore::Abandon => record.abandon().await?,
    }
    Ok(json(&true))
}

async fn last(record: &Record) -> Result<LastRestore> {
    record.root.read_index().await?;
    let catalogue = record.shared.catalogue.read();
    Ok(catalogue.last_restore().map_or_else(LastRestore::default, |last| LastRestore {
        id: last.id,
        source: last.point.clone(),
        left: last.left,
        is_running: record.shared.is_restoring(last),
        text: if last.left > 0 { record.shared.describe_restore(last) } else { String::new() },
    }))
}

/// Checks a backup, and adds it to the batch. Returns 1, which ends the upload.
async fn stage(
    Record { shared, root }: Record,
    id: u64,
    replace: Option<Consent>,
    group: String,
    file: Box<dyn Read + Send>,
) -> Result<u64> {
    let (kind, name) = Untyped::of(&shared, &group, root.timeout())?;
    let open = move || BackupReader::new(file, Path::new(STREAM)).map(Backup::of);
    let backup = on_thread("read", open).await?.map_err(|error| unreadable(&error))?;
    let staged = kind.prepare(name, backup, replace).await?;

    let new = || Batch { backups: BTreeMap::new(), replace, held: Time::now() };
    lock(&shared.restores.waiting).entry(id).or_insert_with(new).backups.insert(group, staged);
    Ok(1)
}

/// Checks that this node still has `count` backups, and that their groups can take them.
async fn confirm(record: &Record, id: u64, count: u64) -> Result<()> {
    let (groups, replace) = match lock(&record.shared.restores.waiting).get(&id) {
        Some(batch) if batch.backups.len() as u64 == count => {
            (Vec::from_iter(batch.backups.keys().cloned()), batch.replace)
        }
        _ => {
            return Err(Error::not_ready(
                "a node has lost the uploaded backups: repeat the restore",
            ));
        }
    };
    let Some(Consent { drop_failed, .. }) = replace else { return Ok(()) };
    check_replicas(&record.shared, &record.root, &groups, drop_failed).await
}

/// Deletes the batches that raftctl has given up.
pub(super) fn expire(shared: &GroupsState) {
    lock(&shared.restores.waiting).retain(|_, batch| batch.held.elapsed() < IDLE_TIMEOUT);
}

/// Restores the groups of a batch. Returns the first failure, after which no further group begins.
pub(super) async fn restore(run: &Run, Batch { backups, replace, .. }: Batch) -> Option<String> {
    let failure = &OnceLock::new();
    let restore = |(group, staged): (String, Arc<Staged>)| async move {
        if failure.get().is_none()
            && let Err(error) = restore_group(run, &group, &staged, replace).await
        {
            failure.get_or_init(|| format!("the group {group:?} has failed: {error}"));
        }
    };
    stream::iter(backups).for_each_concurrent(CONCURRENCY, restore).await;
    failure.get().cloned()
}

async fn restore_group(
    run: &Run,
    group: &str,
    staged: &Arc<Staged>,
    replace: Option<Consent>,
) -> Result<()> {
    let Record { shared, root } = &run.record;
    let (kind, name) = &Untyped::of(shared, group, root.timeout())?;
    let attempt = || async move {
        run.confirm().await?;
        let backup = staged.read().await?;
        match replace {
            Some(consent) => kind.restore_once(name, backup, consent, Some(run)).await.map(drop),
            None => kind.create_with(name, backup).await.map(drop),
        }
    };
    with_retries(&shared.config, attempt).await?;
    run.done(group).await
}
