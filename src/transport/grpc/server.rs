//! The receiving side: checks each hello, then passes messages to the handler.
//!
//! Peers send three things: streams of Raft messages (lanes), snapshots, and single requests such
//! as forwarded commands. A lane arrives over gRPC, or in bare frames, which omit HTTP/2.
//!
//! Invariants:
//! - No message of a peer reaches the handler before its hello was admitted.
//! - A message whose `from` or `to` differs from the stream's hello ends the stream.
//! - When the peers change, the hello of every open stream is checked again. So a removed member
//!   learns of its removal at once, even if it sends nothing.
//! - A stream needs no task of its own: the connection polls the response, which reads the
//!   messages.
//! - The first message of a stream must arrive within the handshake timeout.
//! - A newer stream of the same peer and lane ends the older one, so messages from an abandoned
//!   connection never arrive after newer ones. On our own listener this also closes the connection,
//!   which a vanished client would never do.

use std::sync::{Arc, Mutex, PoisonError, RwLock};
use std::{fmt, mem};

use async_trait::async_trait;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use litemap::LiteMap;
use pb::chunk::Part;
use pb::request::Kind;
use tokio::net::TcpStream;
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, SemaphorePermit, watch};
use tokio::time::timeout;
use tonic::{Request, Response, Status, Streaming};

use super::accept::{Activity, Busy, Connection, HangUp};
use super::answers::SETTINGS;
use super::closing::Closing;
use super::frames::{self, Frames};
use super::socket::{TLS_HANDSHAKE, close_with};
use super::status::refuse;
use super::{GrpcOptions, snapshot, snapshot_resume};
use crate::base::lock::lock;
use crate::base::pb;
use crate::base::tasks::seldom;
use crate::transport::convert::{self, direct};
use crate::transport::{Handler, Refusal, shape};
use crate::types::spare::Spare;
use crate::types::{Message, NodeId, RaftId};

/// Maximum concurrent requests, across all connections. Further requests are refused as busy.
const MAX_CALLS: usize = 1024;
/// Maximum concurrent incoming snapshots. Further snapshots are refused as busy.
const MAX_SNAPSHOTS: usize = 4;

/// Called with the hello of each admitted peer.
pub(super) type OnAdmitted = Arc<dyn Fn(&pb::Hello) + Send + Sync>;

/// The gRPC service of a node, for a tonic `Router`.
#[derive(Clone)]
pub struct RaftService {
    shared: Arc<ServerState>,
}

struct ServerState {
    handler: RwLock<Option<Arc<dyn Handler>>>,
    options: Arc<GrpcOptions>,
    closing: Closing,
    on_admitted: OnAdmitted,
    calls: Semaphore,
    snapshots: Semaphore,
    /// For each peer and lane number, the signal that ends its newest incoming stream.
    newest: Mutex<LiteMap<(RaftId, u32), Arc<Notify>>>,
    /// Signals open streams to check their hello again.
    peers_changed: watch::Sender<()>,
}

impl fmt::Debug for RaftService {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RaftService").finish_non_exhaustive()
    }
}

impl RaftService {
    pub(super) fn new(
        options: Arc<GrpcOptions>,
        closing: Closing,
        on_admitted: OnAdmitted,
    ) -> Self {
        let shared = ServerState {
            handler: RwLock::default(),
            options,
            closing,
            on_admitted,
            calls: Semaphore::new(MAX_CALLS),
            snapshots: Semaphore::new(MAX_SNAPSHOTS),
            newest: Mutex::default(),
            peers_changed: watch::Sender::default(),
        };
        Self { shared: Arc::new(shared) }
    }

    /// Sets the handler. Without a handler, every stream and request is refused as busy.
    pub(super) fn set_handler(&self, handler: Option<Arc<dyn Handler>>) {
        *self.shared.handler.write().unwrap_or_else(PoisonError::into_inner) = handler;
    }

    /// Makes every open stream pass `Handler::admit` again.
    pub(super) fn recheck_streams(&self) {
        self.shared.peers_changed.send_replace(());
    }

    /// Whether a message stream from this peer is open.
    pub(super) fn hears(&self, peer: RaftId) -> bool {
        lock(&self.shared.newest).keys().any(|(from, _)| *from == peer)
    }

    fn handler(&self) -> Result<Arc<dyn Handler>, Status> {
        let handler = self.shared.handler.read().unwrap_or_else(PoisonError::into_inner);
        handler.clone().ok_or_else(|| refuse(Refusal::Busy("the node is not running".to_owned())))
    }

