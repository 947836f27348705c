//! The bytes that clients and nodes exchange, encoded as those of a [`Handle`](super::Handle) are.

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::codec::{self, Checked, Subject};
use super::{Codec, Replicated, depth, lost_reply};
use crate::error::{Error, Result};

/// An encoded command, and the versions that every member must run before it is proposed.
#[derive(Debug)]
pub(crate) struct Encoded {
    pub(crate) bytes: Vec<u8>,
    pub(crate) protocol: u32,
    pub(crate) program: u32,
}

pub(crate) fn encode_command<M: Replicated, C: Codec>(command: M::Command) -> Result<Encoded> {
    let program = M::required_version(&command);
    let Checked { bytes, protocol } = encode::<_, C>("command", command)?;
    Ok(Encoded { bytes, protocol, program })
}

/// Decodes the command of a client, and encodes it for the log.
#[cfg(feature = "client")]
pub(crate) fn transcode<M: Replicated, C: Codec>(command: &[u8]) -> Result<Encoded> {
    encode_command::<M, C>(decode_value::<_, C>("command", command)?)
}

/// Encodes a query or an answer. `what` names it in the error.
pub(crate) fn encode_value<T: Serialize + DeserializeOwned, C: Codec>(
    what: &str,
    value: T,
) -> Result<Vec<u8>> {
    Ok(encode::<T, C>(what, value)?.bytes)
}

fn encode<T: Serialize + DeserializeOwned, C: Codec>(what: &str, value: T) -> Result<Checked> {
    codec::encode_checked::<T, C>(&value).map_err(|reason| {
        // Dropping a deeply nested value also recurses, and needs the larger stack.
        depth::with_stack(depth::MAX_STORED_DEPTH, || drop(value));
        Error::Invalid(format!("the {what} cannot be encoded: {reason}"))
    })
}

/// Decodes a command, a query or an answer. `what` names it in the error.
pub(crate) fn decode_value<T: DeserializeOwned, C: Codec>(what: &str, bytes: &[u8]) -> Result<T> {
    codec::decode_as::<T, C>(Subject::Message, bytes)
        .map_err(|reason| Error::Invalid(format!("the {what} cannot be decoded: {reason}")))
}

pub(crate) fn decode_reply<M: Replicated, C: Codec>(bytes: &[u8]) -> Result<M::Reply> {
    codec::decode_stored::<_, C>(bytes).map_err(|reason| lost_reply("decoded", &reason))
}
