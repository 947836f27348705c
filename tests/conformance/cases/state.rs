//! A read, a check or an upgrade neither changes nor stops the state.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use raftline::{Error, Level, NodeId};

use crate::State;
use crate::hooks::{self, Point};
use crate::model::Command::{Hook, Note, Push, Resize, Ruled};
use crate::site::{Site, unique, until};

const LONG: Duration = Duration::from_secs(120);
const HANDOVER: &str = "transferring leadership before a snapshot or a comparison";

/// A slow query beside a write blocks no runtime, and leaves every live state as the log made it.
pub(super) async fn slow_query(site: &mut Site) {
    let number = unique();
    site.write(Hook(Some(number))).await;
    let before = site.items().await;
    let mut hook = hooks::set(Point::Query, number);
    let calls = site.calls.with_timeout(LONG);
    let runtime = tokio::runtime::Handle::current();
    let query = tokio::task::spawn_blocking(move || runtime.block_on(calls.query()));
    let stop = hook.recv().await;
    drop(hook);
    // The applies share this thread, so it would hang here if one blocked.
    let release = async {
        let node = site.nodes.mailbox(site.home);
        let began = node.status().await.unwrap().up_ms;
        node.wait_for(|status| status.up_ms > began + 500).await.unwrap();
        drop(stop);
    };
    tokio::join!(site.write(Push(7)), release);
    assert!(query.await.unwrap().unwrap().starts_with(&before));
    for id in &site.replicas {
        assert_eq!(site.items_of(*id).await, [&before[..], &[7]].concat(), "node {id}");
    }
    site.write(Hook(None)).await;
}

/// `Some(None)` survives a snapshot.
pub(super) async fn nested_option(site: &mut Site) {
    site.write(Note(Some(None))).await;
    site.settle().await;
    let id = other_replica(site);
    site.replica(id).await.snapshot_now().await.unwrap();
    site.nodes.stop(id).await;
    start(site, id).await;
    await_agreement(site).await;
    let again = site.calls.propose(Note(Some(None))).await;
    assert!(matches!(again, Err(Error::Rejected(_))), "{again:?}");
}

/// A version that replays an entry to another reply is reported, and going back loses nothing.
pub(super) async fn changed_replay(site: &mut Site) {
    let id = other_replica(site);
    // A database replays only the commits that it has lost, as after a power failure.
    site.nodes.stop(id).await;
    let files = database_files(&site.nodes.dir(id));
    let saved = Vec::from_iter(files.into_iter().map(|path| (fs::read(&path).unwrap(), path)));
    start(site, id).await;
    let number = unique();
    let (_, index) = site.calls.propose_indexed(Ruled(number)).await.unwrap();
    site.settle().await;
    let expected = site.items().await;
    site.nodes.stop(id).await;
    database_files(&site.nodes.dir(id)).iter().for_each(|path| fs::remove_file(path).unwrap());
    saved.iter().for_each(|(bytes, path)| fs::write(path, bytes).unwrap());

    let rule = hooks::set(Point::Rule, number);
    site.nodes.config_mut().program_version = 2;
    start(site, id).await;
    let home = site.replica(site.home).await;
    let text = format!("version 2 has replayed entry {index} to other replies than version 1 gave");
    home.wait_for(|status| status.health.contains(&text)).await.unwrap();
    site.nodes.mailbox(id).wait_for(|s| s.health().level == Level::AtRisk).await.unwrap();
    assert!(home.difference().unwrap().is_in_minority(id));
    let root = site.nodes.mailbox(site.home).wait_for(|s| s.has_leader()).await.unwrap().leader_id;
    let members = site.nodes.mailbox(root).status().await.unwrap().members;
    assert!(members.iter().all(|m| m.program_version < Some(2)), "it holds the version back");
    let refused = site.replica(id).await.snapshot_now().await;
    assert!(matches!(refused, Err(Error::NotReady { .. })), "{refused:?}");

    site.nodes.stop(id).await;
    drop(rule);
    site.nodes.config_mut().program_version = 1;
    start(site, id).await;
    if !saved.is_empty() {
        home.resync(id).await.unwrap();
    }
    await_agreement(site).await;
    for id in &site.replicas {
        let replica = site.replica(*id).await;
        replica.wait_for(|status| !status.health.contains("-differs")).await.unwrap();
        assert_eq!(site.items_of(*id).await, expected);
    }
}

/// Writes go on while replicas hash a large state. Only a `StateMachine` needs a transfer for that.
pub(super) async fn large_state(site: &mut Site) {
    let number = unique();
    // The others are read through a view, whatever their size.
    site.write(Resize(if site.state == State::Machine { 9 << 20 } else { 1 << 19 })).await;
    site.write(Hook(Some(number))).await;
    site.settle().await;
    let mut attempts = 0;
    while !writes_during_digests(site, number).await {
        // On a starved machine, a transfer can fail, or a follower seem to be down.
        attempts += 1;
        assert!(attempts < 3, "writes wait for the digests");
    }
    let has_transferred = site.replicas.iter().any(|id| site.log.count(*id, HANDOVER) > 0);
    // A group logs that only at the level debug.
    assert_eq!(has_transferred, site.state == State::Machine && !site.way.has_groups());
    site.write(Resize(0)).await;
    site.write(Hook(None)).await;
}

/// Compares the replicas, and stops each digest for a write. Returns whether all writes succeeded.
async fn writes_during_digests(site: &Site, number: u64) -> bool {
    let mut hook = hooks::set(Point::Digest, number);
    let write = async {
        while let Some(_stop) = hook.recv().await {
            if site.calls.propose(Push(1)).await.is_err() {
                return;
            }
        }
    };
    tokio::select! {
        () = await_agreement(site) => true,
        () = write => false,
    }
}

fn other_replica(site: &Site) -> NodeId {
    site.replicas.iter().copied().find(|id| *id != site.home).unwrap()
}

async fn start(site: &mut Site, id: NodeId) {
    site.nodes.restart(id);
    site.settle().await;
}

async fn await_agreement(site: &Site) {
    let mailbox = site.replica(site.home).await.with_timeout(LONG);
    let complete =
        async || Some(mailbox.compare().await.unwrap()).filter(|c| c.left_out.is_empty());
    let comparison = until(complete).await;
    assert!(comparison.all_agree(), "{comparison:?}");
}

fn database_files(dir: &Path) -> Vec<PathBuf> {
    let below =
        |entry: fs::DirEntry| match entry.file_name().to_string_lossy().starts_with("state.") {
            true => vec![entry.path()],
            false => database_files(&entry.path()),
        };
    fs::read_dir(dir).into_iter().flatten().flatten().flat_map(below).collect()
}
