//! The idempotency keys of a snapshot, on their way into the snapshots of other groups.
//!
//! `groups::from_value` uses this when it makes groups from the state in a backup. It reads the
//! keys, and writes the chosen ones in front of each new state, so that a retry is still recognised
//! there.

use std::io::{self, Read, Write};

use super::cache::IdempotencyCache;
use super::layout::is_trailer;
use super::section::{self, MAGIC};
use super::values::Comparison;
use crate::store::stream::BoxError;

/// Keys with their replies, numbered in the order of the snapshot.
#[derive(Debug, Default)]
pub(crate) struct Carried(IdempotencyCache);

impl Carried {
    /// Splits the body of a snapshot into its keys and its state. Without `keeps_replies`, a retry
    /// learns only that its command was applied.
    pub(crate) fn read(
        body: impl Read + Send + 'static,
        keeps_replies: bool,
    ) -> io::Result<(Self, Vec<u8>)> {
        let ((mut records, _), mut rest) = section::read(Box::new(body))?;
        let mut state = Vec::new();
        rest.read_to_end(&mut state)?;

        if !keeps_replies {
            for kept in records.iter_mut().filter(|kept| !is_trailer(kept)) {
                kept.answer = None;
            }
        }
        // This cache never classifies a command, so `ignores_payload` has no effect.
        Ok((Self(IdempotencyCache::restored(records, true)), state))
    }

    /// Each key, or None if only its hash is stored.
    pub(crate) fn keys(&self) -> impl Iterator<Item = Option<&[u8]>> {
        let all = self.0.queues.iter().flat_map(|queue| &queue.kept);
        all.map(|kept| Some(&kept.key[..]).filter(|key| !key.starts_with(&MAGIC)))
    }

    /// Begins a snapshot with the keys of these numbers, which must ascend. Returns the checksum by
    /// which a catalogue recognises a repeated call, and which therefore must not change.
    pub(crate) fn write(&self, numbers: &[usize], out: &mut dyn Write) -> Result<u32, BoxError> {
        let mut keys = self.0.select(numbers);
        let mut as_read = Vec::new();
        section::write(&mut keys.records(), &mut as_read)?;
        keys.comparison = Comparison::CARRIED;
        section::write(&mut keys.records(), out)?;
        Ok(crc32fast::hash(&as_read))
    }
}
