//! The health data that members attach to Raft messages.
//!
//! - A heartbeat response carries the sender's applied index, disk state and versions, and a
//!   heartbeat carries the leader's health level (`HeartbeatExtra`).
//! - A member also sends a [`Report`] of its clock, its failing links and its snapshots, and
//!   heartbeats carry the clock problems that the leader has found.
//! - The members compare their replicas (`comparison`).
//!
//! A member reports with each vote, so that a new leader knows the clocks of a quorum at once.
//! After that it reports with each response to a periodic heartbeat, and once per tick.
//!
//! `Node::send` calls `attach` for each outgoing message, and `Node::on_message` calls `receive`.
//! The fixed fields travel in `Message::aside`, and the rest as an encoded `Attachment` in
//! `Message::vitals`.

use prost::Message as _;

use crate::base::internal::{Attachment, Findings, Range, Report};
use crate::base::protocol::or_oldest;
use crate::consensus::node::core::Core;
use crate::consensus::node::database;
use crate::consensus::node::event::Links;
use crate::consensus::node::flow::backpressure;
use crate::consensus::node::flow::commit_notices::AWAITS_COMMITS;
use crate::consensus::node::integrity::comparison::Comparer;
use crate::consensus::node::peers::{MAX_LISTED, Received, Versions};
use crate::consensus::node::snapshots::{Snapshots, stragglers};
use crate::consensus::node::time::clocks;
use crate::status::Level;
use crate::status::alarm::{Alarm, Kind};
use crate::types::{HeartbeatExtra, Index, Message, MessageType, RaftId, Term};

/// For how many election timeouts a former leader reports that its followers could not forward
/// calls to it. The report expires, because only leading again can show that the problem is fixed.
/// The period doubles each time the problem recurs.
const UNCALLABLE_TIMEOUTS: u64 = 300;
const MAX_DOUBLINGS: u32 = 8;

/// `HeartbeatExtra::health` in a response: the sender is low on disk space or file descriptors.
const DISK_LOW: u32 = 4;
/// The same, for a sender that is about to stop. A full disk takes precedence.
const STOPPING: u32 = 5;

/// `HeartbeatExtra::health` in a heartbeat, for each health level.
const LEVELS: [(u32, Level); 4] =
    [(1, Level::Healthy), (2, Level::Degraded), (3, Level::AtRisk), (4, Level::Unavailable)];

/// What this node reports about itself, and what its leader reports about the cluster.
#[derive(Debug, Default)]
pub(in crate::consensus::node) struct Vitals {
    /// The failing links of this node.
    pub(in crate::consensus::node) links: Links,
    /// Whether this node has led since its start, or had a heartbeat that did not mark it as behind.
    pub(in crate::consensus::node) has_caught_up: bool,
    /// The tick and the receiver of this node's last report.
    sent: (u64, RaftId),
    /// The clock in that report.
    sent_clock: u64,
    /// The clock problems that the leader, possibly this node, has found.
    findings: Findings,
    /// The health level in the last heartbeat, and the term of that heartbeat.
    leader_health: Option<(Term, Level)>,
    /// Why the leader of this term cannot write the snapshot that this node needs.
    snapshot_failure: Option<(Term, String)>,
    /// How often this node has stepped down because its followers could not call it.
    uncallable_count: u32,
    /// The tick until which this node reports that its followers could not call it.
    uncallable_until: u64,
}

/// The wire form of a health level.
pub(in crate::consensus::node) fn encode_level(level: Level) -> u32 {
    LEVELS.iter().find(|(_, known)| *known == level).map_or(0, |(code, _)| *code)
}

/// Sends the commit index before a leader stops, with the entries at which its Store has failed. The
/// followers then apply those one at a time, and fail at the same one. So a quorum has named the entry,
/// and one restart can skip it (R35).
pub(in crate::consensus::node) fn announce_failure(
    core: &mut Core,
    entries: std::ops::Range<Index>,
) {
    core.store.suspects = entries;
    core.raw.ping();
}

