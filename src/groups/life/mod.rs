//! The life of one replica on this node: created, started, perhaps failed and started again, dropped.
//!
//! `reconcile` runs one task with a `Life` for each replica, and sends it what the catalogue wants
//! (`Wanted`). `Life::run` is the outline: `start` opens the Store, `supervise` follows the running
//! replica, and `end` drops it. The *log* is the one that all groups of the node share, and the
//! *hub* is the way to that log and to the event loop. The *census* lists the problems of the
//! node's replicas for its health.
//!
//! Invariants:
//! - Its Store is opened only after the log has recorded the replica, so no Store is left behind.
//! - A drop goes in this order: out of the event loop, the record `Dropping`, the report to the
//!   catalogue, the Store's `delete`, the files, the record `Dropped`. A start continues it.
//! - `delete` is called only after the Store has been dropped.

mod founder;
mod recovery;
mod start;
mod supervise;

use std::io::ErrorKind;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use futures::FutureExt;
use futures::future::{BoxFuture, MaybeDone, OptionFuture, maybe_done};
use prost::Message as _;
use slog::{error, warn};
use tokio::sync::{Semaphore, oneshot, watch};

use super::factory::{Opener, Replica};
use super::names;
use super::shared::{GroupsState, Settings};
use crate::admin::wire::quoted;
use crate::base::internal::groups::About;
use crate::base::text::one_line;
use crate::base::zoo::{self, Bug};
use crate::call::retry::Retry;
use crate::consensus::multi_raft::catalogue::Catalogue;
use crate::consensus::multi_raft::catalogue::records::{Command, Entry, Move, Stopped};
use crate::consensus::node::Placement;
use crate::consensus::replica::batch::panicked;
use crate::error::{Error, Result, StorageError};
use crate::runtime::driver::data_dir::blocking;
use crate::runtime::driver::multi_raft_io::Attached;
use crate::runtime::driver::multi_raft_io::files::Files;
use crate::runtime::driver::multi_raft_io::hosted::Running;
use crate::runtime::host::Phase;
use crate::status::Level;
use crate::storage::log::LogBatch;
use crate::storage::log::shared::{Listed, Record, ReplicaId};
use crate::store::SKIP_REMEDY;
use crate::types::{Incarnation, Index, RaftId, Term};
use supervise::Stop;

/// The directory of a Store inside that of its replica.
const STORE: &str = "store";

pub(super) const STARTING: &str = "its replica on this node is starting";
/// A new replica that has not started after this many election timeouts lowers the health.
const START_TIMEOUTS: u32 = 10;

/// What the replicas of a running node share.
pub(super) struct Place {
    pub(super) shared: Arc<GroupsState>,
    pub(super) attached: Attached,
    /// Limits how many replicas start, or remove their files, at a time.
    pub(super) starts: Semaphore,
}

/// What the catalogue wants of a replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Wanted {
    /// The replica runs. There is no placement while the group is as it was founded, or is not
    /// known yet. Unless `recovery` is 0, the replica makes itself the only voter, with `recovery`
    /// as the next raft id.
    Run { placement: Option<Box<Placement>>, recovery: RaftId },
    /// This version of the catalogue no longer lists the replica, or deletes its group.
    Drop { catalogue: u64 },
}

impl Wanted {
    pub(super) const RUN: Self = Self::Run { placement: None, recovery: 0 };

    /// What this entry wants of one of its replicas.
    pub(super) fn of(catalogue: &Catalogue, entry: &Entry, own: RaftId) -> Self {
        let Move { from, to, is_cancelled, .. } =
            entry.moving.as_deref().cloned().unwrap_or_default();
        let members = catalogue.members(&entry.replicas);
        let next_raft_id = entry.next_raft_id();
        let leader = entry.leader;
        let is_from_lost = from != 0 && !catalogue.is_member(from);
        let placement =
            Placement { members, next_raft_id, leader, from, to, is_cancelled, is_from_lost };

        let recovery = entry.recovery.filter(|recovery| recovery.survivor == own);
        Self::Run {
            placement: Some(placement.into()),
            recovery: recovery.map_or(0, |r| r.next_raft_id),
        }
    }
}

