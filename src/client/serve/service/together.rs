//! Runs the queries of a batch on a state in memory as one job, because a job costs more than most
//! queries do.
//!
//! A query that the job has not begun gets no answer from it, and then runs as if it had come alone.
//! Invariants:
//! - The job has the permit of one query, and runs one at a time.
//! - It delays a query by at most [`PATIENCE`], however long the ones before it take.
//! - It ends once its answers amount to a large one, so that the limit on unread responses counts
//!   them before further queries run.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::mem::take;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{Notify, oneshot};
use tokio::time::timeout;

use super::Served;
use crate::base::lock::lock;
use crate::base::tasks::relay;
use crate::client::serve::callbacks::panicked;
use crate::client::serve::limits::Call;
use crate::client::serve::limits::responses::PART;
use crate::client::serve::state::Typed;
use crate::error::Result;
use crate::types::Index;

/// How long the queries wait for their job to reach them.
const PATIENCE: Duration = Duration::from_millis(2);

type Answered = Result<(Vec<u8>, Index)>;

struct Waiting {
    query: Bytes,
    /// Takes the loan of the query, which so ends with its call.
    lend: oneshot::Sender<Arc<()>>,
    reply: oneshot::Sender<Answered>,
}

/// The queries of one batch that wait for the next job.
#[derive(Default)]
pub(super) struct Together {
    waiting: Mutex<VecDeque<Waiting>>,
    arrived: Notify,
}

impl Together {
    /// None if the query has not run. [`Together::run`] must be polled meanwhile.
    pub(super) async fn answer(&self, query: Bytes) -> Option<Answered> {
        let (lend, _loan) = oneshot::channel();
        let (reply, answered) = oneshot::channel();
        lock(&self.waiting).push_back(Waiting { query, lend, reply });
        self.arrived.notify_one();
        answered.await.ok()
    }

    /// Starts a job whenever queries wait.
    pub(super) async fn run(&self, served: &Arc<Served>, call: &Call) -> Infallible {
        loop {
            self.arrived.notified().await;
            let queries = Arc::new(Mutex::new(take(&mut *lock(&self.waiting))));
            if lock(&queries).is_empty() {
                continue;
            }

            let job = async {
                let permit = call.query_permit().await.ok()?;
                let served = served.clone();
                let queries = queries.clone();
                let work = move || {
                    let _permit = permit;
                    served.state.one().map(|typed| answer_in_order(typed, &queries))
                };
                relay::run(work).await.ok()
            };
            // However the job ends, the queries that are left meet their own errors alone.
            drop(timeout(PATIENCE, job).await);
            lock(&queries).clear();
        }
    }
}

fn answer_in_order(typed: &dyn Typed, queries: &Mutex<VecDeque<Waiting>>) {
    let next = || lock(queries).pop_front();
    let mut bytes = 0;
    while bytes < PART
        && let Some(Waiting { query, lend, reply }) = next()
    {
        if reply.is_closed() {
            continue;
        }
        let answered = catch_unwind(AssertUnwindSafe(|| typed.answer_here(&query, lend)));
        let answered = answered.unwrap_or_else(|panic| Some(Err(panicked("query", &*panic))));
        let Some(answered) = answered else { return };
        bytes += answered.as_ref().map_or(0, |(answer, _)| answer.len());
        // An error means that the call has ended.
        let _ = reply.send(answered);
    }
}
