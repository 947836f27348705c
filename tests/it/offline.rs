//! Offline recovery from a lost quorum, and from a change of all addresses.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use raftline::log::wal::{Wal, WalOptions};
use raftline::offline::{self, Advice, RecoverOptions};
use raftline::transport::memory::MemoryNetwork;
use raftline::vfs::RealVfs;
use raftline::{Config, Raft, Status};

use crate::support::{
    ANY_PORT, Calls, Journal, Lines, Running, Spawn, assert_contains, assert_fails, crash_all,
    listen, listen_at, logger, number, on_disk, one_cluster,
};

/// Runs an offline command of raftctl, and asserts its exit code and parts of its output.
async fn assert_raftctl(args: &[&str], code: i32, parts: &[&str]) {
    let mut program = tokio::process::Command::new(::support::raftctl!());
    let output = program.args(args).kill_on_drop(true).output().await.unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{args:?}: {text}");
    assert_contains(text, parts);
}

/// Takes frequent snapshots, so that a directory holds both a snapshot and later log entries.
fn at(dir: PathBuf) -> Config {
    Config { snapshot_entries: 10, snapshot_trailing_entries: 2, ..on_disk(dir) }
}

/// A node with its directory in `root`.
fn node(id: u64, addr: &str, root: &Path) -> Raft<Journal> {
    listen_at(addr, at(root.join(id.to_string())))
}

/// Writes 45 commands to three nodes and crashes them. The node with the longest log, which has all
/// commands, is returned first.
async fn crashed(root: &Path) -> Vec<(u64, String, PathBuf)> {
    let mut nodes = Vec::new();
    for id in 1..=3 {
        nodes.push(node(id, ANY_PORT, root).spawn_via(id, nodes.first()));
    }
    one_cluster(&nodes, 3).await;
    for i in 0..45 {
        nodes[0].put(i.to_string()).await;
    }
    let mut left = Vec::new();
    for node in nodes {
        let id = node.id;
        left.push((id, node.crash().await, root.join(id.to_string())));
    }
    let dirs: Vec<&PathBuf> = left.iter().map(|(_, _, dir)| dir).collect();
    let best = offline::survey(&dirs).unwrap().best.unwrap();
    left.swap(0, best);
    left
}

#[simulated(multi_thread)]
async fn one_of_three_goes_on_alone_with_its_state_and_others_join_it() {
    let root = tempfile::tempdir().unwrap();
    let left = crashed(root.path()).await;
    let dirs: Vec<&str> = left.iter().map(|(_, _, dir)| dir.to_str().unwrap()).collect();
    let (id, addr, dir) = &left[0];
    assert_eq!(offline::survey(&dirs).unwrap().advice(), Advice::Start);
    assert_eq!(offline::survey(&dirs[..1]).unwrap().advice(), Advice::Recover(0));
    let others = RecoverOptions { others: vec![left[1].2.clone()], ..RecoverOptions::default() };
    assert_fails(offline::recover(dir, &others), "start them");
    let done = offline::recover(dir, &RecoverOptions::default()).unwrap();
    assert_eq!((done.plan.node_id, done.plan.dismissed.len()), (*id, 2));

    let alone = node(*id, addr, root.path()).spawn_lead(*id);
    assert_eq!(alone.count().await, 45);
    assert_eq!(alone.query(b"3".to_vec()).await.unwrap(), b"3");
    assert_eq!(number(&alone.put("after").await), 46);
    let status = alone.status().await.unwrap();
    assert_eq!((status.cluster_id, status.members.len()), (done.cluster.to_string(), 1));

    let second = node(4, ANY_PORT, root.path()).spawn_join(4, addr);
    second.voters(2).await;
    assert_eq!(second.count().await, 46);

    // An old member restarts with its data. The new cluster rejects it, so it finds no leader.
    let lines = Lines::default();
    let (old, old_addr, old_dir) = &left[1];
    let raft = Raft::new(old_addr, Journal::default(), lines.logger(), at(old_dir.clone()));
    let old = raft.unwrap().spawn_lead(*old);
    lines.until(slog::Level::Warning, "a peer turns this node away").await;
    let status = old.status().await.unwrap();
    assert_eq!((status.leader_id, status.members.len()), (0, 3));
    old.crash().await;

    let addr = alone.crash().await;
    let again = node(*id, &addr, root.path()).spawn_lead(*id);
    assert_eq!(again.count().await, 46);
    let members = again.members().await.unwrap();
    let known: Vec<u64> = members.iter().map(|m| m.node_id).collect();
    assert!(known.len() == 2 && known.contains(id) && known.contains(&4), "{known:?}");
    second.crash().await;
    again.crash().await;
}

