//! A connection that carries one lane in bare frames, which cost less than a gRPC stream.
//!
//! `proto/raft.proto` describes the bytes. Invariants:
//! - Memory is bounded: one frame that arrives, one that leaves, and a few signs of life.
//! - An end that hears nothing sends a ping. If it still hears nothing, it gives the connection up.
//! - A ping waits behind a frame, which can take long on a slow link. So the receiver of an incomplete frame sends
//!   signs of life unasked.

mod input;

use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::{Instant, Sleep, sleep, timeout};
use tonic::{Code, Status};

use super::status::{describe, refuse};
use crate::config::LONGEST_TIMEOUT;
use crate::transport::Refusal;
use crate::transport::shape::{self, Shaped};
use input::Input;

/// The first byte of such a connection. Neither HTTP nor TLS begins with it.
pub(super) const OPENING: u8 = 0xF1;
/// If the answer to `Exchange` has this key in its metadata, the listener takes such connections.
pub(super) const OFFER: &str = "raftline-frames";

// The kinds of frames.
const MESSAGE: u8 = 0;
const PING: u8 = 1;
const ALIVE: u8 = 2;
const REFUSAL: u8 = 3;
const FAILURE: u8 = 4;

/// The most bytes of a frame, except from a peer that was admitted.
const MAX_HANDSHAKE_FRAME: usize = 64 << 10;
/// A larger buffer is freed after its frame was sent, in bytes.
const MAX_KEPT_BUFFER: usize = 2 << 20;
/// How long the last frame may wait for room in the socket.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(100);

/// A socket, with or without TLS.
pub(super) trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}

/// See the module documentation.
pub(super) struct Frames {
    io: Box<dyn Duplex>,
    input: Input,
    /// Empty once all of it is written and flushed.
    output: Vec<u8>,
    written: usize,
    /// How long the far end may be silent before a ping, and after it.
    keepalive: (Duration, Duration),
    timer: Pin<Box<Sleep>>,
    heard: Instant,
    /// When this end last sent a sign of life.
    answered: Instant,
    pinged: bool,
}

impl Frames {
    /// The end that has accepted the connection, and has read [`OPENING`].
    pub(super) fn accepted(io: Box<dyn Duplex>, (before, after): (Duration, Duration)) -> Self {
        let keepalive = (before.min(LONGEST_TIMEOUT), after.min(LONGEST_TIMEOUT));
        let (timer, now) = (Box::pin(sleep(keepalive.0)), Instant::now());
        let (input, output) = (Input::new(MAX_HANDSHAKE_FRAME), Vec::new());
        Self {
            io,
            input,
            output,
            written: 0,
            keepalive,
            timer,
            heard: now,
            answered: now,
            pinged: false,
        }
    }

    /// The end that has made the connection.
    pub(super) fn dialled(io: Box<dyn Duplex>, keepalive: (Duration, Duration)) -> Self {
        Self { output: vec![OPENING], ..Self::accepted(io, keepalive) }
    }

    /// Takes frames of up to so many bytes from now on.
    pub(super) fn allow(&mut self, bytes: usize) {
        self.input.limit = bytes;
    }

    /// Queues a message. It leaves during [`Frames::flush`] or [`Frames::receive`].
    pub(super) fn push(&mut self, mut message: impl Shaped) {
        let extension = message.take_extension();
        self.begin(MESSAGE, message.encoded_len() + extension.len());
        message.encode_raw(&mut self.output);
        self.output.extend_from_slice(&extension);
    }

    fn begin(&mut self, kind: u8, length: usize) {
        self.output.reserve(input::HEADER + length);
        self.output.push(kind);
        // A receiver refuses the highest length.
        self.output.extend_from_slice(&u32::try_from(length).unwrap_or(u32::MAX).to_le_bytes());
    }

    /// Sends what is queued. For the end that expects no more messages.
    ///
    /// # Errors
    /// Why the connection has ended.
    pub(super) async fn flush(&mut self) -> Result<(), Status> {
        poll_fn(|cx| {
            if let Poll::Ready(Ok(())) = self.poll_flush(cx) {
                return Poll::Ready(Ok(()));
            }
            // The far end may have said why it takes nothing.
            while self.poll_message(cx)?.is_ready() {}
            if self.output.is_empty() { Poll::Ready(Ok(())) } else { Poll::Pending }
        })
        .await
    }

