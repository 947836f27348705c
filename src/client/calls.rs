//! The commands and queries of a client, from their bytes to the request of each attempt.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use tokio::time::{Instant, timeout};

use super::Calls;
use super::batcher::Request;
use super::changes::Follower;
use super::failure::Failure;
use super::key::Key;
use super::nodes::{Node, Nodes};
use super::retries::{self, Attempt, Effect};
use super::wire::{self, find_group_request::Find};
use crate::base::system::wall_clock;
use crate::config::{LONGEST_TIMEOUT, Tls};
use crate::error::{Error, Result};
use crate::mailbox::{Answer, Consistency};
use crate::state::typed::remote::Encoded;
use crate::store::cursor::Cursor;
use crate::store::feed::batch;
use crate::transport::grpc::outside::{self, Dialer};
use crate::types::{Index, NodeId};

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);
/// A command waits for at most this long for the index that another one has asked for.
const MAX_TURN: Duration = Duration::from_secs(1);

impl Calls {
    pub(super) fn new(addrs: Vec<String>, tls: Option<Tls>) -> Result<Self> {
        let invalid = |reason| Error::Config { field: "addrs", reason };
        if addrs.is_empty() {
            return Err(invalid("a client needs the address of at least one node".to_owned()));
        }
        let seeds: Result<_, _> = addrs.iter().map(|addr| outside::normalize(addr)).collect();
        let nodes = Arc::new(Nodes::new(seeds.map_err(invalid)?, Dialer::new(tls)?));
        Ok(Self {
            nodes,
            timeout: DEFAULT_TIMEOUT,
            group: None,
            lookup: None,
            index: Arc::default(),
        })
    }

    pub(super) fn with_timeout(&self, timeout: Duration) -> Self {
        Self { timeout: timeout.min(LONGEST_TIMEOUT), ..self.clone() }
    }

    pub(super) fn group(&self) -> Option<wire::Group> {
        self.group.as_deref().cloned()
    }

    pub(super) fn group_id(&self) -> Option<u64> {
        self.group.as_ref().map(|group| group.id)
    }

    /// The same calls, with what is left of the timeout if it started at `began`.
    pub(super) fn rest(&self, began: Instant) -> Self {
        self.with_timeout(self.timeout.saturating_sub(began.elapsed()))
    }

    pub(super) fn group_request(&self, attempt: &Attempt) -> wire::GroupRequest {
        let cluster_id = attempt.node.cluster_id.clone();
        let timeout_ms = attempt.timeout_ms;
        wire::GroupRequest { group: self.group(), cluster_id, timeout_ms, stale: false }
    }

    pub(super) fn records(&self, after: Cursor) -> batch::Records {
        batch::follow(Follower::new(self.current().into_owned()), after)
    }

    pub(super) async fn propose(&self, key: &Key<'_>, command: &Encoded) -> Result<Answer> {
        let began = Instant::now();
        let mut calls = self.current();
        loop {
            let proposed = async {
                if calls.needs_index() {
                    // Boxed, so that it does not enlarge the future of every command.
                    let rest = Box::pin(calls.fetch_index()).await?;
                    return Box::pin(rest.send_command(key, command)).await;
                }
                calls.send_command(key, command).await
            };
            let error = match proposed.await {
                Ok(answer) => return Ok(answer),
                Err(error) => error,
            };
            calls = Cow::Owned(Box::pin(calls.look_again(error, Find::Open, began)).await?);
        }
    }

    /// Whether a command must ask for its `since` first.
    pub(super) fn needs_index(&self) -> bool {
        match self.group {
            Some(_) => self.index.is_recent() != Some(true),
            // A new client gets an index as it connects.
            None => self.nodes.index.is_recent() == Some(false),
        }
    }

    /// Asks for a current index. Returns the calls with the rest of their timeout.
    pub(super) async fn fetch_index(&self) -> Result<Self> {
        let began = Instant::now();
        // Concurrent commands share one request, unless that takes long.
        let _turn = timeout(MAX_TURN.min(self.timeout / 3), self.index.turn.lock()).await;
        let send = |attempt: Attempt| async move {
            // Every applied index is committed, so this needs no quorum.
            let request = wire::GroupRequest { stale: true, ..self.group_request(&attempt) };
            let node = attempt.node;
            node.service().read_index(request).await.map_err(|status| node.failure(&status))
        };

        if !self.needs_index() {
            return Ok(self.rest(began));
        }
        if self.group.is_none() {
            // The description that lists the members also has an index.
            self.rest(began).members().await?;
        } else {
            let response = self.rest(began).call(Effect::Reads, send).await?;
            self.index.renew(response.into_inner().index, wall_clock());
        }
        Ok(self.rest(began))
    }

