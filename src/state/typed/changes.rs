//! The change feed in the types of a state machine.

use std::fmt;
use std::task::{Poll, ready};

use futures::stream::{self, Stream, StreamExt};

use super::codec::decode_stored;
use super::remote::undecodable_reply;
use super::{Codec, Handle, Replicated};
use crate::error::Error;
use crate::store::Context;
use crate::store::cursor::Cursor;
use crate::store::feed::{Missed, Record};
use crate::types::Index;

/// A command that was applied, or a wake that has replied. [`Handle::changes`] returns them.
#[non_exhaustive]
pub struct Change<M: Replicated> {
    /// The command, or None for a wake.
    pub command: Option<M::Command>,
    /// The reply to the command. An error says why the change has no reply, and only
    /// [`NoReply::Rejected`] means that the command was refused.
    pub reply: Result<M::Reply, NoReply>,
    /// The context that `apply` or `wake` was called with.
    pub context: Context,
    /// The idempotency key of the command, if it has one.
    pub key: Option<Vec<u8>>,
    /// Pass it to [`Handle::changes`] to resume with the next change.
    pub position: Cursor,
}

/// Why a [`Change`] has no reply. It converts into the [`Error`] that the proposer gets.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoReply {
    /// The command was refused for this reason. In SQLite and redb, it has changed nothing.
    #[error("{0}")]
    Rejected(String),
    /// The command or the wake **has taken effect**, and its reply cannot be encoded, or cannot be
    /// decoded by this program.
    #[error("{0}")]
    Lost(String),
}

impl From<NoReply> for Error {
    fn from(no_reply: NoReply) -> Self {
        match no_reply {
            NoReply::Rejected(reason) => Self::Rejected(reason),
            NoReply::Lost(reason) => Self::ReplyLost { reason },
        }
    }
}

impl<M: Replicated> Change<M> {
    /// # Errors
    /// If the command does not decode.
    pub(super) fn decode<C: Codec>(record: Record) -> Result<Self, String> {
        let is_lost = record.has_lost_reply();
        let Record { change, is_wake, position } = record;
        let command = (!is_wake).then(|| decode_stored::<_, C>(&change.command)).transpose()?;
        let reply = match change.answer {
            Ok(reply) => decode_stored::<_, C>(&reply)
                .map_err(|reason| NoReply::Lost(undecodable_reply(&reason))),
            Err(reason) if is_lost => Err(NoReply::Lost(reason)),
            Err(reason) => Err(NoReply::Rejected(reason)),
        };
        Ok(Self { command, reply, context: change.context, key: change.key, position })
    }
}

impl<M: Replicated<Command: fmt::Debug, Reply: fmt::Debug>> fmt::Debug for Change<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Change")
            .field("command", &self.command)
            .field("reply", &self.reply)
            .field("position", &self.position)
            .finish_non_exhaustive()
    }
}

impl<M: Replicated, C: Codec> Handle<M, C> {
    /// Returns what this node applies after a position, in order: each command, and each wake that
    /// replies. Repeats of an idempotency key and skipped commands are left out. `after` is the
    /// [`Change::position`] of the last change that you have handled, on any node, or the index
    /// that `read_indexed` has returned. The stream ends with the node.
    ///
    /// The node keeps the last 16 MiB of changes in memory, from the first call of this method or
    /// of [`Mailbox::keep_changes`](crate::Mailbox::keep_changes) on. If it lacks one, the last
    /// item is [`Missed`]: call `read_indexed`, and continue from its index. See
    /// [`manual::watching`](crate::manual::watching).
    #[doc(alias = "watch", alias = "subscribe")]
    pub fn changes<P: Into<Cursor>>(
        &self,
        after: P,
    ) -> impl Stream<Item = Result<Change<M>, Missed>> + Send + Unpin + use<M, C, P> {
        // The Store has decoded these bytes, so only a codec that is not deterministic fails.
        decoded::<M, C, _, _>(self.mailbox().records(after.into()), |through, _| Missed { through })
    }
}

/// Decodes the records of a feed, and ends after the first error. `undecodable` gets the index of a
/// record, and the reason.
pub(crate) fn decoded<M: Replicated, C: Codec, E, S>(
    mut records: S,
    undecodable: fn(Index, String) -> E,
) -> impl Stream<Item = Result<Change<M>, E>> + Send + Unpin + use<M, C, E, S>
where
    S: Stream<Item = Result<Record, E>> + Send + Unpin,
{
    let mut has_ended = false;
    stream::poll_fn(move |cx| {
        if has_ended {
            return Poll::Ready(None);
        }

        let decode = |record: Record| {
            let index = record.position.index();
            Change::decode::<C>(record).map_err(|reason| undecodable(index, reason))
        };
        let next = ready!(records.poll_next_unpin(cx)).map(|r| r.and_then(decode));
        has_ended = !matches!(next, Some(Ok(_)));
        Poll::Ready(next)
    })
}

/// The error of [`decoded`] for a record that another program may have written.
#[cfg(any(feature = "client", feature = "groups"))]
pub(crate) fn foreign(_: Index, reason: String) -> crate::store::feed::ChangesError {
    Error::Invalid(format!("a change cannot be decoded: {reason}")).into()
}
