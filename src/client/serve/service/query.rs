//! Answers a query, which may be one of a batch.
//!
//! A query for one of many groups is passed to that group. For the node's only state, it first
//! waits until the state is recent enough, then for one of the permits for the queries of clients,
//! and then runs. The queries of a batch first try to share one job (`together`).

use std::panic::AssertUnwindSafe;

use futures::FutureExt;
use tokio::sync::OnceCell;
use tokio::time::{Instant, timeout_at};

use super::together::Together;
use super::{Served, hangs};
use crate::call::reply::shedding::Halfway;
use crate::client::failure::Failure;
use crate::client::serve::callbacks::{self, panicked};
use crate::client::serve::limits::Call;
use crate::client::wire;
use crate::error::{Error, Outcome, Result};
use crate::mailbox::{Answer, Consistency};
use crate::status::gate;
use crate::store::cursor::Date;
use crate::types::Index;

/// What the queries of one batch share.
#[derive(Default)]
pub(super) struct Shared {
    /// The read index of the linearizable ones. All of them have arrived before it is requested.
    barrier: OnceCell<Index>,
    pub(super) together: Together,
}

impl Served {
    /// Answers one query.
    pub(super) async fn query(
        &self,
        request: wire::QueryRequest,
        call: &Call,
        batch: Option<&Shared>,
    ) -> Result<wire::QueryResponse, Failure> {
        let deadline = self.begin(call, &request.cluster_id, request.timeout_ms)?;
        let format = self.state.format(call, request.group.as_ref());
        let types = self.state.types(request.group.as_ref())?;
        let query = callbacks::query(call, &types, request.query)?;
        let consistency = match request.at_least {
            None => Consistency::Linearizable,
            Some(0) => Consistency::Stale,
            Some(index) => Consistency::AtLeast(index),
        };

        if let Some(group) = &request.group {
            let query = (query, consistency);
            let kinds = self.kinds_for(group, call)?;
            let Answer { data, index } = kinds.query(group, query, deadline).await?;
            let Date(date) = kinds.date(group);
            return Ok(wire::QueryResponse {
                answer: call.answer(format(data.into()))?,
                index,
                date,
            });
        }

        let typed = self.state.one()?;
        // A replica that differs from the majority refuses, so that the client asks another (R49).
        self.mailbox.replica.admit(gate::Call::Source)?;
        // A client cannot tell this wait from a slow query, so it would not try another node.
        if consistency != Consistency::Stale && hangs(&self.mailbox.replica.status.borrow()) {
            let reason = "the Store of this node hangs; ask another node".to_owned();
            return Err(Error::not_ready(reason).into());
        }

        // The answer will show at least this index. A read without a query only waits for the
        // state.
        let min_index = if consistency == Consistency::Linearizable {
            self.catch_up(batch.map(|batch| &batch.barrier), deadline).await?
        } else {
            self.until(deadline).read(None, consistency.into()).await?.index
        };

        let replica = &self.mailbox.replica;
        let halfway = Halfway::of(deadline.saturating_duration_since(Instant::now()));
        let admit = || -> Result<Index> {
            // Under overload, this refuses a query that has waited for half of its time (R70).
            replica.admit_query(halfway)?;
            // Do not run the query if its connection has too many unread responses by now.
            call.check_room(0)?;
            // A state in memory knows only the index of its last command, not that of a snapshot.
            Ok(min_index.max(replica.status.borrow().applied))
        };
        let answering = async {
            if let Some(batch) = batch.filter(|_| typed.is_in_memory()) {
                let min_index = admit()?;
                if let Some(answered) = batch.together.answer(query.clone()).await {
                    return Ok((Ok(answered), min_index));
                }
            }
            let permit = call.query_permit().await?;
            let min_index = admit()?;
            Ok((AssertUnwindSafe(typed.answer(&query, permit)).catch_unwind().await, min_index))
        };
        let in_time =
            async { timeout_at(deadline, answering).await.unwrap_or(Err(Error::Timeout)) };
        let (answered, min_index) = replica.shedding.watch(halfway, in_time).await?;

        let answered = answered.map_err(|panic| panicked("query", &*panic))?;
        let (answer, index) = answered.map_err(|error| match error.outcome() {
            Outcome::Applied => Failure::Applied(error, min_index),
            Outcome::NotApplied | Outcome::Unknown => Failure::Error(error),
        })?;
        Ok(wire::QueryResponse {
            answer: call.answer(format(answer.into()))?,
            index: index.max(min_index),
            date: self.mailbox.date().0,
        })
    }

    /// Waits until this node may answer linearizably, and its state is migrated. Returns the read
    /// index.
    async fn catch_up(
        &self,
        barrier: Option<&OnceCell<Index>>,
        deadline: Instant,
    ) -> Result<Index> {
        let pass = move || async move {
            let index = self.read_index(deadline).await?;
            self.migrate(deadline).await.map(|()| index)
        };
        let Some(barrier) = barrier else { return pass().await };
        // The first query requests the read index for the whole batch. Its deadline may be later
        // than that of this query, which therefore needs its own timeout.
        match timeout_at(deadline, barrier.get_or_try_init(pass)).await {
            Ok(index) => index.copied(),
            Err(_) => self.mailbox.explain(Err(Error::Timeout)),
        }
    }
}
