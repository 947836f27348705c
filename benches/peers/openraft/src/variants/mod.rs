//! openraft with a log in memory, over frames on bare TCP.
//!
//! Changed from the defaults: the election timeout is one to two seconds, because 150 to 300 ms
//! causes repeated elections when all cores are busy. Snapshots are off, because one per 5000
//! entries would copy the whole map each time.

mod machine;
mod network;
mod store;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use openraft::type_config::alias::SnapshotOf;
use openraft::{BasicNode, Config, ReadPolicy, SnapshotPolicy};
use peers::Result;
use serde::{Deserialize, Serialize};

use crate::kv::Kv;
use crate::node::{Peer, Setup, View, serve};
use crate::wire;
use machine::Machine;
use network::Network;
use store::Log;

type Raft = openraft::Raft<Types, Machine>;
type Snapshot = SnapshotOf<Types, Vec<u8>>;

/// The variants of this program.
#[derive(Clone, Copy, Debug, clap::ValueEnum)]
pub enum Variant {
    /// openraft with a log in memory, over bare TCP.
    Openraft,
}

/// The replicated command.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Command(#[serde(with = "serde_bytes")] Vec<u8>);

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

openraft::declare_raft_types!(
    /// The types that openraft is generic in.
    pub Types:
        D = Command,
        R = (),
        NodeId = u64,
        Node = BasicNode,
);

#[derive(Clone)]
struct Node {
    id: u64,
    kv: Kv,
    raft: Raft,
}

/// Starts a node, and serves commands.
pub async fn run(setup: Setup) -> Result<()> {
    serve(start(&setup).await?).await
}

async fn start(setup: &Setup) -> Result<Node> {
    let config = Config {
        heartbeat_interval: 100,
        // While a follower answers appends, the leader sends it no periodic heartbeat.
        heartbeat_min_interval: Some(100),
        election_timeout_min: 1000,
        election_timeout_max: 2000,
        snapshot_policy: SnapshotPolicy::Never,
        ..Config::default()
    };
    let config = Arc::new(config.validate()?);
    let kv = Kv::default();
    let machine = Machine::new(kv.clone());
    let raft = Raft::new(setup.id, config, Network, Log::default(), machine).await?;
    let served = raft.clone();
    wire::accept(setup.addr(), move |connection| network::answer(served.clone(), connection))
        .await?;
    if setup.id == 1 {
        let members: BTreeMap<u64, BasicNode> =
            setup.members().map(|(id, addr)| (id, BasicNode::new(addr))).collect();
        let raft = raft.clone();
        tokio::spawn(async move {
            // Wait until the others listen, because a refused connection is retried only after a
            // long delay.
            tokio::time::sleep(Duration::from_millis(300)).await;
            if let Err(e) = raft.initialize(members).await {
                eprintln!("openraft cannot found a cluster: {e}");
            }
        });
    }
    Ok(Node { id: setup.id, kv, raft })
}

impl Peer for Node {
    async fn put(&self, command: Vec<u8>) -> Result<()> {
        self.raft.client_write(Command(command)).await?;
        Ok(())
    }

    async fn get(&self, key: u64) -> Result<Vec<u8>> {
        self.raft.ensure_linearizable(ReadPolicy::ReadIndex).await?;
        Ok(self.kv.get(key))
    }

    async fn view(&self) -> Result<View> {
        let metrics = self.raft.metrics().borrow_watched().clone();
        let voters = metrics.membership_config.membership().voter_ids().count();
        let (leader, term) = (metrics.current_leader.unwrap_or(0), metrics.current_term);
        Ok(View { id: self.id, leader, term, voters })
    }
}
