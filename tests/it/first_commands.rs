//! The first command of a new or restored cluster or group sees the version of the program.

use std::fs::File;

use raftline::groups::Origin;
use raftline::testing::cluster::addr;
use raftline::transport::memory::MemoryNetwork;
use raftline::typed::Machine;
use raftline::{Config, Handle, offline};

use crate::groups::identity::{Stamps, kind, start};
use crate::support::*;

fn raft(on: &MemoryNetwork, id: u64, nodes: u64, config: Config) -> (Running, Handle<Stamps>) {
    let machine = Machine::<Stamps>::new(Stamps::default());
    let raft = in_memory(on, id, machine.clone(), config);
    let handle = machine.handle(raft.mailbox());
    (raft.spawn_start(id, &addrs(nodes)), handle)
}

fn paused(program_version: u32) -> Config {
    Config { program_version, own_thread: false, ..volatile() }
}

#[simulated(only)]
async fn r22_initial_members_agree_before_the_first_command() {
    let network = MemoryNetwork::new(1);
    let nodes = [1, 2, 3].map(|id| raft(&network, id, 3, paused(2)));
    for stamp in futures::future::join_all(nodes.iter().map(|node| node.1.propose(0))).await {
        assert_eq!(stamp.unwrap().version, 2);
    }
}

#[simulated(multi_thread)]
async fn r22_a_backup_bootstraps_an_older_or_a_newer_program_at_its_own_version() {
    let root = tempfile::tempdir().unwrap();
    let backup = root.path().join("backup");
    let start = |program_version: u32, max_protocol| {
        let dir = root.path().join(program_version.to_string());
        raft(&MemoryNetwork::new(1), 1, 1, Config { program_version, max_protocol, ..on_disk(dir) })
    };
    let (node, stamps) = start(2, Some(8));
    assert_eq!(stamps.propose(0).await.unwrap().version, 2);
    node.backup(File::create(&backup).unwrap()).await.unwrap();
    node.stop().await;
    for version in [1, 3] {
        let dir = root.path().join(version.to_string());
        offline::restore_backup(&backup, dir, 1, &addr(1)).unwrap();
        let (node, stamps) = start(version, None);
        let first = stamps.propose(0).await.unwrap();
        assert_eq!((first.count, first.version), (2, version));
        node.stop().await;
    }
}

#[simulated(multi_thread)]
async fn r51_a_group_has_the_version_of_the_catalogue_whatever_its_origin() {
    let dir = tempfile::tempdir().unwrap();
    let backup = dir.path().join("backup");
    let config = Config { program_version: 1, election_tick: 1000, ..config() };
    let mut nodes = start(1, 1, config).await;
    let first = kind(&nodes, 1).open("a").await.unwrap();
    assert_eq!(first.propose(0).await.unwrap().version, 1, "the first group");
    first.mailbox().unwrap().backup(File::create(&backup).unwrap()).await.unwrap();

    nodes.config_mut().program_version = 2;
    nodes.stop(1).await.unwrap();
    nodes.restart(1).unwrap().until(|status| status.program_version == 2).await;
    let kind = kind(&nodes, 1);
    for origin in ["existing", "restored", "recreated", "backup", "value"] {
        let group = match origin {
            "existing" => kind.open("a").await,
            "restored" => kind.restore("a", &backup).await,
            "recreated" => kind.delete("a").await.and(kind.open("a").await),
            "backup" => kind.create_from("b", &backup).await,
            _ => kind.create_with("c", Stamps::default(), &Origin::default()).await,
        };
        assert_eq!(group.unwrap().propose(0).await.unwrap().version, 2, "{origin}");
    }
}

#[simulated(multi_thread)]
async fn r51_the_first_group_waits_for_the_version_of_a_late_node() {
    let config = Config { program_version: 0, election_tick: 6000, ..config() };
    let mut nodes = start(1, 1, config).await;
    nodes.config_mut().program_version = 1;
    nodes.add(2).unwrap().voters(2).await;
    let (late, cluster) = nodes.handle(2).unwrap();
    let first = tokio::spawn(async move { late.open("a").await });
    // Without the wait, these round trips would be enough to create the group.
    for _ in 0..50 {
        nodes.mailbox(2).unwrap().read_index().await.unwrap();
    }
    assert!(cluster.group("k/a").await.is_err(), "the group began before the version");
    nodes.mailbox(2).unwrap().transfer_leadership(2).await.unwrap();
    nodes.stop(1).await.unwrap();
    nodes.restart(1).unwrap();
    let group = first.await.unwrap().unwrap();
    assert_eq!(group.propose(0).await.unwrap().version, 1);
}

#[simulated(multi_thread)]
async fn r51_a_silent_node_holds_the_version_only_once_there_is_a_group() {
    for has_group in [false, true] {
        let mut nodes = start(3, 3, Config { program_version: 0, ..config() }).await;
        if has_group {
            kind(&nodes, 1).open("first").await.unwrap();
        }
        // The kind must be agreed before a node may be silent.
        tokio::time::sleep(config().election_timeout() * 5).await;
        for id in 1..=3 {
            nodes.stop(id).await.unwrap();
        }
        nodes.config_mut().program_version = 2;
        for id in 1..=2 {
            nodes.restart(id).unwrap();
        }
        nodes.leader().await.unwrap();
        if has_group {
            tokio::time::sleep(config().election_timeout() * 5).await;
        }
        let group = kind(&nodes, 1).open("first").await.unwrap();
        assert_eq!(group.propose(0).await.unwrap().version, if has_group { 0 } else { 2 });
    }
}
