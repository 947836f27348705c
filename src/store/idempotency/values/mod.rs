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
//! - A command with another digest never gets the stored reply. It is rejected only if one program
//!   has computed both digests, under one agreed version. Otherwise its outcome is unknown, because
//!   a later version may build another command for the same request.
//! - A digest is never the `check` of a key, which a later Store would compare with a hash of bytes.

use std::collections::VecDeque;
use std::num::NonZeroU32;
use std::panic::catch_unwind;

use super::record::Kept;
use crate::base::pb::{self, kept::Answer};
use crate::base::protocol::COMMAND_DIGESTS;
use crate::error::legacy::{KEY_DISPUTED, KEY_REUSED};
use crate::store::Command;
use crate::store::digest::CommandHasher;
use crate::store::skipping::Handling;
use crate::types::generated_key::is_generated;

/// The digest to store with the key of this command.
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

/// Whether two digests or two names are known, and differ.
pub(crate) fn are_different(first: Option<NonZeroU32>, now: Option<NonZeroU32>) -> bool {
    first.zip(now).is_some_and(|(first, now)| first != now)
}

/// In place of the id of a program: the keys have moved to another state, whose commands have other
/// types. Their digests are then not comparable, but stay in the record, whose size must not change.
const CARRIED: u64 = u64::MAX;

/// How the cache compares commands. By default it does not.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Comparison {
    /// Identifies the program and the agreed version of the digests that are not foreign.
    id: u64,
    /// The hasher of this program, and its `Config::program_version`.
    pub(super) program: Option<(CommandHasher, u32)>,
}

impl Comparison {
    /// For keys that move to another state.
    #[cfg(feature = "groups")]
    pub(super) const CARRIED: Self = Self { id: CARRIED, program: None };

    /// Marks the digests of `keys` as foreign, if `command` has another program or agreed version.
    pub(super) fn prepare(&mut self, command: &Command<'_>, keys: &mut VecDeque<Kept>) {
        let Some((hasher, version)) = self.program else { return };
        // The agreed version is behind that of the program only during a rollout.
        let behind = version.wrapping_sub(command.context.program);
        let id = hasher.id(version).wrapping_add(behind.into());
        if id != self.id {
            keys.iter_mut().for_each(|kept| kept.is_digest_foreign = true);
            self.id = id;
        }
    }

    pub(super) fn digest(&self, command: &Command<'_>) -> Option<NonZeroU32> {
        digest(self.program?.0, command)
    }

    /// The rejection for `command`, if it differs from the one with which the key came first.
    pub(super) fn refusal(&self, kept: &Kept, command: &Command<'_>) -> Option<&'static str> {
        let differs = kept.digest.is_some() && are_different(kept.digest, self.digest(command));
        differs.then_some(if kept.is_digest_foreign { KEY_DISPUTED } else { KEY_REUSED })
    }

    /// The record of a snapshot with the digests and the names of these keys, if any has one. It has
    /// up to three columns, each with a number for every key: own digests, foreign ones, and names.
    pub(super) fn record(&self, keys: &VecDeque<Kept>) -> Option<pb::Kept> {
        let columns: [fn(&Kept) -> Option<NonZeroU32>; 3] = [
            |kept| kept.digest.filter(|_| !kept.is_digest_foreign),
            |kept| kept.digest.filter(|_| kept.is_digest_foreign),
            |kept| kept.name,
        ];
        let last =
            columns.iter().rposition(|column| keys.iter().any(|kept| column(kept).is_some()))?;
        let numbers = columns[..=last].iter().flat_map(|column| keys.iter().map(column));
        let bytes =
            Vec::from_iter(numbers.flat_map(|n| n.map_or(0, NonZeroU32::get).to_le_bytes()));
        let answer = Some(Answer::Reply(bytes.into()));
        Some(pb::Kept { check: self.id, answer, ..pb::Kept::default() })
    }
}

/// The inverse of [`Comparison::record`]: puts the digests and the names into `keys`. The result has
/// no hasher, only the id of the program that has computed the digests.
pub(super) fn restore(record: pb::Kept, keys: &mut VecDeque<Kept>) -> Comparison {
    if let Some(Answer::Reply(bytes)) = &record.answer {
        let count = keys.len();
        for (at, kept) in keys.iter_mut().enumerate() {
            let [own, foreign, name] = [0, 1, 2].map(|column| {
                NonZeroU32::new(u32::from_le_bytes(*bytes.as_chunks().0.get(column * count + at)?))
            });
            kept.digest = own.or(foreign).filter(|_| record.check != CARRIED);
            kept.is_digest_foreign = foreign.is_some();
            kept.name = name;
        }
    }
    Comparison { id: record.check, program: None }
}

#[cfg(test)]
#[cfg(feature = "typed")]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests;