    /// Waits for the first message of a stream, within the handshake timeout.
    async fn first<T>(
        &self,
        next: impl Future<Output = Result<Option<T>, Status>>,
    ) -> Result<T, Status> {
        let limit = self.shared.options.handshake_timeout;
        let first = timeout(limit, next).await;
        first
            .map_err(|_| malformed(format!("no hello within {limit:?}")))??
            .ok_or_else(|| malformed("a stream without a hello"))
    }

    /// Checks the client certificate before the body of a request is read. Every connection of our
    /// own listener has an `Activity`.
    pub(super) fn intercept(&self, request: Request<()>) -> Result<Request<()>, Status> {
        let Some(activity) = request.extensions().get::<Activity>() else {
            return Err(Status::internal("invariant: a request has a connection"));
        };
        self.allow(Some(activity), None)?;
        Ok(request)
    }

    /// Checks that the client's certificate allows it to send requests or, if `member` is given, to
    /// act as that member. Skipped in the user's own server, which does its own checks.
    fn allow(
        &self,
        activity: Option<&Activity>,
        member: Option<(NodeId, &str)>,
    ) -> Result<(), Status> {
        let Some(activity) = activity else { return Ok(()) };
        self.shared.options.security.admit(&activity.shown, member).map_err(refuse)
    }

    /// Checks the certificate and the hello. Returns the handler and this node's hello.
    fn admit(
        &self,
        hello: Option<&pb::Hello>,
        activity: Option<&Activity>,
    ) -> Result<(Arc<dyn Handler>, pb::Hello), Status> {
        let hello = hello.ok_or_else(|| malformed("a stream without a hello"))?;
        self.allow(activity, Some((hello.from_node, &hello.from_addr)))?;
        let handler = self.handler()?;
        let ours = handler.admit(hello).map_err(refuse)?;
        // The peer is running, so the lanes to that peer need not wait for the end of a backoff.
        (self.shared.on_admitted)(hello);
        Ok((handler, ours))
    }

    /// Admits a peer's message stream (lane) by the hello in its first batch, and ends the previous
    /// stream with the same peer and lane number.
    fn open_lane(
        &self,
        mut first: pb::Batch,
        activity: Option<Activity>,
    ) -> Result<(Lane, pb::Welcome), Status> {
        // Subscribe before the check, so that no change of the peers is missed.
        let peers_changed = self.shared.peers_changed.subscribe();
        let (handler, ours) = self.admit(first.hello.as_ref(), activity.as_ref())?;
        let hello = first.hello.take().unwrap_or_default();

        let replaced = Arc::new(Notify::new());
        let old = lock(&self.shared.newest).insert((hello.from, first.lane), replaced.clone());
        if let Some(old) = old {
            old.notify_one();
        }

        let lane = Lane {
            hello,
            peers_changed,
            number: first.lane,
            handler,
            shared: self.shared.clone(),
            replaced,
            _busy: activity.clone().map(Activity::begin),
            activity,
        };
        lane.deliver(&mut convert::from_batch(first).map_err(refuse)?)?;
        Ok((lane, pb::Welcome { hello: Some(ours) }))
    }

    /// Serves a connection of bare frames, or passes it on to the gRPC server. The length of
    /// `for_grpc` is bounded by `max_connections`.
    pub(super) async fn dispatch(
        self,
        socket: TcpStream,
        permit: OwnedSemaphorePermit,
        for_grpc: UnboundedSender<Connection>,
    ) {
        let options = &self.shared.options;
        let opened = Connection::open(socket, options, self.shared.closing.clone(), permit);
        let Some(mut connection) = opened.await else { return };

        // gRPC and bare frames share the port, and differ in their first byte.
        let Ok(first) = connection.peek().await else { return };
        if first == TLS_HANDSHAKE {
            // The client expects TLS. Respond with HTTP/2 and not with a TLS alert, because a node
            // with `allow_plain` falls back only if it meets another protocol.
            return close_with(connection.into_parts().0, &SETTINGS).await;
        }
        if first != frames::OPENING || !options.bare_lanes {
            let _ = for_grpc.send(connection);
            return;
        }

        let (io, activity, _permit) = connection.into_parts();
        let mut frames = Box::new(Frames::accepted(io, options.accepted_keepalive()));
        let opening = async {
            self.allow(Some(&activity), None)?;
            let first = self.first(async { frames.receive().await.map(Some) }).await?;
            self.open_lane(first, Some(activity))
        };

        match self.shared.closing.clone().interrupt(opening).await {
            Some(Ok((lane, welcome))) => {
                // Only an admitted peer may make this node buffer large frames.
                frames.allow(options.message_size);
                frames.push(welcome);
                lane.run(Source::Frames(frames)).await;
            }
            Some(Err(status)) => frames.close(&status).await,
            None => {}
        }
    }
}

#[async_trait]
impl pb::raft_server::Raft for RaftService {
    type ExchangeStream = BoxStream<'static, Result<pb::Welcome, Status>>;

