//! Bounds the responses that clients have not read, for each stream, each connection and the node.
//!
//! A client that sends requests and reads no responses could fill the node's memory. So `routes`
//! wraps each response body in a `ResponseBody`, which passes the bytes to the HTTP stack in
//! *parts*. The stack drops a part once it has written it, and that drop updates the counters.
//! There is *room* while the unwritten bytes are below `max_response_bytes`. Once a second, a
//! *sweep* looks for *stalled* streams, whose parts are not being written.
//!
//! Invariants:
//! - A response counts until the connection has written it.
//! - A stream pauses while its client does not read.
//! - A connection that reads its responses gets small ones, whatever the others hold.
//! - If a large one lacks room, the connections with stalled streams are closed.

use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, Weak};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use futures::task::AtomicWaker;
use hyper::body::Frame;
use slab::Slab;
use tokio::time::sleep;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::Body as HttpBody;

use super::{Call, Limits, Peer, exceeds_share};
use crate::base::lock::lock;
use crate::client::serve::metrics::Limit;
use crate::error::Result;
use crate::transport::grpc::outside::InUse;

/// A smaller response counts as this many bytes, for its stream and its buffer.
pub(in crate::client::serve) const SMALL_RESPONSE: usize = 16 << 10;
/// A larger response is written in parts of this size, which show that the client reads.
pub(in crate::client::serve) const PART: usize = 64 << 10;
/// A stream pauses with this many unwritten parts. If it were one, the trailers of a response could
/// not be written together with its last part.
const MAX_PARTS: usize = 2;
/// A connection with fewer unread responses can make calls, however large those are.
const FREE_RESPONSES: usize = 4;
/// A stream is stalled after this many seconds without a written part.
const STALL_SECONDS: u64 = 2;
/// The first and the longest pause of a watcher that waits for room.
const PAUSES: [Duration; 2] = [Duration::from_millis(2), Duration::from_millis(250)];

/// The unread responses of a node.
#[derive(Debug, Default)]
pub(super) struct Responses {
    bytes: AtomicUsize,
    /// Whether a response has lacked room since the last sweep.
    is_short: AtomicBool,
    /// How often [`Limits::sweep`] has run, which is once a second.
    sweeps: AtomicU64,
    streams: Mutex<Slab<Weak<Stream>>>,
}

impl Limits {
    /// Whether a watcher may send this many bytes now. Watchers leave half of the room to answers.
    pub(in crate::client::serve) fn has_room(&self, bytes: usize) -> bool {
        bytes <= SMALL_RESPONSE
            || self.responses.bytes.load(Relaxed) <= self.options.max_response_bytes / 2
    }

    /// Waits until a watcher may send a large response. It polls, because a paused stream would
    /// keep its place in a queue, and block those behind it.
    pub(in crate::client::serve) async fn room(&self) {
        let [mut pause, longest] = PAUSES;
        // Any large size will do, because the result does not depend on it.
        while !self.has_room(usize::MAX) {
            self.responses.is_short.store(true, Relaxed);
            sleep(pause).await;
            pause = longest.min(pause * 2);
        }
    }

    /// Closes the connections that do not read. Called once a second.
    pub(super) fn sweep(&self) {
        let is_short = self.responses.is_short.swap(false, Relaxed);
        let now = self.responses.sweeps.fetch_add(1, Relaxed);
        let streams: Vec<_> =
            lock(&self.responses.streams).iter().filter_map(|(_, s)| s.upgrade()).collect();

        for stream in streams.iter().filter(|stream| stream.parts.load(Relaxed) > 0) {
            // The seconds since a part of this stream was last written.
            let seconds = stream.stalled_seconds.fetch_add(1, Relaxed);
            let is_idle = Duration::from_secs(seconds) >= self.options.idle_timeout
                && stream.bytes.load(Relaxed) > MAX_PARTS * SMALL_RESPONSE;
            // On a slow link, the streams of a connection take turns. So a stream does not count as
            // unread while its connection writes the parts of another one.
            let unread = seconds.min(now.saturating_sub(stream.peer.read_at.load(Relaxed)));
            if is_idle || (is_short && unread >= STALL_SECONDS) {
                self.note(Limit::ResponseBytes, self.options.max_response_bytes);
                stream.in_use.iter().for_each(InUse::close);
            }
        }
    }
}

impl Call {
    /// Fails if the connection has more than its share of unread responses, or if a response of
    /// this size is large and the node has no room. A size of 0 checks only the connection.
    pub(in crate::client::serve) fn check_room(&self, bytes: usize) -> Result<()> {
        let Self { limits, peer, .. } = self;
        let all = limits.responses.bytes.load(Relaxed);
        let bound = limits.options.max_response_bytes;
        let is_behind = peer.responses.load(Relaxed) >= FREE_RESPONSES
            && exceeds_share(peer.response_bytes.load(Relaxed), all, bound);
        if is_behind || (bytes > SMALL_RESPONSE && all >= bound) {
            limits.responses.is_short.store(true, Relaxed);
            return Err(limits.overloaded(Limit::ResponseBytes, bound));
        }
        Ok(())
    }

    /// Counts a large answer until it is encoded for the connection, if there is room for it.
    pub(in crate::client::serve) fn answer(&self, bytes: Bytes) -> Result<Bytes> {
        if bytes.len() <= SMALL_RESPONSE {
            return Ok(bytes);
        }
        self.check_room(bytes.len())?;
        Ok(Stream::new(self.limits.clone(), self.peer.clone(), None).count(bytes))
    }

