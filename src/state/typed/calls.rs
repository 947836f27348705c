//! The traits with which a service takes any typed handle, and finds the one for a name.

use std::future::ready;
use std::time::Duration;

use futures::stream::BoxStream;

use super::{Change, Codec, Handle, Queryable, Replicated};
use crate::error::Result;
use crate::mailbox::Consistency;
use crate::store::cursor::Cursor;
use crate::store::feed::ChangesError;
use crate::types::Index;

type Command<H> = <<H as TypedHandle>::State as Replicated>::Command;
type Reply<H> = <<H as TypedHandle>::State as Replicated>::Reply;
type Query<H> = <<H as TypedHandle>::State as Queryable>::Query;
type Answer<H> = <<H as TypedHandle>::State as Queryable>::Answer;

/// The calls that every typed handle has: a [`Handle`] in memory, in SQLite or in redb, a `Group`, a
/// `Client` and a `ClientGroup`. Each has them as its own methods, too, whose documentation has the
/// errors. Name the trait in code that is to work with any of them.
///
/// ```
/// use raftline::{Locator, Queries, Result, TypedHandle};
///
/// /// `accounts` is the handle of one group, a `Kind` with a group for each name, or their client.
/// async fn pay<L, Account>(accounts: &L, name: &str, amount: u64) -> Result<u64>
/// where
///     L: Locator<Handle: TypedHandle<State = Account>>,
///     Account: Queries<Command = (String, u64), Reply = u64>,
/// {
///     accounts.open(name).await?.propose((name.to_owned(), amount)).await
/// }
/// ```
pub trait TypedHandle: Clone + Send + Sync + 'static {
    /// The state machine, such as `Account` or `Sqlite<Locks>`.
    type State: Queryable<Command: Send, Reply: Send>;

    /// The same handle with another timeout for each call.
    #[must_use]
    fn with_timeout(&self, timeout: Duration) -> Self;

    /// Replicates a command, and returns its reply: see [`Handle::propose`].
    fn propose(&self, command: Command<Self>) -> impl Future<Output = Result<Reply<Self>>> + Send;

    /// The same with an idempotency key: see [`Handle::propose_once`].
    fn propose_once(
        &self,
        key: impl AsRef<[u8]> + Send,
        command: Command<Self>,
    ) -> impl Future<Output = Result<Reply<Self>>> + Send;

    /// The same with the index of the log entry: see [`Handle::propose_indexed`].
    fn propose_indexed(
        &self,
        command: Command<Self>,
    ) -> impl Future<Output = Result<(Reply<Self>, Index)>> + Send;

    /// Replicates many commands in order: see [`Handle::propose_many`].
    fn propose_many(
        &self,
        commands: Vec<Command<Self>>,
    ) -> impl Future<Output = Vec<Result<Reply<Self>>>> + Send;

    /// Answers a query linearizably: see [`Handle::query`].
    fn query(&self, query: Query<Self>) -> impl Future<Output = Result<Answer<Self>>> + Send;

    /// Answers a query, with the index of the state that it shows: see [`Handle::query_with`].
    fn query_with(
        &self,
        query: Query<Self>,
        consistency: Consistency,
    ) -> impl Future<Output = Result<(Answer<Self>, Index)>> + Send;

    /// The position after the entry with this index. Store it instead of the index: see
    /// [`Mailbox::cursor`](crate::Mailbox::cursor).
    fn cursor(&self, index: Index) -> Cursor {
        index.into()
    }

    /// What is applied after a position or an index: see [`Handle::changes`].
    fn changes(
        &self,
        after: impl Into<Cursor>,
    ) -> BoxStream<'static, Result<Change<Self::State>, ChangesError>>;
}

/// Finds the handle of the group that holds a name, such as that of a tenant. With it, a service
/// moves from one group to many by a change in `main`.
///
/// | locator | the group of a name |
/// | --- | --- |
/// | [`Handle`], `Client` | the only one |
/// | `Shards`, `ClientShards` | the shard of the name |
/// | `Kind`, `ClientKind` | a group of its own |
pub trait Locator: Clone + Send + Sync + 'static {
    /// The handle of a group.
    type Handle: TypedHandle;

    /// The group of this name. It is created if it is new.
    fn open(&self, name: &str) -> impl Future<Output = Result<Self::Handle>> + Send;

    /// As `open`, but None if the name would need a group of its own and has none.
    fn get(&self, name: &str) -> impl Future<Output = Result<Option<Self::Handle>>> + Send {
        async move { self.open(name).await.map(Some) }
    }
}

/// The items of an implementation of [`TypedHandle`] for the state `M`, from the methods of `Self`.
macro_rules! own_methods {
    () => {
        type State = M;

        fn with_timeout(&self, timeout: Duration) -> Self {
            Self::with_timeout(self, timeout)
        }

        async fn propose(&self, command: M::Command) -> Result<M::Reply> {
            Self::propose(self, command).await
        }

        async fn propose_once(
            &self,
            key: impl AsRef<[u8]> + Send,
            command: M::Command,
        ) -> Result<M::Reply> {
            Self::propose_once(self, key, command).await
        }

        async fn propose_indexed(&self, command: M::Command) -> Result<(M::Reply, Index)> {
            Self::propose_indexed(self, command).await
        }

        async fn propose_many(&self, commands: Vec<M::Command>) -> Vec<Result<M::Reply>> {
            Self::propose_many(self, commands).await
        }

        async fn query(&self, query: M::Query) -> Result<M::Answer> {
            Self::query(self, query).await
        }

        async fn query_with(
            &self,
            query: M::Query,
            consistency: Consistency,
        ) -> Result<(M::Answer, Index)> {
            Self::query_with(self, query, consistency).await
        }

        fn changes(
            &self,
            after: impl Into<Cursor>,
        ) -> futures::stream::BoxStream<'static, Result<Change<M>, ChangesError>> {
            Box::pin(futures::TryStreamExt::err_into(Self::changes::<Cursor>(self, after.into())))
        }
    };
}
#[cfg(any(feature = "client", feature = "groups"))]
pub(crate) use own_methods;

impl<M: Queryable<Command: Send, Reply: Send>, C: Codec> TypedHandle for Handle<M, C> {
    own_methods!();

    fn cursor(&self, index: Index) -> Cursor {
        self.mailbox().cursor(index)
    }
}

impl<M: Queryable<Command: Send, Reply: Send>, C: Codec> Locator for Handle<M, C> {
    type Handle = Self;

    fn open(&self, _: &str) -> impl Future<Output = Result<Self>> + Send {
        ready(Ok(self.clone()))
    }
}