    async fn exchange(
        &self,
        request: Request<Streaming<pb::Batch>>,
    ) -> Result<Response<Self::ExchangeStream>, Status> {
        let activity = request.extensions().get::<Activity>().cloned();
        let mut batches = request.into_inner();
        let first = self.first(batches.message()).await?;
        // Bare frames need this node's own listener, and only its connections have an activity.
        let offers_frames = activity.is_some() && self.shared.options.bare_lanes;
        let (lane, welcome) = self.open_lane(first, activity)?;

        let welcome = stream::iter([Ok(welcome)]);
        // The guard that closes the connection lives as long as the response stream, so that the
        // final status is sent first.
        let mut kept = None;
        let ended = stream::once(lane.run(Source::Stream(Box::new(batches))));
        let rest = ended.map(move |(status, hang_up)| {
            drop(mem::replace(&mut kept, hang_up));
            Err(status)
        });

        let mut response = Response::new(welcome.chain(rest).boxed());
        if offers_frames {
            response.metadata_mut().insert(frames::OFFER, 1u16.into());
        }
        Ok(response)
    }

    async fn snapshot(
        &self,
        request: Request<Streaming<pb::Chunk>>,
    ) -> Result<Response<pb::SnapshotReceived>, Status> {
        let activity = request.extensions().get::<Activity>().cloned();
        let resume = snapshot_resume::read(request.metadata()).map_err(refuse)?;
        let mut chunks = request.into_inner();
        let Some(Part::Start(start)) = self.first(chunks.message()).await?.part else {
            return Err(malformed("a snapshot stream that does not begin with a header"));
        };

        let (handler, _) = self.admit(start.hello.as_ref(), activity.as_ref())?;
        let _busy = activity.map(Activity::begin);
        let _permit = permit(&self.shared.snapshots, "other snapshots are being received")?;
        let hello = start.hello.unwrap_or_default();

        // A header without a message asks where an interrupted transfer can resume (R24). The file
        // number is 0 if the sender has named no file.
        if start.message.is_none() && resume.file != 0 {
            let held = handler.snapshot_held(hello.from, resume.file);
            return held.map(snapshot_resume::answer).map_err(refuse);
        }

        let message =
            start.message.ok_or_else(|| malformed("a snapshot without its Raft message"))?;
        let message = Message { resume, ..convert::from_wire(message).map_err(refuse)? };
        check_address(&message, &hello)?;
        let Some(size) = message.snapshot.as_ref().map(|meta| meta.size) else {
            return Err(malformed("a snapshot without a header"));
        };
        let Some(rest) = size.checked_sub(resume.offset) else {
            return Err(malformed("a snapshot that is resumed beyond its end"));
        };

        let body = snapshot::body(chunks, rest, self.shared.options.stall_timeout);
        let stored =
            self.shared.closing.clone().interrupt(handler.snapshot(hello.from, message, body));
        stored.await.ok_or_else(closed)?.map_err(refuse)?;
        Ok(Response::new(pb::SnapshotReceived {}))
    }

    async fn call(&self, request: Request<pb::Request>) -> Result<Response<pb::Response>, Status> {
        let activity = request.extensions().get::<Activity>().cloned();
        // Only the certificate is checked here. The handler checks the cluster id.
        self.allow(activity.as_ref(), entering_node(request.get_ref()))?;
        let _busy = activity.map(Activity::begin);
        let _permit = permit(&self.shared.calls, "too many requests")?;
        let handler = self.handler()?;
        let response = self.shared.closing.clone().interrupt(handler.call(request.into_inner()));
        response.await.map(Response::new).ok_or_else(closed)
    }
}

/// Where the batches of a lane come from.
enum Source {
    Stream(Box<Streaming<pb::Batch>>),
    Frames(Box<Frames>),
}

impl Source {
    async fn next(&mut self, spare: &mut Spare<Message>) -> Result<Vec<Message>, Status> {
        let batch = match self {
            Self::Stream(batches) => batches
                .message()
                .await?
                .ok_or_else(|| Status::cancelled("the peer closed the stream"))?,
            Self::Frames(frames) => {
                let bytes = frames.receive_bytes().await?;
                // The direct decoder is cheaper, but reads only plain batches. The generated
                // decoder takes the rest, and finds the reason if a batch is malformed.
                if let Some(messages) = direct::decode(&bytes, spare.take()) {
                    return Ok(messages);
                }
                shape::decode(bytes).map_err(refuse)?
            }
        };
        if batch.hello.is_some() {
            return Err(malformed("a second hello"));
        }
        convert::from_batch(batch).map_err(refuse)
    }
}

