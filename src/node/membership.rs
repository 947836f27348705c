//! Membership changes. The leader makes one change at a time, in the order of the requests. `plan` checks a
//! change before it is proposed. When its entry is committed, the change takes effect.
//!
//! Invariants:
//! - The leader proposes no change that the engine would replace by an empty entry or that would fail when
//!   it is applied (H5, R17).
//! - The replicated address book changes only by committed entries, in the same way on every node.
//! - A raft id is given out once, so that an empty disk is never taken for the one that it replaces.
//! - A leader leaves a joint configuration, even one that an earlier leader entered, before any other change.
//! - A caller is answered when the change is in force: the entry is applied, a joint configuration is left,
//!   the record is durable here, and a majority of the new voters knows of it or an election timeout has
//!   passed. An answer that appends nothing is given after a majority has confirmed that this node leads
//!   (`answers`).

mod answers;
mod catch_up;
mod plan;
mod replacement;
pub(crate) mod versions;

use std::collections::VecDeque;

use bytes::Bytes;
use litemap::LiteMap;

use super::event::{Change, Changed};
use super::reads::RoundTimeout;
use super::{Node, conf_change, envelope, proposals};
use crate::error::Error;
use crate::pb;
use crate::reply::Reply;
use crate::types::{Entry, Index, Member, Membership, NodeId, Position, RaftId, Term, eraftpb};
use crate::zoo::{self, Bug};
use plan::{Plan, Verdict};

/// The most changes that may be queued.
const MAX_QUEUED: usize = 1024;
/// How often a leader tries to hand over before a change that takes its own vote. After that, the
/// change is refused. A joint configuration is then left without handing over.
const MAX_HANDOVERS: u32 = 3;
/// How long a newly admitted data directory may take to send its first message, in election
/// timeouts. During that time no other directory takes its place.
const START_PATIENCE: u64 = 4;

/// See the module documentation.
#[derive(Debug, Default)]
pub(super) struct Changes {
    queue: VecDeque<Queued>,
    /// The change that was proposed and is not decided yet.
    current: Option<Current>,
    /// The caller whose change has entered the present joint configuration. It is answered when
    /// that is left.
    joint: Option<Reply<Changed>>,
    answers: answers::Answers,
    rounds: catch_up::Rounds,
    /// How often this leader has tried to hand over before it leaves the present joint configuration.
    handovers: u32,
    /// When data directories were admitted, in ticks, while this node leads.
    admitted: LiteMap<RaftId, u64>,
    versions: versions::Versions,
    replacements: replacement::Replacements,
}

/// A change that is queued.
#[derive(Debug)]
struct Queued {
    change: Change,
    reply: Reply<Changed>,
    /// The tick at which the change was requested.
    since: u64,
    /// The change was judged and must wait. It does not hold up other changes.
    waits: bool,
    handovers: u32,
}

impl Queued {
    fn new(change: Change, reply: Reply<Changed>, since: u64) -> Self {
        Self { change, reply, since, waits: false, handovers: 0 }
    }
}

#[derive(Debug)]
struct Current {
    term: Term,
    index: Index,
    reply: Option<Reply<Changed>>,
    /// The node that the change will make a voter, at once or later.
    voter: Option<NodeId>,
}

impl Current {
    /// Whether an applied entry at this position decides this change, by the same rule as for proposals.
    fn is_decided(&self, at: Position) -> bool {
        self.index <= at.index || self.term < at.term
    }
}

impl Changes {
    pub(super) fn push(&mut self, change: Change, reply: Reply<Changed>, tick: u64) {
        if self.queue.len() >= MAX_QUEUED {
            let bound = MAX_QUEUED as u64;
            reply.send(Err(Error::Overloaded { what: "queued membership changes", bound }));
        } else {
            self.queue.push_back(Queued::new(change, reply, tick));
        }
    }

    /// The term or the leader has changed. The progress of learners no longer counts, and answers
    /// that were not confirmed are requested again from the next leader.
    pub(super) fn leader_changed(&mut self, tick: u64) {
        self.rounds.clear();
        self.versions.leader_changed();
        self.admitted.clear();
        self.handovers = 0;
        for (change, reply) in self.answers.take_back() {
            self.queue.push_back(Queued::new(change, reply, tick));
        }
    }

    pub(super) fn has_queued(&self) -> bool {
        !self.queue.is_empty()
    }

    /// Takes all changes that are queued.
    pub(super) fn take_queued(&mut self) -> Vec<(Change, Reply<Changed>)> {
        self.queue.drain(..).map(|q| (q.change, q.reply)).collect()
    }

