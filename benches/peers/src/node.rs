//! A node in a process of its own: it takes commands as JSON lines from stdin and answers each
//! with one on stdout.

use std::io::Write as _;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use futures::StreamExt;
use futures::stream::BoxStream;
use peers::Result;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use crate::kv;
use crate::load::{self, Load};
use crate::table::Audit;
use crate::variants::{self, Variant};

/// The id of a process that is no node, and calls the cluster as a client.
pub const OUTSIDE: u64 = 0;
/// Timeout of a status query. After it, the node reports an empty [`View`].
const PATIENCE: Duration = Duration::from_secs(2);
/// Interval between the attempts of [`Command::Write`].
const RETRY: Duration = Duration::from_millis(10);
/// Bytes of the value of [`Command::Write`].
const PAYLOAD: usize = 128;

/// The command line arguments of a node process.
#[derive(Clone, Debug, clap::Args)]
pub struct Setup {
    /// The implementation to run.
    #[arg(value_enum)]
    pub variant: Variant,
    /// The node id: its position in the list of addresses, counted from 1.
    #[arg(long)]
    pub id: u64,
    /// The addresses of all nodes.
    #[arg(long, value_delimiter = ',')]
    pub addrs: Vec<String>,
    /// A second address of each node, for the variants that serve clients on a port of their own.
    #[arg(long, value_delimiter = ',')]
    pub api_addrs: Vec<String>,
    /// Where the nodes reach each other: `addrs`, or proxies in front of them.
    #[arg(long, value_delimiter = ',')]
    pub links: Vec<String>,
    /// Where a client reaches the nodes: `api_addrs`, or proxies in front of them.
    #[arg(long, value_delimiter = ',')]
    pub api_links: Vec<String>,
    /// The data directory.
    #[arg(long)]
    pub dir: PathBuf,
    /// The node that a client calls. A `Client` may also connect to others.
    #[arg(long, default_value_t = 1)]
    pub first: u64,
    /// A node with a table serves clients.
    #[arg(long)]
    pub serve_clients: bool,
    /// Raises the limits of watchers and connections.
    #[arg(long)]
    pub many_watchers: bool,
    /// Connections from etcd's client to each server, used round-robin.
    #[arg(long, default_value_t = 4)]
    pub etcd_connections: usize,
}

impl Setup {
    /// This node's own address.
    pub fn addr(&self) -> &str {
        self.own(&self.addrs)
    }

    /// This node's entry in a list of addresses.
    pub fn own<'a>(&self, addrs: &'a [String]) -> &'a str {
        addrs.get(self.id as usize - 1).map_or("", String::as_str)
    }

    /// The id and address of every node.
    #[allow(dead_code, reason = "only peers behind features use it")]
    pub fn members(&self) -> impl Iterator<Item = (u64, &str)> {
        (1..).zip(self.addrs.iter().map(String::as_str))
    }
}

/// What a node sees of its cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct View {
    /// Its own id.
    pub id: u64,
    /// The node id of the leader, or 0 if this node knows no leader.
    pub leader: u64,
    /// The current term. Always 0 for variants that do not expose it.
    pub term: u64,
    /// Number of voters.
    pub voters: usize,
}

/// When a watcher has received each change. All processes share this clock.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Seen {
    pub times: Vec<SystemTime>,
}

/// A request from the controlling process to a node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Command {
    /// Answered with a [`View`].
    View,
    /// Answered with a [`Measured`](peers::results::Measured).
    Load(Load),
    /// Starts a watcher. Answered with an empty object.
    Watch,
    /// Answered with what the watcher has [`Seen`] since the last such command.
    Seen,
    /// Answered with an [`Audit`].
    Audit,
    /// Writes until a write succeeds. Answered with an empty object.
    Write,
}

/// An in-process handle to a node. Every client gets a clone.
pub trait Peer: Clone + Send + Sync + 'static {
    /// Replicates a command, and returns when it has been applied.
    fn put(&self, command: Vec<u8>) -> impl Future<Output = Result<()>> + Send;

    /// A linearizable read.
    fn get(&self, key: u64) -> impl Future<Output = Result<Vec<u8>>> + Send;

    /// The node's current view of the cluster.
    fn view(&self) -> impl Future<Output = Result<View>> + Send;

    /// The writes of this process, and the contents of its replica. Only for variants with a table.
    fn audit(&self) -> impl Future<Output = Result<Audit>> + Send {
        async { Err("this variant has no table to verify".into()) }
    }

    /// Yields an item for each later change of the local replica.
    fn watch(&self) -> impl Future<Output = Result<BoxStream<'static, ()>>> + Send {
        async { Err("this variant is not watched".into()) }
    }
}

/// Runs a node until stdin ends.
pub fn run(setup: Setup) -> Result<()> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    runtime.block_on(variants::run(setup))
}

/// Executes commands until stdin closes, which means that the parent process is gone.
pub async fn serve<P: Peer>(peer: P) -> Result<()> {
    let mut lines = BufReader::new(tokio::io::stdin()).lines();
    let (watcher, mut seen) = mpsc::unbounded_channel::<SystemTime>();
    while let Some(line) = lines.next_line().await? {
        let answer = match serde_json::from_str(&line)? {
            Command::View => {
                let view = tokio::time::timeout(PATIENCE, peer.view()).await;
                serde_json::to_string(&view.ok().and_then(Result::ok).unwrap_or_default())?
            }
            Command::Load(load) => serde_json::to_string(&load::run(&peer, &load).await?)?,
            Command::Watch => {
                let changes = peer.watch().await?;
                tokio::spawn(note_times(changes, watcher.clone()));
                "{}".to_owned()
            }
            Command::Seen => {
                let times = std::iter::from_fn(|| seen.try_recv().ok()).collect();
                serde_json::to_string(&Seen { times })?
            }
            Command::Audit => serde_json::to_string(&peer.audit().await?)?,
            Command::Write => {
                first_write(&peer).await;
                "{}".to_owned()
            }
        };
        let mut out = std::io::stdout().lock();
        writeln!(out, "{answer}")?;
        out.flush()?;
    }
    std::process::exit(0)
}

async fn note_times(mut changes: BoxStream<'static, ()>, times: mpsc::UnboundedSender<SystemTime>) {
    while changes.next().await.is_some() {
        let _ = times.send(SystemTime::now());
    }
}

/// Starts a write every [`RETRY`], until one succeeds. Attempts overlap, because one that was
/// forwarded to a dead leader may only end at its timeout. The parent process bounds the wait.
async fn first_write<P: Peer>(peer: &P) {
    let (mut attempts, mut retry) = (JoinSet::new(), tokio::time::interval(RETRY));
    loop {
        tokio::select! {
            _ = retry.tick() => {
                let peer = peer.clone();
                attempts.spawn(async move { peer.put(kv::put(0, PAYLOAD)).await });
            }
            Some(outcome) = attempts.join_next() => {
                if matches!(outcome, Ok(Ok(()))) {
                    return;
                }
            }
        }
    }
}
