//! Follows the voters of each group, and checks the steps that the library takes by itself.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;

use super::Flawed;
use super::lab::{Taint, Truth};
use crate::base::lock::lock;
use crate::status::comparison::Difference;
use crate::storage::log::shared::GroupId;
use crate::storage::snapshot::dir::SnapshotDir;
use crate::storage::vfs::Vfs;
use crate::types::{Index, NodeId, RaftId};

/// A difference is known once most voters have reported it for this long.
const KNOWN_AFTER: Duration = Duration::from_secs(1);
/// After this much more, its states are compared, and its leader is sound.
const AVOIDED_AFTER: Duration = Duration::from_secs(3);

type Voters = BTreeMap<RaftId, (NodeId, Truth)>;

/// What is known about one group in this round.
#[derive(Debug, Default)]
pub(super) struct Watch {
    pub(super) name: &'static str,
    /// The voters of the newest membership that is not joint, and its index.
    pub(super) voters: Voters,
    index: Index,
    /// The nodes whose replicas were spoiled with a taint.
    tainted: Vec<NodeId>,
    /// Whether a quorum of the voters was right then.
    has_majority: bool,
    /// A snapshot has reached a voter before the difference was known, so the library may find no
    /// majority.
    has_copy: bool,
    /// Since when most voters have reported the whole difference.
    reported: Option<Instant>,
}

impl Watch {
    pub(super) fn new(name: &'static str) -> Self {
        Self { name, ..Self::default() }
    }

    fn is_known(&self) -> bool {
        self.reported.is_some_and(|since| since.elapsed() >= KNOWN_AFTER)
    }

    fn is_settled(&self) -> bool {
        self.reported.is_some_and(|since| since.elapsed() >= AVOIDED_AFTER)
    }

    pub(super) fn avoids_the_wrong(&self) -> bool {
        self.knows_the_right() && self.is_settled()
    }

    fn knows_the_right(&self) -> bool {
        self.has_majority && !self.has_copy
    }
}

fn taints(voters: &Voters) -> Vec<Taint> {
    voters.values().map(|(_, truth)| truth.taint).collect()
}

impl Flawed {
    pub(super) fn difference(&self, group: GroupId, node: NodeId) -> Option<Difference> {
        let hosted = self.world.machines.get(&node)?.process.as_ref()?.hub.hosted(group)?;
        lock(&hosted.replica.replicas).difference.clone()
    }

    /// The voters that know of a difference.
    pub(super) fn knowing(&self) -> Vec<(GroupId, NodeId)> {
        let voters = self.groups.iter().flat_map(|(id, w)| w.voters.values().map(|v| (*id, v.0)));
        voters.filter(|(group, node)| self.difference(*group, *node).is_some()).collect()
    }

    /// The flaws of a round are in place.
    pub(super) fn begin_checks(&mut self) {
        self.observe();
        for watch in self.groups.values_mut() {
            let wrong = watch.voters.values().filter(|(_, truth)| truth.taint != 0);
            watch.tainted = wrong.map(|(node, _)| *node).collect();
            watch.has_majority = 2 * watch.tainted.len() < watch.voters.len();
            (watch.reported, watch.has_copy) = (None, false);
        }
        let wanted = self.groups.keys().filter_map(|group| self.world.entry(*group));
        self.least_wanted = wanted.map(|entry| entry.wanted as usize).min().unwrap_or(0);
        self.is_repairing = false;
    }

    pub(super) fn observe(&mut self) {
        for group in Vec::from_iter(self.groups.keys().copied()) {
            let (index, voters) = self.voters(group);
            let is_changed = !voters.keys().eq(self.groups[&group].voters.keys());
            if !self.is_repairing {
                self.check_majority(group);
                if is_changed {
                    self.world.note("changes of the voters", 0);
                    self.check_step(&self.groups[&group], &voters);
                }
            }
            let is_reported = self.is_reported(group);
            let watch = self.groups.get_mut(&group).expect("invariant: it is listed");
            (watch.index, watch.voters) = (index, voters);
            if !watch.is_known() {
                watch.reported = is_reported.then(|| watch.reported.unwrap_or_else(Instant::now));
            }
        }
        let overwritten = std::mem::take(&mut self.lab.state().overwritten);
        for (group, node, before, taint) in overwritten {
            self.check_overwrite(group, node, &before, taint);
        }
    }

    fn voters(&self, group: GroupId) -> (Index, Voters) {
        let (watch, state) = (&self.groups[&group], self.lab.state());
        let known = self.world.machines.values().filter_map(|machine| machine.members(group));
        let newer = known.map(|(_, m)| m).filter(|m| !m.is_joint() && m.index >= watch.index);
        let (index, nodes): (_, Vec<_>) = match newer.max_by_key(|m| m.index) {
            None => (watch.index, watch.voters.iter().map(|(id, voter)| (*id, voter.0)).collect()),
            Some(m) => {
                let voters = m.members.iter().filter(|v| m.conf_state.voters.contains(&v.raft_id));
                (m.index, voters.map(|voter| (voter.raft_id, voter.node_id)).collect())
            }
        };
        let truth = |node| state.replicas.get(&(group, node)).cloned().unwrap_or_default();
        (index, nodes.into_iter().map(|(id, node)| (id, (node, truth(node)))).collect())
    }

