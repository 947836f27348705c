//! A past state that a program can read. It belongs to no replica, so it has neither timers nor tasks.
//!
//! `History::open_store` rebuilds the state in a Store of its own (`replay.rs`). `PastStore`
//! queries that Store in bytes, and `Past` adds the types of the program.

use std::fmt;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use futures::FutureExt;
use tokio::runtime;

use super::replay::Replayed;
use super::{History, lineage};
use crate::archive::member::Member;
use crate::archive::point::Point;
use crate::base::tasks;
use crate::config::Config;
use crate::consensus::replica::batch::panicked;
use crate::error::{Error, Result};
use crate::mailbox::Mailbox;
use crate::runtime::driver::applier::thread::needs_thread;
use crate::runtime::driver::replica_handle::ReplicaHandle;
use crate::runtime::host::Host;
use crate::state::typed::{Codec, Handle, MessagePack, Queryable, Replicated, StateMachine};
use crate::store::Store;
use crate::types::Index;

impl History {
    /// Rebuilds the typed state of a point on this node, to read it. `M` is the type of its handle,
    /// such as `Bank` or `Sqlite<Bank>`. The live state is not affected.
    ///
    /// The past state has no timers and no leader tasks. It needs the memory of its Store, and free
    /// space in the data directory for three times its base.
    ///
    /// ```rust
    /// # use serde::{Deserialize, Serialize};
    /// # #[derive(Default, Serialize, Deserialize)] struct Bank { balance: u64 }
    /// # impl raftline::StateMachine for Bank { type Command = (); type Reply = (); fn apply(&mut self, (): (), _: &raftline::Context) {} }
    /// # async fn look(mailbox: raftline::Mailbox) -> raftline::Result<()> {
    /// let history = mailbox.history(); // with many groups: .group("tenant/acme")
    /// let point = "5m ago".parse()?;
    /// let past = history.open::<Bank>(point).await?; // or Sqlite<Bank>, Redb<Bank>
    /// println!("{}", past.peek(|bank| bank.balance)?); // or past.query(…).await?
    /// println!("{}", history.restore(point).await?); // what `raftctl restore --to` does
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// As [`History::open_store`]; `Invalid` if the state has another type.
    pub async fn open<M: Replicated>(&self, point: Point) -> Result<Past<M>> {
        self.open_store(point).await?.typed()
    }

    /// As [`History::open`], for any [`Store`].
    ///
    /// # Errors
    /// As every call of a [`History`]; `Overloaded` if 16 past states are open on this node.
    pub async fn open_store(&self, point: Point) -> Result<PastStore> {
        let timeout = self.mailbox.timeout();
        self.run(move |reading| async move {
            let replay = || async {
                let mut lineages = [reading.lineage(point)?];
                lineage::link(&reading, &mut lineages).await?;
                reading.replay(&lineages[0]).await
            };
            let state = Arc::new(reading.with_fallback(replay).await?);

            // A typed handle needs a Mailbox, but must not reach the live node. It gets that of a
            // replica which is stopped from the beginning.
            let host = Host::new(Config::default(), slog::Logger::root(slog::Discard, slog::o!()));
            let stopped = ReplicaHandle::new(host, |_| Ok(()));
            stopped.abort();
            let stopped = Mailbox::new(Arc::new(stopped)).with_timeout(timeout);
            Ok(PastStore { state, member: reading.member.clone(), stopped })
        })
        .await
    }
}

/// A [`Store`] with a past state. Dropping it deletes its files.
pub struct PastStore {
    state: Arc<Replayed>,
    member: Arc<Member>,
    /// The Mailbox of a node that never runs. A typed handle needs one.
    stopped: Mailbox,
}

impl fmt::Debug for PastStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PastStore").field("index", &self.index()).finish_non_exhaustive()
    }
}

impl PastStore {
    /// A log index at which the state was this one.
    pub fn index(&self) -> Index {
        self.state.index
    }

    /// Calls [`Store::query`].
    ///
    /// # Errors
    /// Those of the Store.
    pub async fn query(&self, query: impl Into<Vec<u8>>) -> Result<Vec<u8>> {
        let state = self.state.clone();
        let query = query.into();
        let blocks = needs_thread(&self.state.store);
        let call = AssertUnwindSafe(async move { state.store.query(&query).await }).catch_unwind();
        let call = call
            .map(|answer| answer.map_err(|panic| Error::Invalid(panicked("query", &*panic)))?);

        // The query of a Store that blocks runs on a blocking thread.
        let apart = async move {
            if blocks {
                let run = || runtime::Handle::current().block_on(call);
                tasks::blocking(run).await.map_err(Error::Invalid)?
            } else {
                call.await
            }
        };
        self.member.spawn(apart.boxed())?.await
    }

    /// The same state in its types, for one with a [`Codec`] of its own.
    ///
    /// # Errors
    /// `Invalid` if it has other types.
    pub fn typed<M: Replicated, C: Codec>(self) -> Result<Past<M, C>> {
        let handle =
            self.state.store.internals().and_then(|store| store.typed_handle(&self.stopped));
        let handle = handle.and_then(|handle| handle.downcast().ok()).ok_or_else(|| {
            let name = std::any::type_name::<M>();
            Error::Invalid(format!(
                "the state is no {name}: name the type of its handle, or use open_store"
            ))
        })?;
        Ok(Past { handle: *handle, store: self })
    }
}

/// A typed state of the past: see [`History::open`]. Dropping it deletes its files.
pub struct Past<M, C = MessagePack> {
    handle: Handle<M, C>,
    store: PastStore,
}

impl<M, C> fmt::Debug for Past<M, C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Past").field("index", &self.index()).finish_non_exhaustive()
    }
}

impl<M, C> Past<M, C> {
    /// A log index at which the state was this one.
    pub fn index(&self) -> Index {
        self.store.index()
    }
}

impl<M: Queryable, C: Codec> Past<M, C> {
    /// Answers a query.
    ///
    /// # Errors
    /// Those of the query, or `Timeout`.
    pub async fn query(&self, query: M::Query) -> Result<M::Answer> {
        // 0 asks for no minimum index. Only the answer is returned, without its index.
        Ok(self.handle.answer_from(0, query).await?.0)
    }
}

impl<M: StateMachine, C: Codec> Past<M, C> {
    /// Reads the state.
    ///
    /// # Errors
    /// As [`Handle::peek`].
    pub fn peek<R>(&self, inspect: impl FnOnce(&M) -> R) -> Result<R> {
        self.handle.peek(inspect)
    }
}

#[cfg(feature = "sqlite")]
impl<M: crate::state::sqlite::StateMachine, C: Codec> Past<crate::state::sqlite::Sqlite<M>, C> {
    /// Reads the database, which has the schema of its time.
    ///
    /// # Errors
    /// Those of `read`, or `Timeout`.
    pub async fn peek<R: Send + 'static>(
        &self,
        read: impl FnOnce(&crate::state::sqlite::Transaction<'_>) -> Result<R> + Send + 'static,
    ) -> Result<R> {
        self.handle.peek(read).await
    }
}

#[cfg(feature = "redb")]
impl<M: crate::state::redb::StateMachine, C: Codec> Past<crate::state::redb::Redb<M>, C> {
    /// Reads the database.
    ///
    /// # Errors
    /// Those of `read`, or `Timeout`.
    pub async fn peek<R: Send + 'static>(
        &self,
        read: impl FnOnce(&crate::state::redb::ReadTransaction) -> Result<R> + Send + 'static,
    ) -> Result<R> {
        self.handle.peek(read).await
    }
}
