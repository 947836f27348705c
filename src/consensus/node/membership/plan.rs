//! Plans a requested membership change (R17): it is already in effect, must wait, is refused, or
//! needs one entry, which is returned. Planning has no side effects.
//!
//! - Members are named by node id. A node that was added before its data directory joined is a
//!   learner without an incarnation. Its reserved raft id goes to the first directory that joins
//!   under that node id.
//! - A change of one member is a simple change. Any other uses joint consensus (Raft thesis,
//!   section 4.3).
//! - A lost data directory is replaced in one change: its raft id is removed, and a new one is
//!   added as a learner. A directory that is still active is never replaced, so that a mistyped
//!   node id cannot remove a healthy member. Nor does a node join at the address of an active one.

use std::collections::BTreeSet;

use bytes::Bytes;
use raft_rs::Changer;

use super::describe;
use super::target::Target;
use crate::base::pb;
use crate::base::zoo::{self, Bug};
use crate::consensus::node::conf_change;
use crate::consensus::node::core::Core;
use crate::consensus::node::event::Change;
use crate::consensus::node::roll_call::RollCall;
use crate::error::Error;
use crate::status::fitness::Unfit;
use crate::types::{
    Incarnation, Member, MemberRole, Membership, NodeId, Progress, RaftId, eraftpb,
};

/// How long a newly admitted data directory may take to send its first message, in election
/// timeouts. During that time no other directory replaces it.
const STARTUP_TIMEOUTS: u64 = 4;

/// What to do about a change that is not refused.
#[derive(Debug)]
pub(super) enum Verdict {
    /// Nothing: the change is in effect, or waits for its node to join or catch up.
    Unchanged(Progress),
    /// Append this entry.
    Append(Plan),
    /// The change removes this leader's vote, so one of these voters must lead first.
    TransferFirst(Vec<RaftId>),
    /// The change takes a vote away, so a quorum of the new voters must answer a roll call first.
    RollCall,
    /// The change cannot be decided yet. If that takes too long, it is refused with this error.
    Wait(Error),
    /// The change waits until its caller times out. The error is only logged.
    Blocked(Error),
}

/// An entry to append.
#[derive(Debug)]
pub(super) enum Plan {
    /// A new configuration, and the matching change of the address book.
    Conf { change: eraftpb::ConfChangeV2, context: pb::MembershipChange },
    /// A change of addresses, metadata or `learner_only` alone.
    Record(pb::MembershipChange),
}

/// Plans changes against the current membership, which must not be joint.
pub(super) struct Planner<'a> {
    core: &'a Core,
    membership: &'a Membership,
    roll_call: &'a RollCall,
}

impl<'a> Planner<'a> {
    pub(super) fn new(core: &'a Core, roll_call: &'a RollCall) -> Result<Self, Error> {
        Ok(Self { core, membership: core.membership.as_ref().ok_or(Error::NoLeader)?, roll_call })
    }

    /// Plans a change that was requested at the tick `since`. An error refuses it.
    pub(super) fn plan(&self, change: &Change, since: u64) -> Result<Verdict, Error> {
        let m = self.membership;
        match change {
            Change::Join { node_id, incarnation, addr, voter } => {
                self.plan_join(joiner(*node_id, *incarnation, addr, !voter), since)
            }
            Change::Announce { node_id, incarnation, addr } => {
                let Some(known) = m.by_incarnation(*node_id, *incarnation) else {
                    return refuse(format!(
                        "node {node_id} with this data directory is not a member of the cluster"
                    ));
                };
                Ok(record(known, Member { addr: addr.clone(), ..known.clone() }))
            }
            Change::AddLearner { node_id, addr } => self.plan_add(*node_id, addr, true),
            Change::AddVoter { node_id, added: true, .. } => self.plan_added(*node_id),
            Change::AddVoter { node_id, addr, .. } => self.plan_add(*node_id, addr, false),
            Change::Promote { node_id } => self.plan_promote(member(m, *node_id)?),
            Change::Demote { node_id } => self.plan_demote(member(m, *node_id)?),
            Change::Remove { node_id } => self.plan_remove(m.by_node(*node_id)),
            Change::Leave { node_id, incarnation } => {
                self.plan_remove(m.by_incarnation(*node_id, *incarnation))
            }
            Change::Replace { old, new } => self.plan_replace(*old, *new),
            Change::SetMembers { voters, learners } => self.plan_set(voters, learners),
            Change::UpdateMember { node_id, addr, metadata } => {
                let known = member(m, *node_id)?;
                Ok(record(known, describe::updated(known, addr.as_ref(), metadata.as_ref())?))
            }
            Change::SetWeight { node_id, weight, .. } => {
                let known = member(m, *node_id)?;
                Ok(record(known, describe::with_weight(known, *weight)?))
            }
        }
    }

