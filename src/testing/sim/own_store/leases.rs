//! A typed state with timers, for the plans that have the knob `timers`.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

use crate::state::typed::StateMachine;
use crate::store::Context;
use crate::store::token::Token;
use crate::types::digest::mix;

/// Leases that expire by themselves. Replies depend on every earlier command and wake, so a
/// replica that wakes at another entry gives other replies (I5).
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Leases {
    ends: BTreeMap<u64, SystemTime>,
    token: Token,
    history: u64,
}

impl Leases {
    fn record(&mut self, context: &Context) -> u64 {
        assert!(context.token() > self.token, "R37: {} is not new", context.token());
        (self.token, self.history) = (context.token(), mix(self.history, context.seed()));
        self.history = mix(self.history, context.program_version().into());
        self.history
    }
}

impl StateMachine for Leases {
    /// A name, and for how many milliseconds it is held.
    type Command = (u64, u64);
    type Reply = u64;

    fn apply(&mut self, (name, millis): (u64, u64), context: &Context) -> u64 {
        self.ends.insert(name, context.time + Duration::from_millis(millis));
        self.record(context)
    }

    fn next_wake(&self) -> Option<SystemTime> {
        self.ends.values().min().copied()
    }

    fn wake(&mut self, context: &Context) -> Option<u64> {
        self.ends.retain(|_, end| *end > context.time);
        Some(self.record(context))
    }
}
