//! The handle of one group. Each call goes to the replica on this node if one runs, and otherwise
//! to the nodes that have one.

mod answers;
mod attempts;
mod cause;
mod changes;
mod router;
mod target;

use std::any::Any;
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, TryStreamExt};

use super::factory::InTypes;
use crate::config::LONGEST_TIMEOUT;
use crate::consensus::node::envelope::KeyUse;
use crate::error::{Error, Result};
use crate::mailbox::leading::Binding;
use crate::mailbox::{Answer, Consistency, Mailbox};
use crate::runtime::driver::multi_raft_io::hosted::Hosted;
use crate::state::typed::calls::own_methods;
use crate::state::typed::changes::{decoded, foreign};
use crate::state::typed::remote::{
    self, Encoded, decode_answer, decode_reply, encode_command, encode_query,
};
use crate::state::typed::{Change, Handle, MessagePack, Queryable, TypedHandle};
use crate::store::cursor::Cursor;
use crate::store::feed::{self, ChangesError, batch};
use crate::types::{Index, Term};
pub(crate) use changes::Poller;
pub(super) use target::Target;

/// The state of a [`Group`] whose commands, queries and replies are bytes.
#[derive(Debug)]
pub enum Raw {}

/// Proposes commands to one group, and queries it. It works on every node, with or without a replica
/// of the group, and on any executor. Cheap to clone.
///
/// It names the group by its id. After the group is deleted, every call fails with
/// [`Error::NoSuchGroup`], even if the name is used again. The exception is a handle from a node
/// that had not heard of the deletion: a call within `Config::request_timeout` of that `open` or
/// `get` repeats it, and the handle then names the group that it finds.
pub struct Group<T> {
    pub(super) target: Target,
    state: PhantomData<fn() -> T>,
}

impl<T> Clone for Group<T> {
    fn clone(&self) -> Self {
        Self::new(self.target.clone())
    }
}

impl<T> fmt::Debug for Group<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Group").field("name", &self.name()).field("id", &self.id()).finish()
    }
}

impl<T> Group<T> {
    pub(super) fn new(target: Target) -> Self {
        Self { target, state: PhantomData }
    }

    /// The name of the group.
    pub fn name(&self) -> &str {
        &self.target.name
    }

    /// The id of the group, which is never used again in this cluster.
    pub fn id(&self) -> u64 {
        self.target.current().id
    }

    /// The position after the entry with this index, such as that of a query. Store this and not
    /// the index: a feed reports `Missed` for it after a recovery of the group, and in a later group
    /// with the same name.
    pub fn cursor(&self, index: Index) -> Cursor {
        let id = self.id();
        Cursor::in_group(id, index, self.target.shared.date_of(id))
    }

    /// The same handle with another timeout than `Config::request_timeout`.
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        Self::new(Target { timeout: timeout.min(LONGEST_TIMEOUT), ..self.target.clone() })
    }

    /// The same handle, whose commands are bound to a term in which this node leads the group: see
    /// [`Mailbox::in_term`](crate::Mailbox::in_term).
    #[must_use]
    pub fn in_term(&self, term: impl Into<Option<Term>>) -> Self {
        let binding = Binding::To(term.into());
        Self::new(Target { binding, ..self.target.clone() })
    }

    fn records(&self, after: Cursor) -> batch::Records {
        batch::follow(Poller::new(self.target.current().into_owned(), after), after)
    }

    /// The Mailbox of the replica on this node, for its status, snapshots, backups, comparisons,
    /// resyncs and leadership. It refuses to change the members. Its `shutdown` stops the node.
    ///
    /// # Errors
    /// `NotHere` if no replica runs on this node; `NoSuchGroup`.
    pub fn mailbox(&self) -> Result<Mailbox> {
        let target = self.target.current();
        target.mailbox(target.hosted()).ok_or_else(|| target.not_here())
    }
}

impl<M: Queryable> Group<M> {
    /// Replicates a command, and returns the reply of `StateMachine::apply`. The command is applied
    /// once at most, also if the leader changes.
    ///
    /// # Errors
    /// As [`Handle::propose`]; `NoSuchGroup`. On a node without a replica, a failover can end in
    /// `ReplyLost`, which [`Group::propose_once`] avoids.
    pub async fn propose(&self, command: M::Command) -> Result<M::Reply> {
        Ok(self.propose_indexed(command).await?.0)
    }

