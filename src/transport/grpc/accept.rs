//! The listener, the accept loop, and the limits on accepted connections.
//!
//! A `Connection` wraps each accepted socket, for members and for clients. The HTTP stack owns it,
//! so the connection closes itself by failing a read or a write. The service reports through the
//! connection's `Activity` which streams and requests are in progress.
//!
//! Invariants:
//! - At most `max_connections` are open. Further ones wait in the socket's backlog.
//! - A connection without an admitted peer or a request is closed after the handshake timeout,
//!   whatever it sends. So unknown clients cannot occupy connection slots.
//! - A connection that was used is closed after the idle timeout, even if the client never reads.
//! - A connection is closed as soon as a newer stream replaces its own and it is otherwise unused.
//!   So a peer whose connections break silently holds only one per lane.
//! - The loop survives every error of `accept`.

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use futures::task::AtomicWaker;
use slog::{Logger, warn};
use socket2::{Domain, Protocol, Socket, Type};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, Sleep, sleep};
use tonic::transport::server::Connected;

use super::GrpcOptions;
use super::closing::Closing;
use super::socket::{explain, is_closed_by_peer};
use super::tls::{Io, PeerCertificate};
use crate::base::lock::lock;
use crate::base::logger::Throttle;
use crate::config::LONGEST_TIMEOUT;
use crate::error::Error;

/// Connections that the kernel keeps waiting for `accept`. The clients of a failed node all come
/// at once, and the kernel delays each further one by a second (R91).
const BACKLOG: i32 = 4096;
/// The delay after an error of `accept`, such as a lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// A listener that any thread can close by taking it.
pub(super) type Port = Mutex<Option<TcpListener>>;

/// Binds and listens. Needs no runtime.
///
/// # Errors
/// [`Error::Listen`] with a remedy.
pub(super) fn bind(
    addr: SocketAddr,
    options: &GrpcOptions,
) -> Result<std::net::TcpListener, Error> {
    let listen = || -> io::Result<std::net::TcpListener> {
        let socket = Socket::new(Domain::for_address(addr), Type::STREAM, Some(Protocol::TCP))?;
        // Windows rebinds a port after a restart without any option. Its SO_REUSEADDR would let
        // this process bind a port that another one is using, and it has no SO_REUSEPORT.
        if cfg!(unix) {
            socket.set_reuse_address(options.reuseaddr)?;
            #[cfg(unix)]
            socket.set_reuse_port(options.reuseport)?;
        }
        socket.bind(&addr.into())?;
        socket.listen(BACKLOG)?;
        socket.set_nonblocking(true)?;
        Ok(socket.into())
    };
    listen().map_err(|source| Error::Listen { addr: addr.to_string(), hint: hint(&source), source })
}

fn hint(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::AddrInUse if cfg!(target_os = "macos") => {
            "Another process listens there, perhaps an older run of this node, or AirPlay at the \
             ports 5000 and 7000; stop it or choose another port"
        }
        io::ErrorKind::AddrInUse => {
            "Another process listens there, perhaps an older run of this node; stop it or choose \
             another port"
        }
        io::ErrorKind::AddrNotAvailable => {
            "This machine has no such address; listen on 0.0.0.0 and set advertise_addr to the \
             one that peers use"
        }
        io::ErrorKind::PermissionDenied if cfg!(windows) => {
            "Another process holds the port, or Windows has reserved it (`netsh interface ipv4 show \
             excludedportrange tcp`); choose another port"
        }
        io::ErrorKind::PermissionDenied => "Ports below 1024 need privileges; choose a higher one",
        _ => "Check the address and the limits of the system",
    }
}

/// Accepts connections within the limits and passes them to `take`, until the transport closes.
pub(super) async fn accept_all(
    port: Arc<Port>,
    options: Arc<GrpcOptions>,
    closing: Closing,
    mut take: impl FnMut(TcpStream, OwnedSemaphorePermit),
) {
    let permits = Arc::new(Semaphore::new(options.max_connections));
    let mut throttle = Throttle::default();
    let poll = |cx: &mut Context<'_>| {
        lock(&port).as_ref().map_or(Poll::Pending, |listener| listener.poll_accept(cx))
    };

    let accepting = async {
        while let Ok(permit) = permits.clone().acquire_owned().await {
            take(accept(poll, &options.logger, &mut throttle).await, permit);
        }
    };
    tokio::select! {
        biased;
        () = closing.closed() => {}
        () = accepting => {}
    }
}

