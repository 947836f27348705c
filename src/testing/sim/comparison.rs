//! The comparison of replicas (R33).
//!
//! In every run, the nodes compare their replies and states, and must report no difference. The
//! releases count as programs whose digests differ. At the end of a run with the simulator's own
//! Store, the Store of one node goes wrong at a random entry, and every member must name that node
//! and that entry. A restart then replays it correctly, which the node must notice (R57).

use std::time::Duration;

use super::applier::state_of;
use super::life::Crash;
use super::marks::Mark;
use super::plan::Knob;
use super::schedule::{MS, SECOND, Time};
use super::subject::{Act, DIGEST, Op, mix};
use super::world::World;
use crate::call::reply::reply;
use crate::config::Checks;
use crate::consensus::node::event::{ComparisonEvent, Digested, Event};
use crate::status::comparison::{Comparison, Replicas};
use crate::store::digest::{of_last_batch, program};
use crate::store::{Command, Store};
use crate::types::digest::{Program, ReplyDigest, RoundId, StateDigest};
use crate::types::{Index, NodeId};

/// How long the members may take to name a node whose replies differ.
const NAMED_WITHIN: Time = 10 * SECOND;

/// A Store that goes wrong.
#[derive(Debug)]
pub(super) struct Divergence {
    node: NodeId,
    /// How many commands it still applies correctly.
    correct: u64,
    /// Whether it rejects the command. Otherwise it applies a different one.
    rejects: bool,
    /// The entry at which it went wrong.
    index: Option<Index>,
}

impl Divergence {
    /// The position of the command that the Store of this node gets wrong, and what it applies in
    /// its place.
    pub(super) fn spoil(&mut self, id: NodeId, batch: &[Command<'_>]) -> Option<(usize, Vec<u8>)> {
        // A delete may be rejected on every node, and then no reply differs.
        let decode = |(at, c): (_, &Command<'_>)| {
            Some((at, c.context.index, Op::decode(c.data).filter(|op| op.act != Act::Delete)?))
        };
        let mine = batch.iter().enumerate().filter(|_| id == self.node);
        for (at, index, op) in mine.filter_map(decode) {
            if self.index.is_none() && self.correct == 0 {
                self.index = Some(index);
                let other = Op { id: !op.id, ..op };
                return Some((at, if self.rejects { Vec::new() } else { other.encode() }));
            }
            self.correct = self.correct.saturating_sub(1);
        }
        None
    }
}

/// The settings of a node, and its program.
pub(super) fn checks(speaks: u32, store: &dyn Store) -> (Checks, Program) {
    let checks = Checks::default().compare_every(Duration::from_secs(3)).reply_format(speaks);
    (checks, program(speaks, store))
}

/// The digests of the last batch, as the program of this release computes them.
pub(super) fn replied(speaks: u32, store: &dyn Store) -> Vec<Event> {
    let event = |&(index, digest): &(Index, ReplyDigest)| {
        Event::Comparison(ComparisonEvent::Replied {
            index,
            digest: ReplyDigest { content: digest.content ^ speaks, ..digest },
        })
    };
    of_last_batch(store).iter().map(event).collect()
}

impl World {
    pub(super) fn digest(&mut self, id: NodeId, epoch: u64, round: RoundId, may_decline: bool) {
        // Also in the healed cluster, where a leader that has gone wrong must still be found (R41).
        if may_decline && self.plan.get(Knob::SlowCapture) > 0 {
            let digested = Digested::Declined;
            return self.complete(
                id,
                epoch,
                Event::Comparison(ComparisonEvent::Digested { round, digested }),
            );
        }
        let Some(r) = self.machines[&id].process() else { return };
        let compute = async { r.store.digest().await?.map(|view| view.compute()).transpose() };
        let digested = match self.caller.must(id, "digest", None, compute) {
            Ok(Some(digest)) => {
                let value = digest ^ u64::from(self.machines[&id].speaks);
                Digested::Digest(StateDigest { value, is_partial: false })
            }
            Ok(None) => Digested::Unsupported,
            Err(error) => Digested::Failed(error.to_string()),
        };
        self.complete(id, epoch, Event::Comparison(ComparisonEvent::Digested { round, digested }));
    }

    pub(super) fn publish_replicas(&mut self, id: NodeId, replicas: Replicas) {
        let is_wrong = self.divergence.as_ref().is_some_and(|wrong| wrong.index.is_some());
        if let Some(difference) = replicas.difference.as_ref().filter(|_| !is_wrong) {
            panic!("R33: node {id} reports that the replicas differ: {difference}");
        }
        self.marks.hit_if(Mark::StatesCompared, replicas.compared_at > 0 && !self.faults_stopped);
        if let Some(r) = self.at(id).running() {
            r.replicas = replicas;
        }
    }

    /// Lets a Store go wrong in the healed cluster, and requires that it is found.
    pub(super) fn demand_detection(&mut self) {
        let has_gone_wrong = |w: &Self| w.divergence.as_ref().is_some_and(|d| d.index.is_some());
        // A change of the cluster before the Store has gone wrong ends only that attempt.
        while self.subject.mixed && self.members_up().len() > 1 && !has_gone_wrong(self) {
            self.let_a_store_go_wrong();
        }
        self.marks.hit_if(Mark::NothingToCompare, self.subject.mixed && !has_gone_wrong(self));
    }

