//! Follows the changes of a cluster from one node after the other.
//!
//! `changes` and `events` poll a `Follower` for one response at a time. While the stream of a node
//! works, each response comes from there. Otherwise a *search* asks the other nodes. A node reports
//! a *gap* (`Missed`) if it no longer has the changes after the client's position. Another node may
//! still have them, so the search goes on until every member has reported the gap.
//!
//! Invariants:
//! - A new node is asked for what follows the last response that arrived, so each change comes once.
//! - A gap is reported only if no reachable member has the changes, or if the node that was
//!   followed has turned out to differ (R49).
//! - The timeout counts from the failure of a stream, not from the start of the wait.

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;

use tokio::time::{Instant, timeout, timeout_at};
use tonic::{Code, Request, Status, Streaming};

use super::Calls;
use super::failure::Failure;
use super::metadata::WATCHER;
use super::nodes::Node;
use super::retries::pause;
use super::supervision::silent;
use super::wire::{self, find_group_request::Find, watch_request::After};
use crate::error::{Error, Result};
use crate::store::cursor::Cursor;
use crate::store::feed::batch::Source;
use crate::store::feed::{ChangesError, Missed};

/// A node is left after this many of its intervals without a response.
const SILENT_INTERVALS: u32 = 3;
/// The least time that a node gets for a response, however short its interval is. After n failed
/// attempts, a node gets n + 1 times as long.
const MIN_SILENCE: Duration = Duration::from_secs(1);
/// An address that may be a load balancer is asked this often for each member before a gap is
/// reported. One that chooses at random then overlooks a member in less than 1 of 2,900 cases.
const ASKS_PER_MEMBER: usize = 8;
/// A wait that ends this much too late shows that the process or the consumer was suspended.
const SUSPENSION: Duration = Duration::from_secs(1);

/// What a subscription receives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Items {
    Changes,
    Events,
}

/// A subscription. It has a connection of its own, so that a slow consumer delays no call.
#[derive(Debug)]
pub(super) struct Follower {
    calls: Calls,
    items: Items,
    /// The stream that has delivered the last response, and its connection.
    open: Option<(Node, Streaming<wire::WatchResponse>)>,
}

impl Follower {
    pub(super) fn new(calls: Calls, items: Items) -> Self {
        Self { calls, items, open: None }
    }

    /// Receives a response from this node, on `stream` or else on a new one. Returns None if the
    /// search must go on, and an error if no other node can help.
    async fn ask(
        &mut self,
        node: Node,
        stream: Option<Streaming<wire::WatchResponse>>,
        search: &mut Search,
    ) -> Result<Option<wire::WatchResponse>, ChangesError> {
        let silence = node.interval * SILENT_INTERVALS;
        let patience = MIN_SILENCE.max(silence).saturating_mul(search.failures + 1);
        let received = {
            let mut receiving = pin!(receive(&node, stream, search.after, &self.calls, self.items));
            loop {
                let before = node.received();
                search.due = Instant::now() + patience;
                match timeout(patience, receiving.as_mut()).await {
                    Ok(received) => break received,
                    // The connection carries nothing else, so this is a large response.
                    Err(_) if node.has_progressed(before) => {}
                    Err(_) => break Err(silent(&node, patience).into()),
                }
            }
        };

        match received {
            Ok((response, stream)) => {
                self.open = Some((node, stream));
                return Ok(Some(response));
            }
            // If the changes are those of one of many groups, the node has already asked every
            // replica of the group, so the gap is final.
            Err(Failure::Missed(gap)) if self.calls.group.is_some() => return Err(gap.into()),
            Err(Failure::Retracted(gap, _)) => return Err(gap.into()),
            Err(Failure::Error(end @ (Error::NoSuchGroup { .. } | Error::PermissionDenied(_)))) => {
                return Err(end.into());
            }
            Err(Failure::Missed(gap)) => {
                search.missed = Some((gap, Instant::now() + silence));
                *search.gaps.entry(node.addr().to_owned()).or_default() += 1;
            }
            Err(failure) => {
                search.fail(failure.into());
                self.calls.nodes.leave(&node);
            }
        }
        Ok(None)
    }

    /// Asks one node after the other. None at the deadline, or if none has the changes.
    async fn resume(
        &mut self,
        search: &mut Search,
        deadline: Instant,
    ) -> Result<Option<wire::WatchResponse>, ChangesError> {
        loop {
            let members = self.calls.nodes.members();
            let failures = search.failures;
            let rank = |addr: &str| search.rank(addr, &members);
            if search.missed.is_some() && members.iter().all(|m| rank(&m.addr).is_none()) {
                return Ok(None);
            }

            let opened = timeout_at(deadline, self.calls.nodes.open(rank)).await;
            // `until` is the time at which the search gives up, if this attempt has failed. After a
            // gap, members that cannot be reached get only a short grace period.
            let until = match opened {
                Ok(Ok(node)) => match self.ask(node, None, search).await? {
                    Some(response) => return Ok(Some(response)),
                    None => deadline,
                },
                Ok(Err(denied @ Error::PermissionDenied(_))) => return Err(denied.into()),
                Ok(Err(error)) => {
                    search.fail(error);
                    search.missed.as_ref().map_or(deadline, |(_, grace)| deadline.min(*grace))
                }
                Err(_) => return Ok(None),
            };

            // A gap is no failure, so the next node is asked without a pause after it.
            if search.failures > failures && !pause(search.failures, until).await {
                return Ok(None);
            }
        }
    }

