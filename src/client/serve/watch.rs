//! Streams the changes of this node to a client.
//!
//! Invariants:
//! - The stream responds at least once in each election timeout, and ends if this node does not
//!   follow the cluster. So a client notices a node that would send nothing.
//! - The position of a response is never ahead of a change that was not sent.

use std::sync::Arc;
use std::time::Duration;

use futures::stream::{self, BoxStream, StreamExt};
use futures::{FutureExt, Stream};
use tokio::sync::OwnedSemaphorePermit;
use tokio::task::unconstrained;
use tokio::time::{Instant, timeout_at};

use super::barrier::Barrier;
use super::limits::Limits;
use crate::client::failure::Failure;
use crate::client::wire::{self, change};
use crate::error::{Error, Result};
use crate::mailbox::Mailbox;
use crate::store::cursor::Cursor;
use crate::store::feed::{Missed, Record};

/// A response takes no further change once it has this many bytes.
const BATCH_BYTES: usize = 64 << 10;
/// An idle stream waits an election timeout for a read barrier, but at least this long.
const MIN_BARRIER_TIMEOUT: Duration = Duration::from_millis(500);

struct Watcher {
    mailbox: Mailbox,
    limits: Arc<Limits>,
    barrier: Arc<Barrier>,
    records: BoxStream<'static, Result<Record, Missed>>,
    position: Cursor,
    /// When the next response is due, even without a change.
    due: Instant,
    /// The end of the feed, which is reported after the changes before it.
    end: Option<Failure>,
    _permit: OwnedSemaphorePermit,
}

pub(super) fn start(
    mailbox: Mailbox,
    limits: Arc<Limits>,
    barrier: Arc<Barrier>,
    position: Cursor,
) -> Result<tonic::codegen::BoxStream<wire::WatchResponse>> {
    let _permit = limits.admit_watcher()?;
    let (records, due) = (mailbox.records(position).boxed(), Instant::now());
    let watcher = Watcher { mailbox, limits, barrier, records, position, due, end: None, _permit };
    Ok(Box::pin(responses(watcher)))
}

fn responses(watcher: Watcher) -> impl Stream<Item = Result<wire::WatchResponse, tonic::Status>> {
    stream::try_unfold(watcher, |mut watcher| async move {
        let response = watcher.next().await?;
        Ok(Some((response, watcher)))
    })
}

impl Watcher {
    async fn next(&mut self) -> Result<wire::WatchResponse, Failure> {
        if let Some(end) = self.end.take() {
            return Err(end);
        }
        // One watcher that is far behind must not keep the thread from the other clients.
        tokio::task::consume_budget().await;
        let mut next = timeout_at(self.due, self.records.next()).await.ok();
        if next.is_none() {
            self.skip_idle_entries().await?;
        }
        self.limits.check_responses()?;
        self.due = Instant::now() + self.mailbox.group.host.config.election_timeout();
        let (mut changes, mut bytes) = (Vec::new(), 0);
        while bytes < BATCH_BYTES && self.end.is_none() {
            // Without `unconstrained`, tokio's budget would end the batch early.
            match next.take().or_else(|| unconstrained(self.records.next()).now_or_never()) {
                Some(Some(Ok(record))) => {
                    self.position = record.position;
                    let change = to_wire(record);
                    bytes += prost::Message::encoded_len(&change);
                    changes.push(change);
                }
                Some(Some(Err(missed))) => self.end = Some(Failure::Missed(missed)),
                Some(None) => self.end = Some(Error::ShuttingDown.into()),
                None => break,
            }
        }
        match self.end.take_if(|_| changes.is_empty()) {
            Some(end) => Err(end),
            None => Ok(wire::WatchResponse { changes, position: self.position.to_string() }),
        }
    }

    /// Moves the position over entries without changes. A new member has none from before its
    /// snapshot, and could not serve an older position. Fails if this node does not follow the
    /// cluster.
    async fn skip_idle_entries(&mut self) -> Result<()> {
        let timeout = self.mailbox.group.host.config.election_timeout().max(MIN_BARRIER_TIMEOUT);
        let mailbox = self.mailbox.with_timeout(timeout);
        self.barrier.check_current(&mailbox).await?;
        // Read before the feed, which then holds every change up to this index.
        let applied = mailbox.group.status.borrow().applied;
        if applied > self.position.index() && mailbox.is_unchanged_since(self.position).await {
            self.position = applied.into();
        }
        Ok(())
    }
}

fn to_wire(Record { change, is_wake, position }: Record) -> wire::Change {
    wire::Change {
        command: (!is_wake).then(|| change.command.into()),
        result: Some(match change.answer {
            Ok(reply) => change::Result::Reply(reply.into()),
            Err(reason) => change::Result::Rejected(reason),
        }),
        key: change.key.map(Into::into),
        token: change.context.token().to_string(),
        time_ms: change.context.millis(),
        position: position.to_string(),
    }
}
