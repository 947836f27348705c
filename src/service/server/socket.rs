//! An accepted connection, whose input ends when its headers are overdue or it must make room.
//!
//! The socket lies below TLS and HTTP, so its timeout covers a handshake. It also keeps its *slot*,
//! one of the connections that the port allows, through an upgrade to a WebSocket.
//!
//! The socket does not close itself. Its reads report the end of the input, upon which the HTTP
//! server closes the connection. `Port` creates the sockets, and the middleware in `requests.rs`
//! tells each one through its `Activity` whether a request is open.

use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures::future::BoxFuture;
use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::{Notify, OwnedSemaphorePermit, watch};
use tokio::time::sleep;

use super::limits::Limits;
use super::requests::{Activity, Peer, Requests};

const KEEPALIVE: TcpKeepalive =
    TcpKeepalive::new().with_time(Duration::from_secs(60)).with_interval(Duration::from_secs(10));

pub(in crate::service) struct Socket {
    pub(super) tcp: TcpStream,
    pub(super) peer: Peer,
    /// Resolves when the connection is to be closed. It is None from then on, and every read
    /// reports the end of the input.
    expiry: Option<BoxFuture<'static, ()>>,
    /// Whether the last write was pending. TLS may then still hold the end of a response, so the
    /// connection does not expire meanwhile.
    is_write_blocked: bool,
    _slot: OwnedSemaphorePermit,
}

impl Socket {
    pub(super) fn new(
        tcp: TcpStream,
        addr: SocketAddr,
        slot: OwnedSemaphorePermit,
        requests: Arc<Requests>,
        limits: Limits,
        evict: Arc<Notify>,
    ) -> Self {
        // The small messages of a mounted node must not wait for an acknowledgement.
        let _ = tcp.set_nodelay(true);
        let _ = SockRef::from(&tcp).set_tcp_keepalive(&KEEPALIVE);

        let (activity, watched) =
            watch::channel(Activity { open_requests: 0, awaits_headers: true, is_http2: false });
        Self {
            tcp,
            peer: Peer { addr, activity, requests },
            expiry: Some(Box::pin(expire(watched, limits, evict))),
            is_write_blocked: false,
            _slot: slot,
        }
    }
}

/// Resolves when the connection is to be closed.
///
/// That happens if the headers of a request are overdue, or if the connection has been idle for
/// `min_idle` and the port signals through `evict` that it needs the slot. Each change of the
/// activity restarts both timers.
async fn expire(mut activity: watch::Receiver<Activity>, limits: Limits, evict: Arc<Notify>) {
    loop {
        let now = *activity.borrow_and_update();
        let evicted = async {
            sleep(limits.min_idle).await;
            evict.notified().await;
        };
        tokio::select! {
            biased;
            Ok(()) = activity.changed() => continue,
            () = sleep(limits.header_timeout), if now.awaits_headers => {}
            () = evicted, if now.open_requests == 0 => {}
            else => return,
        }
        // `changed` also stays pending if the task has used up its cooperative budget in tokio, so
        // look again before the connection is closed.
        if !activity.has_changed().unwrap_or(false) {
            return;
        }
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let Some(expiry) = &mut this.expiry else { return Poll::Ready(Ok(())) };

        let read = Pin::new(&mut this.tcp).poll_read(cx, buf);
        if read.is_ready() {
            // Input on an idle HTTP/1 connection begins a request, and the timeout for its headers.
            this.peer.activity.send_if_modified(|now| {
                let begins = now.open_requests == 0 && !now.awaits_headers && !now.is_http2;
                now.awaits_headers |= begins;
                begins
            });
        } else if !this.is_write_blocked {
            // No input is waiting. Once the connection has expired, a read of no bytes reports its
            // end.
            ready!(expiry.as_mut().poll(cx));
            this.expiry = None;
            return Poll::Ready(Ok(()));
        }
        read
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(buf)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.tcp).poll_write_vectored(cx, bufs);
        if self.is_write_blocked && written.is_ready() {
            // A read does not poll `expiry` while a write is blocked, so wake the task to read again.
            cx.waker().wake_by_ref();
        }
        self.is_write_blocked = written.is_pending();
        written
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.tcp).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.tcp).poll_shutdown(cx)
    }
}
