//! The sending side: a connection per peer and lane, and snapshots.
//!
//! A lane is one task. It connects, says hello, waits for the welcome and checks it, and only
//! then lets the outbox go: nothing is sent to a node that has not said who it is, and nothing is
//! lost in a stream that is about to be refused. The price is one round trip per connection, not
//! per message. If the welcome offers bare frames, the lane first does the same on such a connection. Invariants:
//! - messages leave through one stream at a time, in the order they were queued;
//! - per outage of a peer `unreachable` is told once, over both lanes;
//! - a broken connection is made anew with growing, random pauses; a peer that connects to us
//!   cuts the pause short, for it is there again;
//! - a lane that dials or speaks to an earlier start of the peer than the newest one that has connected
//!   to us begins anew: the peer may have another IP now, and nobody answers at the old one;
//! - a rise of the protocol version keeps the connections to a peer that speaks the new version;
//! - a lane connects again shortly before a certificate of its connection expires.

use std::future::pending;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use backon::{BackoffBuilder, ExponentialBackoff, ExponentialBuilder};
use futures::future::AbortHandle;
use futures::{FutureExt, Stream, stream};
use slog::info;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout};
use tonic::{Status, Streaming};

use super::dial::{Dialled, Target, Traffic};
use super::frames::{self, Frames};
use super::outbox::{Outbox, Push, Session};
use super::peer_status::{End, PeerStatus};
use super::status::{describe, refusal};
use super::{GrpcOptions, dial};
use crate::lock::lock;
use crate::pb;
use crate::tasks;
use crate::transport::{Handler, Peer, Refusal, check_welcome, newest};
use crate::types::Message;

/// Everything towards one peer. Dropping it closes the connections.
#[derive(Debug)]
pub(super) struct Link {
    pub(super) peer: Peer,
    handshake: Arc<Mutex<Handshake>>,
    /// Appends and what answers them; votes, heartbeats and reads.
    lanes: [Arc<Lane>; 2],
    tasks: [AbortHandle; 2],
    /// The newest start of the peer that has connected to this node, by its boot counter; 0: none has.
    newest: watch::Sender<u64>,
}

/// What the two ends of a link have said about themselves.
#[derive(Debug)]
struct Handshake {
    hello: pb::Hello,
    /// The newest protocol version of the peer, by the last welcome on each lane.
    spoken: [Option<u32>; 2],
}

struct Lane {
    outbox: Arc<Outbox>,
    retry: Notify,
    /// The start of the peer that this lane speaks to. While it dials: the newest one when it began.
    start: AtomicU64,
}

impl std::fmt::Debug for Lane {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Lane").field("open", &self.outbox.is_open()).finish_non_exhaustive()
    }
}

impl End {
    fn of(status: &Status) -> Self {
        refusal(status).map_or_else(|| Self::Lost(describe(status)), Self::Refused)
    }
}

impl Link {
    /// Starts to connect.
    pub(super) fn new(
        peer: Peer,
        hello: pb::Hello,
        options: &Arc<GrpcOptions>,
        handler: Arc<dyn Handler>,
    ) -> Self {
        let peer_status = Arc::new(PeerStatus::new(&peer, &options.logger, handler));
        let lanes = [(); 2].map(|()| {
            Arc::new(Lane {
                outbox: Arc::new(Outbox::new(options.outbox_bytes)),
                retry: Notify::new(),
                start: AtomicU64::new(0),
            })
        });
        let handshake = Arc::new(Mutex::new(Handshake { hello, spoken: [None; 2] }));
        let newest = watch::Sender::new(0);
        let mut traffic = [Traffic::Bulk, Traffic::Light].into_iter();
        let tasks = lanes.each_ref().map(|lane| {
            let run = Run {
                lane: lane.clone(),
                traffic: traffic.next().unwrap_or(Traffic::Light),
                peer: peer.clone(),
                handshake: handshake.clone(),
                options: options.clone(),
                peer_status: peer_status.clone(),
                newest: newest.subscribe(),
                frames_failed: AtomicBool::new(false),
            };
            tasks::spawn(run.forever())
        });
        Self { peer, handshake, lanes, tasks, newest }
    }

    /// The hello that this node says to the peer.
    pub(super) fn hello(&self) -> pb::Hello {
        lock(&self.handshake).hello.clone()
    }

    /// Uses this hello from now on, if the open connections stay valid with it: at most the protocol version
    /// differs, and the peer speaks it. False: the link has to be made anew.
    pub(super) fn adopt(&self, hello: &pb::Hello) -> bool {
        let mut handshake = lock(&self.handshake);
        let is_same = pb::Hello { protocol: hello.protocol, ..handshake.hello.clone() } == *hello;
        let is_spoken = handshake.spoken.iter().flatten().all(|spoken| *spoken >= hello.protocol);
        if is_same && is_spoken {
            handshake.hello.protocol = hello.protocol;
        }
        is_same && is_spoken
    }

