//! The conformance suite for [`Transport`]. Any transport for a node must pass it.
//!
//! The suite connects a few endpoints in one process, and plays the part of their nodes. It checks
//! what arrives, what is refused, and which errors are returned. It cannot break the network, so it
//! checks neither the bounds of queues nor how fast a dead peer is detected.

pub(crate) mod recorder;

use std::fmt::Debug;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, stream};
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::timeout;

use crate::base::pb;
use crate::transport::{Held, Refusal, SnapshotStream, Transport, TransportError};
use crate::types::{Message, RaftId, Resume};
use recorder::{Event, Recorder, append, heartbeat, peers, recorder, snapshot, until};

/// A check fails if it takes longer than this.
const DEADLINE: Duration = Duration::from_secs(60);
/// How often a message is sent again while a transport connects, as Raft would do.
const RESEND: Duration = Duration::from_millis(20);
/// The size of the largest entry, request and snapshot: the default `Config::max_entry_size`.
const LARGE: usize = 8 << 20;

/// Runs the suite. Each call of `open` must return a new transport that has not been started, and
/// the address at which the other transports reach it.
///
/// ```
/// use std::sync::Arc;
/// use raftline::transport::memory::MemoryNetwork;
///
/// # #[tokio::main] async fn main() {
/// let (network, mut count) = (MemoryNetwork::new(1), 0);
/// raftline::testing::transport_suite::run(|| {
///     count += 1;
///     let addr = format!("node:{count}");
///     (Arc::new(network.endpoint(&addr)), addr)
/// })
/// .await;
/// # }
/// ```
///
/// # Panics
/// If the transport breaks its contract. The message names the rule.
pub async fn run(mut open: impl FnMut() -> (Arc<dyn Transport>, String) + Send) {
    let mut suite = Suite { open: &mut open, started: Vec::new() };
    suite.delivers_messages().await;
    suite.follows_a_peer().await;
    suite.reports_refusals().await;
    suite.answers_requests().await;
    suite.classifies_failed_requests().await;
    suite.transfers_snapshots().await;
    suite.fails_snapshots().await;
    for transport in suite.started {
        within("`close` returns", transport.close()).await;
    }
}

struct Suite<'a> {
    open: &'a mut (dyn FnMut() -> (Arc<dyn Transport>, String) + Send),
    started: Vec<Arc<dyn Transport>>,
}

struct Node {
    id: RaftId,
    transport: Arc<dyn Transport>,
    addr: String,
    handler: Recorder,
    events: UnboundedReceiver<Event>,
}