    /// Drops changes whose callers have given up, and repeats late rounds. Returns whether a round
    /// was late.
    pub(super) fn sweep(&mut self, now: u64, timeout: &RoundTimeout) -> bool {
        self.queue.retain(|q| !q.reply.is_closed());
        self.answers.retry_late(now, timeout)
    }

    /// The node stops, so it begins nothing new.
    pub(super) fn stop(&mut self) {
        self.queue.clear();
        drop(self.answers.take_back());
    }

    /// A snapshot with this membership covers this position. The outcome of a change up to there is
    /// unknown. A change above it that was proposed in an earlier term was not applied.
    pub(super) fn covered(&mut self, at: Position, membership: &Membership) {
        if !membership.is_joint()
            && let Some(reply) = self.joint.take()
        {
            // The change was applied here before. The snapshot shows that the joint configuration was left.
            reply.send(Ok(Changed::done(membership)));
        }
        let Some(current) = self.current.take_if(|c| c.is_decided(at)) else { return };
        let error = if current.index <= at.index {
            Error::unknown("a snapshot covers the membership change")
        } else {
            Error::Dropped
        };
        if let Some(reply) = current.reply {
            reply.send(Err(error));
        }
    }

    /// The entry at this position was applied. It decides the pending change if that has the same
    /// index, or a higher one and an earlier term. `changed` is the membership after the entry,
    /// whose record is in the batch `number`. At the tick `late` the caller is answered even if no
    /// majority knows of the change.
    pub(super) fn decide(
        &mut self,
        at: Position,
        changed: Option<&Membership>,
        number: u64,
        late: u64,
    ) {
        if let Some(m) = changed.filter(|m| !m.is_joint())
            && let Some(reply) = self.joint.take()
        {
            self.answers.spread(reply, Changed::done(m), number, late);
        }
        let Some(current) = self.current.take_if(|c| c.is_decided(at)) else { return };
        let Some(reply) = current.reply else { return };
        let ours = (current.term, current.index) == (at.term, at.index);
        match changed {
            Some(m) if ours && m.is_joint() && !zoo::has(Bug::AnswerInJoint) => {
                self.joint = Some(reply)
            }
            Some(m) if ours => {
                self.answers.spread(reply, Changed::applied(m, current.voter), number, late);
            }
            None if ours => {
                let reason = "the engine refused the change".to_owned();
                reply.send(Err(Error::Membership(reason)));
            }
            Some(_) | None => reply.send(Err(Error::Dropped)),
        }
    }
}

impl Node {
    /// Begins the next membership change, if the leader may make one (R17).
    pub(super) fn start_change(&mut self) {
        if !self.may_change() {
            return;
        }
        if self.is_joint() {
            self.leave_joint();
            return;
        }
        let mut queue = std::mem::take(&mut self.changes.queue);
        let mut rest = VecDeque::new();
        while let Some(q) = queue.pop_front() {
            // A change with `Verdict::Wait` waits until this leader has had time to find out which
            // members are silent.
            let late = self.tick > q.since.max(self.led_since()) + self.patience();
            match self.judge(&q.change, q.since) {
                Ok(Verdict::Wait(_)) if !late => rest.push_back(Queued { waits: true, ..q }),
                Ok(Verdict::WaitOn(reason)) => {
                    if !q.waits {
                        slog::info!(self.logger, "a data directory waits to be let in";
                            "reason" => %reason);
                    }
                    rest.push_back(Queued { waits: true, ..q });
                }
                Ok(Verdict::Append(plan)) => {
                    if q.reply.begin() && self.append(plan, &q.change, q.reply) {
                        break;
                    }
                }
                Ok(Verdict::HandOver(to)) => {
                    rest.extend(self.hand_over_first(q, &to));
                    break;
                }
                Ok(Verdict::Holds(progress)) => {
                    let membership = self.membership.clone();
                    let answer = membership.map(|membership| Changed { membership, progress });
                    self.changes.answers.confirm(q.change, q.reply, answer.ok_or(Error::NoLeader));
                }
                Ok(Verdict::Wait(error)) | Err(error) => {
                    self.changes.answers.confirm(q.change, q.reply, Err(error));
                }
            }
        }
        rest.extend(queue);
        self.changes.queue = rest;
    }

    /// How many ticks a change may wait for what the leader can only find out after a while: which
    /// members are silent.
    fn patience(&self) -> u64 {
        2 * self.limits.election_tick + 4 * self.limits.heartbeat_tick
    }

    fn may_change(&self) -> bool {
        self.is_leader()
            && self.changes.current.is_none()
            && self.raw.raft.commit_to_current_term()
            && !self.raw.raft.has_pending_conf()
            && self.raw.raft.lead_transferee.is_none()
            && !self.hands_over()
    }