impl About {
    pub(super) fn of(entry: &Entry) -> Self {
        let kind = entry.kind.clone();
        let name = entry.name.clone();
        Self { kind, name, first: entry.leader, is_void: entry.is_deleting }
    }

    pub(super) fn read(place: &Place, listed: &Listed) -> Result<Self> {
        Self::decode(&listed.about[..]).map_err(|error| Error::DataDir {
            dir: place.attached.dir.clone(),
            reason: format!(
                "the record of the group with id {} does not decode ({error}); it was written by a \
                 newer release: upgrade this node",
                listed.replica.group
            ),
        })
    }
}

/// One replica that the log holds, or is about to.
pub(super) struct Life {
    pub(super) place: Arc<Place>,
    pub(super) id: ReplicaId,
    pub(super) about: About,
    /// The record that creates the replica, until the log has it.
    creation: Option<Box<Record>>,
    is_dropping: bool,
    /// Whether this run of the node has created the replica.
    is_new: bool,
    /// How often the replica has started in this process.
    starts: u64,
    /// The entries that the last retry allows the replica to skip.
    skip: Vec<Index>,
}

/// What is left of a replica that no longer runs.
struct Remains {
    /// The last voters that it has applied, unless its configuration was joint.
    voters: Vec<RaftId>,
    /// Its last term, unless only an earlier run of the node knew it.
    term: Option<Term>,
    /// Ends when its Store is dropped.
    closed: MaybeDone<BoxFuture<'static, ()>>,
}

impl Remains {
    fn of(running: Option<Running>) -> Self {
        let members = running.as_ref().and_then(|r| r.replica.view().membership.clone());
        let voters =
            members.filter(|m| !m.is_joint()).map_or_else(Vec::new, |m| m.conf_state.voters);
        let term =
            running.as_ref().map(|r| r.replica.status.borrow().term).filter(|term| *term > 0);
        let closed = running.map_or(MaybeDone::Done(()), |r| maybe_done(r.close().boxed()));
        Self { voters, term, closed }
    }
}

impl Life {
    /// A replica that this version of the catalogue has asked for.
    pub(super) fn new(
        place: Arc<Place>,
        id: ReplicaId,
        about: About,
        catalogue: u64,
        first: LogBatch,
    ) -> Self {
        let record =
            Record::Create { replica: id, catalogue, about: about.encode_to_vec().into(), first };
        Self {
            creation: Some(Box::new(record)),
            is_new: true,
            ..Self::found(place, id, about, false)
        }
    }

    /// A replica that the log holds.
    pub(super) fn found(place: Arc<Place>, id: ReplicaId, about: About, is_dropping: bool) -> Self {
        Self {
            place,
            id,
            about,
            creation: None,
            is_dropping,
            is_new: false,
            starts: 0,
            skip: Vec::new(),
        }
    }

    /// Ends when the replica is dropped, or when the node stops, which closes `wanted`.
    pub(super) async fn run(mut self, mut wanted: watch::Receiver<Wanted>) {
        if let Some(record) = self.creation.take()
            && self.shared().hub.write(vec![*record]).await.is_err()
        {
            return;
        }

        let mut remains = Remains::of(None);
        // A replica that is new or never runs is known to have had no term. The last term of any
        // other replica is unknown (None) until it has started.
        remains.term = (self.is_new || self.about.is_void).then_some(0);
        while !self.is_dropping && !self.about.is_void {
            self.starts += 1;
            let recovery = recovery::wanted(&wanted.borrow());
            let (running, stop) = match self.start(recovery, &wanted).boxed().await {
                Ok(mut running) => {
                    self.shared().pass_versions(self.id.group);
                    self.shared().settle(self.id.group);
                    let stop = self.supervise(&mut running, &mut wanted).await;
                    (Some(running), stop)
                }
                Err(error) => (None, Stop::Failed(Box::new(error))),
            };

            let last = Remains::of(running);
            // None is less than any term, so a start that has failed keeps the known term.
            remains = Remains { term: last.term.max(remains.term), ..last };
            let Some(skip) = self.await_restart(stop, &mut remains, &mut wanted).boxed().await
            else {
                break;
            };
            self.skip = skip;
        }
        self.end(remains, wanted).boxed().await;
    }