    fn let_a_store_go_wrong(&mut self) {
        let members = self.members_up();
        let programs = members.iter().map(|id| self.machines[id].speaks);
        let is_one_program = programs.clone().min() == programs.max();
        let rng = &mut self.chance.fault;
        let (node, correct) = (rng.pick(&members), rng.below(5));
        // Different programs compare only which commands were rejected.
        let rejects = !is_one_program || rng.one_in(2);
        self.divergence = Some(Divergence { node, correct, rejects, index: None });
        let installs = self.marks.count(Mark::SnapshotInstalled);
        // A request from the first phase may still remove a member. A snapshot repairs a wrong
        // state, or spreads it.
        let is_disturbed = |w: &Self| {
            w.marks.count(Mark::SnapshotInstalled) != installs
                || members.iter().any(|id| !w.machines[id].is_up() || w.was_removed(*id))
        };
        let mut after = self.chance.fault.below(3);
        let index = loop {
            let index = self.divergence.as_ref().and_then(|wrong| wrong.index);
            match index {
                _ if is_disturbed(self) => return,
                Some(index) if after == 0 => break index,
                _ => after -= u64::from(index.is_some()),
            }
            self.write_and_rest();
        };
        self.note(|| format!("the Store of node {node} has gone wrong at entry {index}"));
        if self.chance.fault.one_in(3) {
            self.ask_to_transfer();
        }
        let end = self.now() + NAMED_WITHIN;
        while let Some(id) = members.iter().find(|id| !self.names(**id, node, index, &members)) {
            if is_disturbed(self) {
                return;
            }
            let said = self.machines[id].process().map(|r| &r.replicas.difference);
            // If the wrong node runs an older program, it counts as right, and others are disputed (R77).
            if said.is_some_and(|said| said.as_ref().is_some_and(|found| found.in_replay)) {
                return;
            }
            assert!(self.now() < end, "R33: node {node} differs since {index}; {id} says {said:?}");
            self.run_until(self.now() + 100 * MS);
        }
        self.hit(Mark::DivergenceNamed);
        self.check_comparison();
        self.check_replay(node, index);
    }

    /// Kills the node that has answered this entry wrongly, and requires that its replay reports it.
    fn check_replay(&mut self, id: NodeId, index: Index) {
        let status = |w: &Self| Some(w.machines[&id].process()?.replica.node().status());
        self.run_until(self.now() + 2 * SECOND);
        let is_in_memory =
            self.machines[&id].process().is_some_and(|r| r.store.applied().is_none());
        if !is_in_memory || status(self).is_none_or(|status| status.snapshot >= index) {
            return;
        }
        self.crash(id, Crash::Kill);
        self.boot(id);
        let end = self.now() + NAMED_WITHIN;
        while let Some(status) = status(self).filter(|status| status.snapshot < index) {
            if status.health.contains(&format!("has replayed entry {index} ")) {
                return;
            }
            // Later replies may differ too, and then the report can have a range.
            if status.health.contains("has replayed some of the entries") {
                return;
            }
            assert!(self.now() < end, "R57: node {id} replays entry {index}: {}", status.health);
            self.run_until(self.now() + 10 * MS);
        }
    }

    fn write_and_rest(&mut self) {
        if let Some(leader) = self.leader() {
            self.fresh_write(leader);
        }
        self.run_until(self.now() + 10 * MS);
        self.demand_rest();
    }

    /// Whether a member reports that `node` alone differs from the other members, since `index`.
    fn names(&self, id: NodeId, node: NodeId, index: Index, members: &[NodeId]) -> bool {
        let found = self.machines[&id].process().and_then(|r| r.replicas.difference.clone());
        found.is_some_and(|found| {
            let mut groups = [vec![found.majority], found.others].concat();
            groups.retain(|group| !group.is_empty());
            // A machine that has restarted since the phase began may be in the group too.
            let has_others =
                |group: &Vec<_>| members.iter().all(|m| *m == node || group.contains(m));
            (found.since, found.in_replies, groups.len()) == (index, true, 2)
                && groups.contains(&vec![node])
                && groups.iter().any(has_others)
        })
    }

    /// Requires that a comparison puts no different states into one group.
    fn check_comparison(&mut self) {
        let Some(Comparison { groups, .. }) = self.compare() else { return };
        for group in groups {
            let state = |id: &NodeId| {
                let call = state_of(&*self.machines[id].process()?.store);
                Some(mix(DIGEST, &self.caller.must(*id, "capture", None, call).ok()?))
            };
            let states = group.iter().filter_map(state);
            assert_eq!(states.clone().min(), states.max(), "R33: {group:?} are said to agree");
        }
    }

    /// Asks the leader for a comparison. None if it loses its leadership first.
    fn compare(&mut self) -> Option<Comparison> {
        let (reply, mut waiter) = reply(None);
        self.request(self.leader()?, Event::Comparison(ComparisonEvent::Compare { reply }));
        let end = self.now() + NAMED_WITHIN;
        loop {
            self.run_until(self.now() + 100 * MS);
            if let Some(answer) = waiter.answer() {
                return answer.ok();
            }
            assert!(self.now() < end, "R33: a comparison in a healed cluster never ends: {self}");
        }
    }
}