impl Suite<'_> {
    fn node(&mut self, id: RaftId, adjust: impl FnOnce(&mut Recorder)) -> Node {
        let ((transport, addr), (mut handler, events)) = ((self.open)(), recorder(id));
        adjust(&mut handler);
        let started = transport.start(handler.clone().arc());
        check("`start` succeeds", started.is_ok(), &started);
        self.started.push(transport.clone());
        Node { id, transport, addr, handler, events }
    }

    /// Nodes 1 and 2, each a peer of the other. `adjust` changes the handler of node 2.
    fn pair(&mut self, adjust: impl FnOnce(&mut Recorder)) -> (Node, Node) {
        let (one, two) = (self.node(1, |_| {}), self.node(2, adjust));
        one.set_peer(&two);
        two.set_peer(&one);
        (one, two)
    }

    async fn delivers_messages(&mut self) {
        const RULE: &str = "the messages of a lane arrive unchanged, once and in order";
        let (mut one, mut two) = self.pair(|_| {});
        connect("messages reach a peer", &one, &mut two).await;
        connect("messages reach a peer", &two, &mut one).await;
        let vitals = Some(Bytes::from_static(b"vitals"));
        let pair = |n| {
            let size = if n == 9 { LARGE } else { n as usize };
            [
                append(1, 2, n, size),
                Message { vitals: vitals.clone().map(Box::new), ..heartbeat(1, 2, n) },
            ]
        };
        let sent: Vec<Message> = (1..=30).flat_map(pair).collect();
        sent.chunks(7).for_each(|batch| one.transport.send(batch.to_vec()));
        let mut received = Vec::new();
        while received.len() < sent.len() {
            let (from, batch) = within(RULE, until(&mut two.events, messages)).await;
            check("`Handler::messages` gets the raft id of the sender", from == 1, from);
            received.extend(batch.into_iter().filter(|message| number(message) > 0));
        }
        for bulk in [true, false] {
            let lane = |all: &[Message]| -> Vec<Message> {
                all.iter().filter(|message| message.is_bulk() == bulk).cloned().collect()
            };
            let numbers: Vec<u64> = lane(&received).iter().map(number).collect();
            check(RULE, lane(&received) == lane(&sent), numbers);
        }
    }

    async fn follows_a_peer(&mut self) {
        let (mut one, mut two) = self.pair(|_| {});
        connect("messages reach a peer", &one, &mut two).await;
        one.drain();
        within("`close` returns", two.transport.close()).await;
        let reported =
            until(&mut one.events, |event| (event == Event::Unreachable(2)).then_some(()));
        let rule = "`Handler::unreachable` reports a peer that has closed";
        within(rule, resending(&*one.transport, 1, 2, reported)).await;
        let mut moved = self.node(2, |_| {});
        one.set_peer(&moved);
        connect("`set_peers` changes the address of a peer", &one, &mut moved).await;
    }

    async fn reports_refusals(&mut self) {
        let (mut one, mut two) = self.pair(|handler| handler.remove(1));
        one.is_refused("`Handler::refused` gets the refusal of `Handler::admit`").await;
        let sent = one.send_snapshot(snapshot(1, 2, 1), body(&[1])).await;
        let rule = "nothing of a refused sender reaches the handler";
        check(rule, sent.is_err(), &sent);
        check(rule, two.events.is_empty(), "messages or a snapshot");
        two.handler.readmit(1);
        connect("a transport connects again after a failure", &one, &mut two).await;
        one.drain();
        two.handler.remove(1);
        two.transport.set_peers(peers(2, &[]));
        one.is_refused("after `set_peers`, `Handler::admit` checks open connections again").await;
    }

    async fn answers_requests(&mut self) {
        const RULE: &str = "a request arrives unchanged and once, and its response returns";
        // No `set_peers`: a node sends requests before it belongs to a cluster.
        let (one, mut two) = (self.node(1, |_| {}), self.node(2, |_| {}));
        let request = pb::Request { order: pattern(LARGE).into(), ..pb::Request::default() };
        let response = within(RULE, one.transport.call(&two.addr, request.clone(), DEADLINE)).await;
        check(RULE, response == Ok(two.handler.response()), response);
        let events = two.drain();
        check(RULE, events == [Event::Called(request)], format_args!("{} calls", events.len()));
    }

    async fn classifies_failed_requests(&mut self) {
        let (one, mut two) = (self.node(1, |_| {}), self.node(2, |handler| handler.hung = true));
        let call = |limit| one.transport.call(&two.addr, pb::Request::default(), limit);
        let both_arrive = async {
            for _ in 0..2 {
                two.events.recv().await;
            }
        };
        let concurrent = async {
            tokio::select! {
                () = both_arrive => None,
                ended = futures::future::join(call(DEADLINE * 2), call(DEADLINE * 2)) => Some(ended),
            }
        };
        let rule = "a slow request does not block other requests";
        let ended = within(rule, concurrent).await;
        check(rule, ended.is_none(), ended);
        // On a busy machine, a short timeout can pass before the request is sent.
        let mut limit = RESEND * 5;
        let result = loop {
            let result = within("`call` returns at its timeout", call(limit)).await;
            if !two.events.is_empty() || limit > DEADLINE / 8 {
                break result;
            }
            limit *= 2;
        };
        let rule = "a request that may have arrived fails with `Lost`";
        check(rule, matches!(result, Err(TransportError::Lost { .. })), result);

        let closed = self.node(3, |_| {});
        within("`close` returns", closed.transport.close()).await;
        let rule = "a request to a closed transport fails with `Unreachable` or `Refused`";
        let call = one.transport.call(&closed.addr, pb::Request::default(), DEADLINE / 4);
        let result = within(rule, call).await;
        let not_sent = matches!(result, Err(TransportError::Unreachable { .. }));
        check(rule, not_sent || matches!(result, Err(TransportError::Refused(_))), result);
    }

    async fn transfers_snapshots(&mut self) {
        let (one, mut two) = self.pair(|_| {});
        let (whole, file) = (pattern(LARGE), LARGE as u64 / 2 + 1);
        let rule = "`snapshot_held` returns the answer of the handler, or the default";
        let held = within(rule, one.transport.snapshot_held(2, file)).await;
        let resumes = held == Ok(Held { bytes: file, crc32: 1 });
        check(rule, resumes || held == Ok(Held::default()), held);
        let resumed = resumes.then_some(Resume { file, offset: file });
        for resume in [Resume::default()].into_iter().chain(resumed) {
            let rest = &whole[resume.offset as usize..];
            let message = Message { resume, ..snapshot(1, 2, LARGE as u64) };
            let sent = one.send_snapshot(message, body(rest)).await;
            let events = two.drain();
            let rule = "`send_snapshot` returns `Ok` after the handler has the whole body";
            let expected = Event::Snapshot { from: 1, index: 9, body: Ok(rest.to_vec()) };
            check(rule, sent.is_ok() && events.last() == Some(&expected), sent);
            let rule = "the message of a resumed snapshot keeps its offset";
            check(rule, resume.offset == 0 || events.contains(&Event::Resumed(resume)), "offset 0");
        }
    }

    async fn fails_snapshots(&mut self) {
        let (one, _two) = self.pair(|handler| handler.busy = true);
        let sent = one.send_snapshot(snapshot(1, 2, 1), body(&[1])).await;
        let rule = "`send_snapshot` returns the refusal of the handler";
        check(rule, matches!(sent, Err(TransportError::Refused(Refusal::Busy(_)))), sent);
        let (one, _two) = self.pair(|_| {});
        let broken = body(&[1]).chain(stream::iter([Err(io::Error::other("a disk error"))]));
        let sent = one.send_snapshot(snapshot(1, 2, 2), broken.boxed()).await;
        check("`send_snapshot` fails if the body fails", sent.is_err(), sent);
    }
}

