//! What a client knows about its cluster, and the choice of a node.
//!
//! A `Node` is one connection to a member. `Nodes` is the state that all clones of a client share.
//! Calls use its *current* connection. When a call *leaves* a node after a failure, the next call
//! opens a connection to another one.
//!
//! A new connection begins with the request `Describe`, whose response, the *description*, names
//! the cluster, its members, its leader and the limits of the node. The *seeds* are the addresses
//! that the program has configured. An address is *proven* once a member has answered there.
//!
//! Invariants:
//! - The first node that answers determines the cluster, unless the program has named it. No
//!   request goes to a node of another cluster.
//! - The node that failed longest ago is tried first, so every node is tried at some time.
//! - Addresses that have never answered hardly delay one that has. Behind a load balancer, those of
//!   all members may be unreachable.
//! - The configured addresses are never forgotten, and are resolved again for each connection.

mod leader;
mod probe;

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};
use tonic::{Code, Status};

use super::batcher::{Batcher, Method, Pause};
use super::failure::Failure;
use super::indices::{Indices, KnownIndex};
use super::metadata::{Channel, Metadata};
use super::permits::Permits;
use super::wire::{self, cluster_client::ClusterClient};
use crate::base::lock::lock;
use crate::base::system;
use crate::base::tasks::join_all;
use crate::error::{Error, Result};
use crate::transport::grpc::outside::{self, Dialer, Link};
use crate::types::Index;
pub(super) use probe::Probe;
use probe::Probes;

/// How long a node may take to describe the cluster.
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(2);
/// The next address is tried in parallel after this time, so that a silent node costs little.
const NEXT_NODE_DELAY: Duration = Duration::from_millis(250);
/// How long the addresses that have never answered, all together, delay one that has.
const UNPROVEN_DELAY: Duration = Duration::from_millis(50);
/// How long to wait for DNS if members are known anyway, and if none is.
const RESOLVE_TIMEOUTS: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(15)];
/// The range in which a node may set the interval between two refreshes of the members.
const INTERVALS: [Duration; 2] = [Duration::from_millis(10), Duration::from_secs(10)];
/// A busy node may ask for fewer refreshes. A client skips at most this many in a row.
const MAX_SPARED: u32 = 4;
/// The most addresses that are remembered as failed, and as proven. Older ones count as untried.
const MAX_REMEMBERED: usize = 256;
/// Fewer bytes do not show that a response is arriving, because a proxy answers pings by itself.
const MIN_PROGRESS: u64 = 1 << 10;

/// A connection to a member of the cluster.
#[derive(Debug)]
pub(super) struct Node {
    link: Link,
    metadata: Metadata,
    pub(super) commands: Arc<Batcher>,
    pub(super) chains: Arc<Batcher>,
    pub(super) queries: Arc<Batcher>,
    pub(super) cluster_id: String,
    pub(super) max_message_size: u64,
    /// The node's limit on the bytes of all requests in progress. 0 if the node does not report it.
    pub(super) max_request_bytes: u64,
    /// The node's election timeout, within `INTERVALS`. The client refreshes the members this
    /// often.
    pub(super) interval: Duration,
    probes: Probes,
    /// The last result of [`Nodes::is_reachable`], and its time.
    reached: tokio::sync::Mutex<Option<(bool, Instant)>>,
}

impl Node {
    pub(super) fn addr(&self) -> &str {
        &self.link.addr
    }

    pub(super) fn service(&self) -> ClusterClient<Channel> {
        service(&self.link, &self.metadata)
    }

    /// How many bytes the connection has received.
    pub(super) fn received(&self) -> u64 {
        self.link.received()
    }

    /// Whether responses have been arriving since [`Node::received`] returned `before`.
    pub(super) fn has_progressed(&self, before: u64) -> bool {
        self.received() >= before + MIN_PROGRESS
    }

