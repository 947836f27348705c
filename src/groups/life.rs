//! The life of one replica on this node: created, started, perhaps failed, dropped.
//!
//! Invariants:
//! - Its Store is opened only after the log has recorded the replica, so no Store is left behind.
//! - A drop goes in this order: out of the event loop, the record `Dropping`, the report to the
//!   catalogue, the Store's `delete`, the files, the record `Dropped`. A start continues it.
//! - `delete` is called only after the Store has been dropped.

mod founder;
mod start;

use std::convert::Infallible;
use std::io::ErrorKind;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use futures::FutureExt;
use prost::Message as _;
use slog::{error, warn};
use tokio::sync::{Semaphore, watch};

use super::catalogue::propose;
use super::factory::{Opener, Replica};
use super::names;
use super::shared::{Settings, Shared};
use crate::driver::data_dir::blocking;
use crate::driver::group::Group;
use crate::driver::multi::Attached;
use crate::driver::multi::files::Files;
use crate::driver::multi::hosted::Running;
use crate::error::{Error, Result, StorageError};
use crate::host::Phase;
use crate::log::LogBatch;
use crate::log::shared::{Listed, Record, ReplicaId};
use crate::multi::catalogue::records::{Command, Entry, Stopped, Voting};
use crate::replica::batch::panicked;
use crate::retry::Retry;
use crate::status::{Level, Role, Status};
use crate::types::{Incarnation, Member, RaftId};
use crate::zoo::{self, Bug};

/// The directory of a Store inside that of its replica.
const STORE: &str = "store";

/// What the replicas of a running node share.
pub(super) struct Place {
    pub(super) shared: Arc<Shared>,
    pub(super) attached: Attached,
    pub(super) starts: Semaphore,
}

/// What the catalogue wants of a replica.
#[derive(Clone, Debug)]
pub(super) enum Wanted {
    /// It runs with these members. Empty while they are the founders, or are not known yet.
    Run(Vec<Member>),
    /// This version of the catalogue no longer lists it, or deletes its group.
    Drop { catalogue: u64 },
}

/// What the log records about a replica, so that it can start without the catalogue.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct About {
    #[prost(string, tag = "1")]
    pub(super) kind: String,
    #[prost(string, tag = "2")]
    pub(super) name: String,
    /// The voter that campaigns first.
    #[prost(uint64, tag = "3")]
    pub(super) first: RaftId,
    /// The group was being deleted when this node learned of it, so the replica never runs. Its
    /// record only keeps an older catalogue from creating it.
    #[prost(bool, tag = "4")]
    is_void: bool,
}

impl About {
    pub(super) fn of(entry: &Entry) -> Self {
        let first = entry.founders.first().copied().unwrap_or(0);
        Self {
            kind: entry.kind.clone(),
            name: entry.name.clone(),
            first,
            is_void: entry.is_deleting,
        }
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
    /// The record that creates it, until that is written.
    creation: Option<Box<Record>>,
    is_dropping: bool,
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
        Self { creation: Some(Box::new(record)), ..Self::found(place, id, about, false) }
    }

    /// A replica that the log holds.
    pub(super) fn found(place: Arc<Place>, id: ReplicaId, about: About, is_dropping: bool) -> Self {
        Self { place, id, about, creation: None, is_dropping }
    }

    /// Ends when the replica is dropped, or when the node stops, which closes `wanted`.
    pub(super) async fn run(mut self, mut wanted: watch::Receiver<Wanted>) {
        if let Some(record) = self.creation.take()
            && self.shared().hub.write(vec![*record]).await.is_err()
        {
            return;
        }
        let mut running = None;
        if !self.is_dropping && !self.about.is_void {
            running = start::start(&self).boxed().await.map_err(|error| self.on_error(error)).ok();
        }
        if let Some(running) = &mut running {
            self.shared().settle(self.id.group, false);
            self.supervise(running, &mut wanted).await;
        }
        self.end(running, wanted).boxed().await;
    }

    pub(super) fn shared(&self) -> &Shared {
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
        // It differs for each directory, group and raft id, so the remains of another replica are
        // never taken for this one's.
        let replica = u128::from(self.id.group) << 64 | u128::from(self.id.raft_id);
        let directory = Incarnation::from_u128(node.map_or(0, u128::from_be_bytes) ^ replica);
        Replica { name: self.about.name.clone(), group: self.id.group, dir, directory }
    }

    pub(super) fn name(&self) -> String {
        names::full(&self.about.kind, &self.about.name)
    }

    /// Returns when the replica has failed, is to be dropped, or was stopped with the node.
    async fn supervise(&self, running: &mut Running, wanted: &mut watch::Receiver<Wanted>) {
        let group = running.group.clone();
        let failure = loop {
            match &*wanted.borrow_and_update() {
                Wanted::Run(members) if members.is_empty() => {}
                Wanted::Run(members) => self.shared().hub.place(self.id.group, members.clone()),
                Wanted::Drop { .. } => break None,
            }
            tokio::select! {
                biased;
                failure = running.ended() => break failure,
                never = self.report_vote(&group) => match never {},
                changed = wanted.changed() => if changed.is_err() {
                    // The requests in flight may still finish.
                    running.group.inbox.refuse_requests();
                    break running.ended().await;
                }
            }
        };
        running.stop().await;
        self.shared().hub.census.forget(self.id.group);
        failure.into_iter().for_each(|error| self.on_error(error));
    }