    /// A data directory asks to join. `joiner` has no raft id yet.
    fn plan_join(&self, joiner: Member, since: u64) -> Result<Verdict, Error> {
        let m = self.membership;
        if let Some(known) = m.by_incarnation(joiner.node_id, joiner.incarnation) {
            return Ok(record(known, Member { addr: joiner.addr, ..known.clone() }));
        }

        check_new(&joiner)?;
        let others = m.members.iter().filter(|m| m.has_joined() && m.node_id != joiner.node_id);
        for holder in others.filter(|holder| holder.addr == joiner.addr) {
            let taken = Error::Membership(format!(
                "node {} is a member at {}, and is still active. Give node {} an address of its \
                 own; with Config::reuseport, two processes can listen on one port",
                holder.node_id, holder.addr, joiner.node_id
            ));
            if let Some(verdict) = self.while_active(holder.raft_id, since, taken) {
                return verdict;
            }
        }

        let Some(known) = m.by_node(joiner.node_id) else {
            return self.plan_with(|t| t.admit(Member { raft_id: next_raft_id(m), ..joiner }));
        };
        let Member { incarnation, addr, .. } = joiner;
        if !known.has_joined() {
            return Ok(record(known, Member { incarnation, addr, ..known.clone() }));
        }

        let alive = Error::Membership(format!(
            "node {} is a member already, at {}, with another data directory that is still active. \
             If the id is a mistake, choose another. To restart that node with an empty directory, \
             stop its old process first: the empty directory replaces the old one once that has \
             been silent for an election timeout",
            known.node_id, known.addr
        ));
        let old = known.raft_id;
        if let Some(verdict) = self.while_active(old, since, alive) {
            return verdict;
        }

        let learner_only = known.learner_only || joiner.learner_only;
        let new =
            Member { raft_id: next_raft_id(m), incarnation, addr, learner_only, ..known.clone() };
        if zoo::has(Bug::ReadmitUnderOldId) {
            return Ok(record(known, Member { raft_id: old, ..new }));
        }

        let mut target = Target::of(m);
        target.remove(old);
        target.admit(new);
        // Without the old directory there may be no quorum. Then the change waits for other voters.
        match self.lost_quorum(&target.voters) {
            Some(reason) if !target.voters.is_empty() => Ok(Verdict::Blocked(reason)),
            _ => self.plan_target(target),
        }
    }

    /// The verdict on a join that needs the id or the address of a member, which may still run. None
    /// once that member has been silent for an election timeout.
    fn while_active(&self, id: RaftId, since: u64, error: Error) -> Option<Result<Verdict, Error>> {
        let core = self.core;
        let peer = &core.peers[id];
        let timeout = core.limits.election_tick;

        // Messages of the old process that were in flight may arrive shortly after the request.
        if id == core.raft_id() || peer.heard >= Some(since + 2 * core.limits.heartbeat_tick) {
            return Some(Err(error));
        }

        // A directory that was admitted at the tick `at` and not heard since may still be starting.
        // `heard` is None if it was never heard, which compares as less than any tick.
        let starts = |at| peer.heard < Some(at) && core.tick - at <= STARTUP_TIMEOUTS * timeout;
        let may_run =
            core.silent_ticks_as_leader(id) <= timeout || peer.admitted.is_some_and(starts);
        may_run.then_some(Ok(Verdict::Wait(error)))
    }

    fn plan_remove(&self, known: Option<&Member>) -> Result<Verdict, Error> {
        known.map_or(Ok(DONE), |known| self.plan_with(|target| target.remove(known.raft_id)))
    }

    /// Plans a repeated `AddVoter` whose first request has already added the node. By now the node
    /// may vote, still be a learner, or have been removed or demoted.
    fn plan_added(&self, node_id: NodeId) -> Result<Verdict, Error> {
        let what = match self.membership.by_node(node_id) {
            Some(known) if self.votes(known) => return Ok(DONE),
            Some(known) if !known.learner_only => return self.plan_vote(known),
            Some(_) => "stays a learner: it was demoted",
            None => "is no longer a member: it was removed",
        };
        refuse(format!("node {node_id} {what} in the meantime; repeat the request to add it"))
    }