    /// As [`Handle::propose_indexed`]. Each group has its own log indices.
    ///
    /// # Errors
    /// As [`Group::propose`].
    pub async fn propose_indexed(&self, command: M::Command) -> Result<(M::Reply, Index)> {
        let command = encode_command::<M, MessagePack>(command, self.is_rolling_out())?;
        let answer = self.target.propose(None, command).await?;
        Ok((decode_reply::<M, MessagePack>(&answer.data)?, answer.index))
    }

    fn is_rolling_out(&self) -> bool {
        self.target.shared.root.is_rolling_out()
    }

    /// Replicates many commands in order: see [`Handle::propose_many`]. As in [`Group::propose`], a
    /// failover can end in `ReplyLost` on a node without a replica.
    pub async fn propose_many(
        &self,
        commands: impl IntoIterator<Item = M::Command>,
    ) -> Vec<Result<M::Reply>> {
        let send = |commands| self.target.propose_many(commands);
        remote::propose_many::<M, MessagePack, _>(commands, self.is_rolling_out(), send).await
    }

    /// As [`Group::propose`], with an idempotency key: see [`Handle::propose_once`]. Each group
    /// remembers its own keys.
    ///
    /// # Errors
    /// As [`Handle::propose_once`]; `NoSuchGroup`.
    pub async fn propose_once(
        &self,
        key: impl AsRef<[u8]>,
        command: M::Command,
    ) -> Result<M::Reply> {
        let command = encode_command::<M, MessagePack>(command, self.is_rolling_out())?;
        let answer = self.target.propose(Some((key.as_ref(), KeyUse::default())), command).await?;
        decode_reply::<M, MessagePack>(&answer.data)
    }

    /// Answers a query linearizably: it sees every write that was acknowledged before the call.
    ///
    /// # Errors
    /// As [`Handle::query`]; `NoSuchGroup`.
    pub async fn query(&self, query: M::Query) -> Result<M::Answer> {
        Ok(self.query_with(query, Consistency::Linearizable).await?.0)
    }

    /// As [`Handle::query_with`]. On a node without a replica, every consistency takes a request to
    /// a node with one.
    ///
    /// # Errors
    /// As [`Group::query`].
    pub async fn query_with(
        &self,
        query: M::Query,
        consistency: Consistency,
    ) -> Result<(M::Answer, Index)> {
        let mut call = self.target.attempts();
        if let Some(handle) = Self::typed(&call.target, call.target.reading(consistency))
            && let Some(least) = call.read_locally(handle.mailbox(), consistency).await?
        {
            let error = match call.target.settle(handle.answer_from(least, query).await) {
                Ok(answer) => return answer.ok_or(Error::ShuttingDown),
                Err(error) => error,
            };
            // The query has been consumed, so the caller must repeat it, even for a new group.
            return call.recover(error).await.and(Err(Error::Dropped));
        }

        let query = encode_query::<_, MessagePack>(query)?;
        let answer = Box::pin(call.read_elsewhere(query.into(), consistency)).await?;
        Ok((decode_answer::<_, MessagePack>(&answer.data)?, answer.index))
    }

    /// Returns what the group applies after a position, each change once and in order, on any node
    /// and while replicas fail or move. `after` is the [`Change::position`] of the last change that
    /// you have handled, or the [`Group::cursor`] of the index of a query. The stream ends only
    /// after an error, and keeps no group awake.
    ///
    /// The replicas keep changes from this call on. To resume at an earlier position, call
    /// [`Mailbox::keep_changes`] on every node before its start.
    #[doc(alias = "watch", alias = "subscribe")]
    pub fn changes<P: Into<Cursor>>(
        &self,
        after: P,
    ) -> impl Stream<Item = Result<Change<M>, ChangesError>> + Send + Unpin + use<M, P> {
        decoded::<M, MessagePack, _, _>(self.records(after.into()), foreign)
    }

