//! The listener, the accept loop, and what a connection may cost.
//!
//! Invariants:
//! - at most `max_connections` are open; more wait in the backlog of the socket;
//! - a connection on which no peer was admitted and no request made within the handshake timeout
//!   is closed, whatever else it says or does not say: strangers cannot hold connections;
//! - a connection that was used and is idle is closed later, also one whose far end reads nothing;
//! - a connection whose stream was taken over by a newer one is closed at once, unless something
//!   else goes on there: a peer whose links break again and again without our being told holds one
//!   connection per lane, not all that it ever opened;
//! - the loop outlives every error of `accept`.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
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
use super::tls::{Accepted, PeerCertificate};
use crate::config::LONGEST_TIMEOUT;
use crate::error::Error;
use crate::logger::Throttle;

/// Connections that the kernel keeps waiting for `accept`.
const BACKLOG: i32 = 1024;
/// The pause after an error of `accept`: file descriptors may be used up.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Binds and listens, without a runtime.
///
/// # Errors
/// [`Error::Listen`] with what to do.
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

/// Hands on the connections of a listener, within the limits. Ends when the transport closes.
pub(super) async fn accept_all(
    listener: TcpListener,
    options: Arc<GrpcOptions>,
    closing: Closing,
    mut take: impl FnMut(Connection),
) {
    let permits = Arc::new(Semaphore::new(options.max_connections));
    let mut throttle = Throttle::default();
    let accepting = async {
        while let Ok(permit) = permits.clone().acquire_owned().await {
            let io = accept(&listener, &options.logger, &mut throttle).await;
            take(Connection::new(io, &options, closing.clone(), permit));
        }
    };
    tokio::select! {
        biased;
        () = closing.clone().closed() => {}
        () = accepting => {}
    }
}