impl Vitals {
    /// Attaches this node's health data to an outgoing message.
    pub(in crate::consensus::node) fn attach(
        &mut self,
        core: &Core,
        comparer: &mut Comparer,
        snapshots: &Snapshots,
        message: &mut Message,
    ) {
        use MessageType as T;
        let kind = message.inner.get_msg_type();
        if kind == T::MsgHeartbeatResponse {
            let stopping = if core.is_about_to_stop { STOPPING } else { 0 };
            message.aside = HeartbeatExtra {
                // The index travels plus one, because 0 means that the sender reports none.
                applied: core.store.applied + 1,
                health: if core.disk.refuses_commands() { DISK_LOW } else { stopping },
                protocol: core.limits.protocol,
                program: crate::consensus::node::versions::offered_program(core),
            };
        } else if core.store.awaits_commits && kind == T::MsgAppendResponse {
            message.aside.health = AWAITS_COMMITS;
        }

        let has_findings = kind == T::MsgHeartbeat && self.findings != Findings::default();
        let findings = has_findings.then(|| self.findings.clone());
        let report = self.report(core, message);

        let question = comparer.question(core, message.to(), kind);
        let answer = comparer.take_answer(core, kind);

        // A heartbeat names the entries at which the leader's Store has failed (R35).
        let suspects = &core.store.suspects;
        let announces_failure = suspects.end > core.store.applied + 1 && kind == T::MsgHeartbeat;
        let failed = announces_failure.then(|| Range {
            after: suspects.start - 1,
            through: suspects.end - 1,
            sums: vec![],
        });

        // A leader that has just started expects nothing of the Stores yet.
        let expected = core.store.expected.max(core.election.inherited);
        let is_behind = kind == T::MsgHeartbeat
            && !core.hosting.is_hosted()
            && core.matched(message.to()) < expected;
        let snapshot_failure = if kind == T::MsgHeartbeat {
            stragglers::snapshot_failure(core, message.to(), snapshots.failure())
        } else {
            None
        };

        let has_any = is_behind || report.is_some() || findings.is_some() || failed.is_some();
        if has_any || question.is_some() || answer.is_some() || snapshot_failure.is_some() {
            let attachment = Attachment {
                report,
                findings,
                question,
                answer,
                failed,
                probe: None,
                is_behind,
                snapshot_failure,
            };
            message.vitals = Some(Box::new(attachment.encode_to_vec().into()));
        }
    }

    /// The report for an outgoing message, if one is due.
    fn report(&mut self, core: &Core, message: &Message) -> Option<Report> {
        use MessageType as T;
        let kind = message.inner.get_msg_type();
        let sent = (core.tick, message.to());
        let responds = matches!(kind, T::MsgHeartbeatResponse | T::MsgAppendResponse);
        // Only periodic heartbeats lack a context. Those of ReadIndex rounds have one.
        let is_periodic = kind == T::MsgHeartbeatResponse && message.inner.context.is_empty();
        // After a stall, the leader's commands wait for a newer clock, which must not wait for a tick.
        let is_old = self.sent != sent || core.clock.abs_diff(self.sent_clock) > clocks::SLACK;
        let is_due = kind == T::MsgRequestVoteResponse || is_periodic || (responds && is_old);
        if !is_due {
            return None;
        }

        self.sent = sent;
        self.sent_clock = core.clock;
        let cut_off = core.peers.iter().filter(|(_, peer)| peer.is_cut_off).map(|(id, _)| id);
        Some(Report {
            clock: core.clock,
            calls_fail: self.links.calls_fail,
            has_unwell_groups: self.links.has_unwell_groups,
            unreached: cut_off
                .chain(self.links.unreached.iter().copied())
                .take(MAX_LISTED)
                .collect(),
            was_uncallable: core.tick < self.uncallable_until,
            slow_snapshot: core.store.slow_snapshot,
            snapshot: core.cache().snapshot_meta().map_or(0, |meta| meta.position.index),
            sqlite: core.database.sqlite,
            lacks_wakes: core.store.lacks_wakes,
            store_free: core.disk.shortage_of_database(),
        })
    }

    /// Records the health data of an incoming message. Bytes that do not decode count as absent.
    /// Returns the sender's clock, if the message has a report.
    pub(in crate::consensus::node) fn receive(
        &mut self,
        core: &mut Core,
        comparer: &mut Comparer,
        from: RaftId,
        kind: MessageType,
        extra: HeartbeatExtra,
        bytes: Option<&[u8]>,
    ) -> Option<u64> {
        let mut report = None;
        let mut findings = None;
        let mut is_behind = false;
        let mut snapshot_failure = None;
        if let Some(attachment) = bytes.and_then(|bytes| Attachment::decode(bytes).ok()) {
            report = attachment.report;
            findings = attachment.findings;
            is_behind = attachment.is_behind;
            snapshot_failure = attachment.snapshot_failure;

            if let Some(question) = attachment.question.filter(|_| from == core.raw.raft.leader_id)
            {
                comparer.on_question(core, question, kind);
            }
            if let Some(failed) = attachment.failed.filter(|_| from == core.raw.raft.leader_id) {
                let last = failed.through.min(core.last_index());
                core.store.suspects = failed.after.saturating_add(1)..last + 1;
            }
            if let Some(answer) = &attachment.answer {
                comparer.on_answer(core, from, answer);
            }
        }

        if kind == MessageType::MsgHeartbeat {
            if from == core.raw.raft.leader_id {
                // In a heartbeat, `applied` carries the index above which the log is kept for
                // members that are behind (`stragglers`), plus one; 0: none.
                core.hosting.keep_above = extra.applied.checked_sub(1);
                self.snapshot_failure = snapshot_failure.map(|reason| (core.term(), reason));

                let level = LEVELS.iter().find(|(code, _)| *code == extra.health);
                let health = level.map(|(_, level)| (core.term(), *level));
                let health_changed = std::mem::replace(&mut self.leader_health, health) != health;
                let had_caught_up = self.has_caught_up;
                self.has_caught_up |= !is_behind;
                let has_changed = health_changed || had_caught_up != self.has_caught_up;
                core.status_changed |= has_changed && !core.hosting.is_hosted();

                self.set_findings(core, findings.unwrap_or_default());
            }
            return None;
        }

        let is_leader = core.is_leader();
        let peer = core.peers.entry(from);
        if kind == MessageType::MsgHeartbeatResponse && is_leader {
            // The applied index may decrease: a volatile Store is empty after a restart.
            peer.applied = extra.applied.checked_sub(1).or(peer.applied);
            peer.disk_low = extra.health == DISK_LOW;
            let is_stopping = extra.health == STOPPING;
            core.status_changed |=
                std::mem::replace(&mut peer.is_stopping, is_stopping) != is_stopping;
            let versions = Versions { protocol: or_oldest(extra.protocol), program: extra.program };
            core.status_changed |= peer.versions.replace(versions) != Some(versions);
        }
        let report = report?;
        core.status_changed |= peer.calls_fail() != report.calls_fail;
        core.status_changed |=
            peer.report.as_ref().and_then(|r| r.report.store_free) != report.store_free;
        peer.lacks_wakes = Some(report.lacks_wakes);
        let received = peer.report.insert(Received { report, tick: core.tick, clock: core.clock });
        Some(received.report.clock)
    }

