//! The *verdict*: which replicas are known to hold different states, and which of them are the
//! majority (R33, R49).
//!
//! The leader updates the verdict in `Leader::judge`, and sends it in its heartbeats. Every member
//! keeps a copy, so that it survives a change of leader. `proto/internal.proto` defines the fields.
//!
//! | word | meaning |
//! | --- | --- |
//! | group | Members with equal digests in one comparison. A group is an input to the verdict. |
//! | class | Members that the verdict lists as equal, from all comparisons so far. |
//! | majority | The class that is taken to have the right state. There may be none. |
//! | serving | Without a majority: the class that alone serves calls. That does not make it right. |
//! | copy | A member whose state may come from a snapshot that already held the difference. |
//! | witness | A member that counts towards a majority. |
//!
//! The verdict has no classes while no difference is known, and otherwise at least two. The side of
//! a member without a class is unknown.
//!
//! A copy agrees with its source whether or not that source is right, so it must not count. Suppose
//! the voters 1, 2 and 3 have the classes {1} and {2}, and node 3 is down. All three are witnesses,
//! and no class is a quorum. Node 3 returns, and gets a snapshot from the leader, node 1. The next
//! comparison finds the class {1, 3}, with two of three voters. But node 3 is no witness any more,
//! so there is still no majority. If the operator had ordered that copy with a resync, node 3 would
//! count.
//!
//! So `Verdict::witnesses` goes through these steps:
//! 1. It is empty until a difference is found. An empty list means that all members count.
//! 2. `call_witnesses` fills it with the voters of that moment.
//! 3. `note_copy` strikes a member out, and `note_resync` adds a member.
//! 4. `prune` empties it when the difference ends.
//!
//! The *witnesses against a changed replay* in `replays` are unrelated to this list.
//!
//! Invariants:
//! - A member gets a class of its own only if its digest has differed from another at one index. It
//!   may still equal a class that took no part then; a comparison of states joins the two.
//! - Equal replies never join two classes, because the states may still differ. Only equal states
//!   and a replaced state do.
//! - A class becomes the majority only if its witnesses are a quorum. It stays the majority until
//!   it splits, or the operator resyncs a member from another class.

use crate::base::internal::{Class, Placed, Verdict};
use crate::base::zoo::{self, Bug};
use crate::consensus::node::core::Core;
use crate::consensus::node::peers::MAX_LISTED;
use crate::status::comparison::Difference;
use crate::types::{Index, NodeId, RaftId};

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

/// The position of the group that holds this member.
fn position(groups: &Groups, id: RaftId) -> Option<usize> {
    groups.iter().position(|group| group.contains(&id))
}

impl Class {
    fn has(&self, id: RaftId) -> bool {
        self.members.iter().any(|member| member.id == id)
    }

