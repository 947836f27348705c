//! Finds a node that is connected to its leader, and sends it requests.
//!
//! Invariants:
//! - A request goes to another node only if it certainly did nothing, or if a repetition does no
//!   harm.
//! - All requests go to the cluster of the first node that answers.
//! - One reachable address is enough: that node relays the requests for those that raftctl cannot
//!   reach, as through a tunnel.
//!
//! `Target` holds the flags that say which nodes to contact, and with which credentials.
//! `Target::connect` chooses one of these nodes, the *connected node*, and returns a `Connection`.
//! Every command for a running cluster sends its requests through such a connection.
//!
//! Some requests are for a particular other node, such as one that has a replica of a group.
//! `Connection::to` returns a connection with that node as its *receiver*. raftctl contacts the
//! receiver directly if it can. Otherwise it asks the connected node to *relay* each request.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use raftline::admin_wire::{Action, Command, NodeStatus, OnGroups, OnState};
use raftline::pb::{self, outcome, refused::Code, response};
use raftline::transport::grpc::{GrpcOptions, GrpcTransport};
use raftline::transport::{Refusal, Transport, TransportError};
use raftline::{BoxError, Config, Level, MemberStatus, NodeId, Secret, Tls};
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::sync::OnceCell;

use super::answers::{Overview, Reply};

/// How long a node may take for an answer that needs no work.
const QUICK: Duration = Duration::from_secs(5);
/// How long a probe may delay the error that no node has answered. A slower address counts as silent.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// The default of `--timeout`, in seconds.
const TIMEOUT: u32 = 30;
/// The default of `--timeout` for commands that read or copy the whole state, in seconds.
pub(crate) const SLOW_TIMEOUT: u32 = 3600;
/// The timeout of a chunk. It may wait until a node has written a snapshot, or until all members
/// have restored one.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(24 * 3600);

#[derive(Debug, clap::Args)]
pub(crate) struct Target {
    /// The Raft address of any node, host:port. From a comma-separated list, raftctl uses the first
    /// node that can reach its leader.
    #[arg(long, global = true, env = "RAFTCTL_AT", value_delimiter = ',')]
    at: Vec<String>,
    /// The file with the secret of the cluster. Alternatively, put the secret into RAFTCTL_SECRET.
    #[arg(long, global = true, env = "RAFTCTL_SECRET_FILE", value_name = "FILE")]
    #[arg(hide_env_values = true)]
    secret_file: Option<OsString>,
    /// Your certificate, if the cluster has a CA.
    #[arg(long, global = true, env = "RAFTCTL_CERT")]
    #[arg(hide_env_values = true, allow_hyphen_values = true)]
    cert: Option<OsString>,
    /// The file with the private key of your certificate.
    #[arg(long, global = true, env = "RAFTCTL_KEY")]
    // These attributes keep clap from printing a key that is given in place of its path.
    #[arg(hide_env_values = true, allow_hyphen_values = true)]
    key: Option<OsString>,
    /// The certificate of the cluster's CA.
    #[arg(long, global = true, env = "RAFTCTL_CA")]
    #[arg(hide_env_values = true, allow_hyphen_values = true)]
    ca: Option<OsString>,
    /// An HTTP header, such as a token, for a node that is mounted in your server. May be repeated.
    #[arg(long, global = true, env = "RAFTCTL_HEADER", value_name = "NAME:VALUE")]
    #[arg(hide_env_values = true)]
    header: Vec<String>,
    /// How long to wait for a change, such as 90s or 5m. A plain number counts seconds. Default:
    /// 30s; for `compare`, `resync`, `drain` and `move`, 1h.
    #[arg(long, global = true, value_parser = seconds)]
    timeout: Option<u32>,
}

