//! The clocks of the machines. Monotonic clocks run fast or slow. Wall clocks differ by up to three
//! seconds, and one of them may jump. In a run with freezes, they agree (R29).

use std::time::{Duration, UNIX_EPOCH};

use super::clients::{ClientRequest, Ending};
use super::marks::Mark;
use super::plan::Knob;
use super::schedule::Time;
use super::world::World;
use crate::consensus::replica::Uptime;
use crate::testing::store_suite::timetable::START_MILLIS;
use crate::types::NodeId;

/// How far the wrong clock is ahead or behind, in milliseconds. Keys last longer than this.
const JUMP: u64 = 3_600_000;
/// When a run with one of the simulator's own Stores begins, in milliseconds since 1970. The size
/// of a message depends on its times, so another value would change what stored plans do.
const OWN_START: u64 = 2 * JUMP;
/// How long the wrong clock stays ahead, correct or behind, in milliseconds.
const JUMP_INTERVAL: u64 = 7000;
/// How far a correct clock, or a timestamp that a quorum accepts, may be ahead, in milliseconds.
const MAX_AHEAD: u64 = 8000;
/// What the manual promises.
const MAX_BACKDATED: Duration = Duration::from_millis(250);

/// The monotonic clock of a process.
#[derive(Clone, Copy, Debug)]
pub(super) struct Clock {
    pub(super) started: Time,
    /// The clock begins at this time, so that nodes that start together tick at different moments.
    pub(super) phase: Time,
    /// The clock counts `nominal` microseconds in `real` ones.
    pub(super) nominal: Time,
    pub(super) real: Time,
}

impl Clock {
    pub(super) fn uptime(self, now: Time) -> Uptime {
        Uptime::from_micros((now - self.started + self.phase) * self.nominal / self.real)
    }

    /// The first moment at which the clock has reached this uptime.
    pub(super) fn reaches(self, uptime: Uptime) -> Time {
        let real = (uptime.as_micros() as Time * self.real).div_ceil(self.nominal);
        self.started + real.saturating_sub(self.phase)
    }
}

impl World {
    /// The true time, in milliseconds since 1970.
    pub(super) fn true_time(&self) -> u64 {
        let start = if self.subject.is_own { OWN_START } else { START_MILLIS };
        start + self.now() / 1000
    }

    /// The monotonic clock of a node. It is zero while the node is down.
    pub(super) fn uptime(&self, id: NodeId) -> Uptime {
        let process = self.machines.get(&id).and_then(|m| m.process());
        process.map_or(Uptime::ZERO, |r| r.clock.uptime(self.now()))
    }

    pub(super) fn wall_clock(&self, id: NodeId) -> u64 {
        let offset = if self.plan.get(Knob::Freezes) > 0 { 0 } else { id % 4 * 1000 };
        let right = self.true_time() + offset;
        let phase = (OWN_START + self.now() / 1000) / JUMP_INTERVAL % 3;
        match (self.plan.get(Knob::WrongClock) == id).then_some(phase) {
            Some(0) => right + JUMP,
            Some(1) => right - JUMP,
            Some(_) | None => right,
        }
    }

    /// With right clocks, no command has a time more than [`MAX_BACKDATED`] before its call.
    pub(super) fn check_times(&self) {
        if self.plan.get(Knob::Freezes) == 0 || self.plan.get(Knob::WrongClock) > 0 {
            return;
        }
        let start = self.true_time() - self.now() / 1000;
        for call in &self.clients.done {
            // The repeat of a key is answered without a time of its own.
            if let (ClientRequest::Write(command), Ending::Ok(applied)) = (&call.ask, &call.ending)
                && !self.clients.keyed.contains(command)
                && let Some(context) = self.oracle.contexts.get(&applied.index)
            {
                let called = UNIX_EPOCH + Duration::from_millis(start + call.invoked / 1000);
                let early = called.duration_since(context.time).unwrap_or_default();
                let index = applied.index;
                assert!(early <= MAX_BACKDATED, "R29: entry {index} is {early:?} before a call");
            }
        }
    }

    /// Raises the oracle's upper bound for the agreed time after a turn of this node. A wrong clock
    /// may move it if its node is a quorum by itself.
    pub(super) fn bound_agreed_time(&mut self, id: NodeId) {
        let (clock, bound) = (self.wall_clock(id), self.true_time() + MAX_AHEAD);
        let node = self.machines.get(&id).and_then(|m| m.node());
        let leader = node.filter(|node| clock > bound && node.is_leader());
        let alone = leader.and_then(|n| n.members()).map(|m| m.conf_state.voters.len() == 1);
        let unchecked = alone == Some(true);
        self.marks.hit_if(Mark::FastClockLeads, alone.is_some() && !unchecked);
        let bound = if unchecked { clock + MAX_AHEAD } else { bound };
        self.oracle.latest_time = self.oracle.latest_time.max(bound);
    }
}
