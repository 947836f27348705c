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

use crate::lock::lock;
use crate::pb;
use crate::transport::{
    Handler, Held, Peer, Peers, Refusal, SnapshotStream, Transport, TransportError, check_welcome,
};
use crate::types::{Message, RaftId};
use delay::{DelayQueue, Route};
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
    handler: Option<Listener>,
    peers: Option<Peers>,
    links: LiteMap<RaftId, Link>,
}

/// The state of the connection to one peer.
#[derive(Default)]
struct Link {
    /// The `run` and `peer_changes` of the peer's listener when it admitted this node.
    admitted: Option<(u64, u64)>,
    down: bool,
    refusal: Option<Refusal>,
    delayed: Option<DelayQueue>,
}

impl fmt::Debug for MemoryTransport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MemoryTransport").field("addr", &self.addr).finish_non_exhaustive()
    }
}

/// Why a connection failed. It is reported after the lock is released.
enum Failure {
    Down,
    Refused(Refusal),
}

impl MemoryTransport {
    /// The address of this endpoint.
    pub fn addr(&self) -> &str {
        &self.addr
    }

    fn peer(&self, raft_id: RaftId) -> Option<(Peer, pb::Hello)> {
        let local = lock(&self.local);
        let peers = local.peers.as_ref()?;
        let peer = peers.others.iter().find(|p| p.raft_id == raft_id)?;
        Some((peer.clone(), peers.hello(peer)))
    }

    /// Performs the handshake if needed, and returns the peer's listener.
    fn connect(&self, to: RaftId) -> Result<(Peer, Listener, RaftId), Failure> {
        let (peer, hello) = self.peer(to).ok_or(Failure::Down)?;
        let listener = self.network.route(&self.addr, &peer.addr).ok_or(Failure::Down)?;
        let known = lock(&self.local).links.entry(to).or_default().admitted;
        let now = Some((listener.run, listener.peer_changes));
        if known != now {
            // The response to a hello needs the reverse direction.
            self.network.route(&peer.addr, &self.addr).ok_or(Failure::Down)?;
            let welcome = listener.handler.admit(&hello).map_err(Failure::Refused)?;
            check_welcome(&hello, &welcome).map_err(Failure::Refused)?;
        }
        let mut local = lock(&self.local);
        let link = local.links.entry(to).or_default();
        (link.admitted, link.down, link.refusal) = (now, false, None);
        Ok((peer, listener, hello.from))
    }

    fn connect_for_snapshot(&self, to: RaftId) -> Result<(Peer, Listener, RaftId), TransportError> {
        self.connect(to).map_err(|failure| match failure {
            Failure::Refused(refusal) => TransportError::Refused(refusal),
            Failure::Down => self.unreachable(&format!("raft id {to}")),
        })
    }

    fn report(&self, to: RaftId, failure: Failure) {
        let mut local = lock(&self.local);
        let Some(listener) = local.handler.clone() else { return };
        let link = local.links.entry(to).or_default();
        link.admitted = None;
        let was_down = std::mem::replace(&mut link.down, true);
        let report = match failure {
            Failure::Refused(refusal) => refusal.is_due(&mut link.refusal).then_some(refusal),
            Failure::Down => None,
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
    fn transmit(&self, peer: &Peer, listener: &Listener, from: RaftId, messages: Vec<Message>) {
        let mut copies = Vec::with_capacity(messages.len());
        let mut hub = self.network.hub();
        for message in messages {
            copies.extend(hub.draw_delays().into_iter().map(|delay| (delay, message.clone())));
        }
        drop(hub);
        let mut local = lock(&self.local);
        let delayed = &mut local.links.entry(peer.raft_id).or_default().delayed;
        let empty = delayed.as_ref().is_none_or(|f| f.is_empty());
        if empty && copies.iter().all(|((delay, _), _)| delay.is_zero()) {
            drop(local);
            deliver(listener, from, peer.raft_id, copies.into_iter().map(|(_, m)| m).collect());
            return;
        }
        let delayed = delayed.get_or_insert_with(|| {
            DelayQueue::start(Route {
                network: self.network.clone(),
                here: self.addr.clone(),
                there: peer.addr.clone(),
                from,
                to: peer.raft_id,
            })
        });
        delayed.push(listener, copies);
    }

    fn unreachable(&self, addr: &str) -> TransportError {
        TransportError::unreachable(addr, format!("no route from {}", self.addr))
    }
}

/// Passes messages to the handler, as the receiver of a stream from `from` to `to` would.
fn deliver(listener: &Listener, from: RaftId, to: RaftId, mut messages: Vec<Message>) {
    // A snapshot needs its body, so it must go through `send_snapshot`.
    messages.retain(|m| (m.from(), m.to()) == (from, to) && m.snapshot.is_none());
    if !messages.is_empty() {
        listener.handler.messages(from, messages);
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
        lock(&self.local).handler = Some(listener);
        Ok(())
    }

    fn set_peers(&self, peers: Peers) {
        let mut local = lock(&self.local);
        let Local { peers: old, links, .. } = &mut *local;
        links.retain(|id, _| {
            let with = |p: &Peers| {
                let peer = p.others.iter().find(|peer| peer.raft_id == *id)?;
                Some((peer.clone(), p.hello(peer)))
            };
            let (before, after) = (old.as_ref().and_then(with), with(&peers));
            after.is_some() && before == after
        });
        *old = Some(peers);
        let run = local.handler.as_ref().map(|listener| listener.run);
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
                Ok((peer, listener, from)) => self.transmit(&peer, &listener, from, messages),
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
        let (peer, listener, from) = self.connect_for_snapshot(message.to())?;
        sleep(self.network.delay()).await;
        let link = (self.network.clone(), self.addr.clone(), peer.addr.clone(), listener.clone());
        listener.handler.snapshot(from, message, checked_body(body, size, link)).await?;
        if self.network.route(&peer.addr, &self.addr).is_none() {
            return Err(TransportError::lost(&peer.addr, "the response was lost"));
        }
        Ok(())
    }

    async fn snapshot_held(&self, to: RaftId, file: u64) -> Result<Held, TransportError> {
        let (_, listener, from) = self.connect_for_snapshot(to)?;
        Ok(listener.handler.snapshot_held(from, file)?)
    }

    async fn call(
        &self,
        addr: &str,
        request: pb::Request,
        limit: Duration,
    ) -> Result<pb::Response, TransportError> {
        let Some(listener) = self.network.route(&self.addr, addr) else {
            return Err(self.unreachable(addr));
        };
        let answer = async {
            sleep(self.network.delay()).await;
            let there = self.network.route(&self.addr, addr);
            if there.is_none_or(|now| !now.same(&listener)) {
                return None;
            }
            let response = listener.handler.call(request).await;
            sleep(self.network.delay()).await;
            self.network.route(addr, &self.addr).map(|_| response)
        };
        let answer =
            timeout(limit, answer).await.map_err(|_| TransportError::unanswered(addr, limit))?;
        answer.ok_or_else(|| TransportError::lost(addr, "the link was cut"))
    }

    async fn close(&self) {
        let Local { handler: listener, links, .. } = std::mem::take(&mut *lock(&self.local));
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
fn checked_body(
    body: SnapshotStream,
    size: u64,
    link: (MemoryNetwork, String, String, Listener),
) -> SnapshotStream {
    stream::try_unfold((body, size, link), |(mut body, left, link)| async move {
        let chunk = body.next().await;
        let (network, from, to, listener) = &link;
        if network.route(from, to).is_none_or(|now| !now.same(listener)) {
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
