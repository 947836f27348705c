//! Requests to other nodes from outside the node's runtime.
//!
//! The code that bootstraps, joins and administers runs in the user's runtime, but the transport's
//! sockets belong to the node's runtime. A `Caller` moves each request there. An `Info` request
//! asks a node for its identity, its cluster and its leader.
//!
//! Invariant: the transport is only ever called inside the node's own runtime; a caller
//! elsewhere waits for a task there.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::stream::{BoxStream, FuturesUnordered, StreamExt, select_all};
use tokio::sync::oneshot;

use crate::base::pb;
use crate::base::pb::response::Kind as Answer;
use crate::base::tasks::join_all;
use crate::base::tasks::{self, Spawner};
use crate::transport::{Peers, Refusal, Transport, TransportError};
use crate::types::ClusterId;

/// Whether the sender of a request asks to bootstrap or to join a cluster.
pub(crate) fn enters(request: &pb::Request) -> bool {
    matches!(request.kind, Some(pb::request::Kind::Found(_) | pb::request::Kind::Join(_)))
}

/// The result of a question about the cluster of a node. A refusal forbids a bootstrap (R47).
#[derive(Debug)]
pub(crate) enum Reply {
    Info(Box<pb::InfoAnswer>),
    /// Something runs at the address, and has answered with this instead.
    Refused(String),
    /// A program that is no node has answered. It may be a misrouted proxy in front of one.
    OtherService(String),
    /// Nothing has answered, for this reason.
    Silent(String),
}

impl From<Result<Option<Answer>, TransportError>> for Reply {
    fn from(result: Result<Option<Answer>, TransportError>) -> Self {
        match result {
            Ok(Some(Answer::Info(info))) => Self::Info(Box::new(info)),
            Ok(Some(Answer::Refused(refused))) => Self::Refused(refused.message),
            Ok(_) => Self::Refused("it has sent an unexpected response".to_owned()),
            Err(TransportError::Refused(other @ Refusal::OtherService(_))) => {
                Self::OtherService(other.to_string())
            }
            Err(TransportError::Refused(refusal)) => Self::Refused(refusal.to_string()),
            Err(
                TransportError::Unreachable { reason, .. } | TransportError::Lost { reason, .. },
            ) => Self::Silent(reason),
        }
    }
}

/// Sends requests to nodes by address; cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Caller {
    spawner: Spawner,
    transport: Arc<dyn Transport>,
    /// The `group` field of this node's requests to bootstrap or join. It tells the receiver
    /// whether this node runs many groups (`Host::mark`).
    mark: u64,
}

impl Caller {
    pub(crate) fn new(spawner: Spawner, transport: Arc<dyn Transport>, mark: u64) -> Self {
        Self { spawner, transport, mark }
    }

    /// Starts work in the node's runtime. The receiver closes if the node ends first.
    pub(crate) fn spawn<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> oneshot::Receiver<T> {
        let (task, result) = tasks::with_result(work);
        self.spawner.spawn(task);
        result
    }

    /// Starts a task that ends with the node at the latest.
    pub(crate) fn detach(&self, work: impl Future<Output = ()> + Send + 'static) {
        self.spawner.spawn(Box::pin(work));
    }

    /// Validates an address and returns its canonical form ([`Transport::check_addr`]).
    pub(crate) fn check_addr(&self, addr: &str) -> Result<String, String> {
        self.transport.check_addr(addr)
    }

    /// Whether the transport can resolve one name to several machines
    /// ([`Transport::has_common_names`]).
    pub(crate) fn has_common_names(&self) -> bool {
        self.transport.has_common_names()
    }

    /// Resolves these addresses concurrently, to one address for each machine (a *place*).
    pub(crate) async fn places(&self, addrs: Vec<String>) -> Vec<String> {
        let look_up = |addr: String| {
            let transport = self.transport.clone();
            let found = self.spawn({
                let addr = addr.clone();
                async move { transport.places(&addr).await }
            });
            async move { found.await.unwrap_or_else(|_| vec![addr]) }
        };
        let all: Vec<Vec<String>> = join_all(addrs.into_iter().map(look_up)).await;

        let mut places: Vec<String> = Vec::new();
        for place in all.into_iter().flatten() {
            if !places.contains(&place) {
                places.push(place);
            }
        }
        places
    }

