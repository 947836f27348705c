//! Makes two promises in the health of a node hold for its groups too (R62): that the node is
//! ready, and how many nodes may fail without the loss of a quorum. No group is woken for this.
//!
//! `report` calls both `watch` methods periodically. `CatchUp` concerns the readiness. `Spare`
//! concerns the *spare voters*, which is the number of nodes that may fail. It computes them from a
//! *survey*, which asks all nodes about their replicas.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::time::Instant;

use crate::base::lock::lock;
use crate::consensus::multi_raft::pulses::Readiness;
use crate::groups::recent::Surveyed;
use crate::groups::shared::GroupsState;
use crate::groups::survey;
use crate::status::StoreState;
use crate::storage::log::shared::GroupId;
use crate::types::RaftId;

/// A node is ready although some replicas are behind, if none has caught up for this many election
/// timeouts. Their groups may be down.
const WAITING_TIMEOUTS: u32 = 10;
/// The same while one of them receives or restores a snapshot, or replays its log.
const WORKING_TIMEOUTS: u32 = 600;
/// While a node has unhealthy groups, the survey is repeated after this many election timeouts.
const SURVEY_TIMEOUTS: u32 = 3;

/// Keeps a node unready until the replicas with which it has started have caught up, so that a
/// rollout which waits for readiness does not stop the next node too early.
pub(super) struct CatchUp {
    /// The groups that have not caught up since the start. None until the node has loaded its
    /// replicas.
    behind: Option<Vec<GroupId>>,
    /// When a group has most recently caught up, or else when the loading has ended.
    progressed: Instant,
}

impl CatchUp {
    pub(super) fn begin(shared: &GroupsState) -> Self {
        shared.root.replica.set_groups_behind(true);
        Self { behind: None, progressed: Instant::now() }
    }

    pub(super) fn watch(&mut self, shared: &GroupsState) {
        let hub = &shared.hub;
        if hub.host.is_loading.load(Relaxed) {
            self.progressed = Instant::now();
            return;
        }

        let behind = self.behind.get_or_insert_with(|| hub.census.troubled());
        let before = behind.len();
        behind.retain(|group| hub.census.is_behind(*group));
        if behind.len() < before {
            self.progressed = Instant::now();
        }

        let is_working = behind.iter().filter_map(|group| hub.hosted(*group)).any(|hosted| {
            let status = hosted.replica.status.borrow();
            let is_busy = matches!(status.store, StoreState::Restoring | StoreState::Replaying);
            is_busy || status.receives_percent.is_some()
        });
        let timeouts = if is_working { WORKING_TIMEOUTS } else { WAITING_TIMEOUTS };
        if self.progressed.elapsed() >= shared.config.election_timeout() * timeouts {
            behind.clear();
        }
        shared.root.replica.set_groups_behind(!behind.is_empty());
    }
}

/// On the leader of the catalogue, limits the spare voters to what the weakest group tolerates.
#[derive(Default)]
pub(super) struct Spare {
    /// None until this leader has a survey.
    surveyed: Option<Arc<Surveyed>>,
    /// The nodes that are heard.
    heard: BTreeMap<RaftId, Readiness>,
    /// When the limit was computed, and for which version of the catalogue.
    computed: Option<(Instant, u64)>,
}

impl Spare {
    pub(super) fn watch(&mut self, shared: &GroupsState) {
        let root = &shared.root.replica;
        if !root.leads() {
            *self = Self::default();
            // A new leader promises nothing before its first survey.
            return root.set_groups_spare(Some(0));
        }

        let readiness = |node| Some((node, shared.hub.readiness(node)?));
        let heard = shared.catalogue.read().nodes().filter_map(|n| readiness(n.raft_id)).collect();
        let previously_heard = std::mem::replace(&mut self.heard, heard);
        let mut has_news = previously_heard != self.heard;
        if let Some(new) = shared.surveyed.get(self.max_age(shared)) {
            let previous = self.surveyed.replace(new.clone());
            has_news |= previous.is_none_or(|old| !Arc::ptr_eq(&old, &new));
        }

        // `limit_spare` visits every group, and the catalogue changes all the time while groups are
        // created. So a new version counts only once in each election timeout.
        let version = shared.catalogue.read().version();
        let is_outdated = self.computed.is_none_or(|(at, known)| {
            known != version && at.elapsed() >= shared.config.election_timeout()
        });
        if let Some(surveyed) = self.surveyed.as_ref().filter(|_| has_news || is_outdated) {
            self.computed = Some((Instant::now(), version));
            survey::limit_spare(shared, surveyed);
        }
    }

    /// How old a survey may be before a new one is taken. A survey that has found nothing stays
    /// valid until a node comes, goes or reports a problem. So a cluster at rest sends none.
    fn max_age(&self, shared: &GroupsState) -> Duration {
        let timeout = shared.config.election_timeout();
        let known = lock(&shared.root.replica.replicas);
        // A group does not notice a broken link between its followers.
        let is_unwell = known.has_unwell_groups || !known.unproven_links.is_empty();
        match self.surveyed.as_ref().filter(|last| last.nodes.iter().eq(self.heard.keys())) {
            Some(_) if is_unwell => timeout * SURVEY_TIMEOUTS,
            Some(last) if last.is_flawless() => Duration::MAX,
            Some(_) | None => timeout,
        }
    }
}
