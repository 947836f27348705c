//! Sends a request through a third node if the link to its receiver is broken.
//!
//! Leadership moves away from a broken link between two replicas. A detour is for a caller whose
//! node has no replica of the group. The third node is the *relay*.
//!
//! Invariant: a request is relayed once at most, and its outcome never becomes more certain.
//!
//! A *way* is either the direct link, written as 0, or the raft id of a relay. Suppose node 1 of
//! four loses a request to node 4. Its next request goes through node 2, and if that fails, the
//! next through node 3. After that, it tries the direct link again if it hears node 4, and node 2
//! if not.

use std::sync::PoisonError;

use bytes::Bytes;

use super::call::unknown_kind;
use super::{Attempts, Call, Gate, Hub};
use crate::base::lock::lock;
use crate::call::reply::clock::{self, Time};
use crate::consensus::replica::outcomes;
use crate::error::Error;
use crate::storage::log::shared::GroupId;
use crate::transport::wire::Frame;
use crate::transport::{Refusal, TransportError};
use crate::types::RaftId;

/// After a lost request, those to the same node take a detour for this many election timeouts. That
/// node may be heard, and not hear this one.
const DETOUR_TIMEOUTS: u32 = 3;

impl Hub {
    /// As `Hub::call`, but through a relay if `node` is silent, or a request to it has recently
    /// failed. It makes one attempt. After a failure, the next request takes the next way.
    pub(crate) async fn call_any_way(
        &self,
        node: RaftId,
        group: GroupId,
        call: Call,
    ) -> Result<Frame, TransportError> {
        Attempts::new(self).call_any_way(node, group, call).await
    }

    /// The next relay for a request to `to`: among the other nodes that this node hears, the one
    /// with the lowest raft id above `after`.
    fn relay(&self, to: RaftId, after: RaftId) -> Option<RaftId> {
        let (_, own) = self.host.view().cluster()?;
        let heard = self.heard.read().unwrap_or_else(PoisonError::into_inner);
        let nodes = heard.iter().map(|(node, _)| *node);
        nodes.filter(|node| *node > after && ![own, to].contains(node)).min()
    }
}

impl Attempts<'_> {
    /// As [`Hub::call_any_way`].
    pub(crate) async fn call_any_way(
        &mut self,
        node: RaftId,
        group: GroupId,
        call: Call,
    ) -> Result<Frame, TransportError> {
        let hub = self.hub;
        let lasts = hub.host.config.election_timeout() * DETOUR_TIMEOUTS;

        // After a failure, the relays take turns in the order of their raft ids.
        let failed = lock(&hub.calls).failed_ways.get(&node).copied();
        let relay = match failed {
            _ if !hub.hears(node) => {
                failed.and_then(|(way, _)| hub.relay(node, way)).or_else(|| hub.relay(node, 0))
            }
            Some((way, at)) if at.elapsed() < lasts => hub.relay(node, way),
            Some(_) | None => None,
        };

        let response = match relay {
            Some(relay) => self.call(relay, group, Call::Relay(node, call.encode())).await,
            None => self.call(node, group, call).await,
        };
        if let Err(error) = &response
            && (relay.is_some() || matches!(error, TransportError::Lost { .. }))
        {
            lock(&hub.calls).failed_ways.insert(node, (relay.unwrap_or(0), Time::now()));
        }
        response
    }
}

/// Answers a [`Call::Relay`].
pub(super) async fn pass_on(
    hub: &Hub,
    to: RaftId,
    group: GroupId,
    body: Bytes,
) -> Result<Frame, Refusal> {
    let call = Call::decode(body)?;
    if matches!(call, Call::Relay(..) | Call::Snapshot(..) | Call::AskHeld { .. } | Call::Cancel(_))
    {
        return Err(unknown_kind());
    }

    // The limit only frees this task if the response is lost, so it outlasts the caller.
    let margin = hub.host.config.request_timeout * 2;
    let limit = match &call {
        Call::Request(_, Some(Gate { patience: Some(patience), .. })) => {
            patience.saturating_mul(2).max(margin)
        }
        _ if call.can_be_cancelled(group) => super::LONGEST_QUERY.max(margin),
        _ => margin,
    };

    let reason = match clock::timeout(limit, hub.call(to, group, call)).await {
        Some(Ok(frame)) => return Ok(frame),
        Some(Err(TransportError::Refused(refusal))) => return Err(refusal),
        Some(Err(TransportError::Unreachable { reason, .. })) => return Err(Refusal::Busy(reason)),
        Some(Err(lost @ TransportError::Lost { .. })) => lost.to_string(),
        None => format!("no answer within {limit:?}"),
    };
    Ok(Frame::Response(outcomes::refused(&Error::unknown(reason), None)))
}
