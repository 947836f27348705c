//! The types of a state, for the service for clients, which is compiled without them.
//!
//! The service passes commands, queries and changes to the program's hooks, but is not generic over
//! their types. So `ValueTypes` holds functions that decode the bytes, and pass the value as
//! `dyn Any`.

use std::any::{Any, TypeId};

use super::remote::{Encoded, decode_request, encode_command_again, encode_query_again};
use super::{Change, Codec, MessagePack, Queryable};
use crate::error::{Error, Result};
use crate::store::feed::Record;

/// Gets a decoded command or query, and may change or refuse it.
type Inspect<'a> = &'a dyn Fn(&mut dyn Any) -> Result<()>;
/// Gets a decoded change.
type Observe<'a> = &'a mut dyn FnMut(&mut dyn Any);

/// How to decode the values of one state. The functions run the program's code, so they may panic.
#[derive(Clone, Copy)]
pub(crate) struct ValueTypes {
    pub(crate) is_message_pack: bool,
    pub(crate) command: TypeId,
    pub(crate) query: TypeId,
    pub(crate) change: TypeId,
    /// Decodes the command of a client, has it inspected, and encodes it for the log. The flag is
    /// `lists_defaults` of [`encode_command_again`].
    pub(crate) transcode_command: fn(&[u8], Inspect<'_>, bool) -> Result<Encoded>,
    /// The same for a query.
    pub(crate) transcode_query: fn(&[u8], Inspect<'_>) -> Result<Vec<u8>>,
    /// Decodes a change, and shows it to the function.
    pub(crate) inspect_change: fn(Record, Observe<'_>) -> Result<()>,
}

impl ValueTypes {
    pub(crate) fn of<M: Queryable, C: Codec>() -> Self {
        Self {
            is_message_pack: TypeId::of::<C>() == TypeId::of::<MessagePack>(),
            command: TypeId::of::<M::Command>(),
            query: TypeId::of::<M::Query>(),
            change: TypeId::of::<Change<M>>(),
            transcode_command: |bytes, inspect, lists_defaults| {
                let mut command = decode_request::<M::Command, C>("command", bytes)?;
                inspect(&mut command)?;
                encode_command_again::<M, C>(command, lists_defaults)
            },
            transcode_query: |bytes, inspect| {
                let mut query = decode_request::<M::Query, C>("query", bytes)?;
                inspect(&mut query)?;
                encode_query_again::<M::Query, C>(query)
            },
            inspect_change: |record, observe| {
                observe(&mut Change::<M>::decode::<C>(record).map_err(undecodable)?);
                Ok(())
            },
        }
    }

    /// Those of a Store of bytes.
    #[cfg(feature = "groups")]
    pub(crate) fn bytes() -> Self {
        fn inspected(bytes: &[u8], inspect: Inspect<'_>) -> Result<Vec<u8>> {
            let mut bytes = bytes.to_vec();
            inspect(&mut bytes)?;
            Ok(bytes)
        }
        Self {
            is_message_pack: false,
            command: TypeId::of::<Vec<u8>>(),
            query: TypeId::of::<Vec<u8>>(),
            change: TypeId::of::<crate::store::feed::Change>(),
            transcode_command: |bytes, inspect, _| inspected(bytes, inspect).map(Encoded::plain),
            transcode_query: inspected,
            inspect_change: |mut record, observe| {
                observe(&mut record.change);
                Ok(())
            },
        }
    }
}

/// The error for a change that this node cannot decode. It is `NotReady`, because a node without a
/// replica may run an older program than the group, so that another node may succeed.
fn undecodable(reason: String) -> Error {
    // The reason may quote a value that the filter would hide from the client.
    tracing::warn!(target: "raftline", ?reason, "a change cannot be decoded for the watchers");
    Error::not_ready("the program of this node cannot decode a change")
}
