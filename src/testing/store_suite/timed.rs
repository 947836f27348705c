//! A `StateMachine` that depends on the agreed time, for the tests of the suite, the simulator and
//! recordings.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize, Serializer};

use crate::base::rng::Rng;
use crate::state::typed::StateMachine;
use crate::store::Context;

const SECOND: Duration = Duration::from_secs(1);
const QUARTER: u64 = 15 * 60;
const DAY: u64 = 24 * 3600;
const YEAR: u64 = 365 * DAY;

/// What a [`Timed`] does. A number is the duration of its leases, in seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::testing) enum Rule {
    /// Not a flaw: its leases expire.
    Expires(u64),
    /// Not a flaw: it stores the start of a window of a year.
    LooksBack,
    /// Not a flaw: it has a timer of one second, which catches up period by period.
    Ticks,
    /// An expiry panics.
    Panics(u64),
    /// The same, beside the timer of `Ticks`.
    TicksAndPanics(u64),
    /// The same, with probes, so that an outage extends the leases.
    ProbesAndPanics(u64),
    /// An expiry leaves another state on each replica.
    StateDiffers(u64),
    /// An expiry has another reply on each replica.
    ReplyDiffers(u64),
    /// Its snapshots round a time down to a whole second.
    Rounds,
}

/// The rules that every tool must accept.
pub(in crate::testing) const CORRECT: [Rule; 3] =
    [Rule::Expires(YEAR), Rule::LooksBack, Rule::Ticks];

/// The rules whose `wake` panics at a late deadline.
pub(in crate::testing) const PANICKING: [Rule; 5] = [
    Rule::Panics(QUARTER),
    Rule::Panics(DAY),
    Rule::Panics(YEAR),
    Rule::TicksAndPanics(DAY),
    Rule::ProbesAndPanics(YEAR),
];

/// The rules whose `wake` is not deterministic at a late deadline.
pub(in crate::testing) const DIFFERING: [Rule; 2] =
    [Rule::StateDiffers(YEAR), Rule::ReplyDiffers(YEAR)];

/// Grants leases on seats.
#[derive(Serialize, Deserialize)]
pub(in crate::testing) struct Timed {
    rule: Rule,
    ends: BTreeMap<u8, SystemTime>,
    tick: Option<SystemTime>,
    probe: Option<SystemTime>,
    window: Option<SystemTime>,
    count: u64,
    /// The time of the last command, in milliseconds.
    #[serde(serialize_with = "whole_seconds")]
    rounded: u64,
}

fn whole_seconds<S: Serializer>(millis: &u64, to: S) -> Result<S::Ok, S::Error> {
    to.serialize_u64(millis - millis % 1000)
}

/// Another number in each call.
fn unique() -> u64 {
    static CALLS: AtomicU64 = AtomicU64::new(0);
    CALLS.fetch_add(1, Ordering::Relaxed)
}

impl Timed {
    pub(in crate::testing) fn new(rule: Rule) -> Self {
        let ends = BTreeMap::new();
        Self { rule, ends, tick: None, probe: None, window: None, count: 0, rounded: 0 }
    }

    pub(in crate::testing) fn command(rng: &mut Rng) -> u8 {
        rng.below(3) as u8
    }

    fn set_probe(&mut self, context: &Context) {
        if matches!(self.rule, Rule::ProbesAndPanics(_)) {
            self.probe = self.ends.values().min().and_then(|end| context.next_probe(*end));
        }
    }
}

impl StateMachine for Timed {
    type Command = u8;
    type Reply = u64;

    fn apply(&mut self, seat: u8, context: &Context) -> u64 {
        match self.rule {
            Rule::Expires(seconds)
            | Rule::Panics(seconds)
            | Rule::TicksAndPanics(seconds)
            | Rule::ProbesAndPanics(seconds)
            | Rule::StateDiffers(seconds)
            | Rule::ReplyDiffers(seconds) => {
                self.ends.insert(seat, context.time + Duration::from_secs(seconds));
            }
            Rule::LooksBack => {
                self.window = Some(context.time - Duration::from_secs(YEAR));
                assert!(self.window > Some(UNIX_EPOCH), "the window begins before 1970");
            }
            Rule::Rounds => return std::mem::replace(&mut self.rounded, context.millis()),
            Rule::Ticks => {}
        }

        if matches!(self.rule, Rule::Ticks | Rule::TicksAndPanics(_)) {
            self.tick.get_or_insert(context.time + SECOND);
        }
        self.set_probe(context);
        self.count
    }

    fn next_wake(&self) -> Option<SystemTime> {
        self.ends.values().copied().chain(self.tick).chain(self.probe).min()
    }

    fn wake(&mut self, context: &Context) -> Option<u64> {
        while let Some(tick) = self.tick.filter(|tick| *tick <= context.time) {
            self.tick = Some(tick + SECOND);
            self.count += 1;
        }

        let outage = self.probe.map_or(Duration::ZERO, |probe| context.outage_since(probe));
        self.ends.values_mut().for_each(|end| *end += outage);
        let held = self.ends.len();
        self.ends.retain(|_, end| *end > context.time);
        self.set_probe(context);
        if self.ends.len() == held {
            return None;
        }

        match self.rule {
            Rule::Panics(_) | Rule::TicksAndPanics(_) | Rule::ProbesAndPanics(_) => {
                panic!("a bug in wake")
            }
            Rule::StateDiffers(_) => self.count = unique(),
            Rule::ReplyDiffers(_) => return Some(unique()),
            Rule::Expires(_) | Rule::LooksBack | Rule::Ticks | Rule::Rounds => {}
        }
        Some(self.ends.len() as u64)
    }
}
