//! The step of a replica among many groups.
//!
//! A single Raft keeps its own time in `Replica::step`. With many groups, `multi_raft` keeps the
//! time for all replicas. Its `Slot` calls `step_hosted`, and says whether the replica ticks, and
//! whether the jobs for its Store may wait.

use super::Replica;
use super::held_jobs::HeldJobs;
use super::input::Input;
use crate::consensus::node::effect::Effect;
use crate::consensus::node::hosted::buffers::Buffers;

/// The ticks of one step.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct StepTicks {
    /// A tick that was due earlier. It runs before the messages, because after them it would count
    /// as time in which the leader was silent.
    pub(crate) overdue: bool,
    /// A tick at the end of the step.
    pub(crate) now: bool,
}

impl StepTicks {
    pub(crate) fn any(self) -> bool {
        self.overdue || self.now
    }
}

/// When the Store of a follower gets small applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Applies {
    Now,
    /// They may wait for a later step, so that the Store gets larger batches.
    Batched,
}

impl Replica {
    /// As [`Replica::step`], with the ticks that are `due`. The caller must set the node's clock
    /// first. The node borrows `buffers` for this step.
    pub(crate) fn step_hosted(
        &mut self,
        input: &mut Input,
        due: StepTicks,
        applies: Applies,
        buffers: &mut Buffers,
        out: &mut Vec<Effect>,
    ) {
        self.node.exchange_buffers(buffers);
        self.retries.append(&mut input.retries);

        input.completions.drain(..).for_each(|event| self.node.handle(event));
        if due.overdue {
            self.poll(out);
            self.tick(out);
        }
        for (from, message) in input.take_messages() {
            self.node.receive(from, message);
        }

        self.retry_early();
        self.handle_requests(&mut input.requests);
        self.poll(out);

        if due.now {
            self.tick(out);
        }

        let holds = applies == Applies::Batched
            && self.node.has_replayed()
            && self.held.may_wait(&self.node);
        if !self.failed && !holds && !self.held.awaits_snapshot(&self.node) {
            out.extend(self.held.release().map(Effect::Store));
        }
        self.node.exchange_buffers(buffers);
    }

    /// Whether requests wait for the next step.
    pub(crate) fn has_backlog(&self) -> bool {
        !self.backlog.is_empty()
    }

    /// Whether requests or jobs wait outside of the node.
    pub(crate) fn holds_work(&self) -> bool {
        self.has_backlog() || !self.retries.is_empty() || !self.held.jobs().is_empty()
    }

    /// Frees the buffers of a replica that [holds no work](Self::holds_work).
    pub(crate) fn shrink(&mut self) {
        self.backlog.shrink_to_fit();
        self.retries.shrink_to_fit();
        self.held = HeldJobs::without_restore();
        self.node.shrink();
    }
}