/// Parses `--timeout`. A node takes whole seconds, so a fraction is rounded up.
fn seconds(text: &str) -> Result<u32, BoxError> {
    if let Ok(seconds) = text.parse() {
        return Ok(seconds);
    }
    let duration = raftline::admin_wire::parse_duration(text);
    let duration = duration.ok_or("expected a value such as 90s, with one of ms, s, m, h, d")?;
    Ok(duration.as_nanos().div_ceil(1_000_000_000).try_into()?)
}

/// The error for a request whose outcome is unknown: it may still take effect.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Unknown(pub(crate) String);

/// The command line is wrong.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Usage(pub(crate) String);

/// A node of the cluster other than the connected node.
struct Peer {
    id: NodeId,
    addr: String,
    /// The cluster id that the node must report, to prove that `addr` leads to it.
    cluster: String,
    /// Whether requests for this node are relayed. `Connection::needs_relay` decides that once,
    /// before the first request.
    is_relayed: OnceCell<bool>,
}

/// A node that has answered, with the *overview* that it has sent: its own status, and that of its
/// leader.
pub(crate) struct Connection {
    transport: Arc<GrpcTransport>,
    addr: String,
    /// The other nodes. Empty in a connection that was derived from another one.
    peers: BTreeMap<NodeId, Arc<Peer>>,
    /// The node that gets the requests. None: the connected node gets them.
    receiver: Option<Arc<Peer>>,
    /// The value of `--timeout`, in seconds. None: each command has its default.
    pub(crate) timeout: Option<u32>,
    /// What the node reported when it was chosen. It is never refreshed. In a derived connection it
    /// has only default values, so `id` returns 0 there.
    pub(crate) overview: Overview,
    /// The overview as JSON, for `--json`.
    pub(crate) facts: Value,
}

impl Target {
    /// Tries the addresses of `--at` in order, and connects to the first node whose fitness is
    /// `Serves`. If no node serves, it connects to the fittest node that has answered.
    pub(crate) async fn connect(&self) -> Result<Connection, BoxError> {
        let tls = self.tls()?;
        let tls_hint = tls_hint(tls.as_ref());
        let options = GrpcOptions::from(&Config { tls, ..Config::default() });
        let transport = Arc::new(GrpcTransport::mounted(options));
        for header in self.header.iter().filter(|header| !header.is_empty()) {
            let parts = header.split_once(':').ok_or_else(|| "write NAME:VALUE".to_owned());
            let set = parts.and_then(|(name, value)| transport.set_peer_header(name, value));
            set.map_err(|reason| Usage(format!("--header: {reason}")))?;
        }

        let mut best: Option<Connection> = None;
        let mut failures = Vec::new();
        let addresses = self.addresses(&transport)?;
        for addr in addresses.iter().cloned() {
            // `places` resolves the host name. That is done first, so that a slow resolver does not
            // use up the timeout of the first request.
            transport.places(&addr).await;
            let mut node = Connection {
                transport: transport.clone(),
                addr,
                peers: BTreeMap::new(),
                receiver: None,
                timeout: self.timeout,
                overview: Overview::default(),
                facts: Value::Null,
            };

            if let Err(error) = node.fetch_overview().await {
                failures.push(error.to_string());
            } else if best.as_ref().is_none_or(|best| node.is_better_than(best)) {
                best = Some(node);
            }
            if best.as_ref().is_some_and(|best| best.fitness() == Fitness::Serves) {
                break;
            }
        }
        if let Some(best) = best {
            return Ok(best);
        }

        let hint = match probe(&transport, &addresses).await {
            Found::Nothing => {
                "Check that the nodes of the cluster are running, and that --at has their addresses"
            }
            Found::Silence => "A connection has brought no answer, so check the log of that node",
            Found::OtherService => {
                "--at needs the Raft address of a node of the cluster, not its HTTP address"
            }
            Found::Node => "A node of the cluster is listening, so check its log",
            Found::Rejection => tls_hint,
        };
        Err(format!("{}. {hint}", failures.join("; ")).into())
    }

