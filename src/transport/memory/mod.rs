//! An in-memory network for tests. It can cut links, and delay, drop, duplicate or reorder
//! messages.
//!
//! It follows the contract of [`Transport`], including the handshake, except for the faults that a
//! test injects. Invariants:
//! - Without faults, messages are delivered in order, before `send` returns.
//! - Delayed messages are also delivered in order, unless they were chosen for reordering.
//! - Cutting a link loses the messages in transit.
//! - The same seed and order of calls give the same faults. Delays use tokio's clock, so it can be
//!   paused.

mod delay;
mod hub;

use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{fmt, io};

use async_trait::async_trait;
use futures::{StreamExt, stream};
use litemap::LiteMap;
use tokio::time::{sleep, timeout};

use crate::base::lock::lock;
use crate::base::pb;
use crate::transport::{
    Handler, Held, Peer, Peers, Refusal, SnapshotStream, Transport, TransportError, check_welcome,
};
use crate::types::{Message, RaftId};
use delay::DelayQueue;
use hub::Listener;
pub use hub::{Faults, MemoryNetwork};

impl MemoryNetwork {
    /// Creates a transport at this address. Only one started transport can use an address at a
    /// time. After it is closed, another one can start there.
    pub fn endpoint(&self, addr: impl Into<String>) -> MemoryTransport {
        MemoryTransport { network: self.clone(), addr: addr.into(), local: Arc::default() }
    }
}

/// One node's end of a [`MemoryNetwork`].
pub struct MemoryTransport {
    network: MemoryNetwork,
    addr: String,
    local: Arc<Mutex<Local>>,
}

#[derive(Default)]
struct Local {
    /// None until the transport has started.
    listener: Option<Listener>,
    peers: Option<Peers>,
    links: LiteMap<RaftId, Link>,
}

/// The state of the connection to one peer.
#[derive(Default)]
struct Link {
    /// The peer's listener instance (`run`) and its count of `set_peers` calls when it admitted
    /// this node. If either changes, the handshake is repeated.
    admitted: Option<(u64, u64)>,
    /// The current outage was reported to the handler.
    down: bool,
    /// The last refusal of the peer, so that a removal is reported only once.
    refusal: Option<Refusal>,
    /// The messages in transit. None until a message is delayed.
    delayed: Option<DelayQueue>,
}

impl fmt::Debug for MemoryTransport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MemoryTransport").field("addr", &self.addr).finish_non_exhaustive()
    }
}

impl MemoryTransport {
    /// The address of this endpoint.
    pub fn addr(&self) -> &str {
        &self.addr
    }

    /// Performs the handshake if needed. Returns the route to the peer, and its listener.
    fn connect(&self, to: RaftId) -> Result<(Route, Listener), TransportError> {
        let down = || self.unreachable(&format!("raft id {to}"));
        let (peer, hello) = member(lock(&self.local).peers.as_ref(), to).ok_or_else(down)?;
        let listener = self.network.route(&self.addr, &peer.addr).ok_or_else(down)?;

        let admitted = lock(&self.local).links.entry(to).or_default().admitted;
        let current = Some((listener.run, listener.peer_changes));
        if admitted != current {
            // The response to a hello needs the reverse direction.
            self.network.route(&peer.addr, &self.addr).ok_or_else(down)?;
            check_welcome(&hello, &listener.handler.admit(&hello)?)?;
        }

        let mut local = lock(&self.local);
        let link = local.links.entry(to).or_default();
        link.admitted = current;
        link.down = false;
        link.refusal = None;

        let network = self.network.clone();
        let here = self.addr.clone();
        Ok((Route { network, here, there: peer.addr, from: hello.from, to }, listener))
    }

    /// Reports a failed connection to this node's handler, as unreachable only once per outage.
    fn report(&self, to: RaftId, failure: TransportError) {
        let mut local = lock(&self.local);
        let Some(listener) = local.listener.clone() else { return };
        let link = local.links.entry(to).or_default();
        link.admitted = None;
        let was_down = std::mem::replace(&mut link.down, true);
        let report = match failure {
            TransportError::Refused(refusal) => {
                refusal.is_due(&mut link.refusal).then_some(refusal)
            }
            TransportError::Unreachable { .. } | TransportError::Lost { .. } => None,
        };
        drop(local);

        if let Some(refusal) = report {
            listener.handler.refused(to, refusal);
        }
        if !was_down {
            listener.handler.unreachable(to);
        }
    }

    /// Delivers the messages, at once or after their delay.
    fn transmit(&self, route: Route, listener: &Listener, messages: Vec<Message>) {
        let mut copies = Vec::with_capacity(messages.len());
        let mut hub = self.network.hub();
        for message in messages {
            copies.extend(hub.draw_delays().into_iter().map(|delay| (delay, message.clone())));
        }
        drop(hub);

        let mut local = lock(&self.local);
        let delayed = &mut local.links.entry(route.to).or_default().delayed;
        let none_in_transit = delayed.as_ref().is_none_or(|queue| queue.is_empty());
        if none_in_transit && copies.iter().all(|(delay, _)| delay.duration.is_zero()) {
            drop(local);
            return route.deliver(listener, copies.into_iter().map(|(_, m)| m).collect());
        }
        delayed.get_or_insert_with(|| DelayQueue::start(route)).push(listener, copies);
    }

    fn unreachable(&self, addr: &str) -> TransportError {
        TransportError::unreachable(addr, format!("no route from {}", self.addr))
    }
}

/// A peer, and the hello for it.
fn member(peers: Option<&Peers>, raft_id: RaftId) -> Option<(Peer, pb::Hello)> {
    let peer = peers?.others.iter().find(|peer| peer.raft_id == raft_id)?;
    Some((peer.clone(), peers?.hello(peer)))
}

