//! The commands and queries of a client, from their bytes to the request of each attempt.
//!
//! `Client` and the handles of groups call `propose` and `query`. Both build a request for each
//! *attempt*, which is one try on one node, and leave the retries to `retries::call`.
//!
//! Each command carries `since`, a committed index from before its first attempt. The replicas
//! refuse the command if they may have forgotten a key from after that index (R39). So this file
//! also keeps the client's index up to date: each response raises it, and a command first asks for
//! a new one if it is old.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use tokio::time::{Instant, timeout};

use super::Calls;
use super::batcher::{Answered, Request};
use super::changes::{Follower, Items};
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
/// While one command asks a node for an index, the others wait for its result. After this time,
/// they ask for themselves.
const MAX_INDEX_WAIT: Duration = Duration::from_secs(1);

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

    /// The same calls, with the part of the timeout that is left of a call that started at `began`.
    pub(super) fn rest(&self, began: Instant) -> Self {
        self.with_timeout(self.timeout.saturating_sub(began.elapsed()))
    }

    pub(super) fn group_request(&self, attempt: &Attempt) -> wire::GroupRequest {
        let cluster_id = attempt.node.cluster_id.clone();
        let timeout_ms = attempt.timeout_ms;
        wire::GroupRequest { group: self.group(), cluster_id, timeout_ms, stale: false }
    }

    /// Streams the changes after this position, from one node after the other.
    pub(super) fn records(&self, after: Cursor) -> batch::Records {
        batch::follow(self.follower(Items::Changes), after)
    }

    pub(super) fn follower(&self, items: Items) -> Follower {
        Follower::new(self.current().into_owned(), items)
    }

    /// Proposes a command with retries. If its group is gone, `look_again` either returns the group
    /// that has the name now, to which the command goes next, or ends the call with the error.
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

    /// Whether a command must first ask a node for a recent index, which becomes its `since`.
    pub(super) fn needs_index(&self) -> bool {
        match self.group {
            // `is_recent` is None if no index is known yet. For a group, the command must then ask.
            Some(_) => self.index.is_recent() != Some(true),
            // Without a group it need not ask then, because a new client gets an index as it
            // connects.
            None => self.nodes.index.is_recent() == Some(false),
        }
    }

    /// Asks for a current index. Returns the calls with the rest of their timeout.
    pub(super) async fn fetch_index(&self) -> Result<Self> {
        let began = Instant::now();
        // Concurrent commands share one request, unless that takes long.
        let _renewing =
            timeout(MAX_INDEX_WAIT.min(self.timeout / 3), self.index.renewing.lock()).await;
        let send = |attempt: Attempt| async move {
            // Every applied index is committed, so this needs no quorum.
            let request = wire::GroupRequest { stale: true, ..self.group_request(&attempt) };
            let node = attempt.node;
            node.service().read_index(request).await.map_err(|status| node.failure(&status))
        };

        // The command that held the lock before this one may have renewed the index.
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

    /// Builds the request for one attempt. The id of the cluster stays empty: the batcher adds it.
    pub(super) fn command_request(
        &self,
        attempt: &Attempt,
        key: &Key<'_>,
        command: &Encoded,
    ) -> wire::ProposeRequest {
        wire::ProposeRequest {
            command: command.bytes.clone(),
            key: Bytes::copy_from_slice(&key.bytes),
            since: key.since(attempt.since, self.timeout),
            required_version: command.program,
            cluster_id: String::new(),
            timeout_ms: attempt.timeout_ms,
            group: self.group(),
        }
    }

    /// Makes one attempt of a command, without retries.
    pub(super) async fn attempt_command(
        &self,
        attempt: Attempt,
        key: &Key<'_>,
        command: &Encoded,
    ) -> Result<Answered, Failure> {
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
        let Answered { data, index, .. } = result?;
        Ok(Answer::new(data, index))
    }

    /// Records the index in the outcome of a command. An outcome from the log, even an error, also
    /// shows that the group exists, so `confirm` ties the handle to that group.
    pub(super) fn note_outcome(&self, result: &Result<Answered, Failure>) {
        if let Ok(answer) = result {
            self.learn(answer.index);
            self.index.note_date(answer.date);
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
        // On the wire, no index asks for a linearizable query, and the index 0 for a stale one.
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
        self.index.note_date(answer.date);
        Ok(Answer::new(answer.data, answer.index))
    }

    /// The position after the entry with this index, which a recent response has returned (R81).
    pub(super) fn cursor(&self, index: Index) -> Cursor {
        let calls = self.current();
        Cursor::in_group(calls.group_id().unwrap_or(0), index, calls.index.date())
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

    /// Records an index that a quorum of the group has just confirmed. For one of many groups, the
    /// index then counts as recent, and the handle is tied to that group. Without groups, only the
    /// descriptions of the cluster make the index recent.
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

    /// The highest index that is known to be committed in the log that gets the commands.
    /// `Nodes::index` cannot serve for a group: if the nodes run many groups, they report the index
    /// of their catalogue.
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