    /// Queues a message on its lane; false when the first of a burst was dropped.
    pub(super) fn send(&self, message: Message) -> bool {
        let [bulk, fast] = &self.lanes;
        let lane = if message.is_bulk() { bulk } else { fast };
        lane.outbox.push(message) != Push::Dropped { first: true }
    }

    /// This start of the peer has connected to this node: a lane that waits tries again now, and one that
    /// has to do with an earlier start begins anew.
    pub(super) fn on_admitted(&self, boot: u64) {
        let newer = self.newest.send_if_modified(|newest| {
            let newer = boot > *newest;
            *newest = boot.max(*newest);
            newer
        });
        for lane in &self.lanes {
            if newer || !lane.outbox.is_open() {
                lane.retry.notify_one();
            }
        }
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        for (task, lane) in self.tasks.iter().zip(&self.lanes) {
            task.abort();
            lane.outbox.reset();
        }
    }
}

/// The task of a lane.
struct Run {
    lane: Arc<Lane>,
    traffic: Traffic,
    peer: Peer,
    handshake: Arc<Mutex<Handshake>>,
    options: Arc<GrpcOptions>,
    peer_status: Arc<PeerStatus>,
    newest: watch::Receiver<u64>,
    /// The last connection could not change to bare frames.
    frames_failed: AtomicBool,
}

impl Run {
    async fn forever(self) {
        let mut delays = backoff(&self.options);
        loop {
            let end = self.sessions().await;
            if self.lane.outbox.is_open() {
                delays = backoff(&self.options);
                if self.traffic == Traffic::Light {
                    self.peer_status.broke.notify_waiters();
                }
            }
            self.lane.outbox.reset();
            self.peer_status.down(end);
            let pause = delays.next().unwrap_or(self.options.backoff_max);
            tokio::select! {
                () = sleep(pause) => {}
                () = self.lane.retry.notified() => {}
            }
        }
    }

    /// One connection, from hello to its end. It begins anew when the peer has started again, and before a
    /// certificate expires.
    async fn sessions(&self) -> End {
        loop {
            tokio::select! {
                biased;
                () = self.peer_restarted() => {}
                end = self.session() => match end {
                    Some(end) => return end,
                    // No outage: only what was on its way is lost.
                    None => {
                        self.lane.outbox.reset();
                        self.peer_status.report_drop();
                    }
                },
            }
            // Before the welcome nothing was sent: what waits goes to the newer start.
            if self.lane.outbox.is_open() {
                return End::Lost("it has been started again".to_owned());
            }
        }
    }

    /// Waits for a newer start of the peer than the one that this lane has to do with.
    async fn peer_restarted(&self) {
        let (mut newest, start) = (self.newest.clone(), &self.lane.start);
        start.store(*newest.borrow_and_update(), Ordering::Relaxed);
        // An error means that the link ends, and this task with it.
        if newest.wait_for(|newest| *newest > start.load(Ordering::Relaxed)).await.is_err() {
            pending().await
        }
    }

