//! Writes data directories with a release, for the tests of all later ones. This file has the states that
//! every release has written, and `states_*.rs` add the later ones.
//!
//! A process of its own writes each state: with real files, and a network in memory. It prints each command
//! that was acknowledged. When it has reached the state, it prints so, and the first process kills it.
#![expect(clippy::print_stdout, reason = "a program talks to the one that started it")]

use std::fmt::Write as _;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use raftline::log::wal::{Wal, WalOptions};
use raftline::pb::{Request, Response, request::Kind, response::Kind as Reply};
use raftline::transport::memory::{MemoryNetwork, MemoryTransport};
use raftline::transport::{Handler, Peers, SnapshotStream, Transport, TransportError};
use raftline::vfs::RealVfs;
use raftline::{Config, Error, Mailbox, Message, Raft, Result, Store, async_trait, offline};
use tokio::task::JoinHandle;

/// What the directories hold; README.md beside this file describes each.
pub(crate) const STATES: [&str; 7] =
    ["closed", "killed", "snapshot", "installing", "founding", "removed", "moved"];
/// Commands that a node has acknowledged at least.
pub(crate) const COMMANDS: usize = 40;
/// Entries between two snapshots, where a state needs them.
pub(crate) const SNAPSHOT: u64 = 15;
/// The process has reached the state.
pub(crate) const READY: &str = "ready";
/// The file that tells how many commands were acknowledged, and how long the files were.
const MANIFEST: &str = "manifest";

pub(crate) type Failure = Box<dyn std::error::Error + Send + Sync>;

/// The version at which `make` holds all clusters, if it does.
pub(crate) fn held_version() -> Option<u32> {
    std::env::var("RELEASED_MAX_PROTOCOL").ok()?.parse().ok()
}

/// Keeps every command, in order. A query gives all of them.
#[derive(Debug, Default)]
pub(crate) struct Lines {
    lines: Vec<String>,
    /// Never restores a snapshot to the end.
    stuck: bool,
}

impl Lines {
    fn text(&self) -> Vec<u8> {
        self.lines.join("\n").into_bytes()
    }
}

#[async_trait]
impl Store for Lines {
    async fn apply(&mut self, message: &[u8]) -> Result<Vec<u8>> {
        self.lines.push(String::from_utf8_lossy(message).into_owned());
        Ok(Vec::new())
    }

    async fn query(&self, _query: &[u8]) -> Result<Vec<u8>> {
        Ok(self.text())
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        Ok(self.text())
    }

    async fn restore(&mut self, snapshot: &[u8]) -> Result<()> {
        // The cluster began with an empty one.
        if self.stuck && !snapshot.is_empty() {
            println!("{READY}");
            std::future::pending::<()>().await;
        }
        self.lines = String::from_utf8_lossy(snapshot).lines().map(str::to_owned).collect();
        Ok(())
    }
}

/// Where a node is reached before anybody moves it.
pub(crate) fn addr(id: u64) -> String {
    format!("node-{id}:1")
}

/// And afterwards.
pub(crate) fn moved(id: u64) -> String {
    format!("moved-{id}:1")
}

/// Does not pass on what one node proposes to another.
#[derive(Debug)]
struct Gagged {
    transport: MemoryTransport,
    /// The address that hears of no proposal.
    deaf: String,
}

#[async_trait]
impl Transport for Gagged {
    fn start(&self, handler: Arc<dyn Handler>) -> std::io::Result<()> {
        self.transport.start(handler)
    }

    fn set_peers(&self, peers: Peers) {
        self.transport.set_peers(peers);
    }

    fn send(&self, messages: Vec<Message>) {
        self.transport.send(messages);
    }

    async fn send_snapshot(
        &self,
        message: Message,
        body: SnapshotStream,
    ) -> std::result::Result<(), TransportError> {
        self.transport.send_snapshot(message, body).await
    }

