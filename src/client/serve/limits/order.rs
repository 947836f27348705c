//! Serves the connections with few calls first.
//!
//! All clients of a node share one thread. In each *pass*, that thread polls its sockets and runs
//! the tasks that are ready. A batch of 256 calls that began in one pass would delay the calls of
//! every other connection. So it begins in slices of 32, over eight passes, and a single call of
//! another connection can run after each slice.
//!
//! Invariants:
//! - A connection begins only a slice of its calls in each pass, in the order of their arrival.
//! - To begin, a call waits neither for a timer nor for the outcome of another. So no capacity lies
//!   idle.

use std::future::poll_fn;
use std::mem::take;
use std::pin::pin;
use std::sync::atomic::Ordering::Relaxed;
use std::task::Poll;

use futures::stream::{FuturesUnordered, StreamExt};
use tokio::sync::Semaphore;
use tokio::task::{unconstrained, yield_now};

use super::Call;
use crate::runtime::driver::deferred_wakes::DeferredWakes;

/// A connection begins this many calls of batches in a pass. The others wait for the next.
const SLICE: u32 = 32;
/// A request of its own costs about as much as this many calls in a batch.
const REQUEST_COST: u32 = 4;

/// The calls of a connection that wait for their pass. The semaphore has a permit for each call
/// that may begin in one pass, and serves its waiters in order.
#[derive(Debug)]
pub(in crate::client::serve) struct Passes(Semaphore);

impl Default for Passes {
    fn default() -> Self {
        Self(Semaphore::new(SLICE as usize))
    }
}

impl Passes {
    /// Begins the calls of a batch: polls each once, in order, and before those of any later batch.
    /// The node's event loop is woken only after the last one, so that it gets their commands
    /// together.
    pub(in crate::client::serve) async fn begin<F, T>(&self, calls: Vec<F>) -> Running<F, T>
    where
        F: Future<Output = T>,
    {
        // The batch holds all permits, so no other call of the connection that waits for its pass
        // begins meanwhile.
        let _whole_passes = self.0.acquire_many(SLICE).await;
        let mut running = Running { calls: FuturesUnordered::new(), ended: Vec::new() };
        let mut wakes = DeferredWakes::default();
        let mut waiting = calls.into_iter();
        while !waiting.as_slice().is_empty() {
            running.calls.extend(waiting.by_ref().take(SLICE as usize));
            let mut polling = pin!(running.poll_woken());
            poll_fn(|cx| wakes.during(|| polling.as_mut().poll(cx))).await;
            if waiting.as_slice().is_empty() {
                // Wake the event loop now, and not only after the next pass.
                drop(take(&mut wakes));
            }
            yield_now().await;
        }
        running
    }
}

impl Call {
    /// Waits for the pass of a single request, if its connection has many calls.
    pub(in crate::client::serve) async fn give_way(&self) {
        if self.peer.calls.load(Relaxed) > SLICE as usize {
            let _part_of_pass = self.peer.passes.0.acquire_many(REQUEST_COST).await;
            yield_now().await;
        }
    }
}

/// The calls of a batch that have begun.
pub(in crate::client::serve) struct Running<F, T> {
    calls: FuturesUnordered<F>,
    /// The outcomes that `next_outcomes` has not returned yet.
    ended: Vec<T>,
}

impl<F: Future<Output = T>, T> Running<F, T> {
    /// Waits for an outcome, and gathers more for as long as each pass brings some, because a
    /// response costs more than a call. Returns None once all outcomes were returned.
    pub(in crate::client::serve) async fn next_outcomes(&mut self) -> Option<Vec<T>> {
        if self.ended.is_empty() {
            let first = unconstrained(self.calls.next()).await?;
            self.ended.push(first);
        }
        self.poll_woken().await;
        let mut gathered = 0;
        while self.ended.len() > gathered && !self.calls.is_empty() {
            gathered = self.ended.len();
            yield_now().await;
            self.poll_woken().await;
        }
        Some(take(&mut self.ended))
    }

    /// Polls the calls that were woken, and collects their outcomes. It never waits. It turns
    /// tokio's cooperative budget off, which would suspend calls and then resume them out of order.
    async fn poll_woken(&mut self) {
        let polling = poll_fn(|cx| {
            while let Poll::Ready(Some(outcome)) = self.calls.poll_next_unpin(cx) {
                self.ended.push(outcome);
            }
            Poll::Ready(())
        });
        unconstrained(polling).await;
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::sync::Arc;

    use super::*;
    use crate::call::reply::Reply;
    use crate::consensus::node::event::Event;
    use crate::consensus::replica::input::Input;
    use crate::runtime::driver::deferred_wakes;
    use crate::runtime::driver::inbox::Inbox;

    #[tokio::test]
    async fn r39_a_light_connection_overtakes_a_busy_one_whose_calls_keep_their_order() {
        const LIGHT: u32 = 1000;
        let begun = &RefCell::new(Vec::new());
        // No call ever ends, so none waits for an outcome.
        let call = |number: u32| async move {
            begun.borrow_mut().push(number);
            std::future::pending::<()>().await;
        };
        let busy = Passes::default();
        let light = Passes::default();
        futures::future::join3(
            busy.begin((0..100).map(call).collect()),
            busy.begin((100..200).map(call).collect()),
            light.begin(vec![call(LIGHT)]),
        )
        .await;
        let expected: Vec<u32> = (0..SLICE).chain([LIGHT]).chain(SLICE..200).collect();
        assert_eq!(begun.take(), expected);
    }

    #[tokio::test]
    async fn the_event_loop_wakes_once_the_whole_batch_has_begun() {
        let inbox = &Arc::<Inbox>::default();
        let call = |_| async move {
            deferred_wakes::request(inbox, Event::Resign { reply: Reply::to_nobody() });
        };
        let first_turn = async {
            inbox.turn(std::future::pending(), false).await;
            let mut input = Input::default();
            inbox.take(&mut input);
            input.requests.len()
        };
        let passes = Passes::default();
        let batch = passes.begin((0..100).map(call).collect());
        assert_eq!(futures::future::join(first_turn, batch).await.0, 100);
    }
}
