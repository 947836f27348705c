//! A complete transport over plain TCP, written with the public API only.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;
use std::{fmt, io};

use raftline::transport::wire::{Connection, serve};
use raftline::transport::{Handler, Held, Peers, SnapshotStream, Transport, TransportError};
use raftline::{Config, Message, RaftId, async_trait, pb};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout_at};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// Messages that may wait on one lane. Further ones are dropped, and Raft sends them again.
const QUEUE: usize = 1024;

pub(crate) struct Tcp {
    listener: Mutex<Option<std::net::TcpListener>>,
    handler: OnceLock<Arc<dyn Handler>>,
    links: Mutex<HashMap<RaftId, Link>>,
    server: Mutex<JoinSet<()>>,
}

/// The two lanes to a peer. Dropping it closes them.
struct Link {
    addr: String,
    hello: pb::Hello,
    lanes: [mpsc::Sender<Message>; 2],
    _tasks: JoinSet<()>,
}

impl fmt::Debug for Tcp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Tcp")
    }
}

impl Tcp {
    /// Listens on a free port of the loopback interface, and returns its address.
    pub(crate) fn bind() -> (Arc<dyn Transport>, String) {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let addr = listener.local_addr().unwrap().to_string();
        let (listener, handler) = (Mutex::new(Some(listener)), OnceLock::new());
        (
            Arc::new(Self { listener, handler, links: Mutex::default(), server: Mutex::default() }),
            addr,
        )
    }

    async fn connect_to_peer(&self, to: RaftId) -> Result<Connection, TransportError> {
        let link = self.links.lock().unwrap().get(&to).map(|l| (l.addr.clone(), l.hello.clone()));
        let (addr, hello) = link.ok_or_else(|| unreachable(&to.to_string(), "not a member"))?;
        connect(&addr, Instant::now() + CONNECT_TIMEOUT).await?.handshake(hello).await
    }
}

#[async_trait]
impl Transport for Tcp {
    fn start(&self, handler: Arc<dyn Handler>) -> io::Result<()> {
        let listener = self.listener.lock().unwrap().take().ok_or(io::ErrorKind::AddrInUse)?;
        listener.set_nonblocking(true)?;
        let listener = TcpListener::from_std(listener)?;
        let handler = self.handler.get_or_init(|| handler).clone();
        self.server.lock().unwrap().spawn(async move {
            let mut connections = JoinSet::new();
            loop {
                while connections.try_join_next().is_some() {}
                let Ok((socket, _)) = listener.accept().await else {
                    sleep(RETRY_DELAY).await;
                    continue;
                };
                let handler = handler.clone();
                connections.spawn(async move {
                    socket.set_nodelay(true)?;
                    serve(socket, &*handler, Config::default().message_size()).await
                });
            }
        });
        Ok(())
    }

    fn set_peers(&self, peers: Peers) {
        let (handler, mut links) = (self.handler.get().unwrap(), self.links.lock().unwrap());
        let mut old = std::mem::take(&mut *links);
        for peer in &peers.others {
            let (addr, hello) = (peer.addr.clone(), handler.hello(&peers, peer));
            let kept = old.remove(&peer.raft_id).filter(|l| l.addr == addr && l.hello == hello);
            let link = kept.unwrap_or_else(|| {
                let mut tasks = JoinSet::new();
                let lanes = [(); 2].map(|()| {
                    let (lane, queue) = mpsc::channel(QUEUE);
                    tasks.spawn(run_lane(addr.clone(), hello.clone(), queue, handler.clone()));
                    lane
                });
                Link { addr, hello, lanes, _tasks: tasks }
            });
            links.insert(peer.raft_id, link);
        }
    }

    fn send(&self, messages: Vec<Message>) {
        let links = self.links.lock().unwrap();
        for message in messages {
            let to = message.to();
            let lane = links.get(&to).map(|link| &link.lanes[usize::from(message.is_bulk())]);
            if lane.is_none_or(|lane| lane.try_send(message).is_err()) {
                self.handler.get().unwrap().unreachable(to);
            }
        }
    }

    async fn send_snapshot(&self, m: Message, body: SnapshotStream) -> Result<(), TransportError> {
        self.connect_to_peer(m.to()).await?.send_snapshot(m, body).await
    }

    async fn snapshot_held(&self, to: RaftId, file: u64) -> Result<Held, TransportError> {
        self.connect_to_peer(to).await?.snapshot_held(file).await
    }

    async fn call(
        &self,
        addr: &str,
        request: pb::Request,
        timeout: Duration,
    ) -> Result<pb::Response, TransportError> {
        let deadline = Instant::now() + timeout;
        let response = timeout_at(deadline, connect(addr, deadline).await?.call(request)).await;
        response.map_err(|e| TransportError::Lost { addr: addr.into(), reason: e.to_string() })?
    }

    async fn close(&self) {
        self.links.lock().unwrap().clear();
        let mut server = std::mem::take(&mut *self.server.lock().unwrap());
        server.shutdown().await;
    }
}

/// Keeps one lane connected until its link is dropped.
async fn run_lane(
    addr: String,
    hello: pb::Hello,
    mut queue: mpsc::Receiver<Message>,
    handler: Arc<dyn Handler>,
) {
    loop {
        let session = async {
            let connection = connect(&addr, Instant::now() + CONNECT_TIMEOUT).await?;
            let connection = connection.handshake(hello.clone()).await?;
            handler.connected(hello.to, None);
            connection.send(&mut queue).await
        };
        match session.await {
            Ok(()) => return,
            Err(TransportError::Refused(refusal)) => handler.refused(hello.to, refusal),
            Err(error) => handler.connected(hello.to, Some(error.to_string())),
        }
        while queue.try_recv().is_ok() {}
        handler.unreachable(hello.to);
        sleep(RETRY_DELAY).await;
    }
}

async fn connect(addr: &str, deadline: Instant) -> Result<Connection, TransportError> {
    let socket = timeout_at(deadline, TcpStream::connect(addr)).await;
    let socket = socket.map_err(|e| unreachable(addr, e))?.map_err(|e| unreachable(addr, e))?;
    socket.set_nodelay(true).map_err(|e| unreachable(addr, e))?;
    Ok(Connection::new(addr, socket))
}

fn unreachable(addr: &str, reason: impl ToString) -> TransportError {
    TransportError::Unreachable { addr: addr.to_owned(), reason: reason.to_string() }
}
