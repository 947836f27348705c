//! Membership changes, including joint consensus. The leader makes one change at a time, in the
//! order of the requests. `plan` validates a change before it is proposed, and `apply` makes it
//! take effect once its entry is committed.
//!
//! Invariants:
//! - The leader proposes no change that the engine would replace by an empty entry, or that would
//!   fail when it is applied (H5, R17).
//! - The replicated address book changes only through committed entries, identically on every node.
//! - A change takes a vote away only after a quorum of the new voters has answered a `roll_call`.
//! - A raft id is never reused, so an empty disk is never mistaken for the one that it replaces.
//! - A leader leaves a joint configuration before any other change, even if an earlier leader
//!   entered it.
//! - A caller is answered once the change is in effect: the entry is applied, a joint configuration
//!   is left, and the conditions in `answers` hold.

pub(super) mod answers;
pub(super) mod apply;
pub(super) mod catch_up;
mod describe;
pub(super) mod placement;
mod plan;
mod program;
pub(super) mod replacement;
mod target;
pub(crate) mod versions;

use std::collections::VecDeque;

use bytes::Bytes;

use super::core::Core;
use super::event::{Applied, Change, Changed};
use super::leadership::Leadership;
use super::proposals::Proposals;
use super::reads::{Reads, RoundTimeout};
use super::roll_call::RollCall;
use super::{conf_change, envelope};
use crate::base::pb;
use crate::base::zoo::{self, Bug};
use crate::call::reply::Reply;
use crate::error::Error;
use crate::types::{BackupId, Index, Member, Membership, NodeId, Position, RaftId, Term, eraftpb};
use plan::{Plan, Planner, Verdict};

/// The maximum number of queued changes. Further ones are refused as overloaded.
const MAX_QUEUED: usize = 1024;
/// How often a leader tries a leadership transfer before a change that removes its own vote. After
/// that, the change is refused, or the joint configuration is left without a transfer.
const MAX_TRANSFERS: u32 = 3;

/// The membership changes that are requested, proposed, or waiting for their answer.
#[derive(Debug, Default)]
pub(super) struct Changes {
    queue: VecDeque<Queued>,
    /// The change that was proposed and is not decided yet.
    current: Option<Current>,
    /// The caller whose change entered the current joint configuration. It is answered when that
    /// configuration is left.
    joint: Option<Reply<Changed>>,
    pub(super) answers: answers::Answers,
    /// The leadership transfers that were tried before leaving a joint configuration.
    transfers: u32,
    /// The roll call for a change that the leader makes without a request.
    roll_call: RollCall,
    program: program::Raise,
}

#[derive(Debug)]
struct Queued {
    change: Change,
    reply: Reply<Changed>,
    /// The tick at which the change was requested.
    since: u64,
    /// The change was examined and cannot be made yet. Later changes may go ahead of it.
    waits: bool,
    /// The leadership transfers that were tried for this change.
    transfers: u32,
    roll_call: RollCall,
}

impl Queued {
    fn new(change: Change, reply: Reply<Changed>, since: u64) -> Self {
        Self { change, reply, since, waits: false, transfers: 0, roll_call: RollCall::default() }
    }
}

#[derive(Debug)]
struct Current {
    term: Term,
    index: Index,
    /// None if the leader makes the change without a request.
    reply: Option<Reply<Changed>>,
    /// The node that the change makes a voter, at once or later.
    voter: Option<NodeId>,
}

impl Current {
    /// Tracks the change that was just appended as the last log entry. It has no reply handle yet.
    fn last(core: &Core) -> Self {
        Self { term: core.term(), index: core.last_index(), reply: None, voter: None }
    }

    /// Whether applying the entry at `at` settles the outcome of this change. It does if `at` is at
    /// or beyond the change's index, or has a later term (R14).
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

    /// The term, the role or the leader has changed. Requests whose answers were not confirmed are
    /// queued again, for the next leader.
    pub(super) fn on_role_change(&mut self, tick: u64) {
        self.transfers = 0;
        self.program = program::Raise::default();
        let unconfirmed = self.answers.take_unconfirmed().into_iter();
        self.queue.extend(unconfirmed.map(|q| Queued::new(q.change, q.reply, tick)));
    }