    /// The next message. Cancel safe.
    ///
    /// # Errors
    /// Why the connection has ended.
    pub(super) async fn receive<T: Shaped>(&mut self) -> Result<T, Status> {
        let body = poll_fn(|cx| self.poll_message(cx)).await?;
        shape::decode(body).map_err(refuse)
    }

    /// Tells the far end why the connection ends.
    pub(super) async fn close(&mut self, why: &Status) {
        let text = describe(why);
        let (kind, body) = match why.details() {
            [] => (FAILURE, text.as_bytes()),
            details => (REFUSAL, details),
        };
        self.begin(kind, body.len());
        self.output.extend_from_slice(body);
        // If this is lost, the far end is refused again when it connects the next time.
        let _ = timeout(CLOSE_TIMEOUT, poll_fn(|cx| self.poll_flush(cx))).await;
    }

    fn poll_message(&mut self, cx: &mut Context<'_>) -> Poll<Result<Bytes, Status>> {
        loop {
            match self.input.next()? {
                Some((MESSAGE, body)) => return Poll::Ready(Ok(body)),
                Some((PING, _)) => self.answer(),
                Some((ALIVE, _)) => {}
                Some((kind, body)) => return Poll::Ready(Err(ending(kind, body))),
                None => ready!(self.poll_bytes(cx))?,
            }
        }
    }

    /// Reads more. Meanwhile it sends what is queued, and keeps the time.
    fn poll_bytes(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Status>> {
        let incomplete = self.input.is_mid_frame();
        loop {
            // The far end may have said why a write fails, so its error counts after the read.
            let flushed = self.poll_flush(cx);
            match self.input.poll_read(&mut *self.io, cx).map_err(broken)? {
                Poll::Ready(0) => {
                    return Poll::Ready(Err(Status::unavailable("the peer closed the connection")));
                }
                Poll::Ready(_) => break,
                Poll::Pending => {}
            }
            let _ = flushed.map_err(broken)?;
            ready!(self.timer.as_mut().poll(cx));
            self.on_timer()?;
        }
        self.heard = Instant::now();
        if std::mem::take(&mut self.pinged) {
            self.timer.as_mut().reset(self.heard + self.keepalive.0);
        }
        if incomplete && self.heard - self.answered > self.keepalive.1 / 4 {
            self.answer();
        }
        Poll::Ready(Ok(()))
    }

    fn on_timer(&mut self) -> Result<(), Status> {
        if self.pinged {
            return Err(Status::unavailable("the peer fell silent"));
        }
        let (now, mut next) = (Instant::now(), self.heard + self.keepalive.0);
        if next <= now {
            (self.pinged, next) = (true, now + self.keepalive.1);
            self.begin(PING, 0);
        }
        self.timer.as_mut().reset(next);
        Ok(())
    }

    /// Queues a sign of life. Any bytes are one, so a far end that only pings cannot fill the memory.
    fn answer(&mut self) {
        self.answered = self.heard;
        if self.output.is_empty() {
            self.begin(ALIVE, 0);
        }
    }

    fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.output.is_empty() {
            return Poll::Ready(Ok(()));
        }
        while let Some(rest @ [_, ..]) = self.output.get(self.written..) {
            match ready!(Pin::new(&mut self.io).poll_write(cx, rest))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                count => self.written += count,
            }
        }
        ready!(Pin::new(&mut self.io).poll_flush(cx))?;
        self.written = 0;
        self.output.clear();
        self.output.shrink_to(MAX_KEPT_BUFFER);
        Poll::Ready(Ok(()))
    }
}

/// What a frame says that ends the connection.
fn ending(kind: u8, body: Bytes) -> Status {
    match kind {
        REFUSAL if body.len() <= MAX_HANDSHAKE_FRAME => {
            Status::with_details(Code::PermissionDenied, "the peer refuses", body)
        }
        FAILURE if body.len() <= MAX_HANDSHAKE_FRAME => {
            Status::unavailable(String::from_utf8_lossy(&body).replace(char::is_control, " "))
        }
        _ => refuse(Refusal::Malformed(format!("a frame of kind {kind}"))),
    }
}

fn broken(error: io::Error) -> Status {
    match error.kind() {
        io::ErrorKind::UnexpectedEof => Status::unavailable("the peer closed the connection"),
        _ => Status::unavailable(error.to_string()),
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests;
