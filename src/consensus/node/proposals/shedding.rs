//! Decides which of the commands that a leader holds are refused, and which may pass a list (R69).
//!
//! A command is *held* while `pacing` keeps it in the queue. A *list* is a set of commands that
//! were proposed together, and must keep their order. A *portion* is the amount of work that
//! `pacing` appends at a time.
//!
//! A queue that grows serves each command just before its deadline, and the reply comes too late.
//! So once a command has missed its deadline, or clearly will, the leader is *overloaded*: it
//! refuses each held command that has just about the time left that its way through the log would
//! take. A narrow forecast is no reason, because callers may always use nearly all their time.
//!
//! Invariants:
//! - A command that may have been applied is not refused, nor one without a known deadline.
//! - The commands of a list share a deadline, so they move and are refused together.
//!
//! All times are in seconds.

use std::mem;

use super::Proposals;
use super::pacing::{Backlog, Hold, applied_by_fastest, least_portion};
use crate::base::zoo::{self, Bug};
use crate::call::reply::Reply;
use crate::consensus::node::core::Core;
use crate::consensus::node::event::Proposal;
use crate::error::Error;
use crate::status::alarm::{Alarm, Kind};

/// An estimate of a wait may be wrong by this factor, in either direction.
const TOLERANCE: f64 = 1.25;

/// Predicts when held commands get their replies.
struct Forecast {
    backlog: Backlog,
    per_command: f64,
    per_batch: f64,
}

impl Forecast {
    /// The time until the fastest voter has applied the log, and this many further commands.
    fn wait(&self, held: usize) -> f64 {
        let commands = self.backlog.fastest + self.backlog.uncommitted + held as u64;
        commands as f64 * self.per_command
    }

    /// The time from an append until the local Store replies, which takes two batches.
    fn way_through_log(&self) -> f64 {
        let Backlog { own, uncommitted, commit_delay, .. } = self.backlog;
        (own + uncommitted) as f64 * self.per_command + 2. * self.per_batch + commit_delay
    }
}

impl Proposals {
    /// Reviews the held commands. Call it on each tick.
    pub(in crate::consensus::node) fn shed(&mut self, core: &mut Core) {
        let Some(mut hold) = self.pace.hold.take() else { return };
        let was_overloaded = hold.overloaded_until.is_some();
        hold.overloaded_until.take_if(|until| core.tick >= *until || !core.is_leader());
        if core.is_leader() {
            self.review(core, &mut hold);
        }

        let is_overloaded = hold.overloaded_until.is_some();
        if is_overloaded && !was_overloaded {
            slog::warn!(core.logger, "the Store is overloaded, so commands are refused near their \
                deadlines: write less, or make Store::apply faster"; "held" => self.queue.len());
        } else if was_overloaded && !is_overloaded {
            slog::info!(core.logger, "this node refuses no more commands for an overloaded Store";
                "refused" => mem::take(&mut hold.refused));
        }
        core.status_changed |= is_overloaded != was_overloaded;
        self.pace.hold = Some(hold).filter(|_| is_overloaded || self.has_queued());
    }

    pub(in crate::consensus::node) fn is_overloaded(&self) -> bool {
        self.pace.hold.as_ref().is_some_and(|hold| hold.overloaded_until.is_some())
    }

    pub(in crate::consensus::node) fn overload_alarm(&self, core: &Core) -> Option<Alarm> {
        let hold = self.pace.hold.as_ref().filter(|_| self.is_overloaded())?;
        let detail = format!(
            "more commands arrive than the Store can apply: {} wait, and {} were refused",
            self.queue.len(),
            hold.refused
        );
        Some(Alarm { kind: Kind::StoreOverloaded, node: core.identity.node_id, detail })
    }

