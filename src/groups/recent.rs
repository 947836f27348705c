//! Keeps the result of the last survey for the event loop, which cannot wait for a new one.
//!
//! A *survey* asks all nodes about their replicas (`survey`). A *flaw* makes a replica unsound: it
//! has failed, is not ready, or differs (R49). A *lapse* is any other reason why a replica may not
//! help a quorum, such as being behind (R62).
//!
//! `operations` and `reconcile::promises` read the result from `Recent`. If it is too old, a task in
//! `steering` takes a new survey.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

use super::names;
use crate::base::lock::lock;
use crate::consensus::multi_raft::catalogue::Catalogue;
use crate::consensus::multi_raft::node_of;
use crate::consensus::multi_raft::planner::Flaws;
use crate::status::quorum::Link;
use crate::storage::log::shared::GroupId;
use crate::types::{Incarnation, RaftId};

/// The first request of a directory is forgotten after this many lifetimes of a survey. That leaves
/// ample time for a survey, and a later request only waits for a new one.
const JOINER_LIFETIMES: u32 = 20;

/// What the nodes have reported about their replicas.
#[derive(Debug, Default)]
pub(super) struct Surveyed {
    /// The nodes that have answered, and know their replicas.
    pub(super) nodes: BTreeSet<RaftId>,
    pub(super) flaws: Flaws,
    pub(super) lapses: Lapses,
}

/// What else keeps replicas from forming a quorum (R62). A replica is named by group and node.
#[derive(Debug, Default)]
pub(super) struct Lapses {
    /// The replicas that have not caught up.
    pub(super) behind: BTreeSet<(GroupId, RaftId)>,
    /// The replicas that run, but whose Store hangs.
    pub(super) hanging: BTreeSet<(GroupId, RaftId)>,
    /// The replicas that have failed, hang or do not open.
    pub(super) stuck: BTreeSet<(GroupId, RaftId)>,
    /// The groups that take no writes because the entries of their leader get lost, with its node.
    pub(super) blocked: BTreeSet<(GroupId, RaftId)>,
    /// The nodes that any node hears.
    pub(super) running: BTreeSet<RaftId>,
    /// Pairs of nodes that have both answered, and of which the first does not hear the second.
    pub(super) broken: Vec<Link>,
}

impl Surveyed {
    pub(super) fn is_flawless(&self) -> bool {
        self.flaws.is_empty() && self.lapses.behind.is_empty() && self.lapses.broken.is_empty()
    }

    pub(super) fn is_sound(&self, group: GroupId, replica: RaftId) -> bool {
        self.nodes.contains(&node_of(replica)) && self.flaws.is_sound(group, replica)
    }

    /// The name of a group whose voter on this node may have the only right state (R49).
    pub(super) fn irreplaceable_on(&self, catalogue: &Catalogue, node: RaftId) -> Option<String> {
        let Flaws { differing, disputed, .. } = &self.flaws;

        differing.iter().map(|(group, _)| group).chain(disputed).find_map(|group| {
            let entry = catalogue.group(*group).filter(|entry| entry.is_visible())?;
            let own = entry.replica_on(node).filter(|own| !entry.awaits(*own))?;
            self.flaws.is_irreplaceable(*group, own).then(|| names::full(&entry.kind, &entry.name))
        })
    }
}

/// A survey that is taken on demand.
#[derive(Debug, Default)]
pub(super) struct Recent {
    last: Mutex<Option<Taken>>,
    wanted: Notify,
    /// When each empty directory first asked to replace that of a member.
    joiners: Mutex<BTreeMap<Incarnation, Instant>>,
}

#[derive(Clone, Debug)]
struct Taken {
    began: Instant,
    ended: Instant,
    surveyed: Arc<Surveyed>,
}

impl Recent {
    /// The last survey, if it is younger than `age`. Otherwise asks for a new one.
    pub(super) fn get(&self, age: Duration) -> Option<Arc<Surveyed>> {
        self.last_if(|taken| taken.ended.elapsed() <= age)
    }

    /// As [`Recent::get`], but the survey must also have begun after this directory first asked to
    /// join. A repeated request keeps that time, because a slow survey can outlast each request.
    pub(super) fn for_joiner(
        &self,
        directory: Incarnation,
        age: Duration,
    ) -> Option<Arc<Surveyed>> {
        let mut joiners = lock(&self.joiners);
        joiners.retain(|_, at| at.elapsed() <= age * JOINER_LIFETIMES);
        let first_asked = *joiners.entry(directory).or_insert_with(Instant::now);
        drop(joiners);

        self.last_if(|taken| taken.began >= first_asked && taken.ended.elapsed() <= age)
    }

    fn last_if(&self, is_recent: impl FnOnce(&Taken) -> bool) -> Option<Arc<Surveyed>> {
        let last = lock(&self.last).clone().filter(is_recent);
        if last.is_none() {
            self.wanted.notify_one();
        }
        last.map(|taken| taken.surveyed)
    }

    /// Returns when a reader has asked for a survey.
    pub(super) async fn wanted(&self) {
        self.wanted.notified().await;
    }

    /// Awaits a survey that has not begun yet, and keeps its result.
    pub(super) async fn renew(&self, survey: impl Future<Output = Surveyed>) -> Arc<Surveyed> {
        let began = Instant::now();
        let surveyed = Arc::new(survey.await);
        *lock(&self.last) =
            Some(Taken { began, ended: Instant::now(), surveyed: surveyed.clone() });
        surveyed
    }
}