    /// Runs `work` on the connection `first`, and after a failure on another node.
    ///
    /// An unknown outcome ends the attempts unless `repeat` is `Always`. After any other failure,
    /// this connects again, and continues if that yields a node of the same cluster that has a
    /// leader and has not been tried. Otherwise it returns the error of the last attempt.
    pub(crate) async fn insist<T>(
        &self,
        first: &Connection,
        repeat: Repeat,
        work: impl AsyncFn(&Connection) -> Result<T, BoxError>,
    ) -> Result<T, BoxError> {
        let mut tried = Vec::new();
        let mut other = None;
        loop {
            let node = other.as_ref().unwrap_or(first);
            let error = match work(node).await {
                Ok(done) => return Ok(done),
                Err(error) if error.is::<Unknown>() && repeat == Repeat::IfNotApplied => {
                    return Err(error);
                }
                Err(error) => error,
            };

            tried.push(node.addr.clone());
            let is_fit = |next: &Connection| {
                !tried.contains(&next.addr)
                    && next.fitness() > Fitness::NoLeader
                    && node.may_move_to(next)
            };
            // If no such node is found, the caller gets the error of `work`, and not that of
            // `connect`.
            other = Some(self.connect().await.ok().filter(is_fit).ok_or(error)?);
        }
    }

    /// The TLS settings. An empty value counts as none, as in `RAFTCTL_CERT= raftctl status`.
    fn tls(&self) -> Result<Option<Tls>, Usage> {
        let secret = self.secret()?;
        let paths = [&self.cert, &self.key, &self.ca];
        match paths.map(|path| path.as_ref().filter(|p| !p.is_empty())) {
            [Some(cert), Some(key), Some(ca)] => {
                let mut tls = Tls::new(cert, key, ca);
                tls.secret = secret;
                Ok(Some(tls))
            }
            [None, None, None] => Ok(secret.map(Tls::from_secret)),
            _ => Err(Usage("TLS needs all of --cert, --key and --ca".to_owned())),
        }
    }

    /// The secret from the file, or else from the environment.
    pub(crate) fn secret(&self) -> Result<Option<Secret>, Usage> {
        if let Some(path) = self.secret_file.as_ref().filter(|path| !path.is_empty()) {
            return Secret::read(path).map(Some).map_err(|e| Usage(format!("--secret-file: {e}")));
        }
        let text = std::env::var_os("RAFTCTL_SECRET").filter(|text| !text.is_empty());
        let secret = text.map(|text| text.to_string_lossy().parse::<Secret>()).transpose();
        secret.map_err(|e| Usage(format!("RAFTCTL_SECRET: {e}")))
    }

    /// The addresses of `--at`. All are validated now, so that a mistake in a later one is not
    /// found only when the first node is down.
    fn addresses(&self, transport: &GrpcTransport) -> Result<Vec<String>, Usage> {
        let given = self.at.iter().flat_map(|part| part.split_whitespace());
        let all: Result<Vec<_>, _> = given.map(|addr| transport.check_addr(addr)).collect();
        let all = all.map_err(Usage)?;
        if all.is_empty() {
            return Err(Usage("name a node: --at HOST:PORT".to_owned()));
        }
        Ok(all)
    }
}

/// What is at an address that has sent no overview. Of several, the greatest selects the advice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Found {
    Nothing,
    /// A connection without an answer: the node hangs, or its rejection of a certificate was lost.
    Silence,
    /// A server that is no node.
    OtherService,
    /// A node that accepts the connection.
    Node,
    /// A server that refuses raftctl, or that raftctl refuses.
    Rejection,
}