    /// Whether no change is proposed. A hosted group has no others: it refuses requests for them.
    #[cfg(feature = "groups")]
    pub(super) fn is_idle(&self) -> bool {
        self.current.is_none()
    }

    pub(super) fn has_queued(&self) -> bool {
        !self.queue.is_empty()
    }

    pub(super) fn take_queued(&mut self) -> impl Iterator<Item = (Change, Reply<Changed>)> {
        self.queue.drain(..).map(|q| (q.change, q.reply))
    }

    /// Drops changes whose callers have timed out, and retries late ReadIndex rounds. Returns
    /// whether a round was late.
    pub(super) fn sweep(&mut self, now: u64, timeout: &RoundTimeout) -> bool {
        self.queue.retain(|q| !q.reply.is_closed());
        self.answers.retry_late(now, timeout)
    }

    /// Drops the changes that were not proposed, because the node is stopping.
    pub(super) fn stop(&mut self) {
        self.queue.clear();
        drop(self.answers.take_unconfirmed());
    }

    /// A snapshot with this membership was installed. The outcome of a change that it covers is
    /// unknown. A change above it that was proposed in an earlier term was not applied.
    pub(super) fn on_snapshot(&mut self, at: Position, membership: &Membership) {
        // This change was applied here before, and the snapshot shows that it is complete.
        if let Some(reply) = self.joint.take_if(|_| !membership.is_joint()) {
            reply.send(Ok(Changed::done(membership)));
        }

        let Some(current) = self.current.take_if(|c| c.is_decided(at)) else { return };
        let Some(reply) = current.reply else { return };
        let error = if current.index <= at.index {
            Error::unknown("a snapshot covers the membership change; check the members")
        } else {
            Error::Dropped
        };
        reply.send(Err(error));
    }

    /// An entry was applied at this position. If that settles the outcome of the proposed change,
    /// its caller is answered, at once or through `answers`. `changed` is the new membership if the
    /// entry changed it, and its record is in the batch `number`. At the tick `deadline`, the
    /// caller is answered even if no quorum knows of the change.
    pub(super) fn decide(
        &mut self,
        at: Position,
        changed: Option<&Membership>,
        number: u64,
        deadline: u64,
    ) {
        if let Some(m) = changed.filter(|m| !m.is_joint())
            && let Some(reply) = self.joint.take()
        {
            self.answers.after_quorum_knows(reply, Changed::done(m), number, deadline);
        }

        let Some(current) = self.current.take_if(|c| c.is_decided(at)) else { return };
        let Some(reply) = current.reply else { return };
        let ours = (current.term, current.index) == (at.term, at.index);
        match changed {
            Some(m) if ours && m.is_joint() && !zoo::has(Bug::AnswerInJoint) => {
                self.joint = Some(reply);
            }
            Some(m) if ours => {
                let changed = Changed::applied(m, current.voter);
                self.answers.after_quorum_knows(reply, changed, number, deadline);
            }
            None if ours => reply.send(Err(Error::membership("raft-rs refused the change"))),
            Some(_) | None => reply.send(Err(Error::Dropped)),
        }
    }

    /// Whether this node may propose a membership change now (R17).
    fn may_change(&self, core: &Core, leadership: &Leadership) -> bool {
        core.is_established_leader()
            && self.current.is_none()
            && !core.raw.raft.has_pending_conf()
            && core.raw.raft.lead_transferee.is_none()
            && !leadership.is_transferring()
    }

