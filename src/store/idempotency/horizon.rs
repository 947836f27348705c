//! The key horizon: up to which log index the keys of clients may be forgotten (R39).
//!
//! A client's command carries `since`, an index that was committed before its first attempt. If an
//! attempt was applied, that was above `since`. So while the horizon is not above `since`, an unknown
//! key proves that no attempt was applied.
//!
//! Invariants:
//! - The horizon depends only on the log, and snapshots carry it, so all replicas refuse alike.
//! - Only the keys of commands with `since` move it. No log that release 0.2 reads has one.

use crate::store::Command;
use crate::types::Index;

/// The refusal of a command whose `since` is below the horizon. It is sent as a rejection, which is
/// the only error of a Store that does not stop the node.
pub(crate) const KEY_FORGOTTEN: &str = "the cluster has forgotten idempotency keys since the first \
    attempt of this command, so this attempt was not applied: read the state";

/// The highest [`key_index`] of a forgotten key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Horizon(pub(crate) Index);

/// The index to store with the new key of this command.
pub(crate) fn key_index(command: &Command<'_>) -> Index {
    if command.since > 0 { command.context.index } else { 0 }
}

impl Horizon {
    /// The horizon once a key with this index is forgotten, at the entry of `command`.
    pub(crate) fn past(self, key_index: Index, command: &Command<'_>) -> Self {
        // A higher index comes from the backup of another log, and would refuse every command.
        let own = [self.0, key_index].into_iter().filter(|index| *index <= command.context.index);
        Self(own.max().unwrap_or(0))
    }

    /// Whether a command whose key is unknown must be refused with [`KEY_FORGOTTEN`].
    pub(crate) fn refuses(self, command: &Command<'_>) -> bool {
        (1..self.past(0, command).0).contains(&command.since)
    }
}