    /// Converts the status of a failed request. The node reports an error of its Store as `Unknown`
    /// with the code `Internal`. That becomes `Fatal` here, so that the retries can tell it from a
    /// lost response.
    pub(super) fn failure(&self, status: &Status) -> Failure {
        match Failure::of(status) {
            Some(Failure::Error(Error::Unknown { reason })) if status.code() == Code::Internal => {
                // Otherwise the text of `Fatal` would appear twice.
                Error::fatal(reason.trim_start_matches(&Error::fatal("").to_string())).into()
            }
            _ => failure(&self.link, status),
        }
    }
}

fn service(link: &Link, metadata: &Metadata) -> ClusterClient<Channel> {
    ClusterClient::with_interceptor(link.channel.clone(), metadata.clone())
        .max_decoding_message_size(usize::MAX)
}

/// The failure that the service has sent in the status, or else the failure of the connection.
fn failure(link: &Link, status: &Status) -> Failure {
    Failure::of(status).unwrap_or_else(|| link.failure(status).into())
}

/// Why `Describe` has failed. tonic takes the error page of a proxy for a malformed message.
fn undescribed(link: &Link, status: &Status) -> Error {
    let is_malformed =
        status.code() == Code::Internal && std::error::Error::source(status).is_none();
    match failure(link, status).into() {
        Error::Unknown { reason } if is_malformed => Error::unknown(format!(
            "the response is not gRPC; if a proxy listens there, check that it routes this host \
             name to a running node ({reason})"
        )),
        error => error,
    }
}

/// Moves an address to the end of a list.
fn remember(addrs: &mut Vec<String>, addr: &str) {
    addrs.retain(|other| other != addr);
    addrs.push(addr.to_owned());
    if addrs.len() > MAX_REMEMBERED {
        addrs.remove(0);
    }
}

/// The state that the clones of a client share.
#[derive(Debug)]
pub(super) struct Nodes {
    seeds: Vec<String>,
    dialer: Dialer,
    pub(super) metadata: Metadata,
    /// A random id, by which a node recognises all watchers of this client.
    pub(super) id: u64,
    pub(super) permits: Permits,
    /// The highest index that any node has returned. Each description renews it.
    pub(super) index: KnownIndex,
    /// The known index of each group, if the nodes run many.
    pub(super) indices: Indices,
    /// The longest chain that `propose_many` has earned since a chain last broke.
    pub(super) window: AtomicUsize,
    /// Until when commands, and queries, are sent without batches, because a batch was refused.
    command_pause: Pause,
    query_pause: Pause,
    known: Mutex<Known>,
    /// Held while connecting, so that concurrent calls share one connection.
    connecting: tokio::sync::Mutex<()>,
}

#[derive(Debug, Default)]
struct Known {
    cluster_id: Option<String>,
    members: Vec<wire::Member>,
    /// The applied index of the node that has listed `members`.
    members_index: Index,
    /// The longest chain, by the last description; 0 before the first one.
    max_chain: usize,
    /// The addresses that have failed, the most recent one last.
    failed: Vec<String>,
    /// The addresses at which a member has ever answered.
    proven: Vec<String>,
    current: Option<Arc<Node>>,
    /// How many refreshes are still to be skipped, as the last description has asked.
    spared: u32,
    leader: leader::Leader,
    /// The task that runs `follow`.
    refresher: Option<JoinHandle<()>>,
}

impl Drop for Known {
    fn drop(&mut self) {
        self.refresher.iter().for_each(JoinHandle::abort);
    }
}

impl Nodes {
    pub(super) fn new(seeds: Vec<String>, dialer: Dialer) -> Self {
        Self {
            seeds,
            dialer,
            metadata: Metadata::default(),
            id: RandomState::new().hash_one(()),
            permits: Permits::new(),
            index: KnownIndex::default(),
            indices: Indices::default(),
            window: AtomicUsize::new(0),
            command_pause: Pause::default(),
            query_pause: Pause::default(),
            known: Mutex::default(),
            connecting: tokio::sync::Mutex::default(),
        }
    }

    /// The same addresses without any state, for this cluster only.
    pub(super) fn for_cluster(&self, id: String) -> Self {
        let mut nodes = Self::new(self.seeds.clone(), self.dialer.clone());
        nodes.metadata = self.metadata.copy();
        lock(&nodes.known).cluster_id = Some(id);
        nodes
    }