#[real(processes, multi_thread)]
async fn raftctl_shows_a_recovery_and_then_does_it() {
    let root = tempfile::tempdir().unwrap();
    let left = crashed(root.path()).await;
    let dirs: Vec<&str> = left.iter().map(|(_, _, dir)| dir.to_str().unwrap()).collect();
    assert_raftctl(&["inspect", dirs[0]], 0, &["Every checksum is right."]).await;
    assert_raftctl(&["survey", dirs[0], dirs[1]], 0, &["start these nodes"]).await;
    assert_raftctl(&["survey", dirs[0]], 3, &["is lost for good"]).await;
    assert_raftctl(&["recover", dirs[0], "--other", dirs[1], "--yes"], 1, &["can elect a leader"])
        .await;
    assert_raftctl(&["recover", dirs[0]], 3, &["WHAT MAY BE LOST", "Nothing was changed"]).await;
    assert_raftctl(&["recover", dirs[0], "--yes"], 0, &["Done: node"]).await;
    assert_raftctl(&["addresses", dirs[0], "--set", "77=a:1"], 1, &["node 77 is no member"]).await;
    let set = format!("{}=moved:1", left[0].0);
    assert_raftctl(&["addresses", dirs[0], "--set", &set], 0, &["reached at moved:1"]).await;
    assert_raftctl(&["recover"], 2, &["Usage"]).await;
}

#[real(processes, multi_thread)]
async fn r73_a_log_without_its_newest_segment_is_refused_until_its_writes_are_given_up() {
    let root = tempfile::tempdir().unwrap();
    let dir = root.path().join("1");
    let start = || listen_at(ANY_PORT, on_disk(dir.clone())).spawn_start(1, &[]);
    for command in ["old", "older-is-kept", "newest"] {
        let node = start();
        node.put(command).await;
        node.stop().await;
    }
    let files = || std::fs::read_dir(&dir).unwrap().map(|entry| entry.unwrap().path());
    let has_newest = |bytes: Vec<u8>| bytes.windows(6).any(|word| word == b"newest");
    let newest = files().find(|path| std::fs::read(path).is_ok_and(has_newest));
    std::fs::remove_file(newest.unwrap()).unwrap();

    let advice = ["lost acknowledged writes", "remove end-of-log-", "recover --force"];
    assert_contains(start().error().await, &advice);
    let path = dir.to_str().unwrap();
    assert_raftctl(&["inspect", path], 3, &advice).await;

    let marker = files().find(|file| file.to_string_lossy().contains("end-of-log-"));
    std::fs::remove_file(marker.unwrap()).unwrap();
    assert_raftctl(&["recover", path, "--force", "--yes"], 0, &["Done: node"]).await;
    let node = start();
    node.put("next").await;
    node.stop().await;
}