/// The addresses and raft ids of a sender and a receiver.
#[derive(Clone)]
struct Route {
    network: MemoryNetwork,
    here: String,
    there: String,
    from: RaftId,
    to: RaftId,
}

impl Route {
    /// The receiver's listener, unless the link is cut.
    fn listener(&self) -> Option<Listener> {
        self.network.route(&self.here, &self.there)
    }

    /// Passes the messages to the receiver's handler, except those that a real transport would
    /// reject: snapshots, and messages with the wrong sender or receiver.
    fn deliver(&self, listener: &Listener, mut messages: Vec<Message>) {
        // A snapshot needs its body, so it must go through `send_snapshot`.
        messages.retain(|m| (m.from(), m.to()) == (self.from, self.to) && m.snapshot.is_none());
        if !messages.is_empty() {
            listener.handler.messages(self.from, messages);
        }
    }
}

#[async_trait]
impl Transport for MemoryTransport {
    fn start(&self, handler: Arc<dyn Handler>) -> io::Result<()> {
        let mut hub = self.network.hub();
        if hub.listeners.contains_key(&self.addr) {
            let reason = format!("another endpoint serves {}", self.addr);
            return Err(io::Error::new(io::ErrorKind::AddrInUse, reason));
        }
        hub.runs += 1;
        let listener = Listener { handler, run: hub.runs, cuts: 0, peer_changes: 0 };
        hub.listeners.insert(self.addr.clone(), listener.clone());
        drop(hub);
        lock(&self.local).listener = Some(listener);
        Ok(())
    }

    fn set_peers(&self, peers: Peers) {
        let mut local = lock(&self.local);
        let Local { peers: old, links, .. } = &mut *local;
        links.retain(|id, _| {
            let before = member(old.as_ref(), *id);
            let after = member(Some(&peers), *id);
            after.is_some() && before == after
        });
        *old = Some(peers);
        let run = local.listener.as_ref().map(|listener| listener.run);
        drop(local);

        // Admitted peers repeat the handshake with their next message.
        if let Some(listener) = self.network.hub().listeners.get_mut(&self.addr)
            && Some(listener.run) == run
        {
            listener.peer_changes += 1;
        }
    }

    fn send(&self, messages: Vec<Message>) {
        let mut by_peer = LiteMap::<RaftId, Vec<Message>>::new();
        for message in messages {
            by_peer.entry(message.to()).or_default().push(message);
        }
        for (to, messages) in by_peer {
            match self.connect(to) {
                Ok((route, listener)) => self.transmit(route, &listener, messages),
                Err(failure) => self.report(to, failure),
            }
        }
    }

    async fn send_snapshot(
        &self,
        message: Message,
        body: SnapshotStream,
    ) -> Result<(), TransportError> {
        let size = message.snapshot.as_ref().map_or(0, |meta| meta.size);
        let size = size.saturating_sub(message.resume.offset);
        let (route, listener) = self.connect(message.to())?;
        sleep(self.network.delay()).await;
        let body = checked_body(body, size, (route.clone(), listener.clone()));
        listener.handler.snapshot(route.from, message, body).await?;
        let back = self.network.route(&route.there, &route.here);
        back.map(drop).ok_or_else(|| TransportError::lost(&route.there, "the response was lost"))
    }

    async fn snapshot_held(&self, to: RaftId, file: u64) -> Result<Held, TransportError> {
        let (route, listener) = self.connect(to)?;
        Ok(listener.handler.snapshot_held(route.from, file)?)
    }

    async fn call(
        &self,
        addr: &str,
        request: pb::Request,
        limit: Duration,
    ) -> Result<pb::Response, TransportError> {
        let listener =
            self.network.route(&self.addr, addr).ok_or_else(|| self.unreachable(addr))?;
        let answer = async {
            sleep(self.network.delay()).await;
            // The request is lost if the link was cut, or the peer has restarted, during the delay.
            self.network.route(&self.addr, addr).filter(|now| now.same(&listener))?;
            let response = listener.handler.call(request).await;
            sleep(self.network.delay()).await;
            self.network.route(addr, &self.addr).map(|_| response)
        };
        let answer =
            timeout(limit, answer).await.map_err(|_| TransportError::unanswered(addr, limit))?;
        answer.ok_or_else(|| TransportError::lost(addr, "the link was cut"))
    }

    async fn close(&self) {
        let Local { listener, links, .. } = std::mem::take(&mut *lock(&self.local));
        drop(links);
        let mut hub = self.network.hub();
        if let Some(listener) = listener
            && hub.listeners.get(&self.addr).is_some_and(|now| now.run == listener.run)
        {
            hub.listeners.remove(&self.addr);
        }
    }
}

/// Wraps the body of a snapshot. It fails unless it has exactly `size` bytes, or if the link is
/// cut.
fn checked_body(body: SnapshotStream, size: u64, link: (Route, Listener)) -> SnapshotStream {
    stream::try_unfold((body, size, link), |(mut body, left, link)| async move {
        let chunk = body.next().await;
        let (route, listener) = &link;
        if route.listener().is_none_or(|now| !now.same(listener)) {
            return Err(io::Error::from(io::ErrorKind::ConnectionReset));
        }
        let Some(data) = chunk.transpose()? else {
            return if left == 0 { Ok(None) } else { Err(io::ErrorKind::UnexpectedEof.into()) };
        };
        let left = left.checked_sub(data.len() as u64).ok_or(io::ErrorKind::InvalidData)?;
        Ok(Some((data, (body, left, link))))
    })
    .boxed()
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests;