    /// Adds a learner, which is promoted once it has caught up unless `learner_only` is set.
    fn plan_add(&self, node_id: NodeId, addr: &str, learner_only: bool) -> Result<Verdict, Error> {
        let Some(known) = self.membership.by_node(node_id) else {
            // Incarnation 0 marks a member whose data directory has not joined yet.
            let expected = joiner(node_id, Incarnation::from_u128(0), addr, learner_only);
            check_new(&expected)?;
            let raft_id = next_raft_id(self.membership);
            return self.plan_with(|target| target.admit(Member { raft_id, ..expected }));
        };

        if known.addr != addr && known.has_joined() {
            return refuse(format!(
                "node {node_id} is a member already, at {}; update_member gives it another address",
                known.addr
            ));
        }
        if self.votes(known) && learner_only {
            return refuse(format!("node {node_id} is a voter already; demote makes it a learner"));
        }
        if self.votes(known) {
            return Ok(DONE);
        }

        let wanted = Member { addr: addr.to_owned(), learner_only, ..known.clone() };
        if wanted != *known || learner_only {
            Ok(record(known, wanted))
        } else {
            self.plan_vote(known)
        }
    }

    /// Makes a learner a voter if it has caught up. Otherwise reports its progress.
    fn plan_vote(&self, learner: &Member) -> Result<Verdict, Error> {
        if !may_promote(self.core, learner) {
            return Ok(Verdict::Unchanged(self.progress(learner)));
        }
        self.plan_with(|target| target.set_voter(learner))
    }

    fn plan_promote(&self, known: &Member) -> Result<Verdict, Error> {
        if self.votes(known) {
            return Ok(DONE);
        }
        match self.plan_vote(known)? {
            Verdict::Unchanged(_) => self.refuse_vote(known),
            other => Ok(other),
        }
    }

    fn plan_demote(&self, known: &Member) -> Result<Verdict, Error> {
        if !self.votes(known) {
            return Ok(record(known, Member { learner_only: true, ..known.clone() }));
        }
        self.plan_with(|target| target.set_learner(known))
    }

    /// Removes the old member and gives its role to the new one, in one change.
    fn plan_replace(&self, old: NodeId, new: NodeId) -> Result<Verdict, Error> {
        if old == new {
            return refuse(format!(
                "node {old} cannot replace itself. If its data directory is lost, start it with an \
                 empty one, and it rejoins"
            ));
        }

        let new = member(self.membership, new)?;
        let Some(old) = self.membership.by_node(old) else {
            // `old` is gone already, so this is probably a retry of a replacement that has
            // succeeded. Report success if `new` votes, but never promote it here.
            if self.votes(new) {
                return Ok(DONE);
            }
            return refuse(format!(
                "node {old} is not a member, and node {} does not vote; promote makes it a voter",
                new.node_id
            ));
        };

        let mut target = Target::of(self.membership);
        target.remove(old.raft_id);
        if self.votes(old) && !self.votes(new) {
            if !may_promote(self.core, new) {
                return Ok(Verdict::Unchanged(self.progress(new)));
            }
            target.set_voter(new);
        }
        self.plan_target(target)
    }

    fn plan_set(&self, voters: &[NodeId], learners: &[NodeId]) -> Result<Verdict, Error> {
        let mut target = Target::default();
        for node_id in learners {
            if voters.contains(node_id) {
                return refuse(format!(
                    "node {node_id} is listed as both voter and learner; choose one"
                ));
            }
            target.set_learner(member(self.membership, *node_id)?);
        }
        for node_id in voters {
            let known = member(self.membership, *node_id)?;
            if !self.votes(known) && !may_promote(self.core, known) {
                return self.refuse_vote(known);
            }
            target.set_voter(known);
        }

        target.upsert.sort_by_key(|known| known.raft_id);
        target.upsert.dedup();
        self.plan_target(target)
    }

    /// Plans this change of the current members.
    pub(super) fn plan_with(&self, change: impl FnOnce(&mut Target)) -> Result<Verdict, Error> {
        let mut target = Target::of(self.membership);
        change(&mut target);
        self.plan_target(target)
    }

    /// Checks whether the members may become `target`, and returns the next step towards that.
    fn plan_target(&self, target: Target) -> Result<Verdict, Error> {
        let core = self.core;
        let conf = &self.membership.conf_state;
        if target.voters.is_empty() {
            return refuse(match conf.voters[..] {
                [last] => format!(
                    "node {} is the last voter; a cluster without voters could never be used \
                     again. Shut it down instead",
                    core.node_of(last)
                ),
                _ => "no voters would be left; name at least one".to_owned(),
            });
        }

        let before: BTreeSet<RaftId> = conf.voters.iter().copied().collect();
        if target.voters != before
            && let Some(error) = self.lost_quorum(&target.voters)
        {
            return self.refuse_or_wait(error);
        }

        if !before.is_subset(&target.voters) && !self.has_fresh_quorum(&target.voters) {
            return Ok(Verdict::RollCall);
        }

        if let Some(verdict) = self.guard_fit_quorum(&before, &target.voters) {
            return Ok(verdict);
        }

        let stay: Vec<RaftId> = target.voters.intersection(&before).copied().collect();
        let loses_vote = before.contains(&core.raft_id()) && !stay.contains(&core.raft_id());
        if loses_vote && !stay.is_empty() {
            return Ok(Verdict::TransferFirst(stay));
        }
        self.plan_entry(&target)
    }

