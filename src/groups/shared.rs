//! What the handles of groups share with the tasks that start and drop their replicas.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use tokio::sync::oneshot;

use super::catalogue::LocalCatalogue;
use super::conditions::Conditions;
use super::drafts::Drafts;
use super::factory::Opener;
use super::lookup::Notices;
use super::names;
use super::recent::Recent;
use super::route::Route;
use super::staged::Restores;
use crate::admin::remote::transfer::Transfers;
use crate::base::lock::lock;
use crate::config::{Checks, Config};
use crate::consensus::multi_raft::catalogue::records::Entry;
use crate::error::{Error, Result};
use crate::mailbox::Mailbox;
use crate::runtime::driver::metrics::groups::Tally;
use crate::runtime::driver::multi_raft_io::Hub;
use crate::storage::log::shared::{GroupId, ReplicaId};
use crate::storage::vfs::Vfs;
use crate::types::{Index, RaftId};

/// The most backups that raftctl moves at a time.
const MAX_TRANSFERS: usize = 64;

/// What the program decides before the start.
pub(super) struct Settings {
    pub(super) kinds: BTreeMap<String, Arc<dyn Opener>>,
    pub(super) replicas: u32,
    pub(super) max_replicas: u64,
    pub(super) zone: String,
    pub(super) repair_after: Duration,
    pub(super) erase_within: Duration,
    pub(super) checks: Checks,
    pub(super) vfs: Arc<dyn Vfs>,
}

impl Settings {
    pub(super) fn new(vfs: Arc<dyn Vfs>) -> Self {
        Self {
            kinds: BTreeMap::new(),
            replicas: 3,
            max_replicas: 20_000,
            zone: String::new(),
            repair_after: Duration::from_secs(300),
            erase_within: Duration::from_secs(600),
            checks: Checks::default(),
            vfs,
        }
    }
}

/// The replicas on this node that do not run: the callers that wait for a start, and the failures.
#[derive(Default)]
struct Arrivals {
    waiting: BTreeMap<GroupId, Vec<oneshot::Sender<()>>>,
    /// The replicas here that have failed. Each starts again when it is sent the entries to skip.
    failed: BTreeMap<GroupId, (RaftId, oneshot::Sender<Vec<Index>>)>,
}

/// The state of a node with many groups. Every handle and every background task holds it.
pub(super) struct GroupsState {
    /// The way to the event loop, the shared log and the other nodes.
    pub(super) hub: Arc<Hub>,
    /// The handle of group 0.
    pub(super) root: Mailbox,
    pub(super) catalogue: Arc<LocalCatalogue>,
    /// The settings of each hosted group.
    pub(super) config: Arc<Config>,
    /// None until the node starts.
    pub(super) settings: OnceLock<Settings>,
    /// A random number for this run. It is part of the session of routed commands (R23).
    pub(super) token: u64,
    /// The routing state of each group that was called while no replica of it served on this node.
    pub(super) routes: Mutex<BTreeMap<GroupId, Arc<Route>>>,
    /// The backups that wait for the first replica of a new or refilled group.
    pub(super) drafts: Drafts,
    pub(super) restores: Restores,
    /// The kinds that the program has divided into shards, and into how many.
    pub(super) shard_counts: Mutex<BTreeSet<(Arc<str>, u32)>>,
    /// For how long each node has been heard or silent, for the planner.
    pub(super) conditions: Conditions,
    /// What the nodes have last reported about their replicas.
    pub(super) surveyed: Recent,
    /// The backups that raftctl downloads and uploads.
    pub(super) transfers: Transfers,
    /// Held while this node asks all nodes for their programs, and records the answers.
    pub(super) recording: tokio::sync::Mutex<()>,
    /// Held while a group migrates without a call, so that a rollout occupies one Store at a time.
    #[cfg(feature = "sqlite")]
    pub(super) migrating: tokio::sync::Mutex<()>,
    /// The announced deletions, by which a handle judges whether its lookup was stale.
    pub(super) notices: Notices,
    tallies: Mutex<BTreeMap<String, Arc<Tally>>>,
    arrivals: Mutex<Arrivals>,
}

impl GroupsState {
    pub(super) fn new(
        hub: Arc<Hub>,
        root: Mailbox,
        catalogue: Arc<LocalCatalogue>,
        config: Config,
        token: u64,
    ) -> Self {
        // The settings that concern the node as a whole are reset for the hosted groups.
        let config = Config {
            data_dir: Default::default(),
            advertise_addr: Default::default(),
            peers: Default::default(),
            tls: Default::default(),
            bootstrap_expect: Default::default(),
            min_members: 0,
            ..config
        };
        let config = Arc::new(config.effective());

        Self {
            hub,
            root,
            catalogue,
            config,
            settings: OnceLock::new(),
            token,
            shard_counts: Mutex::default(),
            routes: Mutex::default(),
            drafts: Drafts::default(),
            restores: Restores::default(),
            conditions: Conditions::default(),
            surveyed: Recent::default(),
            transfers: Transfers::new(MAX_TRANSFERS),
            recording: tokio::sync::Mutex::default(),
            #[cfg(feature = "sqlite")]
            migrating: tokio::sync::Mutex::default(),
            notices: Notices::default(),
            tallies: Mutex::default(),
            arrivals: Mutex::default(),
        }
    }

