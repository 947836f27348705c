//! Finds an upgraded replica that applies commands differently than the old program (R33, R77).
//!
//! Between two programs, other replies may be a rewording, and another digest may be a new encoding
//! of the same rows. Only both together count. Until the version has risen, the older program is
//! taken to be right, however many members run the newer one. So the leader *disputes* each such
//! member: it gets a report like that of a changed replay, is held, and counts towards no majority.
//!
//! Invariants:
//! - Only an old *voter* causes a dispute. Of an old learner, the leader only reports the difference.
//! - An old voter that was outvoted before the upgrade causes no dispute.
//! - A member that equals any old voter is not disputed.
//! - Only the leader knows the evidence. Its successor compares the remembered replies again.

use super::{Leader, Member};
use crate::base::internal::{ChangedReplay, Origin, Verdict};
use crate::base::zoo::{self, Bug};
use crate::consensus::node::core::Core;
use crate::consensus::node::integrity::comparison::hold::dispute_of;
use crate::consensus::node::integrity::comparison::rounds::Round;
use crate::status::comparison::FaultyUpgrade;
use crate::types::{Index, RaftId};

/// How a member differs from the leader, if the two run different programs.
#[derive(Debug, Default)]
pub(super) struct Evidence {
    /// The program and the state that the evidence is about. A restart changes neither.
    of: Origin,
    /// The index and the tick at which the replies were first found to differ.
    in_replies: Option<(Index, u64)>,
    /// The first tick at which further differing replies cause another round.
    next_round: u64,
    /// Whether the states differed in the last round in which both gave a digest.
    in_state: bool,
}

impl Member {
    /// Updates the evidence after an answer. Returns whether the states are to be compared.
    /// `origin` is that of the member, and `own` that of the leader.
    ///
    /// One round is not enough: the first differing reply may be only reworded, and a later one may
    /// follow a changed rule. The pauses between rounds double, or a reworded reply would keep all
    /// databases hashing.
    pub(super) fn weigh_replies(
        &mut self,
        core: &Core,
        origin: Origin,
        own: Option<Origin>,
    ) -> bool {
        // `run` changes with each restart, so it is left out.
        let of = Origin { run: 0, ..origin };
        if self.evidence.of != of {
            self.evidence = Evidence { of, ..Evidence::default() };
        }

        // Another release of the library may compute other digests of both kinds.
        let is_comparable = |own: Origin| {
            own.reply_format.is_some()
                && own.reply_format == origin.reply_format
                && own.release == origin.release
        };
        let differs = self.cursor.has_other_content && own.is_some_and(is_comparable);
        let evidence = &mut self.evidence;
        let is_reported = evidence.in_replies.is_some() && evidence.in_state;
        if !differs || is_reported || core.tick < evidence.next_round {
            return false;
        }

        self.cursor.has_other_content = false;
        let (_, first_tick) = *evidence.in_replies.get_or_insert((self.cursor.checked, core.tick));
        // The pause is as long as the time since the first difference, so it doubles each time.
        evidence.next_round = core.tick + (core.tick - first_tick).max(core.limits.election_tick);
        true
    }
}

impl Leader {
    /// Updates the evidence from a round that has ended.
    pub(super) fn weigh_states(&mut self, core: &Core, round: &Round) {
        let Some(own) = round.digest_of(core.raft_id()) else { return };
        for (id, member) in self.members.iter_mut() {
            if let Some(theirs) = round.digest_of(*id) {
                member.evidence.in_state = theirs != own;
            }
        }
    }

    /// Disputes the upgraded members that this round shows to differ from the old voters.
    pub(super) fn dispute_upgrades(&mut self, core: &Core, verdict: &mut Verdict, round: &Round) {
        let ids = core.members().iter().map(|member| member.raft_id);
        let found = ids.filter_map(|id| self.dispute(core, verdict, round, id));
        for report in Vec::from_iter(found.filter(|_| !zoo::has(Bug::UpgradesOutvote))) {
            verdict.distrust(report.id);
            verdict.set_replay(report.id, Some(&report));
            if let Some(member) = self.members.get_mut(&report.id) {
                member.dispute = Some(Box::new(report));
            }
        }
    }

