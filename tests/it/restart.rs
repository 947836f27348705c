//! What survives crashes and restarts, over real files and real sockets.

use std::path::Path;
use std::time::Duration;

use futures::StreamExt;
use raftline::{Config, Consistency, Error, Raft, Role};
use tokio::time::timeout;

use crate::grpc::{Node, three};
use crate::support::{Journal, Lines, Put, config, logger, number};

#[tokio::test(flavor = "multi_thread")]
async fn a_crashed_leader_is_replaced_and_comes_back_with_everything() {
    let root = tempfile::tempdir().unwrap();
    let mut nodes = three(root.path()).await;
    for i in 0..50 {
        nodes[i % 3].mailbox.put(format!("{i}")).await;
    }
    let leader = nodes[0].mailbox.status().await.unwrap().leader_id;
    let at = nodes.iter().position(|n| n.id == leader).unwrap();
    let peers: Vec<String> =
        nodes.iter().filter(|n| n.id != leader).map(|n| n.addr.clone()).collect();
    let (id, addr) = nodes.remove(at).crash().await;
    for node in &nodes {
        node.mailbox.wait_for(|s| s.leader_id != 0 && s.leader_id != leader).await.unwrap();
    }
    assert_eq!(number(&nodes[0].mailbox.put("after").await), 51);
    let back = Node::start(id, &addr, root.path(), peers).await;
    assert_eq!(number(&back.mailbox.query(Vec::new()).await.unwrap()), 51);
    nodes.push(back);
    for node in nodes {
        node.mailbox.shutdown().await.unwrap();
        node.task.await.unwrap().unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_with_data_does_not_wait_for_a_leader_that_needs_it() {
    let root = tempfile::tempdir().unwrap();
    let mut nodes = three(root.path()).await;
    let (_, down) = nodes.pop().unwrap().crash().await;
    let back = nodes.pop().unwrap();
    let data_dir = Some(back.dir.clone());
    let (_, addr) = back.crash().await;
    let left = nodes.pop().unwrap();
    left.mailbox.wait_for(|s| s.leader_id == 0).await.unwrap();
    // If the call waited for a leader, it would block for this long.
    let request_timeout = Duration::from_secs(3600);
    let config = Config { data_dir, request_timeout, ..config() };
    let raft = Raft::new(addr.as_str(), Journal::default(), logger(), config).unwrap();
    let asked = raft.find_leader_info(vec![down, left.addr.clone()]);
    let found = timeout(Duration::from_secs(60), asked).await.expect("it waits for itself");
    assert_eq!(found.unwrap(), Some((left.id, left.addr.clone())));
    left.mailbox.shutdown().await.unwrap();
    left.task.await.unwrap().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn all_three_crash_and_resume_with_everything_acknowledged() {
    let root = tempfile::tempdir().unwrap();
    let nodes = three(root.path()).await;
    for i in 0..30 {
        nodes[i % 3].mailbox.put(format!("{i}")).await;
    }
    let mut known = Vec::new();
    for node in nodes {
        known.push(node.crash().await);
    }
    let mut back = Vec::new();
    for (id, addr) in &known {
        back.push(resume(*id, addr, root.path()));
    }
    for node in &back {
        assert_eq!(number(&node.mailbox.query(Vec::new()).await.unwrap()), 30);
    }
    for node in back {
        node.mailbox.shutdown().await.unwrap();
        node.task.await.unwrap().unwrap();
    }
}

/// A cache reads the state once, and then follows the change feed.
#[tokio::test(flavor = "multi_thread")]
async fn a_cache_follows_what_any_node_applies() {
    let root = tempfile::tempdir().unwrap();
    let nodes = three(root.path()).await;
    nodes[0].mailbox.put("before").await;
    let _on = nodes[1].mailbox.changes(0);
    let read = nodes[1].mailbox.query_with(Vec::new(), Consistency::Linearizable).await.unwrap();
    assert_eq!(number(&read.data), 1);
    for i in 0..9 {
        nodes[i % 3].mailbox.put(format!("{i}")).await;
    }
    let changes: Vec<_> = nodes[1].mailbox.changes(read.index).take(9).collect().await;
    for (i, change) in changes.into_iter().enumerate() {
        let change = change.unwrap();
        assert_eq!(change.command, format!("{i}").into_bytes());
        assert_eq!(number(&change.answer.unwrap()), i as u64 + 2);
    }
    for node in nodes {
        let changes = node.mailbox.changes(0);
        node.mailbox.shutdown().await.unwrap();
        node.task.await.unwrap().unwrap();
        changes.collect::<Vec<_>>().await;
    }
}

/// Some nodes restore the answers from a snapshot, others apply the log again.
#[tokio::test(flavor = "multi_thread")]
async fn a_key_gives_the_same_answer_on_any_node_after_any_crash() {
    let root = tempfile::tempdir().unwrap();
    let mut nodes = three(root.path()).await;
    nodes[0].mailbox.put("first").await;
    for _ in 0..2 {
        for node in &nodes {
            let answer = node.mailbox.propose_once("my key", "second").await.unwrap();
            assert_eq!(number(&answer.data), 2);
            node.mailbox.put("more").await;
        }
        nodes[0].mailbox.snapshot_now().await.unwrap();
        let mut known = Vec::new();
        for node in nodes {
            known.push(node.crash().await);
        }
        nodes = known.iter().map(|(id, addr)| resume(*id, addr, root.path())).collect();
    }
    let other = nodes[1].mailbox.propose_once("my key", "another").await.unwrap_err();
    assert!(other.to_string().contains("came before with another"), "{other}");
    assert_eq!(number(&nodes[2].mailbox.query(Vec::new()).await.unwrap()), 8);
    for node in nodes {
        node.mailbox.shutdown().await.unwrap();
        node.task.await.unwrap().unwrap();
    }
}

/// Restarts a node on its old directory, without looking for a leader first.
fn resume(id: u64, addr: &str, root: &Path) -> Node {
    let dir = root.join(format!("n{id}"));
    let config = Config { data_dir: Some(dir.clone()), ..config() };
    let raft = Raft::new(addr, Journal::default(), logger(), config).unwrap();
    let mailbox = raft.mailbox();
    let task = tokio::spawn(raft.lead(id));
    Node { id, addr: addr.to_owned(), dir, mailbox, task }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_changed_address_is_announced_to_the_others() {
    let root = tempfile::tempdir().unwrap();
    let mut nodes = three(root.path()).await;
    let (id, old) = nodes.pop().unwrap().crash().await;
    let moved = resume(id, "127.0.0.1:0", root.path());
    for node in nodes.iter().chain([&moved]) {
        let known = |s: &raftline::Status| {
            s.members.iter().any(|m| m.id == id && m.addr != old && !m.addr.is_empty())
        };
        node.mailbox.wait_for(known).await.unwrap();
    }
    assert_eq!(number(&moved.mailbox.put("from there").await), 1);
}

#[tokio::test]
async fn a_directory_of_another_node_is_refused_by_name() {
    let root = tempfile::tempdir().unwrap();
    let node = Node::start(1, "127.0.0.1:0", root.path(), Vec::new()).await;
    node.mailbox.put("x").await;
    let dir = node.dir.clone();
    let locked = Config { data_dir: Some(dir.clone()), ..config() };
    let other = Raft::new("127.0.0.1:0", Journal::default(), logger(), locked.clone()).unwrap();
    let error = other.lead(1).await.unwrap_err();
    assert!(error.to_string().contains("locked by another process"), "{error}");
    node.mailbox.shutdown().await.unwrap();
    node.task.await.unwrap().unwrap();
    let other = Raft::new("127.0.0.1:0", Journal::default(), logger(), locked).unwrap();
    let error = other.lead(2).await.unwrap_err();
    assert!(matches!(error, Error::DataDir { .. }), "{error}");
    assert!(error.to_string().contains("belongs to node 1, not 2"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_empty_node_does_not_found_a_second_cluster() {
    let root = tempfile::tempdir().unwrap();
    let node = Node::start(1, "127.0.0.1:0", root.path(), Vec::new()).await;
    node.mailbox.put("x").await;
    let config = Config {
        data_dir: Some(root.path().join("other")),
        peers: vec![node.addr.clone()],
        ..config()
    };
    let other = Raft::new("127.0.0.1:0", Journal::default(), logger(), config).unwrap();
    let error = other.lead(2).await.unwrap_err();
    assert!(matches!(&error, Error::ClusterExists { addr, .. } if *addr == node.addr), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_with_data_warns_when_it_is_sent_to_another_cluster() {
    let root = tempfile::tempdir().unwrap();
    let elsewhere = tempfile::tempdir().unwrap();
    let other = Node::start(1, "127.0.0.1:0", elsewhere.path(), Vec::new()).await;
    other.mailbox.wait_for(|s| s.leader_id == 1).await.unwrap();
    let node = Node::start(2, "127.0.0.1:0", root.path(), Vec::new()).await;
    node.mailbox.put("x").await;
    let dir = node.dir.clone();
    let (id, addr) = node.crash().await;

    let lines = Lines::default();
    let config = Config { data_dir: Some(dir), ..config() };
    let logger = slog::Logger::root(lines.clone(), slog::o!());
    let raft = Raft::new(addr.as_str(), Journal::default(), logger, config).unwrap();
    let mailbox = raft.mailbox();
    let task = tokio::spawn(raft.start(id, [addr, other.addr.clone()]));
    // The node resumes its own cluster, and warns that the peer list may be a mistake.
    assert_eq!(number(&mailbox.query(Vec::new()).await.unwrap()), 1);
    let warned = async {
        while !lines.has(slog::Level::Warning, "belongs to another cluster") {
            tokio::task::yield_now().await;
        }
    };
    timeout(crate::support::config().request_timeout, warned).await.unwrap();
    let says = mailbox.wait_for(|s| !s.elsewhere.is_empty()).await.unwrap().elsewhere;
    assert!(says.contains("the data directory belongs to cluster"), "{says}");
    assert!(says.contains(&format!("and {}, which was given, to cluster", other.addr)), "{says}");
    assert_eq!(mailbox.status().await.unwrap().elsewhere, says);
    mailbox.shutdown().await.unwrap();
    task.await.unwrap().unwrap();
    other.crash().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_lost_its_directory_is_let_in_again_and_votes() {
    let root = tempfile::tempdir().unwrap();
    let mut nodes = three(root.path()).await;
    nodes[0].mailbox.put("kept").await;
    let lost = nodes.pop().unwrap();
    let dir = lost.dir.clone();
    let (id, addr) = lost.crash().await;
    std::fs::remove_dir_all(&dir).unwrap();
    let peers: Vec<String> = nodes.iter().map(|n| n.addr.clone()).collect();
    let again = Node::start(id, &addr, root.path(), peers).await;
    again.mailbox.wait_for(|s| matches!(s.role, Role::Follower | Role::Leader)).await.unwrap();
    assert_eq!(number(&again.mailbox.query(Vec::new()).await.unwrap()), 1);
    nodes.push(again);
    for node in nodes {
        node.mailbox.shutdown().await.unwrap();
        node.task.await.unwrap().unwrap();
    }
}

/// Two versions of an application's Store. The state of the second has an extra field.
mod upgrade {
    use raftline::{Result, Store, async_trait};

    #[derive(Debug, Default, serde::Serialize, serde::Deserialize)]
    pub(super) struct First(u64);

    #[derive(Debug, Default, serde::Serialize, serde::Deserialize)]
    pub(super) struct Second(u64, Vec<String>);

    macro_rules! store {
        ($name:ident) => {
            #[async_trait]
            impl Store for $name {
                async fn apply(&mut self, _: &[u8]) -> Result<Vec<u8>> {
                    self.0 += 1;
                    Ok(self.0.to_le_bytes().to_vec())
                }
                async fn query(&self, _: &[u8]) -> Result<Vec<u8>> {
                    Ok(self.0.to_le_bytes().to_vec())
                }
                async fn snapshot(&self) -> Result<Vec<u8>> {
                    Ok(bincode::serialize(self)?)
                }
                async fn restore(&mut self, snapshot: &[u8]) -> Result<()> {
                    *self = bincode::deserialize(snapshot)?;
                    Ok(())
                }
            }
        };
    }
    store!(First);
    store!(Second);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_program_whose_state_got_a_field_starts_on_its_log() {
    async fn run(root: &Path, store: impl raftline::Store, write: bool) -> u64 {
        let config = Config { data_dir: Some(root.join("n1")), ..config() };
        let raft = Raft::new("127.0.0.1:0", store, logger(), config).unwrap();
        let mailbox = raft.mailbox();
        let node = tokio::spawn(raft.lead(1));
        if write {
            mailbox.put("x").await;
        }
        let count = mailbox.query(Vec::new()).await;
        mailbox.shutdown().await.unwrap();
        node.await.unwrap().unwrap();
        number(&count.unwrap())
    }
    let root = tempfile::tempdir().unwrap();
    assert_eq!(run(root.path(), upgrade::First::default(), true).await, 1);
    assert_eq!(run(root.path(), upgrade::Second::default(), false).await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_directory_lets_one_node_in_at_a_time_from_the_start() {
    let root = tempfile::tempdir().unwrap();
    let start = || {
        let config = Config { data_dir: Some(root.path().join("both")), ..config() };
        Raft::new("127.0.0.1:0", Journal::default(), logger(), config).unwrap()
    };
    // The first node keeps trying to join through a closed port.
    let closed = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let first = start();
    let mailbox = first.mailbox();
    let joins = tokio::spawn(first.join(2, "127.0.0.1:1".into(), None, closed.to_string()));
    mailbox.wait_for(|s| s.health.contains("cannot join")).await.unwrap();
    let error = start().start(3, [closed.to_string()]).await.unwrap_err().to_string();
    assert!(error.contains("locked by another process"), "{error}");
    joins.abort();
}

/// Release 0.1 reads only version 1, and must refuse newer data. So segment headers record the
/// version.
#[tokio::test(flavor = "multi_thread")]
async fn the_files_say_which_protocol_version_a_reader_needs() {
    for (max_protocol, version) in [(None, 3), (Some(2), 2), (Some(1), 1)] {
        let root = tempfile::tempdir().unwrap();
        let dir = root.path().join("1");
        let config = Config { data_dir: Some(dir.clone()), max_protocol, ..config() };
        let raft = Raft::new("127.0.0.1:0", Journal::default(), logger(), config).unwrap();
        let mailbox = raft.mailbox();
        let node = tokio::spawn(raft.lead(1));
        mailbox.put("x").await;
        assert_eq!(mailbox.status().await.unwrap().protocol, version);
        mailbox.shutdown().await.unwrap();
        node.await.unwrap().unwrap();
        let files = std::fs::read_dir(&dir).unwrap().map(|entry| entry.unwrap().path());
        let segments = files.filter(|path| path.extension().is_some_and(|e| e == "seg"));
        let headers = segments.map(|path| std::fs::read(path).unwrap()[..12].to_vec());
        let found: Vec<u8> =
            headers.filter(|h| h.starts_with(b"RAFTLOG\0")).map(|h| h[8]).collect();
        assert!(!found.is_empty() && found.iter().all(|v| u32::from(*v) == version), "{found:?}");
    }
}
