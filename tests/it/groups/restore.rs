//! Restores into a group that exists (R52).

use std::fs::File;
use std::path::Path;

use raftline::{Error, Level, NodeId, offline};

use super::identity::{Nodes, kind, placement, stamp, start};
use super::nodes::{Site, stop};
use super::operators::{ctl, until};
use super::{append, length};
use crate::support::{assert_contains, assert_err, config, within_limit};

async fn back_up(nodes: &Nodes, node: NodeId, name: &str, path: &Path) {
    let group = kind(nodes, node).get(name).await.unwrap().unwrap();
    group.mailbox().unwrap().backup(File::create(path).unwrap()).await.unwrap();
}

#[simulated(multi_thread)]
async fn r52_a_node_without_a_replica_restores_a_shard_and_the_handles_stay() {
    let (mut nodes, dir) = (start(3, 2, config()).await, tempfile::tempdir().unwrap());
    let (shard, path) = (kind(&nodes, 1).shards(2).shard(0).await.unwrap(), dir.path().join("b"));
    stamp(&shard, "1").await;
    let (holders, outside) = placement(&nodes, "k/#0-of-2").await;
    back_up(&nodes, holders[0], shard.name(), &path).await;
    let undone = stamp(&shard, "2").await;

    assert_eq!(kind(&nodes, outside).restore(shard.name(), &path).await.unwrap().id(), shard.id());
    let next = stamp(&shard, "3").await;
    assert!(next.count == 2 && next.token > undone.token, "{next:?}");
    for id in holders {
        nodes.crash(id).await.unwrap();
        nodes.restart(id).unwrap();
        let shard = kind(&nodes, id).shards(2).shard(0).await.unwrap();
        assert_eq!(shard.local().unwrap().query(()).await.unwrap(), 2);
    }
}

#[simulated(multi_thread)]
async fn r52_the_backup_of_another_group_is_foreign_and_its_tokens_are_passed() {
    let (nodes, dir) = (start(1, 1, config()).await, tempfile::tempdir().unwrap());
    let (stamps, path) = (kind(&nodes, 1), dir.path().join("b"));
    let (a, b) = (stamps.open("a").await.unwrap(), stamps.open("b").await.unwrap());
    let theirs = stamp(&b, "1").await;
    back_up(&nodes, 1, "b", &path).await;
    assert_eq!(offline::inspect_backup(&path).unwrap().group.as_deref(), Some("k/b"));
    assert_contains(assert_err!(stamps.restore("a", &path).await, Error::Invalid(_)), &["k/b"]);
    assert_err!(a.mailbox().unwrap().restore(&path).await, Error::Invalid(_));
    stamps.restore_foreign("a", &path).await.unwrap();
    let next = stamp(&a, "2").await;
    assert!(next.count == 2 && next.token > theirs.token, "{next:?}");
}

#[simulated(multi_thread)]
async fn r52_a_shard_is_refilled_only_when_its_nodes_are_removed() {
    let (mut nodes, dir) = (start(3, 1, config()).await, tempfile::tempdir().unwrap());
    stamp(&kind(&nodes, 1).shards(2).shard(0).await.unwrap(), "1").await;
    let ((holders, outside), path) = (placement(&nodes, "k/#0-of-2").await, dir.path().join("b"));
    let (stamps, cluster) = nodes.handle(outside).unwrap();
    let shard = stamps.shards(2).shard(0).await.unwrap();
    back_up(&nodes, holders[0], shard.name(), &path).await;
    let lost = stamp(&shard, "2").await;
    nodes.crash(holders[0]).await.unwrap();
    assert_err!(stamps.restore(shard.name(), &path).await, Error::NotReady { .. });

    within_limit(async { while cluster.force_remove(holders[0]).await.is_err() {} }).await;
    stamps.restore(shard.name(), &path).await.unwrap();
    let next = stamp(&shard, "3").await;
    assert!(next.count == 2 && next.token > lost.token, "{next:?}");
}

#[real(processes, multi_thread)]
async fn raftctl_replaces_a_group_only_with_the_flag_and_a_confirmation() {
    let (site, nodes) = Site::start(1, 1).await;
    let group = nodes[0].journals.open("a").await.unwrap();
    append(&group, "1", "x").await;
    ctl(&site, &nodes[0], "backup all", 0).await;
    append(&group, "2", "x").await;
    ctl(&site, &nodes[0], "restore all --yes", 3).await;
    ctl(&site, &nodes[0], "restore all --replace", 3).await;
    assert_eq!(length(&nodes[0], "a").await, 2);
    assert_eq!(ctl(&site, &nodes[0], "restore all --replace --yes", 0).await["replaced"], 1);
    assert_eq!(append(&group, "3", "x").await, 2);
    ctl(&site, &nodes[0], "restore all --group journal/a --replace --yes", 0).await;
    assert_eq!(length(&nodes[0], "a").await, 1);
    stop(nodes).await;
}

#[real(processes, multi_thread)]
async fn r52_a_restore_drops_failed_replicas_only_on_request() {
    let (site, nodes) = Site::start(1, 1).await;
    let (group, path) = (nodes[0].faulty.open("a").await.unwrap(), site.root().join("b"));
    group.mailbox().unwrap().backup(File::create(&path).unwrap()).await.unwrap();
    assert!(group.mailbox().unwrap().propose("panic").await.is_err());
    nodes[0].until_health(Level::Unavailable).await;
    assert_err!(nodes[0].faulty.restore("a", &path).await, Error::NotReady { .. });
    ctl(&site, &nodes[0], "restore b --group faulty/a --replace --drop-failed --yes", 0).await;
    group.query("").await.unwrap();
    stop(nodes).await;
}

#[simulated(multi_thread)]
async fn the_remedy_for_a_failed_replica_names_its_group_as_a_shell_reads_it() {
    let (_site, nodes) = Site::start(1, 1).await;
    let group = nodes[0].faulty.open("zoe's shop").await.unwrap();
    assert!(group.mailbox().unwrap().propose("panic").await.is_err());
    let all = until(&nodes[0], |all| all[0].remedy.contains("retry")).await;
    assert_contains(&all[0].remedy, &[r"`raftctl retry --group 'faulty/zoe'\''s shop'`"]);
    assert!(!format!("{all:?}").contains("KIND/NAME"), "{all:?}");
    stop(nodes).await;
}