    /// The positions of the groups that hold a member of this class.
    fn spread(&self, groups: &Groups) -> Vec<usize> {
        (0..groups.len()).filter(|g| groups[*g].iter().any(|id| self.has(*id))).collect()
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
            [placed, self.witnesses.len(), self.changed_replays.len(), self.opposed_nodes.len()];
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

    /// Whether one of these groups holds members of several classes.
    pub(super) fn is_joined_by(&self, groups: &Groups) -> bool {
        groups.iter().any(|group| {
            self.classes.iter().filter(|class| group.iter().any(|id| class.has(*id))).count() > 1
        })
    }

    /// Whether these groups show no new difference: they are fewer than two, or all their members
    /// have a class and no class is spread over several groups.
    pub(super) fn explains(&self, groups: &Groups) -> bool {
        let is_placed = groups.iter().flatten().all(|id| self.class_of(*id).is_some());
        groups.len() < 2 || (is_placed && self.classes.iter().all(|c| c.spread(groups).len() < 2))
    }

    /// Records that these groups differ at `index`, by splitting each class that is spread over
    /// several groups. It joins no classes. `in_replies`: the digests were of replies, not of
    /// states.
    pub(super) fn split(&mut self, groups: &Groups, index: Index, in_replies: bool) {
        if groups.len() < 2 {
            return;
        }
        self.note_difference(index, in_replies);
        self.has_other_replies |= in_replies;

        for class in std::mem::take(&mut self.classes) {
            let spread = class.spread(groups);
            if spread.len() < 2 {
                self.classes.push(class);
                continue;
            }
            // The class becomes one class for each group. A member that took no part in the
            // comparison could belong to any of them, so it loses its class.
            self.classes.extend(spread.into_iter().map(|g| {
                let members = class.members.iter().filter(|m| position(groups, m.id) == Some(g));
                let seen = |m: &Placed| Placed { seen_at: m.seen_at.max(index), ..*m };
                Class { members: members.map(seen).collect(), ..Class::default() }
            }));
        }

        // A member without a class joins the class of the other members of its group. If those have
        // no class, it begins a new one. If they have several, its side stays unknown.
        for (group, id) in groups.iter().flat_map(|group| group.iter().map(move |id| (group, *id)))
        {
            if self.class_of(id).is_some() {
                continue;
            }
            let placed = Placed { id, seen_at: index };
            let mut alike = self.classes.iter_mut().filter(|c| group.iter().any(|id| c.has(*id)));
            match (alike.next(), alike.next()) {
                (Some(class), None) => class.members.push(placed),
                (None, _) => self.classes.push(Class { members: vec![placed], ..Class::default() }),
                (Some(_), Some(_)) => {}
            }
        }
    }

    /// Records a comparison of whole states at `index`. Its groups become the classes, so it can
    /// also join classes that had differed at a lower index.
    pub(super) fn replace(&mut self, groups: &Groups, index: Index) {
        // A member was placed at a higher index, and may have diverged after `index`. Equal states
        // at `index` then prove nothing, so only the differences are recorded.
        if self.classes.iter().flat_map(|class| &class.members).any(|m| m.seen_at > index) {
            return self.split(groups, index, false);
        }
        if groups.len() > 1 {
            self.note_difference(index, false);
        }
        if self.is_joined_by(groups) {
            self.cleared_at = index;
        }

        let class = |group: &Vec<RaftId>| Class {
            members: group.iter().map(|id| Placed { id: *id, seen_at: index }).collect(),
            ..Class::default()
        };
        let old = std::mem::replace(&mut self.classes, groups.iter().map(class).collect());
        // A member that took no part follows the rest of its class, unless that has split.
        for mut class in old {
            let spread = class.spread(groups);
            class.members.retain(|member| position(groups, member.id).is_none());
            match spread[..] {
                // No member of the class took part, so it stays as it was.
                [] => self.classes.push(class),
                // The new classes have the positions of the groups.
                [only] => {
                    self.classes[only].members.append(&mut class.members);
                    self.classes[only].is_majority |= class.is_majority;
                    self.classes[only].is_serving |= class.is_serving;
                }
                // The class has split, so the side of its absent members is unknown.
                _ => {}
            }
        }
    }

    /// Moves a member to the class of `source`, whose state it has copied at `index`. If the source
    /// or its class is unknown, the member loses its class.
    ///
    /// Does nothing if the member has no class, or was placed at or after `index`: that comparison
    /// has already seen the copied state.
    pub(super) fn follow(&mut self, id: RaftId, index: Index, source: Option<RaftId>) {
        let is_outdated = |member: &Placed| member.id == id && member.seen_at < index;
        let from = self.class_of(id);
        let to = source.and_then(|source| self.class_of(source));
        let Some(class) = from.filter(|_| from != to).map(|from| &mut self.classes[from]) else {
            return;
        };

        let removed = class.members.extract_if(.., |member| is_outdated(member)).count();
        if removed > 0
            && let Some(to) = to
        {
            self.classes[to].members.push(Placed { id, seen_at: index });
        }
    }

    /// Drops former members and those beyond `MAX_LISTED`. Forgets the difference if fewer than two
    /// classes are left.
    pub(super) fn prune(&mut self, is_member: impl Fn(RaftId) -> bool) {
        let mut left = MAX_LISTED;
        // The smallest classes come first, so that the limit never hides a difference.
        self.classes.sort_by_key(|class| class.members.len());
        for class in &mut self.classes {
            class.members.retain(|member| is_member(member.id));
            class.members.truncate(left);
            left -= class.members.len();
        }
        self.classes.retain(|class| !class.members.is_empty());

        if self.classes.len() < 2 {
            self.classes = Vec::new();
            self.since = 0;
            self.in_replies = false;
            self.witnesses = Vec::new();
            self.is_unconfirmed = false;
            self.has_other_replies = false;
            self.isolates = false;
        }
    }

    /// Makes the voters the witnesses of a difference that has none yet.
    pub(super) fn call_witnesses(&mut self, core: &Core) {
        if self.has_difference() && self.witnesses.is_empty() {
            let members = core.members().iter().map(|member| member.raft_id);
            self.witnesses = members.filter(|id| !core.is_learner(*id)).take(MAX_LISTED).collect();
        }
    }

    /// Strikes a member from the witnesses, because its state is a copy of the leader's.
    ///
    /// Its id is overwritten with 0, which is no raft id. Removing the id could empty the list, and
    /// an empty list means that all members count.
    pub(super) fn note_copy(&mut self, id: RaftId) {
        if zoo::has(Bug::CopyIsWitness) {
            return;
        }
        for witness in &mut self.witnesses {
            if *witness == id {
                *witness = 0;
            }
        }
    }

    /// Records that the operator has chosen the state of `source` for a member. That decision makes
    /// the member a witness although it is a copy. Any class but that of `source` loses its mark as
    /// the majority, and the class of `source` serves if only one does.
    pub(super) fn note_resync(&mut self, id: RaftId, source: Option<RaftId>) {
        if !self.witnesses.contains(&id) && self.witnesses.len() < MAX_LISTED {
            // The list gets a real id, so it no longer needs the zeros of `note_copy`.
            self.witnesses.retain(|witness| *witness != 0);
            self.witnesses.push(id);
        }
        if let Some(chosen) = source.and_then(|source| self.class_of(source)) {
            let is_chosen_anew = self.serving().is_some() && self.class_of(id) != Some(chosen);
            for (at, class) in self.classes.iter_mut().enumerate() {
                class.is_majority &= at == chosen;
                if is_chosen_anew {
                    class.is_serving = at == chosen;
                }
            }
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

    /// Lets the class of the leader serve alone, if no quorum agrees, and callers would get other
    /// replies from the other classes. They have got those of the leader. The choice outlasts the term.
    pub(super) fn mark_serving(&mut self, core: &Core, is_one_program: bool) {
        let own = core.raft_id();
        let may_choose = is_one_program && self.isolates && self.differs_in_replies();
        if self.majority(core).is_some() {
            self.classes.iter_mut().for_each(|class| class.is_serving = false);
        } else if may_choose
            && self.serving().is_none()
            && !core.is_held(own)
            && let Some(class) = self.class_of(own)
        {
            self.classes[class].is_serving = true;
        }
    }

    pub(super) fn serving(&self) -> Option<&Class> {
        self.classes.iter().find(|class| class.is_serving)
    }

    /// Whether a member is known to be outside the class that alone serves.
    pub(super) fn is_sidelined(&self, id: RaftId) -> bool {
        self.serving().is_some_and(|class| !class.has(id)) && self.class_of(id).is_some()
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

    /// The class that is marked as the majority, or else the class whose witnesses are a quorum of
    /// the voters. None if there is neither.
    pub(super) fn majority(&self, core: &Core) -> Option<&Class> {
        // A member whose replay has changed a reply counts only if its report is cleared, or all
        // states were found equal since (R57).
        let counts =
            |id| self.counts(id) && self.replay_of(id).is_none_or(|report| report.is_settled);
        let has_quorum = |class: &&Class| core.is_quorum(|id| class.has(id) && counts(id));
        let marked = self.classes.iter().find(|class| class.is_majority);
        marked.or_else(|| self.classes.iter().find(has_quorum))
    }

    /// Whether a member is a witness. All members are, until `call_witnesses` has filled the list.
    fn counts(&self, id: RaftId) -> bool {
        self.witnesses.is_empty() || self.witnesses.contains(&id)
    }

    /// Lowers `since` to `index`, so that it is the lowest index at which a difference was seen. At
    /// the same index, a difference in replies takes precedence. Call it before you add the
    /// classes, because it recognises a new difference by their absence.
    pub(super) fn note_difference(&mut self, index: Index, in_replies: bool) {
        if !self.has_difference() || index < self.since || (index == self.since && in_replies) {
            self.since = index;
            self.in_replies = in_replies;
        }
    }
}

#[cfg(test)]
mod released;

#[cfg(test)]
mod tests {
    use super::*;

    /// Groups such as "12 3".
    fn groups(text: &str) -> Groups {
        text.split(' ').map(|group| group.bytes().map(|b| (b - b'0').into()).collect()).collect()
    }

    fn classes(verdict: &mut Verdict) -> String {
        verdict.prune(|_| true);
        let text =
            |class: &Class| (1..10).filter(|id| class.has(*id)).map(|id| id.to_string()).collect();
        let mut classes: Vec<String> = verdict.classes.iter().map(text).collect();
        classes.sort();
        classes.join(" ")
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

    /// Each step is evidence from replies (`r`) or from states (`s`), at a rising index.
    #[test]
    fn replies_only_split_classes_and_states_also_join_them() {
        for (steps, expected) in [
            ("r12 3,r123", "12 3"),
            ("r12 3,r13 2", "1 2 3"),
            ("r1 3,r12 3", "12 3"),
            ("r124 3,r1 2 3", "1 2 3"),
            ("r1 2,r124 3", "1 2 3"),
            ("r12 3,s123", ""),
            ("r12 3,s13", ""),
            ("r12 3,s12", "12 3"),
            ("r12 3,s3", "12 3"),
            ("r1 2 3,s12 3", "12 3"),
            ("s124 3,s1 2", "1 2 3"),
        ] {
            let mut verdict = Verdict::default();
            for (index, step) in (1..).zip(steps.split(',')) {
                match step.split_at(1) {
                    ("r", found) => verdict.split(&groups(found), index, true),
                    (_, found) => verdict.replace(&groups(found), index),
                }
                classes(&mut verdict);
            }
            assert_eq!(classes(&mut verdict), expected, "{steps}");
            assert_eq!(verdict.since, u64::from(!expected.is_empty()), "{steps}");
        }
    }

    #[test]
    fn nothing_from_before_a_difference_clears_it() {
        let mut verdict = Verdict::default();
        verdict.split(&groups("12 3"), 10, true);
        verdict.replace(&groups("123"), 9);
        verdict.follow(3, 10, Some(1));
        assert_eq!(classes(&mut verdict), "12 3");
        verdict.follow(3, 11, Some(1));
        assert_eq!(classes(&mut verdict), "");
    }
}