    pub(super) fn max_chain(&self) -> usize {
        lock(&self.known).max_chain
    }

    pub(super) fn members(&self) -> Vec<wire::Member> {
        lock(&self.known).members.clone()
    }

    /// Returns the shared connection. Connects to a node first if no usable connection is open.
    ///
    /// # Errors
    /// As [`Nodes::open`].
    pub(super) async fn current(self: &Arc<Self>) -> Result<Arc<Node>> {
        let usable = || lock(&self.known).current.clone().filter(|node| node.link.is_usable());
        if let Some(node) = usable() {
            return Ok(node);
        }
        let _connecting = self.connecting.lock().await;
        if let Some(node) = usable() {
            return Ok(node);
        }
        // All addresses have the same rank, so the order of `candidates` decides.
        let node = Arc::new(Box::pin(self.open(|_| Some(0))).await?);
        lock(&self.known).current = Some(node.clone());
        Ok(node)
    }

    /// Records a failure of this node, so that its address is tried last. If it is the current
    /// connection or that to the leader, later calls no longer use it. Calls in flight keep it.
    pub(super) fn leave(&self, node: &Node) {
        let mut known = lock(&self.known);
        remember(&mut known.failed, node.addr());
        known.leader.leave(node);
        known.current.take_if(|current| std::ptr::eq(&**current, node));
    }

    /// Opens a new connection to any member. Addresses of a lower `rank` come first, and those
    /// without a rank are skipped.
    ///
    /// The attempts overlap, and the first that succeeds wins. The next one begins when an attempt
    /// fails, or after `NEXT_NODE_DELAY`. Unproven addresses before a proven one share the much
    /// shorter `UNPROVEN_DELAY`: with five of them, each gets 10 ms.
    ///
    /// # Errors
    /// `WrongCluster` if an address belongs to another cluster, otherwise `Unreachable`, with the
    /// failure at each address.
    pub(super) async fn open(
        self: &Arc<Self>,
        rank: impl Fn(&str) -> Option<usize>,
    ) -> Result<Node> {
        let mut candidates = self.candidates().await;
        candidates.retain(|addr| rank(addr).is_some());
        candidates.sort_by_key(|addr| rank(addr));

        // `unproven` counts the unproven addresses that have not failed yet.
        let proven = lock(&self.known).proven.clone();
        let mut unproven = candidates.iter().filter(|addr| !proven.contains(addr)).count();
        let short_delay = UNPROVEN_DELAY / unproven.max(1) as u32;

        let mut candidates = candidates.into_iter();
        let mut attempts = FuturesUnordered::new();
        let mut reasons = BTreeMap::new();
        let mut is_foreign = false;
        let mut retry_delay = UNPROVEN_DELAY / 4;
        let mut denied = None;
        loop {
            // Begin the next attempt, and wait a moment for any attempt to end.
            let next = candidates.next();
            let is_in_the_way = next.as_ref().is_some_and(|addr| !proven.contains(addr))
                && candidates.as_slice().iter().any(|addr| proven.contains(addr));
            let delay = if is_in_the_way { short_delay } else { NEXT_NODE_DELAY };
            if let Some(addr) = next {
                attempts.push(self.clone().attempt(addr, None));
            }
            let (addr, error) = match timeout(delay, attempts.next()).await {
                Ok(Some((addr, Ok(node)))) => {
                    lock(&self.known).failed.retain(|failed| *failed != addr);
                    self.keep_current(node.interval);
                    // The other attempts run to their end in the background. Otherwise a distant
                    // member would lose each race, and never become proven.
                    tokio::spawn(attempts.count());
                    return Ok(node);
                }
                // The address may belong to another cluster by now, so the others are still asked.
                Ok(Some((addr, Err(error @ Error::PermissionDenied(_))))) => {
                    unproven -= usize::from(!proven.contains(&addr));
                    denied = Some(error);
                    continue;
                }
                Ok(Some((addr, Err(error)))) => (addr, error),
                // Every attempt has failed.
                Ok(None) => break,
                // No attempt has ended within the delay, so the next one begins beside them.
                Err(_) => continue,
            };

            if !proven.contains(&addr) {
                unproven -= 1;
            } else if unproven > 0 {
                // The proven address may be a load balancer, which chooses another node for a new
                // connection. Retrying it is faster than waiting for unproven addresses to time
                // out.
                attempts.push(self.clone().attempt(addr.clone(), Some(retry_delay)));
                retry_delay = NEXT_NODE_DELAY.min(retry_delay * 2);
            }

            is_foreign |= matches!(error, Error::WrongCluster(_));
            let reason = match error {
                Error::Unreachable { reason, .. }
                | Error::Unknown { reason }
                | Error::WrongCluster(reason) => format!("{addr}: {reason}"),
                other => format!("{addr}: {other}"),
            };
            reasons.insert(addr, reason);
        }

        if let Some(error) = denied {
            return Err(error);
        }
        let reason = reasons.into_values().collect::<Vec<_>>().join("; ");
        Err(if is_foreign { Error::WrongCluster(reason) } else { self.unreachable(reason) })
    }

