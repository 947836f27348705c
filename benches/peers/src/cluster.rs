//! Starts, controls and kills the three processes of a variant.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command as Process, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::time::{Duration, Instant};

use peers::Result;
use peers::results::Measured;
use serde::de::{DeserializeOwned, IgnoredAny};
use tempfile::TempDir;

use crate::load::Load;
use crate::node::{Command, OUTSIDE, View};
use crate::table;
use crate::variants::{Variant, etcd};

/// Number of nodes in a cluster.
pub const NODES: u64 = 3;
/// Timeout for a cluster to agree on a leader.
const START: Duration = Duration::from_secs(60);
/// Timeout for a node's response, in addition to the duration of a load.
const ANSWER: Duration = Duration::from_secs(20);
/// Timeout for the followers to apply all writes of a load.
const CATCH_UP: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(50);

/// A child process that is killed when dropped.
pub struct Killed(pub Child);

impl Drop for Killed {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// A node process, controlled through its standard input and output.
struct Node {
    stdin: ChildStdin,
    answers: Receiver<String>,
    process: Killed,
}

/// A running cluster of one variant.
pub struct Cluster {
    nodes: Vec<Node>,
    /// The etcd server processes. For that variant, `nodes` holds only the client.
    servers: Vec<Killed>,
    /// The process of raftline's `Client`.
    client: Option<Node>,
    variant: Variant,
    addrs: Vec<String>,
    api_addrs: Vec<String>,
    dir: TempDir,
}

/// Addresses that were free a moment ago.
pub fn free_addrs(count: u64) -> Result<Vec<String>> {
    let held = (0..count).map(|_| TcpListener::bind("127.0.0.1:0"));
    let held = held.collect::<std::io::Result<Vec<_>>>()?;
    held.iter().map(|listener| Ok(listener.local_addr()?.to_string())).collect()
}

/// A fresh directory beside the program, on the disk that is to be measured.
pub fn data_dir() -> Result<TempDir> {
    let exe = std::env::current_exe()?;
    let beside = exe.parent().unwrap_or(Path::new("."));
    Ok(tempfile::Builder::new().prefix("peers-data-").tempdir_in(beside)?)
}

/// Forwards the responses of a node. Skips lines that are not JSON, which libraries may print.
fn read(stdout: ChildStdout) -> Receiver<String> {
    let (answer, answers) = mpsc::channel();
    std::thread::spawn(move || {
        for line in BufReader::new(stdout).lines().map_while(std::io::Result::ok) {
            if line.starts_with('{') && answer.send(line).is_err() {
                return;
            }
        }
    });
    answers
}

impl Node {
    fn start(mut process: Process) -> Result<Self> {
        let mut child = process.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let pipes = (child.stdin.take(), child.stdout.take());
        let process = Killed(child);
        let (Some(stdin), Some(stdout)) = pipes else { return Err("a node without pipes".into()) };
        Ok(Self { stdin, answers: read(stdout), process })
    }

    fn ask<T: DeserializeOwned>(&mut self, command: &Command, patience: Duration) -> Result<T> {
        writeln!(self.stdin, "{}", serde_json::to_string(command)?)?;
        self.stdin.flush()?;
        let answer = self.answers.recv_timeout(patience);
        let answer = answer.map_err(|_| "a node has ended, or hangs")?;
        Ok(serde_json::from_str(&answer)?)
    }

    fn view(&mut self) -> Result<View> {
        self.ask(&Command::View, ANSWER)
    }
}

impl Cluster {
    /// Starts a cluster, and waits until every node reports three voters and the same leader.
    pub fn start(variant: Variant) -> Result<Self> {
        let mut addrs = free_addrs(2 * NODES)?;
        let (api_addrs, dir) = (addrs.split_off(NODES as usize), data_dir()?);
        let mut cluster = Self {
            nodes: Vec::new(),
            servers: Vec::new(),
            client: None,
            variant,
            addrs,
            api_addrs,
            dir,
        };
        if variant == Variant::Etcd {
            cluster.servers = (1..=NODES).map(|id| cluster.server(id)).collect::<Result<_>>()?;
            cluster.nodes.push(cluster.node(1)?);
        } else {
            for id in 1..=NODES {
                cluster.nodes.push(cluster.node(id)?);
                if variant.one_by_one() {
                    cluster.leader_of(id as usize)?;
                }
            }
        }
        cluster.leader_of(NODES as usize)?;
        if variant == Variant::RaftlineClient {
            cluster.client = Some(cluster.node(OUTSIDE)?);
        }
        Ok(cluster)
    }

    fn node(&self, id: u64) -> Result<Node> {
        let dir = self.dir.path().join(id.to_string());
        std::fs::create_dir_all(&dir)?;
        let mut process = Process::new(std::env::current_exe()?);
        process.args(["node", &self.variant.to_string(), "--id", &id.to_string()]);
        process.args(["--addrs", &self.addrs.join(","), "--api-addrs", &self.api_addrs.join(",")]);
        process.arg("--dir").arg(dir);
        // hiqlite's nodes join over HTTP, and would use a proxy that the environment names.
        process.env("NO_PROXY", "127.0.0.1");
        Node::start(process)
    }