    pub(super) fn command_request(
        &self,
        attempt: &Attempt,
        key: &Key<'_>,
        command: &Encoded,
    ) -> wire::ProposeRequest {
        // A node that takes no batches does not know packed lists either.
        let reads_packed = attempt.node.commands.is_supported();
        wire::ProposeRequest {
            command: if reads_packed { command.bytes.clone() } else { command.unpacked() },
            key: Bytes::copy_from_slice(&key.bytes),
            since: key.since(attempt.since, self.timeout, self.nodes.takes_short_keys()),
            required_version: command.program,
            cluster_id: String::new(),
            timeout_ms: attempt.timeout_ms,
            group: self.group(),
        }
    }

    pub(super) async fn attempt_command(
        &self,
        attempt: Attempt,
        key: &Key<'_>,
        command: &Encoded,
    ) -> Result<Answer, Failure> {
        let request = self.command_request(&attempt, key, command);
        let node = attempt.node;
        check_size(&node, &request)?;
        let sent = node.commands.call(Request::Command(request)).await;
        sent.map_err(|status| node.failure(&status))
    }

    async fn send_command(&self, key: &Key<'_>, command: &Encoded) -> Result<Answer> {
        let send = |attempt: Attempt| self.attempt_command(attempt, key, command);
        let result = retries::call(self, Effect::Writes, command.bytes.len(), None, send).await;
        self.note_outcome(&result);
        Ok(result?)
    }

    /// Notes what the outcome of a command shows about its group.
    pub(super) fn note_outcome(&self, result: &Result<Answer, Failure>) {
        if let Ok(answer) = result {
            self.learn(answer.index);
        } else if let Err(Failure::Applied(_, index)) = result {
            self.confirm();
            self.saw(*index);
        }
    }

    pub(super) async fn query(&self, query: Bytes, consistency: Consistency) -> Result<Answer> {
        let began = Instant::now();
        let mut calls = self.current();
        loop {
            let error = match calls.send_query(&query, consistency).await {
                Ok(answer) => return Ok(answer),
                Err(error) => error,
            };
            calls = Cow::Owned(Box::pin(calls.look_again(error, Find::Open, began)).await?);
        }
    }

    async fn send_query(&self, query: &Bytes, consistency: Consistency) -> Result<Answer> {
        let at_least = match consistency {
            Consistency::Linearizable => None,
            Consistency::AtLeast(index) => Some(index),
            Consistency::Stale => Some(0),
        };
        let send = |Attempt { node, timeout_ms, .. }| async move {
            let request = wire::QueryRequest {
                query: query.clone(),
                at_least,
                cluster_id: String::new(),
                timeout_ms,
                group: self.group(),
            };
            check_size(&node, &request)?;
            let sent = node.queries.call(Request::Query(request)).await;
            sent.map_err(|status| node.failure(&status))
        };

        let answer = self.call(Effect::Reads, send).await?;
        match consistency {
            Consistency::Linearizable => self.learn(answer.index),
            Consistency::AtLeast(_) | Consistency::Stale => self.saw(answer.index),
        }
        Ok(answer)
    }

    pub(super) async fn members(&self) -> Result<Vec<(NodeId, String)>> {
        let nodes = &self.nodes;
        let send = |attempt: Attempt| async move { Ok(nodes.refresh(&attempt.node).await?) };
        self.call(Effect::Reads, send).await?;
        let known = nodes.members().into_iter().filter(|member| !member.addr.is_empty());
        Ok(known.map(|member| (member.id, member.addr)).collect())
    }

    /// Runs `send` with retries, for a request without a command.
    pub(super) async fn call<T, F: Future<Output = Result<T, Failure>>>(
        &self,
        effect: Effect,
        send: impl Fn(Attempt) -> F,
    ) -> Result<T> {
        let result = retries::call(self, effect, 0, None, send).await;
        if let Err(Failure::Applied(_, index)) = &result {
            self.saw(*index);
        }
        Ok(result?)
    }

    /// Notes an index that a quorum of the group has just confirmed.
    fn learn(&self, index: Index) {
        if self.group.is_some() {
            self.confirm();
            self.index.renew(index, wall_clock());
        } else {
            self.saw(index);
        }
    }

    /// Notes the index of a reply or an answer, which `Client::last_index` reports.
    fn saw(&self, index: Index) {
        self.index.raise(index);
        self.saw_committed(index);
    }

    /// An index that is committed. Those that the nodes describe are the catalogue's, if they run
    /// many groups, and say nothing about any other group.
    pub(super) fn committed(&self) -> Index {
        match self.group {
            Some(_) => self.index.last(),
            None => self.nodes.index.last(),
        }
    }

    /// Raises the index that [`Calls::committed`] returns.
    pub(super) fn saw_committed(&self, index: Index) {
        match self.group {
            Some(_) => self.index.raise(index),
            None => self.nodes.index.raise(index),
        }
    }
}

/// Refuses a request that is larger than the `max_message_size` of this node.
pub(super) fn check_size(node: &Node, request: &impl Message) -> Result<()> {
    let size = request.encoded_len() as u64;
    let limit = node.max_message_size;
    if size > limit {
        return Err(Error::Invalid(format!(
            "a request of {size} bytes is over the limit of {limit} bytes at {}; split it, or \
             raise ServeOptions::max_message_size on every node",
            node.addr()
        )));
    }
    Ok(())
}
