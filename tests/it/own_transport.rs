//! A user's transport over TCP: the conformance suite, and a cluster of three processes.

mod tcp;

use std::path::Path;
use std::time::Duration;

use ::support::process::Process;
use raftline::testing::transport_suite;
use raftline::{Config, Mailbox, Raft};
use tokio::io::{AsyncBufReadExt, BufReader};

use crate::support::{Calls, Journal, logger, number, on_disk};
use tcp::Tcp;

/// If this variable is set, the test below is a node. Its value is the data directory.
const NODE_DIR: &str = "RAFTLINE_TEST_NODE_DIR";
/// Separates the answers of a node from the output of the test harness.
const ANSWER: &str = "answer: ";
const LONG: Duration = Duration::from_secs(120);

#[real(sockets, multi_thread)]
async fn the_tcp_transport_passes_the_suite() {
    transport_suite::run(Tcp::bind).await;
}

#[real(processes)]
fn three_processes_replicate_over_the_tcp_transport() {
    if let Some(dir) = std::env::var_os(NODE_DIR) {
        return run_node(Path::new(&dir));
    }
    let root = tempfile::tempdir().unwrap();
    let dir = |id: usize| root.path().join(id.to_string());
    let mut nodes = Vec::new();
    for id in 1..=3 {
        nodes.push(Node::spawn(&dir(id)));
    }
    for id in 1..=3 {
        start(&mut nodes, id);
    }
    let leader: usize = nodes[0].ask("voters").parse().unwrap();
    let (follower, other) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    assert_eq!(nodes[follower - 1].ask("write a"), "1");
    assert_eq!(nodes[other - 1].ask("read"), "a");

    nodes[leader - 1].child.kill().unwrap();
    assert_eq!(nodes[follower - 1].ask("write b"), "2");
    nodes[leader - 1] = Node::spawn(&dir(leader));
    start(&mut nodes, leader);
    assert_eq!(nodes[leader - 1].ask("read"), "a b");

    // No log holds these commands any more, so an empty node can get them only from a snapshot.
    for node in &mut nodes {
        node.ask("compact");
    }
    nodes[other - 1].child.kill().unwrap();
    nodes[other - 1] = Node::spawn(&root.path().join("empty"));
    start(&mut nodes, other);
    assert_eq!(nodes[other - 1].ask("read"), "a b");
    assert_eq!(nodes[other - 1].ask("write c"), "3");
    nodes[other - 1].ask("voters");
    assert_ne!(nodes[other - 1].ask("snapshot"), "0");
    for node in &mut nodes {
        assert_eq!(node.ask("read"), "a b c");
    }
    for node in &mut nodes {
        node.child.kill().unwrap();
    }
}

fn start(nodes: &mut [Node], id: usize) {
    let addrs: Vec<&str> = nodes.iter().map(|node| node.addr.as_str()).collect();
    let line = format!("{id} {}", addrs.join(" "));
    nodes[id - 1].ask(&line);
}

/// This test binary, running as a node.
struct Node {
    child: Process,
    addr: String,
}

impl Node {
    fn spawn(dir: &Path) -> Self {
        let test = "own_transport::three_processes_replicate_over_the_tcp_transport";
        let mut command = ::support::programs::this();
        command.args(["--exact", test, "--include-ignored", "--nocapture"]).env(NODE_DIR, dir);
        let mut node = Self { child: Process::piped(&mut command).unwrap(), addr: String::new() };
        node.addr = node.ask("addr");
        node
    }

    fn ask(&mut self, line: &str) -> String {
        self.child.send(line).unwrap();
        loop {
            if let Some((_, answer)) = self.child.receive(LONG).expect(line).split_once(ANSWER) {
                return answer.to_owned();
            }
        }
    }
}

/// Executes the lines of its standard input, until the parent closes it.
#[expect(clippy::print_stdout, reason = "the parent process reads the answers")]
#[tokio::main]
async fn run_node(dir: &Path) {
    let (transport, addr) = Tcp::bind();
    let heartbeat = Duration::from_millis(50);
    let config = Config { heartbeat, snapshot_trailing_entries: 0, ..on_disk(dir) };
    let raft =
        Raft::with_transport(transport, &addr, Journal::default(), logger(), config).unwrap();
    let (mailbox, mut raft) = (raft.mailbox(), Some(raft));
    let mut input = BufReader::new(tokio::io::stdin()).lines();
    while let Some(line) = input.next_line().await.unwrap() {
        let answer = match line.split(' ').collect::<Vec<_>>()[..] {
            ["addr"] => addr.clone(),
            ["voters"] => mailbox.voters(3).await.leader_id.to_string(),
            ["write", command] => {
                let answer = retry(|| mailbox.propose_once(command, command.to_owned())).await;
                number(&answer.data).to_string()
            }
            ["snapshot"] => mailbox.watch().borrow().snapshot.to_string(),
            ["read"] => read(&mailbox).await,
            ["compact"] => {
                retry(|| mailbox.snapshot_now()).await;
                String::new()
            }
            [id, ref addrs @ ..] => {
                let addrs: Vec<String> = addrs.iter().map(ToString::to_string).collect();
                let node = raft.take().unwrap().start(id.parse().unwrap(), addrs);
                tokio::spawn(async { node.await.unwrap() });
                String::new()
            }
            [] => unreachable!("`split` returns at least one part"),
        };
        println!("{ANSWER}{answer}");
    }
}

/// All commands, from linearizable reads.
async fn read(mailbox: &Mailbox) -> String {
    let mut commands = Vec::new();
    for at in 0..number(&retry(|| mailbox.query(Vec::new())).await) {
        commands.push(retry(|| mailbox.query(at.to_string().into_bytes())).await);
    }
    String::from_utf8(commands.join(&b' ')).unwrap()
}

/// For calls that are safe to repeat: the leader may change at any time.
async fn retry<T, F: Future<Output = raftline::Result<T>>>(call: impl Fn() -> F) -> T {
    loop {
        match call().await {
            Err(error) if error.is_retryable() || error.outcome_unknown() => {}
            result => return result.unwrap(),
        }
    }
}
