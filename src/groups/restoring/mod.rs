//! Records a restore of many groups in the catalogue, and reports it in the health of each node.
//!
//! Such a restore replaces the groups one by one, so a crash can leave some restored and others
//! not. The *record* shows that to the operator, who can resume, undo or abandon the restore.
//! `uploads` restores from backup files, and `archived` from the archive. Both write the record
//! through `Record`, and a node holds a `Run` while it restores groups.
//!
//! Invariants (R60):
//! - The record is committed before the first group is replaced.
//! - A node begins a group only while the record names its restore, and has no cause to stop.
//! - A restore that has stopped never continues by itself.
//! - No group serves a call while the record is unfinished (`hold`, R86).

mod claims;
mod hold;
pub(super) mod replicas;
pub(super) mod uploads;

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use slog::{debug, warn};
use tokio::time::{Instant, sleep, timeout};

use super::catalogue::propose;
use super::names;
use super::shared::GroupsState;
use crate::base::internal::groups::restore_step::Step;
use crate::base::internal::groups::{RestoreBegin, RestoreStep, RestoreStop, Restoring};
use crate::base::lock::lock;
use crate::call::retry::Retry;
use crate::consensus::multi_raft::catalogue::Catalogue;
use crate::consensus::multi_raft::catalogue::records::{Command, Entry};
use crate::error::{Error, Result};
use crate::mailbox::Mailbox;
use crate::status::BRIEF_OUTAGE;
use crate::status::alarm::Kind;

/// A longer cause is cut to this many characters.
const MAX_CAUSE: usize = 1000;
/// A starting node that has no leader after this many election timeouts, and after a
/// [`BRIEF_OUTAGE`], reports the record that it has.
const LEADERLESS_TIMEOUTS: u32 = 3;

/// This node's access to the *restore record*: the catalogue's entry for the last restore of many
/// groups, which says which nodes run the restore and which groups are done.
#[derive(Clone)]
pub(super) struct Record {
    pub(super) shared: Arc<GroupsState>,
    pub(super) root: Mailbox,
}

impl Record {
    /// Reads the unfinished restore linearizably.
    pub(super) async fn read<T>(
        &self,
        read: impl FnOnce(&Catalogue, &Restoring) -> T,
    ) -> Result<Option<T>> {
        self.root.read_index().await?;
        let catalogue = self.shared.catalogue.read();
        Ok(catalogue.unfinished_restore().map(|record| read(&catalogue, record)))
    }

    /// Proposes a change of the record. The catalogue ignores it if another restore is recorded.
    async fn step(&self, id: u64, step: Step) -> Result<()> {
        let step = RestoreStep { id, step: Some(step) };
        propose(&self.root, Command::Restore(step)).await.map(drop)
    }

    /// Records a restore. Each of its nodes must already have a [`Run`] or an uploaded batch with
    /// this id, or the node reports that it has lost the restore.
    pub(super) async fn begin(&self, id: u64, begin: RestoreBegin) -> Result<()> {
        self.step(id, Step::Begin(begin)).await?;
        self.root.read_index().await.map_err(|error| {
            Error::unknown(format!("the restore may have begun ({error}): see `raftctl status`"))
        })?;

        match self.shared.catalogue.read().last_restore() {
            Some(record) if record.id == id => Ok(()),
            _ => Err(Error::not_ready(
                "another restore has begun or ended meanwhile, so this one has replaced nothing: \
                 see `raftctl status`",
            )),
        }
    }

    /// Records that this restore may begin no further group. The node 0 stands for the operator.
    async fn stop(&self, id: u64) -> Result<()> {
        let stop = RestoreStop { node: 0, cause: "an operator has halted it".to_owned() };
        self.step(id, Step::Stop(stop)).await
    }