    /// Starts the replica, and reports it if that takes long, as when its Store does not open.
    async fn start(&self, recovery: RaftId, wanted: &watch::Receiver<Wanted>) -> Result<Running> {
        let shared = self.shared();
        let is_dropped = || matches!(*wanted.borrow(), Wanted::Drop { .. });
        let mut start = std::pin::pin!(start::start(self, recovery, is_dropped));

        let patience = shared.config.election_timeout() * START_TIMEOUTS;
        if let Ok(started) = tokio::time::timeout(patience, &mut start).await {
            return started;
        }
        if shared.hub.hosted(self.id.group).is_none() {
            shared.hub.census.report(self.id.group, Level::Unavailable, STARTING.into());
        }
        start.await
    }

    /// Waits until the Store is dropped and the replica is to start again. Returns the entries that
    /// the replica may skip then. Returns None if the replica is to be dropped, or the node stops.
    async fn await_restart(
        &self,
        stop: Stop,
        remains: &mut Remains,
        wanted: &mut watch::Receiver<Wanted>,
    ) -> Option<Vec<Index>> {
        // After a failure, the replica waits for the operator's retry, which brings the entries to
        // skip. A planned restart has them already. `fail` returns None if the node must stop.
        let (retry, planned_skip) = match stop {
            Stop::Ended => return None,
            Stop::Restarts { skip } => (None, skip),
            Stop::Failed(error) => (Some(self.fail(*error)?), Vec::new()),
        };

        let restart = async {
            let retry = OptionFuture::from(retry);
            let (retried, ()) = tokio::join!(biased; retry, &mut remains.closed);
            match retried {
                // The restart is planned, so there was no retry to wait for.
                None => Some(planned_skip),
                Some(Ok(skip)) => Some(skip),
                // The sender is gone, so no retry can arrive.
                Some(Err(_)) => None,
            }
        };
        let skip = tokio::select! {
            biased;
            _ = wanted.wait_for(|wanted| matches!(wanted, Wanted::Drop { .. })) => None,
            skip = restart => skip,
        };

        if skip.is_some() {
            self.shared().hub.census.report(self.id.group, Level::Unavailable, STARTING.into());
        }
        skip
    }

    pub(super) fn shared(&self) -> &GroupsState {
        &self.place.shared
    }

    pub(super) fn settings(&self) -> Result<&Settings> {
        self.shared().settings.get().ok_or(Error::ShuttingDown)
    }

    pub(super) fn opener(&self) -> Result<&dyn Opener> {
        let opener = self.settings()?.kinds.get(&self.about.kind).ok_or_else(|| {
            let reason = format!(
                "this program has not registered {:?}: start a program that does",
                self.about.kind
            );
            Error::Config { field: "kind", reason }
        })?;
        Ok(&**opener)
    }

    pub(super) fn replica(&self) -> Replica {
        let dir = Files::path_of(&self.place.attached.dir, self.id).join(STORE);
        let node = self.shared().hub.host.view().identity.map(|node| node.incarnation.to_bytes());

        // The id differs for each directory, group and raft id, so a Store never takes the remains
        // of another replica for its own.
        let replica = u128::from(self.id.group) << 64 | u128::from(self.id.raft_id);
        let directory = Incarnation::from_u128(node.map_or(0, u128::from_be_bytes) ^ replica);
        Replica { name: self.about.name.clone(), group: self.id.group, dir, directory }
    }

    pub(super) fn name(&self) -> String {
        names::full(&self.about.kind, &self.about.name)
    }

