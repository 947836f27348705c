//! A transport for the libraries that have none: frames over TCP.
//!
//! A frame is `length u32 | body`, in little endian. The sender writes all queued frames at once.
//! Frames of one connection arrive in order.

use std::io;

use futures::stream::{self, BoxStream, StreamExt};
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex, mpsc};

const BUFFER: usize = 64 << 10;
/// Maximum number of frames per write.
const GATHER: usize = 256;

/// One end of a connection. Dropping it closes the connection after the queued frames.
pub struct Connection {
    /// Takes the bodies to send.
    pub outgoing: mpsc::UnboundedSender<Vec<u8>>,
    /// Yields the bodies that arrive, and ends with the connection.
    pub incoming: BoxStream<'static, Vec<u8>>,
}

/// Sends to one address. It connects when it is first used, and again after a connection broke.
pub struct Caller {
    addr: String,
    outgoing: Mutex<Option<mpsc::UnboundedSender<Vec<u8>>>>,
}

impl Connection {
    /// Connects to this address.
    pub async fn open(addr: &str) -> io::Result<Self> {
        Self::new(TcpStream::connect(addr).await?)
    }

    fn new(stream: TcpStream) -> io::Result<Self> {
        stream.set_nodelay(true)?;
        let (from, to) = stream.into_split();
        let (outgoing, queue) = mpsc::unbounded_channel();
        tokio::spawn(write(to, queue));
        let from = BufReader::with_capacity(BUFFER, from);
        let incoming =
            stream::unfold(from, |mut from| async { Some((read(&mut from).await.ok()?, from)) });
        Ok(Self { outgoing, incoming: incoming.fuse().boxed() })
    }
}

impl Caller {
    /// Creates a sender for this address, without connecting yet.
    pub fn new(addr: impl Into<String>) -> Self {
        Self { addr: addr.into(), outgoing: Mutex::new(None) }
    }

    /// Sends a frame without waiting for a response.
    pub async fn post(&self, body: Vec<u8>) -> io::Result<()> {
        let mut held = self.outgoing.lock().await;
        let outgoing = match held.take().filter(|outgoing| !outgoing.is_closed()) {
            Some(outgoing) => outgoing,
            None => Connection::open(&self.addr).await?.outgoing,
        };
        held.insert(outgoing).send(body).map_err(|_| broken())
    }
}

/// Runs the handler in a task of its own for each connection that is made to this address.
pub async fn accept<H, F>(addr: &str, handler: H) -> io::Result<()>
where
    H: Fn(Connection) -> F + Send + 'static,
    F: Future<Output: Send> + Send + 'static,
{
    let listener = TcpListener::bind(addr).await?;
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            if let Ok(connection) = Connection::new(stream) {
                tokio::spawn(handler(connection));
            }
        }
    });
    Ok(())
}

/// Listens on `addr` and passes the body of every frame to `handler`, in order. Sends no responses.
pub async fn take<H>(addr: &str, handler: H) -> io::Result<()>
where
    H: Fn(Vec<u8>) + Clone + Send + 'static,
{
    accept(addr, move |mut connection| {
        let handler = handler.clone();
        async move {
            while let Some(body) = connection.incoming.next().await {
                handler(body);
            }
        }
    })
    .await
}

/// The error of a connection that has ended.
pub fn broken() -> io::Error {
    io::Error::new(io::ErrorKind::BrokenPipe, "the connection is lost")
}

async fn read(from: &mut BufReader<OwnedReadHalf>) -> io::Result<Vec<u8>> {
    let mut body = vec![0; from.read_u32_le().await? as usize];
    from.read_exact(&mut body).await?;
    Ok(body)
}

/// Writes until the sender or the connection is gone.
async fn write(mut to: OwnedWriteHalf, mut queue: mpsc::UnboundedReceiver<Vec<u8>>) {
    let (mut bodies, mut bytes) = (Vec::new(), Vec::new());
    while queue.recv_many(&mut bodies, GATHER).await > 0 {
        bytes.clear();
        for body in bodies.drain(..) {
            bytes.extend_from_slice(&(body.len() as u32).to_le_bytes());
            bytes.extend_from_slice(&body);
        }
        if to.write_all(&bytes).await.is_err() {
            return;
        }
    }
}
