//! The *verdict*: which replicas are known to hold different states, and which of them are the
//! majority (R33, R49).
//!
//! The leader updates the verdict in `Leader::judge`, and sends it in its heartbeats. Every member
//! keeps a copy, so that it survives a change of leader. `proto/internal.proto` defines the fields.
//!
//! One comparison sorts members into *groups* with equal digests. From all comparisons so far, the
//! verdict keeps *classes* of equal members (`classes`). It has none while no difference is known,
//! and otherwise at least two. The side of a member without a class is unknown.
//!
//! A class becomes the majority only if its members that count are a quorum (`counted`). It stays
//! the majority until it splits, or the operator resyncs a member from another class. While there is
//! no majority, one class may serve calls alone (`serving`).

mod classes;
mod counted;
mod serving;

use crate::base::internal::{Class, Verdict};
use crate::base::zoo::{self, Bug};
use crate::consensus::node::core::Core;
use crate::consensus::node::peers::MAX_LISTED;
use crate::status::comparison::Difference;
use crate::types::{NodeId, RaftId};

/// Members, grouped by equal digests at one index.
pub(super) type Groups = Vec<Vec<RaftId>>;

/// The digest of a member, and the id of its program.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sample {
    pub(super) id: RaftId,
    pub(super) program: u64,
    pub(super) digest: u64,
}

/// Groups members by their digests, the largest group first. A result with two or more groups
/// proves a difference.
///
/// Equal digests agree whatever the program. Unequal digests prove a difference only between
/// members that run the same program, because another program may encode the same state differently
/// (R33). So the result has only the groups in which one such program occurs. If no program occurs
/// in two groups, the result is the largest group alone.
pub(super) fn group(samples: &[Sample]) -> Groups {
    let mut groups: Vec<Vec<Sample>> = Vec::new();
    for sample in samples {
        match groups.iter_mut().find(|group| group.iter().any(|s| s.digest == sample.digest)) {
            Some(group) => group.push(*sample),
            None => groups.push(vec![*sample]),
        }
    }
    groups.sort_by_key(|group| std::cmp::Reverse(group.len()));

    let runs = |group: &[Sample], program| {
        group.iter().any(|s| s.program == program) || zoo::has(Bug::ProgramsCompared)
    };
    let mut programs = samples.iter().map(|s| s.program);
    match programs.find(|p| groups.iter().filter(|group| runs(group, *p)).count() > 1) {
        Some(program) => groups.retain(|group| runs(group, program)),
        None => groups.truncate(1),
    }

    groups.iter().map(|group| group.iter().map(|s| s.id).collect()).collect()
}

impl Class {
    fn has(&self, id: RaftId) -> bool {
        self.members.iter().any(|member| member.id == id)
    }
}

impl Verdict {
    /// Whether this verdict was written after `other`: in a later term, or in the same term with a
    /// higher serial number. None stands for the initial verdict, which no leader has changed.
    pub(super) fn is_newer_than(&self, other: Option<&Self>) -> bool {
        (self.term, self.serial) > other.map_or((0, 0), |other| (other.term, other.serial))
    }

    /// Whether the verdict fits into a heartbeat.
    pub(super) fn is_within_limit(&self) -> bool {
        // An empty class counts as one member, so that the number of classes is bounded too.
        let placed = self.classes.iter().map(|class| class.members.len().max(1)).sum::<usize>();
        let lists =
            [placed, self.counted.len(), self.changed_replays.len(), self.opposed_nodes.len()];
        let abstainers = self.changed_replays.iter().map(|report| report.abstainers.len());
        abstainers.chain(lists).all(|length| length <= MAX_LISTED)
    }

    pub(in crate::consensus::node) fn has_difference(&self) -> bool {
        !self.classes.is_empty()
    }

    /// Whether it holds a difference, or a changed replay.
    pub(in crate::consensus::node) fn has_findings(&self) -> bool {
        self.has_difference() || !self.changed_replays.is_empty()
    }

    /// The position in `classes` of the class of a member. None if its side is unknown.
    pub(super) fn class_of(&self, id: RaftId) -> Option<usize> {
        self.classes.iter().position(|class| class.has(id))
    }

    /// Records that the state of a member is a copy of the leader's, so that it no longer counts.
    pub(super) fn note_copy(&mut self, id: RaftId) {
        if !zoo::has(Bug::CopyCounts) {
            self.stop_counting(id);
        }
    }

    /// Records that the operator has chosen the state of `source` for a member. That decision lets
    /// the member count although it is a copy. Any class but that of `source` loses its mark as the
    /// majority, and the class of `source` serves if only one does.
    pub(super) fn note_resync(&mut self, id: RaftId, source: Option<RaftId>) {
        self.start_counting(id);

        let Some(chosen) = source.and_then(|source| self.class_of(source)) else { return };
        self.move_serving(id, chosen);
        for (at, class) in self.classes.iter_mut().enumerate() {
            class.is_majority &= at == chosen;
        }
    }

