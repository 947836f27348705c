//! Starts, controls and kills the three processes of a variant.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command as Process, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::time::{Duration, Instant, SystemTime};

use peers::Result;
use peers::results::Measured;
use serde::de::{DeserializeOwned, IgnoredAny};
use tempfile::TempDir;

use crate::distance::{Distance, Link};
use crate::load::Load;
use crate::node::{Command, OUTSIDE, Seen, View};
use crate::ports::free_addrs;
use crate::table;
use crate::variants::{Variant, etcd};

/// Number of nodes in a cluster.
pub const NODES: u64 = 3;
/// The follower at which callers run, unless it is the leader.
///
/// A `Client` connects to the address that the leader advertises, but only if it has reached its
/// own node at that node's advertised address. So this node advertises the address for its own
/// region, and the others that for other regions.
const FOLLOWER: u64 = 2;
/// Timeout for a cluster to agree on a leader.
const START: Duration = Duration::from_secs(60);
/// Timeout for a node's response, in addition to the duration of a load.
const ANSWER: Duration = Duration::from_secs(20);
/// Timeout for the followers to apply all writes of a load.
const CATCH_UP: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(50);

/// How a cluster differs from one on plain loopback.
#[derive(Clone, Copy, Default)]
pub struct Layout {
    pub distance: Distance,
    /// Added to each round trip between a client's process and a node. The round trip of `distance`
    /// is added too, except to the node beside which the client runs.
    pub client_rtt: Duration,
    /// Further flags of [`Setup`](crate::node::Setup).
    pub flags: &'static [&'static str],
}

/// Where a load runs: in the process of a node, or in a client's process that calls the node.
#[derive(Clone, Copy)]
pub enum Caller {
    Leader,
    Follower,
    ClientOfLeader,
    ClientOfFollower,
}

impl Caller {
    fn is_client(self) -> bool {
        matches!(self, Self::ClientOfLeader | Self::ClientOfFollower)
    }

    /// The node in or beside which it runs.
    fn node(self, leader: u64) -> u64 {
        match self {
            Self::Leader | Self::ClientOfLeader => leader,
            Self::Follower | Self::ClientOfFollower if leader == FOLLOWER => FOLLOWER % NODES + 1,
            Self::Follower | Self::ClientOfFollower => FOLLOWER,
        }
    }
}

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
    /// The etcd server processes. For that variant, `nodes` holds only a client that asks for their
    /// status.
    servers: Vec<Killed>,
    /// The processes of clients, by the id of the node beside which each runs.
    clients: BTreeMap<u64, Node>,
    variant: Variant,
    layout: Layout,
    addrs: Vec<String>,
    api_addrs: Vec<String>,
    links: Vec<Link>,
    /// The links to `api_addrs` from the region of each node.
    near_api_links: Vec<Link>,
    /// The same from the other regions.
    far_api_links: Vec<Link>,
    dir: TempDir,
}

/// A fresh directory beside the program, on the disk that is to be measured.
pub fn data_dir() -> Result<TempDir> {
    let exe = std::env::current_exe()?;
    let beside = exe.parent().unwrap_or(Path::new("."));
    Ok(tempfile::Builder::new().prefix("peers-data-").tempdir_in(beside)?)
}

fn open_links(addrs: &[String], rtt: Duration) -> std::io::Result<Vec<Link>> {
    addrs.iter().map(|addr| Link::open(addr, rtt)).collect()
}

fn addrs_of(links: &[Link]) -> Vec<String> {
    links.iter().map(|link| link.addr.clone()).collect()
}

/// The addresses of all nodes for a client beside the node `home`.
fn addrs_from(home: u64, near: &[Link], far: &[Link]) -> Vec<String> {
    let mut addrs = addrs_of(far);
    addrs[home as usize - 1].clone_from(&near[home as usize - 1].addr);
    addrs
}

