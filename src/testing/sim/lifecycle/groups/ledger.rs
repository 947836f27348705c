//! What the clients have seen of each group, and the checks G1 and G2.

use std::collections::{BTreeMap, BTreeSet};

use crate::storage::log::shared::GroupId;
use crate::testing::contain::contained;
use crate::types::{NodeId, Term};

/// Everything that is known about one group.
#[derive(Debug, Default)]
pub(super) struct History {
    pub(super) name: &'static str,
    /// The writes by their index in the journal, and the reverse.
    writes: BTreeMap<usize, u64>,
    indices: BTreeMap<u64, usize>,
    refused: BTreeSet<u64>,
    leaders: BTreeMap<Term, NodeId>,
    /// A delete of it has returned.
    pub(super) is_deleted: bool,
}

/// What was known when a call began.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Before {
    length: usize,
    is_deleted: bool,
}

impl History {
    pub(super) fn before(&self) -> Before {
        let length = self.writes.last_key_value().map_or(0, |(index, _)| index + 1);
        Before { length, is_deleted: self.is_deleted }
    }

    pub(super) fn wrote(&mut self, before: Before, number: u64, index: usize) {
        assert!(!before.is_deleted, "G2: {} takes a write after its delete", self.name);
        assert!(index >= before.length, "G1: {} puts write {number} before older ones", self.name);
        self.saw(index, number);
    }

    pub(super) fn read(&mut self, before: Before, writes: &[u64]) {
        assert!(!before.is_deleted, "G2: {} answers a query after its delete", self.name);
        let (name, least) = (self.name, before.length);
        assert!(writes.len() >= least, "G1: {name} has had {least} writes, and has {writes:?}");
        writes.iter().enumerate().for_each(|(index, number)| self.saw(index, *number));
    }

    pub(super) fn refused(&mut self, number: u64) {
        assert!(!self.indices.contains_key(&number), "G1: the applied write {number} is refused");
        self.refused.insert(number);
    }

    pub(super) fn led(&mut self, term: Term, node: NodeId) {
        let first = *self.leaders.entry(term).or_insert(node);
        assert!(first == node, "G3: nodes {first} and {node} lead {} in term {term}", self.name);
    }

    fn saw(&mut self, index: usize, number: u64) {
        let name = self.name;
        assert!(!self.refused.contains(&number), "G1: the refused write {number} is applied");
        let first = *self.writes.entry(index).or_insert(number);
        assert!(first == number, "G1: {name} has both write {first} and {number} at {index}");
        let first = *self.indices.entry(number).or_insert(index);
        assert!(first == index, "G1: {name} has write {number} at both {first} and {index}");
    }
}

/// The groups that were ever opened.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    pub(super) groups: BTreeMap<GroupId, History>,
    /// For each name, the deletes that may have had an effect.
    pub(super) deletes: BTreeMap<&'static str, usize>,
    /// The results of the calls, in order, for the counts and the trace.
    pub(super) results: Vec<(&'static str, String)>,
    /// The first check that has failed in the task of a client.
    pub(super) violation: Option<String>,
}

impl Ledger {
    pub(super) fn of(&mut self, group: GroupId, name: &'static str) -> &mut History {
        let history = self.groups.entry(group).or_insert(History { name, ..History::default() });
        assert!(history.name == name, "G2: {name} and {} have the id {group}", history.name);
        history
    }

    /// Runs a check for a client. The panic of its task would not reach the world.
    pub(super) fn check(
        &mut self,
        id: GroupId,
        name: &'static str,
        call: impl FnOnce(&mut History),
    ) {
        if let Err(panicked) = contained(|| call(self.of(id, name))) {
            self.violation.get_or_insert(panicked.text);
        }
    }

    pub(super) fn named(&self, name: &str) -> Vec<GroupId> {
        self.groups.iter().filter(|(_, history)| history.name == name).map(|(id, _)| *id).collect()
    }

    /// G2, given the groups that the catalogue lists.
    pub(super) fn check_ends(&self, listed: &BTreeSet<GroupId>) {
        for (id, History { name, is_deleted, .. }) in &self.groups {
            assert!(!(*is_deleted && listed.contains(id)), "G2: the deleted {name} is listed");
            let ended = self.named(name).iter().filter(|id| !listed.contains(id)).count();
            let deletes = self.deletes.get(name).copied().unwrap_or(0);
            assert!(ended <= deletes, "G2: {name} has ended {ended} times by {deletes} deletes");
        }
    }
}
