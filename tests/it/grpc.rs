//! Three nodes over gRPC with durable logs, in one process.

use std::path::{Path, PathBuf};

use raftline::{Config, Consistency, Durability, Mailbox, Raft, Result};
use tokio::task::JoinHandle;

use crate::support::{Journal, Lines, config, logger, number};

/// A running node.
pub(crate) struct Node {
    pub(crate) id: u64,
    pub(crate) addr: String,
    pub(crate) dir: PathBuf,
    pub(crate) mailbox: Mailbox,
    pub(crate) task: JoinHandle<Result<()>>,
}

impl Node {
    /// Starts a node at an address. It bootstraps a cluster if it finds no leader.
    pub(crate) async fn start(id: u64, addr: &str, root: &Path, peers: Vec<String>) -> Self {
        let dir = root.join(format!("n{id}"));
        let config = Config { data_dir: Some(dir.clone()), ..config() };
        let raft = Raft::new(addr, Journal::default(), logger(), config).unwrap();
        let addr = raft.listen_addr().unwrap().to_owned();
        let mailbox = raft.mailbox();
        let task = match raft.find_leader_info(peers).await.unwrap() {
            Some((leader, at)) => tokio::spawn(raft.join(id, addr.clone(), Some(leader), at)),
            None => tokio::spawn(raft.lead(id)),
        };
        Self { id, addr, dir, mailbox, task }
    }

    /// Crashes the node, and waits until its directory and port are free.
    pub(crate) async fn crash(self) -> (u64, String) {
        self.task.abort();
        let _ = self.task.await;
        self.mailbox.shutdown().await.unwrap();
        (self.id, self.addr)
    }
}

/// Three voters.
pub(crate) async fn three(root: &Path) -> Vec<Node> {
    let first = Node::start(1, "127.0.0.1:0", root, Vec::new()).await;
    let seed = vec![first.addr.clone()];
    first.mailbox.wait_for(|s| s.leader_id == 1).await.unwrap();
    let mut nodes = vec![first];
    for id in 2..=3 {
        nodes.push(Node::start(id, "127.0.0.1:0", root, seed.clone()).await);
    }
    for node in &nodes {
        let voters = |s: &raftline::Status| s.members.iter().filter(|m| m.voter).count();
        node.mailbox.wait_for(|s| voters(s) == 3).await.unwrap();
    }
    nodes
}

#[tokio::test(flavor = "multi_thread")]
async fn every_node_of_three_proposes_and_reads_its_own_writes() {
    let root = tempfile::tempdir().unwrap();
    let nodes = three(root.path()).await;
    for (i, node) in nodes.iter().enumerate() {
        let answer = node.mailbox.propose_indexed(format!("from {i}")).await.unwrap();
        assert_eq!(number(&answer.data), i as u64 + 1);
        for reader in &nodes {
            let read = reader.mailbox.query(i.to_string().into_bytes()).await.unwrap();
            assert_eq!(read, format!("from {i}").into_bytes());
        }
        let own = node.mailbox.query_with(Vec::new(), Consistency::AtLeast(answer.index));
        assert_eq!(number(&own.await.unwrap().data), i as u64 + 1);
    }
    for node in nodes {
        node.mailbox.shutdown().await.unwrap();
        node.task.await.unwrap().unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn health_says_why_a_member_cannot_be_reached() {
    let root = tempfile::tempdir().unwrap();
    let mut nodes = three(root.path()).await;
    nodes.pop().unwrap().crash().await;
    let told = nodes[0].mailbox.wait_for(|s| s.health.contains("refused")).await.unwrap();
    let lost = &told.members[2];
    assert!(!lost.unreachable.is_empty() && told.health.contains(&lost.unreachable), "{told:?}");
    let wrong = nodes[0].mailbox.add_learner(4, "127.0.0.1:99999").await.unwrap_err().to_string();
    assert!(wrong.contains("port from 1 to 65535"), "{wrong}");
    for node in nodes {
        node.crash().await;
    }
}

/// The node is asked to bootstrap alone, while the others still count it as a member.
#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_lost_its_directory_founds_no_second_cluster() {
    let root = tempfile::tempdir().unwrap();
    let mut nodes = three(root.path()).await;
    let dir = nodes[2].dir.clone();
    let (id, addr) = nodes.pop().unwrap().crash().await;
    std::fs::remove_dir_all(&dir).unwrap();
    let config = Config { data_dir: Some(dir), ..config() };
    let raft = || Raft::new(addr.as_str(), Journal::default(), logger(), config.clone()).unwrap();
    let error = raft().lead(id).await.unwrap_err();
    assert!(matches!(error, raftline::Error::ClusterExists { .. }), "{error}");
    let again = raft();
    let mailbox = again.mailbox();
    let node = tokio::spawn(again.start(id, [addr.clone()]));
    let theirs = nodes[0].mailbox.status().await.unwrap().cluster_id;
    mailbox.wait_for(|s| s.cluster_id == theirs).await.unwrap();
    mailbox.shutdown().await.unwrap();
    node.await.unwrap().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_healthy_first_start_logs_no_warning() {
    let lines = Lines::default();
    // No disk and a long election timeout, so that a busy machine gives no reason to warn.
    let config = Config { durability: Durability::Volatile, election_tick: 300, ..config() };
    let config = Config { heartbeat: std::time::Duration::from_millis(10), ..config };
    let config = Config { slow_apply: config.request_timeout, ..config };
    let rafts = [(); 3].map(|()| {
        let logger = slog::Logger::root(lines.clone(), slog::o!());
        Raft::new("127.0.0.1:0", Journal::default(), logger, config.clone()).unwrap()
    });
    let addrs = rafts.each_ref().map(|raft| raft.listen_addr().unwrap().to_owned());
    let mailboxes = rafts.each_ref().map(Raft::mailbox);
    for (id, raft) in (1..).zip(rafts) {
        tokio::spawn(raft.start(id, addrs.clone()));
    }
    for mailbox in mailboxes {
        mailbox.propose("x").await.unwrap();
    }
    assert!(!lines.has(slog::Level::Warning, ""), "{lines:?}");
}
