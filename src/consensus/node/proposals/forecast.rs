//! Predicts when the commands that a leader holds get their replies (R69). All times are in seconds.

use super::Proposals;
use super::factors::{BATCHES_TO_REPLY, SLACK_PORTIONS, SLOW_COMMIT_SHARE, TOLERANCE};
use super::pacing::{least_portion, share};
use crate::consensus::node::core::Core;
use crate::consensus::node::event::Proposal;

/// The costs of commands, and the work that is already in the log.
pub(super) struct Forecast {
    per_command: f64,
    /// The time that a byte needs to be committed. It is 0 while commits are quick.
    per_byte: f64,
    /// Whether the network or the disks are the limit.
    pub(super) has_slow_commit: bool,
    /// The time until the fastest voter has applied the log.
    pub(super) log: f64,
    /// The time from an append until the local Store replies.
    way_through_log: f64,
    /// By how much a command that stays in the queue may be delayed until the next tick has passed.
    pub(super) slack: f64,
}

impl Forecast {
    /// By how much a command delays those behind it, in the Store or on its way to a quorum.
    pub(super) fn work(&self, held: &Proposal) -> f64 {
        self.per_command.max(held.data.len() as f64 * self.per_byte)
    }

    pub(super) fn work_of<'a>(&self, held: impl IntoIterator<Item = &'a Proposal>) -> f64 {
        held.into_iter().map(|held| self.work(held)).sum()
    }

    /// The time that a command must have left if it waits for this work in the queue.
    pub(super) fn needed(&self, work: f64) -> f64 {
        (self.way_through_log + work) * TOLERANCE + self.slack
    }
}

impl Proposals {
    /// The forecast for a Store that takes these times for a command and for a batch.
    pub(super) fn forecast(&self, core: &Core, per_command: f64, per_batch: f64) -> Forecast {
        let backlog = self.backlog(core);
        let slow = share(core, SLOW_COMMIT_SHARE);
        let has_slow_commit = backlog.commit_delay > slow;
        // One commit alone may have met a pause, and says nothing about the speed.
        let counts_bytes = has_slow_commit && self.window.took > slow;
        let uncommitted = backlog.commit_delay.max(backlog.uncommitted as f64 * per_command);
        let own = backlog.own as f64 * per_command + BATCHES_TO_REPLY * per_batch;
        Forecast {
            per_command,
            per_byte: if counts_bytes { self.window.per_byte(core) } else { 0. },
            has_slow_commit,
            log: uncommitted + backlog.fastest as f64 * per_command,
            way_through_log: uncommitted + own,
            slack: core.limits.heartbeat.as_secs_f64() + SLACK_PORTIONS * least_portion(core),
        }
    }
}

/// The time until the caller of a command gives up. Infinite if the deadline is unknown.
pub(super) fn time_left(proposal: &Proposal, core: &Core) -> f64 {
    proposal.deadline.left(core.uptime).map_or(f64::INFINITY, |left| left.as_secs_f64())
}
