//! Runs the queries of a typed state: the methods of `Handle`, and how a state in memory answers.

#[cfg(feature = "client")]
use super::replicated::on_blocking_thread;
use super::{Codec, Handle, Queries, Queryable};
use crate::call::reply::clock;
use crate::error::{Error, Result};
use crate::mailbox::Consistency;
use crate::types::Index;

impl<M: Queries> Queryable for M {
    type Query = M::Query;
    type Answer = M::Answer;

    async fn answer_locally<C: Codec>(
        handle: &Handle<Self, C>,
        query: M::Query,
    ) -> Result<(M::Answer, Index)> {
        handle.await_apply().await?;
        let mailbox = &handle.mailbox;
        answer(handle, query, || mailbox.replica.loans.to_program(mailbox.timeout()))
    }

    #[cfg(feature = "client")]
    const IS_IN_MEMORY: bool = true;

    #[cfg(feature = "client")]
    fn answer_here<C: Codec>(
        handle: &Handle<Self, C>,
        query: M::Query,
        lend: impl FnOnce(std::sync::Arc<()>),
    ) -> Option<Result<(M::Answer, Index)>> {
        let lend = || lend(handle.mailbox.replica.loans.to_client());
        (!handle.shared.state.readers.is_closed()).then(|| answer(handle, query, lend))
    }

    #[cfg(feature = "client")]
    async fn answer_apart<C: Codec>(
        handle: &Handle<Self, C>,
        query: M::Query,
        encode: impl FnOnce(M::Answer) -> Result<Vec<u8>> + Send + 'static,
    ) -> Result<(Vec<u8>, Index)> {
        handle.shared.state.readers.reopened().await;
        let handle = handle.clone();

        // The query takes its loan on the other thread, and sends it into this channel. So the loan
        // ends when this future ends or is dropped, at the latest at the deadline of the call, even
        // if the query still runs.
        let (lend, _loan) = tokio::sync::oneshot::channel();
        on_blocking_thread(move || {
            let lend = || drop(lend.send(handle.mailbox.replica.loans.to_client()));
            let (answer, index) = answer(&handle, query, lend)?;
            Ok((encode(answer)?, index))
        })
        .await
    }
}

/// Runs a query on a view, or else on the live state while it holds the result of `lend`. That
/// *loan* tells the node that a caller still waits for the query, so that a leader whose apply waits
/// for it keeps leading (R39).
fn answer<M: Queries, C: Codec, L>(
    handle: &Handle<M, C>,
    query: M::Query,
    lend: impl FnOnce() -> L,
) -> Result<(M::Answer, Index)> {
    if M::runs_on_view(&query)
        && let (Some(view), index) = handle.with_state(M::view)?
    {
        return Ok((view.query(query), index));
    }
    handle.with_state(|state| {
        let _loan = lend();
        state.query(query)
    })
}

impl<M: Queryable, C: Codec> Handle<M, C> {
    /// Answers a query linearizably: it sees every write that was acknowledged before the call.
    ///
    /// # Errors
    /// As [`Mailbox::read_index`](crate::Mailbox::read_index).
    pub async fn query(&self, query: M::Query) -> Result<M::Answer> {
        Ok(self.query_with(query, Consistency::Linearizable).await?.0)
    }

    /// Answers a query with this consistency. Also returns the log index of the state that the
    /// answer shows, at which [`Handle::changes`] can begin.
    ///
    /// # Errors
    /// As [`Handle::query`].
    pub async fn query_with(
        &self,
        query: M::Query,
        consistency: Consistency,
    ) -> Result<(M::Answer, Index)> {
        let least = self.mailbox.read(None, consistency.into()).await?.index;
        self.answer_from(least, query).await
    }

    /// Answers from this node's state, which has applied `least`. The state itself knows only the
    /// index of its last command.
    pub(crate) async fn answer_from(
        &self,
        least: Index,
        query: M::Query,
    ) -> Result<(M::Answer, Index)> {
        let answer = clock::timeout(self.mailbox.timeout(), M::answer_locally(self, query));
        // The first `?` is for the timeout, and the second for the error of the query.
        let (answer, index) = answer.await.ok_or(Error::Timeout)??;
        Ok((answer, index.max(least)))
    }
}