    /// Whether most voters report a difference that names every voter.
    fn is_reported(&self, group: GroupId) -> bool {
        let watch = &self.groups[&group];
        let nodes = || watch.voters.values().map(|(node, _)| *node);
        let is_whole = |d: &Difference| {
            let named = [d.majority.clone(), d.others.concat()].concat();
            nodes().all(|node| named.contains(&node))
        };
        let reports = nodes().filter_map(|node| self.difference(group, node)).filter(is_whole);
        2 * reports.count() > watch.voters.len()
    }

    /// F1 and F2.
    fn check_step(&self, watch: &Watch, new: &Voters) {
        let (name, old) = (watch.name, &watch.voters);
        let fail = |what: &str| panic!("{what} in {name}: {old:?} -> {new:?}{}", self.describe());
        let mut added = new.iter().filter(|(id, _)| !old.contains_key(id));
        if added.any(|(_, (_, truth))| truth.restored.is_none()) {
            fail("F2: a replica votes before it has restored");
        }
        // A snapshot may have changed a voter since the last look. F3 judges that.
        let now = |(id, voter): (&RaftId, _)| (*id, Clone::clone(new.get(id).unwrap_or(voter)));
        let old: Voters = old.iter().map(now).collect();
        if self.is_calm || watch.is_known() {
            let (before, after) = (taints(&old), taints(new));
            if before.iter().any(|taint| !after.contains(taint)) {
                fail("F1: the last copy of a state is gone");
            }
            let wrong = |taints: &[Taint]| taints.iter().filter(|taint| **taint != 0).count();
            if watch.knows_the_right() && wrong(&after) > wrong(&before) {
                fail("F1: a wrong state has spread");
            }
        }
        let sound = |voters: &Voters| voters.values().filter(|(_, t)| t.is_sound()).count();
        if self.is_calm && sound(new) < sound(&old).min(self.least_wanted) {
            fail("F2: too few sound replicas are left");
        }
    }

    /// F3.
    fn check_overwrite(&mut self, group: GroupId, node: NodeId, before: &Truth, taint: Taint) {
        // A new group restores its initial state before it is watched.
        let Some(watch) = self.groups.get_mut(&group) else { return };
        if self.is_repairing || watch.voters.values().all(|(voter, _)| *voter != node) {
            return;
        }
        watch.tainted.retain(|other| *other != node);
        watch.tainted.extend((taint != 0).then_some(node));
        watch.has_copy |= !watch.is_known();
        if !watch.is_known() || before.taint == taint {
            return;
        }
        let (name, dir) = (watch.name, before.dir.with_file_name(""));
        assert!(
            taint == 0 || !watch.knows_the_right(),
            "F3: node {node} has got a wrong state of {name}"
        );
        let files = self.world.machines[&node].disk.list(&dir).unwrap_or_default();
        let is_kept = files.iter().any(|file| SnapshotDir::is_replaced_state(&dir.join(file)));
        let is_last = !taints(&watch.voters).contains(&before.taint);
        assert!(is_kept || !is_last, "F3: node {node} has lost its state of {name}: {files:?}");
        self.world.note("backups before a snapshot", node);
    }

    /// F6: the majority is never a state that a quorum did not have.
    fn check_majority(&self, group: GroupId) {
        let watch = &self.groups[&group];
        let reports = watch.voters.values().filter_map(|(node, _)| self.difference(group, *node));
        // Until the states are compared, replies may hide a second wrong one.
        for difference in
            reports.filter(|d| self.is_calm && watch.is_settled() && !d.majority.is_empty())
        {
            let is_right = watch.tainted.iter().all(|node| !difference.majority.contains(node));
            let has_majority = watch.has_majority || watch.has_copy;
            assert!(has_majority && is_right, "F6: {}: {difference}", watch.name);
        }
    }

    /// F4.
    pub(super) fn check_cancelled(&self) -> Result<(), String> {
        let Some(cluster) = self.world.cluster() else { return Ok(()) };
        let (catalogue, state) = (cluster.catalogue(), self.lab.state());
        for entry in catalogue.moving() {
            let new = entry.moving.as_ref().filter(|m| !m.is_cancelled).map_or(0, |m| m.to);
            let truth = state.replicas.get(&(entry.id, catalogue.node_id_of(new)));
            if new != 0 && truth.is_some_and(|truth| truth.has_failed_to_restore) {
                return Err(format!("F4: the move goes on: {entry:?}"));
            }
        }
        Ok(())
    }

    /// F5: every group with a wrong state reports that; with a node, those with a replica there.
    pub(super) fn check_reported(&self, node: Option<NodeId>) -> Result<(), String> {
        let knowing: BTreeSet<GroupId> = self.knowing().into_iter().map(|(id, _)| id).collect();
        for (group, watch) in self.groups.iter().filter(|(_, watch)| !watch.tainted.is_empty()) {
            let is_due = node.is_none_or(|node| watch.tainted.contains(&node));
            if is_due && !knowing.contains(group) {
                return Err(format!("F5: the difference in {} is not found", watch.name));
            }
        }
        Ok(())
    }

    pub(super) fn describe(&self) -> String {
        let entries = self.groups.keys().filter_map(|group| self.world.entry(*group));
        let entries: String = entries.map(|entry| format!("\n  {entry:?}")).collect();
        let state = self.lab.state();
        let flawed = state.replicas.iter().filter(|(_, truth)| !truth.is_sound());
        let flawed: String = flawed.map(|(key, truth)| format!("\n  {key:?}: {truth:?}")).collect();
        format!("{}{entries}{flawed}", self.world.describe())
    }
}
