//! What survives crashes and restarts, over real files and real sockets.

use std::path::Path;
use std::time::Duration;

use futures::StreamExt;
use raftline::{Config, Consistency, Error, Raft, Result, Role, Store, async_trait};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::grpc::{config_of, start, three};
use crate::support::{
    ANY_PORT, Calls, Journal, Lines, Running, Spawn, alone, assert_contains, assert_err,
    assert_fails, config, listen, listen_at, number, on_disk, stop_all, within_limit,
};

#[simulated(multi_thread)]
async fn a_crashed_leader_is_replaced_and_comes_back_with_everything() {
    let (root, mut nodes) = three().await;
    for i in 0..50 {
        nodes[i % 3].put(format!("{i}")).await;
    }
    let leader = nodes[0].voters(3).await.leader_id;
    let at = nodes.iter().position(|n| n.id == leader).unwrap();
    let peers: Vec<String> =
        nodes.iter().filter(|n| n.id != leader).map(|n| n.addr.clone()).collect();
    let addr = nodes.remove(at).crash().await;
    for node in &nodes {
        node.until(|s| s.leader_id != 0 && s.leader_id != leader).await;
    }
    assert_eq!(number(&nodes[0].put("after").await), 51);
    let back = start(leader, &addr, root.path(), peers).await;
    assert_eq!(back.count().await, 51);
    nodes.push(back);
    stop_all(nodes).await;
}

#[simulated(multi_thread)]
async fn a_node_with_data_does_not_wait_for_a_leader_that_needs_it() {
    let (root, mut nodes) = three().await;
    let down = nodes.pop().unwrap().crash().await;
    let addr = nodes.pop().unwrap().crash().await;
    let left = nodes.pop().unwrap();
    left.until(|s| s.leader_id == 0).await;
    // If the call waited for a leader, it would block for this long.
    let request_timeout = Duration::from_secs(3600);
    let raft = listen_at(&addr, Config { request_timeout, ..config_of(root.path(), 2) });
    let asked = raft.find_leader_info(vec![down, left.addr.clone()]);
    assert_eq!(within_limit(asked).await.unwrap(), Some((left.id, left.addr.clone())));
    left.stop().await;
}

#[simulated(multi_thread)]
async fn all_three_crash_and_resume_with_everything_acknowledged() {
    let (root, nodes) = three().await;
    for i in 0..30 {
        nodes[i % 3].put(format!("{i}")).await;
    }
    let back = crash_and_resume(nodes, root.path()).await;
    for node in &back {
        assert_eq!(node.count().await, 30);
    }
    stop_all(back).await;
}

/// A cache reads the state once, and then follows the change feed.
#[simulated(multi_thread)]
async fn a_cache_follows_what_any_node_applies() {
    let (_root, nodes) = three().await;
    nodes[0].put("before").await;
    let _on = nodes[1].changes(0);
    let read = nodes[1].query_with(Vec::new(), Consistency::Linearizable).await.unwrap();
    assert_eq!(number(&read.data), 1);
    for i in 0..9 {
        nodes[i % 3].put(format!("{i}")).await;
    }
    let changes: Vec<_> = nodes[1].changes(read.index).take(9).collect().await;
    for (i, change) in changes.into_iter().enumerate() {
        let change = change.unwrap();
        assert_eq!(change.command, format!("{i}").into_bytes());
        assert_eq!(number(&change.answer.unwrap()), i as u64 + 2);
    }
    for node in nodes {
        let changes = node.changes(0);
        node.stop().await;
        changes.collect::<Vec<_>>().await;
    }
}

/// Some nodes restore the answers from a snapshot, others apply the log again.
#[simulated(multi_thread)]
async fn a_key_gives_the_same_answer_on_any_node_after_any_crash() {
    let (root, mut nodes) = three().await;
    nodes[0].put("first").await;
    for _ in 0..2 {
        for node in &nodes {
            let answer = node.propose_once("my key", "second").await.unwrap();
            assert_eq!(number(&answer.data), 2);
            node.put("more").await;
        }
        nodes[0].snapshot_now().await.unwrap();
        nodes = crash_and_resume(nodes, root.path()).await;
    }
    assert_fails(nodes[1].propose_once("my key", "another").await, "came before with another");
    assert_eq!(nodes[2].count().await, 8);
    stop_all(nodes).await;
}

/// Starts a node on its directory, without looking for a leader first.
fn resume(id: u64, addr: &str, root: &Path) -> Running {
    listen_at(addr, config_of(root, id)).spawn_lead(id)
}

/// Crashes all nodes, and then restarts them at their addresses.
async fn crash_and_resume(nodes: Vec<Running>, root: &Path) -> Vec<Running> {
    let mut crashed = Vec::new();
    for node in nodes {
        crashed.push((node.id, node.crash().await));
    }
    crashed.iter().map(|(id, addr)| resume(*id, addr, root)).collect()
}

#[simulated(multi_thread)]
async fn a_changed_address_is_announced_to_the_others() {
    let (root, mut nodes) = three().await;
    let (id, old) = (3, nodes.pop().unwrap().crash().await);
    let moved = resume(id, ANY_PORT, root.path());
    for node in nodes.iter().chain([&moved]) {
        let known = |s: &raftline::Status| {
            s.members.iter().any(|m| m.id == id && m.addr != old && !m.addr.is_empty())
        };
        node.until(known).await;
    }
    assert_eq!(number(&moved.put("from there").await), 1);
}