    /// Reports a failure. Returns the receiver on which a retry arrives, or None if the node must
    /// stop.
    fn fail(&self, error: Error) -> Option<oneshot::Receiver<Vec<Index>>> {
        let shared = self.shared();
        let group = self.id.group;
        // Acknowledged entries are lost, so no vote in this log can be trusted either (H10).
        if matches!(error, Error::Storage(StorageError::Contract(_))) {
            shared.hub.host.fatal.report(error);
            return None;
        }

        if shared.hub.host.phase() < Phase::Stopping && !zoo::has(Bug::FailureUnreported) {
            let cause = cause_of(&error, &quoted(&self.name()));
            // A *draft* is a group that a call is still creating from a backup (R42). Its failure
            // goes to that call, in `take_failure`. The census gets it too, because the call may
            // publish the group before it has seen the failure. The alarms ignore the group as long
            // as it is a draft.
            shared.hub.census.report(group, Level::Unavailable, cause.clone());
            if !founder::take_failure(shared, self.id, &error) {
                error!(shared.hub.host.logger, "a replica has stopped until `raftctl retry`, or a \
                    restart of this node; the other groups go on"; "group" => self.name(), "error" => cause);
            }
        }
        Some(shared.give_up(self.id))
    }

    /// Drops the Store of a replica that no longer runs, and the replica once the catalogue wants it.
    async fn end(
        &self,
        Remains { voters, term, closed }: Remains,
        wanted: watch::Receiver<Wanted>,
    ) {
        let mut stopping = wanted.clone();
        let drop_replica = async {
            // A Store that hangs must not delay the report.
            let (_, retired) = tokio::join!(biased; closed, self.retire(wanted, &voters, term));
            retired?;

            let erased = async {
                self.erase_with_retry().await;
                self.await_kind().await;
                self.shared().hub.write(vec![Record::Dropped { replica: self.id }]).await.ok()
            };
            until_closed(&mut stopping, erased).await?
        };

        if drop_replica.await.is_some() {
            self.shared().hub.census.forget(self.id.group);
            self.shared().settle(self.id.group);
        }
    }

    /// Waits until the catalogue drops the replica, and then records and reports that it never runs
    /// again. `voters` and `term` are its last ones. None if the node has stopped first.
    async fn retire(
        &self,
        mut wanted: watch::Receiver<Wanted>,
        voters: &[RaftId],
        term: Option<Term>,
    ) -> Option<()> {
        let GroupsState { hub, catalogue: local, .. } = self.shared();
        let replica @ ReplicaId { group, raft_id } = self.id;

        let order =
            wanted.wait_for(|wanted| matches!(wanted, Wanted::Drop { .. })).await.ok()?.clone();
        if let (Wanted::Drop { catalogue }, false) = (order, self.is_dropping) {
            hub.write(vec![Record::Dropping { replica, catalogue }]).await.ok()?;
        }
        hub.census.forget(group);

        // Only the replica of a deleted group reports. The catalogue counts these reports, and
        // completes the deletion once no quorum can run again (R42).
        let is_due = |e: &Entry| {
            e.is_deleting && e.replicas.contains(&raft_id) && !e.stopped.contains(&raft_id)
        };
        let report = async {
            // `is_placed` tells the catalogue that this replica has seen all listed replicas vote.
            // Without that, a minority of them might be a quorum, and the deletion waits for all.
            let are_voters = |all: &Vec<RaftId>| {
                all.len() == voters.len() && all.iter().all(|id| voters.contains(id))
            };
            let all_vote = |entry: &Entry| entry.configurations().iter().any(are_voters);
            let is_placed = local.read().group(group).is_some_and(all_vote);

            // The catalogue raises its *floor*, the term in which new groups begin, to the reported
            // term, so that a later group of this name has higher fencing tokens (R50). One less
            // than the last term is enough. If this group ends in term 9, its successor begins in
            // term 8, and elects its first leader in term 9. Within a term, tokens are ordered by
            // the group id, and the successor has the higher id. Reporting 9 would raise the floor
            // with each creation and delete, and could put it ahead of the clock (R61).
            let term = term.map(|term| term.saturating_sub(1));
            let stopped = Stopped { group, replica: raft_id, is_placed, term };
            self.insist(Command::Stopped(stopped), is_due).await;
        };
        until_closed(&mut wanted, report).await
    }

