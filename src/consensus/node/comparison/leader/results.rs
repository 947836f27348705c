//! What a leader concludes from a comparison of states.

use super::{Ended, Leader, Second};
use crate::base::internal::{Turn, TurnEnd, Verdict};
use crate::consensus::node::comparison::rounds::Round;
use crate::consensus::node::comparison::turns::{
    Next, OwnTurn, Partial, is_follower_quorum, is_other_side_away,
};
use crate::consensus::node::comparison::verdict::Groups;
use crate::consensus::node::comparison::wire;
use crate::consensus::node::core::Core;
use crate::status::comparison::{Comparison, LeftOut};

/// After a round that differing replies have caused in vain, the next such round waits this many
/// times as long as it took, but at most [`LONGEST_PAUSE_TIMEOUTS`] election timeouts.
const PAUSE_FACTOR: u64 = 10;
const LONGEST_PAUSE_TIMEOUTS: u64 = 60;

impl Leader {
    /// Ends the round, if every member has answered or is left out.
    pub(super) fn finish_round(&mut self, core: &Core, verdict: &mut Verdict) -> Option<Ended> {
        let finished = self.round.as_ref()?.finish(core, |id| self.origin(id).is_some())?;
        let mut round = self.round.take()?;
        let combined = self.combine(core, verdict, &mut round);
        let is_complete = combined.is_some() || !round.is_declined;
        let (groups, comparison) = combined.unwrap_or(finished);
        self.clear_replays(core, verdict, &round, &groups);
        if is_complete {
            self.left_out_since = None;
        } else if groups.concat().len() > 1 {
            self.left_out_since.get_or_insert(round.started);
        }
        let is_one_sided = is_other_side_away(core, verdict, &comparison);
        let partial = Partial {
            groups: &groups,
            has_callers: !round.callers.is_empty(),
            is_urgent: round.is_urgent,
            is_second: matches!(self.second, Second::Wanted(_)),
            is_one_sided,
            is_overdue: self.is_overdue(core),
        };
        let next = if is_complete { Next::Conclude } else { partial.next(core, verdict) };
        if !is_complete && next != Next::Repeat {
            self.end_second(None);
        }
        if matches!(next, Next::Conclude | Next::ConcludeAndHandOver) {
            self.conclude(core, verdict, &groups, &comparison, core.tick - round.started);
        }
        match next {
            Next::Conclude => {
                self.recheck |= round.is_declined && verdict.is_unconfirmed && !is_one_sided;
                Some(Ended::Compared(round.callers, comparison))
            }
            Next::HandOver | Next::ConcludeAndHandOver => {
                let ids = groups.into_iter().next().unwrap_or_default();
                let equal = ids.iter().filter_map(|id| self.origin(*id)).collect();
                let turn = Turn { index: round.id.index, equal };
                Some(Ended::HandOver(OwnTurn::new(core, turn, ids, round.callers)))
            }
            Next::Repeat => {
                self.callers.append(&mut round.callers);
                self.takes_part = true;
                None
            }
        }
    }

    /// Keeps the result for the previous leader, if that waits for one.
    pub(super) fn end_second(&mut self, result: Option<&Comparison>) {
        if let Second::Wanted(_) = self.second {
            let result = result.cloned().map(wire::to_message);
            self.second = Second::Ended(Box::new(TurnEnd { result }));
        }
    }

    /// The result of a second round together with the first, unless it shows a new difference
    /// that the followers alone do not decide.
    fn combine(
        &self,
        core: &Core,
        verdict: &Verdict,
        round: &mut Round,
    ) -> Option<(Groups, Comparison)> {
        let Second::Wanted(turn) = &self.second else { return None };
        let own = core.raft_id();
        // A member that has restarted or replaced its state since then has another origin.
        let was_equal = |id| self.origin(id).is_some_and(|origin| turn.equal.contains(&origin));
        let mut equal = Vec::from_iter(self.members.keys().copied());
        equal.retain(|id| was_equal(*id) && verdict.class_of(*id) == verdict.class_of(own));
        if !round.is_declined || !was_equal(own) || !round.borrow_digest(core, &equal) {
            return None;
        }
        let (groups, mut comparison) = round.finish(core, |id| self.origin(id).is_some())?;
        if groups.len() == 1 {
            // Nothing is known about this state above the first round.
            comparison.index = comparison.index.min(turn.index);
        }
        let is_decided =
            groups.iter().any(|group| group.contains(&own) && is_follower_quorum(core, group));
        (is_decided || verdict.explains(&groups)).then_some((groups, comparison))
    }

    /// Clears the changed replay of each member whose state equals that of a witness (R57).
    fn clear_replays(&self, core: &Core, verdict: &mut Verdict, round: &Round, groups: &Groups) {
        let reports = verdict.changed_replays.iter_mut();
        for report in reports.filter(|report| round.replays.contains(&report.run)) {
            let mut equal = groups.iter().filter(|group| group.contains(&report.id)).flatten();
            let witness = |id: &_| self.witness(*id, report.run);
            // If the version was not raised, a member that has lagged may know only the new rule.
            let agrees = |id| id == report.id || witness(&id).is_some_and(|w| w.has_same_replies);
            let is_disputed = report.given_by == report.replayed_by
                && !core.members().iter().all(|member| agrees(member.raft_id));
            let confirms = |id| witness(id).is_some_and(|w| !(is_disputed && w.has_same_replies));
            report.is_cleared |= equal.any(confirms);
        }
    }

    /// Updates the verdict from a round that has finished after `took` ticks.
    fn conclude(
        &mut self,
        core: &Core,
        verdict: &mut Verdict,
        groups: &Groups,
        found: &Comparison,
        took: u64,
    ) {
        let is_refuted = groups.len() == 1 && verdict.is_joined_by(groups);
        let lacks = |why| found.left_out.iter().any(|(_, reason)| *reason == why);
        // A member with a full disk misses every round, and must not delay what a quorum has shown.
        let is_proven =
            groups.len() > 1 && groups.iter().any(|group| core.is_quorum(|id| group.contains(&id)));
        let is_missed =
            (lacks(LeftOut::Missed) && !is_proven) || (groups.len() < 2 && lacks(LeftOut::TooSlow));
        if verdict.is_unconfirmed && (is_refuted || is_missed) {
            let longest = LONGEST_PAUSE_TIMEOUTS * core.limits.election_tick;
            self.recheck_after = core.tick + longest.min(PAUSE_FACTOR * took.max(1));
            self.recheck |= is_missed;
        } else if groups.len() > 1 || (found.index >= verdict.since && !lacks(LeftOut::Unreachable))
        {
            verdict.is_unconfirmed = false;
        }
        verdict.replace(groups, found.index);
        // The next answer of a member that was away causes another comparison.
        for (id, member) in self.members.iter_mut().filter(|_| verdict.has_difference()) {
            let was_away = found.left_out.contains(&(core.node_of(*id), LeftOut::Unreachable));
            member.origin.take_if(|_| was_away);
        }
        let is_partial = found.is_partial || !found.left_out.is_empty();
        if groups.concat().len() > 1 {
            (verdict.compared_at, verdict.compared_millis) = (found.index, core.clock);
            verdict.is_partial = is_partial;
        }
        if groups.len() == 1 && found.left_out.is_empty() {
            verdict.agreed_at = found.index;
            verdict.equal_at = if is_partial { verdict.equal_at } else { found.index };
        }
    }
}