    /// Connects to one address after `delay`, and records whether a member has answered there.
    async fn attempt(
        self: Arc<Self>,
        addr: String,
        delay: Option<Duration>,
    ) -> (String, Result<Node>) {
        // The address counts as failed until `open` chooses it, because the caller may give up
        // before this attempt ends.
        remember(&mut lock(&self.known).failed, &addr);
        if let Some(delay) = delay {
            sleep(delay).await;
        }
        let connected = self.connect(&addr).await;
        if connected.is_ok() {
            remember(&mut lock(&self.known).proven, &addr);
        }
        (addr, connected)
    }

    pub(super) fn unreachable(&self, reason: String) -> Error {
        Error::Unreachable { addr: format!("the cluster at {}", self.seeds.join(", ")), reason }
    }

    /// The configured addresses in their order, then the other members; those that have failed come
    /// last.
    async fn candidates(&self) -> Vec<String> {
        let members = self.members().into_iter().map(|member| member.addr);
        let members: Vec<String> = members.filter(|addr| !addr.is_empty()).collect();
        // Without a known member, the client depends on DNS, and waits longer for it.
        let limit = RESOLVE_TIMEOUTS[usize::from(members.is_empty())];
        let seeds = join_all(self.seeds.iter().map(|seed| resolve(seed, limit))).await;

        let mut all: Vec<String> = Vec::new();
        for addr in seeds.into_iter().flatten().chain(members) {
            if !all.contains(&addr) {
                all.push(addr);
            }
        }

        let known = lock(&self.known);
        // An address that has not failed has the key None, which sorts before every position.
        all.sort_by_key(|addr| known.failed.iter().position(|failed| failed == addr));
        all
    }

    async fn connect(&self, addr: &str) -> Result<Node> {
        let unreachable = |reason| Error::Unreachable { addr: addr.to_owned(), reason };
        let link = self.dialer.connect(addr).await.map_err(unreachable)?;
        let began = Instant::now();
        let described = self.describe(&link).await?;

        let channel = Channel::new(link.channel.clone(), self.metadata.clone());
        let batcher = |method, pause| Batcher::new(method, channel.clone(), &described, pause);
        Ok(Node {
            commands: batcher(Method::Commands, self.command_pause.clone()),
            // A refusal may concern one group only, so each `propose_many` tries again.
            chains: batcher(Method::Chain, Pause::default()),
            queries: batcher(Method::Queries, self.query_pause.clone()),
            link,
            probes: Probes::new(began.elapsed()),
            reached: tokio::sync::Mutex::default(),
            metadata: self.metadata.clone(),
            cluster_id: described.cluster_id,
            max_message_size: described.max_message_size,
            max_request_bytes: described.max_request_bytes,
            interval: Duration::from_millis(described.interval_ms)
                .clamp(INTERVALS[0], INTERVALS[1]),
        })
    }

    /// Whether the address of a node answers on a new connection within `period`. The result is
    /// reused for that long, so that concurrent calls open only one connection.
    pub(super) async fn is_reachable(&self, node: &Node, period: Duration) -> bool {
        let mut reached = node.reached.lock().await;
        if let Some((result, at)) = *reached
            && at.elapsed() < period
        {
            return result;
        }
        let result = matches!(timeout(period, self.connect(node.addr())).await, Ok(Ok(_)));
        *reached = Some((result, Instant::now()));
        result
    }

