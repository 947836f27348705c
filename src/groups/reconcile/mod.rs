//! Makes the replicas of this node those that the catalogue lists (R42).
//!
//! A replica that the log holds starts at once, so groups work without a quorum of the catalogue.
//! Invariant: nothing is created or dropped before this node has applied the catalogue as far as
//! any record of its log has seen it. So a replay brings no replica back without its vote.
//!
//! Each replica has a task (`life`), which this file spawns, and to which it sends what the
//! catalogue wants. `run` also drives the periodic work of the node. The *census* lists the
//! problems of the replicas for the node's health. A problem under `census::ALL` concerns all
//! groups.

mod promises;
mod report;
mod sweep;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use futures::FutureExt;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::life::{self, Life, Place, Wanted};
use super::shared::{GroupsState, Settings};
use super::{erasure, restoring, rollout, steering};
use crate::base::internal::groups::About;
use crate::base::lock::lock;
use crate::base::zoo::{self, Bug};
use crate::consensus::multi_raft::catalogue::Catalogue;
use crate::consensus::multi_raft::catalogue::records::Entry;
use crate::error::{Error, Result};
use crate::offline;
use crate::runtime::driver::data_dir::{BOOTSTRAP, bootstrap_batch};
use crate::runtime::driver::multi_raft_io::census;
use crate::runtime::driver::replica_handle::hosted_groups::Operations;
use crate::runtime::driver::shutdown_timeout;
use crate::runtime::host::Phase;
use crate::status::Level;
use crate::status::alarm::Kind;
use crate::storage::log::LogBatch;
use crate::storage::log::shared::{GroupId, Listing, ReplicaId};
use crate::types::{ConfState, Membership, RaftId};

/// The most replicas that load their state at a time. Each holds its whole log in memory meanwhile.
const MAX_STARTING: usize = 64;

const STARTING: &str = "the replicas of this node are starting";

/// Keeps the node from being healthy before it knows its replicas. Call it before the start.
pub(super) fn prepare(shared: &Arc<GroupsState>) {
    shared.hub.census.report(census::ALL, Level::Unavailable, STARTING.to_owned());
    shared.hub.host.is_loading.store(true, Relaxed);
    shared.root.replica.start_with_alarm(Kind::GroupsUnavailable, STARTING);
    let operations: Arc<dyn Operations> = shared.clone();
    shared.hub.operations.get_or_init(|| Arc::downgrade(&operations));
}

/// Runs until the node stops, and then waits for the Stores to be dropped.
pub(super) async fn run(shared: &Arc<GroupsState>) {
    let host = &shared.hub.host;
    let mut lives = Lives::default();
    tokio::select! {
        biased;
        () = host.reached(Phase::Stopping) => {}
        Err(error) = lives.follow(shared) => {
            if !matches!(error, Error::ShuttingDown) {
                host.fatal.report(error);
            }
        }
        never = watch_node(shared) => match never {},
    }

    // Closing the channels makes the task of each replica end.
    lives.wanted.clear();
    // A start may have failed because the runtime has no timers.
    if lives.tasks.is_empty() {
        return;
    }
    let ended = async { while lives.tasks.join_next().await.is_some() {} };
    if timeout(shutdown_timeout(host), ended).await.is_err() {
        slog::warn!(host.logger, "shutting down without waiting for Stores that are blocked");
    }
}

/// The periodic work of the node.
async fn watch_node(shared: &Arc<GroupsState>) -> Infallible {
    let dir = shared.hub.attached().await.dir;
    let Some(settings) = shared.settings.get() else { return std::future::pending().await };
    record_kinds(shared, settings, dir.clone()).await;
    tokio::select! {
        biased;
        never = steering::run(shared, settings) => never,
        never = report::run(shared, settings) => never,
        never = erasure::run(shared, settings, &dir) => never,
        never = restoring::watch(shared) => never,
        never = sweep::run(shared) => never,
        never = shared.hub.watch_disks(&shared.root.replica) => never,
    }
}

/// Records for `raftctl inspect` which kinds need the directories of their replicas.
async fn record_kinds(shared: &GroupsState, settings: &Settings, dir: PathBuf) {
    let kinds = settings.kinds.iter().filter(|(_, opener)| !opener.shares_database());
    let kinds = Vec::from_iter(kinds.map(|(kind, _)| kind.clone()));
    let vfs = settings.vfs.clone();
    // The log's thread holds the lock of the directory.
    let written = shared.hub.read(move |_| offline::groups::record_kinds(&*vfs, &dir, &kinds));
    if let Err(Error::Storage(error)) = written.await {
        slog::warn!(shared.hub.host.logger, "the kinds could not be recorded for `raftctl inspect`; \
            the next start tries again"; "error" => %error);
    }
}

/// The task of each replica, and what the catalogue wants of it.
#[derive(Default)]
struct Lives {
    wanted: BTreeMap<GroupId, (RaftId, watch::Sender<Wanted>)>,
    tasks: JoinSet<GroupId>,
}

