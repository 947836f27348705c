//! Serves the clients of a node with many groups, from the kinds that its program has named.
//!
//! Invariants (R39):
//! - No call reaches a group of any other kind.
//! - The log gets a typed command as this node encodes it, and only if this node's program is at
//!   least of the version that the client requires.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use async_trait::async_trait;
use bytes::Bytes;
use tokio::time::{Instant, timeout_at};
use tonic::codegen::BoxStream;

use super::limits::Call;
use super::state::{Kinds, State};
use super::{ServeOptions, callbacks, start, watch};
use crate::client::failure::Failure;
use crate::client::wire::{self, find_group_request::Find};
use crate::error::{Error, Result};
use crate::groups::Groups;
use crate::groups::served::{ServedGroup, ServedKind};
use crate::mailbox::{Answer, Consistency};
use crate::state::typed::served::ValueTypes;
use crate::store::cursor::Cursor;
use crate::store::idempotency::horizon::KEY_FORGOTTEN;
use crate::types::Index;

impl Groups {
    /// Serves the groups of these kinds to a [`Client<Groups>`](crate::Client::kind), at this
    /// `host:port`, until the node shuts down. Returns the address that was bound. Call it once on
    /// every node, with the same kinds, after they are registered.
    ///
    /// Unless [`ServeOptions::authorize`] refuses it, a client can create, list and delete the groups
    /// of these kinds, propose, query and watch the changes, which the node then keeps. Other kinds
    /// are out of its reach. TLS and the limits are as for
    /// [`Handle::serve_clients`](crate::typed::Handle::serve_clients). See `docs/clients.md`.
    ///
    /// # Errors
    /// As [`Handle::serve_clients`](crate::typed::Handle::serve_clients); `Config` if a kind is not
    /// registered.
    pub fn serve_clients<K: AsRef<str>>(
        &self,
        listen: impl ToString,
        kinds: impl IntoIterator<Item = K>,
        options: ServeOptions,
    ) -> Result<SocketAddr> {
        let served = |kind: K| Ok((kind.as_ref().to_owned(), self.served(kind.as_ref())?));
        let kinds: BTreeMap<String, ServedKind> =
            kinds.into_iter().map(served).collect::<Result<_>>()?;
        options.check_callbacks(&kinds.values().map(ServedKind::types).collect::<Vec<_>>())?;
        let state = State::Many(Box::new(Offered { kinds }));
        start(self.mailbox(), state, &listen.to_string(), options)
    }
}

struct Offered {
    kinds: BTreeMap<String, ServedKind>,
}

impl Offered {
    fn offered(&self, name: &str) -> Result<&ServedKind> {
        self.kinds.get(name).ok_or_else(|| {
            Error::Invalid(format!(
                "correct the kind, or pass it to Groups::serve_clients on every node: this node \
                 does not serve {name:?}"
            ))
        })
    }

    fn kind(&self, name: &str, deadline: Instant) -> Result<ServedKind> {
        Ok(self.offered(name)?.within(deadline.saturating_duration_since(Instant::now())))
    }

    async fn group(&self, group: &wire::Group, deadline: Instant) -> Result<ServedGroup> {
        self.kind(&group.kind, deadline)?.group(&group.name, group.id).await
    }
}

#[async_trait]
impl Kinds for Offered {
    fn types(&self, kind: &str) -> Result<ValueTypes> {
        self.offered(kind).map(ServedKind::types)
    }

    async fn find(&self, kind: String, find: Find, deadline: Instant) -> Result<wire::Group> {
        let served = self.kind(&kind, deadline)?;
        let found = match find {
            Find::Open(name) => served.kind.open(&name).await,
            Find::Shard(shard) => served.shard(shard.number, shard.count).await,
            Find::Get(name) => {
                served.kind.get(&name).await?.ok_or_else(|| served.no_such_group(&name))
            }
            Find::ToDelete(name) => {
                let id = served.find_to_delete(&name).await?;
                let id = id.ok_or_else(|| served.no_such_group(&name))?;
                return Ok(wire::Group { kind, name, id });
            }
        };
        let confirmed = async {
            let group = found?;
            Ok((group.name().to_owned(), served.confirmed(&group).await?))
        };
        let late = |_| {
            let reason = "neither the group nor the catalogue has answered: they may lack a quorum";
            Error::NotReady { reason: reason.to_owned() }
        };
        match timeout_at(deadline, confirmed).await.map_err(late)? {
            Ok((name, id)) => Ok(wire::Group { kind, name, id }),
            // Too many groups, or another number of shards: no retry helps.
            Err(Error::Config { reason, .. }) => Err(Error::Invalid(reason)),
            Err(error) => Err(error),
        }
    }

    async fn list(&self, kind: &str, deadline: Instant) -> Result<Vec<String>> {
        self.kind(kind, deadline)?.kind.list().await
    }

    async fn delete(&self, group: &wire::Group, deadline: Instant) -> Result<()> {
        self.kind(&group.kind, deadline)?.delete(&group.name, group.id).await
    }

    async fn read_index(&self, group: &wire::Group, deadline: Instant) -> Result<Index> {
        Ok(self.group(group, deadline).await?.read(None, Consistency::Linearizable).await?.index)
    }

    async fn propose(
        &self,
        group: &wire::Group,
        request: &wire::ProposeRequest,
        call: &Call,
        deadline: Instant,
    ) -> Result<Answer, Failure> {
        let (kind, required) = (self.kind(&group.kind, deadline)?, request.required_version);
        // This node may have no replica, so the version of the group says nothing about it.
        if required > kind.program_version() {
            let reason = format!(
                "the command needs version {required} of the program (Config::program_version), \
                 and this node runs version {}",
                kind.program_version()
            );
            return Err(Error::NotReady { reason }.into());
        }
        let mut command = callbacks::command(call, &kind.types(), &request.command)?;
        command.program = command.program.max(required);
        let served = self.group(group, deadline).await?;
        // The client of a paused process may have given up long ago.
        if Instant::now() >= deadline {
            return Err(Error::Timeout.into());
        }
        match served.propose(&request.key, request.since, command).await {
            Err(Error::Rejected(reason)) if reason == KEY_FORGOTTEN => {
                Err(Failure::KeyExpired(self.read_index(group, deadline).await?))
            }
            result => Ok(result?),
        }
    }

    async fn query(
        &self,
        group: &wire::Group,
        (query, consistency): (Bytes, Consistency),
        deadline: Instant,
    ) -> Result<Answer> {
        self.group(group, deadline).await?.read(Some(query), consistency).await
    }

    async fn watch(
        &self,
        group: &wire::Group,
        after: Cursor,
        call: &Call,
        deadline: Instant,
    ) -> Result<BoxStream<wire::WatchResponse>> {
        watch::of_group(self.group(group, deadline).await?.changes(after), call, after)
    }
}