/// Accepts the next connection, and retries after every error.
pub(super) async fn accept(
    poll: impl Fn(&mut Context<'_>) -> Poll<io::Result<(TcpStream, SocketAddr)>>,
    logger: &Logger,
    throttle: &mut Throttle,
) -> TcpStream {
    loop {
        match poll_fn(&poll).await {
            Ok((io, _)) => {
                // Without this, a single message would wait for the peer's delayed ACK. A socket
                // that rejects the option is about to fail anyway.
                let _ = io.set_nodelay(true);
                return io;
            }
            // The client closed the connection while it was in the backlog.
            Err(error) if is_closed_by_peer(&error) => {}
            Err(error) => {
                if let Some(suppressed) = throttle.admit() {
                    warn!(logger, "peers cannot connect to this node; retrying";
                        "error" => explain(&error), "left_out_before" => suppressed);
                }
                sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

/// Tracks the streams and requests in progress on a connection.
#[derive(Clone, Debug, Default)]
pub(super) struct Activity {
    usage: Arc<Usage>,
    /// The certificate that the client has presented.
    pub(super) shown: PeerCertificate,
}

#[derive(Debug, Default)]
struct Usage {
    /// How many streams and requests have begun on the connection, and how many have ended.
    begun: AtomicUsize,
    ended: AtomicUsize,
    /// A newer connection has replaced this one, which closes as soon as it is idle.
    is_replaced: AtomicBool,
    /// The connection closes even if it is in use.
    aborted: AtomicBool,
    /// Wakes the connection when `is_replaced` or `aborted` is set.
    waker: AtomicWaker,
}

impl Usage {
    /// Whether a stream or request is in progress.
    fn busy(&self) -> bool {
        self.ended.load(Ordering::Relaxed) != self.begun.load(Ordering::Relaxed)
    }
}

/// A guard that marks a connection as in use, until the guard is dropped.
#[derive(Debug)]
pub(super) struct Busy(Activity);

impl Activity {
    /// Records an admitted stream or a request.
    pub(super) fn begin(self) -> Busy {
        self.usage.begun.fetch_add(1, Ordering::Relaxed);
        Busy(self)
    }
}

/// When dropped, closes the connection as soon as no stream or request is in progress.
#[derive(Debug)]
pub(super) struct HangUp(pub(super) Activity);

impl Drop for HangUp {
    fn drop(&mut self) {
        let usage = &self.0.usage;
        usage.is_replaced.store(true, Ordering::Release);
        usage.waker.wake();
    }
}

#[cfg(feature = "client")]
impl Busy {
    /// Closes the connection, even though it is in use.
    pub(super) fn abort(&self) {
        self.0.usage.aborted.store(true, Ordering::Release);
        self.0.usage.waker.wake();
    }
}

impl Drop for Busy {
    fn drop(&mut self) {
        self.0.usage.ended.fetch_add(1, Ordering::Relaxed);
    }
}

/// A connection that closes itself when it is not used.
pub(super) struct Connection {
    io: Io,
    /// The byte that `peek` has read, until it is read again.
    first: Option<u8>,
    activity: Activity,
    /// How many streams and requests had begun when the timer was set.
    begun_at_reset: usize,
    /// Runs for the handshake timeout first, and then for one idle timeout after the other.
    timer: Pin<Box<Sleep>>,
    idle_timeout: Duration,
    /// The last write blocked, because the client is not reading.
    blocked: bool,
    /// A blocked write has made progress since the timer was set.
    resumed: bool,
    /// Ready once the transport closes.
    closed: BoxFuture<'static, ()>,
    /// The connection was replaced, and closes in the next poll.
    leaving: bool,
    /// This connection's share of `max_connections`.
    permit: OwnedSemaphorePermit,
}

impl Connection {
    /// Completes the TLS handshake, if the client begins one. `None`: it has failed or timed out,
    /// or the transport has closed.
    pub(super) async fn open(
        io: TcpStream,
        options: &GrpcOptions,
        closing: Closing,
        permit: OwnedSemaphorePermit,
    ) -> Option<Self> {
        let mut timer = Box::pin(sleep(options.handshake_timeout));
        let mut closed = closing.closed().boxed();
        let (io, shown) = tokio::select! {
            biased;
            accepted = options.security.accept(io) => accepted.ok()?,
            () = &mut closed => return None,
            () = &mut timer => return None,
        };

        Some(Self {
            io,
            first: None,
            activity: Activity { usage: Arc::default(), shown },
            begun_at_reset: 0,
            timer,
            idle_timeout: options.idle_timeout.min(LONGEST_TIMEOUT),
            blocked: false,
            resumed: false,
            closed,
            leaving: false,
            permit,
        })
    }

    /// Returns the first byte after the TLS handshake. The next read returns it again.
    pub(super) async fn peek(&mut self) -> io::Result<u8> {
        let first = self.read_u8().await?;
        Ok(*self.first.insert(first))
    }

    /// Returns the socket without its first byte, for a caller that applies its own timeouts.
    pub(super) fn into_parts(self) -> (Io, Activity, OwnedSemaphorePermit) {
        (self.io, self.activity, self.permit)
    }

    /// Ready when the connection must be closed.
    fn poll_expired(&mut self, cx: &mut Context<'_>) -> Poll<io::Error> {
        let aborted = |why| Poll::Ready(io::Error::new(io::ErrorKind::ConnectionAborted, why));
        if self.closed.poll_unpin(cx).is_ready() {
            return aborted("closing");
        }

        let usage = &self.activity.usage;
        usage.waker.register(cx.waker());
        if usage.aborted.load(Ordering::Acquire) {
            return aborted("the client does not read its response");
        }
        if usage.is_replaced.load(Ordering::Acquire) && !usage.busy() {
            if self.leaving {
                return aborted("replaced by a newer connection");
            }
            // Close in the next poll, so that the final status is written first.
            self.leaving = true;
            cx.waker().wake_by_ref();
        }

        while self.timer.as_mut().poll(cx).is_ready() {
            let begun = usage.begun.load(Ordering::Relaxed);
            // The client is still reading a long response over a slow link.
            let is_reading = std::mem::take(&mut self.resumed) && begun > 0;
            // Nothing has begun during the whole timeout, and nothing is in progress.
            if begun == self.begun_at_reset && !usage.busy() && !is_reading {
                return Poll::Ready(io::Error::new(io::ErrorKind::TimedOut, "an idle connection"));
            }
            self.begun_at_reset = begun;
            self.timer.as_mut().reset(Instant::now() + self.idle_timeout);
        }
        Poll::Pending
    }

    /// Takes the result of a write. If the write has blocked, it checks the timeouts, because the
    /// HTTP stack does not read meanwhile, so `poll_read` would not check them.
    fn written<T>(
        &mut self,
        cx: &mut Context<'_>,
        wrote: Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if wrote.is_ready() {
            self.resumed |= std::mem::take(&mut self.blocked);
            return wrote;
        }
        self.blocked = true;
        self.poll_expired(cx).map(Err)
    }
}

impl Connected for Connection {
    type ConnectInfo = Activity;

    fn connect_info(&self) -> Activity {
        self.activity.clone()
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if let Some(first) = self.first.take_if(|_| buf.remaining() > 0) {
            buf.put_slice(&[first]);
            return Poll::Ready(Ok(()));
        }
        let read = Pin::new(&mut self.io).poll_read(cx, buf);
        // A client that keeps sending is also checked here, as soon as it pauses.
        if read.is_pending() { self.poll_expired(cx).map(Err) } else { read }
    }
}

impl AsyncWrite for Connection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        let wrote = Pin::new(&mut self.io).poll_write(cx, buf);
        self.written(cx, wrote)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let flushed = Pin::new(&mut self.io).poll_flush(cx);
        self.written(cx, flushed)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let shut = Pin::new(&mut self.io).poll_shutdown(cx);
        self.written(cx, shut)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let wrote = Pin::new(&mut self.io).poll_write_vectored(cx, bufs);
        self.written(cx, wrote)
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use tokio::io::AsyncWriteExt;

    use super::*;

    /// Wine refuses the second bind in any case, so the option itself is checked too.
    #[test]
    #[ignore = "real sockets"]
    fn a_port_in_use_cannot_be_bound_again() {
        let options = GrpcOptions::default();
        let first = bind("127.0.0.1:0".parse().unwrap(), &options).unwrap();
        assert_eq!(socket2::SockRef::from(&first).reuse_address().unwrap(), cfg!(unix));
        let addr = first.local_addr().unwrap();
        assert!(bind(addr, &options).unwrap_err().to_string().contains("Another process"));
    }

    /// While a write blocks, the HTTP stack does not read, so the read path cannot apply the
    /// timeout.
    #[tokio::test]
    #[ignore = "real sockets"]
    async fn a_far_end_that_never_reads_is_hung_up_on() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let _far = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (near, _) = listener.accept().await.unwrap();
        let permit = Arc::new(Semaphore::new(1)).acquire_owned().await.unwrap();
        let handshake_timeout = Duration::from_millis(100);
        let options = GrpcOptions { handshake_timeout, ..GrpcOptions::default() };
        let closer = tokio::sync::watch::Sender::new(false);
        let closing = Closing(closer.subscribe());
        let mut connection = Connection::open(near, &options, closing, permit).await.unwrap();
        let writes = async { while connection.write_all(&[0; 1 << 16]).await.is_ok() {} };
        tokio::time::timeout(Duration::from_secs(60), writes).await.expect("it is hung up on");
    }
}
