//! Finds an upgraded database that applies commands differently than the old program (R33).
//!
//! Between two programs, other replies may be a rewording, and another digest may be a new encoding
//! of the same rows. Only both together are reported. Invariants:
//! - It never changes the verdict, so no member becomes unready, avoided or isolated.
//! - Only the leader knows of it. Its successor compares the remembered replies again.

use super::{Leader, Member};
use crate::base::internal::Origin;
use crate::consensus::node::core::Core;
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

    /// The difference between this leader and a running member with another program version.
    pub(in super::super) fn faulty_upgrade(&self, core: &Core) -> Option<FaultyUpgrade> {
        let own = (core.limits.program, core.raft_id());
        let differing = |(id, member): (&RaftId, &Member)| {
            let Evidence { in_replies, in_state, .. } = member.evidence;
            let versions = member.origin.and(core.peers[*id].versions)?;
            let (since, _) = in_replies?;
            (in_state && versions.program != own.0).then_some(((versions.program, *id), since))
        };
        let (other, since) = self.members.iter().find_map(differing)?;

        // The pairs are `(program version, raft id)` with unequal versions, so the version decides.
        let (old_version, old) = own.min(other);
        let (version, upgraded) = own.max(other);

        // A member reports a lower version than it runs while it checks its replay.
        let program = |id| self.origin(id).map(|origin| origin.program);
        let old_members = core.members().iter().filter(|m| program(m.raft_id) == program(old));
        let old_nodes = old_members.map(|member| member.node_id).collect();
        Some(FaultyUpgrade { node: core.node_of(upgraded), version, old_nodes, old_version, since })
    }
}
