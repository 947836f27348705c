//! The idempotency keys of a state in memory, on their way into a database.
//!
//! A database keeps its keys itself. So when a backup is converted for one
//! (`state::typed::database::convert`), the keys must be taken out of the front of the snapshot.
//! The *horizon* is the log index up to which keys may have been forgotten.

use super::cache::{IdempotencyCache, hashed};
use super::horizon::Horizon;
use super::queue::SMALL_BYTES;
use super::record::Kept;
use super::section;
use crate::base::pb::kept::Answer;
use crate::error::Result;
use crate::store::stream::Snapshot;
use crate::types::Index;

/// A key, and what is known about its command.
pub(crate) struct Exported {
    /// The key, or the hash of a long one.
    pub(crate) key: Vec<u8>,
    /// The agreed time, in milliseconds since 1970.
    pub(crate) time: u64,
    /// The hash of the bytes of the command, or 0 if a retry may have any bytes.
    pub(crate) fingerprint: u64,
    /// The log index of the command if it came from a client, otherwise 0 (`horizon::key_index`).
    pub(crate) index: Index,
    /// `Command::name` of the command.
    pub(crate) name: Option<std::num::NonZeroU32>,
    /// The reply, or the reason of a rejection. None if it is evicted.
    pub(crate) outcome: Option<Result<Vec<u8>, String>>,
}

/// Reads the keys of a snapshot, in the order of their eviction. The state remains to be read.
pub(crate) fn read(snapshot: &mut Snapshot) -> Result<(Vec<Exported>, Horizon)> {
    let (records, bytes) = snapshot.read_here(section::read)?;
    snapshot.exclude_prefix(bytes);
    let cache = IdempotencyCache::restored(records, true);

    // A converted backup has one queue and one horizon, as its protocol version requires. The
    // oldest keys are evicted first. Reversing the queues puts the keys that clients have generated
    // in front, so they go before the keys of the program (R65).
    let all = cache.queues.iter().rev().flat_map(|queue| &queue.kept);
    let horizon = Horizon { long: cache.horizon.long.max(cache.horizon.short), short: 0 };
    Ok((all.map(export).collect(), horizon))
}

fn export(kept: &Kept) -> Exported {
    // Protocol version 2 has kept long keys as they are.
    let is_long = kept.key.len() > SMALL_BYTES;
    let key = if is_long { hashed(&kept.key).into() } else { kept.key.to_vec() };
    let outcome = kept.answer().map(|answer| match answer {
        Answer::Reply(reply) => Ok(reply.into()),
        Answer::Rejected(reason) => Err(reason),
    });
    Exported {
        key,
        time: kept.time,
        fingerprint: kept.check,
        index: kept.index,
        name: kept.name,
        outcome,
    }
}