    fn review(&mut self, core: &Core, hold: &mut Hold) {
        let cost = &self.pace.cost;
        let portion = self.pace.portion(core);
        let mut forecast = Forecast {
            backlog: self.backlog(core),
            per_command: cost.proven_per_command,
            per_batch: cost.per_batch,
        };
        self.let_others_pass_a_list(core, &forecast, hold.overloaded_until.is_some());

        let applied = applied_by_fastest(core);
        hold.deadlines.retain(|(index, _)| *index > applied);

        // The estimate may stem from a slow moment that has passed. Only what the Store has done
        // since the queue formed justifies a refusal.
        if hold.measured.is_none_or(|measured| measured < portion) {
            return;
        }
        forecast.per_command = forecast.per_command.min(hold.least_per_command());
        forecast.per_batch = forecast.per_batch.min(hold.least_per_batch());
        // The wait includes the whole running batch. A faster voter may also be further than known.
        let running = core.uptime.saturating_sub(hold.last_batch_ended).as_secs_f64();
        let done = running.max(portion);
        let is_hopeless =
            |(ahead, held)| time_left(held, core) * TOLERANCE < forecast.wait(ahead) - done;
        // A queue that grows slowly never looks hopeless, but its commands begin to come late.
        let has_missed = hold.deadlines.iter().any(|(_, at)| at.has_passed(core.uptime));
        let is_too_long = has_missed || self.queue.iter().enumerate().any(is_hopeless);
        if !is_too_long && hold.overloaded_until.is_none() {
            return;
        }

        // A command that stays may be appended up to a tick later, and behind some more work.
        let slack = core.limits.heartbeat.as_secs_f64() + 2. * least_portion(core);
        let refused = self.refuse_held(core, forecast.way_through_log() * TOLERANCE + slack);
        hold.refused += refused;
        if is_too_long || refused > 0 {
            hold.overloaded_until =
                Some(core.tick + core.config.ticks(core.config.request_timeout));
        }
    }

    /// Moves a long list from the front of the queue to its end. A list that may need its time
    /// keeps its place, unless some command must fail in any case.
    fn let_others_pass_a_list(&mut self, core: &Core, forecast: &Forecast, is_overloaded: bool) {
        let Some(first) = self.queue.front() else { return };
        let length = self.queue.iter().take_while(|held| held.is_listed_with(first)).count();
        let is_long = length as f64 * self.pace.cost.per_command > self.pace.portion(core);
        // The margin is wide, because further parts of the list may follow. The list also keeps a
        // reserve for a pause of the Store or an election.
        let reserve = core.config.request_timeout.as_secs_f64() / 2.;
        let needed = 2. * forecast.wait(self.queue.len()) + reserve;
        let has_time =
            first.deadline.left(core.uptime).is_some_and(|left| left.as_secs_f64() > needed);
        if is_long && (has_time || is_overloaded) {
            self.queue.rotate_left(length);
        }
    }

    /// Refuses the held commands with less time than `needed`, and returns their number.
    fn refuse_held(&mut self, core: &Core, needed: f64) -> u64 {
        let is_late = |proposal: &Proposal| time_left(proposal, core) < needed;
        if zoo::has(Bug::ShedAppended) {
            let appended = self.waiting.values_mut().flat_map(|entry| &mut entry.proposals);
            for proposal in appended.filter(|proposal| is_late(proposal)) {
                mem::replace(&mut proposal.reply, Reply::to_nobody()).send(Err(Error::shed()));
            }
        }

        let mut refused = 0;
        self.queue.retain_mut(|proposal| {
            // An earlier copy of a retry may have been applied (R14).
            if !is_late(proposal) || proposal.reply.is_in_doubt() {
                return true;
            }
            mem::replace(&mut proposal.reply, Reply::to_nobody()).send(Err(Error::shed()));
            refused += 1;
            false
        });
        refused
    }
}

/// Infinite if the deadline is unknown.
fn time_left(proposal: &Proposal, core: &Core) -> f64 {
    proposal.deadline.left(core.uptime).map_or(f64::INFINITY, |left| left.as_secs_f64())
}