/// Divides the clients evenly among the nodes.
fn spread(clients: usize) -> impl Iterator<Item = usize> {
    (0..NODES as usize).map(move |at| (clients + at) / NODES as usize)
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
        self.send(command)?;
        self.receive(patience)
    }

    fn send(&mut self, command: &Command) -> Result<()> {
        writeln!(self.stdin, "{}", serde_json::to_string(command)?)?;
        Ok(self.stdin.flush()?)
    }

    fn receive<T: DeserializeOwned>(&self, patience: Duration) -> Result<T> {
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
    pub fn start(variant: Variant, layout: Layout) -> Result<Self> {
        if !layout.distance.rtt.is_zero() && !variant.uses_links() {
            return Err("only raftline and etcd take a round-trip time".into());
        }
        let mut addrs = free_addrs(2 * NODES as usize)?;
        let (api_addrs, dir) = (addrs.split_off(NODES as usize), data_dir()?);
        let mut cluster = Self {
            nodes: Vec::new(),
            servers: Vec::new(),
            clients: BTreeMap::new(),
            variant,
            layout,
            links: open_links(&addrs, layout.distance.rtt)?,
            near_api_links: open_links(&api_addrs, layout.client_rtt)?,
            far_api_links: open_links(&api_addrs, layout.client_rtt + layout.distance.rtt)?,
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
        Ok(cluster)
    }

    fn node(&self, id: u64) -> Result<Node> {
        Node::start(self.process(id, FOLLOWER)?)
    }

    fn client_of(&self, id: u64) -> Result<Node> {
        let mut process = self.process(OUTSIDE, id)?;
        process.args(["--first", &id.to_string()]);
        let mut client = Node::start(process)?;
        // The answer shows that the process has started.
        client.view()?;
        Ok(client)
    }

    /// The process of this node, or that of a client beside it, which is started on first use.
    fn caller(&mut self, id: u64, is_client: bool) -> Result<&mut Node> {
        if !is_client && self.variant != Variant::Etcd {
            return Ok(self.nodes.get_mut(id as usize - 1).ok_or("no such node")?);
        }
        let client = match self.clients.remove(&id) {
            Some(client) => client,
            None => self.client_of(id)?,
        };
        Ok(self.clients.entry(id).or_insert(client))
    }

    /// The process gets the addresses for clients as they are in the region of the node `home`.
    fn process(&self, id: u64, home: u64) -> Result<Process> {
        let dir = self.dir.path().join(id.to_string());
        std::fs::create_dir_all(&dir)?;
        let mut process = self.layout.distance.command(self.variant.program()?, self.dir.path())?;
        process.args(["node", &self.variant.to_string(), "--id", &id.to_string()]);
        process.args(["--addrs", &self.addrs.join(","), "--api-addrs", &self.api_addrs.join(",")]);
        process.args(["--links", &addrs_of(&self.links).join(",")]);
        let api_links = addrs_from(home, &self.near_api_links, &self.far_api_links);
        process.args(["--api-links", &api_links.join(",")]);
        process.arg("--dir").arg(dir).args(self.layout.flags);
        // hiqlite's nodes join over HTTP, and would use a proxy that the environment names.
        process.env("NO_PROXY", "127.0.0.1");
        Ok(process)
    }

    fn server(&self, id: u64) -> Result<Killed> {
        let program = self.layout.distance.command("etcd", self.dir.path())?;
        etcd::server(
            program,
            id,
            &self.addrs,
            &addrs_of(&self.links),
            &self.api_addrs,
            self.dir.path(),
        )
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

    /// Runs a load. Also returns whether an election happened meanwhile.
    pub fn load(&mut self, caller: Caller, load: &Load) -> Result<(Measured, bool)> {
        let before = self.leader_of(NODES as usize)?;
        let leader = before.0 as usize - 1;
        let holders: Vec<&Killed> = match self.servers.is_empty() {
            true => self.nodes.iter().map(|node| &node.process).collect(),
            false => self.servers.iter().collect(),
        };
        let mut pids: Vec<u32> = holders.iter().map(|process| process.0.id()).collect();
        pids.rotate_left(leader);

        let node = self.caller(caller.node(before.0), caller.is_client())?;
        if !pids.contains(&node.process.0.id()) {
            pids.push(node.process.0.id());
        }
        let patience = ANSWER + load.warmup + load.window;
        let measured = node.ask(&Command::Load(Load { pids, ..load.clone() }), patience)?;
        Ok((measured, self.leader_of(NODES as usize)? != before))
    }

    /// Runs a load whose clients are spread over all nodes. Returns the results at each node, with
    /// the leader first, and whether an election happened meanwhile.
    pub fn load_everywhere(&mut self, load: &Load) -> Result<(Vec<Measured>, bool)> {
        let before = self.leader_of(NODES as usize)?;
        let is_client = self.variant.caller().is_client();
        let mut ids = Vec::from_iter(1..=NODES);
        ids.rotate_left(before.0 as usize - 1);

        // All processes start before any load, so that the windows coincide.
        for &id in &ids {
            self.caller(id, is_client)?;
        }
        for (&id, clients) in ids.iter().zip(spread(load.clients)) {
            self.caller(id, is_client)?.send(&Command::Load(Load { clients, ..load.clone() }))?;
        }

        let patience = ANSWER + load.warmup + load.window;
        let results = ids.iter().map(|&id| self.caller(id, is_client)?.receive(patience));
        let results = results.collect::<Result<_>>()?;
        Ok((results, self.leader_of(NODES as usize)? != before))
    }

    /// Runs a load in a `Client` while a new one runs `other`. Returns the results of both.
    pub fn load_beside(&mut self, load: &Load, other: &Load) -> Result<(Measured, Measured)> {
        let (leader, _) = self.leader_of(NODES as usize)?;
        let mut client = self.client_of(leader)?;
        let patience = ANSWER + other.warmup + other.window;
        let command = Command::Load(other.clone());
        let other = std::thread::spawn(move || client.ask(&command, patience));
        let (measured, _) = self.load(Caller::ClientOfLeader, load)?;
        Ok((measured, other.join().map_err(|_| "a thread has panicked")??))
    }

    /// Runs a load on the leader. Returns how much later a watcher on a follower has received each
    /// change than one on the leader.
    pub fn watcher_lags_ms(&mut self, load: &Load) -> Result<Vec<f64>> {
        let (id, _) = self.leader_of(NODES as usize)?;
        let leader = id as usize - 1;
        let follower = (id % NODES) as usize;
        for at in [leader, follower] {
            self.nodes[at].ask::<IgnoredAny>(&Command::Watch, ANSWER)?;
        }
        self.load(Caller::Leader, load)?;
        let first: Seen = self.nodes[leader].ask(&Command::Seen, ANSWER)?;
        let second: Seen = self.nodes[follower].ask(&Command::Seen, ANSWER)?;
        if first.times.len() != second.times.len() {
            return Err("the watchers have received different numbers of changes".into());
        }
        let lag = |(first, second): (SystemTime, SystemTime)| match second.duration_since(first) {
            Ok(behind) => behind.as_secs_f64() * 1e3,
            Err(ahead) => ahead.duration().as_secs_f64() * -1e3,
        };
        Ok(first.times.into_iter().zip(second.times).map(lag).collect())
    }

    /// The address at which the leader serves clients.
    pub fn leader_api_addr(&mut self) -> Result<String> {
        let (leader, _) = self.leader_of(NODES as usize)?;
        Ok(self.api_addrs[leader as usize - 1].clone())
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
        let is_client = self.variant.caller().is_client();
        // A `Client` of an earlier round may have moved to another node.
        self.clients.clear();
        self.write_through(survivor, is_client)?;

        let process = self.servers.get_mut(at).or(self.nodes.get_mut(at).map(|n| &mut n.process));
        let process = process.ok_or("a leader that is no node")?;
        let begin = Instant::now();
        process.0.kill()?;
        process.0.wait()?;
        self.write_through(survivor, is_client)?;
        let elapsed = begin.elapsed();

        match self.servers.is_empty() {
            true => self.nodes[at] = self.node(leader)?,
            false => self.servers[at] = self.server(leader)?,
        }
        // A `Client` would not wait for the restarted node.
        self.write_through(leader, false)?;
        Ok(elapsed)
    }

    fn write_through(&mut self, id: u64, is_client: bool) -> Result<()> {
        self.caller(id, is_client)?.ask::<IgnoredAny>(&Command::Write, ANSWER).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_reaches_only_its_own_node_without_delay() -> Result<()> {
        let direct = free_addrs(NODES as usize)?;
        let near = open_links(&direct, Duration::ZERO)?;
        let far = open_links(&direct, Duration::from_millis(80))?;
        for home in 1..=NODES {
            for (id, addr) in (1..).zip(addrs_from(home, &near, &far)) {
                assert_eq!(direct.contains(&addr), id == home, "node {id} from node {home}");
            }
        }
        Ok(())
    }

    #[test]
    fn callers_of_a_follower_never_run_at_the_leader() {
        let nodes = [1, 2, 3].map(|leader| Caller::ClientOfFollower.node(leader));
        assert_eq!(nodes, [FOLLOWER, 3, FOLLOWER]);
    }

    #[test]
    fn every_client_is_at_one_node() {
        assert_eq!(Vec::from_iter(spread(3)), [1, 1, 1]);
        assert_eq!(Vec::from_iter(spread(256)), [85, 85, 86]);
    }
}
