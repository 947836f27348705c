//! Streams the changes of this node to a client.
//!
//! The service calls `start` or `of_group` for each `Watch`. A response holds a batch of changes,
//! and the *position* from which the client can resume on any node. An idle stream sends responses
//! without changes. A large response needs *room* within the node's limit on unread responses.
//!
//! Invariants:
//! - The stream responds at least once in each election timeout, unless it waits for room, and
//!   ends if this node does not follow the cluster. So a client notices a silent node.
//! - The position of a response is never ahead of a change that was not sent.
//! - If the changes that it has sent may be wrong, it ends in a way that no client resumes (R49).

use std::sync::Arc;
use std::time::Duration;

use futures::stream::{self, BoxStream, StreamExt};
use futures::{FutureExt, Stream};
use tokio::task::unconstrained;
use tokio::time::{Instant, timeout_at};

use super::barrier::Barrier;
use super::limits::{Call, Limits, WatchPermit};
use crate::client::failure::Failure;
use crate::client::wire;
use crate::error::{Error, Result};
use crate::mailbox::Mailbox;
use crate::store::cursor::Cursor;
use crate::store::feed::batch::BATCH_BYTES;
use crate::store::feed::{Missed, Record};

/// An idle stream waits an election timeout for a read barrier, but at least this long.
const MIN_BARRIER_TIMEOUT: Duration = Duration::from_millis(500);

/// One stream of the changes of the node's only state.
struct Watcher {
    mailbox: Mailbox,
    limits: Arc<Limits>,
    barrier: Arc<Barrier>,
    records: BoxStream<'static, Result<Record, Missed>>,
    position: Cursor,
    /// Whether the stream has sent a change.
    has_sent: bool,
    /// When the next response is due, even without a change.
    due: Instant,
    /// The end of the feed, which is reported after the changes before it.
    end: Option<Failure>,
    _permit: WatchPermit,
}

pub(super) fn start(
    mailbox: Mailbox,
    call: &Call,
    barrier: Arc<Barrier>,
    position: Cursor,
) -> Result<tonic::codegen::BoxStream<wire::WatchResponse>> {
    let _permit = call.admit_watcher()?;
    let limits = call.limits.clone();
    let records = mailbox.records(position).boxed();
    let watcher = Watcher {
        mailbox,
        limits,
        barrier,
        records,
        position,
        has_sent: false,
        due: Instant::now(),
        end: None,
        _permit,
    };
    Ok(Box::pin(responses(watcher)))
}

fn responses(watcher: Watcher) -> impl Stream<Item = Result<wire::WatchResponse, tonic::Status>> {
    stream::try_unfold(watcher, |mut watcher| async move {
        let response = watcher.next().await?;
        Ok(Some((response, watcher)))
    })
}

impl Watcher {
    /// Returns the next response, once there is room for it.
    async fn next(&mut self) -> Result<wire::WatchResponse, Failure> {
        loop {
            let position = self.position;
            let has_sent = self.has_sent;
            let batch = self.batch().await?;
            if self.limits.has_room(prost::Message::encoded_len(&batch)) {
                return Ok(batch);
            }

            // A watcher that waits holds no copy of the changes, so it goes back to read them again.
            drop(batch);
            self.position = position;
            self.has_sent = has_sent;
            self.end = None;
            self.records = self.mailbox.records(position).boxed();
            self.limits.room().await;
        }
    }

    /// Waits for a change until a response is due, and adds the changes that are ready.
    async fn batch(&mut self) -> Result<wire::WatchResponse, Failure> {
        self.check_sound()?;
        if let Some(end) = self.end.take() {
            return Err(end);
        }

        // One watcher that is far behind must not keep the thread from the other clients.
        tokio::task::consume_budget().await;
        // None if the response is due before a change has arrived.
        let mut next = timeout_at(self.due, self.records.next()).await.ok();
        self.check_sound()?;
        if next.is_none() {
            self.skip_idle_entries().await?;
        }
        self.due = Instant::now() + self.mailbox.replica.config.election_timeout();

        let mut changes = Vec::new();
        let mut bytes = 0;
        while bytes < BATCH_BYTES && self.end.is_none() {
            // Without `unconstrained`, tokio's budget would end the batch early.
            match next.take().or_else(|| unconstrained(self.records.next()).now_or_never()) {
                Some(Some(Ok(record))) => {
                    self.position = record.position;
                    self.has_sent = true;
                    let change = wire::Change::from(record);
                    bytes += prost::Message::encoded_len(&change);
                    changes.push(change);
                }
                Some(Some(Err(missed))) => self.end = Some(Failure::Missed(missed)),
                Some(None) => self.end = Some(Error::ShuttingDown.into()),
                None => break,
            }
        }

        // The end of the feed is reported now only if no change precedes it. Otherwise it stays for
        // the next call.
        match self.end.take_if(|_| changes.is_empty()) {
            Some(end) => Err(end),
            None => Ok(wire::WatchResponse { changes, position: self.position.to_string() }),
        }
    }

    /// Fails if this replica differs from the majority. If changes that the stream has already sent
    /// may be wrong, the failure is `Retracted`, which the client does not resume (R49).
    fn check_sound(&self) -> Result<(), Failure> {
        let replica = &self.mailbox.replica;
        let through = self.position.index();
        if self.has_sent && replica.retracts(through) {
            return Err(Failure::Retracted(Missed { through }, replica.status.borrow().id));
        }
        Ok(replica.check_sound()?)
    }

    /// Moves the position over entries without changes. Fails if this node does not follow the
    /// cluster.
    async fn skip_idle_entries(&mut self) -> Result<()> {
        let timeout = self.mailbox.replica.config.election_timeout().max(MIN_BARRIER_TIMEOUT);
        let mailbox = self.mailbox.with_timeout(timeout);
        self.barrier.check_current(&mailbox).await?;
        self.position = mailbox.skip_idle_entries(self.position).await;
        Ok(())
    }
}

/// Streams the changes of one of many groups, which may have no replica on this node.
#[cfg(feature = "groups")]
pub(super) fn of_group(
    source: impl crate::store::feed::batch::Source,
    call: &Call,
    after: Cursor,
) -> Result<tonic::codegen::BoxStream<wire::WatchResponse>> {
    use crate::store::feed::ChangesError;

    let state = (source, after, call.admit_watcher()?, call.limits.clone());
    Ok(Box::pin(stream::try_unfold(state, |(mut source, after, permit, limits)| async move {
        let batch = loop {
            let batch = source.poll(after).await.map_err(|error| match error {
                ChangesError::Missed(missed) => Failure::Missed(missed),
                ChangesError::Failed(error) => error.into(),
            })?;
            if limits.has_room(prost::Message::encoded_len(&batch)) {
                break batch;
            }
            drop(batch);
            limits.room().await;
        };
        let after = batch.position.parse::<Cursor>().map_err(Failure::from)?;
        Ok(Some((batch, (source, after, permit, limits))))
    })))
}
