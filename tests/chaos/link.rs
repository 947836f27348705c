//! Forwards the TCP connections of a directed link, and injects network faults.
//!
//! The link from A to B carries the connections that A opened: A's messages, and the responses to
//! them. Messages that B initiates use the link from B to A. Bytes within a connection stay in
//! order, as TCP requires. Reordering happens only across connections ([`Mode::Late`]).

use std::io;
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
}

/// The state of a link, which its connection tasks watch.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct State {
    pub(crate) mode: Mode,
    /// Incremented to reset all open connections.
    pub(crate) resets: u64,
}

type Chunk = (Instant, Vec<u8>);

/// Forwards one connection until either end closes it or the link resets it. Returns the number of
/// chunks that were still delivered after the reset.
pub(crate) async fn carry(
    source: TcpStream,
    target: &str,
    mut state: watch::Receiver<State>,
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
    let mut delivery = Box::pin(deliver(there_queue, target_out, state.clone()).fuse());
    let mut rest = Box::pin(async {
        tokio::try_join!(
            read(source_in, there, state.clone(), lag, rng.clone()),
            read(target_in, back, state.clone(), lag, rng.clone()),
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

/// Reads chunks and queues each with its delivery time.
async fn read(
    mut from: OwnedReadHalf,
    to: mpsc::Sender<Chunk>,
    state: watch::Receiver<State>,
    lag: u64,
    mut rng: Rng,
) -> io::Result<()> {
    let mut buffer = vec![0; CHUNK];
    let mut last = Instant::now();
    loop {
        let n = from.read(&mut buffer).await?;
        let Some(chunk) = buffer.get(..n).filter(|c| !c.is_empty()) else { return Ok(()) };
        let delay = match state.borrow().mode {
            Mode::Delay(delay) => delay.mul_f64(1.0 + rng.below(1000) as f64 / 1000.0),
            Mode::Late(most) => most.mul_f64(lag as f64 / (1 << 20) as f64),
            Mode::Open | Mode::Hold | Mode::Refuse | Mode::Throttle(_) => Duration::ZERO,
        };
        last = last.max(Instant::now() + delay);
        if to.send((last, chunk.to_vec())).await.is_err() {
            return Ok(());
        }
    }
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
