//! Builds and publishes the `Status` of a node.

use raft_rs::ProgressState;

use crate::base::zoo::{self, Bug};
use crate::consensus::node::core::Core;
use crate::consensus::node::effect::Effect;
use crate::consensus::node::{Node, versions};
use crate::status::alarm::Alarm;
use crate::status::comparison::Replicas;
use crate::status::fitness::{Unfit, unfit};
use crate::status::{
    Audience, Condition, Level, MemberStatus, Replication, Role, Status, VotingRole,
};
use crate::types::{Index, Member, MemberRole, Membership, RaftId};

/// What this node has last reported about itself.
#[derive(Debug, Default)]
pub(in crate::consensus::node) struct Published {
    condition: Condition,
    replicas: Replicas,
    /// Commit index, last index, applied index and rejected messages at the last tick.
    counters: (Index, Index, Index, u64),
    /// The health level in this leader's heartbeats, and the tick at which it was computed.
    health: Option<(u64, Level)>,
    /// Describes the torn end of the log that was dropped at startup, if any.
    dropped_tail: String,
}

impl Published {
    pub(in crate::consensus::node) fn new(dropped_tail: String) -> Self {
        Self { dropped_tail, ..Self::default() }
    }

    /// Marks the status as changed if a counter has moved. An idle node does so once per election
    /// timeout, to refresh the time since the last contact with each member.
    pub(in crate::consensus::node) fn tick(&mut self, core: &mut Core, refused: u64) {
        let counters = (core.commit(), core.last_index(), core.store.applied, refused);
        let moved = std::mem::replace(&mut self.counters, counters) != counters;
        // Thousands of busy groups cannot each build a status on every tick.
        let is_due = moved && !core.hosting.is_hosted();
        core.status_changed |= is_due || core.tick.is_multiple_of(core.limits.election_tick);
    }

    pub(in crate::consensus::node) fn on_leader_change(&mut self) {
        self.health = None;
    }
}

impl Node {
    /// Has this node watch the links between its followers while it leads (R62).
    pub(crate) fn with_link_probes(mut self) -> Self {
        self.leadership.bridge.mesh = Some(Box::default());
        self
    }

    /// Publishes the status if it differs from the last one. One of many replicas does not keep the
    /// last one, and always publishes.
    pub(in crate::consensus::node) fn publish(&mut self) {
        self.core.status_changed = false;

        let replicas = self.replicas();
        // The health text depends on the replicas, too.
        let has_news = replicas != self.published.replicas;
        if has_news {
            self.published.replicas.clone_from(&replicas);
            self.core.out.push(Effect::PublishReplicas(Box::new(replicas)));
        }

        let mut now = self.condition();
        let status = &mut now.facts;
        let last = &self.published.condition.facts;
        if zoo::has(Bug::StaleHint) && last.leader_id != 0 {
            status.leader_id = last.leader_id;
            status.leader_addr = last.leader_addr.clone();
        }
        if zoo::has(Bug::RoleUntold) && status.role == Role::Leader {
            status.role = last.role;
        }

        if self.core.hosting.is_hosted() {
            self.core.out.push(Effect::Publish(Box::new(now)));
        } else if has_news || now != self.published.condition {
            self.published.condition.clone_from(&now);
            self.core.out.push(Effect::Publish(Box::new(now)));
        }
    }

    #[cfg(feature = "groups")]
    pub(crate) fn commit_index(&self) -> Index {
        self.core.commit()
    }

    pub(in crate::consensus::node) fn replicas(&self) -> Replicas {
        let core = &self.core;
        let compared = self.comparer.replicas(core);
        let mut reports = core.peers.iter().filter_map(|(_, peer)| peer.report.as_ref());
        let mesh = self.leadership.bridge.mesh.as_ref();
        Replicas {
            uncompared: self.comparer.why_uncompared(core, &compared),
            is_only_in_replay: core.differs_only_in_replay(),
            restored_at: core.sessions.current.restored_at,
            unproven_links: mesh.map(|mesh| mesh.unproven(core)).unwrap_or_default(),
            is_catching_up: !(self.vitals.has_caught_up
                || core.is_leader()
                || core.hosting.is_hosted()),
            has_unwell_groups: self.vitals.links.has_unwell_groups
                || reports.any(|received| received.report.has_unwell_groups),
            ..compared
        }
    }

