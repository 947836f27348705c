//! Runs the queries of the apply task, concurrently and between two applies.

use std::panic::AssertUnwindSafe;
use std::task::Poll;

use futures::FutureExt;
use tokio::runtime::Handle;

use super::{Task, reentry};
use crate::call::reply::{Reply, clock};
use crate::consensus::node::event::{Applied, Read};
use crate::consensus::replica::batch::{Panic, panicked};
use crate::error::{Error, Result};
use crate::store::Store;
use crate::types::Index;

impl<S: Store> Task<S> {
    pub(super) async fn query(&mut self, reads: Vec<Read>) {
        while self.queries.try_join_next().is_some() {}
        for read in reads {
            if !read.reply.is_closed() {
                self.start_query(read);
            }
            self.work += 1;
            self.yield_if_busy().await;
        }
    }

    /// Polls a query once, and spawns a task for it only if it is not ready.
    fn start_query(&mut self, Read { query, reply, .. }: Read) {
        let index = self.applied;
        let Some(query) = query else {
            return reply.send(Ok(Applied { index, data: Vec::new() }));
        };
        let store = self.store.clone();
        let call = AssertUnwindSafe(async move { store.query(&query).await }).catch_unwind();
        let mut call = Box::pin(reentry::scope(self.shared.replica.inbox.clone(), call));
        // A no-op waker is enough: the next poll registers the real one.
        let mut context = std::task::Context::from_waker(std::task::Waker::noop());
        if let Poll::Ready(answer) = call.as_mut().poll(&mut context) {
            return send_query_answer(reply, index, answer);
        }
        let shared = self.shared.clone();
        let query = async move {
            let limit = shared.replica.config.request_timeout;
            match clock::timeout(limit, call).await {
                Some(answer) => send_query_answer(reply, index, answer),
                None => {
                    shared.slow_calls.query_cancelled(limit, index);
                    reply.send(Err(Error::Timeout));
                }
            }
        };
        if self.blocks {
            let runtime = Handle::current();
            self.queries.spawn_blocking(move || runtime.block_on(query));
        } else {
            self.queries.spawn(query);
        }
    }

    pub(super) async fn drain_queries(&mut self) {
        let count = self.queries.len();
        if count > 0 {
            let drained = async { while self.queries.join_next().await.is_some() {} };
            self.shared.slow_calls.watch("query", self.applied, count, drained).await;
        }
    }
}

fn send_query_answer(reply: Reply<Applied>, index: Index, answer: Result<Result<Vec<u8>>, Panic>) {
    // A query changes nothing, so a panic in it fails only its caller.
    let answer = answer.unwrap_or_else(|panic| Err(Error::Invalid(panicked("query", &*panic))));
    reply.send(answer.map(|data| Applied { index, data }));
}