    fn server(&self, id: u64) -> Result<Killed> {
        etcd::server(id, &self.addrs, &self.api_addrs, self.dir.path())
    }

    /// Waits until all nodes agree on a leader and see `voters` voters. Returns leader and term.
    fn leader_of(&mut self, voters: usize) -> Result<(u64, u64)> {
        let begin = Instant::now();
        loop {
            let views = self.nodes.iter_mut().map(Node::view).collect::<Result<Vec<_>>>()?;
            let leader = views.first().map_or(0, |view| view.leader);
            let agreed = |view: &View| view.leader == leader && view.voters >= voters;
            if leader != 0 && views.iter().all(agreed) {
                return Ok((leader, views.iter().map(|view| view.term).max().unwrap_or(0)));
            }
            if begin.elapsed() > START {
                return Err(format!("no agreement on a leader of {voters}: {views:?}").into());
            }
            std::thread::sleep(POLL);
        }
    }

    /// Runs a load in the process of the leader, unless the variant has another. Also returns whether
    /// an election happened meanwhile.
    pub fn load(&mut self, load: &Load) -> Result<(Measured, bool)> {
        let before = self.leader_of(NODES as usize)?;
        let leader = before.0 as usize - 1;
        let holders: Vec<&Killed> = match self.servers.is_empty() {
            true => self.nodes.iter().map(|node| &node.process).collect(),
            false => self.servers.iter().collect(),
        };
        let mut pids: Vec<u32> = holders.iter().map(|process| process.0.id()).collect();
        pids.rotate_left(leader);
        let node = match self.variant {
            Variant::Etcd => self.nodes.first_mut(),
            Variant::RaftlineClient => self.client.as_mut(),
            Variant::RaftlineFollower => self.nodes.get_mut((leader + 1) % NODES as usize),
            _ => self.nodes.get_mut(leader),
        };
        let node = node.ok_or("a leader that is no node")?;
        if !pids.contains(&node.process.0.id()) {
            pids.push(node.process.0.id());
        }
        let patience = ANSWER + load.warmup + load.window;
        let measured = node.ask(&Command::Load(Load { pids, ..load.clone() }), patience)?;
        Ok((measured, self.leader_of(NODES as usize)? != before))
    }

    /// Runs a load while another `Client` runs `other`. Returns the results of both.
    pub fn load_beside(&mut self, load: &Load, other: &Load) -> Result<(Measured, Measured)> {
        let (mut client, patience) = (self.node(OUTSIDE)?, ANSWER + other.warmup + other.window);
        let command = Command::Load(other.clone());
        let other = std::thread::spawn(move || client.ask(&command, patience));
        Ok((self.load(load)?.0, other.join().map_err(|_| "a thread has panicked")??))
    }

    /// The address at which the first node serves clients.
    pub fn first_api_addr(&self) -> &str {
        &self.api_addrs[0]
    }

    /// Waits until the table of every replica holds the writes that were acknowledged so far.
    pub fn verify(&mut self) -> Result<()> {
        let begin = Instant::now();
        loop {
            let audits = self.nodes.iter_mut().map(|node| node.ask(&Command::Audit, ANSWER));
            let verdict = table::verify(&audits.collect::<Result<Vec<_>>>()?);
            if verdict.is_ok() || begin.elapsed() > CATCH_UP {
                return verdict;
            }
            std::thread::sleep(POLL);
        }
    }

    /// Kills the leader, and returns the time until a write through another node has succeeded.
    /// Then restarts the killed node.
    pub fn fail_over(&mut self) -> Result<Duration> {
        let (leader, _) = self.leader_of(NODES as usize)?;
        let (at, survivor) = (leader as usize - 1, leader % NODES + 1);
        self.write_through(survivor)?;
        let process = self.servers.get_mut(at).or(self.nodes.get_mut(at).map(|n| &mut n.process));
        let process = process.ok_or("a leader that is no node")?;
        let begin = Instant::now();
        process.0.kill()?;
        process.0.wait()?;
        self.write_through(survivor)?;
        let elapsed = begin.elapsed();
        match self.servers.is_empty() {
            true => self.nodes[at] = self.node(leader)?,
            false => self.servers[at] = self.server(leader)?,
        }
        self.write_through(leader)?;
        Ok(elapsed)
    }

    fn write_through(&mut self, id: u64) -> Result<()> {
        let asked = if self.servers.is_empty() { id as usize - 1 } else { 0 };
        let node = self.nodes.get_mut(asked).ok_or("no such node")?;
        node.ask::<IgnoredAny>(&Command::Write(id), ANSWER).map(drop)
    }
}
