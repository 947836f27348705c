//! Observes an outgoing connection after the HTTP stack has taken its socket.
//!
//! The stack does not report that an unused connection has ended, and often reports a failure
//! without its cause.
//!
//! So `dial` wraps the socket in an `Observed`, which records what happens to it in a `State`. The
//! owner of the connection reads that state to decide whether to reuse it, and to explain a
//! failure.

use std::future::pending;
use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, sleep_until};

use super::answers::Greeting;
use super::socket::{CertificateRefused, is_closed_by_peer};
use super::tls::{self, Io};
use crate::base::lock::lock;
use crate::transport::{Heard, TransportError};

/// A connection is replaced at least this long before a certificate of it expires.
const RETIRE_MIN: Duration = Duration::from_secs(1);
/// Maximum random extra time in milliseconds, so that a node does not replace all its connections
/// at once.
const RETIRE_JITTER_MS: u32 = 3000;

/// The observed state of one outgoing connection.
#[derive(Debug)]
pub(super) struct State {
    /// When bytes were last received.
    heard: Mutex<Instant>,
    /// How many bytes were received.
    pub(super) received: AtomicU64,
    /// The first bytes that were received, which show whether the peer speaks HTTP/2.
    greeting: Mutex<Greeting>,
    /// The peer has sent a TLS alert, or an invalid record.
    tls_failed: AtomicBool,
    closed: AtomicBool,
    /// The first error of the socket, and whether it is a [`CertificateRefused`].
    failure: OnceLock<(String, bool)>,
    /// When the connection is to be replaced, because one of its certificates is about to expire.
    retires: Option<Instant>,
}

impl State {
    /// `time_left` is the time until a certificate of the connection expires.
    pub(super) fn new(time_left: Option<Duration>) -> Self {
        let now = Instant::now();
        let jitter =
            Duration::from_millis(getrandom::u32().map_or(0, |n| n % RETIRE_JITTER_MS).into());
        // A connection that starts this close to the expiry is not replaced early: the certificate
        // was not renewed in time, so the next connection would be no better.
        let latest = RETIRE_MIN * 2 + Duration::from_millis(RETIRE_JITTER_MS.into());
        let left = time_left.filter(|left| *left > latest);

        Self {
            heard: Mutex::new(now),
            received: AtomicU64::new(0),
            greeting: Mutex::default(),
            tls_failed: AtomicBool::new(false),
            closed: AtomicBool::new(false),
            failure: OnceLock::new(),
            retires: left.and_then(|left| now.checked_add(left - RETIRE_MIN - jitter)),
        }
    }

    /// Whether a new request may use the connection: it is open, not about to expire, and has not
    /// been silent for longer than this.
    pub(super) fn is_usable(&self, max_silence: Duration) -> bool {
        !self.closed.load(Ordering::Relaxed)
            && lock(&self.heard).elapsed() <= max_silence
            && self.retires.is_none_or(|retires| Instant::now() < retires)
    }

    /// Waits until the connection is to be replaced, because a certificate of it is about to
    /// expire.
    pub(super) async fn retired(&self) {
        match self.retires {
            Some(retires) => sleep_until(retires).await,
            None => pending().await,
        }
    }

    /// The first error of the socket.
    pub(super) fn failure(&self) -> Option<&str> {
        self.failure.get().map(|(reason, _)| reason.as_str())
    }

    /// Whether the peer has answered with a TLS alert, or in another protocol.
    pub(super) fn answer(&self) -> Heard {
        let of_tls = Heard::rejection_if(self.tls_failed.load(Ordering::Relaxed));
        of_tls.max(lock(&self.greeting).heard())
    }