/// The newest snapshot is damaged and the identity file is lost. Everything else is intact.
#[real(processes, multi_thread)]
async fn a_recovery_uses_what_is_intact_and_a_person_names_the_node() {
    let root = tempfile::tempdir().unwrap();
    let dir = root.path().join("n1");
    let config = Config { snapshot_trailing_entries: 1000, ..at(dir.clone()) };
    let node = listen(config.clone()).spawn_lead(1);
    let snapshots = || {
        let files = std::fs::read_dir(dir.join("snapshots")).unwrap();
        let mut files: Vec<PathBuf> = files.map(|f| f.unwrap().path()).collect();
        files.retain(|f| f.extension().is_some_and(|e| e == "snap"));
        files.sort();
        files
    };
    let mut count = number(&node.put("first").await);
    while snapshots().len() < 2 || node.status().await.unwrap().snapshot < 20 {
        count = number(&node.put("more").await);
    }
    node.crash().await;

    let report = offline::inspect(&dir).unwrap();
    let named = report.snapshots.iter().find(|s| s.relied).unwrap();
    std::fs::write(&named.path, "cut short").unwrap();
    let report = offline::inspect(&dir).unwrap();
    assert!(
        !report.is_sound() && report.to_string().contains("Nothing has to be done"),
        "{report}"
    );
    std::fs::remove_file(dir.join("identity")).unwrap();
    let options = RecoverOptions { force: true, ..RecoverOptions::default() };
    assert!(offline::recover(&dir, &options).is_err());
    let error = offline::recover_as(&dir, 7, &options).unwrap_err().to_string();
    assert_contains(&error, &["node 7 is no member of its cluster; the members are 1"]);
    assert!(!dir.join("identity").exists());
    let path = dir.to_str().unwrap();
    assert_raftctl(&["recover", path, "--node", "1", "--force"], 3, &[]).await;
    assert!(!dir.join("identity").exists());
    assert_raftctl(&["recover", path, "--node", "1", "--force", "--yes"], 0, &["Done: node 1"])
        .await;

    let node = listen(config).spawn_lead(1);
    assert_eq!(node.count().await, count);
    node.stop().await;
}

/// Starts three nodes over a network in memory, with their logs on a real disk.
fn place_all(network: &MemoryNetwork, host: &str, root: &Path) -> Vec<Running> {
    let addr = |id: u64| format!("{host}-{id}:1");
    let place = |id: u64| {
        let dir = root.join(id.to_string());
        let log = Wal::open(Arc::new(RealVfs), &dir, WalOptions::default()).unwrap();
        let transport = Arc::new(network.endpoint(addr(id)));
        let raft = Raft::with_transport(transport, addr(id), Journal::default(), logger(), at(dir));
        let raft = raft.unwrap().with_log(Box::new(log), Arc::new(RealVfs));
        match id {
            1 => raft.spawn_lead(id),
            _ => raft.spawn(id, |raft| raft.join(id, addr(id), None, addr(1))),
        }
    };
    (1..=3).map(place).collect()
}

async fn crash_at_once(nodes: Vec<Running>) {
    // Abort all at once, so that no quorum remains to commit a change during the shutdown.
    for node in &nodes {
        node.task.abort();
    }
    crash_all(nodes).await;
}

#[simulated(multi_thread)]
async fn a_cluster_whose_every_address_changed_finds_itself_by_what_was_noted() {
    let root = tempfile::tempdir().unwrap();
    let network = MemoryNetwork::new(3);
    let nodes = place_all(&network, "old", root.path());
    one_cluster(&nodes, 3).await;
    nodes[1].put("before").await;
    crash_at_once(nodes).await;

    let all: Vec<(u64, String)> = (1..=3).map(|id| (id, format!("new-{id}:1"))).collect();
    for id in 1..=3u64 {
        let noted = offline::set_addresses(root.path().join(id.to_string()), &all).unwrap();
        assert_eq!(noted.len(), 3);
    }
    let moved = |s: &Status| s.members.iter().all(|m| m.addr == format!("new-{}:1", m.id));
    for round in 0..2 {
        let nodes = place_all(&network, "new", root.path());
        for node in &nodes {
            let status = node.wait_for(|s| s.members.len() == 3 && moved(s)).await;
            assert_eq!(status.unwrap().members.len(), 3);
        }
        let count = number(&nodes[2].put("there").await);
        assert_eq!(count, 2 + round);
        for node in &nodes {
            assert_eq!(node.count().await, count);
        }
        crash_at_once(nodes).await;
    }
    // The membership now holds the new addresses, so the offline overrides are gone.
    for id in 1..=3u64 {
        let report = offline::inspect(root.path().join(id.to_string())).unwrap();
        assert!(report.is_sound() && report.moved.is_empty(), "{report}");
    }
}
