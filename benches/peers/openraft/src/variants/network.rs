//! The network that openraft is given, with pipelined appends.
//!
//! A connection carries a stream of appends, or one vote, or one snapshot. Answers come in the
//! order of the requests. The network sets no timeouts: on loopback, a node that ends closes its
//! sockets.

use std::future::ready;
use std::io;
use std::pin::pin;

use futures::future::BoxFuture;
use futures::stream::{self, BoxStream, Stream, StreamExt};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, StreamAppendResult, VoteRequest,
    VoteResponse,
};
use openraft::type_config::alias::{SnapshotMetaOf, VoteOf};
use openraft::{BasicNode, RaftNetworkV2};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;

use super::{Raft, Snapshot, Types};
use crate::wire::{self, Connection};

/// Maximum number of unanswered appends per connection. This equals the length of the queue of
/// openraft's follower.
const WINDOW: usize = 64;

type Sent<T> = Result<T, RPCError<Types>>;

/// Creates a [`Link`] for each peer.
pub struct Network;

/// Sends to one other node.
pub struct Link {
    addr: String,
    /// The connection of the last stream, if the follower accepted all of its appends. openraft
    /// starts a stream for each heartbeat, and a read must not wait for a new connection.
    /// The mutex only makes the link `Sync`.
    idle: Mutex<Option<Connection>>,
}

#[derive(Serialize, Deserialize)]
enum Request {
    Append(AppendEntriesRequest<Types>),
    Vote(VoteRequest<Types>),
    Snapshot(VoteOf<Types>, SnapshotMetaOf<Types>, #[serde(with = "serde_bytes")] Vec<u8>),
}

/// A stream of appends on the leader.
struct Pipeline<'a, S> {
    link: &'a mut Link,
    connection: Connection,
    appends: stream::Fuse<S>,
    unanswered: usize,
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Link;

    async fn new_client(&mut self, _: u64, node: &BasicNode) -> Link {
        Link { addr: node.addr.clone(), idle: Mutex::new(None) }
    }
}

impl Link {
    async fn call<A: DeserializeOwned>(&self, request: Request) -> Sent<A> {
        let mut connection = Connection::open(&self.addr).await.map_err(failed)?;
        send(&connection, &request)?;
        decode(connection.incoming.next().await)
    }
}

impl RaftNetworkV2<Types> for Link {
    type SnapshotData = Vec<u8>;

    /// Only the default of `stream_append` calls this.
    async fn append_entries(
        &mut self,
        _: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Sent<AppendResult<Types>> {
        Err(failed(io::Error::other("appends go through stream_append")))
    }

    fn stream_append<'s, S>(
        &'s mut self,
        appends: S,
        _: RPCOption,
    ) -> BoxFuture<'s, Sent<BoxStream<'s, Sent<AppendResult<Types>>>>>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + Send + Unpin + 'static,
    {
        Box::pin(async move {
            let connection = match self.idle.get_mut().take() {
                Some(connection) => connection,
                None => Connection::open(&self.addr).await.map_err(failed)?,
            };
            let pipeline =
                Pipeline { link: self, connection, appends: appends.fuse(), unanswered: 0 };
            let answers = stream::unfold(Some(pipeline), |pipeline| async move {
                let mut pipeline = pipeline?;
                let Some(answer) = pipeline.next().await.transpose() else {
                    *pipeline.link.idle.get_mut() = Some(pipeline.connection);
                    return None;
                };
                // A follower ends its stream when it rejects an append.
                let accepted = matches!(answer, Ok(Ok(_)));
                Some((answer, accepted.then_some(pipeline)))
            });
            Ok(answers.boxed())
        })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        _: RPCOption,
    ) -> Sent<VoteResponse<Types>> {
        self.call(Request::Vote(request)).await
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<Types>,
        snapshot: Snapshot,
        _: impl Future<Output = ReplicationClosed> + Send + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        Ok(self.call(Request::Snapshot(vote, snapshot.meta, snapshot.snapshot)).await?)
    }
}

impl<S: Stream<Item = AppendEntriesRequest<Types>> + Unpin> Pipeline<'_, S> {
    /// Sends appends until an answer arrives. Returns None after the answer to the last append.
    async fn next(&mut self) -> Sent<Option<AppendResult<Types>>> {
        loop {
            tokio::select! {
                biased;
                body = self.connection.incoming.next(), if self.unanswered > 0 => {
                    self.unanswered -= 1;
                    let answer: StreamAppendResult<Types> = decode(body)?;
                    return Ok(Some(answer.map_err(Into::into)));
                }
                Some(append) = self.appends.next(), if self.unanswered < WINDOW => {
                    send(&self.connection, &Request::Append(append))?;
                    self.unanswered += 1;
                }
                else => return Ok(None),
            }
        }
    }
}

/// Answers the requests of one connection. An error closes the connection.
pub async fn answer(raft: Raft, connection: Connection) -> peers::Result<()> {
    let Connection { outgoing, mut incoming } = connection;
    match decode(incoming.next().await)? {
        Request::Append(first) => {
            let rest = incoming.scan((), |(), body| {
                let Ok(Request::Append(append)) = postcard::from_bytes(&body) else {
                    return ready(None);
                };
                ready(Some(append))
            });
            let mut answers = pin!(raft.stream_append(stream::iter([first]).chain(rest).boxed()));
            while let Some(answer) = answers.next().await {
                let answer: StreamAppendResult<Types> = answer?.map_err(Into::into);
                outgoing.send(postcard::to_stdvec(&answer)?)?;
            }
        }
        Request::Vote(request) => {
            outgoing.send(postcard::to_stdvec(&raft.vote(request).await?)?)?
        }
        Request::Snapshot(vote, meta, snapshot) => {
            let answer = raft.install_full_snapshot(vote, Snapshot { meta, snapshot }).await?;
            outgoing.send(postcard::to_stdvec(&answer)?)?;
        }
    }
    Ok(())
}

fn send(connection: &Connection, request: &Request) -> Sent<()> {
    let body = postcard::to_stdvec(request).map_err(failed)?;
    connection.outgoing.send(body).map_err(failed)
}

fn decode<T: DeserializeOwned>(body: Option<Vec<u8>>) -> Sent<T> {
    postcard::from_bytes(&body.ok_or_else(|| failed(wire::broken()))?).map_err(failed)
}

fn failed(error: impl std::error::Error + 'static) -> RPCError<Types> {
    RPCError::Unreachable(Unreachable::new(&error))
}