    /// Proposes the next change, if the leader may make one.
    pub(super) fn start_next(
        &mut self,
        core: &mut Core,
        leadership: &mut Leadership,
        reads: &mut Reads,
    ) {
        if (self.queue.is_empty() && !core.is_joint()) || !self.may_change(core, leadership) {
            return;
        }
        if core.is_joint() {
            return self.leave_joint(core, leadership);
        }

        // How long a leader needs to find out which members are silent.
        let max_wait = 2 * core.limits.election_tick + 4 * core.limits.heartbeat_tick;
        let mut queue = std::mem::take(&mut self.queue);
        while let Some(mut q) = queue.pop_front() {
            let late = core.tick > q.since.max(core.election.led_since) + max_wait;
            let planner = Planner::new(core, &q.roll_call);
            match planner.and_then(|planner| planner.plan(&q.change, q.since)) {
                Ok(Verdict::RollCall) => {
                    q.roll_call.send(core, reads);
                    self.queue.push_back(q);
                    break;
                }
                Ok(Verdict::Wait(_)) if !late => self.queue.push_back(Queued { waits: true, ..q }),
                Ok(Verdict::Blocked(reason)) => {
                    if !q.waits {
                        slog::info!(core.logger, "a joining data directory must wait for a quorum";
                            "reason" => %reason);
                    }
                    self.queue.push_back(Queued { waits: true, ..q });
                }
                Ok(Verdict::Append(plan)) => {
                    if q.reply.begin() && self.append(core, plan, q) {
                        break;
                    }
                }
                Ok(Verdict::TransferFirst(to)) => {
                    self.transfer_first(core, leadership, q, &to);
                    break;
                }
                Ok(Verdict::Unchanged(progress)) => {
                    let membership = core.membership.clone().ok_or(Error::NoLeader);
                    let answer = membership.map(|membership| Changed { membership, progress });
                    self.answers.after_confirmation(q, answer);
                }
                Ok(Verdict::Wait(error)) | Err(error) => {
                    self.answers.after_confirmation(q, Err(error));
                }
            }
        }
        self.queue.extend(queue);
    }

    /// Ends joint consensus with an explicit entry, because raft-rs forgets to leave a joint
    /// configuration by itself when the leader changes. A leader that has no vote afterwards tries
    /// to transfer leadership first.
    fn leave_joint(&mut self, core: &mut Core, leadership: &mut Leadership) {
        if zoo::has(Bug::JointForEver) || (zoo::has(Bug::JointOrphaned) && self.joint.is_none()) {
            return;
        }

        let voters = core.incoming_voters().to_vec();
        if !voters.contains(&core.raft_id())
            && self.transfers < MAX_TRANSFERS
            && leadership.force_transfer(core, &voters).is_ok()
        {
            self.transfers += 1;
        } else if let Err(error) = propose_conf(core, Bytes::new(), Bytes::new()) {
            slog::warn!(core.logger, "cannot leave the joint configuration yet";
                "reason" => %error);
        }
    }

    /// Transfers leadership, because this change removes the leader's vote (H1). The change is
    /// queued again, for the next leader.
    fn transfer_first(
        &mut self,
        core: &mut Core,
        leadership: &mut Leadership,
        q: Queued,
        to: &[RaftId],
    ) {
        let begun = if q.transfers < MAX_TRANSFERS {
            leadership.force_transfer(core, to)
        } else {
            let reason = "the change removes the leader's vote, and none of the remaining voters \
                took over leadership; check their health, then retry";
            Err(Error::membership(reason))
        };
        match begun {
            Ok(()) => self.queue.push_back(Queued { transfers: q.transfers + 1, ..q }),
            Err(error) => self.answers.after_confirmation(q, Err(error)),
        }
    }

    /// Proposes a requested change. Returns false, and answers the caller, if that fails.
    fn append(&mut self, core: &mut Core, plan: Plan, q: Queued) -> bool {
        if let Err(error) = propose(core, plan) {
            q.reply.send(Err(error));
            return false;
        }
        let voter =
            if let Change::AddVoter { node_id, .. } = q.change { Some(node_id) } else { None };
        self.current = Some(Current { reply: Some(q.reply), voter, ..Current::last(core) });
        true
    }

    /// On a leader, makes the changes that need no request: promotes a learner, removes a dead
    /// voter, or raises the protocol. `replayed`: the Store has replayed the log (R31).
    pub(super) fn tick(
        &mut self,
        core: &mut Core,
        leadership: &mut Leadership,
        reads: &mut Reads,
        replayed: bool,
    ) {
        if !core.is_leader() {
            return;
        }
        catch_up::advance_laps(core);
        versions::forget_silent(core);
        if !self.may_change(core, leadership) || core.is_joint() {
            return;
        }

        let is_idle = self.queue.iter().all(|q| q.waits);
        let roll_call = &mut self.roll_call;
        // Each of these calls may propose a change. The first one that does so skips the rest.
        let proposed = (core.is_outdated() && replayed && versions::raise_protocol(core))
            || (is_idle && catch_up::promote_learner(core))
            || (is_idle && catch_up::remove_dead_voter(core, roll_call, reads))
            || placement::follow(core, leadership, roll_call, reads)
            || (replayed && versions::raise_protocol(core));
        if proposed {
            self.current = Some(Current::last(core));
        }
    }