    /// On a leader, compares clocks and versions of SQLite. Without a leader, forgets the findings.
    pub(in crate::consensus::node) fn tick(&mut self, core: &mut Core) {
        if core.is_leader() {
            self.has_caught_up = true;
            let findings = Findings { older: database::compare(core), ..clocks::compare(core) };
            self.set_findings(core, findings);
        } else if core.raw.raft.leader_id == 0 {
            self.set_findings(core, Findings::default());
        }
    }

    /// This leader steps down because its followers cannot call it, or do not get its entries.
    pub(in crate::consensus::node) fn record_uncallable(&mut self, core: &Core) {
        self.uncallable_until = core.after_timeouts(UNCALLABLE_TIMEOUTS << self.uncallable_count);
        self.uncallable_count = MAX_DOUBLINGS.min(self.uncallable_count + 1);
    }

    /// On a follower, the health level of the cluster, if its leader reports one.
    pub(in crate::consensus::node) fn leader_health(&self, core: &Core) -> Option<Level> {
        let (term, level) = self.leader_health?;
        (term == core.term() && core.raw.raft.leader_id != 0 && !core.is_leader()).then_some(level)
    }

    /// On a follower that needs a snapshot, why its leader cannot write one.
    pub(in crate::consensus::node) fn snapshot_failure(&self, core: &Core) -> Option<&str> {
        let (term, reason) = self.snapshot_failure.as_ref()?;
        (*term == core.term()).then_some(reason.as_str())
    }

    /// A replica falls asleep, so it has the whole log of its leader, if it has one.
    #[cfg(feature = "groups")]
    pub(in crate::consensus::node) fn assume_current(&mut self, core: &Core) {
        self.leader_health = (core.raw.raft.leader_id != 0).then(|| (core.term(), Level::Healthy));
    }

    /// The alarms about the clocks and the calls of the members.
    pub(in crate::consensus::node) fn alarms(&self, core: &Core) -> Vec<Alarm> {
        let mut alarms = self.findings.alarms();
        // Clocks belong to the nodes, so group 0 reports them once for all.
        alarms.retain(|alarm| alarm.kind != Kind::ClockSkew || !core.hosting.is_hosted());

        let fails = |id| core.is_leader() && core.is_active(id) && core.peers[id].calls_fail();
        alarms.extend(core.members().iter().filter(|m| fails(m.raft_id)).map(|m| Alarm {
            kind: Kind::MemberCallsFail,
            node: m.node_id,
            detail: format!("node {} at {} cannot forward calls to the leader", m.node_id, m.addr),
        }));

        let short =
            backpressure::short_voter(core).filter(|_| core.is_leader() && !core.disk.is_low());
        alarms.extend(short.map(|(node, free)| Alarm {
            kind: Kind::StoreDiskFull,
            node,
            detail: format!(
                "writes are refused, because the quorum needs node {node}, which has {} KiB free",
                free >> 10
            ),
        }));
        alarms
    }

    fn set_findings(&mut self, core: &mut Core, findings: Findings) {
        let before = std::mem::replace(&mut self.findings, findings);
        if before == self.findings {
            return;
        }

        let before = before.alarms();
        let now = self.findings.alarms();
        core.status_changed |= before.len() != now.len();
        let is_new = |a: &&Alarm| !before.iter().any(|b| (a.kind, a.node) == (b.kind, b.node));
        for alarm in now.iter().filter(is_new).filter(|_| !core.hosting.is_hosted()) {
            core.status_changed = true;
            let is_clock = alarm.kind != Kind::OlderSqlite;
            let what = if is_clock { "clock skew detected" } else { alarm.kind.summary() };
            slog::warn!(core.logger, "{}: check the health of this node", what;
                "reason" => &alarm.detail);
        }
    }
}

#[cfg(test)]
mod released;