impl Lives {
    /// Starts the replicas that the log holds, and then follows the changes of the catalogue.
    async fn follow(&mut self, shared: &Arc<GroupsState>) -> Result<Infallible> {
        let attached = shared.hub.attached().await;
        let starts = Semaphore::new(MAX_STARTING);
        let place = Arc::new(Place { shared: shared.clone(), attached, starts });

        let Listing { catalogue: seen, replicas } =
            shared.hub.read(|log| Ok(log.listing())).await?;
        for listed in replicas {
            let about = About::read(&place, &listed)?;
            let loading = life::STARTING.to_owned();
            shared.hub.census.report(listed.replica.group, Level::Unavailable, loading);
            self.spawn(Life::found(place.clone(), listed.replica, about, listed.is_dropping));
        }

        // An older catalogue than the log has seen could bring a dropped replica back (R42).
        let seen = if zoo::has(Bug::StaleCatalogue) { 0 } else { seen };
        let mut versions = shared.catalogue.watch();
        // The sender lives in `shared`, so neither wait can fail.
        let _ = versions.wait_for(|version| *version >= seen).await;

        let mut changed: Vec<GroupId> = self.wanted.keys().copied().collect();
        let mut spread = pin!(rollout::spread(shared));
        loop {
            let is_listed = shared.catalogue.read().is_member(shared.node());
            changed.extend(shared.catalogue.take_changed());
            changed.sort_unstable();
            changed.dedup();
            for group in changed.drain(..) {
                self.reconcile(&place, group);
            }
            if is_listed {
                shared.hub.census.forget(census::ALL);
            }

            tokio::select! {
                biased;
                never = &mut spread => match never {},
                _ = versions.changed() => {}
                Some(ended) = self.tasks.join_next() => {
                    let internal = |reason| Error::Internal { part: "task of a replica", reason };
                    let group = ended.map_err(|error| internal(error.to_string()))?;
                    let old = self.wanted.remove(&group).map(|(raft_id, _)| raft_id);
                    // A move may have brought the group back while its old replica was dropped.
                    let new = shared.catalogue.read().group(group).and_then(|e| shared.own_replica(e));
                    if new.is_some() && new != old && !zoo::has(Bug::ReplacementForgotten) {
                        changed.push(group);
                    }
                }
            }
        }
    }

    /// Creates the replica of this group if the catalogue lists a new one on this node, and passes
    /// the catalogue's orders to the task of the replica.
    fn reconcile(&mut self, place: &Arc<Place>, group: GroupId) {
        let shared = &place.shared;
        let catalogue = shared.catalogue.read();
        let entry = catalogue.group(group);
        let version = catalogue.version();
        let own = entry.and_then(|entry| Some((entry, shared.own_replica(entry)?)));

        // A replica that has reported its stop for a deletion must not be created again.
        let is_new = |(entry, id): &(&Entry, RaftId)| !entry.stopped.contains(id);
        if let Some((entry, raft_id)) =
            own.filter(|o| !self.wanted.contains_key(&group) && is_new(o))
        {
            let first = first_batch(shared, &catalogue, entry, raft_id);
            if !entry.founders.contains(&raft_id) && !entry.moves(raft_id) {
                let empty = "its replica on this node is empty, and waits for a snapshot";
                shared.hub.census.report(group, Level::AtRisk, empty.to_owned());
            }
            let id = ReplicaId { group, raft_id };
            self.spawn(Life::new(place.clone(), id, About::of(entry), version, first));
        }

        if let Some((raft_id, wanted)) = self.wanted.get(&group) {
            match own.filter(|(entry, id)| id == raft_id && !entry.is_deleting) {
                // A group that is as it was founded needs no placement.
                Some((entry, _)) if entry.is_as_founded() && *wanted.borrow() == Wanted::RUN => {}
                Some((entry, own)) => {
                    let new = Wanted::of(&catalogue, entry, own);
                    wanted.send_if_modified(|old| std::mem::replace(old, new.clone()) != new);
                }
                // The catalogue lists no replica on this node, or another one, or deletes the
                // group.
                None => _ = wanted.send_replace(Wanted::Drop { catalogue: version }),
            }
        }

        let is_deleted = entry.is_none_or(|entry| entry.is_deleting);
        drop(catalogue);
        if let Some(hosted) = shared.hub.hosted(group) {
            shared.date_feed(group, &hosted.replica.feed);
        }
        if is_deleted {
            lock(&shared.routes).remove(&group);
            shared.settle(group);
        }
    }

    fn spawn(&mut self, life: Life) {
        let ReplicaId { group, raft_id } = life.id;
        let (wanted, orders) = watch::channel(Wanted::RUN);
        self.wanted.insert(group, (raft_id, wanted));
        self.tasks.spawn(life.run(orders).map(move |()| group).boxed());
    }
}

/// The state with which a replica begins. Only a founder has a state. The founder of a group from a
/// backup gets its state later (`life::founder`).
fn first_batch(
    shared: &GroupsState,
    catalogue: &Catalogue,
    entry: &Entry,
    own: RaftId,
) -> LogBatch {
    let is_founder = entry.founders.contains(&own) && !entry.is_deleting && entry.source.is_empty();
    let Some((cluster_id, _)) = shared.hub.host.view().cluster().filter(|_| is_founder) else {
        return LogBatch::default();
    };

    let mut voters = entry.founders.clone();
    voters.sort_unstable();
    let mut batch = bootstrap_batch(&Membership {
        cluster_id,
        index: BOOTSTRAP.index,
        members: catalogue.members(&voters),
        next_raft_id: voters.last().map_or(0, |last| last + 1),
        conf_state: ConfState { voters, ..ConfState::default() },
        protocol: entry.protocol,
    });
    if let Some(hard_state) = &mut batch.hard_state {
        hard_state.term = hard_state.term.max(entry.term);
    }
    batch
}
