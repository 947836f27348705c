//! Which kinds the program of each node has, and which of them all nodes have agreed on (R51).
//!
//! During a rollout the nodes run different programs. A *program* here is a list of kinds, each
//! with a *version*, which is its last migration. `groups::rollout` asks all nodes for theirs in a
//! *survey*, and proposes the answers. If two nodes have version 3 of a kind and one has version 2,
//! groups may use version 2.
//!
//! Invariants:
//! - The agreement changes only with a survey that every node has answered. An older record may be
//!   that of a program which was rolled back since.
//! - While a kind has groups, it stays agreed, and its version falls only if all nodes were
//!   rolled back, as after a migration that has failed.

use std::collections::BTreeMap;

use super::Catalogue;
use super::records::{Program, Programs};
use crate::base::zoo::{self, Bug};
use crate::types::RaftId;

impl Catalogue {
    /// The agreed kinds, each with its last migration.
    pub(crate) fn agreed(&self) -> &BTreeMap<String, u32> {
        &self.agreed
    }

    /// Whether groups of this kind may be created.
    pub(crate) fn admits(&self, kind: &str) -> bool {
        self.agreed.contains_key(kind)
            || self.names.contains_key(kind)
            || zoo::has(Bug::KindUnagreed)
    }

    pub(crate) fn program_of(&self, node: RaftId) -> Option<&Program> {
        self.nodes.get(&node)?.program.as_ref()
    }

    /// Whether this node is known to lack a kind, or one of its agreed migrations.
    pub(crate) fn lacks(&self, node: RaftId, kind: &str) -> bool {
        // In the comparison below, a missing kind is None, which is less than any version.
        let needed = self.agreed.get(kind).unwrap_or(&0);
        !zoo::has(Bug::LackIgnored)
            && self.program_of(node).is_some_and(|program| program.kinds.get(kind) < Some(needed))
    }

    /// What will be agreed if a survey confirms the records of all nodes.
    pub(crate) fn agreement(&self) -> BTreeMap<String, u32> {
        let programs = || self.nodes().filter_map(|node| node.program.as_ref());
        let version = |kind: &String| {
            // None sorts first, so this is None if any program lacks the kind.
            let common = programs().map(|program| program.kinds.get(kind)).min().flatten();
            // A kind with groups keeps its agreed version, unless every program has an older one.
            let binding = self.agreed.get(kind).filter(|_| self.names.contains_key(kind));
            let newest = programs().filter_map(|program| program.kinds.get(kind)).max();
            // Lower the agreed version to the newest one that any program has. If no program has
            // the kind, the agreed version stays.
            let binding = binding.min(newest.or(binding));
            // The higher of the two. If both are None, the kind is not agreed.
            Some((kind.clone(), *common.max(binding)?))
        };
        // A kind that all programs have is also in the first one.
        let kinds = programs().take(1).flat_map(|program| program.kinds.keys());
        kinds.chain(self.agreed.keys()).filter_map(version).collect()
    }

    /// Records the answers to a survey. `whole_at` is set if all members of that membership have
    /// answered.
    pub(super) fn set_programs(&mut self, Programs { nodes, whole_at }: Programs) {
        // A term above 0 marks that the rules of protocol version 4 hold (`is_upgraded`).
        self.term = self.term.max(1);
        for (node, program) in nodes {
            // A node that has been removed meanwhile needs no record.
            _ = self.edit_node(node, |node| node.program = Some(program));
        }
        if whole_at == Some(self.membership) {
            self.agreed = self.agreement();
        }
    }
}