    /// Stops this restore, and waits for the groups that it has begun.
    pub(super) async fn halt(&self, id: u64) -> Result<()> {
        self.stop(id).await?;

        let mut retry = Retry::every(self.shared.config.heartbeat).within(self.root.timeout());
        // A member that is not heard may still be uploading a backup, and would commit it later.
        let is_busy = |catalogue: &Catalogue, record: &Restoring| {
            record.nodes.iter().any(|node| catalogue.is_member(*node))
        };
        while self.read(is_busy).await? == Some(true) {
            if !retry.wait().await {
                return Err(Error::not_ready(
                    "the restore begins no further group, and may still replace some: try again. If \
                     a node that ran it is down, start it, or `raftctl remove ID --force`",
                ));
            }
        }
        Ok(())
    }

    /// Halts the unfinished restore and deletes its record, or ends the wait of an empty cluster.
    pub(super) async fn abandon(&self) -> Result<()> {
        match self.read(|_, record| record.id).await? {
            Some(id) => {
                self.halt(id).await?;
                // Abandoning is the operator's last resort, so a group that does not answer must
                // not block it.
                self.try_fence(id).await;
                self.step(id, Step::Abandon(true)).await?;
                self.spread().await?;
            }
            None if self.root.replica.may_await_restore() => {}
            None => return Err(Error::Invalid("no restore is unfinished".to_owned())),
        }
        self.mark_start(None).await
    }
}

impl GroupsState {
    /// Whether a node that the record lists for the restore is heard.
    pub(super) fn is_restoring(&self, record: &Restoring) -> bool {
        record.nodes.iter().any(|node| self.hub.hears(*node))
    }

    /// How far an unfinished restore has got, and what the operator can do.
    pub(super) fn describe_restore(&self, record: &Restoring) -> String {
        let Restoring { point, arguments, total, left, cause, .. } = record;
        let (source, resume) = match arguments.is_empty() {
            true => (format!("to {point}"), "--resume".to_owned()),
            false => ("from a backup".to_owned(), format!("{arguments} --resume")),
        };

        let done = format!("{} of {total} groups", total.saturating_sub(*left));
        let undo = match record.undo_after {
            Some(_) => "`raftctl restore --undo` gives the replaced groups their former states",
            None => {
                "Without an archive, only `raftctl restore --replace` of a newer backup undoes it"
            }
        };

        if self.is_restoring(record) {
            return format!("the restore {source} is running, and has done {done}. {undo}");
        }
        let cause = if cause.is_empty() { "the node that ran it does not answer" } else { cause };
        format!(
            "the restore {source} has stopped after at least {done}: {cause}. `raftctl restore \
             {resume}` restores the others. {undo}"
        )
    }
}

/// Whether a resume must skip this group. A node may have crashed between a creation and its report.
pub(super) fn is_done(catalogue: &Catalogue, record: &Restoring, group: &str) -> bool {
    let entry = names::split(group).ok().and_then(|(kind, name)| catalogue.find(kind, name));
    let is_created = |e: &Entry| e.id > record.last_group && e.is_visible() && !e.source.is_empty();
    let is_in = |names: &[String]| names.binary_search_by(|name| name.as_str().cmp(group)).is_ok();
    entry.is_some_and(is_created) || is_in(&record.done) || is_in(&record.kept)
}

/// This node's work on a restore. If it is dropped without [`Run::end`], [`watch`] reports that.
pub(super) struct Run {
    pub(super) record: Record,
    pub(super) id: u64,
}

impl Run {
    pub(super) fn new(record: Record, id: u64) -> Self {
        lock(&record.shared.restores.running).insert(id);
        Self { record, id }
    }

    /// Fails if no further group may begin.
    async fn confirm(&self) -> Result<()> {
        let goes_on = self.record.read(|catalogue, _| catalogue.may_restore(self.id)).await?;
        if goes_on != Some(true) {
            return Err(Error::Invalid("the restore was halted".to_owned()));
        }
        Ok(())
    }

