//! Decides which time a leader stamps on commands, and finds wrong clocks ([R29](../../docs/rules.md#r29)).
//!
//! The *quorum time* is the latest time that the clocks of a quorum of the voters have reached. Invariants:
//! - A stamp lies between the quorum time and [`SLACK`] above it. So a minority of wrong clocks neither moves the
//!   agreed time nor stops it, even if the leader's clock is one of them.
//! - A leader that does not know the clocks of a quorum appends no commands. An old stamp would be no safer: it
//!   lets a new lease or key expire early.
//! - Between two reports, a member's clock is taken to advance no faster than this node's ticks, so a jump of this
//!   node's clock does not carry over.

use bytes::Bytes;

use super::event::{Again, Applied, Proposal};
use super::vitals::MAX_LISTED;
use super::{Node, envelope, proposals};
use crate::error::Error;
use crate::protocol::VITALS;
use crate::reply::Reply;
use crate::status::alarm::{Alarm, Kind};
use crate::status::span;
use crate::types::{NodeId, RaftId};
use crate::zoo::{self, Bug};

/// How far a stamp may be above the quorum time, in milliseconds. A report is old when it arrives, and clocks that
/// agree within this bound leave the stamp to the leader's own.
const SLACK: u64 = 250;

/// From which difference on health reports a clock or the agreed time, in milliseconds.
const MAX_SKEW: u64 = 5000;

/// What a leader finds wrong with the clocks. Its heartbeats carry this, so that every member reports it.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Findings {
    #[prost(message, repeated, tag = "1")]
    skews: Vec<Skew>,
    /// How far the agreed time is ahead of the quorum time, in milliseconds. 0: less than [`MAX_SKEW`].
    #[prost(uint64, tag = "2")]
    time_ahead: u64,
}

/// A clock that differs from the quorum time.
#[derive(Clone, Copy, PartialEq, prost::Message)]
struct Skew {
    #[prost(uint64, tag = "1")]
    node: NodeId,
    /// The voter whose clock is the quorum time. With only two voters, it may be the wrong one.
    #[prost(uint64, tag = "2")]
    reference: NodeId,
    #[prost(uint64, tag = "3")]
    millis: u64,
    #[prost(bool, tag = "4")]
    ahead: bool,
}

impl Findings {
    pub(super) fn alarms(&self) -> Vec<Alarm> {
        let skew = |Skew { node, reference, millis, ahead }: &Skew| {
            let (by, way) = (span(*millis), if *ahead { "ahead of" } else { "behind" });
            let detail = format!("the clock of node {node} is {by} {way} that of node {reference}");
            Alarm { kind: Kind::ClockSkew, node: *node, detail }
        };
        let mut alarms: Vec<Alarm> = self.skews.iter().map(skew).collect();
        if self.time_ahead > 0 {
            let detail = format!(
                "the agreed time is {} ahead of the clocks of the quorum, so no lease or key expires",
                span(self.time_ahead)
            );
            alarms.push(Alarm { kind: Kind::TimeAhead, node: 0, detail });
        }
        alarms
    }
}

impl Node {
    /// The time for commands that this leader appends now. None: they must wait.
    pub(super) fn stamp(&self) -> Option<u64> {
        if self.protocol() < VITALS || zoo::has(Bug::ClockUnchecked) {
            return Some(self.clock);
        }
        let (time, _) = self.quorum_time()?;
        Some(self.clock.clamp(time, time.saturating_add(SLACK)))
    }

    /// The quorum time, and the voter whose clock shows it. In a joint configuration, the earlier of both halves.
    fn quorum_time(&self) -> Option<(u64, RaftId)> {
        let conf = &self.membership.as_ref()?.conf_state;
        let incoming = self.reached_by_majority(&conf.voters)?;
        match conf.voters_outgoing.is_empty() {
            true => Some(incoming),
            false => Some(incoming.min(self.reached_by_majority(&conf.voters_outgoing)?)),
        }
    }

