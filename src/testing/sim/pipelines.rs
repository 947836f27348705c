//! Callers with many calls in flight, and what the leader's queue promises them (R69).
//!
//! I18:
//! - The calls with one timeout that are made on a leader are applied in their order, as far as they
//!   are applied. Lists keep it under the next leader too. A single command that is sent again
//!   to the next leader does not.
//! - A member that goes on running does not give up a command before its deadline because its future
//!   was dropped, or a resumable list because its leader has changed.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::machine::Running;
use super::marks::Mark;
use super::plan::Knob;
use super::schedule::{MS, Time};
use super::world::World;
use crate::base::protocol::RESUMABLE_LISTS;
use crate::consensus::node::event::{Again, Event, Proposal};
use crate::error::Error;
use crate::types::deadline::Deadline;
use crate::types::{ConfState, NodeId, Term};

/// The most calls of one pipeline.
const MAX_CALLS: u64 = 6;

/// What the pipelines of a run were promised.
#[derive(Debug, Default)]
pub(super) struct Pipelines {
    /// The commands that a leader has got, by its term, its protocol version and their timeout, each
    /// with whether it belongs to a list.
    ordered: BTreeMap<(Term, u32, Time), Vec<(Bytes, bool)>>,
    /// The commands of resumable lists, and those whose futures were dropped, with
    /// the term and the deadline of their node.
    dropped: BTreeMap<Bytes, (Term, Deadline)>,
    /// Those that their node has given up early. That is right only if they were applied.
    given_up: Vec<Bytes>,
}

impl World {
    /// Only the simulator's own workload never repeats a command.
    pub(super) fn has_pipelines(&self) -> bool {
        self.plan.get(Knob::Pipelines) > 0 && self.subject.mixed
    }

    /// Sends about `count` commands to a node, as several lists and runs of single commands.
    pub(super) fn pipeline(&mut self, id: NodeId, count: u64, timeout: Time) {
        let Some(node) = self.machines[&id].node() else { return };
        let state = node.inspect();
        // After its disk was rolled back, a node sends no command again.
        let retries = node.members().is_some() && self.plan.get(Knob::Rollback) == 0;
        let protocol = node.members().map_or(0, |members| members.protocol);

        let calls = 2 + self.chance.client.below(MAX_CALLS - 1);
        for call in 0..calls {
            let is_list = !self.chance.client.one_in(3);
            let is_dropped = self.chance.client.one_in(2);
            // All calls begin at one moment here. Those of a real caller are a moment apart.
            let own_timeout = timeout + call * MS;
            let write = |_| Proposal {
                again: Again::Allowed,
                is_resumable: is_list,
                ..self.begin_write(id, own_timeout, is_dropped)
            };
            let proposals = Vec::from_iter((0..count / calls).map(write));

            let commands = proposals.iter().map(|proposal| proposal.data.clone());
            if state.leads {
                let ordered =
                    self.pipelines.ordered.entry((state.term, protocol, timeout)).or_default();
                ordered.extend(commands.clone().map(|command| (command, is_list)));
            }
            if is_list {
                self.clients.ordered.push(commands.collect());
            }
            let goes_on = if is_list { protocol >= RESUMABLE_LISTS } else { is_dropped };
            if goes_on && retries {
                let promised = |p: &Proposal| (p.data.clone(), (state.term, p.deadline));
                self.pipelines.dropped.extend(proposals.iter().map(promised));
            }
            self.request(id, Event::ProposeAll(proposals));
        }
    }

    /// A node has ended a write with an error.
    pub(super) fn on_write_failed(&mut self, id: NodeId, command: &Bytes, error: &Error) {
        let Some((_, deadline)) = self.pipelines.dropped.get(command) else { return };
        // The session of a member ends when its removal begins.
        let stays = |r: &Running| {
            r.replica.node().members().is_some_and(|members| {
                let ConfState { voters, learners, learners_next, .. } = &members.conf_state;
                [voters, learners, learners_next].iter().any(|ids| ids.contains(&r.raft_id))
            })
        };
        let goes_on = self.machines[&id].process().is_some_and(|r| !r.stopping && stays(r));
        // These are the answers for a command that the node has dropped. All others are refusals.
        let is_given_up =
            matches!(error, Error::ShuttingDown | Error::Unknown { .. } | Error::Dropped);
        if goes_on && is_given_up && deadline.is_ahead(self.uptime(id)) {
            self.pipelines.given_up.push(command.clone());
        }
    }

    /// Compares the promises with the log.
    pub(super) fn check_pipelines(&mut self) {
        let Self { oracle, pipelines, marks, clients, .. } = self;
        // The place of each command in the log, and the term of its entry.
        let mut places = BTreeMap::new();
        for (index, commands) in &oracle.log {
            let term = oracle.committed.get(index).map_or(0, |entry| entry.term);
            for (offset, command) in commands.iter().enumerate() {
                places.insert(command, ((*index, offset), term));
            }
        }

        for ((term, ..), commands) in &pipelines.ordered {
            let promised = commands.iter().filter_map(|(command, is_list)| {
                places.get(command).filter(|(_, logged_in)| *is_list || logged_in == term)
            });
            let found = Vec::from_iter(promised);
            assert!(
                found.is_sorted(),
                "I18: the calls on the leader of term {term} are at {found:?}"
            );
            marks.hit_if(Mark::ListsOutliveLeader, found.iter().any(|(_, later)| later > term));
        }
        for command in &pipelines.given_up {
            let shown = || clients.shown(command);
            assert!(places.contains_key(command), "I18: {} is lost with its future", shown());
        }
        let is_applied_later = |(command, (term, _)): (&Bytes, &(Term, Deadline))| {
            places.get(command).is_some_and(|(_, later)| later > term)
        };
        marks.hit_if(Mark::DroppedOutlivesLeader, pipelines.dropped.iter().any(is_applied_later));
    }
}
