//! Converts between a state and the bytes of its snapshot, without a node.
//!
//! `groups` uses it to create a group from a value, and `database::convert` to read an old backup.

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::Codec;
use super::codec::{Subject, Unchecked, decode_noting};
#[cfg(feature = "groups")]
use super::{MessagePack, StateMachine, encode_state, snapshot::write_state};
#[cfg(feature = "groups")]
use crate::{store::digest::DigestView, store::stream::BoxError};

/// # Errors
/// If the bytes do not decode, or have a field that `T` would drop.
pub(crate) fn decode<T: Serialize + DeserializeOwned, C: Codec>(bytes: &[u8]) -> Result<T, String> {
    let (value, mut dropped) = decode_noting::<T, C>(bytes)?;
    // `dropped` lists the fields that the decoding has skipped. A field that `T` itself writes but
    // never reads, such as the tag of a struct, is not lost, and is removed from that list.
    if !dropped.is_empty()
        && let Some(unread) =
            Unchecked::new::<T, C>(Subject::State, &value)?.unread_fields::<T, C>()
    {
        dropped.remove(&unread);
    }
    if dropped.is_empty() { Ok(value) } else { Err(format!("fields would be lost: {dropped}")) }
}

/// Appends the state of a group to `out`. Returns its digest, which, unlike the bytes, does not
/// depend on the order of a `HashMap`.
#[cfg(feature = "groups")]
pub(crate) fn encode<M: StateMachine>(state: &M, out: &mut Vec<u8>) -> Result<u64, BoxError> {
    let encoded = encode_state::<M, MessagePack>(state)?;
    write_state::<M, MessagePack>(encoded, out)?;
    // Not `feed_digest`, which may leave parts out.
    DigestView::in_place(|hasher| hasher.serialize(state))?.compute()
}