    /// Replaces the reason of a request's error by the socket's error, if there is one. If the peer
    /// refused the certificate, the request was not processed, and the error becomes `Unreachable`.
    pub(super) fn explain(&self, error: TransportError) -> TransportError {
        use TransportError::{Lost, Refused, Unreachable};
        let Some((reason, is_refusal)) = self.failure.get().cloned() else { return error };
        match error {
            Lost { addr, .. } if !is_refusal => Lost { addr, reason },
            Lost { addr, .. } | Unreachable { addr, .. } => Unreachable { addr, reason },
            refused @ Refused(_) => refused,
        }
    }

    /// Records an error of the socket, and returns that error.
    fn fail(&self, error: io::Error) -> io::Error {
        // A process that stops closes its connections without a TLS alert, so that is not a cause.
        if error.kind() != io::ErrorKind::UnexpectedEof {
            let is_refusal = error.get_ref().is_some_and(|e| e.is::<CertificateRefused>());
            self.failure.get_or_init(|| (error.to_string(), is_refusal));
        }
        self.tls_failed.fetch_or(error.kind() == io::ErrorKind::InvalidData, Ordering::Relaxed);
        self.closed.store(true, Ordering::Relaxed);
        error
    }
}

/// A socket that records its [`State`].
pub(super) struct Observed {
    io: Io,
    state: Arc<State>,
    /// Whether the pending write has already waited for the body of a request.
    has_given_way: bool,
}

impl Observed {
    pub(super) fn new(io: Io) -> (Self, Arc<State>) {
        let state = Arc::new(State::new(tls::time_left(&io)));
        (Self { io, state: state.clone(), has_given_way: false }, state)
    }

    /// With TLS 1.3, a server refuses a certificate after the client's handshake. A write can then
    /// fail before the alert with the reason was read. So this reads the remaining input to find
    /// the alert. That input is bounded, because the socket is broken.
    fn written<T>(&mut self, cx: &mut Context<'_>, wrote: io::Result<T>) -> Poll<io::Result<T>> {
        let Err(error) = wrote else { return Poll::Ready(wrote) };
        if !is_closed_by_peer(&error) {
            return Poll::Ready(Err(self.state.fail(error)));
        }

        let mut rest = [0; 1024];
        let error = loop {
            let mut rest = ReadBuf::new(&mut rest);
            match ready!(Pin::new(&mut self.io).poll_read(cx, &mut rest)) {
                Ok(()) if !rest.filled().is_empty() => {
                    lock(&self.state.greeting).extend(rest.filled());
                }
                Err(alert) if alert.kind() == io::ErrorKind::InvalidData => break alert,
                Ok(()) | Err(_) => break error,
            }
        };
        Poll::Ready(Err(self.state.fail(error)))
    }
}

/// Whether the fourth byte, which is the type of an HTTP/2 frame, says HEADERS. A wrong guess costs
/// only a poll.
fn begins_with_headers(bufs: &[io::IoSlice<'_>]) -> bool {
    bufs.first().is_some_and(|first| first.get(3) == Some(&1))
}

impl Drop for Observed {
    fn drop(&mut self) {
        self.state.closed.store(true, Ordering::Relaxed);
    }
}

impl AsyncRead for Observed {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        ready!(Pin::new(&mut self.io).poll_read(cx, buf)).map_err(|e| self.state.fail(e))?;

        lock(&self.state.greeting).extend(&buf.filled()[before..]);
        self.state.received.fetch_add((buf.filled().len() - before) as u64, Ordering::Relaxed);
        *lock(&self.state.heard) = Instant::now();
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Observed {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        let wrote = ready!(Pin::new(&mut self.io).poll_write(cx, buf));
        self.written(cx, wrote)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let flushed = ready!(Pin::new(&mut self.io).poll_flush(cx));
        self.written(cx, flushed)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        // hyper passes the body of a request on only after it has queued the headers. Giving way once
        // lets both share a packet, and the peer then wakes once.
        if !self.has_given_way && begins_with_headers(bufs) {
            self.has_given_way = true;
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        let wrote = ready!(Pin::new(&mut self.io).poll_write_vectored(cx, bufs));
        self.has_given_way = false;
        self.written(cx, wrote)
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }
}
