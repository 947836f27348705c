//! Follows the changes of a cluster from one node after the other.
//!
//! Invariants:
//! - A new node is asked for what follows the last response that arrived, so each change comes once.
//! - A gap is reported only if no reachable member has the changes, or if the node that was
//!   followed has turned out to differ (R49).

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, timeout, timeout_at};
use tonic::Streaming;

use super::failure::Failure;
use super::nodes::{Node, Nodes};
use super::retries::{pause, silent};
use super::wire::{self, watch_request::After};
use crate::error::{Error, Result};
use crate::store::cursor::Cursor;
use crate::store::feed::ChangesError;
use crate::store::feed::batch::Source;

/// A node is left after this many of its intervals without a response.
const SILENT_INTERVALS: u32 = 3;
/// The same, as a lower limit in time. Both grow with each failed attempt.
const MIN_SILENCE: Duration = Duration::from_secs(1);

/// A subscription. It has a connection of its own, so that a slow consumer delays no call.
#[derive(Debug)]
pub(super) struct Follower {
    nodes: Arc<Nodes>,
    timeout: Duration,
    group: Option<wire::Group>,
    open: Option<(Node, Streaming<wire::WatchResponse>)>,
}

impl Follower {
    pub(super) fn new(nodes: Arc<Nodes>, timeout: Duration, group: Option<wire::Group>) -> Self {
        Self { nodes, timeout, group, open: None }
    }
}

impl Source for Follower {
    /// Returns the next response of any node.
    async fn poll(&mut self, after: Cursor) -> Result<wire::WatchResponse, ChangesError> {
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
            let received =
                timeout(patience, receive(&node, stream, after, self.group.as_ref())).await;
            match received.unwrap_or_else(|_| Err(silent(&node, patience).into())) {
                Ok((response, stream)) => {
                    self.open = Some((node, stream));
                    return Ok(response);
                }
                // For one of many groups, that node has asked every replica.
                Err(Failure::Missed(gap)) if self.group.is_some() => return Err(gap.into()),
                Err(Failure::Retracted(gap, _)) => return Err(gap.into()),
                Err(Failure::Error(gone @ Error::NoSuchGroup { .. })) => return Err(gone.into()),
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
    group: Option<&wire::Group>,
) -> Result<(wire::WatchResponse, Streaming<wire::WatchResponse>), Failure> {
    let mut stream = match stream {
        Some(stream) => stream,
        None => {
            let after = Some(After::Position(after.to_string()));
            let (cluster_id, group) = (node.cluster_id.clone(), group.cloned());
            let request = wire::WatchRequest { after, cluster_id, group };
            node.service().watch(request).await.map_err(|s| node.failure(&s))?.into_inner()
        }
    };
    let response = stream.message().await.map_err(|status| node.failure(&status))?;
    Ok((response.ok_or(Error::ShuttingDown)?, stream))
}