async fn accept(listener: &TcpListener, logger: &Logger, throttle: &mut Throttle) -> TcpStream {
    loop {
        match listener.accept().await {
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

/// What a connection is used for: streams and requests in progress.
#[derive(Clone, Debug, Default)]
pub(super) struct Activity {
    usage: Arc<Usage>,
    /// The certificate of the far end.
    pub(super) shown: PeerCertificate,
}

#[derive(Debug, Default)]
struct Usage {
    begun: AtomicUsize,
    ended: AtomicUsize,
    /// Nobody needs the connection any more.
    over: AtomicBool,
    /// Wakes the connection to see that.
    waker: AtomicWaker,
}

impl Usage {
    /// Whether something goes on.
    fn busy(&self) -> bool {
        self.ended.load(Ordering::Relaxed) != self.begun.load(Ordering::Relaxed)
    }
}

/// A use of a connection; ends on drop.
#[derive(Debug)]
pub(super) struct Busy(Activity);

impl Activity {
    /// A peer was admitted, or a request made.
    pub(super) fn begin(self) -> Busy {
        self.usage.begun.fetch_add(1, Ordering::Relaxed);
        Busy(self)
    }
}

/// Closes a connection that nobody needs any more, on drop; not while something goes on there.
#[derive(Debug)]
pub(super) struct HangUp(pub(super) Activity);

impl Drop for HangUp {
    fn drop(&mut self) {
        let usage = &self.0.usage;
        usage.over.store(true, Ordering::Release);
        usage.waker.wake();
    }
}

impl Drop for Busy {
    fn drop(&mut self) {
        self.0.usage.ended.fetch_add(1, Ordering::Relaxed);
    }
}

/// A connection that closes itself when it is not used.
pub(super) struct Connection {
    io: Accepted,
    /// The first byte, while it waits to be read again.
    first: Option<u8>,
    activity: Activity,
    /// Uses that had begun when the timer was set.
    seen: usize,
    timer: Pin<Box<Sleep>>,
    idle: Duration,
    /// The far end takes nothing at the moment.
    blocked: bool,
    /// It did, and has taken something since the timer was set.
    resumed: bool,
    closed: BoxFuture<'static, ()>,
    /// Nobody needs it any more, which was seen before.
    leaving: bool,
    permit: OwnedSemaphorePermit,
}

impl Connection {
    fn new(
        io: TcpStream,
        options: &GrpcOptions,
        closing: Closing,
        permit: OwnedSemaphorePermit,
    ) -> Self {
        let (io, shown) = options.security.accept(io);
        Self {
            io,
            first: None,
            activity: Activity { usage: Arc::default(), shown },
            seen: 0,
            timer: Box::pin(sleep(options.handshake_timeout)),
            idle: options.idle_timeout.min(LONGEST_TIMEOUT),
            blocked: false,
            resumed: false,
            closed: closing.closed().boxed(),
            leaving: false,
            permit,
        }
    }

    /// The first byte after the handshake of TLS. The next read returns it again.
    pub(super) async fn peek(&mut self) -> io::Result<u8> {
        let first = self.read_u8().await?;
        Ok(*self.first.insert(first))
    }

    /// The socket after its first byte, for an owner that keeps the time itself.
    pub(super) fn into_parts(self) -> (Accepted, Activity, OwnedSemaphorePermit) {
        (self.io, self.activity, self.permit)
    }

    /// Whether it is time to hang up.
    fn poll_expired(&mut self, cx: &mut Context<'_>) -> Poll<io::Error> {
        if self.closed.poll_unpin(cx).is_ready() {
            return Poll::Ready(io::Error::new(io::ErrorKind::ConnectionAborted, "closing"));
        }
        let usage = &self.activity.usage;
        usage.waker.register(cx.waker());
        if usage.over.load(Ordering::Acquire) && !usage.busy() {
            if self.leaving {
                let error = io::Error::new(io::ErrorKind::ConnectionAborted, "taken over");
                return Poll::Ready(error);
            }
            // Not in this turn: the far end, if it is there, is being told why.
            self.leaving = true;
            cx.waker().wake_by_ref();
        }
        while self.timer.as_mut().poll(cx).is_ready() {
            let usage = &self.activity.usage;
            let begun = usage.begun.load(Ordering::Relaxed);
            // An answer that is long, on a slow link, is still being taken.
            let taking = std::mem::take(&mut self.resumed) && begun > 0;
            if begun == self.seen && !usage.busy() && !taking {
                let error = io::Error::new(io::ErrorKind::TimedOut, "an idle connection");
                return Poll::Ready(error);
            }
            self.seen = begun;
            self.timer.as_mut().reset(Instant::now() + self.idle);
        }
        Poll::Pending
    }
}

impl Connection {
    /// Where the far end takes nothing, nothing is read either: its time is up here, too.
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
        // A stranger that always has bytes for us is met here too, once it pauses.
        if read.is_pending()
            && let Poll::Ready(error) = self.poll_expired(cx)
        {
            return Poll::Ready(Err(error));
        }
        read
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

    use super::super::closing::closing;
    use super::*;

    /// Wine refuses the second bind in any case, so the option itself is checked too.
    #[test]
    fn a_port_in_use_cannot_be_bound_again() {
        let options = GrpcOptions::default();
        let first = bind("127.0.0.1:0".parse().unwrap(), &options).unwrap();
        assert_eq!(socket2::SockRef::from(&first).reuse_address().unwrap(), cfg!(unix));
        let addr = first.local_addr().unwrap();
        assert!(bind(addr, &options).unwrap_err().to_string().contains("Another process"));
    }

    /// While what was written waits, the HTTP stack reads nothing, and would never notice the time.
    #[tokio::test]
    async fn a_far_end_that_never_reads_is_hung_up_on() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let _far = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (near, _) = listener.accept().await.unwrap();
        let permit = Arc::new(Semaphore::new(1)).acquire_owned().await.unwrap();
        let handshake_timeout = Duration::from_millis(100);
        let options = GrpcOptions { handshake_timeout, ..GrpcOptions::default() };
        let (_closer, closing) = closing();
        let mut connection = Connection::new(near, &options, closing, permit);
        let writes = async { while connection.write_all(&[0; 1 << 16]).await.is_ok() {} };
        tokio::time::timeout(Duration::from_secs(60), writes).await.expect("it is hung up on");
    }
}
