//! The phase between the faults and the healing: no new fault begins, and the present ones last.
//!
//! I17: a *sound majority* takes a write within [`SETTLE_TIMEOUTS`] election timeouts, and its term
//! then stays the same. Its members are a majority of every configuration that may come into force,
//! and reach each other in both directions. Each of them is *sound*:
//! - It runs, with a release that the cluster accepts, and is neither paused nor stopping.
//! - Its disk is intact, has free space, and syncs in less than a third of an election timeout.
//! - Its Store does not hang.
//! - Its connections carry messages of any size. They may be narrow.
//!
//! The other machines keep whatever is wrong with them, and one of them may lead. One machine can
//! get a further fault when the phase begins: see [`Defect`]. The promise has one limit: a machine
//! that loses messages on its bulk lanes must not also be cut off from a member of the majority, or
//! lack disk space.

use std::collections::BTreeSet;

use super::clients::Record;
use super::machine::{Life, Machine};
use super::marks::Mark;
use super::oracle::is_quorum;
use super::plan::Knob;
use super::schedule::{MS, Time};
use super::world::World;
use crate::types::{ConfState, NodeId, Term};

/// For how many election timeouts the phase begins with bursts, which make large entries.
const BURST_TIMEOUTS: u64 = 3;
/// Within how many election timeouts after the bursts a write must succeed, and elections must end.
const SETTLE_TIMEOUTS: u64 = 40;
/// For how many further election timeouts the term is watched.
const STEADY_TIMEOUTS: u64 = 40;
/// The terms of three more attempts to hand over by weight. Each takes up to three.
const TERMS_OF_ATTEMPTS: Term = 9;
/// Within how many election timeouts a leader that is not sound must be replaced, once it has lost
/// its term. Also the longest time without a successful write, once elections have ended.
const GAP_TIMEOUTS: u64 = 20;

/// A fault of one machine that lasts for the whole phase.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Defect {
    /// A bulk lane to or from it hangs at a message of this many bytes or more, as with a wrong MTU.
    HangsAt(u64),
    /// Its bulk lanes carry this many bytes per second.
    Bandwidth(u64),
    /// Each sync takes this long.
    SlowSync(Time),
}

/// The state of the phase.
#[derive(Clone, Copy, Debug)]
pub(super) struct Lasting {
    defect: Option<(NodeId, Defect)>,
}

impl World {
    /// The lasting defect of one of these machines.
    pub(super) fn defect_of(&self, ids: &[NodeId]) -> Option<Defect> {
        self.lasting?.defect.filter(|(id, _)| ids.contains(id)).map(|(_, defect)| defect)
    }

    /// Runs the phase if the plan has it, and a sound majority exists.
    pub(super) fn let_faults_last(&mut self) {
        // The check is about the library, and would only slow down the test of a user's Store.
        if self.plan.get(Knob::Lasting) == 0 || !self.subject.is_own {
            return;
        }
        self.lasting = Some(Lasting { defect: self.draw_defect() });
        if let Some(majority) = self.find_sound_majority() {
            let lasting = self.lasting;
            self.note(|| format!("the faults last, {lasting:?}; {majority:?} are sound"));
            self.demand_service(&majority);
        }
        // The times of arrival on a narrow lane are fixed, so no healing would speed its backlog up.
        if let Some(Lasting { defect: Some((_, Defect::Bandwidth(_))) }) = self.lasting.take() {
            self.run_until(self.net.end_of_backlog().max(self.now()));
        }
    }

    fn draw_defect(&mut self) -> Option<(NodeId, Defect)> {
        let set = |knob| Some(self.plan.get(knob)).filter(|value| *value > 0);
        let defect = set(Knob::HangsAt)
            .map(Defect::HangsAt)
            .or(set(Knob::Bandwidth).map(Defect::Bandwidth))
            .or(set(Knob::SyncMs).map(|millis| Defect::SlowSync(millis * MS)))?;
        Some((self.leader_or_any()?, defect))
    }