    /// Updates the members from this node. Returns whether it knows a leader.
    pub(super) async fn refresh(&self, node: &Node) -> Result<bool> {
        let began = Instant::now();
        let described = self.describe(&node.link).await?;
        node.probes.set_round_trip(began.elapsed());
        // The id 0 means that the node knows no leader, or cannot serve calls at present.
        Ok(described.leader_id != 0)
    }

    /// Asks a node to describe the cluster, and records the answer. Fails for another cluster.
    async fn describe(&self, link: &Link) -> Result<wire::DescribeResponse> {
        let requested = system::wall_clock();
        let mut service = service(link, &self.metadata);
        let response = timeout(DESCRIBE_TIMEOUT, service.describe(wire::DescribeRequest {})).await;
        let response = response.map_err(|_| Error::Unreachable {
            addr: link.addr.clone(),
            reason: format!("no response within {DESCRIBE_TIMEOUT:?}"),
        })?;
        let described = response.map_err(|status| undescribed(link, &status))?.into_inner();
        let mut known = lock(&self.known);
        let theirs = &described.cluster_id;
        let ours = known.cluster_id.get_or_insert_with(|| theirs.clone());
        if ours != theirs {
            let reason = format!(
                "it belongs to cluster {theirs}, and this client to {ours}; correct the address, \
                 or create a new client if the cluster was bootstrapped again"
            );
            drop(known);
            tracing::warn!(target: "raftline", addr = ?link.addr, ?reason, "skipping an address");
            return Err(Error::WrongCluster(reason));
        }

        self.index.renew(described.index, requested);
        known.max_chain = described.max_chain as usize;
        known.spared = described.spared_intervals.min(MAX_SPARED);

        // A node that is behind must not replace a newer list of members.
        if described.index >= known.members_index {
            let mut members = described.members.clone();
            // A node that has just started has not asked the others for their addresses yet.
            for member in members.iter_mut().filter(|member| member.addr.is_empty()) {
                let before = known.members.iter().find(|before| before.id == member.id);
                member.addr = before.map(|before| before.addr.clone()).unwrap_or_default();
            }
            let leader = members.iter().find(|member| member.id == described.leader_id);
            known.leader.set(leader.map(|m| m.addr.clone()).filter(|addr| !addr.is_empty()));
            known.members = members;
            known.members_index = described.index;
        }
        Ok(described)
    }

    /// Starts the task that follows the members while the client is idle, unless it is running.
    fn keep_current(self: &Arc<Self>, interval: Duration) {
        let mut known = lock(&self.known);
        if known.refresher.as_ref().is_none_or(JoinHandle::is_finished) {
            known.refresher = Some(tokio::spawn(follow(Arc::downgrade(self), interval)));
        }
    }
}

/// Refreshes the members until the client is dropped. Even in an interval that a busy node is
/// spared, it replaces a connection that has ended, and so learns the members.
async fn follow(nodes: Weak<Nodes>, interval: Duration) {
    loop {
        sleep(interval).await;
        let Some(nodes) = nodes.upgrade() else { return };
        // No caller waits here, and the next call reports a failure that lasts.
        let Ok(node) = nodes.current().await else { continue };
        if let spared @ 1.. = &mut lock(&nodes.known).spared {
            *spared -= 1;
            continue;
        }
        // A node without a leader may be cut off, and its list out of date.
        if !matches!(nodes.refresh(&node).await, Ok(true)) {
            nodes.leave(&node);
        }
    }
}

/// The machines behind an address, from a random one on, so that clients spread over them.
async fn resolve(seed: &str, limit: Duration) -> Vec<String> {
    // After a timeout, the attempt to connect reports the error.
    let places = timeout(limit, outside::places(seed)).await;
    let mut places = places.unwrap_or_else(|_| vec![seed.to_owned()]);
    let first = system::random().unwrap_or_default() % places.len().max(1) as u64;
    places.rotate_left(first as usize);
    places
}
