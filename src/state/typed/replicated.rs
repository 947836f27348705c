//! The types that callers exchange with a replicated state, wherever that state is stored.
//!
//! `Replicated` and `Queryable` let `Handle`, groups and clients treat a state in memory, in SQLite
//! and in redb alike. `queries` implements the second for a state in memory.

use std::future::Future;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Codec, Handle, StateMachine};
#[cfg(feature = "client")]
use crate::error::Error;
use crate::error::Result;
use crate::types::Index;

/// A typed state, in memory or in a database. The library implements it for every [`StateMachine`];
/// name it only in generic code.
pub trait Replicated: Send + Sync + 'static {
    /// The type of the commands that callers propose.
    type Command: Serialize + DeserializeOwned;
    /// The reply to a command.
    type Reply: Serialize + DeserializeOwned;

    /// Whether the bytes of a command must stay the same, because those of a retry are compared.
    #[doc(hidden)]
    const HAS_FIXED_BYTES: bool = false;

    /// As [`StateMachine::needs`].
    fn required_version(command: &Self::Command) -> u32;

    /// Brings the replicated schema up to date with this program. Called before each proposal, and
    /// before each linearizable read once this node has caught up.
    #[doc(hidden)]
    fn migrate<C: Codec>(handle: &Handle<Self, C>) -> impl Future<Output = Result<()>> + Send
    where
        Self: Sized,
    {
        let _ = handle;
        std::future::ready(Ok(()))
    }
}

impl<M: StateMachine> Replicated for M {
    type Command = M::Command;
    type Reply = M::Reply;

    fn required_version(command: &Self::Command) -> u32 {
        M::needs(command)
    }
}

/// The reads of a [`StateMachine`] that can be sent over the network, which the closure of
/// [`Handle::read`] cannot.
pub trait Queries: StateMachine {
    /// The type of the queries.
    type Query: Serialize + DeserializeOwned + Send + 'static;
    /// The answer to a query. Use a `Result` if a query can be refused.
    type Answer: Serialize + DeserializeOwned + Send + 'static;

    /// Answers a query. Applies on this node wait for it, unless it
    /// [runs on a view](Queries::runs_on_view).
    fn query(&self, query: Self::Query) -> Self::Answer;

    /// Whether this query runs on [`StateMachine::view`], so that applies do not wait for it. The
    /// view must then hold everything that the query reads. It has no effect without a view.
    /// Default: `false`.
    fn runs_on_view(query: &Self::Query) -> bool {
        let _ = query;
        false
    }
}

/// A [`Replicated`] state that answers queries. The library implements it for everything that
/// implements [`Queries`]; name it only in generic code.
pub trait Queryable: Replicated + Sized {
    /// The type of the queries.
    type Query: Serialize + DeserializeOwned + Send + 'static;
    /// The answer to a query.
    type Answer: Serialize + DeserializeOwned + Send + 'static;

    /// Answers from this node's state as it is, and returns the index of that state.
    #[doc(hidden)]
    fn answer_locally<C: Codec>(
        handle: &Handle<Self, C>,
        query: Self::Query,
    ) -> impl Future<Output = Result<(Self::Answer, Index)>> + Send;

    #[doc(hidden)]
    #[cfg(feature = "client")]
    const IS_IN_MEMORY: bool = false;

    /// The same for a client, on this thread. None for a database, and while an apply waits.
    #[doc(hidden)]
    #[cfg(feature = "client")]
    fn answer_here<C: Codec>(
        _handle: &Handle<Self, C>,
        _query: Self::Query,
        _lend: impl FnOnce(std::sync::Arc<()>),
    ) -> Option<Result<(Self::Answer, Index)>> {
        None
    }

    /// The same on a thread that may block, where it also encodes the answer. Needs a runtime.
    #[doc(hidden)]
    #[cfg(feature = "client")]
    fn answer_apart<C: Codec>(
        handle: &Handle<Self, C>,
        query: Self::Query,
        encode: impl FnOnce(Self::Answer) -> Result<Vec<u8>> + Send + 'static,
    ) -> impl Future<Output = Result<(Vec<u8>, Index)>> + Send {
        let handle = handle.clone();
        let runtime = tokio::runtime::Handle::current();
        on_blocking_thread(move || {
            let (answer, index) = runtime.block_on(Self::answer_locally(&handle, query))?;
            Ok((encode(answer)?, index))
        })
    }
}

#[cfg(feature = "client")]
pub(super) async fn on_blocking_thread(
    answer: impl FnOnce() -> Result<(Vec<u8>, Index)> + Send + 'static,
) -> Result<(Vec<u8>, Index)> {
    let ended = crate::base::tasks::relay::run(answer).await.map_err(|_| Error::ShuttingDown)?;
    ended.map_err(|panic| {
        let text = crate::store::panic_text(&*panic);
        Error::Invalid(format!("the program panicked at the query: {text}"))
    })?
}
