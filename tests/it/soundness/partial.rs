//! A comparison that is partial, or impossible, is never reported as equality.

use std::path::Path;
use std::sync::Mutex;

use raftline::typed::Machine;
use raftline::{BoxError, Comparison, Context, Level, Raft, StateHasher, StateMachine, Store};
use serde::{Deserialize, Serialize};

use super::until_level;
use crate::raftctl::config_of;
use crate::raftctl::replicas::printed;
use crate::support::{
    ANY_PORT, Calls, Journal, Running, Spawn, assert_contains, crash_all, logger, one_cluster,
    within_limit,
};

/// The lock hides whether the order of the items matters.
#[derive(Serialize, Deserialize)]
struct Locked {
    items: Mutex<Vec<u8>>,
}

impl Locked {
    fn new() -> Self {
        Self { items: Mutex::new(vec![1, 9]) }
    }
}

impl StateMachine for Locked {
    type Command = ();
    type Reply = ();

    fn apply(&mut self, (): (), _: &Context) {}
}

/// The same state with a digest of its own.
#[derive(Serialize, Deserialize)]
struct Fed {
    locked: Locked,
}

impl StateMachine for Fed {
    type Command = ();
    type Reply = ();

    fn apply(&mut self, (): (), _: &Context) {}

    fn feed_digest(&self, hasher: &mut StateHasher<'_>) -> Result<(), BoxError> {
        hasher.serialize(&*self.locked.items.lock().unwrap())
    }
}

async fn pair<S: Store>(dir: &Path, store: impl Fn() -> S) -> [Running; 2] {
    let node = |id| Raft::new(ANY_PORT, store(), logger(), config_of(id, dir, true)).unwrap();
    let first = node(1).spawn_lead(1);
    let second = node(2).spawn_join(2, &first.addr);
    one_cluster([&first, &second], 2).await;
    second.read_index().await.unwrap();
    first.until(|status| status.health().level == Level::Healthy).await;
    [first, second]
}

/// The result of a comparison, and what `compare` and `status` print. Health must not suffer.
async fn outcome(nodes: [Running; 2], code: i32) -> (Comparison, [String; 2]) {
    let node = &nodes[0];
    let comparison = within_limit(node.compare()).await.unwrap();
    let compared = printed(&node.addr, "compare", code).await;
    until_level(node, Level::Healthy).await;
    let status = printed(&node.addr, "status", 0).await;
    crash_all(nodes).await;
    (comparison, [compared, status])
}

#[real(processes, multi_thread)]
async fn an_order_that_cannot_be_judged_is_compared_only_partly() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = pair(dir.path(), || Machine::<_>::new(Locked::new())).await;
    let (comparison, texts) = outcome(nodes, 0).await;
    assert!(comparison.all_agree() && comparison.is_partial, "{comparison:?}");
    for text in texts {
        assert!(text.contains("only partly") && !text.contains("same"), "{text}");
    }
}

#[real(processes, multi_thread)]
async fn a_state_that_feeds_its_digest_is_compared_in_full() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = pair(dir.path(), || Machine::<_>::new(Fed { locked: Locked::new() })).await;
    let (comparison, [compared, status]) = outcome(nodes, 0).await;
    assert!(comparison.all_agree() && !comparison.is_partial, "{comparison:?}");
    assert_contains(compared, &["the same state"]);
    assert!(status.contains("last compared") && !status.contains("partly"), "{status}");
}

#[real(processes, multi_thread)]
async fn a_store_without_a_digest_is_not_compared() {
    let dir = tempfile::tempdir().unwrap();
    let (comparison, texts) = outcome(pair(dir.path(), Journal::default).await, 4).await;
    assert!(!comparison.all_agree(), "{comparison:?}");
    for text in texts {
        assert!(text.contains("were not compared") && !text.contains("same"), "{text}");
    }
}