    /// Sends a write through the majority in each election timeout, and checks I17.
    fn demand_service(&mut self, majority: &[NodeId]) {
        let timeout = self.election_timeout();
        let bursts_end = self.now() + BURST_TIMEOUTS * timeout;
        let deadline = bursts_end + SETTLE_TIMEOUTS * timeout;
        let end = deadline + STEADY_TIMEOUTS * timeout;
        self.prolong_faults(end);

        let first_term = self.term_of(majority);
        // A narrow link loses nothing, so it is no reason for any election.
        let is_only_narrow = self.plan.faults().is_empty()
            && [Knob::Weights, Knob::SlowCapture].iter().all(|knob| self.plan.get(*knob) == 0)
            && matches!(self.defect_of(majority), Some(Defect::Bandwidth(_)));
        let mut elections_end = if is_only_narrow { self.now() } else { deadline };
        // Leaders try a heavier voter again, ever more rarely, even if its disk makes it lose.
        let lightest = majority.iter().map(|id| self.weight_of(*id)).min();
        let heavier =
            self.ids(|m| !majority.contains(&m.id) && Some(self.weight_of(m.id)) > lightest);
        let is_tried_again = matches!(self.defect_of(&heavier), Some(Defect::SlowSync(_)));
        let mut spare_terms = if is_tried_again { TERMS_OF_ATTEMPTS } else { 0 };
        let mut term = first_term;
        let mut may_be_replaced = true;
        let mut write_due = deadline;
        let mut had_faulty_leader = false;

        while self.now() < end {
            let seen = self.clients.done.len();
            let through = self.chance.fault.pick(majority);
            if self.now() < bursts_end {
                let count = 20 + self.chance.fault.below(100);
                self.burst(through, count);
            } else {
                self.fresh_write(through);
            }
            self.run_until(end.min(self.now() + timeout));
            // A pending change of the members may have ended the majority.
            if !self.is_sound_majority(majority) {
                return self.run_until(end);
            }

            let now = self.now();
            let is_new_write = |r: &Record| r.invoked >= bursts_end && r.is_answered_write();
            if self.clients.done[seen..].iter().any(is_new_write) {
                write_due = write_due.max(now + GAP_TIMEOUTS * timeout);
            }
            assert!(now < write_due, "I17: the sound majority {majority:?} takes no write: {self}");

            let before = std::mem::replace(&mut term, self.term_of(majority));
            let late_terms = if now <= elections_end { 0 } else { term.abs_diff(before) };
            assert!(
                late_terms <= spare_terms,
                "I17: the sound majority {majority:?} keeps holding elections: {self}"
            );
            spare_terms -= late_terms;
            // A leader that is not sound may serve for a long time, and then be replaced once.
            let is_led_by_faulty = self.leader().is_some_and(|id| !majority.contains(&id));
            had_faulty_leader |= is_led_by_faulty;
            may_be_replaced &= term == before || now <= deadline;
            if is_led_by_faulty && may_be_replaced {
                elections_end = elections_end.max(now + GAP_TIMEOUTS * timeout);
            }
        }
        self.hit(Mark::ServedDuringFaults);
        self.marks.hit_if(Mark::FaultyLeaderReplaced, had_faulty_leader && term > first_term);
    }

    fn term_of(&self, ids: &[NodeId]) -> Term {
        let nodes = ids.iter().filter_map(|id| self.machines[id].node());
        nodes.map(|node| node.inspect().term).max().unwrap_or(0)
    }

    /// Makes pauses, stalls and hangs last until this time. Faults that have not struck yet are
    /// called off.
    fn prolong_faults(&mut self, end: Time) {
        let now = self.now();
        for m in self.machines.values_mut() {
            for until in [&mut m.paused_until, &mut m.stalled_until, &mut m.store_hangs_until] {
                if *until > now {
                    *until = end;
                }
            }
            m.vfs.disarm();
            if let Some(r) = m.running() {
                r.store_fault = None;
            }
        }
    }

    /// The largest sound majority.
    fn find_sound_majority(&self) -> Option<Vec<NodeId>> {
        let sound = self.ids(|m| self.is_sound(m));
        let subset = |bits: u32| {
            let chosen = sound.iter().enumerate().filter(|(place, _)| bits >> place & 1 == 1);
            Vec::from_iter(chosen.map(|(_, id)| *id))
        };
        let mut subsets = Vec::from_iter((1..1 << sound.len()).map(subset));
        subsets.sort_by_key(|ids| std::cmp::Reverse(ids.len()));
        subsets.into_iter().find(|ids| self.is_sound_majority(ids))
    }

    fn is_sound_majority(&self, ids: &[NodeId]) -> bool {
        let machines = || ids.iter().map(|id| &self.machines[id]);
        let raft_ids: BTreeSet<_> = machines().filter_map(|m| m.raft_id).collect();
        let reaches = |from: NodeId, to: &Machine| {
            let is_found = || to.raft_id.and_then(|id| self.route(from, id)) == Some(to.id);
            from == to.id || (!self.net.is_cut(from, to.id) && is_found())
        };
        let newest = self.oracle.memberships.values().next_back();
        let held = machines().filter_map(|m| m.node()?.members()).chain(newest);
        let mut confs = held.map(|m| &m.conf_state).chain(self.oracle.possible());
        let is_majority = |conf: &ConfState| is_quorum(conf, 0, |id| raft_ids.contains(&id));

        // A leader that loses entries steps down only if it hears that the others are a quorum.
        let hanging = self.ids(|m| matches!(self.defect_of(&[m.id]), Some(Defect::HangsAt(_))));
        let is_heard = |id: &NodeId| hanging.iter().all(|other| self.net.is_open(*id, *other));
        // A leader without space sends no entries, and its transfer needs the bulk lane.
        let lacks_space = |id: &NodeId| self.machines[id].process().is_some_and(|r| r.lacks_space);

        confs.all(is_majority)
            && !hanging.iter().any(lacks_space)
            && ids.iter().all(is_heard)
            && machines().all(|m| self.is_sound(m) && ids.iter().all(|from| reaches(*from, m)))
    }

    fn is_sound(&self, m: &Machine) -> bool {
        let Life::Running(r) = &m.life else { return false };
        let newest = self.oracle.memberships.values().next_back();
        let is_member = newest.is_some_and(|members| {
            members.by_raft(r.raft_id).is_some() && members.protocol <= m.speaks
        });
        let is_held = m.paused_until.max(m.stalled_until).max(m.store_hangs_until) > self.now();
        let has_bad_disk = m.rotten || m.rolled_back || r.lacks_space;
        let has_defect = match self.defect_of(&[m.id]) {
            Some(Defect::HangsAt(_)) => true,
            Some(Defect::SlowSync(time)) => 3 * time >= self.election_timeout(),
            Some(Defect::Bandwidth(_)) | None => false,
        };
        is_member && !(r.stopping || is_held || has_bad_disk || has_defect)
    }
}