    /// The handle of the replica on this node, for [`Handle::read`] and [`Handle::peek`], whose
    /// closures cannot be sent to another node. It ends with that replica: after a
    /// move or a delete its calls fail with `ShuttingDown`, and `peek` shows the last state. So do not keep it.
    ///
    /// # Errors
    /// `NotHere` if no replica runs on this node; `NoSuchGroup`.
    pub fn local(&self) -> Result<Handle<M>> {
        let target = self.target.current();
        Self::typed(&target, target.hosted()).ok_or_else(|| target.not_here())
    }

    /// The typed handle of this replica, if there is one, with the timeout and the binding of
    /// `target`.
    fn typed(target: &Target, hosted: Option<Arc<Hosted>>) -> Option<Handle<M>> {
        let hosted = hosted?;
        let service: &dyn Any = &*hosted.service;
        let handle = service.downcast_ref::<InTypes<M>>()?.handle.with_timeout(target.timeout);
        Some(match target.binding {
            Binding::OfTask => handle,
            Binding::To(term) => handle.in_term(term),
        })
    }
}

impl<M: Queryable<Command: Send, Reply: Send>> TypedHandle for Group<M> {
    own_methods!();

    fn cursor(&self, index: Index) -> Cursor {
        Self::cursor(self, index)
    }
}

impl Group<Raw> {
    /// Replicates a command, and returns the reply of `Store::apply`.
    ///
    /// # Errors
    /// As [`Mailbox::propose`]; `NoSuchGroup`. On a node without a replica, a failover can end in
    /// `ReplyLost`, which `propose_once` avoids.
    pub async fn propose(&self, command: impl Into<Vec<u8>>) -> Result<Vec<u8>> {
        Ok(self.propose_indexed(command).await?.data)
    }

    /// As `propose`, and also returns the index of the log entry.
    ///
    /// # Errors
    /// As `propose`.
    pub async fn propose_indexed(&self, command: impl Into<Vec<u8>>) -> Result<Answer> {
        self.target.propose(None, Encoded::plain(command)).await
    }

    /// Replicates many commands in order: see [`Mailbox::propose_many`].
    pub async fn propose_many(
        &self,
        commands: impl IntoIterator<Item = impl Into<Vec<u8>>>,
    ) -> Vec<Result<Vec<u8>>> {
        let commands = commands.into_iter().map(Encoded::plain).collect();
        self.target.propose_many(commands).await
    }

    /// As `propose`, with an idempotency key: see [`Mailbox::propose_once`].
    ///
    /// # Errors
    /// As [`Mailbox::propose_once`]; `NoSuchGroup`.
    pub async fn propose_once(
        &self,
        key: impl AsRef<[u8]>,
        command: impl Into<Vec<u8>>,
    ) -> Result<Vec<u8>> {
        Ok(self
            .target
            .propose(Some((key.as_ref(), KeyUse::default())), Encoded::plain(command))
            .await?
            .data)
    }

    /// Returns the answer of `Store::query`, linearizably.
    ///
    /// # Errors
    /// As [`Mailbox::query`]; `NoSuchGroup`.
    pub async fn query(&self, query: impl Into<Vec<u8>>) -> Result<Vec<u8>> {
        Ok(self.query_with(query, Consistency::Linearizable).await?.data)
    }

    /// Returns the answer of `Store::query` with this consistency, and its index.
    ///
    /// # Errors
    /// As `query`.
    pub async fn query_with(
        &self,
        query: impl Into<Vec<u8>>,
        consistency: Consistency,
    ) -> Result<Answer> {
        let mut call = self.target.attempts();
        let query = query.into();
        if let Some(mailbox) = call.target.mailbox(call.target.reading(consistency)) {
            match call.target.settle(mailbox.query_with(query.clone(), consistency).await) {
                Ok(Some(answer)) => return Ok(call.answered(answer, consistency)),
                Ok(None) => {}
                Err(error) => call.recover(error).await?,
            }
        }
        Box::pin(call.read_elsewhere(query.into(), consistency)).await
    }

    /// The commands that the group applies after a position, on any node: see [`Mailbox::changes`].
    /// The stream ends only after an error.
    pub fn changes<P: Into<Cursor>>(
        &self,
        after: P,
    ) -> impl Stream<Item = Result<feed::Change, ChangesError>> + Send + Unpin + use<P> {
        self.records(after.into()).map_ok(|record| record.change)
    }
}
