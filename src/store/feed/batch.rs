//! Changes on their way to a client, or to a node without a replica.
//!
//! A *change* is a command or a wake that a Store has applied. A `Client`, and the handle of a
//! group, pass their `Source` to `follow`, which polls it for one batch after the other. This file
//! also converts changes to and from their form on the wire.

use std::collections::VecDeque;

use futures::stream::{self, Stream};

use super::{Change, ChangesError, Record};
use crate::base::client_wire::{self as wire, change};
use crate::error::{Error, Result};
use crate::store::Context;
use crate::store::cursor::Cursor;

/// The changes in one response, and the position after them.
pub(crate) type Batch = wire::WatchResponse;

impl Batch {
    pub(crate) fn of(changes: Vec<wire::Change>, position: Cursor) -> Self {
        Self { changes, position: position.to_string(), events: Vec::new() }
    }
}

/// A response takes no further change once it has this many bytes.
pub(crate) const BATCH_BYTES: usize = 64 << 10;

/// Gets the changes after a position from whichever replica has them.
pub(crate) trait Source: Send + 'static {
    /// The batch is empty if nothing was applied for an election timeout.
    fn poll(&mut self, after: Cursor) -> impl Future<Output = Result<Batch, ChangesError>> + Send;
}

/// The changes of a source, each once and in order. The stream ends only after an error.
pub(crate) fn follow<S: Source>(source: S, after: Cursor) -> Records {
    Box::pin(follow_items(source, after, |batch| batch.changes, Record::try_from))
}

/// As [`follow`], for any `items` of the batches. An error of `convert` ends the stream.
pub(crate) fn follow_items<S: Source, I: Send, T>(
    source: S,
    after: Cursor,
    items: fn(Batch) -> Vec<I>,
    convert: fn(I) -> Result<T>,
) -> impl Stream<Item = Result<T, ChangesError>> + Send {
    let state = (source, after, VecDeque::new());
    stream::try_unfold(state, move |(mut source, mut after, mut received)| async move {
        loop {
            if let Some(item) = received.pop_front() {
                return Ok(Some((convert(item)?, (source, after, received))));
            }
            let batch = source.poll(after).await?;
            after = batch.position.parse()?;
            received = items(batch).into();
        }
    })
}

pub(crate) type Records =
    std::pin::Pin<Box<dyn Stream<Item = Result<Record, ChangesError>> + Send>>;

impl From<Record> for wire::Change {
    fn from(record: Record) -> Self {
        let reply_lost = record.has_lost_reply();
        let Record { change, is_wake, position } = record;
        Self {
            reply_lost,
            command: (!is_wake).then(|| change.command.into()),
            result: Some(match change.answer {
                Ok(reply) => change::Result::Reply(reply.into()),
                Err(reason) => change::Result::Rejected(reason),
            }),
            key: change.key.map(Into::into),
            token: change.context.token().to_string(),
            time_ms: change.context.millis(),
            program_version: change.context.program,
            position: position.to_string(),
        }
    }
}

impl TryFrom<wire::Change> for Record {
    type Error = Error;

    fn try_from(sent: wire::Change) -> Result<Self> {
        let answer = match sent.result {
            Some(change::Result::Reply(reply)) => Ok(reply.into()),
            Some(change::Result::Rejected(reason)) => Err(reason),
            None => {
                return Err(Error::Invalid("the node sent a change without a result".to_owned()));
            }
        };

        let is_wake = sent.command.is_none();
        let command = sent.command.unwrap_or_default().into();
        let key = sent.key.map(Into::into);
        let context = Context::of(sent.token.parse()?, sent.time_ms)
            .with_program_version(sent.program_version);
        let change = Change { command, answer, context, key };
        Ok(Self { change, is_wake, position: sent.position.parse()? })
    }
}
