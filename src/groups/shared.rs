//! What the handles of groups share with the tasks that start and drop their replicas.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, OnceLock};

use tokio::sync::oneshot;

use super::catalogue::LocalCatalogue;
use super::drafts::Drafts;
use super::factory::Opener;
use super::names;
use super::route::Route;
use crate::config::{Checks, Config};
use crate::driver::multi::Hub;
use crate::lock::lock;
use crate::log::shared::GroupId;
use crate::mailbox::Mailbox;
use crate::multi::catalogue::records::Entry;
use crate::multi::node_of;
use crate::types::RaftId;
use crate::vfs::Vfs;

/// What the program decides before the start.
pub(super) struct Settings {
    pub(super) kinds: BTreeMap<String, Arc<dyn Opener>>,
    pub(super) replicas: u32,
    pub(super) max_replicas: u64,
    pub(super) checks: Checks,
    pub(super) vfs: Arc<dyn Vfs>,
}

impl Settings {
    pub(super) fn new(vfs: Arc<dyn Vfs>) -> Self {
        let (kinds, checks) = Default::default();
        Self { kinds, replicas: 3, max_replicas: 20_000, checks, vfs }
    }
}

/// The callers that wait until a replica has started here.
#[derive(Default)]
struct Arrivals {
    waiting: BTreeMap<GroupId, Vec<oneshot::Sender<()>>>,
    /// The groups whose replica here has failed, and does not run before the next start.
    failed: BTreeSet<GroupId>,
}

pub(super) struct Shared {
    pub(super) hub: Arc<Hub>,
    /// The handle of group 0.
    pub(super) root: Mailbox,
    pub(super) catalogue: Arc<LocalCatalogue>,
    /// The settings of each further group.
    pub(super) config: Config,
    /// None until the node starts.
    pub(super) settings: OnceLock<Settings>,
    /// A random number for this run.
    pub(super) token: u64,
    /// For each group that was called without a replica here.
    pub(super) routes: Mutex<BTreeMap<GroupId, Arc<Route>>>,
    pub(super) drafts: Drafts,
    /// The kinds that the program has divided into shards, and into how many.
    pub(super) shard_counts: Mutex<BTreeSet<(Arc<str>, u32)>>,
    arrivals: Mutex<Arrivals>,
}

impl Shared {
    pub(super) fn new(
        hub: Arc<Hub>,
        root: Mailbox,
        catalogue: Arc<LocalCatalogue>,
        config: Config,
        token: u64,
    ) -> Self {
        let (data_dir, advertise_addr, peers, tls, bootstrap_expect) = Default::default();
        let of_node = Config { data_dir, advertise_addr, peers, tls, bootstrap_expect, ..config };
        let config = Config { min_members: 0, ..of_node }.effective();
        let (settings, shard_counts, routes, drafts, arrivals) = Default::default();
        Self {
            hub,
            root,
            catalogue,
            config,
            settings,
            token,
            shard_counts,
            routes,
            drafts,
            arrivals,
        }
    }

    /// The raft id of this node in group 0; 0 until it belongs to a cluster.
    pub(super) fn node(&self) -> RaftId {
        self.hub.host.view().cluster().map_or(0, |(_, node)| node)
    }

    /// The replica that this entry lists on this node.
    pub(super) fn own_replica(&self, entry: &Entry) -> Option<RaftId> {
        let node = self.node();
        entry.replicas.iter().copied().find(|replica| node_of(*replica) == node)
    }

    /// The number of its call, if this entry is a draft that this node founds.
    pub(super) fn own_draft(&self, entry: &Entry) -> Option<u64> {
        entry.draft.filter(|_| entry.founders == [self.node()])
    }

    /// Whether the catalogue lists this group, and its deletion has not begun.
    pub(super) fn exists(&self, group: GroupId) -> bool {
        self.catalogue.read().group(group).is_some_and(|entry| !entry.is_deleting)
    }

    /// The name of a group for an operator.
    pub(super) fn name_of(&self, group: GroupId) -> String {
        let name = self.catalogue.read().group(group).map(|e| names::full(&e.kind, &e.name));
        name.unwrap_or_else(|| format!("with id {group}"))
    }

    /// If a replica of this group is about to start here, a receiver that closes when it has, or has
    /// failed to.
    pub(super) fn arrival(&self, group: GroupId) -> Option<oneshot::Receiver<()>> {
        if self.hub.hosted(group).is_some() {
            return None;
        }
        let mut arrivals = lock(&self.arrivals);
        let is_own = |entry: &Entry| !entry.is_deleting && self.own_replica(entry).is_some();
        let is_listed = self.catalogue.read().group(group).is_some_and(is_own);
        if !is_listed || arrivals.failed.contains(&group) || self.hub.hosted(group).is_some() {
            return None;
        }
        let (arrived, arrival) = oneshot::channel();
        let waiting = arrivals.waiting.entry(group).or_default();
        waiting.retain(|caller| !caller.is_closed());
        waiting.push(arrived);
        Some(arrival)
    }

    /// The replica of this group has started, has failed, or is gone.
    pub(super) fn settle(&self, group: GroupId, has_failed: bool) {
        let mut arrivals = lock(&self.arrivals);
        match has_failed {
            true => arrivals.failed.insert(group),
            false => arrivals.failed.remove(&group),
        };
        arrivals.waiting.remove(&group);
    }
}
