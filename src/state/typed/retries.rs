//! Hashes commands for [`REFUSES_REUSED_KEYS`](super::StateMachine::REFUSES_REUSED_KEYS).
//!
//! A command that comes under a known idempotency key is either a retry, or another command that
//! reuses the key by mistake. Their bytes cannot tell which, because the order in a map may differ
//! between attempts. So the commands are decoded, and their values are hashed.
//!
//! Invariant: in one program, a command and its retry never have two different digests.

use super::codec::decode_stored;
use super::fields::defaults;
use super::remote::encode_command_again;
use super::shape::state_digest;
use super::{Codec, Replicated, schema};
use crate::store::digest::CommandHasher;
use crate::types::digest::StateFormat;

pub(super) fn hasher<M: Replicated, C: Codec>() -> CommandHasher {
    CommandHasher { schema: schema::of::<M::Command>(), digest: digest::<M, C> }
}

/// The digest of a command by its value. None if it cannot be compared, and so counts as a retry.
fn digest<M: Replicated, C: Codec>(bytes: &[u8]) -> Option<u64> {
    let bytes = defaults::strip(bytes);
    let command = decode_stored::<M::Command, C>(bytes).ok()?;
    // The closure would limit the rate of the hashing. A command needs no limit.
    let digest = state_digest(&command, StateFormat::Items, &|_| Ok(())).ok()?;

    // A node with another program may have dropped a field that the other attempt still has. So the
    // command is encoded again, with and without packed lists of bytes, and one of these must have
    // the original length. Unlike the bytes, the length does not depend on the order in a map.
    let own = encode_command_again::<M, C>(command, false).ok()?;
    let has_same_fields = own.bytes.len() == bytes.len() || own.unpacked().len() == bytes.len();
    has_same_fields.then_some(digest.value)
}
