//! Keeps a leader from stamping a command with a time before its call (R29).
//!
//! If the quorum time lags behind the leader's clock, there are two explanations. Either that clock
//! is ahead, and the quorum time is right. Or the reports are old: a stall of the machines has left
//! them waiting in a socket. Commands wait until one of two things happens:
//! - Newer reports bring the timestamp within [`SLACK`] of their arrival.
//! - A roll call proves that the leader's clock is ahead. A report that answers a roll call was
//!   made after it began, so a right clock would show at least that time.

use super::{SLACK, timestamp};
use crate::base::zoo::{self, Bug};
use crate::consensus::node::core::Core;
use crate::consensus::node::reads::Reads;
use crate::consensus::node::roll_call::RollCall;

/// What a leader knows about its own clock.
#[derive(Debug, Default)]
pub(in crate::consensus::node) struct ClockCheck {
    /// Whether the clock is proven to be ahead of the quorum time.
    is_ahead: bool,
    /// Whether the first queued command waits for newer reports.
    pub(in crate::consensus::node) is_awaited: bool,
    roll_call: RollCall,
    /// This node's clock when the roll call began.
    began: u64,
}

impl ClockCheck {
    /// The latest arrival of a command that may get this timestamp.
    #[inline]
    pub(in crate::consensus::node) fn latest_arrival(&mut self, core: &Core, time: u64) -> u64 {
        let latest = time.saturating_add(SLACK);
        if latest >= core.clock || self.proves_ahead(core) || zoo::has(Bug::OldClocksTrusted) {
            return u64::MAX;
        }
        latest
    }

    #[cold]
    fn proves_ahead(&mut self, core: &Core) -> bool {
        let clock_of = |id| self.roll_call.clock_of(core, id);
        if core.is_quorum(|id| id == core.raft_id() || clock_of(id).is_some()) {
            // A timestamp may be `SLACK` above these clocks, and `SLACK` below an arrival.
            let least = self.began.saturating_sub(2 * SLACK);
            self.is_ahead =
                !core.is_quorum(|id| id == core.raft_id() || clock_of(id) >= Some(least));
            self.roll_call = RollCall::default();
        }
        self.is_ahead
    }

    /// Begins or repeats the roll call, if a command waits for it, and otherwise ends it.
    #[inline]
    pub(in crate::consensus::node) fn ask(&mut self, core: &mut Core, reads: &mut Reads) {
        if self.is_awaited && core.is_leader() {
            if !self.roll_call.is_running(core) {
                self.began = core.clock;
            }
            self.roll_call.send(core, reads);
        } else {
            self.roll_call = RollCall::default();
        }
    }

    /// Call it before the engine's tick. A member usually reports only with its first response in a tick,
    /// so the roll call must precede the periodic heartbeat.
    pub(in crate::consensus::node) fn tick(&mut self, core: &mut Core, reads: &mut Reads) {
        let agrees = |time: u64| time.saturating_add(SLACK) >= core.clock;
        self.is_ahead = self.is_ahead && core.is_leader() && !timestamp(core).is_some_and(agrees);
        self.ask(core, reads);
    }
}