    /// This runs for each batch of commands, so it counts where sorting would allocate.
    fn reached_by_majority(&self, voters: &[RaftId]) -> Option<(u64, RaftId)> {
        let clocks = || voters.iter().filter_map(|id| Some((self.clock_of(*id)?, *id)));
        let reached = |time| clocks().filter(|(other, _)| *other >= time).count();
        clocks().filter(|(time, _)| reached(*time) > voters.len() / 2).max()
    }

    /// What the clock of a member shows now. None without a recent report.
    fn clock_of(&self, id: RaftId) -> Option<u64> {
        if id == self.raft_id {
            return Some(self.clock);
        }
        let report = self.reports.received.get(&id)?;
        let passed = self.clock.saturating_sub(report.clock);
        Some(report.vitals.clock.saturating_add(passed.min(self.ms(self.tick - report.tick + 1))))
    }

    /// Compares the clocks. Called on each tick.
    pub(super) fn watch_clocks(&mut self) {
        if self.is_leader() {
            self.set_findings(self.compare_clocks());
        } else if self.raw.raft.leader_id == 0 {
            self.set_findings(Findings::default());
        }
    }

    fn compare_clocks(&self) -> Findings {
        let own = (self.protocol() < VITALS).then_some((self.clock, self.raft_id));
        let Some((time, reference)) = own.or_else(|| self.quorum_time()) else {
            return Findings::default();
        };
        let members = self.membership.iter().flat_map(|m| &m.members);
        let skews = members.filter_map(|member| {
            let clock = self.clock_of(member.raft_id)?;
            let (node, millis) = (member.node_id, clock.abs_diff(time));
            let skew =
                || Skew { node, reference: self.node_of(reference), millis, ahead: clock > time };
            (millis > MAX_SKEW).then(skew)
        });
        let ahead = self.once.sessions().time().saturating_sub(time);
        let time_ahead = if ahead > MAX_SKEW { ahead } else { 0 };
        Findings { skews: skews.take(MAX_LISTED).collect(), time_ahead }
    }

    pub(super) fn set_findings(&mut self, findings: Findings) {
        let before = std::mem::replace(&mut self.reports.findings, findings);
        if before == self.reports.findings {
            return;
        }
        let (before, now) = (before.alarms(), self.reports.findings.alarms());
        self.status_changed |= before.len() != now.len();
        let is_new = |a: &&Alarm| !before.iter().any(|b| (a.kind, a.node) == (b.kind, b.node));
        for alarm in now.iter().filter(is_new) {
            self.status_changed = true;
            slog::warn!(self.logger, "a clock is wrong: see the health of this node";
                "reason" => &alarm.detail);
        }
    }

    /// Sets the agreed time back to the quorum time if it is ahead. The caller is answered when that is committed.
    pub(super) fn reset_time(&mut self, reply: Reply<Applied>) {
        let ready = self.is_leader() && self.raw.raft.commit_to_current_term();
        let Some(time) = self.stamp().filter(|_| ready && self.protocol() >= VITALS) else {
            return reply.send(Err(Error::NotLeader { leader: None }));
        };
        if self.once.sessions().time() <= time.saturating_add(MAX_SKEW) {
            return reply.send(Ok(Applied { index: self.emitted, data: Vec::new() }));
        }
        if !self.is_quorum(|id| self.clock_of(id).is_some_and(|c| c.abs_diff(time) <= MAX_SKEW)) {
            let reason = "no quorum of the voters agrees on the time: correct the clocks first";
            return reply.send(Err(Error::Membership(reason.to_owned())));
        }
        if !reply.begin() {
            return;
        }
        if let Err(error) = self.propose_entries(vec![proposals::entry(envelope::set_time(time))]) {
            return reply.send(Err(error));
        }
        let waits = Proposal { data: Bytes::new(), keyed: false, reply, again: Again::Never };
        self.proposals.register(self.raw.raft.term, self.last_index(), vec![waits]);
    }
}
