//! raftline, through its `Mailbox`, with default settings.

pub mod client;
pub mod sqlite;
pub mod typed;

use peers::Result;
use raftline::{Config, Durability, Mailbox, Raft, ServeOptions, Store, async_trait};

use super::Variant;
use crate::kv::{self, Kv};
use crate::node::{Peer, Setup, View};

struct Map(Kv);

#[async_trait]
impl Store for Map {
    async fn apply(&mut self, command: &[u8]) -> raftline::Result<Vec<u8>> {
        self.0.apply(command);
        Ok(Vec::new())
    }

    async fn query(&self, query: &[u8]) -> raftline::Result<Vec<u8>> {
        Ok(self.0.get(kv::parts(query).0))
    }

    async fn snapshot(&self) -> raftline::Result<Vec<u8>> {
        Ok(self.0.snapshot())
    }

    async fn restore(&mut self, snapshot: &[u8]) -> raftline::Result<()> {
        self.0.restore(snapshot);
        Ok(())
    }
}

#[derive(Clone)]
pub struct Node(Mailbox);

pub fn start(setup: &Setup) -> Result<Node> {
    let raft = Raft::new(setup.addr(), Map(Kv::default()), logger(), config(setup))?;
    let mailbox = raft.mailbox();
    spawn(setup, raft);
    Ok(Node(mailbox))
}

fn config(setup: &Setup) -> Config {
    let durability = match setup.variant {
        Variant::RaftlineMemory | Variant::RaftlineShared => Durability::Volatile,
        _ => Durability::Fsync,
    };
    Config {
        data_dir: Some(setup.dir.join("data")),
        durability,
        own_thread: setup.variant != Variant::RaftlineShared,
        advertise_addr: Some(setup.own(&setup.links).to_owned()),
        ..Config::default()
    }
}

fn serve_options(setup: &Setup) -> ServeOptions {
    let mut options = ServeOptions::default();
    options.advertise_addr = Some(setup.own(&setup.api_links).to_owned());
    if setup.many_watchers {
        options = options.authorize(|_| async { Ok(()) });
        options.max_watchers = 10_000;
        options.max_connections = 10_100;
    }
    options
}

/// The addresses for a `Client`. It reads at the first one, and sends concurrent commands to the
/// address that the leader advertises.
fn client_addrs(setup: &Setup) -> Vec<String> {
    let mut addrs = setup.api_links.clone();
    addrs.rotate_left(setup.first as usize - 1);
    addrs
}

fn logger() -> slog::Logger {
    slog::Logger::root(slog::Discard, slog::o!())
}

/// Runs the node in the background. The process exits if the node stops.
fn spawn<S: Store + Send + Sync + 'static>(setup: &Setup, raft: Raft<S>) {
    let (id, node) = (setup.id, raft.start(setup.id, setup.links.clone()));
    tokio::spawn(async move {
        let ended = node.await;
        eprintln!("raftline node {id} ended: {ended:?}");
        std::process::exit(1);
    });
}

async fn view(mailbox: &Mailbox) -> Result<View> {
    let status = mailbox.status().await?;
    let voters = status.members.iter().filter(|member| member.voter).count();
    Ok(View { id: status.id, leader: status.leader_id, term: status.term, voters })
}

impl Peer for Node {
    async fn put(&self, command: Vec<u8>) -> Result<()> {
        self.0.propose(command).await?;
        Ok(())
    }

    async fn get(&self, key: u64) -> Result<Vec<u8>> {
        Ok(self.0.query(key.to_le_bytes().to_vec()).await?)
    }

    async fn view(&self) -> Result<View> {
        view(&self.0).await
    }
}