/// Finds out what is at these addresses. Only the error of a probe distinguishes a closed port from
/// a failed handshake.
async fn probe(transport: &GrpcTransport, addresses: &[String]) -> Found {
    let kind = Some(pb::request::Kind::Info(pb::Info {}));
    let request = pb::Request { kind, ..pb::Request::default() };
    let calls = addresses.iter().map(|addr| transport.call(addr, request.clone(), PROBE_TIMEOUT));

    let found = join_all(calls).await.into_iter().map(|answer| match answer {
        Ok(_) => Found::Node,
        Err(TransportError::Refused(Refusal::OtherService(_))) => Found::OtherService,
        Err(TransportError::Refused(Refusal::Rejected(_) | Refusal::Sender(_))) => Found::Rejection,
        Err(TransportError::Refused(_)) => Found::Node,
        Err(TransportError::Lost { .. }) => Found::Silence,
        Err(_) => Found::Nothing,
    });
    found.max().unwrap_or(Found::Nothing)
}

/// The advice after a rejection. Its error may mention `Config::tls`, which raftctl sets through
/// flags.
fn tls_hint(tls: Option<&Tls>) -> &'static str {
    match tls {
        Some(tls) if tls.secret.is_some() => {
            "For raftctl, Config::tls means --secret-file or RAFTCTL_SECRET; leave them out if the \
             cluster has no secret"
        }
        // With TLS 1.3, the rejection of our certificate may be lost when the connection ends.
        Some(_) => {
            "For raftctl, Config::tls means --cert, --key and --ca; leave them out if the cluster \
             uses no TLS. If the node has rejected --cert, its log has the reason"
        }
        None => "If the cluster uses TLS, give --cert, --key and --ca, or its --secret-file",
    }
}

/// When a request may go to another node after a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Repeat {
    /// The request changes the cluster, so it is not retried after an unknown outcome: a late retry
    /// could undo a change that was made in between.
    IfNotApplied,
    /// The request changes nothing, so a retry is always safe.
    Always,
}

/// How well a node can serve requests. The variants are compared by their order, from worst to
/// best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Fitness {
    /// No leader has answered the node.
    NoLeader,
    /// It has a leader, but its own health is `Level::Unavailable`.
    Unavailable,
    /// Its state differs from that of the majority.
    Differs,
    /// None of the above applies.
    Serves,
}

impl Connection {
    /// Asks the node for its overview, and takes the addresses of the other nodes from it.
    async fn fetch_overview(&mut self) -> Result<(), BoxError> {
        let reply: Reply<Overview> = self.ask(&Command::Overview).await?;
        self.overview = reply.answer;
        self.facts = reply.facts;

        let members = self.overview.node.status.members.iter().map(|m| (m.id, &m.addr));
        let all = members.chain(self.nodes().map(|node| (node.id, &node.addr)));
        let others = all.filter(|(id, _)| *id != self.id());
        self.peers = others.map(|(id, addr)| (id, self.peer(id, addr))).collect();
        Ok(())
    }

    fn peer(&self, id: NodeId, addr: &str) -> Arc<Peer> {
        let addr = addr.to_owned();
        let cluster = self.cluster().to_owned();
        Arc::new(Peer { id, addr, cluster, is_relayed: OnceCell::new() })
    }

    fn fitness(&self) -> Fitness {
        let difference = self.overview.node.replicas.as_ref().and_then(|r| r.difference.as_ref());
        match self.overview.node.health.level {
            _ if self.overview.leader.is_none() => Fitness::NoLeader,
            Level::Unavailable => Fitness::Unavailable,
            _ if difference.is_some_and(|d| d.is_in_minority(self.id())) => Fitness::Differs,
            Level::Healthy | Level::Degraded | Level::AtRisk => Fitness::Serves,
        }
    }

    /// The id of the connected node.
    pub(crate) fn id(&self) -> NodeId {
        self.overview.node.status.id
    }

    /// The cluster id of the connected node; empty if it has no cluster yet.
    pub(crate) fn cluster(&self) -> &str {
        &self.overview.node.status.cluster_id
    }

