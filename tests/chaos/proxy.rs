//! A TCP proxy in front of every node, with separate fault state for every directed link.
//!
//! Nodes advertise the addresses of their proxies, so all traffic between nodes passes through
//! here. The source node of a connection is found in `/proc`, as the process that owns the other
//! socket. The nodes need not know that they are proxied.

use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use futures::FutureExt;
use raftline::testing::rng::Rng;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::{JoinError, JoinSet};

use crate::Failure;
use crate::cluster::Place;
use crate::link::{Hangs, Mode, State, carry};
use crate::resources::{Socket, sockets};

/// Process ids of the running nodes, by node id.
pub(crate) type Pids = Arc<Mutex<HashMap<u64, u32>>>;

/// One directed link.
#[derive(Debug, Default)]
struct Link {
    state: watch::Sender<State>,
    connections: AtomicUsize,
    /// Chunks delivered after the connection that carried them was reset.
    late: AtomicUsize,
    hangs: Mutex<Hangs>,
}

type Links = Arc<HashMap<(u64, u64), Arc<Link>>>;

/// All links between the nodes.
#[derive(Debug)]
pub(crate) struct Proxies {
    links: Links,
    /// Aborted when dropped.
    _tasks: JoinSet<()>,
}

impl Proxies {
    /// Listens in front of every node, at the address that it advertises.
    ///
    /// # Errors
    /// When an address is taken.
    pub(crate) async fn start(places: &[Place], pids: &Pids, seed: u64) -> Result<Self, Failure> {
        let ids: Vec<_> = places.iter().map(|p| p.id).collect();
        let pairs = ids.iter().flat_map(|a| ids.iter().map(|b| (*a, *b))).filter(|(a, b)| a != b);
        let links: Links = Arc::new(pairs.map(|pair| (pair, Arc::default())).collect());
        let mut tasks = JoinSet::new();
        for place in places {
            let listener = TcpListener::bind(place.advertise.as_str()).await?;
            let rng = Rng::new(seed ^ place.id);
            tasks.spawn(accept(listener, place.clone(), pids.clone(), Arc::clone(&links), rng));
        }
        Ok(Self { links, _tasks: tasks })
    }

    /// Sets the mode of a link.
    pub(crate) fn set(&self, from: u64, to: u64, mode: Mode) {
        if let Some(link) = self.links.get(&(from, to)) {
            link.state.send_modify(|s| s.mode = mode);
        }
    }

    /// Resets the connections of a link.
    pub(crate) fn reset(&self, from: u64, to: u64) {
        if let Some(link) = self.links.get(&(from, to)) {
            link.state.send_modify(|s| s.resets += 1);
        }
    }

    /// The links that never carried a connection.
    pub(crate) fn unused(&self) -> Vec<(u64, u64)> {
        let unused = |(_, link): &(_, &Arc<Link>)| link.connections.load(Ordering::Relaxed) == 0;
        self.links.iter().filter(unused).map(|(pair, _)| *pair).collect()
    }

    /// The number of chunks that were delivered late, see [`Mode::Late`].
    pub(crate) fn late(&self) -> usize {
        self.links.values().map(|link| link.late.load(Ordering::Relaxed)).sum()
    }

    /// The connections of a link that have hung.
    pub(crate) fn hangs(&self, from: u64, to: u64) -> Hangs {
        let Some(link) = self.links.get(&(from, to)) else { return Hangs::default() };
        *link.hangs.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn accept(listener: TcpListener, place: Place, pids: Pids, links: Links, mut rng: Rng) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => {
                // Out of descriptors, or already closed. The node will reconnect.
                let Ok((stream, _)) = accepted else { continue };
                for (source, stream) in with_diallers(stream, &listener, pids.clone()).await {
                    let Some(link) = links.get(&(source, place.id)) else { continue };
                    let rng = Rng::new(rng.next_u64());
                    let (target, link) = (place.listen.clone(), Arc::clone(link));
                    link.connections.fetch_add(1, Ordering::Relaxed);
                    connections.spawn(async move {
                        let state = link.state.subscribe();
                        // An error here closes both ends, and the nodes must handle that.
                        let late = carry(stream, &target, state, &link.hangs, rng).await;
                        link.late.fetch_add(late.unwrap_or(0), Ordering::Relaxed);
                    });
                }
            }
            Some(ended) = connections.join_next() => {
                if let Some(panic) = ended.err().filter(JoinError::is_panic) {
                    // Stop accepting connections, so that the run fails.
                    std::panic::resume_unwind(panic.into_panic());
                }
            }
        }
    }
}

/// Accepts all pending connections, and returns them and `first`, each with its source node.
///
/// Reading `/proc/net/tcp` is slow. If it were read once per connection, nodes on a busy machine
/// would time out and reconnect faster than the proxy accepts.
async fn with_diallers(
    first: TcpStream,
    listener: &TcpListener,
    pids: Pids,
) -> Vec<(u64, TcpStream)> {
    let mut streams = vec![first];
    while let Some(Ok((stream, _))) = listener.accept().now_or_never() {
        streams.push(stream);
    }
    let identify = move || {
        let table = sockets(std::process::id()).expect("Linux lists its connections");
        streams.into_iter().filter_map(|s| Some((dialler(&s, &table, &pids)?, s))).collect()
    };
    tokio::task::spawn_blocking(identify).await.expect("the table is read")
}

/// The node that opened a connection. None if its process has exited.
fn dialler(stream: &TcpStream, table: &HashMap<String, Socket>, pids: &Pids) -> Option<u64> {
    let port = stream.peer_addr().ok()?.port();
    let own = stream.local_addr().ok()?.port();
    let (inode, _) = table.iter().find(|(_, s)| (s.local, s.remote) == (port, own))?;
    let wanted = format!("socket:[{inode}]");
    let pids = pids.lock().unwrap_or_else(PoisonError::into_inner).clone();
    pids.into_iter().find(|(_, pid)| owns(*pid, &wanted)).map(|(id, _)| id)
}

fn owns(pid: u32, socket: &str) -> bool {
    let Ok(descriptors) = std::fs::read_dir(format!("/proc/{pid}/fd")) else { return false };
    descriptors
        .flatten()
        .filter_map(|d| std::fs::read_link(d.path()).ok())
        .any(|link| link.as_os_str() == socket)
}
