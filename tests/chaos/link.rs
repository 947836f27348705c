//! Forwards the TCP connections of a directed link, and injects network faults.
//!
//! The link from A to B carries the connections that A opened: A's messages, and the responses to
//! them. Messages that B initiates use the link from B to A. Bytes within a connection stay in
//! order, as TCP requires. Reordering happens only across connections ([`Mode::Late`]).

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Duration;

use futures::FutureExt;
use futures::future::FusedFuture;
use raftline::testing::rng::Rng;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout};

const CHUNK: usize = 16 << 10;
/// Number of chunks buffered between reader and writer. Beyond that, TCP backpressure applies.
const QUEUE: usize = 64;
/// How long a connection may still deliver buffered data after its source was reset.
const LATE: Duration = Duration::from_secs(3);
/// The largest chunk that [`Mode::DropLarge`] lets pass, in bytes.
const MTU: usize = 1400;
/// The bytes by which [`Mode::Silence`] selects a connection.
pub(crate) const MARKER: &[u8] = b"this-connection-goes-silent";
/// The first bytes of a connection with gRPC.
const HTTP2: &[u8] = b"PRI * HTTP/2";

/// The fault that is active on a link.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) enum Mode {
    /// Forwards everything.
    #[default]
    Open,
    /// Holds all data without losing it: a silent partition that TCP waits out.
    Hold,
    /// Resets connections and refuses new ones: a partition that the nodes notice.
    Refuse,
    /// Delays every chunk by one to two times this duration.
    Delay(Duration),
    /// Limits the bandwidth, in bytes per second.
    Throttle(u64),
    /// Gives each connection its own random delay, up to this duration. Data in flight at a reset
    /// is still delivered, possibly after data of the next connection.
    Late(Duration),
    /// A direction of a connection hangs at its first chunk above [`MTU`], as with a wrong MTU.
    DropLarge,
    /// The first connection that carries [`MARKER`] hangs, both ways or towards the target. In the
    /// second case, the target can still send one chunk.
    Silence { is_mutual: bool },
}

/// The state of a link, which its connection tasks watch.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct State {
    pub(crate) mode: Mode,
    /// Incremented to reset all open connections.
    pub(crate) resets: u64,
}

/// The connections of a link that have hung. A direction that hangs delivers nothing more, not even
/// its end, whatever mode follows.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Hangs {
    pub(crate) count: usize,
    /// For how long the first one that its source gave up had hung.
    pub(crate) given_up_after: Option<Duration>,
}

/// Decides whether one connection hangs, and records that for its link.
struct Hang<'a> {
    all: &'a Mutex<Hangs>,
    since: OnceLock<Instant>,
    is_mutual: AtomicBool,
}

impl Hang<'_> {
    /// Returns whether the direction that is to carry this chunk hangs from now on.
    fn begins_at(&self, chunk: &[u8], mode: Mode, is_grpc: bool) -> io::Result<bool> {
        let mut all = self.all.lock().unwrap_or_else(PoisonError::into_inner);
        let is_marked = || chunk.windows(MARKER.len()).any(|bytes| bytes == MARKER);
        match mode {
            Mode::DropLarge if chunk.len() > MTU => {}
            // On a busy machine, a lane may fall back to gRPC, whose keep-alive timeout is longer.
            // Close it, so that the marker is sent again on bare frames.
            Mode::Silence { .. } if all.count == 0 && is_grpc && is_marked() => {
                return Err(io::ErrorKind::ConnectionAborted.into());
            }
            Mode::Silence { is_mutual } if all.count == 0 && is_marked() => {
                self.is_mutual.store(is_mutual, Ordering::Relaxed);
            }
            _ => return Ok(false),
        }
        all.count += usize::from(self.since.set(Instant::now()).is_ok());
        Ok(true)
    }

    /// The source has closed the connection, or is about to see it closed.
    fn end(&self) {
        let Some(since) = self.since.get() else { return };
        let mut all = self.all.lock().unwrap_or_else(PoisonError::into_inner);
        all.given_up_after.get_or_insert(since.elapsed());
    }
}

impl Drop for Hang<'_> {
    fn drop(&mut self) {
        self.end();
    }
}

/// An end of a connection.
#[derive(Clone, Copy, PartialEq)]
enum End {
    Source,
    Target,
}

type Chunk = (Instant, Vec<u8>);