    /// Returns the next response of any node.
    async fn next_response(&mut self, after: Cursor) -> Result<wire::WatchResponse, ChangesError> {
        let mut search = Search {
            after,
            gaps: BTreeMap::new(),
            missed: None,
            failures: 0,
            last: None,
            due: Instant::now(),
        };
        if let Some((node, stream)) = self.open.take()
            && let Some(response) = self.ask(node, Some(stream), &mut search).await?
        {
            return Ok(response);
        }

        // If the search has ended far too late, this process was suspended, and the nodes have not
        // had their time. Such a search is repeated once.
        for _ in 0..2 {
            let deadline = Instant::now() + self.calls.timeout;
            if let Some(response) = self.resume(&mut search, deadline).await? {
                return Ok(response);
            }
            if deadline.max(search.due).elapsed() < SUSPENSION {
                break;
            }
        }

        // A gap is reported in preference to the last failure.
        Err(match (search.missed, search.last) {
            (Some((missed, _)), _) => missed.into(),
            (None, Some(Error::Unknown { reason })) => self.calls.nodes.unreachable(reason).into(),
            (None, last) => last.unwrap_or(Error::Timeout).into(),
        })
    }
}

impl Source for Follower {
    async fn poll(&mut self, after: Cursor) -> Result<wire::WatchResponse, ChangesError> {
        loop {
            let error = match self.next_response(after).await {
                Err(ChangesError::Failed(error)) => error,
                result => return result,
            };
            // If the lookup of the group was stale, follow the group that has the name now.
            // `Find::Get` creates nothing, because a watcher must not bring a deleted group back.
            let found = self.calls.look_again(error, Find::Get, Instant::now()).await?;
            self.calls = found.with_timeout(self.calls.timeout);
        }
    }
}

/// What the attempts to get one response have found.
struct Search {
    after: Cursor,
    /// How often each address has reported a gap.
    gaps: BTreeMap<String, usize>,
    /// The last gap, and until when to wait for members that are busy, or whose address is unknown.
    missed: Option<(Missed, Instant)>,
    /// How many attempts have failed for another reason than a gap.
    failures: u32,
    /// The error of the last of those attempts.
    last: Option<Error>,
    /// When the last wait for a response was to time out.
    due: Instant,
}

impl Search {
    fn fail(&mut self, error: Error) {
        self.failures += 1;
        self.last = Some(error);
    }

    /// The rank of an address for `Nodes::open`, which tries lower ranks first: the number of gaps
    /// that the address has reported. None if it has reported so many that every node behind it
    /// counts as asked.
    fn rank(&self, addr: &str, members: &[wire::Member]) -> Option<usize> {
        // A member whose address is not known yet may share this one.
        let is_one_node = members.len() <= 1
            || (members.iter().filter(|member| member.addr == addr).count() == 1
                && members.iter().all(|member| !member.addr.is_empty()));
        let limit = if is_one_node { 1 } else { ASKS_PER_MEMBER * members.len() };
        Some(self.gaps.get(addr).copied().unwrap_or(0)).filter(|gaps| *gaps < limit)
    }
}

/// Receives one response, and subscribes first if there is no stream yet.
async fn receive(
    node: &Node,
    stream: Option<Streaming<wire::WatchResponse>>,
    after: Cursor,
    calls: &Calls,
    items: Items,
) -> Result<(wire::WatchResponse, Streaming<wire::WatchResponse>), Failure> {
    let mut stream = match stream {
        Some(stream) => stream,
        None => {
            let after = Some(After::Position(after.to_string()));
            let cluster_id = node.cluster_id.clone();
            let group = calls.group.as_deref().cloned();
            let mut request =
                Request::new(wire::WatchRequest { after, cluster_id, group, date: 0 });
            request.metadata_mut().insert(WATCHER, calls.nodes.id.into());
            let opened = match items {
                Items::Changes => node.service().watch(request).await,
                Items::Events => node.service().watch_events(request).await,
            };
            opened.map_err(|status| refusal(node, items, &status))?.into_inner()
        }
    };

    let response = stream.message().await.map_err(|status| node.failure(&status))?;
    Ok((response.ok_or(Error::ShuttingDown)?, stream))
}

/// Why a node has not opened a stream.
fn refusal(node: &Node, items: Items, status: &Status) -> Failure {
    if items == Items::Events && status.code() == Code::Unimplemented {
        let reason =
            format!("{} does not serve events: let its proxy pass WatchEvents", node.addr());
        return Error::not_ready(reason).into();
    }
    node.failure(status)
}
