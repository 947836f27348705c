//! The last survey of the replicas, for the event loop, which cannot wait for one.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

use super::names;
use crate::base::lock::lock;
use crate::consensus::multi_raft::catalogue::Catalogue;
use crate::consensus::multi_raft::node_of;
use crate::consensus::multi_raft::planner::Flaws;
use crate::storage::log::shared::GroupId;
use crate::types::RaftId;

/// What the nodes have reported about their replicas.
#[derive(Debug, Default)]
pub(super) struct Surveyed {
    /// The nodes that have answered, and know their replicas.
    pub(super) nodes: BTreeSet<RaftId>,
    pub(super) flaws: Flaws,
}

impl Surveyed {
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
    last: Mutex<Option<(Instant, Arc<Surveyed>)>>,
    wanted: Notify,
}

impl Recent {
    /// The last survey, if it is younger than `age`. Otherwise asks for a new one.
    pub(super) fn get(&self, age: Duration) -> Option<Arc<Surveyed>> {
        let last = lock(&self.last).clone().filter(|(at, _)| at.elapsed() <= age);
        if last.is_none() {
            self.wanted.notify_one();
        }
        last.map(|(_, surveyed)| surveyed)
    }

    /// As [`Recent::get`], but returns an older survey until the new one is there.
    pub(super) fn latest(&self, age: Duration) -> Option<Arc<Surveyed>> {
        self.get(age).or_else(|| Some(lock(&self.last).clone()?.1))
    }

    /// Returns when [`Recent::get`] has asked for a survey.
    pub(super) async fn wanted(&self) {
        self.wanted.notified().await;
    }

    pub(super) fn set(&self, surveyed: Surveyed) {
        *lock(&self.last) = Some((Instant::now(), Arc::new(surveyed)));
    }
}
