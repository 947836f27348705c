//! Runs the queries of the apply task, concurrently and between two applies.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures::FutureExt;
use tokio::runtime::Handle;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::{Applier, Task, reentry, yield_if_busy};
use crate::base::tasks;
use crate::call::reply::{Reply, clock};
use crate::consensus::node::event::{Applied, Read};
use crate::consensus::replica::batch::{Panic, panicked};
use crate::error::{Error, Result};
use crate::store::Store;
use crate::types::Index;

/// The parts of the apply task that answer queries. They are borrowed apart from the rest, so that
/// queries can also be answered while a write waits for disk space.
pub(super) struct Reader<'a, S> {
    pub(super) shared: &'a Arc<Applier>,
    pub(super) store: &'a Arc<S>,
    pub(super) blocks: bool,
    pub(super) applied: Index,
    pub(super) queries: &'a mut JoinSet<()>,
    pub(super) work: &'a mut usize,
}

impl<S: Store> Task<S> {
    /// Starts these reads, and notes for how long they have delayed other jobs.
    pub(super) async fn query(&mut self, reads: Vec<Read>) {
        let began = reads.iter().any(|read| read.query.is_some()).then(Instant::now);
        self.reader().query(reads).await;
        if let Some(began) = began {
            let waits_since = self.shared.queue.waits_since();
            self.queried = waits_since.map_or(Duration::ZERO, |since| since.max(began).elapsed());
        }
    }
}

impl<S: Store> Reader<'_, S> {
    /// Starts these reads. The node has queued them behind the entries that they must see, so the
    /// present state is recent enough (R15).
    pub(super) async fn query(&mut self, reads: Vec<Read>) {
        // A `JoinSet` keeps its finished tasks until they are joined.
        while self.queries.try_join_next().is_some() {}
        for read in reads {
            // A caller that has given up needs no reply.
            if !read.reply.is_closed() {
                self.start_query(read);
            }
            *self.work += 1;
            yield_if_busy(self.work).await;
        }
    }

    /// Polls a query once, and spawns a task for it only if it is not ready.
    fn start_query(&mut self, Read { query, reply, halfway, .. }: Read) {
        let index = self.applied;
        // `Mailbox::read_index` has no query, and only waits for this point in the queue.
        let Some(query) = query else {
            return reply.send(Ok(Applied { index, data: Vec::new() }));
        };
        let replica = &self.shared.replica;
        // Under overload, a query that has waited for half of its timeout (`halfway`) is refused.
        if let Err(refusal) = replica.admit_query(halfway) {
            return reply.send(Err(refusal));
        }

        let store = self.store.clone();
        let call = AssertUnwindSafe(async move { store.query(&query).await }).catch_unwind();
        // Within this scope, a call from the Store to its own node fails and cannot deadlock.
        let mut call = Box::pin(reentry::scope(replica.inbox.clone(), call));

        // A no-op waker is enough: the next poll registers the real waker.
        let mut context = std::task::Context::from_waker(std::task::Waker::noop());
        if let Poll::Ready(answer) = call.as_mut().poll(&mut context) {
            // If the caller has given up meanwhile, the Store may be overloaded with queries (R70).
            // Only queries that finish in one poll are counted, because only they wait for each
            // other. Queries that await run side by side.
            if reply.is_closed() {
                replica.shedding.outlived(halfway);
            }
            return send_query_answer(reply, index, answer);
        }

        let shared = self.shared.clone();
        let query = async move {
            // The next apply waits for this query, so the query must not run without a limit.
            let limit = shared.replica.config.request_timeout;
            match clock::timeout(limit, call).await {
                Some(answer) => send_query_answer(reply, index, answer),
                None => {
                    shared.slow_calls.query_cancelled(limit, index);
                    reply.send(Err(Error::Timeout));
                }
            }
        };
        // A query that blocks must not occupy the thread of the apply task.
        if self.blocks {
            let runtime = Handle::current();
            tasks::spawn_blocking(self.queries, move || runtime.block_on(query));
        } else {
            self.queries.spawn(query);
        }
    }

    /// Waits for the running queries. Afterwards the task has the only reference to the Store.
    pub(super) async fn drain_queries(&mut self) {
        let count = self.queries.len();
        if count > 0 {
            let drained = async { while self.queries.join_next().await.is_some() {} };
            self.shared.slow_calls.watch("query", self.applied, count, drained).await;
        }
    }
}

fn send_query_answer(reply: Reply<Applied>, index: Index, answer: Result<Result<Vec<u8>>, Panic>) {
    // A query changes nothing, so a panic fails only the caller of the query.
    let answer = answer.unwrap_or_else(|panic| Err(Error::Invalid(panicked("query", &*panic))));
    reply.send(answer.map(|data| Applied { index, data }));
}