    /// Counts a response of this size that its stream has not taken yet.
    pub(in crate::client::serve) fn count_unread(&self, size: usize) -> Unread {
        let stream = Stream::new(self.limits.clone(), self.peer.clone(), None);
        Unread { _charge: stream.charge(Bytes::new(), size.max(SMALL_RESPONSE)) }
    }
}

/// Counts a response until it is dropped.
pub(in crate::client::serve) struct Unread {
    _charge: Unsent,
}

/// The unwritten responses of one call. `in_use` can close its connection. It is None if the value
/// only counts a response that has not reached the HTTP stack yet.
#[derive(Debug)]
struct Stream {
    limits: Arc<Limits>,
    peer: Arc<Peer>,
    in_use: Option<InUse>,
    /// Its key in `Responses::streams`.
    key: usize,
    bytes: AtomicUsize,
    /// How many parts the HTTP stack has taken, but not written.
    parts: AtomicUsize,
    /// How many sweeps have found unwritten parts since a part was last written.
    stalled_seconds: AtomicU64,
    /// Wakes the paused body when a part was written.
    written: AtomicWaker,
}

impl Stream {
    fn new(limits: Arc<Limits>, peer: Arc<Peer>, in_use: Option<InUse>) -> Arc<Self> {
        Arc::new_cyclic(|stream| {
            let key = lock(&limits.responses.streams).insert(stream.clone());
            Self {
                limits,
                peer,
                in_use,
                key,
                bytes: AtomicUsize::new(0),
                parts: AtomicUsize::new(0),
                stalled_seconds: AtomicU64::new(0),
                written: AtomicWaker::new(),
            }
        })
    }

    /// The counters of a response, each with its amount.
    fn charges(&self, size: usize) -> [(&AtomicUsize, usize); 4] {
        let Self { limits, peer, bytes, .. } = self;
        let all = &limits.responses.bytes;
        [(bytes, size), (&peer.response_bytes, size), (all, size), (&peer.responses, 1)]
    }

    /// Counts a response against the limits until the returned bytes are dropped.
    fn count(self: &Arc<Self>, response: Bytes) -> Bytes {
        let size = response.len().max(SMALL_RESPONSE);
        Bytes::from_owner(self.charge(response, size))
    }

    fn charge(self: &Arc<Self>, response: Bytes, size: usize) -> Unsent {
        for (counter, amount) in self.charges(size) {
            counter.fetch_add(amount, Relaxed);
        }
        Unsent::Response(response, size, self.clone())
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        lock(&self.limits.responses.streams).try_remove(self.key);
    }
}

/// Bytes that the HTTP stack drops once they are written, or their stream has ended.
enum Unsent {
    /// A whole response, with the size that it counts as. It lives until its last part is dropped.
    Response(Bytes, usize, Arc<Stream>),
    /// A slice of a response, of at most `PART` bytes.
    Part(Bytes, Arc<Stream>),
}

impl AsRef<[u8]> for Unsent {
    fn as_ref(&self) -> &[u8] {
        let (Self::Response(bytes, ..) | Self::Part(bytes, _)) = self;
        bytes
    }
}

impl Drop for Unsent {
    fn drop(&mut self) {
        match self {
            Self::Response(_, size, stream) => {
                for (counter, amount) in stream.charges(*size) {
                    counter.fetch_sub(amount, Relaxed);
                }
            }
            Self::Part(bytes, stream) => {
                if bytes.len() == PART {
                    let now = stream.limits.responses.sweeps.load(Relaxed);
                    stream.peer.read_at.store(now, Relaxed);
                }
                stream.parts.fetch_sub(1, Relaxed);
                stream.stalled_seconds.store(0, Relaxed);
                stream.written.wake();
            }
        }
    }
}

/// Passes the responses of a call to the HTTP stack in parts, and pauses while [`MAX_PARTS`] of them
/// are unwritten.
pub(in crate::client::serve) struct ResponseBody {
    body: Body,
    /// What the HTTP stack has not taken of the current response.
    rest: Bytes,
    stream: Arc<Stream>,
}

impl ResponseBody {
    pub(in crate::client::serve) fn new(
        body: Body,
        limits: Arc<Limits>,
        peer: Arc<Peer>,
        in_use: Option<InUse>,
    ) -> Self {
        Self { body, rest: Bytes::new(), stream: Stream::new(limits, peer, in_use) }
    }
}

impl HttpBody for ResponseBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let Self { body, rest, stream } = &mut *self;
        // The connection runs on this thread, so no part is written between the check and the
        // registration of the waker.
        if stream.parts.load(Relaxed) >= MAX_PARTS {
            stream.written.register(cx.waker());
            return Poll::Pending;
        }

        if rest.is_empty() {
            match ready!(Pin::new(body).poll_frame(cx)).transpose()?.map(Frame::into_data) {
                Some(Ok(response)) => *rest = stream.count(response),
                Some(Err(trailers)) => return Poll::Ready(Some(Ok(trailers))),
                None => return Poll::Ready(None),
            }
        }

        let part = if rest.len() > PART { rest.split_to(PART) } else { std::mem::take(rest) };
        stream.parts.fetch_add(1, Relaxed);
        let counted = Bytes::from_owner(Unsent::Part(part, stream.clone()));
        Poll::Ready(Some(Ok(Frame::data(counted))))
    }

    fn is_end_stream(&self) -> bool {
        self.rest.is_empty() && self.body.is_end_stream()
    }
}
