//! Keeps the classes of a verdict up to date with comparisons and copies.
//!
//! Invariants:
//! - A member gets a class of its own only if its digest has differed from another at one index. It
//!   may still equal a class that took no part then; a comparison of states joins the two.
//! - Equal replies never join two classes, because the states may still differ. Only equal states
//!   and a replaced state do.

use super::Groups;
use crate::base::internal::{Class, Placed, Verdict};
use crate::consensus::node::peers::MAX_LISTED;
use crate::types::{Index, RaftId};

/// The position of the group that holds this member.
fn position(groups: &Groups, id: RaftId) -> Option<usize> {
    groups.iter().position(|group| group.contains(&id))
}

impl Class {
    /// The positions of the groups that hold a member of this class.
    fn spread(&self, groups: &Groups) -> Vec<usize> {
        (0..groups.len()).filter(|g| groups[*g].iter().any(|id| self.has(*id))).collect()
    }
}

impl Verdict {
    /// Whether one of these groups holds members of several classes.
    pub(in crate::consensus::node) fn is_joined_by(&self, groups: &Groups) -> bool {
        groups.iter().any(|group| {
            self.classes.iter().filter(|class| group.iter().any(|id| class.has(*id))).count() > 1
        })
    }

    /// Whether these groups show no new difference: they are fewer than two, or all their members
    /// have a class and no class is spread over several groups.
    pub(in crate::consensus::node) fn explains(&self, groups: &Groups) -> bool {
        let is_placed = groups.iter().flatten().all(|id| self.class_of(*id).is_some());
        groups.len() < 2 || (is_placed && self.classes.iter().all(|c| c.spread(groups).len() < 2))
    }

    /// Records that these groups differ at `index`, by splitting each class that is spread over
    /// several groups. It joins no classes. `in_replies`: the digests were of replies, not of
    /// states.
    pub(in crate::consensus::node) fn split(
        &mut self,
        groups: &Groups,
        index: Index,
        in_replies: bool,
    ) {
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
    pub(in crate::consensus::node) fn replace(&mut self, groups: &Groups, index: Index) {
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
    pub(in crate::consensus::node) fn follow(
        &mut self,
        id: RaftId,
        index: Index,
        source: Option<RaftId>,
    ) {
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
    pub(in crate::consensus::node) fn prune(&mut self, is_member: impl Fn(RaftId) -> bool) {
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
            self.counted = Vec::new();
            self.is_unconfirmed = false;
            self.has_other_replies = false;
            self.isolates = false;
        }
    }

    /// Lowers `since` to `index`, so that it is the lowest index at which a difference was seen. At
    /// the same index, a difference in replies takes precedence. Call it before you add the
    /// classes, because it recognises a new difference by their absence.
    pub(in crate::consensus::node) fn note_difference(&mut self, index: Index, in_replies: bool) {
        if !self.has_difference() || index < self.since || (index == self.since && in_replies) {
            self.since = index;
            self.in_replies = in_replies;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::groups;
    use super::*;

    fn classes(verdict: &mut Verdict) -> String {
        verdict.prune(|_| true);
        let text =
            |class: &Class| (1..10).filter(|id| class.has(*id)).map(|id| id.to_string()).collect();
        let mut classes: Vec<String> = verdict.classes.iter().map(text).collect();
        classes.sort();
        classes.join(" ")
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