    /// Whether the node runs many groups.
    pub(crate) fn has_groups(&self) -> bool {
        self.overview.groups.is_some()
    }

    /// The nodes of a cluster with many groups.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = &NodeStatus> {
        self.overview.groups.iter().flat_map(|groups| &groups.nodes)
    }

    /// A connection whose requests go to the node `id`, and which has no overview.
    ///
    /// They never reach another node. If the address of that one is unknown, the connected node is
    /// asked to relay them.
    pub(crate) fn to(&self, id: NodeId) -> Self {
        if id == self.id() {
            return self.with_receiver(self.receiver.clone());
        }
        self.with_receiver(Some(self.peers.get(&id).cloned().unwrap_or_else(|| self.peer(id, ""))))
    }

    /// A connection to a voter other than the connected node, for a request that removes the
    /// connected node. None if no leader is known, or there is no other voter.
    pub(crate) fn to_other_voter(&self) -> Option<Self> {
        let leader = &self.overview.leader.as_ref()?.status;
        let others = leader.members.iter().filter(|m| m.voter && m.id != self.id());
        // The leader is preferred, then a voter that the leader reaches, then one that acknowledges
        // entries. For the last two, `Some(true)` ranks above `Some(false)`, and None ranks lowest.
        let rank = |m: &&MemberStatus| (m.id == leader.id, m.reachable, m.acknowledges);
        let other = others.max_by_key(rank)?;
        Some(self.with_receiver(Some(self.peer(other.id, &other.addr))))
    }

    /// Derives a connection through the same connected node, without its overview and its peers.
    fn with_receiver(&self, receiver: Option<Arc<Peer>>) -> Self {
        Self {
            transport: self.transport.clone(),
            addr: self.addr.clone(),
            peers: BTreeMap::new(),
            receiver,
            timeout: self.timeout,
            overview: Overview::default(),
            facts: Value::Null,
        }
    }

    /// Whether this node should replace `other`, the best node that `Target::connect` has found so
    /// far. The higher fitness wins. At equal fitness, a node with a cluster wins over one without.
    /// A node of another cluster than that of `other` never wins.
    fn is_better_than(&self, other: &Self) -> bool {
        let rank = |node: &Self| (node.fitness(), !node.cluster().is_empty());
        rank(self) > rank(other) && other.may_move_to(self)
    }

    /// Whether a request that was meant for this node may go to `other` instead. Both must be in
    /// the same cluster, unless this node has no cluster yet.
    fn may_move_to(&self, other: &Self) -> bool {
        self.cluster().is_empty() || self.cluster() == other.cluster()
    }

    /// Sends a command about groups, with `--timeout` or its default.
    pub(crate) async fn on_groups<T: DeserializeOwned>(
        &self,
        ask: OnGroups,
    ) -> Result<T, BoxError> {
        use OnGroups::{CompareCatalogue, Move, State};
        let is_slow = matches!(
            ask,
            Move(..) | CompareCatalogue | State(OnState::Compare | OnState::Resync(..), _)
        );
        let seconds = self.timeout.unwrap_or(if is_slow { SLOW_TIMEOUT } else { TIMEOUT });
        self.ask(&Command::Groups(seconds, ask)).await
    }

    /// Sends an action for the node's own Raft, which with many groups is the catalogue. The node
    /// may take as long as `--timeout`, or its default.
    ///
    /// A comparison or a resync is refused here, without a request, if the overview shows that the
    /// node cannot carry it out.
    pub(crate) async fn act<T: DeserializeOwned>(&self, action: Action) -> Result<T, BoxError> {
        let is_slow = matches!(action, Action::State(OnState::Compare | OnState::Resync(..)));
        let refuse = |why| Err(format!("{} {why}. Nothing was changed", self.addr).into());
        // The node would wait for a leader until the long timeout has passed.
        if is_slow && self.fitness() == Fitness::NoLeader {
            return refuse("reaches no leader: see `raftctl status`");
        }

        // With many groups, the comparison of the catalogue has a command of its own.
        if action == Action::State(OnState::Compare) && self.has_groups() {
            return self.on_groups(OnGroups::CompareCatalogue).await;
        }

        let seconds = self.timeout.unwrap_or(if is_slow { SLOW_TIMEOUT } else { TIMEOUT });
        self.ask(&Command::Within(seconds, action)).await
    }

    /// Sends a command whose answer is JSON.
    pub(crate) async fn ask<T: DeserializeOwned>(&self, command: &Command) -> Result<T, BoxError> {
        Ok(serde_json::from_slice(&self.send(command).await?)?)
    }

    /// Sends a command, and returns the bytes of its answer.
    pub(crate) async fn send(&self, command: &Command) -> Result<Bytes, BoxError> {
        // How long raftctl waits. If the command gives the node a timeout, raftctl waits `QUICK`
        // longer, so that the node's own answer or error arrives first.
        let limit = match *command {
            _ if command.moves_chunk() => CHUNK_TIMEOUT,
            Command::Within(seconds, _) => Duration::from_secs(seconds.into()) + QUICK,
            Command::MayStop(..) => {
                Duration::from_secs(self.timeout.unwrap_or(TIMEOUT).into()) + QUICK
            }
            // For some commands about groups, the node makes several calls with this timeout.
            Command::Groups(seconds, _) => Duration::from_secs(seconds.into()) * 2 + QUICK,
            _ => QUICK,
        };

        let Some(peer) = &self.receiver else { return self.call(&self.addr, command, limit).await };
        if !*peer.is_relayed.get_or_init(|| self.needs_relay(peer)).await {
            return self.call(&peer.addr, command, limit).await;
        }

        // The connected node waits `limit` for the receiver, so raftctl again waits a little
        // longer.
        let seconds = u32::try_from(limit.as_secs()).unwrap_or(u32::MAX);
        let relay = Command::Relay(peer.id, seconds, command.encode());
        self.call(&self.addr, &relay, limit + QUICK).await
    }

    /// Whether raftctl fails to reach `peer` at its address. An answer alone is not enough: outside
    /// of the cluster's network, that address may belong to another node.
    async fn needs_relay(&self, peer: &Peer) -> bool {
        // A failed call gives an empty answer, which is no valid overview.
        let answer = self.call(&peer.addr, &Command::Overview, QUICK).await.unwrap_or_default();
        let status = serde_json::from_slice::<Overview>(&answer).map(|found| found.node.status);
        !status.is_ok_and(|status| status.id == peer.id && status.cluster_id == peer.cluster)
    }

    /// Sends one request to `addr`. The error is [`Unknown`] if the request may have taken effect.
    async fn call(
        &self,
        addr: &str,
        command: &Command,
        limit: Duration,
    ) -> Result<Bytes, BoxError> {
        let request = pb::Request { order: command.encode(), ..pb::Request::default() };
        let answer = match self.transport.call(addr, request, limit).await {
            Err(lost @ TransportError::Lost { .. }) => return Err(Unknown(lost.to_string()).into()),
            answer => answer?.kind,
        };

        // A node wraps its answer like the reply to one proposal, and its error in a refusal with
        // one of these two codes. Any other response means that the peer does not serve raftctl.
        match answer {
            Some(response::Kind::Proposed(mut answer)) => {
                if let Some(outcome::Kind::Reply(reply)) =
                    answer.outcomes.pop().and_then(|o| o.kind)
                {
                    return Ok(reply);
                }
            }
            Some(response::Kind::Refused(refused)) => match refused.code() {
                Code::Invalid => return Err(refused.message.into()),
                Code::UnknownOutcome => return Err(Unknown(refused.message).into()),
                _ => {}
            },
            _ => {}
        }
        Err(format!("{addr} does not support raftctl: its raftline is older than raftctl").into())
    }
}
