//! Builds and publishes the `Status` of a node.

use raft_rs::ProgressState;

use super::Node;
use super::effect::Effect;
use crate::log::Room;
use crate::status::{MemberStatus, Replication, Role, Status, VotingRole};
use crate::types::{Member, MemberRole, Membership, NodeId, RaftId};
use crate::zoo::{self, Bug};

impl Node {
    /// Publishes the status if it differs from the last one.
    pub(super) fn publish(&mut self) {
        self.status_changed = false;
        let mut status = self.status();
        if zoo::has(Bug::StaleHint) && self.published.leader_id != 0 {
            status.leader_id = self.published.leader_id;
            status.leader_addr.clone_from(&self.published.leader_addr);
        }
        if zoo::has(Bug::RoleUntold) && status.role == Role::Leader {
            status.role = self.published.role;
        }
        if status != self.published {
            self.published = status.clone();
            self.out.push(Effect::Publish(Box::new(status)));
        }
    }

    /// Decides on each tick whether to publish a new status. While nothing changes, that is once
    /// per election timeout, for the times of the last contact with each member.
    pub(super) fn notice_progress(&mut self) {
        let log = &self.raw.raft.raft_log;
        let progress = (log.committed, log.last_index(), self.store_applied, self.refused_messages);
        let moved = std::mem::replace(&mut self.progress, progress) != progress;
        self.status_changed |= moved || self.tick.is_multiple_of(self.limits.election_tick);
    }

    /// The present status.
    pub(crate) fn status(&self) -> Status {
        let mut status = self.facts();
        status.set_alarms(&self.alarms());
        status
    }

    /// The same without the words of its health.
    pub(super) fn facts(&self) -> Status {
        let untold = self.is_leader() && !self.leads_openly();
        let leader = self.leader().filter(|_| !untold);
        let (store, store_ticks) = self.store_state();
        Status {
            id: self.identity.node_id,
            cluster_id: self.identity.cluster.map(|(c, _)| c.to_string()).unwrap_or_default(),
            role: if untold { Role::Candidate } else { self.role() },
            leader_id: leader.as_ref().map_or(0, |l| l.id),
            leader_addr: leader.map(|l| l.addr).unwrap_or_default(),
            up_ms: self.ms(self.tick),
            leader_ms: self.ms(self.leader_ticks()),
            term: self.raw.raft.term,
            commit: self.raw.raft.raft_log.committed,
            applied: self.store_applied,
            store,
            store_ms: self.ms(store_ticks),
            last_index: self.last_index(),
            snapshot: self.snapshots.newest(),
            receives_percent: self.snapshots.receives(),
            leader_says: self.leader_says(),
            protocol: self.protocol(),
            program_version: self.once.sessions().program(),
            uses_keys: self.once.sessions().is_keyed(),
            departed: self.membership.as_ref().map_or(0, departed),
            members: self.member_status(),
            refused_messages: self.refused_messages,
            dropped_tail: self.dropped_tail.clone(),
            disk_stalled: self.stalled(),
            disk_free: (self.room != Room::default()).then_some(self.room.free),
            disk_short: self.room.is_short(),
            disk_lacks: self.lacked(),
            removed: false,
            certificate: String::new(),
            plain_unneeded: false,
            snapshot_failure: self.snapshots.failure().to_owned(),
            awaits_members: self.awaits_members().unwrap_or(0),
            elsewhere: String::new(),
            waiting: String::new(),
            health: String::new(),
        }
    }

    /// The size of the entries in the log, in bytes.
    pub(crate) fn log_bytes(&self) -> u64 {
        self.cache().bytes_between(0, self.last_index())
    }

    fn member_status(&self) -> Vec<MemberStatus> {
        let Some(m) = &self.membership else { return Vec::new() };
        m.members.iter().map(|member| self.status_of(m, member)).collect()
    }

    fn status_of(&self, m: &Membership, member: &Member) -> MemberStatus {
        let id = member.raft_id;
        let progress = self.is_leader().then(|| self.raw.raft.prs().get(id)).flatten();
        let replication = progress.map(|p| match p.state {
            ProgressState::Probe => Replication::Probe,
            ProgressState::Replicate => Replication::Replicate,
            ProgressState::Snapshot => Replication::Snapshot,
        });
        // A new leader does not know the log of a silent member, only that it lacks what came since.
        let is_known = |matched: &_| *matched > 0 || self.is_heard(id) || !member.has_joined();
        let matched = progress.map(|p| p.matched).filter(is_known);
        // The log of a restored cluster begins at a very high index.
        let first = self.cache().compacted().index;
        let held =
            matched.map_or(self.inherited(), |matched| if matched == 0 { first } else { matched });
        let sent = self.snapshots.percent(id);
        let incarnation = match member.has_joined() {
            true => member.incarnation.to_string(),
            false => String::new(),
        };
        MemberStatus {
            id: member.node_id,
            addr: member.addr.clone(),
            incarnation,
            role: voting_role(m, id),
            voter: m.role(id) == Some(MemberRole::Voter),
            matched,
            lag: progress.map(|_| self.last_index().saturating_sub(held)),
            applied: self.applied_by(id),
            store_lags: self.is_leader() && self.store_lags(id),
            disk_short: self.is_leader() && self.disk_is_short(id),
            replication,
            snapshot_percent: sent.filter(|_| replication == Some(Replication::Snapshot)),
            last_contact_ms: self.last_contact(id).map(|ticks| self.ms(ticks)),
            reachable: self.is_reachable(id),
            acknowledges: self.acknowledges_yet(id),
            protocol: self.reads_version(id),
            program_version: self.runs_program(id),
            refusal: String::new(),
            unreachable: String::new(),
        }
    }

    /// On the leader, whether a member acknowledges. None while that is open: for an election timeout after
    /// this node began to lead, a member that has not acknowledged yet may still do so.
    fn acknowledges_yet(&self, id: RaftId) -> Option<bool> {
        let early = self.tick < self.led_since() + self.limits.election_tick;
        // Under heavy load a member may be behind and still acknowledge new entries.
        let acknowledges = self.acknowledges(id) || (self.is_heard(id) && self.advances(id));
        (self.is_leader() && (acknowledges || !early)).then_some(acknowledges)
    }

    /// Converts ticks to milliseconds.
    pub(super) fn ms(&self, ticks: u64) -> u64 {
        let micros = self.limits.heartbeat.as_micros().saturating_mul(u128::from(ticks));
        u64::try_from(micros / 1000).unwrap_or(u64::MAX)
    }

    /// The node id for a raft id; 0 if it is unknown.
    pub(super) fn node_of(&self, id: RaftId) -> NodeId {
        self.membership.as_ref().and_then(|m| m.by_raft(id)).map_or(0, |m| m.node_id)
    }
}

/// How many members have left. Each data directory that was ever added got its own raft id, from 1 on.
fn departed(m: &Membership) -> u64 {
    m.next_raft_id.saturating_sub(1 + m.members.len() as u64)
}

fn voting_role(m: &Membership, id: RaftId) -> VotingRole {
    let c = &m.conf_state;
    match (c.voters.contains(&id), c.voters_outgoing.contains(&id)) {
        (true, true) => VotingRole::Voter,
        (true, false) if m.is_joint() => VotingRole::Incoming,
        (true, false) => VotingRole::Voter,
        (false, true) => VotingRole::Outgoing,
        (false, false) => VotingRole::Learner,
    }
}
