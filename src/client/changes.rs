//! Follows the changes of a cluster from one node after the other.
//!
//! Invariants:
//! - A new node is asked for what follows the last response that arrived, so each change comes once.
//! - A gap is reported only if no reachable member has the changes.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, timeout, timeout_at};
use tonic::Streaming;

use super::failure::Failure;
use super::nodes::{Node, Nodes};
use super::retries::{pause, silent};
use super::wire::{self, change, watch_request::After};
use crate::error::{Error, Result};
use crate::store::Context;
use crate::store::cursor::Cursor;
use crate::store::feed::{Change, Missed, Record};

/// A node is left after this many of its intervals without a response.
const SILENT_INTERVALS: u32 = 3;
/// The same, as a lower limit in time. Both grow with each failed attempt.
const MIN_SILENCE: Duration = Duration::from_secs(1);

/// Why the stream of [`Client::changes`](crate::Client::changes) ends.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ChangesError {
    /// No reachable member has all changes after the position. Query the state, and continue from
    /// the index of that answer.
    #[error(transparent)]
    Missed(#[from] Missed),
    /// No member has served the stream for the client's timeout, or this program cannot decode a
    /// change. Nothing is lost yet: continue from the position of the last change.
    #[error(transparent)]
    Failed(#[from] Error),
}

/// A subscription. It has a connection of its own, so that a slow consumer delays no call.
#[derive(Debug)]
pub(super) struct Follower {
    nodes: Arc<Nodes>,
    timeout: Duration,
    /// The position after the last change in `received`.
    position: Cursor,
    received: VecDeque<wire::Change>,
    open: Option<(Node, Streaming<wire::WatchResponse>)>,
}

impl Follower {
    pub(super) fn new(nodes: Arc<Nodes>, timeout: Duration, position: Cursor) -> Self {
        Self { nodes, timeout, position, received: VecDeque::new(), open: None }
    }

    pub(super) async fn next(&mut self) -> Result<Record, ChangesError> {
        loop {
            if let Some(change) = self.received.pop_front() {
                return Ok(record(change)?);
            }
            let response = self.response().await?;
            self.position = response.position.parse()?;
            self.received = response.changes.into();
        }
    }

    /// Returns the next response of any node.
    async fn response(&mut self) -> Result<wire::WatchResponse, ChangesError> {
        let deadline = Instant::now() + self.timeout;
        let (mut lacking, mut missed, mut attempts) = (Vec::new(), None, 0);
        let (mut last, mut grace) = (None, deadline);
        loop {
            attempts += 1;
            let (node, stream) = match self.open.take() {
                Some((node, stream)) => (node, Some(stream)),
                None => match timeout_at(deadline, self.nodes.open(&lacking)).await {
                    Ok(Ok(node)) => (node, None),
                    Ok(Err(error)) => {
                        last = Some(error);
                        // A member that was not asked yet may be busy, or its address unknown.
                        let members = self.nodes.members();
                        let has_hope =
                            missed.is_none() || members.iter().any(|m| !lacking.contains(&m.addr));
                        if has_hope && pause(attempts, grace).await {
                            continue;
                        }
                        break;
                    }
                    Err(_) => break,
                },
            };
            let patience =
                MIN_SILENCE.max(node.interval * SILENT_INTERVALS).saturating_mul(attempts);
            let received = timeout(patience, receive(&node, stream, self.position)).await;
            match received.unwrap_or_else(|_| Err(silent(&node, patience).into())) {
                Ok((response, stream)) => {
                    self.open = Some((node, stream));
                    return Ok(response);
                }
                Err(Failure::Missed(gap)) => {
                    missed = Some(gap);
                    grace = deadline.min(Instant::now() + node.interval * SILENT_INTERVALS);
                    lacking.push(node.addr().to_owned());
                    continue;
                }
                Err(failure) => last = Some(failure.into()),
            }
            self.nodes.leave(&node);
            if !pause(attempts, deadline).await {
                break;
            }
        }
        Err(match (missed, last) {
            (Some(missed), _) => missed.into(),
            (None, Some(Error::Unknown { reason })) => self.nodes.unreachable(reason).into(),
            (None, last) => last.unwrap_or(Error::Timeout).into(),
        })
    }
}

/// Receives one response, and subscribes first if there is no stream yet.
async fn receive(
    node: &Node,
    stream: Option<Streaming<wire::WatchResponse>>,
    after: Cursor,
) -> Result<(wire::WatchResponse, Streaming<wire::WatchResponse>), Failure> {
    let mut stream = match stream {
        Some(stream) => stream,
        None => {
            let after = Some(After::Position(after.to_string()));
            let cluster_id = node.cluster_id.clone();
            let request = wire::WatchRequest { after, cluster_id, group: None };
            node.service().watch(request).await.map_err(|s| node.failure(&s))?.into_inner()
        }
    };
    let response = stream.message().await.map_err(|status| node.failure(&status))?;
    Ok((response.ok_or(Error::ShuttingDown)?, stream))
}

fn record(sent: wire::Change) -> Result<Record> {
    let answer = match sent.result {
        Some(change::Result::Reply(reply)) => Ok(reply.into()),
        Some(change::Result::Rejected(reason)) => Err(reason),
        None => return Err(Error::Invalid("the node sent a change without a result".to_owned())),
    };
    let is_wake = sent.command.is_none();
    let (command, key) = (sent.command.unwrap_or_default().into(), sent.key.map(Into::into));
    let context = Context::of(sent.token.parse()?, sent.time_ms);
    let change = Change { command, answer, context, key };
    Ok(Record { change, is_wake, position: sent.position.parse()? })
}
