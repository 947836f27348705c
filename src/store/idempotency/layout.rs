//! The records in which a snapshot stores the idempotency cache.
//!
//! There is one record for each key, queue after queue. Up to two *trailers* follow, which are
//! records with an empty key:
//! 1. The digests of typed commands and the names of clients, if there are any.
//! 2. The horizon, in the fields `check` (long) and `time` (short). Its reply has 8 bytes for each
//!    key: the index of the key, with its queue in the highest bits. This record is left out if all
//!    of those values are 0 and there are no digests.

use super::cache::IdempotencyCache;
use super::generated::{FIRST, PROGRAM, queue_of};
use super::horizon::Horizon;
use super::record::Kept;
use super::values;
use crate::base::pb::{self, kept::Answer};
use crate::types::Index;

impl IdempotencyCache {
    /// The records for a snapshot.
    pub(super) fn records(&self) -> impl Iterator<Item = pb::Kept> + use<> {
        // The highest bits of an index name the queue, like those of a number.
        let queues = self.queues.iter().zip(FIRST);
        let indices =
            queues.flat_map(|(queue, first)| queue.kept.iter().map(move |kept| kept.index | first));
        // Generated keys have no digests.
        let digests = self.comparison.record(&self.queues[PROGRAM].kept);

        let is_needed = digests.is_some()
            || self.horizon != Horizon::default()
            || indices.clone().any(|index| index > 0);
        let horizon = is_needed.then(|| {
            let indices: Vec<_> = indices.map(Index::to_le_bytes).collect();
            let answer = Some(Answer::Reply(indices.into_flattened().into()));
            let Horizon { long, short } = self.horizon;
            pb::Kept { check: long, time: short, answer, ..pb::Kept::default() }
        });

        let copies = self.queues.each_ref().map(|queue| queue.kept.clone());
        copies.into_iter().flatten().map(|kept| kept.encode()).chain(digests).chain(horizon)
    }

    /// The inverse of [`Self::records`].
    pub(super) fn restored(records: Vec<pb::Kept>, ignores_payload: bool) -> Self {
        let mut trailers = records.iter().rev().filter(|kept| is_trailer(kept)).cloned();
        let horizon = trailers.next().unwrap_or_default();
        let digests = trailers.next();

        let mut cache = Self::new(ignores_payload);
        cache.horizon = Horizon { long: horizon.check, short: horizon.time };
        let indices: &[u8] = match &horizon.answer {
            Some(Answer::Reply(bytes)) => bytes,
            Some(Answer::Rejected(_)) | None => &[],
        };
        let mut indices = indices.as_chunks().0.iter().copied().map(Index::from_le_bytes);

        for kept in records.into_iter().filter(|kept| !is_trailer(kept)) {
            // A snapshot without indices has only keys of the program's queue, with the index 0.
            let index = indices.next().unwrap_or(0);
            let queue = queue_of(index);
            cache.push(queue, Kept::decode(kept, index - FIRST[queue]));
        }
        if let Some(digests) = digests {
            cache.comparison = values::restore(digests, &mut cache.queues[PROGRAM].kept);
        }
        cache
    }
}

/// Whether this record holds the horizon or the digests. No key is empty.
pub(super) fn is_trailer(kept: &pb::Kept) -> bool {
    kept.key.is_empty()
}