#[simulated]
async fn a_directory_of_another_node_is_refused_by_name() {
    let root = tempfile::tempdir().unwrap();
    let node = resume(1, ANY_PORT, root.path());
    node.put("x").await;
    let other = || listen(config_of(root.path(), 1));
    assert_fails(other().lead(1).await, "locked by another process");
    node.stop().await;
    let error = assert_err!(other().lead(2).await, Error::DataDir { .. });
    assert_contains(&error, &["belongs to node 1, not 2"]);
}

#[simulated(multi_thread)]
async fn an_empty_node_does_not_bootstrap_a_second_cluster() {
    let root = tempfile::tempdir().unwrap();
    let node = resume(1, ANY_PORT, root.path());
    node.put("x").await;
    let other = listen(Config { peers: vec![node.addr.clone()], ..config_of(root.path(), 2) });
    assert_err!(other.lead(2).await, Error::ClusterExists { addr, .. } if *addr == node.addr);
}

#[simulated(multi_thread)]
async fn a_node_with_data_warns_when_it_is_sent_to_another_cluster() {
    let root = tempfile::tempdir().unwrap();
    let elsewhere = tempfile::tempdir().unwrap();
    let other = resume(1, ANY_PORT, elsewhere.path());
    other.until(|s| s.leader_id == 1).await;
    let node = resume(2, ANY_PORT, root.path());
    node.put("x").await;
    let addr = node.crash().await;

    let lines = Lines::default();
    let raft = Raft::new(&addr, Journal::default(), lines.logger(), config_of(root.path(), 2));
    let node = raft.unwrap().spawn_start(2, &[addr, other.addr.clone()]);
    // The node resumes its own cluster, and warns that the peer list may be a mistake.
    assert_eq!(node.count().await, 1);
    lines.until(slog::Level::Warning, "belongs to another cluster").await;
    let elsewhere = node.until(|s| !s.elsewhere.is_empty()).await.elsewhere;
    let given = format!("and {}, from the list of peers, to cluster", other.addr);
    assert_contains(&elsewhere, &["the data directory belongs to cluster", &given]);
    assert_eq!(node.status().await.unwrap().elsewhere, elsewhere);
    node.stop().await;
    other.crash().await;
}

#[simulated(multi_thread)]
async fn a_node_that_lost_its_directory_is_let_in_again_and_votes() {
    let (root, mut nodes) = three().await;
    nodes[0].put("kept").await;
    let addr = nodes.pop().unwrap().crash().await;
    std::fs::remove_dir_all(root.path().join("3")).unwrap();
    let peers: Vec<String> = nodes.iter().map(|n| n.addr.clone()).collect();
    let again = start(3, &addr, root.path(), peers).await;
    again.until(|s| matches!(s.role, Role::Follower | Role::Leader)).await;
    assert_eq!(again.count().await, 1);
    nodes.push(again);
    stop_all(nodes).await;
}

/// A Store that counts its commands. A later version of a program adds a field `T` to its state.
#[derive(Default, Serialize, Deserialize)]
struct Counter<T>(u64, T);

#[async_trait]
impl<T: Serialize + DeserializeOwned + Send + Sync + 'static> Store for Counter<T> {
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

#[simulated(multi_thread)]
async fn a_program_whose_state_got_a_field_starts_on_its_log() {
    let dir = tempfile::tempdir().unwrap();
    let first = alone(dir.path(), Counter::<()>::default(), config());
    first.put("x").await;
    assert_eq!(first.count().await, 1);
    first.stop().await;
    let second = alone(dir.path(), Counter::<Vec<String>>::default(), config());
    assert_eq!(second.count().await, 1);
    second.stop().await;
}

#[real(sockets, multi_thread)]
async fn a_directory_lets_one_node_in_at_a_time_from_the_start() {
    let root = tempfile::tempdir().unwrap();
    let raft = || listen(config_of(root.path(), 1));
    // The first node keeps trying to join through a closed port.
    let closed = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let first =
        raft().spawn(2, |raft| raft.join(2, "127.0.0.1:1".into(), None, closed.to_string()));
    first.reports("cannot join").await;
    assert_fails(raft().start(3, [closed.to_string()]).await, "locked by another process");
    first.task.abort();
}

/// An older release must refuse newer data, so segment headers record the version.
#[simulated(multi_thread)]
async fn the_files_record_which_protocol_version_a_reader_needs() {
    for (max_protocol, version) in [(None, raftline::transport::PROTOCOL), (Some(8), 8)] {
        let root = tempfile::tempdir().unwrap();
        let dir = root.path().join("1");
        let config = Config { max_protocol, ..on_disk(&dir) };
        let node = listen(config).spawn_lead(1);
        node.put("x").await;
        assert_eq!(node.status().await.unwrap().protocol, version);
        node.stop().await;
        let files = std::fs::read_dir(&dir).unwrap().map(|entry| entry.unwrap().path());
        let segments = files.filter(|path| path.extension().is_some_and(|e| e == "seg"));
        let headers = segments.map(|path| std::fs::read(path).unwrap()[..12].to_vec());
        let found: Vec<u8> =
            headers.filter(|h| h.starts_with(b"RAFTLOG\0")).map(|h| h[8]).collect();
        assert!(!found.is_empty() && found.iter().all(|v| u32::from(*v) == version), "{found:?}");
    }
}
