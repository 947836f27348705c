//! `StateMachine::REFUSES_REUSED_KEYS`, through each sort of handle.

use std::collections::HashSet;

use raftline::{
    Client, Context, Error, Groups, Queries, Raft, ServeOptions, StateMachine, TypedHandle,
};
use serde::{Deserialize, Serialize};

use crate::support::{ANY_PORT, DEADLINE, Spawn, assert_contains, assert_err, logger, on_disk};

#[derive(Serialize, Deserialize)]
struct Total(usize);

impl StateMachine for Total {
    type Command = HashSet<u32>;
    type Reply = usize;
    const REFUSES_REUSED_KEYS: bool = true;

    fn apply(&mut self, items: HashSet<u32>, _: &Context) -> usize {
        self.0 += items.len();
        self.0
    }
}

impl Queries for Total {
    type Query = ();
    type Answer = usize;

    fn query(&self, (): ()) -> usize {
        self.0
    }
}

fn items(count: u32) -> HashSet<u32> {
    (0..count).collect()
}

async fn assert_compares(total: &impl TypedHandle<State = Total>) {
    assert_eq!(total.propose_once("key", items(20)).await.unwrap(), 20);
    let error = assert_err!(total.propose_once("key", items(21)).await, Error::Rejected(_));
    assert_contains(error, &["another command"]);
    assert_eq!(total.propose_once("key", items(20)).await.unwrap(), 20);
    assert_eq!(total.query(()).await.unwrap(), 20);
}

#[real(sockets, multi_thread)]
async fn a_handle_and_a_client_refuse_a_reused_key_also_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    for _ in 0..2 {
        let (raft, total) = Raft::typed(ANY_PORT, Total(0), logger(), on_disk(&dir)).unwrap();
        let addr = total.serve_clients(ANY_PORT, ServeOptions::default()).unwrap();
        let node = raft.spawn_lead(1);
        assert_compares(&total).await;
        let client = Client::<Total>::new([addr.to_string()], None).unwrap();
        assert_compares(&client.with_timeout(DEADLINE)).await;
        node.snapshot_now().await.unwrap();
        node.stop().await;
    }
}

#[real(sockets, multi_thread)]
async fn a_group_and_its_client_refuse_a_reused_key() {
    let dir = tempfile::tempdir().unwrap();
    let mut node = Groups::new(ANY_PORT, logger(), on_disk(&dir)).unwrap();
    let totals = node.typed("total", |_| Total(0));
    let addr = node.serve_clients(ANY_PORT, ["total"], ServeOptions::default()).unwrap();
    let client = Client::<Groups>::new([addr.to_string()], None).unwrap().with_timeout(DEADLINE);
    let program = async {
        assert_compares(&totals.open("a").await?).await;
        assert_compares(&client.kind::<Total>("total").open("a").await?).await;
        Ok::<(), Error>(())
    };
    node.start_with(1, [""; 0], program).await.unwrap();
}
