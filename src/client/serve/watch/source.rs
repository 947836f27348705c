//! Reads batches of changes for the watches of clients, from the node's only state or from a group.
//!
//! Invariants:
//! - A poll returns within an election timeout and a read barrier, or fails if this node does not
//!   follow the cluster.
//! - The position of a batch is never ahead of a change that was not returned.
//! - If changes that it has returned may be wrong, it fails in a way that no client resumes (R49).

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use futures::stream::{BoxStream, StreamExt};
use tokio::task::unconstrained;
use tokio::time::{Instant, timeout_at};

use crate::client::failure::Failure;
use crate::client::serve::barrier::Barrier;
use crate::client::wire;
use crate::error::{Error, Result};
#[cfg(feature = "groups")]
use crate::groups::served::Poller;
use crate::mailbox::Mailbox;
use crate::status::gate;
use crate::store::cursor::Cursor;
use crate::store::feed::batch::{BATCH_BYTES, Batch};
use crate::store::feed::{Missed, Record};
use crate::types::RaftId;

/// An idle stream waits an election timeout for a read barrier, but at least this long.
const MIN_BARRIER_TIMEOUT: Duration = Duration::from_millis(500);

/// The changes of one state.
pub(in crate::client::serve) trait Source: Send {
    /// The next changes after a position. The batch is empty if nothing was applied in time.
    fn poll(&mut self, after: Cursor) -> BoxFuture<'_, Result<Batch, Failure>>;

    /// Another source of the same changes, which holds none until it is polled.
    fn fork(&self) -> Box<dyn Source>;

    /// The nodes whose changes it has returned, and whose retraction therefore ends it (R49).
    fn origins(&mut self) -> &mut Vec<RaftId>;
}

/// The changes of the node's only state.
pub(in crate::client::serve) struct Local {
    mailbox: Mailbox,
    barrier: Arc<Barrier>,
    /// The records after `position`. None before the first poll.
    records: Option<BoxStream<'static, Result<Record, Missed>>>,
    position: Cursor,
    /// This node, once a change was returned.
    origins: Vec<RaftId>,
    /// The end of the feed, which is reported after the changes before it.
    end: Option<Failure>,
}

impl Source for Local {
    fn poll(&mut self, after: Cursor) -> BoxFuture<'_, Result<Batch, Failure>> {
        Box::pin(self.batch(after))
    }

    fn fork(&self) -> Box<dyn Source> {
        let origins = self.origins.clone();
        Box::new(Self { origins, ..Self::new(self.mailbox.clone(), self.barrier.clone()) })
    }

    fn origins(&mut self) -> &mut Vec<RaftId> {
        &mut self.origins
    }
}

impl Local {
    pub(in crate::client::serve) fn new(mailbox: Mailbox, barrier: Arc<Barrier>) -> Self {
        Self { mailbox, barrier, records: None, position: 0.into(), origins: Vec::new(), end: None }
    }

    /// Waits for a change, and adds those that are ready. The first poll from a position does not
    /// wait, so that a client learns at once that its watch is open.
    async fn batch(&mut self, after: Cursor) -> Result<Batch, Failure> {
        let (mut records, wait) = match self.records.take().filter(|_| after == self.position) {
            Some(records) => (records, self.mailbox.replica.config.election_timeout()),
            None => {
                self.position = after;
                self.end = None;
                (self.mailbox.records(after).boxed(), Duration::ZERO)
            }
        };
        self.check_sound()?;
        if let Some(end) = self.end.take() {
            return Err(end);
        }

        // One watcher that is far behind must not keep the thread from the other clients.
        tokio::task::consume_budget().await;
        // None if no change has arrived in time.
        let mut next = timeout_at(Instant::now() + wait, records.next()).await.ok();
        self.check_sound()?;
        if next.is_none() {
            self.skip_idle_entries().await?;
        }

        let mut changes = Vec::new();
        let mut bytes = 0;
        while bytes < BATCH_BYTES && self.end.is_none() {
            // Without `unconstrained`, tokio's budget would end the batch early.
            match next.take().or_else(|| unconstrained(records.next()).now_or_never()) {
                Some(Some(Ok(record))) => {
                    self.position = record.position;
                    let change = wire::Change::from(record);
                    bytes += prost::Message::encoded_len(&change);
                    changes.push(change);
                }
                Some(Some(Err(missed))) => self.end = Some(Failure::Missed(missed)),
                Some(None) => self.end = Some(Error::ShuttingDown.into()),
                None => break,
            }
        }
        self.records = Some(records);
        if !changes.is_empty() && self.origins.is_empty() {
            self.origins.push(self.mailbox.replica.status.borrow().id);
        }

        // The end of the feed is reported now only if no change precedes it. Otherwise it stays for
        // the next call.
        match self.end.take_if(|_| changes.is_empty()) {
            Some(end) => Err(end),
            None => Ok(Batch::of(changes, self.position)),
        }
    }

    /// Fails if this replica differs from the majority. If changes that were already returned
    /// may be wrong, the failure is `Retracted`, which the client does not resume (R49).
    fn check_sound(&self) -> Result<(), Failure> {
        let replica = &self.mailbox.replica;
        let through = self.position.index();
        if !self.origins.is_empty() && replica.retracts(through) {
            return Err(Failure::Retracted(Missed { through }, replica.status.borrow().id));
        }
        Ok(replica.admit(gate::Call::Source)?)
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

#[cfg(feature = "groups")]
impl Source for Poller {
    fn poll(&mut self, after: Cursor) -> BoxFuture<'_, Result<Batch, Failure>> {
        use crate::store::feed::{ChangesError, batch};

        Box::pin(async move {
            batch::Source::poll(self, after).await.map_err(|error| match error {
                ChangesError::Missed(missed) => Failure::Missed(missed),
                ChangesError::Failed(error) => error.into(),
            })
        })
    }

    fn fork(&self) -> Box<dyn Source> {
        Box::new(self.clone())
    }

    fn origins(&mut self) -> &mut Vec<RaftId> {
        &mut self.sources
    }
}