    /// Builds the entry, after a dry run of the change in the engine (H5).
    fn plan_entry(&self, target: &Target) -> Result<Verdict, Error> {
        let steps = target.steps(&self.membership.conf_state);
        let context = target.context();
        let count = steps.len().max(context.upsert.len());
        let most = conf_change::MAX_CHANGES.min(conf_change::MAX_MEMBERS);
        if count > most {
            return refuse(format!(
                "{count} members would change at once, more than {most}; split the change into \
                 several steps"
            ));
        }
        if steps.is_empty() {
            return Ok(if count == 0 { DONE } else { Verdict::Append(Plan::Record(context)) });
        }

        let mut changer = Changer::new(self.core.raw.raft.prs());
        let mut change = eraftpb::ConfChangeV2::default();
        let dry_run = if steps.len() == 1 {
            changer.simple(&steps)
        } else {
            change.set_transition(eraftpb::ConfChangeTransition::Explicit);
            changer.enter_joint(false, &steps)
        };
        dry_run.map_err(|e| Error::Membership(e.to_string()))?;
        change.set_changes(steps.into());
        Ok(Verdict::Append(Plan::Conf { change, context }))
    }

    /// The error if no quorum of these voters would acknowledge entries.
    fn lost_quorum(&self, voters: &BTreeSet<RaftId>) -> Option<Error> {
        let alive = voters.iter().filter(|id| self.is_alive(**id)).count();
        let quorum = voters.len() / 2 + 1;
        if alive >= quorum || zoo::has(Bug::QuorumIgnored) {
            return None;
        }
        Some(Error::Membership(format!(
            "this would lose the quorum: of {} voters only {alive} would be reachable and keep up \
             with the log, and {quorum} are needed. Restart or reconnect the others first; the \
             leader's health lists them",
            voters.len()
        )))
    }

    /// Whether a quorum of these voters has answered the roll call, and would acknowledge entries.
    fn has_fresh_quorum(&self, voters: &BTreeSet<RaftId>) -> bool {
        let is_present =
            |id: &&RaftId| self.is_alive(**id) && self.roll_call.is_answered_by(self.core, **id);
        voters.iter().filter(is_present).count() > voters.len() / 2
            || zoo::has(Bug::RollCallSkipped)
            || zoo::has(Bug::QuorumIgnored)
    }

    /// The verdict on a change that takes the vote of a fit voter, unless a quorum of fit ones is
    /// left (R62). Any other change cannot make things worse, and may be the repair.
    fn guard_fit_quorum(
        &self,
        before: &BTreeSet<RaftId>,
        after: &BTreeSet<RaftId>,
    ) -> Option<Verdict> {
        let why_unfit = |id: RaftId| match self.membership.by_raft(id) {
            Some(member) if self.is_alive(id) => self.core.why_unfit(self.membership, member),
            _ => Some(Unfit::Silent),
        };
        let is_fit = |id: &&RaftId| why_unfit(**id).is_none();
        let has_answered = |id: &&RaftId| self.roll_call.is_answered_by(self.core, **id);
        let mut leaving = before.difference(after).filter(is_fit);
        leaving.clone().next()?;

        let staying = after.iter().filter(is_fit);
        let counted = staying.clone().filter(has_answered).count();
        // A swap for another fit voter costs nothing.
        if counted > after.len() / 2 || counted >= before.iter().filter(is_fit).count() {
            return None;
        }
        // Only its answer shows whether a voter is about to stop, as one that leaves often is.
        if leaving.any(|id| !has_answered(&id)) || staying.clone().any(|id| !has_answered(&id)) {
            return Some(Verdict::RollCall);
        }

        let cause = |id: &RaftId| {
            Some(format!("node {} {}", self.core.node_of(*id), why_unfit(*id)?.text()))
        };
        Some(Verdict::Wait(Error::Membership(format!(
            "this would leave no quorum of fit voters, because {}. Wait until that has ended, or \
             remove that node first",
            after.iter().filter_map(cause).collect::<Vec<_>>().join(", and ")
        ))))
    }

