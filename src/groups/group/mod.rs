//! The handle of one group. Each call goes to the replica on this node if one runs, and otherwise
//! to the nodes that have one.

mod router;

use std::any::Any;
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;

use super::factory::InTypes;
use super::names;
use super::shared::GroupsState;
use crate::config::LONGEST_TIMEOUT;
use crate::error::{Error, Outcome, Result};
use crate::mailbox::{Answer, Mailbox};
use crate::runtime::driver::multi_raft_io::hosted::Hosted;
use crate::runtime::driver::replica_handle::Check;
use crate::state::typed::remote::{
    Encoded, decode_reply, decode_value, encode_command, encode_value,
};
use crate::state::typed::{Handle, MessagePack, Queryable};
use crate::storage::log::shared::GroupId;
use crate::types::{Index, RaftId};

/// The state of a [`Group`] whose commands, queries and replies are bytes.
#[derive(Debug)]
pub enum Raw {}

/// Proposes commands to one group, and queries it. It works on every node, with or without a replica
/// of the group, and on any executor. Cheap to clone.
///
/// It names the group by its id. After the group is deleted, every call fails with
/// [`Error::NoSuchGroup`], even if the name is used again.
pub struct Group<T> {
    target: Target,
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
        self.target.id
    }

    /// The same handle with another timeout than `Config::request_timeout`.
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        Self::new(Target { timeout: timeout.min(LONGEST_TIMEOUT), ..self.target.clone() })
    }

    /// The Mailbox of the replica on this node, for its status, its changes, snapshots, backups,
    /// comparisons and leadership. It refuses to change the members. Its `shutdown` stops the node.
    ///
    /// # Errors
    /// `NotHere` if no replica runs on this node; `NoSuchGroup`.
    pub fn mailbox(&self) -> Result<Mailbox> {
        self.target.mailbox(self.target.hosted()).ok_or_else(|| self.target.not_here())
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
        let command = encode_command::<M, MessagePack>(command)?;
        decode_reply::<M, MessagePack>(&self.target.propose(None, command).await?.data)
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
        let command = encode_command::<M, MessagePack>(command)?;
        let answer = self.target.propose(Some((key.as_ref(), 0)), command).await?;
        decode_reply::<M, MessagePack>(&answer.data)
    }

    /// Answers a query linearizably: it sees every write that was acknowledged before the call.
    ///
    /// # Errors
    /// As [`Handle::query`]; `NoSuchGroup`.
    pub async fn query(&self, query: M::Query) -> Result<M::Answer> {
        if let Some(handle) = self.typed(self.target.serving())
            && self.target.settle(handle.mailbox().read_index().await)?.is_some()
        {
            let answer = self.target.settle(M::answer_locally(&handle, query).await)?;
            return Ok(answer.ok_or(Error::ShuttingDown)?.0);
        }
        let query = encode_value::<_, MessagePack>("query", query)?;
        decode_value::<_, MessagePack>(
            "answer",
            &Box::pin(router::query(&self.target, Some(query.into()))).await?.data,
        )
    }

    /// The handle of the replica on this node, for [`Handle::read`], [`Handle::peek`] and
    /// [`Handle::changes`], which cannot be sent to another node. It ends with that replica: after a
    /// move or a delete its calls fail with `ShuttingDown`, and `peek` shows the last state. So do not keep it.
    ///
    /// # Errors
    /// `NotHere` if no replica runs on this node; `NoSuchGroup`.
    pub fn local(&self) -> Result<Handle<M>> {
        self.typed(self.target.hosted()).ok_or_else(|| self.target.not_here())
    }

    fn typed(&self, hosted: Option<Arc<Hosted>>) -> Option<Handle<M>> {
        let hosted = hosted?;
        let service: &dyn Any = &*hosted.service;
        Some(service.downcast_ref::<InTypes<M>>()?.handle.with_timeout(self.target.timeout))
    }
}

impl Group<Raw> {
    /// Replicates a command, and returns the reply of `Store::apply`.
    ///
    /// # Errors
    /// As [`Mailbox::propose`]; `NoSuchGroup`. On a node without a replica, a failover can end in
    /// `ReplyLost`, which `propose_once` avoids.
    pub async fn propose(&self, command: impl Into<Vec<u8>>) -> Result<Vec<u8>> {
        Ok(self.target.propose(None, plain(command.into())).await?.data)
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
        Ok(self.target.propose(Some((key.as_ref(), 0)), plain(command.into())).await?.data)
    }

