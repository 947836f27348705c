//! What a leader concludes from a comparison of states.
//!
//! `Leader::judge` calls `finish_round` on each tick. The result of a round is its `groups`: the
//! members with equal digests, the largest group first. One group means that no difference was
//! found. A round is *declined* if the leader's Store has left it to the followers (`slow_hashes`).
//! `replays` defines the reports of changed replays, and the witnesses against them.

use super::{Ended, Leader};
use crate::base::internal::Verdict;
use crate::consensus::node::core::Core;
use crate::consensus::node::integrity::comparison::rounds::Round;
use crate::consensus::node::integrity::comparison::slow_hashes::{
    is_other_side_away, needs_leader,
};
use crate::consensus::node::integrity::comparison::verdict::Groups;
use crate::status::comparison::{Comparison, LeftOut};

/// Differing replies cause a round. If that round does not confirm the difference, the next such
/// round waits this many times as long as it took, but at most [`LONGEST_PAUSE_TIMEOUTS`] election
/// timeouts.
const PAUSE_FACTOR: u64 = 10;
const LONGEST_PAUSE_TIMEOUTS: u64 = 60;

impl Leader {
    /// Ends the round, if every member has answered or is left out. A round that the leader's Store
    /// has declined may instead set `takes_part`, so that it is repeated with all members (R41).
    pub(super) fn finish_round(&mut self, core: &Core, verdict: &mut Verdict) -> Option<Ended> {
        let (groups, comparison) =
            self.round.as_ref()?.finish(core, |id| self.origin(id).is_some())?;
        let round = self.round.take()?;
        self.clear_replays(core, verdict, &round, &groups);
        self.weigh_states(core, &round);
        self.dispute_upgrades(core, verdict, &round);

        // If the leader's digest is needed, this round is dropped and repeated. No caller is
        // dropped with it, because a round with callers is never declined.
        self.takes_part = round.is_declined
            && (needs_leader(core, verdict, &groups, &comparison)
                || self.may_clear_replay(core, verdict, &round)
                || may_settle_replay(core, verdict, &groups));
        if self.takes_part {
            return None;
        }

        let is_one_sided = is_other_side_away(core, verdict, &comparison);
        self.conclude(core, verdict, &groups, &comparison, core.tick - round.started);
        self.recheck |= round.is_declined && verdict.is_unconfirmed && !is_one_sided;
        Some(Ended { callers: round.callers, comparison })
    }

    /// Whether the digest of this leader could clear a changed replay that a round of the followers
    /// has left open. The member that reports it may not be ready until then (R57).
    fn may_clear_replay(&self, core: &Core, verdict: &Verdict, round: &Round) -> bool {
        let own = core.raft_id();
        verdict.open_replays().filter(|report| round.replays.contains(&report.run)).any(|report| {
            let is_witness = |id| self.witness(id, report.run).is_some();
            if report.id == own {
                self.members.keys().any(|id| is_witness(*id) && round.has_digest_of(*id))
            } else {
                is_witness(own) && round.has_digest_of(report.id)
            }
        })
    }

    /// Clears the changed replay of each member whose state equals that of a witness (R57).
    fn clear_replays(&self, core: &Core, verdict: &mut Verdict, round: &Round, groups: &Groups) {
        let joined = core.members().iter().filter(|member| member.has_joined()).count();
        let are_all_equal = groups.first().is_some_and(|group| group.len() == joined);

        let reports = verdict.changed_replays.iter_mut();
        for report in reports.filter(|report| round.replays.contains(&report.run)) {
            let mut equal = groups.iter().filter(|group| group.contains(&report.id)).flatten();
            let witness = |id: &_| self.witness(*id, report.run);

            // If the rule has changed without a new program version, a member that had lagged may
            // have applied the entry only under the new rule, and still counts as a witness. It
            // then has the same replies as the replay. Such a witness clears the report only if all
            // members have those replies.
            let agrees = |id| id == report.id || witness(&id).is_some_and(|w| w.has_same_replies);
            let is_disputed = report.given_by == report.replayed_by
                && !core.members().iter().all(|member| agrees(member.raft_id));
            let confirms = |id| witness(id).is_some_and(|w| !(is_disputed && w.has_same_replies));

            report.is_cleared |= equal.any(confirms);
            report.is_settled |= are_all_equal;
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
        // Members that the verdict lists as different have equal states.
        let is_refuted = groups.len() == 1 && verdict.is_joined_by(groups);
        let lacks = |why| found.left_out.iter().any(|(_, reason)| *reason == why);
        // A round that a member has missed is repeated, unless a quorum has shown the difference. A
        // member with a full disk misses every round, and would delay the result for ever.
        let is_proven =
            groups.len() > 1 && groups.iter().any(|group| core.is_quorum(|id| group.contains(&id)));
        let is_missed =
            (lacks(LeftOut::Missed) && !is_proven) || (groups.len() < 2 && lacks(LeftOut::TooSlow));

        // A difference in replies stays unconfirmed until a comparison of states decides it.
        if verdict.is_unconfirmed && (is_refuted || is_missed) {
            let longest = LONGEST_PAUSE_TIMEOUTS * core.limits.election_tick;
            self.recheck_after = core.tick + longest.min(PAUSE_FACTOR * took.max(1));
            self.recheck |= is_missed;
        } else if groups.len() > 1 || (found.index >= verdict.since && !lacks(LeftOut::Unreachable))
        {
            verdict.is_unconfirmed = false;
        }
        verdict.replace(groups, found.index);

        // The origin of an unreachable member is forgotten. `Leader::on_answer` then takes its next
        // answer as that of a new run, which causes another comparison.
        for (id, member) in self.members.iter_mut().filter(|_| verdict.has_findings()) {
            let was_away = found.left_out.contains(&(core.node_of(*id), LeftOut::Unreachable));
            member.origin.take_if(|_| was_away);
        }

        let is_partial = found.is_partial || !found.left_out.is_empty();
        if groups.concat().len() > 1 {
            verdict.compared_at = found.index;
            verdict.compared_millis = core.clock;
            verdict.is_partial = is_partial;
        }
        if groups.len() == 1 && found.left_out.is_empty() {
            verdict.agreed_at = found.index;
            if !is_partial {
                verdict.equal_at = found.index;
            }
        }
    }
}

/// Whether only the digest of the leader is missing to show that all members are equal. Until then, a
/// member with a changed replay is no witness in the next rollout (R57).
fn may_settle_replay(core: &Core, verdict: &Verdict, groups: &Groups) -> bool {
    let joined = core.members().iter().filter(|member| member.has_joined()).count();
    groups.first().is_some_and(|group| group.len() + 1 == joined)
        && verdict.open_replays().any(|report| !report.is_settled)
}