/// Forwards one connection until either end closes it or the link resets it. Returns the number of
/// chunks that were still delivered after the reset.
pub(crate) async fn carry(
    source: TcpStream,
    target: &str,
    mut state: watch::Receiver<State>,
    hangs: &Mutex<Hangs>,
    mut rng: Rng,
) -> io::Result<usize> {
    let now = *state.borrow_and_update();
    if now.mode == Mode::Refuse {
        return reset(&source).map(|()| 0);
    }
    let resets = now.resets;
    let broken = |s: &State| s.mode == Mode::Refuse || s.resets != resets;
    let held = |s: &State| s.mode == Mode::Hold && !broken(s);
    if state.wait_for(|s| !held(s)).await.is_err() || broken(&state.borrow()) {
        return reset(&source).map(|()| 0);
    }
    let Ok(target) = TcpStream::connect(target).await else {
        return reset(&source).map(|()| 0);
    };
    source.set_nodelay(true)?;
    target.set_nodelay(true)?;
    // Another handle of the same socket, to reset it while its halves are in use.
    let handle = socket2::SockRef::from(&source).try_clone()?;
    let (source_in, source_out) = source.into_split();
    let (target_in, target_out) = target.into_split();
    let (there, there_queue) = mpsc::channel(QUEUE);
    let (back, back_queue) = mpsc::channel(QUEUE);
    let lag = rng.below(1 << 20);
    let queued = there.downgrade();
    let hang = Hang { all: hangs, since: OnceLock::new(), is_mutual: AtomicBool::new(false) };
    let mut delivery = Box::pin(deliver(there_queue, target_out, state.clone()).fuse());
    let mut rest = Box::pin(async {
        tokio::try_join!(
            read(End::Source, source_in, there, state.clone(), &hang, lag, rng.clone()),
            read(End::Target, target_in, back, state.clone(), &hang, lag, rng.clone()),
            deliver(back_queue, source_out, state.clone()),
        )
    });
    let mut watched = state.clone();
    let late = tokio::select! {
        // Both directions have ended, or one of them has failed.
        done = async { tokio::try_join!(&mut rest, &mut delivery) } => return done.map(|_| 0),
        changed = watched.wait_for(broken) => {
            changed.is_ok_and(|s| matches!(s.mode, Mode::Late(_)))
        }
    };
    handle.set_linger(Some(Duration::ZERO))?;
    let queued = queued.upgrade().map_or(0, |q| q.max_capacity() - q.capacity());
    drop((handle, rest));
    // The source is closed, but data already read from it may still be delivered.
    let unfinished = late && !delivery.is_terminated();
    let delivered = unfinished && matches!(timeout(LATE, delivery).await, Ok(Ok(())));
    Ok(if delivered { queued } else { 0 })
}

/// Makes the socket close with a TCP RST instead of a FIN.
fn reset(stream: &TcpStream) -> io::Result<()> {
    socket2::SockRef::from(stream).set_linger(Some(Duration::ZERO))
}

/// Reads chunks and queues each with its delivery time. Never returns once its direction hangs.
async fn read(
    end: End,
    mut from: OwnedReadHalf,
    to: mpsc::Sender<Chunk>,
    state: watch::Receiver<State>,
    hang: &Hang<'_>,
    lag: u64,
    mut rng: Rng,
) -> io::Result<()> {
    let mut buffer = vec![0; CHUNK];
    let mut last = Instant::now();
    let mut is_grpc = false;
    loop {
        let n = from.read(&mut buffer).await;
        if hang.is_mutual.load(Ordering::Relaxed) {
            break;
        }
        let Some(chunk) = buffer.get(..n?).filter(|c| !c.is_empty()) else { return Ok(()) };
        let mode = state.borrow().mode;
        is_grpc |= chunk.starts_with(HTTP2);
        if hang.begins_at(chunk, mode, is_grpc)? {
            break;
        }

        let delay = match mode {
            Mode::Delay(delay) => delay.mul_f64(1.0 + rng.below(1000) as f64 / 1000.0),
            Mode::Late(most) => most.mul_f64(lag as f64 / (1 << 20) as f64),
            Mode::Open | Mode::Hold | Mode::Refuse | Mode::Throttle(_) => Duration::ZERO,
            Mode::DropLarge | Mode::Silence { .. } => Duration::ZERO,
        };
        last = last.max(Instant::now() + delay);
        if to.send((last, chunk.to_vec())).await.is_err() {
            return Ok(());
        }
        // The silent direction loses the ACKs of this one, so TCP only retransmits this chunk.
        if matches!(mode, Mode::Silence { .. }) && hang.since.get().is_some() {
            break;
        }
    }

    while from.read(&mut buffer).await.is_ok_and(|n| n > 0) {}
    if end == End::Source {
        hang.end();
    }
    // A return would close the other end.
    std::future::pending().await
}

/// Writes chunks when they are due and the link lets them through.
async fn deliver(
    mut queue: mpsc::Receiver<Chunk>,
    mut to: OwnedWriteHalf,
    mut state: watch::Receiver<State>,
) -> io::Result<()> {
    while let Some((due, chunk)) = queue.recv().await {
        sleep_until(due).await;
        let Ok(mode) = state.wait_for(|s| s.mode != Mode::Hold).await.map(|s| s.mode) else {
            return Ok(());
        };
        if let Mode::Throttle(rate) = mode {
            sleep(Duration::from_secs_f64(chunk.len() as f64 / rate as f64)).await;
        }
        to.write_all(&chunk).await?;
    }
    to.shutdown().await
}