    /// The raft id of this node in group 0; 0 until it belongs to a cluster.
    pub(super) fn node(&self) -> RaftId {
        self.hub.host.view().cluster().map_or(0, |(_, node)| node)
    }

    /// The replica that this entry lists on this node.
    pub(super) fn own_replica(&self, entry: &Entry) -> Option<RaftId> {
        entry.replica_on(self.node())
    }

    /// A kind that the program has registered.
    pub(super) fn kind(&self, kind: &str) -> Result<&dyn Opener> {
        let kinds = &self.settings.get().ok_or(Error::ShuttingDown)?.kinds;
        kinds.get(kind).map(|opener| &**opener).ok_or_else(|| {
            let shown: String = kind.chars().take(64).collect();
            let known: Vec<_> = kinds.keys().collect();
            Error::Invalid(format!("this program has no kind {shown:?}, only {known:?}"))
        })
    }

    /// The kinds whose shared database has failed, each with the cause. Their sleeping replicas do
    /// not notice that.
    pub(super) fn failed_kinds(&self) -> impl Iterator<Item = (&str, String)> {
        let kinds = self.settings.get().into_iter().flat_map(|settings| &settings.kinds);
        kinds.filter_map(|(kind, opener)| {
            Some((kind.as_str(), format!("all groups of the kind {kind:?}: {}", opener.failure()?)))
        })
    }

    /// The metrics and counts of a kind. The node must know its id.
    pub(super) fn tally(&self, kind: &str) -> Arc<Tally> {
        let metrics = || self.root.replica.metrics().of_kind(kind);
        let new = || Arc::new(Tally { metrics: metrics(), counts: Arc::default() });
        lock(&self.tallies).entry(kind.to_owned()).or_insert_with(new).clone()
    }

    /// How many groups this node leads.
    pub(super) fn leaders(&self) -> u64 {
        lock(&self.tallies).values().map(|tally| tally.counts.leaders.load(Relaxed)).sum()
    }

    /// If this entry is a draft that this node founds, returns the number of the call that fills
    /// it.
    pub(super) fn own_draft(&self, entry: &Entry) -> Option<u64> {
        entry.draft.filter(|_| entry.founders == [self.node()])
    }

    /// Whether the catalogue lists this group, and its deletion has not begun.
    pub(super) fn exists(&self, group: GroupId) -> bool {
        self.catalogue.read().group(group).is_some_and(|entry| !entry.is_deleting)
    }

    /// Handles the notice that this group is about to be deleted. If the group still exists, the
    /// handles that have looked it up so far were not stale, and must end with the group (R50).
    pub(super) async fn confirm_lookups(&self, group: GroupId) -> Result<()> {
        let notice = self.notices.receive();
        self.root.read_index().await?;
        if self.exists(group) {
            self.notices.confirm(group, notice);
        }
        Ok(())
    }

    /// The name of a group for an operator.
    pub(super) fn name_of(&self, group: GroupId) -> String {
        let name = self.catalogue.read().group(group).map(|e| names::full(&e.kind, &e.name));
        name.unwrap_or_else(|| format!("with id {group}"))
    }

    /// If a replica of this group is about to start on this node, returns a receiver that closes
    /// when the replica has started or failed.
    pub(super) fn arrival(&self, group: GroupId) -> Option<oneshot::Receiver<()>> {
        if self.hub.hosted(group).is_some() {
            return None;
        }

        let mut arrivals = lock(&self.arrivals);
        let is_own = |entry: &Entry| !entry.is_deleting && self.own_replica(entry).is_some();
        let is_listed = self.catalogue.read().group(group).is_some_and(is_own);
        // `hosted` is checked again under the lock. The replica may have started since the first
        // check, and then no later `settle` would release this caller.
        if !is_listed || arrivals.failed.contains_key(&group) || self.hub.hosted(group).is_some() {
            return None;
        }

        let (arrived, arrival) = oneshot::channel();
        let waiting = arrivals.waiting.entry(group).or_default();
        waiting.retain(|caller| !caller.is_closed());
        waiting.push(arrived);
        Some(arrival)
    }

    /// Releases the callers that wait for the replica of this group, which has started or is gone.
    pub(super) fn settle(&self, group: GroupId) {
        let mut arrivals = lock(&self.arrivals);
        arrivals.failed.remove(&group);
        arrivals.waiting.remove(&group);
    }

    /// Records that this replica has failed. The receiver gets the entries to skip when
    /// [`GroupsState::retry`] is called.
    pub(super) fn give_up(
        &self,
        ReplicaId { group, raft_id }: ReplicaId,
    ) -> oneshot::Receiver<Vec<Index>> {
        let mut arrivals = lock(&self.arrivals);
        let (retry, retried) = oneshot::channel();
        arrivals.failed.insert(group, (raft_id, retry));
        arrivals.waiting.remove(&group);
        retried
    }

    /// The replica of this group that has failed here.
    pub(super) fn failed(&self, group: GroupId) -> Option<RaftId> {
        lock(&self.arrivals).failed.get(&group).map(|(replica, _)| *replica)
    }

    /// Starts the replica of this group again, if it has failed.
    pub(super) fn retry(&self, group: GroupId, skip: &[Index]) {
        if let Some((_, retry)) = lock(&self.arrivals).failed.remove(&group) {
            // The replica may be being dropped, and no longer listen.
            _ = retry.send(skip.into());
        }
    }
}
