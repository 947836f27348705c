//! The key horizon: up to which log index the keys of clients may be forgotten (R39).
//!
//! A client's command carries `since`, an index that was committed before its first attempt. If an
//! attempt was applied, that was above `since`. So while the horizon is not above `since`, an unknown
//! key proves that no attempt was applied.
//!
//! Example: a client sends a command with `since` = 100, which is applied at index 105, but the
//! reply is lost. Later the key is evicted, which moves the horizon to 105. A retry now has an
//! unknown key, and 100 is below the horizon, so it is refused instead of being applied twice.
//!
//! Invariants:
//! - The horizon depends only on the log, and snapshots carry it, so all replicas refuse alike.
//! - Only the keys of commands with `since` move it. No entry below protocol version 3 has one.
//! - A forgotten short-lived key causes no refusal of a command whose key lasts a day (R65).

use super::generated::{SHORT, has_short_key};
use crate::store::Command;
use crate::types::Index;
use crate::types::generated_key::SHORT_LIVED;

/// The refusal of a command whose `since` is below the horizon. It is sent as a rejection, which is
/// the only error of a Store that does not stop the node.
pub(crate) const KEY_FORGOTTEN: &str = "the cluster has forgotten idempotency keys since the first \
    attempt of this command, so this attempt was not applied: read the state";

/// The highest [`key_index`] of a forgotten key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Horizon {
    /// Among the keys that last a day.
    pub(crate) long: Index,
    /// Among the short-lived keys.
    pub(crate) short: Index,
}

/// The index to store with the new key of this command. It is 0 for a command without `since`, so
/// that forgetting its key does not move the horizon.
pub(crate) fn key_index(command: &Command<'_>) -> Index {
    if command.since > 0 { command.context.index } else { 0 }
}

impl Horizon {
    /// The horizon once a key of `queue` with this index is forgotten, at the entry of `command`.
    pub(crate) fn past(mut self, queue: usize, key_index: Index, command: &Command<'_>) -> Self {
        let moved = if queue == SHORT { &mut self.short } else { &mut self.long };
        *moved = of_this_log(*moved, command).max(of_this_log(key_index, command));
        self
    }

    /// Whether a command whose key is unknown must be refused with [`KEY_FORGOTTEN`].
    pub(crate) fn refuses(self, command: &Command<'_>) -> bool {
        let long = of_this_log(self.long, command);
        if has_short_key(command) {
            // A converted backup has its short-lived keys among the others.
            return (command.since & !SHORT_LIVED) < long.max(of_this_log(self.short, command));
        }
        // A `since` of 0 is that of a command which no client has sent. It is never refused.
        (1..long).contains(&command.since)
    }
}

/// An index above the entry of `command` comes from the backup of another log. It would refuse
/// every command, so it counts as 0.
fn of_this_log(index: Index, command: &Command<'_>) -> Index {
    if index <= command.context.index { index } else { 0 }
}
