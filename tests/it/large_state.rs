//! Snapshots of a `StateMachine` that is too large to encode while callers wait.

use std::sync::{Arc, Mutex, mpsc};
use std::thread::{self, ThreadId};

use raftline::transport::memory::MemoryNetwork;
use raftline::typed::{Handle, Machine};
use raftline::{Checks, Config, Context, Level, StateMachine};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use tokio::sync::Notify;

use crate::support::{Spawn, addrs, in_memory, volatile};

const LARGE: usize = 9 << 20;
const ENTRIES: u64 = 20;

#[derive(Clone, Default, Serialize, Deserialize)]
struct Text {
    text: String,
    has_view: bool,
    end: End,
    /// Becomes `end` with the first command, because a start encodes the initial state.
    #[serde(skip)]
    later_end: End,
}

impl StateMachine for Text {
    /// The bytes to append.
    type Command = usize;
    type Reply = ();

    fn apply(&mut self, bytes: usize, _: &Context) {
        self.text.push_str(&"x".repeat(bytes));
        self.end = self.later_end.clone();
    }

    fn view(&self) -> Option<Self> {
        self.has_view.then(|| self.clone())
    }
}

/// Blocks whatever serializes the state to its end, until the test opens the gate.
#[derive(Clone, Default)]
struct End(Option<Arc<Gate>>);

struct Gate {
    runtime: ThreadId,
    reached: Notify,
    /// Nothing is sent. The gate is open once the sender is dropped.
    open: Mutex<mpsc::Receiver<()>>,
}

impl Serialize for End {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if let Some(gate) = &self.0 {
            gate.reached.notify_one();
            assert_ne!(thread::current().id(), gate.runtime, "the state is read in the runtime");
            let _ = gate.open.lock().unwrap().recv();
        }
        serializer.serialize_unit()
    }
}

impl<'de> Deserialize<'de> for End {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        <()>::deserialize(deserializer).map(|()| Self(None))
    }
}

/// Lets node 1 lead three nodes. It is the only one that takes periodic snapshots.
async fn lead(state: Text, handover: bool) -> Handle<Text> {
    let network = MemoryNetwork::new(1);
    let [first, ..] = [1, 2, 3].map(|id| {
        let later_end = if id == 1 { state.later_end.clone() } else { End(None) };
        let machine = Machine::<Text>::new(Text { later_end, ..state.clone() });
        let snapshot_entries = if id == 1 { ENTRIES } else { 1000 };
        let config = Config { own_thread: false, snapshot_entries, ..volatile() };
        let raft = in_memory(&network, id, machine.clone(), config)
            .with_checks(Checks::default().compare_every(None))
            .with_snapshot_handover(handover);
        machine.handle(raft.spawn_start(id, &addrs(3)).mailbox)
    });
    first.mailbox().wait_for(|status| status.health().level == Level::Healthy).await.unwrap();
    first.mailbox().transfer_leadership(1).await.unwrap();
    first.mailbox().wait_for(|status| status.protocol >= 5).await.unwrap();
    first
}

/// Lets node 1 lead until its snapshot is due.
async fn make_due(state: Text, bytes: usize, handover: bool) -> Handle<Text> {
    let first = lead(state, handover).await;
    first.propose(bytes).await.unwrap();
    while first.read_indexed(|_| ()).await.unwrap().1 <= ENTRIES {
        first.propose(0).await.unwrap();
    }
    first
}

async fn leader_after_snapshot(node: &Handle<Text>) -> u64 {
    let status = node.mailbox().wait_for(|status| status.snapshot > 1).await.unwrap();
    assert_eq!(status.snapshot_failure, "");
    status.leader_id
}

#[real(threads, paused)]
async fn r41_writes_through_a_node_succeed_while_it_encodes_a_large_state() {
    for has_view in [false, true] {
        let (closed, open) = mpsc::channel();
        let (runtime, open) = (thread::current().id(), Mutex::new(open));
        let gate = Arc::new(Gate { runtime, reached: Notify::new(), open });
        let state = Text { has_view, later_end: End(Some(gate.clone())), ..Text::default() };
        let node = make_due(state, LARGE, true).await;
        gate.reached.notified().await;
        node.propose(1).await.unwrap();
        drop(closed);
        assert_eq!(leader_after_snapshot(&node).await == 1, has_view);
    }
}

#[simulated(only)]
async fn r41_the_leader_stays_if_the_state_is_small_or_the_handover_is_off() {
    for (bytes, handover) in [(7 << 20, true), (LARGE, false)] {
        let node = make_due(Text::default(), bytes, handover).await;
        assert_eq!(leader_after_snapshot(&node).await, 1);
    }
}

#[simulated(only)]
async fn r41_the_source_of_a_resync_takes_its_snapshot_as_a_follower() {
    let node = lead(Text::default(), true).await;
    node.propose(LARGE).await.unwrap();
    let mailbox = node.mailbox();
    assert_eq!(mailbox.resync(2).await.unwrap().source, 1);
    assert_eq!(mailbox.status().await.unwrap().leader_id, 3);
}