    fn link_alarms(&self) -> Vec<Alarm> {
        self.leadership.bridge.mesh.as_ref().map(|mesh| mesh.alarms(&self.core)).unwrap_or_default()
    }

    pub(in crate::consensus::node) fn condition(&self) -> Condition {
        let alarms = [self.vitals.alarms(&self.core), self.comparer.alarms(&self.core)];
        let mut alarms = alarms.concat();
        alarms.extend(self.core.snapshot_alarms());
        alarms.extend(self.link_alarms());
        alarms.extend(self.scrub.alarm(&self.core));
        alarms.extend(self.timers.alarm());
        alarms.extend(self.proposals.overload_alarm(&self.core));
        Condition { facts: self.facts(), alarms }
    }

    #[cfg(any(test, feature = "testing"))]
    pub(crate) fn status(&self) -> Status {
        self.condition().into_status()
    }

    /// The health level of the cluster, for this leader's heartbeats. Cached for one tick.
    pub(in crate::consensus::node) fn cluster_health(&mut self) -> Level {
        let tick = self.core.tick;
        let cached = self.published.health.filter(|(at, _)| *at == tick).map(|(_, level)| level);
        let alarms = || {
            let mut alarms = [self.vitals.alarms(&self.core), self.link_alarms()].concat();
            alarms.extend(self.timers.alarm());
            alarms.extend(self.proposals.overload_alarm(&self.core));
            alarms
        };

        let compute = || self.facts().health_for(Audience::Program, &alarms()).level;
        let level = cached.unwrap_or_else(compute);
        self.published.health = Some((tick, level));
        level
    }

    /// The status without the health text. The driver fills in the fields that are not set here.
    fn facts(&self) -> Status {
        let core = &self.core;
        // A leader reports its role only once its term is durable (H6).
        let hides_role = core.is_leader() && !core.is_durable_leader();
        let leader = core.leader().filter(|_| !hides_role);
        let (store, store_ticks) = self.apply_progress.state(core);
        let members =
            |m: &Membership| m.members.iter().map(|one| core.member_status(m, one)).collect();

        Status {
            id: core.identity.node_id,
            cluster_id: core.identity.cluster.map(|(c, _)| c.to_string()).unwrap_or_default(),
            role: if hides_role { Role::Candidate } else { core.role() },
            leader_id: leader.as_ref().map_or(0, |l| l.id),
            leader_addr: leader.map(|l| l.addr).unwrap_or_default(),
            up_ms: core.limits.millis(core.tick),
            leader_ms: core.limits.millis(core.leader_ticks()),
            term: core.term(),
            commit: core.commit(),
            applied: core.store.applied,
            store,
            store_ms: core.limits.millis(store_ticks),
            last_index: core.last_index(),
            snapshot: self.snapshots.newest(),
            receives_percent: self.snapshots.received_percent(),
            leader_says: self.vitals.leader_health(core).filter(|_| !core.hosting.is_hosted()),
            protocol: core.protocol(),
            program_version: core.sessions.current.program(),
            max_program_version: core.config.max_program_version,
            uses_keys: core.sessions.current.is_keyed(),
            departed: departed(core),
            members: core.membership.as_ref().map_or_else(Vec::new, members),
            refused_messages: self.inbound.refused,
            dropped_tail: self.published.dropped_tail.clone(),
            disk_stalled: core.is_disk_stalled(),
            disk_free: core.disk.free(),
            disk_short: core.disk.space.is_low(),
            disk_lacks: core.disk.refused_size,
            snapshot_failure: self.snapshots.failure().to_owned(),
            awaits_members: core.awaits_members().unwrap_or(0),
            ..Status::default()
        }
    }
}