    fn is_joint(&self) -> bool {
        self.membership.as_ref().is_some_and(Membership::is_joint)
    }

    /// Leaves the joint configuration with an entry of its own, because raft-rs forgets to leave
    /// one by itself when the leader changes. A leader that has no vote afterwards hands leadership
    /// over first, if it can.
    fn leave_joint(&mut self) {
        let orphan = zoo::has(Bug::JointOrphaned) && self.changes.joint.is_none();
        if orphan || zoo::has(Bug::JointForEver) {
            return;
        }
        let voters =
            self.membership.as_ref().map_or_else(Vec::new, |m| m.conf_state.voters.clone());
        if !voters.contains(&self.raft_id)
            && self.changes.handovers < MAX_HANDOVERS
            && self.begin_transfer_among(voters).is_ok()
        {
            self.changes.handovers += 1;
            return;
        }
        if let Err(error) = self.propose_conf(Bytes::new(), Bytes::new()) {
            slog::warn!(self.logger, "cannot leave the joint configuration yet";
                "reason" => %error);
        }
    }

    /// Hands leadership over, because this change takes the leader's vote (H1). The next leader
    /// makes the change, which is returned to be queued again.
    fn hand_over_first(&mut self, q: Queued, to: &[RaftId]) -> Option<Queued> {
        let begun = if q.handovers < MAX_HANDOVERS {
            self.begin_transfer_among(to.to_vec())
        } else {
            let reason = "this node leads, and none of the voters that stay takes over; see \
                          whether they are healthy, then try again";
            Err(Error::Membership(reason.to_owned()))
        };
        match begun {
            Ok(()) => Some(Queued { handovers: q.handovers + 1, ..q }),
            Err(error) => {
                self.changes.answers.confirm(q.change, q.reply, Err(error));
                None
            }
        }
    }

    /// Proposes a plan; its outcome answers the caller. Returns whether it was proposed.
    fn append(&mut self, plan: Plan, change: &Change, reply: Reply<Changed>) -> bool {
        let voter =
            if let Change::AddVoter { node_id, .. } = change { Some(*node_id) } else { None };
        match self.propose_plan(plan) {
            Ok((term, index)) => {
                self.changes.current = Some(Current { term, index, reply: Some(reply), voter });
                true
            }
            Err(error) => {
                reply.send(Err(error));
                false
            }
        }
    }

    /// Proposes a change that the leader makes without a request.
    fn append_own(&mut self, plan: Plan) -> Result<(), Error> {
        self.propose_plan(plan)?;
        self.await_own_change();
        Ok(())
    }

    /// The last entry is a change that the leader makes without a request.
    fn await_own_change(&mut self) {
        let (term, index) = (self.raw.raft.term, self.last_index());
        self.changes.current = Some(Current { term, index, reply: None, voter: None });
    }

    fn propose_plan(&mut self, plan: Plan) -> Result<(Term, Index), Error> {
        self.check_size(&plan)?;
        match plan {
            Plan::Record(change) => {
                let data = envelope::membership(&prost::Message::encode_to_vec(&change));
                self.propose_entries(vec![proposals::entry(data)])?;
                Ok((self.raw.raft.term, self.last_index()))
            }
            Plan::Conf { change, context } => {
                let context = prost::Message::encode_to_vec(&context).into();
                self.propose_conf(conf_change::encode(&change), context)
            }
        }
    }

    /// Refuses a change that makes the membership too large: snapshots and answers carry the whole
    /// membership in one message. Changes that make it smaller, or that replace a data directory,
    /// always pass.
    fn check_size(&self, plan: &Plan) -> Result<(), Error> {
        let (Plan::Record(change) | Plan::Conf { context: change, .. }) = plan;
        let Some(m) = self.membership.as_ref() else { return Ok(()) };
        let before = |new: &pb::Member| {
            let same = |m: &&Member| m.raft_id == new.raft_id || m.node_id == new.node_id;
            m.members.iter().find(same)
        };
        let grows = |new: &pb::Member| {
            before(new).is_none_or(|old| new.metadata.len() > old.metadata.len())
        };
        let size = m.encode().len() + prost::Message::encoded_len(change);
        let most = self.limits.message_size as usize / 2;
        if size > most && change.upsert.iter().any(grows) {
            return Err(Error::Membership(format!(
                "the members and their metadata would take {size} bytes, above {most}; shorten the \
                 metadata, or raise Config::grpc_message_size on every node to more than twice that"
            )));
        }
        Ok(())
    }