impl Node {
    fn set_peer(&self, peer: &Self) {
        self.transport.set_peers(peers(self.id, &[(peer.id, &peer.addr)]));
    }

    fn drain(&mut self) -> Vec<Event> {
        std::iter::from_fn(|| self.events.try_recv().ok()).collect()
    }

    async fn send_snapshot(
        &self,
        message: Message,
        body: SnapshotStream,
    ) -> Result<(), TransportError> {
        within("`send_snapshot` returns", self.transport.send_snapshot(message, body)).await
    }

    /// Waits until node 2 reports that this node was removed.
    async fn is_refused(&mut self, rule: &str) {
        let expected = Event::Refused(2, Refusal::Removed(10));
        let refused = until(&mut self.events, |event| (event == expected).then_some(()));
        within(rule, resending(&*self.transport, self.id, 2, refused)).await;
    }
}

/// Waits until both lanes deliver. Before that, a transport may drop messages.
async fn connect(rule: &str, from: &Node, to: &mut Node) {
    let both = async {
        for bulk in [true, false] {
            let on_lane = |event| messages(event)?.1.into_iter().find(|m| m.is_bulk() == bulk);
            until(&mut to.events, on_lane).await;
        }
    };
    within(rule, resending(&*from.transport, from.id, to.id, both)).await;
}

/// Sends a message with the number 0 on each lane, repeatedly, until `done`.
async fn resending(transport: &dyn Transport, from: RaftId, to: RaftId, done: impl Future) {
    let mut done = std::pin::pin!(done);
    loop {
        transport.send(vec![append(from, to, 0, 1), heartbeat(from, to, 0)]);
        if timeout(RESEND, &mut done).await.is_ok() {
            return;
        }
    }
}

fn messages(event: Event) -> Option<(RaftId, Vec<Message>)> {
    match event {
        Event::Messages(from, messages) => Some((from, messages)),
        _ => None,
    }
}

fn number(message: &Message) -> u64 {
    message.inner.index.max(message.inner.commit)
}

fn pattern(size: usize) -> Vec<u8> {
    (0..251).collect::<Vec<u8>>().repeat(size / 251 + 1)[..size].to_vec()
}

fn body(bytes: &[u8]) -> SnapshotStream {
    let chunks: Vec<_> = bytes.chunks(1 << 20).map(|c| Ok(Bytes::copy_from_slice(c))).collect();
    stream::iter(chunks).boxed()
}

async fn within<T>(rule: &str, step: impl Future<Output = T>) -> T {
    let result = timeout(DEADLINE, step).await;
    result.unwrap_or_else(|_| broken(rule, format_args!("no result within {DEADLINE:?}")))
}

fn check(rule: &str, holds: bool, found: impl Debug) {
    if !holds {
        broken(rule, found);
    }
}

fn broken(rule: &str, found: impl Debug) -> ! {
    panic!("the transport breaks this rule: {rule}. Found: {found:?}")
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests;
