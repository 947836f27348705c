//! The state of each simulated group.

use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

use crate::state::typed::{Queries, StateMachine};
use crate::storage::log::shared::MAX_SMALL_SNAPSHOT;
use crate::store::Context;

/// The group with this name has a state that is too large for a record of the log.
pub(super) const LARGE: &str = "large";

/// The numbers of the writes, in order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Journal {
    pub(super) writes: Vec<u64>,
    pub(super) alarm: Option<SystemTime>,
    ballast: String,
}

impl Journal {
    pub(super) fn new(name: &str) -> Self {
        let ballast = "b".repeat(if name == LARGE { MAX_SMALL_SNAPSHOT } else { 0 });
        Self { ballast, ..Self::default() }
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Write {
    pub(super) number: u64,
    /// Fills the log, and not the state.
    pub(super) padding: String,
    /// Sets a timer.
    pub(super) alarm_in: Option<Duration>,
}

impl StateMachine for Journal {
    type Command = Write;
    /// The index of the write in the journal.
    type Reply = usize;

    fn apply(&mut self, write: Write, context: &Context) -> usize {
        self.alarm = write.alarm_in.map(|delay| context.time + delay).or(self.alarm);
        self.writes.push(write.number);
        self.writes.len() - 1
    }

    fn next_wake(&self) -> Option<SystemTime> {
        self.alarm
    }

    fn wake(&mut self, _: &Context) -> Option<usize> {
        self.alarm = None;
        None
    }
}

impl Queries for Journal {
    type Query = ();
    type Answer = Vec<u64>;

    fn query(&self, (): ()) -> Vec<u64> {
        self.writes.clone()
    }
}
