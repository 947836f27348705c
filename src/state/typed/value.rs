//! Converts between a state and the bytes of its snapshot, without a node.
//!
//! `groups` uses it to create a group from a value, and `database::convert` to read an old backup.

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::Codec;
use super::codec::strict::{Dropped, decode_state};
use super::snapshot::split_writer;
#[cfg(feature = "groups")]
use super::snapshot::{check_state, encode_state};
#[cfg(feature = "groups")]
use super::{MessagePack, StateMachine, codec::unpack};
#[cfg(feature = "groups")]
use crate::base::protocol::{GROUPS, NIL_IN_SOME};
#[cfg(feature = "groups")]
use crate::{store::digest::DigestView, store::stream::BoxError};

/// # Errors
/// If the bytes do not decode, or have a field that `T` would drop.
pub(crate) fn decode<T: Serialize + DeserializeOwned, C: Codec>(bytes: &[u8]) -> Result<T, String> {
    let (value, Dropped { all: dropped, .. }) = decode_state::<T, C>(split_writer(bytes).1)?;
    if dropped.is_empty() { Ok(value) } else { Err(format!("fields would be lost: {dropped}")) }
}

/// What [`encode`] has found out about a state.
#[cfg(feature = "groups")]
pub(crate) struct Summary {
    /// Unlike the bytes, it does not depend on the order of a `HashMap`.
    pub(crate) digest: u64,
    /// The lowest protocol version of groups that can hold the bytes.
    pub(crate) protocol: u32,
}

/// Appends the state of a group to `out`, in the oldest format that can hold it. A catalogue stores
/// the size of these bytes and their version, to recognise a repeated call. So neither may change.
#[cfg(feature = "groups")]
pub(crate) fn encode<M: StateMachine>(state: &M, out: &mut Vec<u8>) -> Result<Summary, BoxError> {
    let encoded = encode_state::<M, MessagePack>(state)?;
    let protocol = if encoded.has_nil_in_some { NIL_IN_SOME } else { GROUPS };
    let checked = check_state::<M, MessagePack>(encoded)?;
    let plain = (checked.is_packed && protocol == GROUPS).then(|| unpack(&checked.bytes));
    out.extend(plain.flatten().unwrap_or(checked.bytes));
    // Not `feed_digest`, which may leave parts out.
    let digest = DigestView::in_place(None, |hasher| hasher.serialize(state))?.compute()?;
    Ok(Summary { digest, protocol })
}
