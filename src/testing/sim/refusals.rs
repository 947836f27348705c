//! Requests that reach a node that does not lead. The node refuses them with a hint, like the
//! driver, and never forwards them again. Also checks the hints: a machine that asks any member and
//! follows the hints must reach the leader.
//!
//! A hint may be out of date while nodes cannot reach each other, but not after everything is
//! healed.

use std::collections::BTreeMap;

use super::marks::Mark;
use super::schedule::{MS, Time};
use super::world::World;
use crate::error::Leader;
use crate::status::{Role, Status};
use crate::types::NodeId;

/// How many hints a machine follows, which is as many as for a node that joins.
const MAX_HOPS: usize = 8;

/// How many requests of each node were refused.
#[derive(Debug, Default)]
pub(super) struct Refusals {
    by_home: BTreeMap<NodeId, u64>,
    /// Requests that were sent before this time do not count.
    since: Time,
}

impl Refusals {
    pub(super) fn note(&mut self, home: NodeId, sent: Time) {
        if sent >= self.since {
            *self.by_home.entry(home).or_default() += 1;
        }
    }

    /// Restarts the count with requests that are sent from now on.
    pub(super) fn count_from(&mut self, since: Time) {
        *self = Self { since, ..Self::default() };
    }

    /// How many requests of a node were refused.
    pub(super) fn of(&self, home: NodeId) -> u64 {
        self.by_home.get(&home).copied().unwrap_or(0)
    }
}

impl World {
    /// Takes the status that a node publishes to its driver.
    pub(super) fn publish(&mut self, id: NodeId, status: Status) {
        self.abandon_calls(id, status.leader_id);
        if let Some(r) = self.at(id).running() {
            r.status = status;
        }
    }

    /// Whether a node accepts requests for the leader. Like in the driver, its published status
    /// decides.
    ///
    /// # Errors
    /// The leader that it knows, if it refuses.
    pub(super) fn serves(&mut self, at: NodeId) -> Result<(), Option<Leader>> {
        let Some(r) = self.machines[&at].process() else { return Err(None) };
        if r.status.role == Role::Leader {
            return Ok(());
        }
        let named = crate::runtime::driver::replica_handle::leader_of(&r.status);
        let leader = named.map(|leader| r.hints.reach(r.view.as_ref(), leader));
        let newest = self.oracle.newest_leader().map(|(id, _)| id);
        let deposed = leader.as_ref().is_some_and(|leader| Some(leader.id) != newest);
        self.hit(Mark::Refused);
        self.marks.hit_if(Mark::RefusedStale, deposed);
        Err(leader)
    }

    /// The leader that a machine reaches if it asks this node and follows the hints. None if it
    /// reaches no leader.
    pub(super) fn follow_hints(&mut self, first: NodeId) -> Option<NodeId> {
        let mut at = first;
        for _ in 0..MAX_HOPS {
            match self.serves(at) {
                Ok(()) => return Some(at),
                Err(leader) => at = self.listener(&leader?.addr)?,
            }
        }
        None
    }

    /// I15: requires that a machine reaches the leader from every member of a converged cluster by
    /// following hints.
    pub(super) fn demand_leader_hints(&mut self, id: NodeId) {
        let end = self.now() + 10 * self.election_timeout();
        while self.at(id).is_up() && self.follow_hints(id).is_none() {
            assert!(
                self.now() < end,
                "I15: the hints of node {id} do not reach the leader: {self}"
            );
            self.run_until(self.now() + 100 * MS);
        }
    }
}