    fn dispute(
        &self,
        core: &Core,
        verdict: &Verdict,
        round: &Round,
        id: RaftId,
    ) -> Option<ChangedReplay> {
        let own = core.raft_id();
        let new = self.origin(id).filter(|_| verdict.replay_of(id).is_none_or(|r| !r.holds))?;
        let format = new.reply_format?;

        // A Store without a digest is known only by the commands that it has rejected.
        let are_equal = |a, b| match round.digest_of(a).zip(round.digest_of(b)) {
            Some((a, b)) => Some(a == b),
            None => verdict.class_of(a).zip(verdict.class_of(b)).map(|(a, b)| a == b),
        };
        // The index at which the replies of a member have differed from those of this leader.
        let differs_at = |other| {
            let in_content = self.members.get(&other)?.evidence.in_replies.map(|(at, _)| at);
            let sides = verdict.class_of(other).zip(verdict.class_of(own));
            let in_outcome = verdict.differs_in_replies() && sides.is_some_and(|(a, b)| a != b);
            in_content.or(in_outcome.then_some(verdict.since))
        };

        let voters = core.members().iter().map(|m| m.raft_id).filter(|id| !core.is_learner(*id));
        let voters = voters.filter(|id| !verdict.outvotes(*id) || verdict.since > new.upgraded_at);
        let is_older =
            |old: &Origin| old.release == new.release && old.program_version < new.program_version;
        let older =
            Vec::from_iter(voters.filter_map(|id| Some((id, self.origin(id).filter(is_older)?))));
        if older.iter().any(|(old, _)| are_equal(*old, id) == Some(true)) {
            return None;
        }

        // Replies are compared only with the leader's, which stand for those of its equals.
        let is_like_leader = |other| other == own || are_equal(other, own) == Some(true);
        older.into_iter().find_map(|(old, origin)| {
            let unlike = [(old, id), (id, old)].into_iter().find(|(a, _)| is_like_leader(*a))?.1;
            let since = differs_at(unlike).filter(|_| are_equal(old, id) == Some(false))?;
            Some(ChangedReplay {
                id,
                run: dispute_of(new.run),
                first: since,
                last: round.id.index.max(since),
                given_by: origin.program_version,
                replayed_by: new.program_version,
                holds: true,
                disputed_format: Some(format),
                ..ChangedReplay::default()
            })
        })
    }

    /// Whether the states were never found equal since a rollout. Members that have written the
    /// same values in different encodings then differ without a fault.
    pub(super) fn follows_rollout(&self, core: &Core, verdict: &Verdict) -> bool {
        let release = self.origin(core.raft_id()).map(|own| own.release);
        let mut origins = self.members.values().filter_map(|member| member.origin);
        let may_reencode = |o: &Origin| !o.hashes_values && o.upgraded_at > verdict.agreed_at;
        origins.any(|o| may_reencode(&o) || Some(o.release) != release)
    }

    /// Whether all voters run the program of this leader. One that is down has at least its version.
    pub(super) fn has_one_program(&self, core: &Core) -> bool {
        let program = |id| self.origin(id).map(|origin| origin.program);
        let has_risen = core.sessions.current.program() >= core.config.program_version;
        let own = program(core.raft_id());
        let mut voters = core.members().iter().filter(|member| !core.is_learner(member.raft_id));
        voters.all(|voter| program(voter.raft_id).map_or(has_risen, |other| Some(other) == own))
    }

    /// The difference between this leader and a running member with another program version, unless
    /// a replay has shown it.
    pub(in super::super) fn faulty_upgrade(&self, core: &Core) -> Option<FaultyUpgrade> {
        let own = (core.config.program_version, core.raft_id());
        let is_replayed = |id| {
            let report = core.soundness.verdict.replay_of(id);
            report.is_some_and(|report| report.holds && report.disputed_format.is_none())
        };
        let differing = |(id, member): (&RaftId, &Member)| {
            let Evidence { in_replies, in_state, .. } = member.evidence;
            let other = (member.origin?.program_version, *id);
            let (since, _) = in_replies?;
            (in_state && other.0 != own.0 && !is_replayed(own.max(other).1))
                .then_some((other, since))
        };
        let (other, since) = self.members.iter().find_map(differing)?;

        // The pairs are `(program version, raft id)` with unequal versions, so the version decides.
        let (old_version, old) = own.min(other);
        let (version, upgraded) = own.max(other);

        let program = |id| self.origin(id).map(|origin| origin.program);
        let old_members = core.members().iter().filter(|m| program(m.raft_id) == program(old));
        let old_nodes = old_members.map(|member| member.node_id).collect();
        Some(FaultyUpgrade { node: core.node_of(upgraded), version, old_nodes, old_version, since })
    }
}