    /// Returns the answer of `Store::query`, linearizably.
    ///
    /// # Errors
    /// As [`Mailbox::query`]; `NoSuchGroup`.
    pub async fn query(&self, query: impl Into<Vec<u8>>) -> Result<Vec<u8>> {
        let query = query.into();
        if let Some(mailbox) = self.target.mailbox(self.target.serving())
            && let Some(answer) = self.target.settle(mailbox.query(query.clone()).await)?
        {
            return Ok(answer);
        }
        Ok(Box::pin(router::query(&self.target, Some(query.into()))).await?.data)
    }
}

fn plain(bytes: Vec<u8>) -> Encoded {
    Encoded { bytes, protocol: 0, program: 0 }
}

/// A group without the type of its state, so that its code is built only once.
#[derive(Clone)]
pub(super) struct Target {
    pub(super) shared: Arc<GroupsState>,
    pub(super) id: GroupId,
    pub(super) kind: Arc<str>,
    pub(super) name: Arc<str>,
    pub(super) check: Check,
    pub(super) timeout: Duration,
}

impl Target {
    /// The replica on this node, unless it still waits for its first snapshot.
    fn hosted(&self) -> Option<Arc<Hosted>> {
        let hosted = self.shared.hub.hosted(self.id)?;
        hosted.group.host.view().membership.is_some().then_some(hosted)
    }

    /// That replica, unless a move may remove it before a call has its answer.
    fn serving(&self) -> Option<Arc<Hosted>> {
        self.hosted().filter(|hosted| !hosted.is_moving.load(Ordering::Relaxed))
    }

    fn mailbox(&self, hosted: Option<Arc<Hosted>>) -> Option<Mailbox> {
        let mut mailbox = Mailbox::new(hosted?.group.clone());
        mailbox.timeout = self.timeout;
        Some(mailbox)
    }

    pub(super) fn no_such_group(&self) -> Error {
        Error::NoSuchGroup { name: names::full(&self.kind, &self.name) }
    }

    fn not_here(&self) -> Error {
        match self.shared.exists(self.id) {
            true => Error::NotHere { name: names::full(&self.kind, &self.name) },
            false => self.no_such_group(),
        }
    }

    /// Takes the result of a call to the replica on this node. None if the call had no effect
    /// because that replica has stopped, so that another one should be asked.
    fn settle<T>(&self, result: Result<T>) -> Result<Option<T>> {
        match result {
            Err(e) if e.outcome() == Outcome::NotApplied && !self.shared.exists(self.id) => {
                Err(self.no_such_group())
            }
            Err(Error::ShuttingDown) => Ok(None),
            other => other.map(Some),
        }
    }

    /// Answers a query in bytes linearizably. Without one, it returns only the index of such a read.
    #[cfg(feature = "client")]
    pub(super) async fn read(&self, query: Option<Bytes>) -> Result<Answer> {
        if let Some(hosted) = self.serving() {
            let read =
                crate::call::reply::clock::timeout(self.timeout, hosted.read(query.clone())).await;
            if let Some(answer) = self.settle(read.unwrap_or(Err(Error::Timeout)))? {
                return Ok(answer.into());
            }
        }
        router::query(self, query).await.map(Answer::from)
    }

    /// Whether the replica on that other node answers a read in time, so that its Store works.
    pub(super) async fn is_served_by(&self, node: RaftId) -> bool {
        router::probe(self, node).await
    }

    /// A key comes with the `since` of [`Mailbox::propose_since`].
    pub(super) async fn propose(
        &self,
        key: Option<(&[u8], Index)>,
        command: Encoded,
    ) -> Result<Answer> {
        let (data, program) = (Bytes::from(command.bytes), command.program);
        if let Some(mut mailbox) = self.mailbox(self.serving()) {
            let proposed = async {
                mailbox.timeout = mailbox.await_versions(command.protocol, program).await?;
                let hosted = self.shared.hub.hosted(self.id);
                if let Some(migration) = hosted.and_then(|h| h.service.migration(mailbox.timeout)) {
                    migration.await?;
                }
                match key {
                    Some((key, since)) => mailbox.propose_since(key, since, data.clone()).await,
                    None => mailbox.propose_indexed(data.clone()).await,
                }
            };
            if let Some(reply) = self.settle(proposed.await)? {
                return Ok(reply);
            }
        }
        Box::pin(router::propose(self, key, data, program)).await.map(Answer::from)
    }
}