impl Core {
    /// On a leader, why a quorum must not rely on a member (R62). None if it is fit.
    pub(in crate::consensus::node) fn why_unfit(
        &self,
        m: &Membership,
        member: &Member,
    ) -> Option<Unfit> {
        let own = Status {
            id: self.identity.node_id,
            disk_stalled: self.is_disk_stalled(),
            disk_short: self.disk.space.is_low(),
            ..Status::default()
        };
        let differs = self.is_in_minority(member.raft_id) || self.is_held(member.raft_id);
        unfit(&own, &self.member_status(m, member), differs)
    }

    /// On a leader, whether a peer has reported that its disk is nearly full.
    pub(in crate::consensus::node) fn has_short_disk(&self, id: RaftId) -> bool {
        // Group 0 reports the disks. A leader that sleeps would not notice a recovery.
        self.peers[id].disk_low && !(self.hosting.is_hosted() && self.keeps_up(id))
    }

    fn member_status(&self, m: &Membership, member: &Member) -> MemberStatus {
        let core = self;
        let id = member.raft_id;
        let leads = core.is_leader();
        let peer = &core.peers[id];
        let progress = core.progress(id).filter(|_| leads);
        let replication = progress.map(|p| match p.state {
            ProgressState::Probe => Replication::Probe,
            ProgressState::Replicate => Replication::Replicate,
            ProgressState::Snapshot => Replication::Snapshot,
        });

        // A new leader does not know the log of a silent member, only that it lacks the entries
        // since the election.
        let is_known = |matched: &_| *matched > 0 || core.is_active(id) || !member.has_joined();
        let matched = progress.map(|p| p.matched).filter(is_known);
        let held = match matched {
            None => core.election.inherited,
            // A member that has acknowledged nothing lags from the start of the log, not from 0: in
            // a cluster that was restored from a backup, the log starts at a very high index.
            Some(0) => core.compacted(),
            Some(matched) => matched,
        };

        let is_own = id == core.raft_id();
        let acknowledges = core.keeps_up(id);
        let sent = peer.transfer.and_then(|transfer| transfer.percent);
        let versions = versions::of(core, id);

        MemberStatus {
            id: member.node_id,
            addr: member.addr.clone(),
            incarnation: if member.has_joined() {
                member.incarnation.to_string()
            } else {
                String::new()
            },
            role: voting_role(m, id),
            voter: m.role(id) == Some(MemberRole::Voter),
            matched,
            lag: progress.map(|_| core.last_index().saturating_sub(held)),
            applied: core.applied_by(id),
            store_lags: leads && if is_own { core.store.lags } else { core.store_lags(id) },
            disk_short: leads && core.has_short_disk(id),
            is_stopping: leads && if is_own { core.is_about_to_stop } else { peer.is_stopping },
            replication,
            snapshot_percent: sent.filter(|_| replication == Some(Replication::Snapshot)),
            last_contact_ms: core.last_contact(id).map(|ticks| core.limits.millis(ticks)),
            reachable: core.is_reachable(id),
            // A member has an election timeout to acknowledge entries of a new leader.
            acknowledges: (leads && (acknowledges || !core.is_new_leader()))
                .then_some(acknowledges),
            protocol: versions.map(|v| v.protocol),
            program_version: versions.map(|v| v.program),
            ..MemberStatus::default()
        }
    }
}

/// How many members have left. Raft ids count from 1, and every data directory gets a new one. The
/// catalogue chooses the raft ids of a hosted group, so the result is 0 there.
fn departed(core: &Core) -> u64 {
    let counted = core.membership.as_ref().filter(|_| !core.hosting.is_hosted());
    counted.map_or(0, |m| m.next_raft_id.saturating_sub(1 + m.members.len() as u64))
}

fn voting_role(m: &Membership, id: RaftId) -> VotingRole {
    let c = &m.conf_state;
    match (c.voters.contains(&id), c.voters_outgoing.contains(&id)) {
        (true, false) if m.is_joint() => VotingRole::Incoming,
        (true, _) => VotingRole::Voter,
        (false, true) => VotingRole::Outgoing,
        (false, false) => VotingRole::Learner,
    }
}