/// An admitted stream.
struct Lane {
    hello: pb::Hello,
    peers_changed: watch::Receiver<()>,
    /// The number of the lane, which tells the two streams of a peer apart.
    number: u32,
    handler: Arc<dyn Handler>,
    shared: Arc<ServerState>,
    /// Notified when a newer stream of the same peer and lane is admitted.
    replaced: Arc<Notify>,
    /// The usage of the connection. `None` if the service is mounted in the user's own server.
    activity: Option<Activity>,
    /// Keeps the connection from being closed as idle.
    _busy: Option<Busy>,
}

impl Lane {
    /// Whether no later stream has replaced this stream.
    fn is_newest(&self, all: &LiteMap<(RaftId, u32), Arc<Notify>>) -> bool {
        all.get(&(self.hello.from, self.number))
            .is_some_and(|signal| Arc::ptr_eq(signal, &self.replaced))
    }

    /// Delivers messages until the stream ends. Returns the reason, and a guard if the connection
    /// must be closed too.
    async fn run(self, mut source: Source) -> (Status, Option<HangUp>) {
        let end = tokio::select! {
            biased;
            end = seldom(self.interrupted()) => end,
            Err(status) = self.deliver_all(&mut source) => (status, None),
        };
        // On a gRPC stream, the response carries the status to the peer instead.
        if let Source::Frames(frames) = &mut source {
            frames.close(&end.0).await;
        }
        end
    }

    /// Waits until this node has a reason to end the stream.
    async fn interrupted(&self) -> (Status, Option<HangUp>) {
        tokio::select! {
            biased;
            () = self.shared.closing.clone().closed() => (closed(), None),
            () = self.replaced.notified() => {
                (Status::aborted("a newer stream took over"), self.activity.clone().map(HangUp))
            }
            Err(refusal) = self.recheck_on_change() => (refuse(refusal), None),
        }
    }

    async fn recheck_on_change(&self) -> Result<(), Refusal> {
        let mut changes = self.peers_changed.clone();
        while changes.changed().await.is_ok() {
            self.handler.admit(&self.hello)?;
        }
        Ok(())
    }

    async fn deliver_all(&self, source: &mut Source) -> Result<(), Status> {
        // Reusing the list saves an allocation for each batch of bare frames.
        let mut spare = Spare::default();
        loop {
            let mut messages = source.next(&mut spare).await?;
            self.deliver(&mut messages)?;
            spare.put(messages);
        }
    }

    fn deliver(&self, messages: &mut Vec<Message>) -> Result<(), Status> {
        if messages.is_empty() {
            return Ok(());
        }
        // Only the hello was admitted, so a message must not speak for another member.
        messages.iter().try_for_each(|message| check_address(message, &self.hello))?;
        // Raft must not see a snapshot before its file is durable, which only `snapshot` ensures.
        if messages.iter().any(|message| message.snapshot.is_some()) {
            return Err(malformed("a snapshot without its body"));
        }
        // A newer stream may begin on another thread. The lock is held during the delivery, so that
        // these messages cannot arrive after those of the newer stream.
        let newest = lock(&self.shared.newest);
        if self.is_newest(&newest) {
            self.handler.drain_messages(self.hello.from, messages);
        }
        Ok(())
    }
}

impl Drop for Lane {
    fn drop(&mut self) {
        let mut newest = lock(&self.shared.newest);
        if self.is_newest(&newest) {
            newest.remove(&(self.hello.from, self.number));
        }
    }
}

/// The node that a request would add to the cluster, if any.
fn entering_node(request: &pb::Request) -> Option<(NodeId, &str)> {
    match request.kind.as_ref()? {
        Kind::Join(join) => Some((join.node_id, &join.addr)),
        Kind::Found(found) => found.from.as_ref().map(|from| (from.node_id, from.addr.as_str())),
        Kind::Info(_) | Kind::Propose(_) | Kind::Change(_) | Kind::Transfer(_) => None,
    }
}

fn check_address(message: &Message, &pb::Hello { from, to, .. }: &pb::Hello) -> Result<(), Status> {
    let sender = message.from();
    let receiver = message.to();
    if sender != from || receiver != to {
        return Err(malformed(format!(
            "a message {sender} -> {receiver} was sent on the stream for raft ids {from} -> {to}"
        )));
    }
    Ok(())
}

fn permit<'a>(slots: &'a Semaphore, busy: &str) -> Result<SemaphorePermit<'a>, Status> {
    slots.try_acquire().map_err(|_| refuse(Refusal::Busy(busy.to_owned())))
}

fn malformed(reason: impl Into<String>) -> Status {
    refuse(Refusal::Malformed(reason.into()))
}

fn closed() -> Status {
    Status::unavailable("the node is shutting down")
}