    async fn call(
        &self,
        addr: &str,
        request: Request,
        timeout: Duration,
    ) -> std::result::Result<Response, TransportError> {
        let proposes = matches!(&request.kind, Some(Kind::Found(f)) if f.propose.is_some());
        if proposes && addr == self.deaf {
            std::future::pending::<()>().await;
        }
        let response = self.transport.call(addr, request, timeout).await?;
        let founder = match &response.kind {
            Some(Reply::Info(info)) => info.founder.as_ref(),
            _ => None,
        };
        if proposes && founder.is_some_and(|f| f.agreed.is_some()) {
            println!("{READY}");
        }
        Ok(response)
    }

    async fn close(&self) {
        self.transport.close().await;
    }
}

/// The nodes of one state.
pub(crate) struct Nodes {
    pub(crate) network: MemoryNetwork,
    root: PathBuf,
    snapshot_entries: u64,
}

pub(crate) struct Node {
    pub(crate) mailbox: Mailbox,
    pub(crate) task: JoinHandle<Result<()>>,
}

impl Nodes {
    /// With `often`, the nodes take periodic snapshots within the few commands of a state.
    pub(crate) fn new(root: &Path, often: bool) -> Self {
        let snapshot_entries = if often { SNAPSHOT } else { Config::default().snapshot_entries };
        Self { network: MemoryNetwork::new(1), root: root.to_owned(), snapshot_entries }
    }

    fn build(&self, id: u64, transport: Arc<dyn Transport>, stuck: bool) -> Result<Raft<Lines>> {
        self.build_with(id, transport, Lines { stuck, ..Lines::default() }, Config::default())
    }

    pub(crate) fn build_with<S: Store>(
        &self,
        id: u64,
        transport: Arc<dyn Transport>,
        store: S,
        config: Config,
    ) -> Result<Raft<S>> {
        let dir = self.root.join(id.to_string());
        let config = Config {
            data_dir: Some(dir.clone()),
            heartbeat: Duration::from_millis(10),
            snapshot_entries: self.snapshot_entries,
            snapshot_trailing_entries: 3,
            max_protocol: config.max_protocol.or(held_version()),
            ..config
        };
        // Short segments: a log of a few kilobytes has several of them.
        let options = WalOptions { segment_size: 2 << 10, ..WalOptions::default() };
        let log = Wal::open(Arc::new(RealVfs), &dir, options)?;
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let raft = Raft::with_transport(transport, addr(id), store, logger, config)?;
        Ok(raft.with_log(Box::new(log), Arc::new(RealVfs)))
    }

    /// Node 1 founds a cluster, the others join it.
    pub(crate) fn start(&self, id: u64, stuck: bool) -> Result<Node> {
        let raft = self.build(id, Arc::new(self.network.endpoint(addr(id))), stuck)?;
        let mailbox = raft.mailbox();
        let task = match id {
            1 => tokio::spawn(raft.lead(id)),
            _ => tokio::spawn(raft.join(id, addr(id), None, addr(1))),
        };
        Ok(Node { mailbox, task })
    }

    /// Node 1 leads, node 2 votes as well.
    pub(crate) async fn pair(&self) -> Result<(Node, Node)> {
        let pair = (self.start(1, false)?, self.start(2, false)?);
        let voters = |n: usize, s: &raftline::Status| {
            s.members.iter().filter(|m| m.voter).count() == n && s.leader_id != 0
        };
        pair.0.mailbox.wait_for(|s| voters(2, s)).await?;
        pair.1.mailbox.wait_for(|s| voters(2, s)).await?;
        Ok(pair)
    }

    /// Three nodes found together, and the third never hears what the others agree to.
    async fn found(&self) -> Result<()> {
        let mut tasks = Vec::new();
        for id in 1..=3 {
            let transport = self.network.endpoint(addr(id));
            let transport: Arc<dyn Transport> = match id {
                1 => Arc::new(Gagged { transport, deaf: addr(3) }),
                _ => Arc::new(transport),
            };
            tasks
                .push(tokio::spawn(self.build(id, transport, false)?.start(id, (1..=3).map(addr))));
        }
        for task in tasks {
            task.await.map_err(Error::fatal)??;
        }
        Ok(())
    }
}

impl Node {
    /// Writes so many commands, and prints each.
    pub(crate) async fn put(&self, commands: std::ops::Range<usize>) -> Result<()> {
        for n in commands {
            self.mailbox.propose(n.to_string()).await?;
            println!("{n}");
        }
        Ok(())
    }