    /// Appends a configuration change and checks that the engine did not replace it by an empty entry (H5).
    fn propose_conf(&mut self, data: Bytes, context: Bytes) -> Result<(Term, Index), Error> {
        let mut entry = eraftpb::Entry::default();
        entry.set_entry_type(eraftpb::EntryType::EntryConfChangeV2);
        entry.data = data;
        entry.context = context;
        self.propose_entries(vec![entry])?;
        let index = self.last_index();
        if self.raw.raft.pending_conf_index != index {
            return Err(Error::Membership("another change is pending; try again".to_owned()));
        }
        Ok((self.raw.raft.term, index))
    }

    /// Applies a committed configuration change (R6). Returns whether the membership changed.
    pub(super) fn apply_conf_change(&mut self, entry: &Entry) -> bool {
        let decoded = conf_change::decode(&entry.data)
            .and_then(|cc| Ok((cc, conf_change::decode_context(&entry.context)?)));
        let applied = decoded.and_then(|(cc, change)| {
            let conf = self.raw.apply_conf_change(&cc).map_err(|e| e.to_string())?;
            Ok((conf, change))
        });
        let (conf, change) = match applied {
            Ok(applied) => applied,
            Err(reason) => {
                // This is deterministic: every node refuses the same entry for the same reason.
                slog::warn!(self.logger, "membership change refused";
                    "index" => entry.index, "reason" => &reason);
                return false;
            }
        };
        if let Some(m) = &mut self.membership {
            for new in change.upsert.iter().filter(|new| m.by_raft(new.raft_id).is_none()) {
                if let Some(old) = m.by_node(new.node_id) {
                    slog::warn!(self.logger, "a data directory is silent; another one has asked for \
                        its place and gets it, as a learner until it has caught up";
                        "peer" => new.node_id, "addr" => &new.addr,
                        "old_addr" => &old.addr);
                }
            }
            m.conf_state = (&conf).into();
            let news = fold(m, change, entry.index);
            self.note_admitted(news);
        }
        let ousted = self.is_leader() && !self.voters().contains(&self.raft_id);
        if ousted && !zoo::has(Bug::LeadWithoutVote) {
            // H1, H2: a leader that is no longer a voter must not count itself.
            let term = self.raw.raft.term;
            self.raw.raft.become_follower(term, 0);
        }
        true
    }

    /// Applies a committed change of addresses or metadata. Returns whether the membership changed.
    pub(super) fn apply_address_change(&mut self, body: &Bytes, index: Index) -> bool {
        match (conf_change::decode_context(body), &mut self.membership) {
            (Ok(change), Some(m)) => {
                let news = fold(m, change, index);
                self.note_admitted(news);
                true
            }
            (Err(reason), _) => {
                slog::warn!(self.logger, "address change refused";
                    "index" => index, "reason" => reason);
                false
            }
            (Ok(_), None) => false,
        }
    }

    /// Remembers when new data directories were admitted, because they need time to send a first message.
    fn note_admitted(&mut self, news: Vec<RaftId>) {
        for id in news {
            self.changes.admitted.insert(id, self.tick);
        }
        if let Some(m) = &self.membership {
            self.changes.admitted.retain(|id, _| m.by_raft(*id).is_some());
        }
    }

    /// Whether a data directory was admitted recently and has not sent a message yet.
    fn is_awaited(&self, id: RaftId) -> bool {
        let admitted = self.changes.admitted.get(&id).copied();
        let heard = self.heard_at(id);
        admitted.is_some_and(|at| {
            heard.is_none_or(|heard| heard < at)
                && self.tick - at <= START_PATIENCE * self.limits.election_tick
        })
    }
}

/// Applies a change to the address book and drops members that are no longer in the configuration.
/// Returns the raft ids whose data directory is new.
fn fold(m: &mut Membership, change: pb::MembershipChange, index: Index) -> Vec<RaftId> {
    m.index = index;
    m.next_raft_id = m.next_raft_id.max(change.next_raft_id);
    let mut news = Vec::new();
    for member in change.upsert.into_iter().filter_map(|p| Member::from_pb(p).ok()) {
        let before = m.by_raft(member.raft_id).map(|old| old.incarnation);
        if member.has_joined() && before != Some(member.incarnation) {
            news.push(member.raft_id);
        }
        m.members.retain(|old| old.raft_id != member.raft_id);
        m.members.push(member);
    }
    let conf = m.conf_state.clone();
    m.members.retain(|member| conf.contains(member.raft_id));
    m.members.sort_by_key(|member| (member.node_id, member.raft_id));
    news
}
