//! A group keeps the initial state with which it was created (R85).

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

use futures::StreamExt;
use raftline::groups::{Group, Raw};
use raftline::testing::cluster::Cluster;
use raftline::{Config, Context, Groups, Kind, Level, NodeId, Queries, StateMachine};
use serde::{Deserialize, Serialize};

use super::nodes::copies;
use crate::support::{
    ANY_PORT, Calls, Journal, assert_fails, config, logger, number, on_disk, within_limit,
};

#[derive(Serialize, Deserialize)]
struct Credits {
    left: u64,
    /// Makes the snapshots of equal states differ.
    tags: HashSet<u64>,
    padding: String,
}

impl StateMachine for Credits {
    type Command = u64;
    type Reply = ();

    fn apply(&mut self, cost: u64, _: &Context) {
        self.left -= cost;
    }
}

impl Queries for Credits {
    type Query = ();
    type Answer = u64;

    fn query(&self, (): ()) -> u64 {
        self.left
    }
}

/// Three nodes. A node gives a new group `welcome` credits, as of the start of that node.
struct Shop {
    nodes: Cluster<Groups, (Kind<Credits>, Kind<Raw>)>,
    welcome: Arc<AtomicU64>,
}

impl Shop {
    async fn start(config: Config, padding: usize) -> Self {
        let welcome = Arc::new(AtomicU64::new(10));
        let setting = welcome.clone();
        let mut nodes = Cluster::groups(1, config, move |_, mut node| {
            node.mailbox().keep_changes();
            let left = setting.load(SeqCst);
            let credits = move |_: &str| Credits {
                left,
                tags: (0..20).collect(),
                padding: "x".repeat(padding),
            };
            let journal = Journal { commands: vec![Vec::new(); left as usize] };
            let kinds = (node.typed("credits", credits), node.stores("journal", copies(journal)));
            (node, kinds)
        });
        nodes.start(3).await.unwrap();
        Self { nodes, welcome }
    }

    async fn deploy(&mut self, ids: &[NodeId], welcome: u64) {
        self.welcome.store(welcome, SeqCst);
        for id in ids {
            self.nodes.stop(*id).await.unwrap();
        }
        for id in ids {
            self.nodes.restart(*id).unwrap();
        }
    }

    async fn open(&self, id: NodeId, name: &str) -> Group<Credits> {
        self.nodes.handle(id).unwrap().0.open(name).await.unwrap()
    }

    /// The credits of a group, as each of its replicas has them.
    async fn credits(&self, name: &str) -> [u64; 3] {
        let read = async |id| self.open(id, name).await.query(()).await.unwrap();
        [read(1).await, read(2).await, read(3).await]
    }

    async fn until_snapshots(&self, name: &str) {
        for id in 1..=3 {
            let replica = self.open(id, name).await.mailbox().unwrap();
            replica.until(|status| status.snapshot > 0).await;
        }
    }

    /// The index of the newest snapshot of a group on any node, once the group has had time to sleep.
    async fn newest_snapshot(&self, name: &str) -> u64 {
        tokio::time::sleep(config().heartbeat * 20).await;
        let mut newest = 0;
        for id in 1..=3 {
            let replica = self.open(id, name).await.mailbox().unwrap();
            newest = newest.max(replica.status().await.unwrap().snapshot);
        }
        newest
    }
}

#[simulated(multi_thread)]
async fn r85_a_new_initial_state_is_only_for_new_groups_and_costs_no_snapshot() {
    let mut shop = Shop::start(config(), 50_000).await;
    shop.open(1, "written").await.propose(3).await.unwrap();
    assert_eq!(shop.credits("only read").await, [10; 3]);
    assert_eq!(shop.newest_snapshot("written").await, 0);

    shop.deploy(&[1, 2, 3], 20).await;
    assert_eq!(shop.credits("written").await, [7; 3]);
    assert_eq!(shop.credits("only read").await, [10; 3]);
    assert_eq!(shop.credits("new").await, [20; 3]);
    assert_eq!(shop.newest_snapshot("written").await, 0);
}

#[simulated(multi_thread)]
async fn r85_the_replicas_of_a_group_from_the_middle_of_a_rollout_begin_alike() {
    let mut shop = Shop::start(config(), 0).await;
    shop.deploy(&[2], 20).await;
    shop.nodes.mailbox(2).unwrap().until(|status| status.health().level == Level::Healthy).await;

    for name in ["a", "b", "c"] {
        let [first, others @ ..] = shop.credits(name).await;
        assert_eq!(others, [first; 2], "the typed group {name}");

        let length = async |id| {
            let journal = shop.nodes.handle(id).unwrap().1.open(name).await.unwrap();
            number(&journal.query("").await.unwrap())
        };
        assert_eq!([length(2).await, length(3).await], [length(1).await; 2], "the journal {name}");
    }
}

#[simulated(multi_thread)]
async fn r85_a_watcher_misses_nothing_when_its_replica_takes_the_stored_initial_state() {
    let mut shop = Shop::start(config(), 0).await;
    shop.open(1, "a").await.propose(3).await.unwrap();
    shop.deploy(&[1, 2, 3], 20).await;

    let group = shop.open(1, "a").await;
    let first = within_limit(group.changes(0).next()).await.unwrap().unwrap();
    assert_eq!(first.command, Some(3));
}

#[simulated(multi_thread)]
async fn r85_an_initial_state_that_fits_no_entry_is_kept_in_snapshots() {
    let mut shop = Shop::start(Config { max_entry_size: 10_000, ..config() }, 20_000).await;
    shop.open(1, "a").await.propose(3).await.unwrap();
    shop.until_snapshots("a").await;

    shop.deploy(&[1, 2, 3], 20).await;
    assert_eq!(shop.credits("a").await, [7; 3]);
}

/// [`Credits`] after a field was renamed by mistake.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Renamed {
    remaining: u64,
    tags: HashSet<u64>,
    padding: String,
}

impl StateMachine for Renamed {
    type Command = u64;
    type Reply = ();

    fn apply(&mut self, _: u64, _: &Context) {}
}

impl Queries for Renamed {
    type Query = ();
    type Answer = u64;

    fn query(&self, (): ()) -> u64 {
        self.remaining
    }
}

#[simulated(multi_thread)]
async fn r85_a_program_that_would_drop_a_field_of_the_initial_state_is_held() {
    let dir = tempfile::tempdir().unwrap();
    let mut node = Groups::new(ANY_PORT, logger(), on_disk(&dir)).unwrap();
    let new = |_: &str| Credits { left: 10, tags: HashSet::new(), padding: String::new() };
    let credits = node.typed("credits", new);
    let read = async { credits.open("a").await?.query(()).await };
    assert_eq!(node.start_with(1, [""; 0], read).await.unwrap(), 10);

    let mut node = Groups::new(ANY_PORT, logger(), on_disk(&dir)).unwrap();
    let renamed = node.typed("credits", |_| Renamed::default());
    let program = async {
        let replica = renamed.open("a").await?.mailbox()?;
        replica.reports("replay-differs").await;
        assert_fails(replica.read_index().await, "left");
        Ok(())
    };
    node.start_with(1, [""; 0], program).await.unwrap();
}