    async fn erase_with_retry(&self) {
        let hub = &self.shared().hub;
        let mut retry = Retry::with_backoff();
        while let Err(error) = self.erase().await {
            let error = one_line(&error.to_string());
            warn!(hub.host.logger, "the data of a dropped replica cannot be removed; it will be \
                tried again"; "group" => self.name(), "error" => %error);
            let cause =
                format!("it is deleted or moved, and its data here cannot be removed: {error}");
            hub.census.report(self.id.group, Level::Degraded, cause);
            retry.wait().await;
        }
    }

    /// Never returns if an earlier program may have left data that only its kind can delete. The
    /// log then keeps the record, and the next start continues the drop.
    async fn await_kind(&self) {
        if self.opener().is_err() && !self.is_new {
            let shared = self.shared();
            warn!(shared.hub.host.logger, "the files of a dropped replica are removed; what its Store \
                kept elsewhere is deleted once this program has its kind again"; "group" => self.name());
            shared.hub.census.forget(self.id.group);
            shared.settle(self.id.group);
            std::future::pending().await
        }
    }

    /// Deletes the Store's data, and the directory of the replica.
    async fn erase(&self) -> Result<()> {
        let replica = self.replica();
        // A program that no longer has the kind cannot delete more than the directory.
        if let Ok(opener) = self.opener() {
            let deleted = AssertUnwindSafe(opener.delete(&replica)).catch_unwind().await;
            deleted.map_err(|panic| Error::fatal(panicked("delete", &*panic)))??;
        }

        let vfs = self.settings()?.vfs.clone();
        let dir = self.place.attached.dir.clone();
        let id = self.id;
        // A replica that has only moved away leaves the backups of its replaced states (R49). A
        // group above `last_group` is not deleted, but unknown to a catalogue that is behind.
        let keeps_backups = {
            let catalogue = self.shared().catalogue.read();
            let is_gone = catalogue.group(id.group).is_none_or(|entry| entry.is_deleting);
            let is_deleted = is_gone && id.group <= catalogue.last_group();
            !is_deleted
        };

        let _permit = self.place.starts.acquire().await;
        blocking(move || {
            let failed = |path| StorageError::io("remove", path);
            // The Store writes real files, into a directory that `vfs` has created. So it is
            // removed from both. If `vfs` is the real file system, the second call finds nothing.
            let from_disk = std::fs::remove_dir_all(&replica.dir);
            let from_vfs = vfs.remove_dir(&replica.dir);
            for removed in [from_disk, from_vfs] {
                match removed {
                    Err(error) if error.kind() == ErrorKind::NotFound => {}
                    removed => removed.map_err(failed(&replica.dir))?,
                }
            }
            let removed = Files::open(vfs, &dir, id).and_then(|files| files.destroy(keeps_backups));
            Ok(removed.map_err(StorageError::io("remove", &Files::path_of(&dir, id)))?)
        })
        .await
    }
}

/// Describes a failure. The remedies of a Store's failure name the settings of a single `Raft`.
fn cause_of(error: &Error, group: &str) -> String {
    let stopped = "its replica on this node has stopped";
    match error {
        Error::StoreFailed { index, reason, remedy } if *remedy == SKIP_REMEDY => format!(
            "{stopped}: the store failed at index {index}: {reason}. Fix the Store and restart. Only \
             if the command itself is the cause, and no replica has applied it: `raftctl retry \
             --group {group} --skip {index}`"
        ),
        Error::Config { field: "skip_apply", reason } => format!(
            "{stopped}: {reason}. With many groups there is no such setting: `raftctl retry` without \
             --skip, or `raftctl resync`"
        ),
        other => format!("{stopped}: {}", one_line(&other.to_string())),
    }
}

/// Runs `work` unless the node stops first.
async fn until_closed<T>(
    wanted: &mut watch::Receiver<Wanted>,
    work: impl Future<Output = T>,
) -> Option<T> {
    tokio::select! {
        biased;
        () = async { while wanted.changed().await.is_ok() {} } => None,
        done = work => Some(done),
    }
}

#[cfg(test)]
mod released;
