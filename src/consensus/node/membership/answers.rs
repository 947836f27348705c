//! Decides when the caller of a membership change is answered.
//!
//! Invariants:
//! - If a request appends nothing, because it is already in effect or is refused, it is answered
//!   only after a quorum has confirmed that this node still leads. Otherwise a deposed leader would
//!   answer from a stale membership. If this node no longer leads, the next leader gets the
//!   request.
//! - An applied change is answered once its record is durable here and a quorum of the new voters
//!   knows that it is committed. The caller may switch off a removed machine at once, and the
//!   others must then be able to elect a leader without it. After an election timeout, the answer
//!   no longer waits for that quorum.

use super::Queued;
use crate::call::reply::Reply;
use crate::consensus::node::context::ReadContext;
use crate::consensus::node::core::Core;
use crate::consensus::node::event::Changed;
use crate::consensus::node::reads::{Reads, RoundTimeout};
use crate::error::Error;
use crate::types::{ConfState, Membership, RaftId};

/// The maximum number of ReadIndex rounds in flight. Each one broadcasts a heartbeat.
const MAX_ROUNDS: usize = 2;

/// Replies to membership requests that are held back until a quorum has confirmed this leader or
/// has learned of the change.
#[derive(Debug, Default)]
pub(in crate::consensus::node) struct Answers {
    /// The answers that wait for the next ReadIndex round.
    unconfirmed: Vec<Unconfirmed>,
    rounds: Vec<Round>,
    applied: Vec<AppliedChange>,
}

/// A request, and the answer that it gets if this node still leads.
type Unconfirmed = (Queued, Result<Changed, Error>);

#[derive(Debug)]
struct Round {
    context: ReadContext,
    started: u64,
    answers: Vec<Unconfirmed>,
}

#[derive(Debug)]
struct AppliedChange {
    reply: Reply<Changed>,
    changed: Changed,
    /// The number of the batch that holds the record of the change.
    number: u64,
    /// The tick at which the caller is answered even if no quorum knows of the change.
    deadline: u64,
}

impl AppliedChange {
    fn is_answerable(&self, core: &Core) -> bool {
        let Membership { index, conf_state: ConfState { voters, .. }, .. } =
            &self.changed.membership;
        let has_committed = |id| core.progress(id).is_some_and(|p| p.committed_index >= *index);
        let knows = |id: &&RaftId| **id == core.raft_id() || has_committed(**id);
        self.number <= core.pipeline.durable()
            && (core.tick >= self.deadline
                || voters.iter().filter(knows).count() > voters.len() / 2)
    }
}

impl Answers {
    /// Sends this answer once a quorum has confirmed that this node leads.
    pub(super) fn after_confirmation(&mut self, request: Queued, answer: Result<Changed, Error>) {
        self.unconfirmed.push((request, answer));
    }

    /// Sends this answer once the batch `number` is durable and a quorum knows of the change.
    pub(super) fn after_quorum_knows(
        &mut self,
        reply: Reply<Changed>,
        changed: Changed,
        number: u64,
        deadline: u64,
    ) {
        self.applied.push(AppliedChange { reply, changed, number, deadline });
    }

    /// Takes the requests whose answers were not confirmed. The next leader must plan them again.
    pub(super) fn take_unconfirmed(&mut self) -> Vec<Queued> {
        let in_flight = self.rounds.drain(..).flat_map(|round| round.answers);
        in_flight.chain(self.unconfirmed.drain(..)).map(|(request, _)| request).collect()
    }

    /// Moves the answers of late rounds to the next round. Returns whether a round was late.
    pub(super) fn retry_late(&mut self, now: u64, timeout: &RoundTimeout) -> bool {
        let before = self.rounds.len();
        let late = self.rounds.extract_if(.., |round| timeout.is_over(round.started, now));
        self.unconfirmed.extend(late.flat_map(|round| round.answers));
        self.unconfirmed.retain(|(request, _)| !request.reply.is_closed());
        self.rounds.len() < before
    }

    /// Starts a ReadIndex round for all answers that wait for one.
    pub(in crate::consensus::node) fn confirm_leadership(
        &mut self,
        core: &mut Core,
        reads: &mut Reads,
    ) {
        // Before the leader's first commit, the engine would drop the request (H4).
        let may_start = || core.is_established_leader() && self.rounds.len() < MAX_ROUNDS;
        if !self.unconfirmed.is_empty() && may_start() {
            let context = reads.fresh_context();
            let answers = std::mem::take(&mut self.unconfirmed);
            self.rounds.push(Round { context, started: core.tick, answers });
            core.raw.read_index(context.encode());
        }
    }

    /// Whether an answer may wait for a batch to become durable.
    pub(in crate::consensus::node) fn awaits_disk(&self) -> bool {
        !self.applied.is_empty()
    }

    /// A quorum has confirmed a round, so this node still led after the round began.
    pub(in crate::consensus::node) fn on_quorum_confirmed(
        &mut self,
        context: &ReadContext,
        reads: &mut Reads,
        tick: u64,
    ) {
        let Some(at) = self.rounds.iter().position(|r| r.context == *context) else { return };
        let round = self.rounds.remove(at);
        reads.timeout.took(tick.saturating_sub(round.started));
        round.answers.into_iter().for_each(|(request, answer)| request.reply.send(answer));
    }

    /// Answers the applied changes that a quorum knows of.
    pub(in crate::consensus::node) fn answer_applied(&mut self, core: &Core) {
        if self.applied.is_empty() {
            return;
        }
        if core.is_leader() {
            for change in self.applied.extract_if(.., |change| change.is_answerable(core)) {
                change.reply.send(Ok(change.changed));
            }
            return;
        }

        // The outcome is reported as unknown, because the caller may switch off removed nodes while
        // no quorum knows of the change. The next leader knows whether it is in effect.
        for change in self.applied.drain(..) {
            let why = "the leader changed before a quorum had learned of the membership change";
            change.reply.send(Err(Error::unknown(why)));
        }
    }
}
