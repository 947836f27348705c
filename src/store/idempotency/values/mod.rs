//! Compares the typed commands of one idempotency key by their values.
//!
//! It never decides whether a command is applied, only which answer a duplicate gets. That answer
//! is in no state, reply digest or change feed, so replicas need not agree on the digests.
//!
//! A known key that comes with another command is refused. Comparing bytes does not work for a
//! typed command, whose encoding may differ between retries. So the cache and the databases keep a
//! *digest* with each key: a hash of the decoded value.
//!
//! Invariants:
//! - A command is refused only if one program has computed both digests, under one agreed version.
//!   A later version may build another command for the same request.
//! - A digest is never the `check` of a key, which a later Store would compare with a hash of bytes.

use std::collections::VecDeque;
use std::num::NonZeroU32;
use std::panic::catch_unwind;

use super::record::Kept;
use crate::base::pb::{self, kept::Answer};
use crate::base::protocol::COMMAND_DIGESTS;
use crate::store::Command;
use crate::store::digest::CommandHasher;
use crate::store::skipping::Handling;
use crate::types::generated_key::is_generated;

/// The digest to store with the key of this command. 32 bits fit into the padding of a [`Kept`].
pub(crate) fn digest(hasher: CommandHasher, command: &Command<'_>) -> Option<NonZeroU32> {
    // A key that a `Client` has generated never comes with another command.
    if command.key.is_some_and(is_generated) {
        return None;
    }
    // A command may have been skipped because decoding it hangs.
    if command.context.protocol < COMMAND_DIGESTS || command.handling == Handling::Skipped {
        return None;
    }

    let (hash, data) = (hasher.digest, command.data);
    // Both a panic and a command that cannot be compared give no digest. The panic is not lost:
    // the Store decodes a new command again, and reports the panic with its entry.
    let digest = catch_unwind(move || hash(data)).ok()??;
    NonZeroU32::new((digest ^ (digest >> 32)) as u32)
}

/// How the cache compares commands. By default it does not.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Comparison {
    /// Identifies the program and the agreed version of all digests in the cache.
    id: u64,
    /// The hasher of this program, and its `Config::program_version`.
    pub(super) program: Option<(CommandHasher, u32)>,
}

impl Comparison {
    /// Forgets the digests of `keys`, unless they can be compared with that of `command`.
    pub(super) fn prepare(&mut self, command: &Command<'_>, keys: &mut VecDeque<Kept>) {
        let Some((hasher, version)) = self.program else { return };
        // The agreed version is behind that of the program only during a rollout.
        let behind = version.wrapping_sub(command.context.program);
        let id = hasher.id(version).wrapping_add(behind.into());
        if id != self.id {
            keys.iter_mut().for_each(|kept| kept.digest = None);
            self.id = id;
        }
    }

    pub(super) fn digest(&self, command: &Command<'_>) -> Option<NonZeroU32> {
        digest(self.program?.0, command)
    }

    /// Whether `command` is certainly not the one with which the key came first.
    pub(super) fn differs(&self, kept: &Kept, command: &Command<'_>) -> bool {
        kept.digest.is_some_and(|first| self.digest(command).is_some_and(|now| now != first))
    }

    /// The record of a snapshot with the digests of these keys, if any has one.
    pub(super) fn record(&self, keys: &VecDeque<Kept>) -> Option<pb::Kept> {
        keys.iter().any(|kept| kept.digest.is_some()).then(|| {
            let digests = keys.iter().map(|kept| kept.digest.map_or(0, NonZeroU32::get));
            let bytes: Vec<u8> = digests.flat_map(u32::to_le_bytes).collect();
            let answer = Some(Answer::Reply(bytes.into()));
            pb::Kept { check: self.id, answer, ..pb::Kept::default() }
        })
    }
}

/// The inverse of [`Comparison::record`]: puts the digests into `keys`. The result has no hasher,
/// only the id of the program that has computed the digests.
pub(super) fn restore(record: pb::Kept, keys: &mut VecDeque<Kept>) -> Comparison {
    if let Some(Answer::Reply(bytes)) = &record.answer {
        for (kept, digest) in keys.iter_mut().zip(bytes.as_chunks::<4>().0) {
            kept.digest = NonZeroU32::new(u32::from_le_bytes(*digest));
        }
    }
    Comparison { id: record.check, program: None }
}

#[cfg(test)]
#[cfg(feature = "typed")]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests;