    /// On a leader, raises the version of the program if it may. Returns whether commands and wakes
    /// must still wait for a raise of either version.
    #[inline]
    pub(super) fn poll_versions(
        &mut self,
        core: &mut Core,
        leadership: &Leadership,
        replayed: bool,
    ) -> bool {
        if core.is_outdated() {
            return !zoo::has(Bug::CommandBeforeRise);
        }
        if core.limits.program > core.sessions.current.program() && core.is_leader() {
            let is_settled =
                self.may_change(core, leadership) && self.queue.iter().all(|q| q.waits);
            return self.program.poll(core, replayed, is_settled);
        }
        false
    }

    /// Handles [`Event::NoGroupYet`](crate::consensus::node::event::Event::NoGroupYet).
    #[cfg(feature = "groups")]
    pub(super) fn on_no_group_yet(&mut self, core: &mut Core) {
        self.program.stop_waiting(core);
    }

    /// Appends the entry that replaces the state of every Store by a backup (R27). The caller is
    /// answered when it is committed.
    pub(super) fn replace_state(
        &mut self,
        core: &mut Core,
        leadership: &Leadership,
        proposals: &mut Proposals,
        backup: BackupId,
        reply: Reply<Applied>,
    ) {
        if !self.may_change(core, leadership) || core.is_outdated() {
            return reply.send(Err(Error::NotLeader { leader: None }));
        }

        let same = core.membership.as_ref().is_some_and(|m| m.index == backup.membership);
        if (!same && !zoo::has(Bug::BackupForOthers)) || core.is_joint() {
            let reason = "the members changed while the backup was sent to them: restore it again";
            return reply.send(Err(Error::membership(reason)));
        }

        if let Err(error) = replacement::prepare(core) {
            return reply.send(Err(error));
        }
        if proposals.append_control(core, envelope::replace(backup), reply) {
            self.current = Some(Current::last(core));
        }
    }
}

/// Appends the entry of a plan to the log.
fn propose(core: &mut Core, plan: Plan) -> Result<(), Error> {
    let (Plan::Record(change) | Plan::Conf { context: change, .. }) = &plan;
    check_size(core, change)?;
    let context = prost::Message::encode_to_vec(change);
    match plan {
        Plan::Record(_) => core.propose_data(envelope::membership(&context)),
        Plan::Conf { change, .. } => {
            propose_conf(core, conf_change::encode(&change), context.into())
        }
    }
}

/// Refuses a change that makes the membership too large, because snapshots and responses carry all
/// of it in one message. Changes that shrink it, or that replace a data directory, always pass.
fn check_size(core: &Core, change: &pb::MembershipChange) -> Result<(), Error> {
    let Some(m) = &core.membership else { return Ok(()) };
    let grows = |new: &pb::Member| {
        let same = |old: &&Member| old.raft_id == new.raft_id || old.node_id == new.node_id;
        m.members.iter().find(same).is_none_or(|old| new.metadata.len() > old.metadata.len())
    };

    let size = m.encode().len() + prost::Message::encoded_len(change);
    let most = core.limits.message_size as usize / 2;
    if size > most && change.upsert.iter().any(grows) {
        return Err(Error::Membership(format!(
            "the members and their metadata would take {size} bytes, above the limit of {most}; \
             shorten the metadata, or raise Config::grpc_message_size on every node to more than \
             twice that"
        )));
    }
    Ok(())
}

/// Appends a configuration change, and checks that the engine has not emptied the entry (H5).
fn propose_conf(core: &mut Core, data: Bytes, context: Bytes) -> Result<(), Error> {
    let entry_type = eraftpb::EntryType::EntryConfChangeV2;
    core.propose(vec![eraftpb::Entry { entry_type, data, context, ..Default::default() }])?;
    if core.raw.raft.pending_conf_index != core.last_index() {
        return Err(Error::membership("another change is pending; try again"));
    }
    Ok(())
}
