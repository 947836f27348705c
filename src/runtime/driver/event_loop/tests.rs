#![expect(clippy::unwrap_used, reason = "tests")]

use std::time::Duration;

use tokio::task::JoinHandle;
use tokio::time::sleep_until;

use super::*;
use crate::config::Config;
use crate::consensus::node::event::Event;
use crate::runtime::driver::applier::tests::{new_notes, origin};
use crate::runtime::driver::data_dir::{BOOTSTRAP, Storage};
use crate::runtime::driver::tests::{FakeTransport, bootstrap_record, opened, replica};
use crate::storage::log::memory::MemoryLog;
use crate::storage::snapshot::fake_disk::FakeDisk;
use crate::types::Message;
use crate::types::eraftpb::{self, MessageType};

const MS: Duration = Duration::from_millis(1);
const SEED: u64 = 7;
const HEARTBEATS: u32 = 10;

fn asks_for_a_vote(message: &Message) -> bool {
    message.inner.get_msg_type() == MessageType::MsgRequestPreVote
}

fn heartbeat() -> Message {
    let mut inner = eraftpb::Message { from: 2, to: 1, term: BOOTSTRAP.term, ..Default::default() };
    inner.set_msg_type(MessageType::MsgHeartbeat);
    Message::new(inner)
}

/// How many ticks after the last of a leader's messages it campaigns, with a tick before each but
/// the first.
fn patience(mut node: Node) -> u32 {
    let asks = |node: &mut Node, event: Option<Event>| {
        let mut effects = Vec::new();
        if let Some(event) = event {
            node.handle(event);
        }
        node.poll(&mut effects);
        let asks = |e: &Effect| matches!(e, Effect::Send(m) if m.iter().any(asks_for_a_vote));
        effects.iter().any(asks)
    };
    asks(&mut node, None);
    for n in 0..HEARTBEATS {
        if n > 0 {
            asks(&mut node, Some(Event::Tick));
        }
        asks(&mut node, Some(Event::Message { from: 2, message: Box::new(heartbeat()) }));
    }
    (1..100).find(|_| asks(&mut node, Some(Event::Tick))).unwrap()
}

/// Node 1 of three.
fn node(ReplicaHandle { host, .. }: &ReplicaHandle) -> (Node, Storage) {
    let mut opened = opened(&MemoryLog::new(), &FakeDisk::with_snapshots().1);
    opened.bootstrap(&bootstrap_record(&opened, 3)).unwrap();
    let (boot, storage) = opened.into_boot(None).unwrap();
    (Node::new(&host.config, boot, SEED, &host.logger).unwrap(), storage)
}

/// Runs the loop of that node without a log thread, so it writes the log itself.
fn run(replica: &Arc<ReplicaHandle>, transport: Arc<FakeTransport>) -> JoinHandle<()> {
    let (node, Storage { log, snapshots, .. }) = node(replica);
    let link = super::super::replica_handle::link::direct(transport.clone());
    let permits = super::super::snapshot_transfer::SendPermits::new(0, 0);
    let parts = Parts::new(replica, (snapshots, Default::default()), link, permits);
    parts.apply.start((), origin(0, &new_notes()), std::sync::mpsc::channel().0);
    let log = Arc::new(LogQueue::new(log, replica.clone(), None));
    tokio::spawn(EventLoop::new(node, Ports { transport, log, parts }).run())
}

/// A tick that a follower has left to the next message counts before that message, or it would
/// campaign a tick too early, in step with others.
#[tokio::test(start_paused = true)]
async fn a_tick_that_waited_for_a_message_is_no_part_of_the_silence_after_it() {
    let replica = replica(Config { heartbeat: MS * 100, ..Config::default() });
    let patience = patience(node(&replica).0);
    let (start, transport) = (Instant::now(), Arc::new(FakeTransport::default()));
    let running = run(&replica, transport.clone());
    // Half a period after its ticks.
    for n in 0..HEARTBEATS {
        sleep_until(start + MS * (n * 100 + 50)).await;
        replica.inbox.deliver(2, &mut vec![heartbeat()]);
    }
    let due = MS * 100 * (HEARTBEATS - 1 + patience);
    sleep_until(start + due + MS * 50).await;
    replica.inbox.stop(Stop::Now);
    running.await.unwrap();
    let sent = transport.sent.lock().unwrap();
    let asked =
        sent.iter().find(|(_, message)| asks_for_a_vote(message)).map(|(at, _)| *at - start);
    let at_its_tick = asked.is_some_and(|at| at >= due && at < due + MS * 10);
    assert!(at_its_tick, "asks for votes at {asked:?}, due at {due:?}, seed {SEED}");
}

/// What is never answered holds up the end for the time that a request may take, and no longer,
/// however rare the ticks are.
#[tokio::test(start_paused = true)]
async fn a_drain_ends_in_time_between_two_ticks() {
    let replica = replica(Config { heartbeat: Duration::from_secs(3600), ..Config::default() });
    let _permit = replica.admission.admit(1).unwrap();
    let start = Instant::now();
    let running = run(&replica, Arc::default());
    replica.inbox.stop(Stop::Drain);
    running.await.unwrap();
    let took = start.elapsed();
    let most = replica.config.request_timeout;
    assert!(took >= most && took < most + MS * 10, "{took:?}");
}