    pub(crate) async fn stop(self) -> Result<()> {
        self.mailbox.shutdown().await?;
        self.task.await.map_err(Error::fatal)?
    }
}

/// Brings the directories below `root` into a state, and prints what was acknowledged.
pub(crate) async fn reach(state: &str, root: &Path) -> std::result::Result<(), Failure> {
    let nodes = Nodes::new(root, ["snapshot", "installing"].contains(&state));
    match state {
        "founding" => return Ok(nodes.found().await?),
        "removed" | "moved" => {
            let (first, second) = nodes.pair().await?;
            first.put(0..COMMANDS).await?;
            if state == "removed" {
                first.mailbox.remove(2).await?;
                let ended = second.task.await?;
                assert!(matches!(ended, Err(Error::Removed { .. })), "{ended:?}");
            } else {
                second.stop().await?;
                first.stop().await?;
                let all = [(1, moved(1)), (2, moved(2))];
                for id in 1..=2 {
                    offline::set_addresses(root.join(id.to_string()), &all)?;
                }
            }
        }
        _ => {
            let first = nodes.start(1, false)?;
            first.mailbox.wait_for(|s| s.leader_id == 1).await?;
            first.put(0..COMMANDS).await?;
            match state {
                "closed" => first.stop().await?,
                "installing" => {
                    first.mailbox.wait_for(|s| s.snapshot > SNAPSHOT).await?;
                    nodes.start(2, true)?.task.await??;
                }
                // It is killed while it writes.
                _ => {
                    println!("{READY}");
                    first.put(COMMANDS..usize::MAX).await?;
                }
            }
        }
    }
    println!("{READY}");
    std::future::pending().await
}

/// Has a process reach a state and kills it. Returns how many commands were acknowledged.
fn make(state: &str, root: &Path) -> std::result::Result<usize, Failure> {
    let mut process = Command::new(std::env::current_exe()?)
        .arg(root.join(state))
        .arg(state)
        .stdout(Stdio::piped())
        .spawn()?;
    let (mut acknowledged, mut is_ready) = (0, false);
    for line in BufReader::new(process.stdout.take().ok_or("no output")?).lines() {
        match line? {
            line if line == READY => {
                is_ready = true;
                process.kill()?;
            }
            line if line == acknowledged.to_string() => acknowledged += 1,
            line => return Err(format!("{state}: {line:?} was acknowledged out of order").into()),
        }
    }
    process.wait()?;
    if is_ready { Ok(acknowledged) } else { Err(format!("{state} was not reached").into()) }
}

/// Cuts the zeros at the end of the files below a directory, and notes how long they were.
fn cut(root: &Path, below: &Path, manifest: &mut String) -> std::result::Result<(), Failure> {
    let mut entries: Vec<PathBuf> =
        root.join(below).read_dir()?.map(|e| Ok(e?.path())).collect::<std::io::Result<_>>()?;
    entries.sort();
    for path in entries {
        let name = path.strip_prefix(root)?.to_owned();
        if path.is_dir() {
            cut(root, &name, manifest)?;
            continue;
        }
        let bytes = std::fs::read(&path)?;
        let used = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
        std::fs::write(&path, &bytes[..used])?;
        writeln!(manifest, "length {} {}", name.display(), bytes.len())?;
    }
    Ok(())
}

/// The first process starts another one for each state, which calls `reach`.
pub(crate) async fn run(
    states: &[&str],
    reach: impl AsyncFnOnce(&str, &Path) -> std::result::Result<(), Failure>,
) -> std::result::Result<(), Failure> {
    let mut args = std::env::args_os().skip(1);
    let root = PathBuf::from(args.next().ok_or("say where the directories are to be")?);
    if let Some(state) = args.next() {
        return reach(&state.to_string_lossy(), &root).await;
    }
    let mut manifest = String::new();
    for state in states {
        writeln!(manifest, "acknowledged {state} {}", make(state, &root)?)?;
    }
    cut(&root, Path::new(""), &mut manifest)?;
    Ok(std::fs::write(root.join(MANIFEST), manifest)?)
}
