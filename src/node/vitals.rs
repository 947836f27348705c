//! What members report to their leader besides Raft, from protocol version 3 on: their clock, and which of
//! their links fail. The leader's heartbeats carry what it finds wrong with the clocks.
//!
//! A member reports with each vote, so that a new leader knows the clocks of a quorum at once, and then with each
//! periodic heartbeat and once per tick. A report expires after [`KEPT_TIMEOUTS`].

use litemap::LiteMap;
use prost::Message as _;

use super::Node;
use super::clocks::Findings;
use super::event::Links;
use crate::protocol::VITALS;
use crate::status::alarm::{Alarm, Kind};
use crate::types::eraftpb::MessageType;
use crate::types::{Message, RaftId};

/// For how many election timeouts a report counts.
const KEPT_TIMEOUTS: u64 = 3;

/// For how many election timeouts a node reports that it was refused as the leader. Only leading again can show that
/// it can be called, so this ends; it doubles each time, up to [`DOUBLINGS`] times.
const REFUSED_TIMEOUTS: u64 = 300;
const DOUBLINGS: u32 = 8;

/// The most members that a report lists. Further ones are left out.
pub(super) const MAX_LISTED: usize = 128;

/// The report of a member, as it is sent.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Vitals {
    /// Its clock, in milliseconds since 1970.
    #[prost(uint64, tag = "1")]
    pub(super) clock: u64,
    /// See [`Links::calls_fail`].
    #[prost(bool, tag = "2")]
    calls_fail: bool,
    /// See [`Links::unreached`].
    #[prost(uint64, repeated, tag = "3")]
    unreached: Vec<RaftId>,
    /// It has lately stepped down because its followers could not call it.
    #[prost(bool, tag = "4")]
    was_refused: bool,
}

/// A report, and when it arrived by the ticks and the clock of this node.
#[derive(Debug)]
pub(super) struct Received {
    pub(super) vitals: Vitals,
    pub(super) tick: u64,
    pub(super) clock: u64,
}

/// See the module documentation.
#[derive(Debug, Default)]
pub(super) struct Reports {
    pub(super) received: LiteMap<RaftId, Received>,
    /// The links of this node.
    pub(super) links: Links,
    /// The tick and the receiver of this node's last report.
    sent: (u64, RaftId),
    /// What this leader, or the leader of this node, finds wrong with the clocks.
    pub(super) findings: Findings,
    /// How often this node has stepped down because its followers could not call it, and until which tick it reports
    /// that.
    refused: (u32, u64),
}

impl Node {
    /// Adds this node's report, or its findings as the leader, to a message.
    pub(super) fn add_vitals(&mut self, message: &mut Message) {
        use MessageType as T;
        if self.protocol() < VITALS {
            return;
        }
        let kind = message.inner.get_msg_type();
        if kind == T::MsgHeartbeat && self.reports.findings != Findings::default() {
            message.vitals = Some(self.reports.findings.encode_to_vec().into());
        }
        let sent = (self.tick, message.to());
        let answers = matches!(kind, T::MsgHeartbeatResponse | T::MsgAppendResponse);
        // Each round of reads causes heartbeats, too. These have a context.
        let is_periodic = kind == T::MsgHeartbeatResponse && message.inner.context.is_empty();
        if kind == T::MsgRequestVoteResponse
            || is_periodic
            || (answers && self.reports.sent != sent)
        {
            self.reports.sent = sent;
            let Links { calls_fail, unreached } = &self.reports.links;
            let unreached = unreached.iter().copied().take(MAX_LISTED).collect();
            let was_refused = self.tick < self.reports.refused.1;
            let vitals =
                Vitals { clock: self.clock, calls_fail: *calls_fail, unreached, was_refused };
            message.vitals = Some(vitals.encode_to_vec().into());
        }
    }

    /// Records a member's report or the leader's findings. Bytes that do not decode count as absent.
    pub(super) fn take_vitals(&mut self, from: RaftId, kind: MessageType, bytes: Option<&[u8]>) {
        if kind == MessageType::MsgHeartbeat {
            if from == self.raw.raft.leader_id {
                let findings = bytes.and_then(|bytes| Findings::decode(bytes).ok());
                self.set_findings(findings.unwrap_or_default());
            }
        } else if let Some(vitals) = bytes.and_then(|bytes| Vitals::decode(bytes).ok()) {
            self.status_changed |= self.calls_fail(from) != vitals.calls_fail;
            let received = Received { vitals, tick: self.tick, clock: self.clock };
            self.reports.received.insert(from, received);
        }
    }

    /// Called on each tick.
    pub(super) fn expire_vitals(&mut self) {
        let oldest = self.tick.saturating_sub(KEPT_TIMEOUTS * self.limits.election_tick);
        self.reports.received.retain(|_, received| received.tick >= oldest);
    }

    /// Whether a member reports that its calls do not reach its leader.
    pub(super) fn calls_fail(&self, id: RaftId) -> bool {
        self.reports.received.get(&id).is_some_and(|received| received.vitals.calls_fail)
    }

    /// This leader steps down because its followers cannot call it.
    pub(super) fn note_refused(&mut self) {
        let count = self.reports.refused.0;
        let until = self.tick + (REFUSED_TIMEOUTS << count) * self.limits.election_tick;
        self.reports.refused = (DOUBLINGS.min(count + 1), until);
    }

    /// Whether a member reports that its followers could not call it when it led.
    pub(super) fn was_refused(&self, id: RaftId) -> bool {
        self.reports.received.get(&id).is_some_and(|received| received.vitals.was_refused)
    }

    /// Whether neither of two members reports that it cannot connect to the other.
    pub(super) fn are_linked(&self, a: RaftId, b: RaftId) -> bool {
        let fails = |from, to| {
            self.reports.received.get(&from).is_some_and(|r| r.vitals.unreached.contains(&to))
        };
        !fails(a, b) && !fails(b, a)
    }

    /// The health problems that this node knows and no field of its status shows.
    pub(super) fn alarms(&self) -> Vec<Alarm> {
        let mut alarms = self.reports.findings.alarms();
        let members = self.membership.iter().flat_map(|m| &m.members);
        let failing = members
            .filter(|m| self.is_leader() && self.is_heard(m.raft_id) && self.calls_fail(m.raft_id));
        alarms.extend(failing.map(|m| Alarm {
            kind: Kind::MemberCallsFail,
            node: m.node_id,
            detail: format!("node {} at {} cannot forward calls to the leader", m.node_id, m.addr),
        }));
        alarms
    }
}