    fn target(&self) -> Target<'_> {
        let Peer { node_id, addr, .. } = &self.peer;
        Target { addr, node: Some(*node_id), traffic: self.traffic }
    }

    /// None: the connection was given up because its certificate is about to expire.
    async fn session(&self) -> Option<End> {
        let dialled = match dial::connect(self.target(), &self.options).await {
            Ok(dialled) => dialled,
            Err(reason) => return Some(End::Lost(reason)),
        };
        let state = dialled.state.clone();
        tokio::select! {
            biased;
            end = self.exchange(dialled) => Some(end),
            () = state.retired() => None,
        }
    }

    async fn exchange(&self, Dialled { channel, at, state }: Dialled) -> End {
        let (began, broke) = (Instant::now(), self.peer_status.broke.notified());
        let session = self.begin();
        let mut oversized = session.oversized();
        let mut client = dial::client(channel, &self.options);
        let welcome = async {
            let (metadata, mut answers, _) = client.exchange(batches(session)).await?.into_parts();
            Ok::<_, Status>((
                answers.message().await?,
                answers,
                metadata.contains_key(frames::OFFER),
            ))
        };
        let (welcome, answers, offered) =
            match timeout(self.options.handshake_timeout, welcome).await {
                Ok(Ok(welcomed)) => welcomed,
                Ok(Err(status)) => {
                    return match (End::of(&status), state.failure()) {
                        (End::Lost(_), Some(reason)) => End::Lost(reason.to_owned()),
                        (end, _) => end,
                    };
                }
                Err(_) => return End::Lost("no welcome in time".to_owned()),
            };
        if let Err(refusal) = self.check(welcome) {
            return End::Refused(refusal);
        }
        let bare = if offered { self.dial_frames(at, began.elapsed()).await } else { None };
        let mut carrying = match bare {
            Some(frames) => {
                drop((client, answers));
                let session = self.begin().without_hello();
                oversized = session.oversized();
                send_frames(frames, session).boxed()
            }
            None => wait_for_end(answers).boxed(),
        };
        self.peer_status.up();
        self.lane.outbox.open();
        let mut broke = pin!(broke);
        loop {
            tokio::select! {
                biased;
                end = &mut carrying => return match end {
                    Ok(()) => End::Lost("the peer closed the stream".to_owned()),
                    Err(status) => End::of(&status),
                },
                // A message that can never be sent: raft must know that it is lost.
                () = oversized.notified() => self.peer_status.report_drop(),
                // It waits long for a sign of life, and the other lane has found out.
                () = &mut broke, if self.traffic == Traffic::Bulk => {
                    return End::Lost("the peer fell silent".to_owned());
                }
            }
        }
    }

    /// The number of this lane on the wire.
    fn number(&self) -> u32 {
        match self.traffic {
            Traffic::Bulk => 1,
            Traffic::Light => 2,
        }
    }

    fn hello(&self) -> pb::Hello {
        lock(&self.handshake).hello.clone()
    }

    fn begin(&self) -> Session {
        self.lane.outbox.begin(self.hello(), self.number(), self.options.batch_limits())
    }

    /// Connects again to the same machine, for bare frames. `took`: how long the welcome over gRPC has taken.
    /// None: the lane stays with gRPC, as it must behind a proxy that passes nothing else.
    async fn dial_frames(&self, at: SocketAddr, took: Duration) -> Option<Frames> {
        // A try that fails here may still end the stream at the peer. So the next connection makes no try.
        if !self.options.bare_lanes || self.frames_failed.swap(false, Ordering::Relaxed) {
            return None;
        }
        let dial = async {
            let Target { addr, node, traffic } = self.target();
            let io = self.options.security.dial(at, addr, node).await?;
            let mut frames = Frames::dialled(Box::new(io), traffic.keepalive(&self.options));
            frames.push(pb::Batch {
                hello: Some(self.hello()),
                messages: Vec::new(),
                lane: self.number(),
            });
            let welcome = frames.receive().await.map_err(|status| describe(&status))?;
            self.check(Some(welcome)).map_err(|refusal| refusal.to_string())?;
            Ok(frames)
        };
        let reason: String = match timeout(3 * took + self.options.frames_within, dial).await {
            Ok(Ok(frames)) => return Some(frames),
            Ok(Err(reason)) => reason,
            Err(_) => "no welcome in time".to_owned(),
        };
        info!(self.options.logger, "bare frames do not reach this peer, so gRPC carries the messages";
            "peer" => self.peer.node_id, "reason" => reason);
        self.frames_failed.store(true, Ordering::Relaxed);
        None
    }

    /// Whether the one who welcomes us is the peer that we meant.
    fn check(&self, welcome: Option<pb::Welcome>) -> Result<(), Refusal> {
        let Some(hello) = welcome.and_then(|w| w.hello) else {
            return Err(Refusal::Malformed("a welcome without a hello".to_owned()));
        };
        // One lock for both, so that the version cannot rise between the check and the record.
        let mut handshake = lock(&self.handshake);
        check_welcome(&handshake.hello, &hello)?;
        handshake.spoken[usize::from(self.traffic == Traffic::Light)] = Some(newest(&hello));
        self.lane.start.fetch_max(hello.from_boot, Ordering::Relaxed);
        Ok(())
    }
}

/// Sends the batches of a session in bare frames, until the connection ends.
async fn send_frames(mut frames: Frames, mut session: Session) -> Result<(), Status> {
    loop {
        tokio::select! {
            biased;
            batch = session.batch() => match batch {
                Some(batch) => frames.push(batch),
                None => return Ok(()),
            },
            more = frames.receive::<pb::Welcome>() => drop(more?),
        }
        frames.flush().await?;
    }
}

/// Waits for the end of a gRPC stream, whose connection pulls the batches itself.
async fn wait_for_end(mut answers: Streaming<pb::Welcome>) -> Result<(), Status> {
    while answers.message().await?.is_some() {}
    Ok(())
}

/// How long to wait before each attempt. Random: those who lost the same peer at the same moment must
/// not all come back to it at the same moment.
fn backoff(options: &GrpcOptions) -> ExponentialBackoff {
    ExponentialBuilder::default()
        .with_min_delay(options.backoff_min)
        .with_max_delay(options.backoff_max)
        .with_factor(2.0)
        .with_jitter()
        .without_max_times()
        .build()
}

fn batches(session: Session) -> impl Stream<Item = pb::Batch> + Send + 'static {
    stream::unfold(session, |mut session| async move {
        let batch = session.batch().await?;
        Some((batch, session))
    })
}

/// How long a request may take at most, to be set as a deadline of gRPC.
pub(super) fn deadline<T>(message: T, timeout: Duration) -> tonic::Request<T> {
    let mut request = tonic::Request::new(message);
    request.set_timeout(timeout);
    request
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_two_nodes_try_again_in_step() {
        let drawn = || backoff(&GrpcOptions::default()).take(10).collect::<Vec<_>>();
        assert_ne!(drawn(), drawn());
    }
}