    /// Sets `is_majority` on the class that is the majority now. That class then stays the majority
    /// when voters are added or removed.
    pub(super) fn mark_majority(&mut self, core: &Core) {
        // `majority` returns a shared reference, so the class is looked up again by a member.
        let first = self.majority(core).and_then(|class| class.members.first()).map(|m| m.id);
        if let Some(majority) = first.and_then(|id| self.class_of(id)) {
            self.classes[majority].is_majority = true;
        }
    }

    /// Whether replies have differed, at any index.
    pub(super) fn differs_in_replies(&self) -> bool {
        self.in_replies || self.has_other_replies
    }

    /// Takes the mark of the majority from the class of a member that no longer counts.
    pub(super) fn distrust(&mut self, id: RaftId) {
        self.classes.iter_mut().for_each(|class| class.is_majority &= !class.has(id));
    }

    /// Whether a member differs from the marked majority. It needs no membership.
    pub(crate) fn outvotes(&self, id: RaftId) -> bool {
        let majority = self.classes.iter().find(|class| class.is_majority);
        self.class_of(id).is_some() && majority.is_some_and(|class| !class.has(id))
    }

    /// The members that have a class other than the majority. Empty if there is no majority.
    pub(super) fn minority(&self, core: &Core) -> Vec<RaftId> {
        let Some(majority) = self.majority(core) else { return Vec::new() };
        let all = self.classes.iter().flat_map(|class| &class.members).map(|member| member.id);
        all.filter(|id| !majority.has(*id)).collect()
    }

    /// The difference as callers see it, by node ids. None if fewer than two sides have members.
    pub(super) fn difference(&self, core: &Core) -> Option<Difference> {
        let nodes = |class: &Class| {
            let known = core.members().iter().filter(|member| class.has(member.raft_id));
            let mut nodes: Vec<NodeId> = known.map(|member| member.node_id).collect();
            nodes.sort_unstable();
            nodes
        };
        let majority = self.majority(core).map(nodes).unwrap_or_default();
        let mut others: Vec<_> = self.classes.iter().map(nodes).collect();
        others.retain(|group| !group.is_empty() && *group != majority);
        others.sort();

        // Without a majority, the result names the members that do not count towards one.
        let is_copy = |id| self.class_of(id).is_some() && !self.counts(id) && majority.is_empty();
        let copies = core.members().iter().filter(|m| is_copy(m.raft_id)).map(|m| m.node_id);
        let copies = copies.collect();

        let Self { since, in_replies, equal_at, .. } = *self;
        // Equal states are reported only if they were found before the difference; 0: none.
        let equal_at = if equal_at < since { equal_at } else { 0 };
        let sides = others.len() + usize::from(!majority.is_empty());
        (sides > 1).then_some(Difference {
            since,
            in_replies,
            equal_at,
            majority,
            others,
            copies,
            in_replay: core.opposed_replays().next().is_some(),
        })
    }

    /// The class that is marked as the majority, or else the class whose counted members are a
    /// quorum of the voters. None if there is neither.
    pub(super) fn majority(&self, core: &Core) -> Option<&Class> {
        // A member whose replay has changed a reply counts only if its report is cleared, or all
        // states were found equal since (R57).
        let counts =
            |id| self.counts(id) && self.replay_of(id).is_none_or(|report| report.is_settled);
        let has_quorum = |class: &&Class| core.is_quorum(|id| class.has(id) && counts(id));
        let marked = self.classes.iter().find(|class| class.is_majority);
        marked.or_else(|| self.classes.iter().find(has_quorum))
    }
}

#[cfg(test)]
mod released;

#[cfg(test)]
mod tests {
    use super::*;

    /// Groups such as "12 3".
    pub(super) fn groups(text: &str) -> Groups {
        text.split(' ').map(|group| group.bytes().map(|b| (b - b'0').into()).collect()).collect()
    }

    #[test]
    fn unequal_digests_count_only_within_one_program() {
        for (samples, expected) in [
            ([(7, 1), (7, 1), (7, 2)], "12 3"),
            ([(7, 1), (7, 1), (8, 2)], "12"),
            ([(7, 1), (8, 1), (9, 1)], "123"),
            ([(7, 1), (8, 1), (8, 2)], "12 3"),
            ([(7, 1), (8, 2), (8, 3)], "2 3"),
        ] {
            let sample = |(id, (program, digest))| Sample { id, program, digest };
            let samples: Vec<Sample> = (1..).zip(samples).map(sample).collect();
            assert_eq!(group(&samples), groups(expected), "{samples:?}");
        }
    }
}