    /// Tells the catalogue once a replica that has begun empty votes.
    async fn report_vote(&self, replica: &Group) -> Infallible {
        let Shared { root, catalogue: local, .. } = self.shared();
        let ReplicaId { group, raft_id } = self.id;
        let is_due = || local.read().group(group).is_some_and(|entry| entry.awaits(raft_id));
        if is_due() {
            Box::pin(async {
                let votes =
                    |s: &Status| !matches!(s.role, Role::Starting | Role::Learner | Role::Stopped);
                // The sender lives in `replica`, so the wait cannot fail.
                let _ = replica.status.subscribe().wait_for(votes).await.map(drop);
                let (mut retry, voting) =
                    (Retry::with_backoff(), Voting { group, replica: raft_id });
                while is_due() && propose(root, Command::Voting(voting)).await.is_err() {
                    retry.wait().await;
                }
            })
            .await;
        }
        std::future::pending().await
    }

    fn on_error(&self, error: Error) {
        match error {
            // Acknowledged entries are lost, so no vote in this log can be trusted either (H10).
            Error::Storage(StorageError::Contract(_)) => self.shared().hub.host.fatal.report(error),
            _ => self.fail(&error),
        }
    }

    fn fail(&self, error: &Error) {
        let (shared, group) = (self.shared(), self.id.group);
        shared.settle(group, true);
        if shared.hub.host.phase() >= Phase::Stopping || zoo::has(Bug::FailureUnreported) {
            return;
        }
        // Also for a draft, which may be published before its call has seen the failure.
        let cause = format!("its replica on this node has stopped: {error}");
        shared.hub.census.report(group, Level::Unavailable, cause);
        if !founder::take_failure(shared, group, error) {
            error!(shared.hub.host.logger, "a replica has stopped until this node restarts; the \
                other groups go on"; "group" => self.name(), "error" => %error);
        }
    }

    /// Drops the Store of a replica that no longer runs, and the replica once the catalogue wants it.
    async fn end(&self, running: Option<Running>, wanted: watch::Receiver<Wanted>) {
        let members = running.as_ref().and_then(|r| r.group.host.view().membership.clone());
        let voters =
            members.filter(|m| !m.is_joint()).map_or_else(Vec::new, |m| m.conf_state.voters);
        let close = futures::future::OptionFuture::from(running.map(Running::close));
        let mut stopping = wanted.clone();
        let drop_replica = async {
            // A Store that hangs must not delay the report.
            let (_, retired) = tokio::join!(biased; close, self.retire(wanted, &voters));
            retired?;
            let erased = async {
                self.erase_with_retry().await;
                self.shared().hub.write(vec![Record::Dropped { replica: self.id }]).await.ok()
            };
            until_closed(&mut stopping, erased).await?
        };
        if drop_replica.await.is_some() {
            self.shared().hub.census.forget(self.id.group);
            self.shared().settle(self.id.group, false);
        }
    }

    /// Waits until the catalogue drops the replica, and then records and reports that it never runs
    /// again. `voters` are the last that it has applied. None if the node has stopped first.
    async fn retire(&self, mut wanted: watch::Receiver<Wanted>, voters: &[RaftId]) -> Option<()> {
        let Shared { hub, root, catalogue: local, .. } = self.shared();
        let replica @ ReplicaId { group, raft_id } = self.id;
        let order =
            wanted.wait_for(|wanted| matches!(wanted, Wanted::Drop { .. })).await.ok()?.clone();
        if let (Wanted::Drop { catalogue }, false) = (order, self.is_dropping) {
            hub.write(vec![Record::Dropping { replica, catalogue }]).await.ok()?;
        }
        hub.census.forget(group);
        let is_due = || {
            let is_awaited = |e: &Entry| e.is_deleting && e.replicas.contains(&raft_id);
            local
                .read()
                .group(group)
                .is_some_and(|e| is_awaited(e) && !e.stopped.contains(&raft_id))
        };
        let report = async {
            let all_vote = |e: &Entry| {
                e.replicas.len() == voters.len() && e.replicas.iter().all(|id| voters.contains(id))
            };
            let is_placed = local.read().group(group).is_some_and(all_vote);
            let stopped = Stopped { group, replica: raft_id, is_placed };
            let mut retry = Retry::with_backoff();
            while is_due() && propose(root, Command::Stopped(stopped)).await.is_err() {
                retry.wait().await;
            }
        };
        until_closed(&mut wanted, report).await
    }

    async fn erase_with_retry(&self) {
        let (hub, mut retry) = (&self.shared().hub, Retry::with_backoff());
        while let Err(error) = self.erase().await {
            warn!(hub.host.logger, "the data of a deleted group cannot be removed; it will be \
                tried again"; "group" => self.name(), "error" => %error);
            let cause = format!("it is deleted, and its data cannot be removed: {error}");
            hub.census.report(self.id.group, Level::Degraded, cause);
            retry.wait().await;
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
        let (vfs, dir, id) =
            (self.settings()?.vfs.clone(), self.place.attached.dir.clone(), self.id);
        let _turn = self.place.starts.acquire().await;
        blocking(move || {
            let failed = |path| StorageError::io("remove", path);
            match std::fs::remove_dir_all(&replica.dir) {
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                removed => removed.map_err(failed(&replica.dir))?,
            }
            let removed = Files::open(vfs, &dir, id).and_then(|files| files.destroy());
            Ok(removed.map_err(StorageError::io("remove", &Files::path_of(&dir, id)))?)
        })
        .await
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
