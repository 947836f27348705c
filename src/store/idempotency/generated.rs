//! The keys that a `Client` generates for the attempts of one call (R65).
//!
//! Replicas remember keys in three queues with the same limits of size, so that the many generated
//! keys never evict those of the program, and each queue expires in order. Each key has a number,
//! whose highest two bits name its queue.
//!
//! The queues are for the keys of the program, for generated keys, and for generated keys that the
//! client has marked as *short-lived*. `types::generated_key` defines the form of such keys, and
//! the *chains* that order commands. The cache in memory and the databases both use these rules.
//!
//! Invariant: one index covers all queues, so a retry finds its key under any protocol version.

use std::time::Duration;

use crate::base::protocol::{GENERATED_KEYS, KEY_TTL, SHORT_KEYS};
use crate::store::Command;
use crate::types::generated_key::{self, is_generated};

/// The position of the queue of the program's keys, and of all keys before [`GENERATED_KEYS`].
pub(crate) const PROGRAM: usize = 0;
/// The position of the queue of the generated keys that last as long as those of the program.
pub(crate) const GENERATED: usize = 1;
/// The position of the queue of short-lived keys.
pub(crate) const SHORT: usize = 2;
pub(crate) const QUEUES: usize = 3;
/// The number of the first key in each queue.
pub(crate) const FIRST: [u64; QUEUES] = [0, 0b10 << 62, 0b11 << 62];

/// The lifetime of a short-lived key. All replicas must expire alike, so it is no setting.
pub(crate) const SHORT_TTL: Duration = Duration::from_secs(15 * 60);

/// Returns the key for a new command. It uses no counter, because a copy of the process, such as a
/// resumed virtual machine, would repeat that for other commands.
#[cfg(feature = "client")]
pub(crate) fn new_key() -> crate::error::Result<[u8; generated_key::LENGTH]> {
    let mut random = [0; 12];
    let failed = |e| crate::error::Error::not_ready(format!("random generator: {e}"));
    getrandom::fill(&mut random).map_err(failed)?;
    Ok(generated_key::key_at(crate::base::system::wall_clock().as_millis() as u32, random))
}

/// For a command of a chain, the key of its predecessor, which must be known before this command is
/// applied. If it is unknown, the command is refused like one whose key may be forgotten, and its
/// own key stays unused.
#[inline]
pub(crate) fn required_key(command: &Command<'_>) -> Option<Vec<u8>> {
    let key = command.key.filter(|_| command.context.protocol >= GENERATED_KEYS)?;
    generated_key::previous(key, command.since)
}

/// Whether this command has a short-lived key, which the highest bit of `since` marks. In entries
/// before `SHORT_KEYS`, that bit is no mark.
pub(crate) fn has_short_key(command: &Command<'_>) -> bool {
    command.context.protocol >= SHORT_KEYS
        && command.key.is_some_and(|key| generated_key::is_short_lived(key, command.since))
}

/// The queue for the new key of this command.
pub(crate) fn queue_for(key: &[u8], command: &Command<'_>) -> usize {
    if has_short_key(command) {
        SHORT
    } else if command.context.protocol >= GENERATED_KEYS && is_generated(key) {
        GENERATED
    } else {
        PROGRAM
    }
}

/// The queue that holds the key with this number.
pub(crate) fn queue_of(number: u64) -> usize {
    FIRST.iter().rposition(|first| number >= *first).unwrap_or(PROGRAM)
}

/// Whether a key of this queue has expired at `now`. Times are in milliseconds since 1970.
pub(crate) fn has_expired(queue: usize, time: u64, now: u64) -> bool {
    let lifetime = if queue == SHORT { SHORT_TTL } else { KEY_TTL };
    u128::from(now.saturating_sub(time)) > lifetime.as_millis()
}
