//! The agreed times with which the suite, the simulator and recordings reach late timers.
//!
//! After its log, a Store gets *late entries*. The first ones are no-ops exactly at its deadlines,
//! as a working cluster appends them, so that a lease with probes sees no outage. If deadlines
//! remain, *jumps* pass more and more of them at once, as outages do.
//!
//! It never jumps by a fixed time, because a periodic timer may catch up period by period, and a
//! year has 31 million seconds. Invariants:
//! - The next deadline is at most one period away, so a jump is a bounded multiple of that gap.
//! - The times depend only on what the Store reports, and never on a clock.

use crate::store::Command;
use crate::testing::text::shown_command;

/// The agreed time at which a log begins, in milliseconds since 1970. It is in 2025, so that a
/// Store can look back, and not a whole second, so that rounding shows.
pub(in crate::testing) const START_MILLIS: u64 = 1_735_689_600_457;

/// How many deadlines are met exactly. Later ones are left to the jumps. A lease of a year takes
/// about 60 probes.
const MAX_WAKES: u32 = 200;
/// How many jumps there are. Each is twice as long as the last, so together they pass 131,070
/// periods: a day and a half, for a timer of one second.
const MAX_JUMPS: u32 = 16;
/// The period that is assumed without a deadline, because `apply` may catch up, too.
const ASSUMED_PERIOD_MILLIS: u64 = 1000;
/// A deadline that is more than five years away stands for "never", and is ignored. So the seconds
/// since 1970 also fit into an `i32`.
const HORIZON_MILLIS: u64 = 5 * 365 * 24 * 3_600_000;
/// The jumps end once they have added this much to a snapshot: a Store may keep a row for each
/// period.
const MAX_GROWTH_BYTES: usize = 64 << 10;

/// A late entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::testing) struct Late {
    /// Its agreed time.
    pub(in crate::testing) millis: u64,
    /// Whether it is a no-op for a deadline. Otherwise it needs a command.
    pub(in crate::testing) is_wake: bool,
    /// Whether the caller must pass the size of a snapshot to [`Timetable::weigh`] after it.
    pub(in crate::testing) is_jump: bool,
}

/// Chooses the late entries for one Store. Its replicas get the same ones.
#[derive(Debug)]
pub(in crate::testing) struct Timetable {
    now: u64,
    horizon: u64,
    wakes: u32,
    jumps: u32,
    /// How far the previous deadline was away.
    last_gap: u64,
    /// The size of the snapshot after the first jump.
    first_bytes: Option<usize>,
}

impl Timetable {
    /// A timetable for a log that ends at this agreed time.
    pub(in crate::testing) fn after(millis: u64) -> Self {
        let horizon = millis + HORIZON_MILLIS;
        Self { now: millis, horizon, wakes: 0, jumps: 0, last_gap: u64::MAX, first_bytes: None }
    }

    /// The next entry for a Store that now has this deadline. None at the end.
    pub(in crate::testing) fn next(&mut self, deadline: Option<u64>) -> Option<Late> {
        // A wake may leave its deadline in the past.
        let due = deadline.map(|at| at.max(self.now + 1)).filter(|at| *at <= self.horizon);
        let is_jump = due.is_none() || self.wakes == MAX_WAKES;
        if self.now == self.horizon || (is_jump && self.jumps == MAX_JUMPS) {
            return None;
        }

        // One distant deadline may start a timer with a short period, so two gaps count.
        let gap = due.map_or(ASSUMED_PERIOD_MILLIS, |at| at - self.now);
        let period = gap.min(std::mem::replace(&mut self.last_gap, gap));
        let advance = if is_jump {
            self.jumps += 1;
            gap.max(period << self.jumps)
        } else {
            self.wakes += 1;
            gap
        };

        self.now = self.horizon.min(self.now + advance);
        Some(Late { millis: self.now, is_wake: due.is_some(), is_jump })
    }

    /// Records the size of a snapshot after a jump.
    pub(in crate::testing) fn weigh(&mut self, bytes: usize) {
        if bytes > *self.first_bytes.get_or_insert(bytes) + MAX_GROWTH_BYTES {
            self.jumps = MAX_JUMPS;
        }
    }
}

/// Names a command, or the wake for which it is a no-op.
pub(in crate::testing) fn shown_entry(command: &Command<'_>) -> String {
    match command.is_no_op {
        true => "the wake".to_owned(),
        false => format!("the command {}", shown_command(command)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: u64 = 24 * 3_600_000;

    /// The time of the last wake. `deadline` returns the first deadline after a time.
    fn last_wake(deadline: impl Fn(u64) -> Option<u64>) -> u64 {
        let mut timetable = Timetable::after(0);
        let mut now = 0;
        while let Some(late) = timetable.next(deadline(now)).filter(|late| late.is_wake) {
            now = late.millis;
        }
        now
    }

    #[test]
    fn a_periodic_timer_passes_a_bounded_number_of_periods() {
        for period in [1, 1000, 60_000] {
            let periods = last_wake(|now| Some(now - now % period + period)) / period;
            assert!((86_400..140_000).contains(&periods), "{periods} of {period} ms");
        }
    }

    #[test]
    fn a_late_deadline_is_reached_behind_many_early_ones() {
        let crowd = |first: u64| (0..1000).map(move |n| first + n * 50);
        let deadlines = || crowd(900_000).chain(crowd(DAY)).chain([366 * DAY]);
        assert_eq!(last_wake(|now| deadlines().find(|at| *at > now)), 366 * DAY);
    }

    #[test]
    fn a_deadline_that_stands_for_never_is_ignored() {
        assert_eq!(last_wake(|_| Some(u64::MAX)), 0);
    }

    #[test]
    fn a_deadline_that_stays_in_the_past_ends_the_timetable() {
        assert!(last_wake(|_| Some(0)) < DAY);
    }

    #[test]
    fn a_state_that_grows_with_the_time_ends_the_jumps() {
        let mut timetable = Timetable::after(0);
        let mut now = 0;
        while let Some(late) = timetable.next(None) {
            now = late.millis;
            timetable.weigh(now as usize);
        }
        assert!(now < 3 * MAX_GROWTH_BYTES as u64, "{now}");
    }
}