    /// Calls `peers` in the node's runtime, and passes the result to the transport.
    pub(super) fn set_peers(&self, peers: impl FnOnce() -> Option<Peers> + Send + 'static) {
        let transport = self.transport.clone();
        self.detach(async move {
            if let Some(peers) = peers() {
                transport.set_peers(peers);
            }
        });
    }

    /// Sends a request to one node, and returns its answer.
    pub(crate) async fn call(
        &self,
        addr: &str,
        cluster: Option<ClusterId>,
        kind: pb::request::Kind,
        timeout: Duration,
    ) -> Result<Option<Answer>, TransportError> {
        let request = pb::Request { kind: Some(kind), ..pb::Request::default() };
        self.send(addr, cluster, request, timeout).await
    }

    /// Runs work in the node's runtime. It continues if this future is dropped. None: the node has
    /// ended.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> Option<T> {
        self.spawn(work).await.ok()
    }

    /// Sends any request to one node.
    pub(crate) async fn send(
        &self,
        addr: &str,
        cluster: Option<ClusterId>,
        request: pb::Request,
        timeout: Duration,
    ) -> Result<Option<Answer>, TransportError> {
        let cluster_id =
            cluster.map_or_else(Bytes::new, |id| Bytes::copy_from_slice(&id.to_bytes()));
        let group = if enters(&request) { self.mark } else { request.group };
        let request = pb::Request { cluster_id, group, ..request };

        let transport = self.transport.clone();
        let to = addr.to_owned();
        let task = self.spawn(async move { transport.call(&to, request, timeout).await });
        match task.await {
            Ok(response) => Ok(response?.kind),
            Err(_) => Err(TransportError::Lost {
                addr: addr.to_owned(),
                reason: "this node is shutting down".to_owned(),
            }),
        }
    }

    /// Resolves an address, and sends this `Info` request to each machine that it resolves to.
    /// Yields the address and the reply of each machine. The timeout begins when the look-up has
    /// ended.
    pub(crate) fn ask_behind<'a>(
        &'a self,
        addr: &str,
        request: &'a pb::Request,
        timeout: Duration,
    ) -> BoxStream<'a, (String, Reply)> {
        let ask = move |place: String| async move {
            let reply = self.send(&place, None, request.clone(), timeout).await;
            (place, Reply::from(reply))
        };
        let ask_each =
            move |all: Vec<String>| FuturesUnordered::from_iter(all.into_iter().map(ask));
        self.places(vec![addr.to_owned()]).map(ask_each).flatten_stream().boxed()
    }

    /// Sends `Info` to all of these addresses concurrently. Returns the answers in order of
    /// arrival, and omits nodes that did not answer.
    pub(crate) async fn infos(
        &self,
        addrs: &[String],
        timeout: Duration,
    ) -> Vec<(String, pb::InfoAnswer)> {
        self.infos_until(addrs, timeout, &|_| false).await
    }

    /// As [`Caller::infos`], but returns after the first answer that satisfies `enough`.
    pub(crate) async fn infos_until(
        &self,
        addrs: &[String],
        timeout: Duration,
        enough: &(dyn Fn(&pb::InfoAnswer) -> bool + Sync),
    ) -> Vec<(String, pb::InfoAnswer)> {
        let kind = Some(pb::request::Kind::Info(pb::Info {}));
        self.ask_all(addrs, pb::Request { kind, ..pb::Request::default() }, timeout, enough).await
    }

    /// As [`Caller::infos_until`], with this `Info` request.
    pub(crate) async fn ask_all(
        &self,
        addrs: &[String],
        request: pb::Request,
        timeout: Duration,
        enough: &(dyn Fn(&pb::InfoAnswer) -> bool + Sync),
    ) -> Vec<(String, pb::InfoAnswer)> {
        let mut asked =
            select_all(addrs.iter().map(|addr| self.ask_behind(addr, &request, timeout)));
        let mut answers = Vec::new();
        while let Some((place, reply)) = asked.next().await {
            if let Reply::Info(info) = reply {
                let last = enough(&info);
                // If this is one of several IP addresses of a machine, use the machine's name.
                let name = addrs.iter().find(|given| **given == info.addr);
                answers.push((name.cloned().unwrap_or(place), *info));
                if last {
                    break;
                }
            }
        }
        answers
    }
}
