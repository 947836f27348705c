//! Streams the changes of a state, or the program's events, to a client.
//!
//! The service calls `start` for each watch. A response holds a batch of changes or events, and the
//! *position* from which the client can resume on any node. A stream with nothing to send still
//! sends its position. A large response needs *room* within the node's limit on unread responses.
//!
//! Each watch reads from a `source`. If the program has callbacks for changes, the watch is
//! *filtered*: it gets only its `part`, and joins an `audience` once it has caught up.
//!
//! Invariants:
//! - The stream responds about once in each election timeout, unless it waits for room, and ends if
//!   this node does not follow the cluster. So a client notices a silent node.
//! - A hidden change causes no response (R90).
//! - The position of a response is never ahead of a change that was neither sent nor hidden.
//! - A watcher that waits for room holds no copy of its response, and reads the changes again.

mod audience;
mod part;
pub(super) mod source;
#[cfg(all(test, feature = "groups"))]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use futures::stream;
use tokio::task::yield_now;
use tokio::time::Instant;
use tonic::Status;
use tonic::codegen::BoxStream;

use super::ClientCall;
use super::limits::{Call, Limits, WatchPermit};
use crate::client::failure::Failure;
use crate::error::Result;
use crate::state::typed::served::ValueTypes;
use crate::store::cursor::Cursor;
use crate::store::feed::batch::Batch;
pub(super) use audience::Audiences;
use audience::{Seat, StateId};
use part::{Capacity, End, Part, Sieve};
use source::Source;

/// The state that a client watches.
pub(super) struct Watched {
    /// The verified id of the group, if there are many.
    pub(super) state: StateId,
    pub(super) types: ValueTypes,
    pub(super) source: Box<dyn Source>,
}

/// Streams what the caller may see of the changes after a position.
pub(super) fn start(
    call: &Call,
    watched: Watched,
    position: Cursor,
    audiences: &Audiences,
) -> Result<BoxStream<Batch>> {
    let Watched { state, types, source } = watched;
    let limits = call.limits.clone();
    let watch = Watch { source, position, limits: limits.clone(), _permit: call.admit_watcher()? };
    if !limits.options.filters_watches() {
        return Ok(Box::pin(stream::try_unfold(watch, |mut watch| async move {
            Ok(Some((watch.next().await?, watch)))
        })));
    }

    let filtered = Filtered {
        watch,
        caller: call.authorized()?.clone(),
        sieve: Sieve { limits, types },
        state,
        audiences: audiences.clone(),
        seat: None,
        due: Instant::now(),
        failure: None,
    };
    Ok(Box::pin(stream::try_unfold(filtered, |mut filtered| async move {
        Ok(Some((filtered.next().await?, filtered)))
    })))
}

/// One stream of changes.
struct Watch {
    source: Box<dyn Source>,
    position: Cursor,
    limits: Arc<Limits>,
    _permit: WatchPermit,
}

impl Watch {
    /// Returns the next batch whole, once there is room for it.
    async fn next(&mut self) -> Result<Batch, Failure> {
        loop {
            let batch = self.source.poll(self.position).await?;
            if self.limits.has_room(prost::Message::encoded_len(&batch)) {
                self.position = batch.position.parse()?;
                return Ok(batch);
            }
            drop(batch);
            self.limits.room().await;
        }
    }
}

/// An election timeout from now, or up to an eighth less. So many watchers are due at the same time,
/// and the thread wakes once for all of them.
fn next_sign_of_life(limits: &Limits, now: Instant) -> Instant {
    let interval = limits.mailbox.replica.config.election_timeout();
    let early = (now - limits.began).as_nanos() % (interval / 8).as_nanos().max(1);
    now + interval - Duration::from_nanos(early as u64)
}

/// A stream of what the program's callbacks leave of the changes.
struct Filtered {
    watch: Watch,
    caller: Arc<ClientCall>,
    sieve: Sieve,
    state: StateId,
    audiences: Audiences,
    /// While it has a seat, it does not poll its own source.
    seat: Option<Seat>,
    /// When the next response is due, even without contents.
    due: Instant,
    /// Ends the stream, after the response with what came before it.
    failure: Option<Status>,
}

impl Filtered {
    async fn next(&mut self) -> Result<Batch, Status> {
        loop {
            if let Some(failure) = self.failure.take() {
                return Err(failure);
            }

            let mut part = match &self.seat {
                Some(seat) => seat.next(self.due).await,
                None => self.read_alone().await?,
            };
            self.watch.position = part.position;
            if let Some(end) = part.end.take() {
                if let Some(seat) = self.seat.take() {
                    seat.leave(&mut *self.watch.source);
                }
                if let End::Failed(failure) = end {
                    self.failure = Some(failure);
                }
            }

            // An empty response before a failure would restart the timeout of a client that
            // resumes, and it would never report that failure.
            let now = Instant::now();
            if !part.is_empty() || (now >= self.due && self.failure.is_none()) {
                self.due = next_sign_of_life(&self.watch.limits, now);
                return Ok(part.into_response());
            }
            yield_now().await;
        }
    }

    /// Selects from the next batch of its own source, and joins the audience if it has caught up.
    async fn read_alone(&mut self) -> Result<Part, Failure> {
        let Watch { source, position, limits, .. } = &mut self.watch;
        let part = loop {
            let batch = source.poll(*position).await?;
            let mut part = Part::new(self.caller.clone(), *position, Capacity::Batch);
            for change in &batch.changes {
                self.sieve.offer(change, &mut [&mut part])?;
            }
            part.advance(batch.position.parse()?);
            if limits.has_room(part.bytes) {
                break part;
            }
            drop((batch, part));
            limits.room().await;
        };

        // Only a source that has moved on has shown that the client's position is one of this log.
        if part.end.is_none() && part.position > *position {
            let next = Part::new(self.caller.clone(), part.position, Capacity::Small);
            self.seat = self.audiences.join(self.state, &self.sieve, &mut **source, next);
        }
        if self.seat.is_some() {
            // This ends its own subscription.
            *source = source.fork();
        }
        Ok(part)
    }
}
