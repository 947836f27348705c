//! The keys that a `Client` generates for the attempts of one call (R65).
//!
//! Replicas remember keys in two queues with the same limits, so that the many generated keys never
//! evict those of the program. Each key has a number, whose highest bit names its queue.
//!
//! Invariant: one index covers both queues, so a retry finds its key under any protocol version.

use crate::base::protocol::GENERATED_KEYS;
use crate::store::Command;
use crate::types::generated_key::{self, is_generated};

/// The position of the queue of the program's keys, and of all keys before [`GENERATED_KEYS`].
pub(crate) const PROGRAM: usize = 0;
/// The position of the queue of generated keys.
pub(crate) const GENERATED: usize = 1;
/// The number of the first key in the queue of generated keys.
pub(crate) const FIRST_GENERATED: u64 = 1 << 63;

/// Returns the key for a new command. It uses no counter, because a copy of the process, such as a
/// resumed virtual machine, would repeat that for other commands.
#[cfg(feature = "client")]
pub(crate) fn new_key() -> crate::error::Result<[u8; generated_key::LENGTH]> {
    let mut random = [0; 12];
    let failed = |e| crate::error::Error::NotReady { reason: format!("random generator: {e}") };
    getrandom::fill(&mut random).map_err(failed)?;
    Ok(generated_key::key_at(crate::base::system::wall_clock().as_millis() as u32, random))
}

/// The key that must be known before this command is applied. Without it, the command is refused
/// like one whose key may be forgotten, and its own key stays unused.
pub(crate) fn required_key(command: &Command<'_>) -> Option<Vec<u8>> {
    let key = command.key.filter(|_| command.context.protocol >= GENERATED_KEYS)?;
    generated_key::previous(key, command.since)
}

/// The queue for a key that is new in an entry of this protocol version.
pub(crate) fn queue_for(key: &[u8], protocol: u32) -> usize {
    if protocol >= GENERATED_KEYS && is_generated(key) { GENERATED } else { PROGRAM }
}

/// The queue that holds the key with this number.
pub(crate) fn queue_of(number: u64) -> usize {
    if number >= FIRST_GENERATED { GENERATED } else { PROGRAM }
}