    /// Records that this group is restored.
    pub(super) async fn done(&self, group: &str) -> Result<()> {
        let recorded = async {
            self.record.step(self.id, Step::Done(group.to_owned())).await?;
            self.record.spread().await
        };
        recorded.await.map_err(|error| {
            Error::unknown(format!("it is restored, but the catalogue may lack that ({error})"))
        })
    }

    /// Records that this node no longer works on the restore. `cause` is empty if the node has done
    /// all its groups.
    pub(super) async fn end(&self, cause: &str) {
        let cause = cause.chars().take(MAX_CAUSE).collect();
        let stop = RestoreStop { node: self.record.shared.node(), cause };
        if let Err(error) = self.record.step(self.id, Step::Stop(stop)).await {
            debug!(self.record.root.replica.logger, "the end of a restore is not recorded yet";
                "reason" => %error);
        }
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        lock(&self.record.shared.restores.running).remove(&self.id);
    }
}

/// Keeps the alarm current, and does what the record expects of this node.
pub(super) async fn watch(shared: &Arc<GroupsState>) -> Infallible {
    let record = Record { shared: shared.clone(), root: shared.root.clone() };
    let pause = shared.config.heartbeat * 2;
    let work = async {
        if let Err(error) = shared.staging_folder().await {
            warn!(shared.root.replica.logger, "cannot remove the files of an earlier restore";
                "error" => %error);
        }
        loop {
            take_part(&record).await;
            uploads::expire(shared);
            sleep(pause).await;
        }
    };
    tokio::select! {
        biased;
        never = hold::follow(shared, pause) => never,
        never = report(&record, pause) => never,
        never = work => never,
    }
}

/// Keeps the alarm for an unfinished restore current.
///
/// After a start, this node's catalogue may lack a restore, or replay one that has finished. So the
/// alarm and readiness wait for a linearizable read. Without a leader the alarm is raised anyway,
/// because a backup of the surviving nodes warns of an unfinished restore.
async fn report(record: &Record, pause: Duration) -> Infallible {
    let Record { shared, root } = record;
    let update = || {
        shared.refresh_hold();
        let detail =
            shared.catalogue.read().unfinished_restore().map(|r| shared.describe_restore(r));
        root.replica.set_alarm(Kind::RestoreUnfinished, detail);
    };

    let began = Instant::now();
    let patience = shared.config.election_timeout() * LEADERLESS_TIMEOUTS;
    loop {
        let has_leader = root.replica.leader().is_some();
        if has_leader && root.with_timeout(patience).read_index().await.is_ok() {
            break;
        }
        if !has_leader && began.elapsed() >= patience.max(BRIEF_OUTAGE) {
            update();
        }
        sleep(shared.config.heartbeat).await;
    }

    let mut versions = shared.catalogue.watch();
    update();
    root.replica.set_knows_restores();
    loop {
        // The text also depends on which nodes are heard.
        _ = timeout(pause, versions.changed()).await;
        update();
    }
}

/// If the record lists this node and no [`Run`] exists, restores the batch that was uploaded to
/// this node. Without a batch, it records that the node has lost its part of the restore.
async fn take_part(record: &Record) {
    let shared = &record.shared;
    let is_due = |restore: &&Restoring| {
        restore.nodes.contains(&shared.node())
            && !lock(&shared.restores.running).contains(&restore.id)
    };
    let due = shared.catalogue.read().unfinished_restore().filter(is_due).map(|r| r.id);
    let Some(id) = due else { return };

    let run = Run::new(record.clone(), id);
    let batch = lock(&shared.restores.waiting).remove(&id);
    // An empty cause means that all groups of the batch are restored.
    let cause = match batch {
        Some(batch) => Box::pin(uploads::restore(&run, batch)).await.unwrap_or_default(),
        None => {
            let node = shared.root.replica.status.borrow().id;
            format!("node {node} has restarted, or has lost the quorum, while it ran the restore")
        }
    };
    run.end(&cause).await;
}