    fn is_alive(&self, id: RaftId) -> bool {
        self.core.answers(id) && !self.roll_call.is_missed_by(self.core, id)
    }

    /// Refuses a change. A new leader waits first, because it has not heard from all members yet.
    fn refuse_or_wait(&self, error: Error) -> Result<Verdict, Error> {
        if self.core.is_new_leader() { Ok(Verdict::Wait(error)) } else { Err(error) }
    }

    /// Refuses the vote to a learner that has not caught up. If only its Store is behind, the change
    /// waits first, because the leader learns of that Store's progress a heartbeat late.
    fn refuse_vote(&self, learner: &Member) -> Result<Verdict, Error> {
        if self.core.is_in_minority(learner.raft_id) {
            let node = learner.node_id;
            return refuse(format!(
                "the state of node {node} differs from that of a quorum: resync it"
            ));
        }
        if self.core.has_short_disk(learner.raft_id) {
            let node = learner.node_id;
            return refuse(format!(
                "the disk of node {node} is nearly full: free some space there"
            ));
        }
        if !self.core.has_caught_up(learner.raft_id) {
            return self.refuse_or_wait(not_caught_up(learner.node_id, self.progress(learner)));
        }
        Ok(Verdict::Wait(Error::Membership(format!(
            "node {} has not caught up: its Store has applied the log up to index {} of {}. Check \
             its health and retry, or use add_voter, which waits",
            learner.node_id,
            self.core.applied_by(learner.raft_id).unwrap_or(0),
            self.core.commit()
        ))))
    }

    fn votes(&self, member: &Member) -> bool {
        self.membership.role(member.raft_id) == Some(MemberRole::Voter)
    }

    fn progress(&self, learner: &Member) -> Progress {
        let matched = self.core.matched(learner.raft_id);
        let last = self.core.last_index();
        if learner.has_joined() {
            Progress::CatchingUp { matched, last }
        } else {
            Progress::Expected
        }
    }
}

const DONE: Verdict = Verdict::Unchanged(Progress::Done);

fn refuse(reason: String) -> Result<Verdict, Error> {
    Err(Error::Membership(reason))
}

/// Changes the record of a member to `wanted`, if it differs.
fn record(known: &Member, wanted: Member) -> Verdict {
    if *known == wanted {
        return DONE;
    }
    // A `next_raft_id` of 0 leaves the counter as it is.
    let change = pb::MembershipChange { upsert: vec![wanted.to_pb()], next_raft_id: 0 };
    Verdict::Append(Plan::Record(change))
}

fn member(m: &Membership, node_id: NodeId) -> Result<&Member, Error> {
    m.by_node(node_id).ok_or_else(|| {
        Error::Membership(format!("node {node_id} is not a member; add it first, or start it"))
    })
}

fn not_caught_up(node_id: NodeId, progress: Progress) -> Error {
    Error::Membership(match progress {
        Progress::Expected => format!(
            "node {node_id} cannot vote yet: its data directory has not joined. If it is not \
             starting already, start it with a member in its peer list. Then retry, or use \
             add_voter, which waits"
        ),
        Progress::CatchingUp { matched, last } => format!(
            "node {node_id} has not caught up: it holds the log up to index {matched} of {last}, \
             or has not kept up for long enough. Retry later, or use add_voter, which waits"
        ),
        Progress::Done => format!("node {node_id} votes already"),
    })
}

fn joiner(node_id: NodeId, incarnation: Incarnation, addr: &str, learner_only: bool) -> Member {
    let addr = addr.to_owned();
    Member { node_id, raft_id: 0, incarnation, addr, metadata: Bytes::new(), learner_only }
}

fn check_new(joiner: &Member) -> Result<(), Error> {
    if joiner.node_id == 0 || joiner.addr.is_empty() {
        return Err(Error::membership("a member needs an id above 0 and an address"));
    }
    Ok(())
}

fn next_raft_id(m: &Membership) -> RaftId {
    if zoo::has(Bug::RaftIdReused) {
        return 1 + m.members.iter().map(|known| known.raft_id).max().unwrap_or(0);
    }
    m.next_raft_id
}

/// Whether a learner may become a voter now.
pub(super) fn may_promote(core: &Core, learner: &Member) -> bool {
    let id = learner.raft_id;
    let has_applied = core.has_applied(id) || zoo::has(Bug::PromoteUnrestored);
    learner.has_joined()
        && !core.is_in_minority(id)
        && !core.has_short_disk(id)
        && (core.has_caught_up(id) && has_applied || zoo::has(Bug::PromoteUncaught))
}
