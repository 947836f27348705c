//! A read, a check or an upgrade neither changes nor stops the state.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use raftline::{Error, Index, Level, NodeId, offline};

use crate::State;
use crate::hooks::{self, Point};
use crate::model::Command::{Hook, Note, Push, Ruled};
use crate::site::{Site, unique, until};

pub(super) const LONG: Duration = Duration::from_secs(120);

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
    if matches!(site.state, State::Sqlite | State::Redb) {
        // A database applies the write during the query.
        site.write(Push(7)).await;
        site.settle().await;
        drop(stop);
    } else {
        // The applies share this thread, so it would hang here if one blocked.
        let release = async {
            let node = site.nodes.mailbox(site.home);
            let began = node.status().await.unwrap().up_ms;
            node.wait_for(|status| status.up_ms > began + 500).await.unwrap();
            drop(stop);
        };
        tokio::join!(site.write(Push(7)), release);
    }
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

/// A version that replays an entry to another reply is not ready, and going back loses nothing.
pub(super) async fn changed_replay(site: &mut Site) {
    let id = other_replica(site);
    // A database replays only the commits that it has lost, as after a power failure.
    site.nodes.stop(id).await;
    let files = database_files(&site.nodes.dir(id));
    let saved = Vec::from_iter(files.into_iter().map(|path| (fs::read(&path).unwrap(), path)));
    start(site, id).await;
    let number = unique();
    let (_, index) = site.calls.propose_indexed(Ruled(number)).await.unwrap();
    // So many that the log records only their sums.
    for _ in 0..20 {
        site.write(Ruled(number)).await;
    }
    site.settle().await;
    // Lets the leader finish comparing these replies. Otherwise it still asks about the last ones
    // after the restart, and a late answer ends its search for the exact entry.
    await_agreement(site).await;
    let expected = site.items().await;
    site.nodes.stop(id).await;
    database_files(&site.nodes.dir(id)).iter().for_each(|path| fs::remove_file(path).unwrap());
    saved.iter().for_each(|(bytes, path)| fs::write(path, bytes).unwrap());

    let rule = hooks::set(Point::Rule, number);
    site.nodes.config_mut().program_version = 2;
    site.nodes.restart(id);
    let home = site.replica(site.home).await;
    let text = format!("version 2 has replayed entry {index} to other replies than version 1 gave");
    let reported = home.wait_for(|status| status.health.contains(&text)).await;
    assert!(reported.is_ok(), "{text:?} is not in {:?}", home.watch().borrow().health);
    site.nodes.mailbox(id).wait_for(|s| s.health().level >= Level::AtRisk).await.unwrap();
    assert!(home.difference().unwrap().is_in_minority(id));
    let root = site.nodes.mailbox(site.home).wait_for(|s| s.has_leader()).await.unwrap().leader_id;
    let members = site.nodes.mailbox(root).status().await.unwrap().members;
    assert!(members.iter().all(|m| m.program_version < Some(2)), "it holds the version back");
    let is_lasting = |ready| matches!(ready, Err(Error::NotReady { needs_operator: true, .. }));
    until(async || is_lasting(site.nodes.mailbox(id).ready()).then_some(())).await;
    let brief = site.replica(id).await.with_timeout(Duration::from_millis(200));
    assert!(brief.read_index().await.unwrap_err().to_string().contains("raftctl accept-replay"));
    let refused = site.replica(id).await.snapshot_now().await;
    assert!(matches!(refused, Err(Error::NotReady { .. })), "{refused:?}");

    site.nodes.stop(id).await;
    let report = offline::inspect(site.nodes.dir(id)).unwrap();
    assert!(report.differs || report.groups.iter().any(|group| group.differs), "{report}");
    drop(rule);
    site.nodes.config_mut().program_version = 1;
    site.nodes.restart(id);
    // A database has committed the changed replay.
    if matches!(site.state, State::Sqlite | State::Redb) {
        site.replica(id).await.wait_for(|status| status.has_leader()).await.unwrap();
        assert!(site.nodes.mailbox(id).ready().is_err());
        home.resync(id).await.unwrap();
    }
    site.settle().await;
    await_agreement(site).await;
    for id in &site.replicas {
        let replica = site.replica(*id).await;
        replica.wait_for(|status| !status.health.contains("-differs")).await.unwrap();
        assert_eq!(site.items_of(*id).await, expected);
    }
    until(async || site.nodes.mailbox(id).ready().ok()).await;
}

fn other_replica(site: &Site) -> NodeId {
    site.replicas.iter().copied().find(|id| *id != site.home).unwrap()
}

async fn start(site: &mut Site, id: NodeId) {
    site.nodes.restart(id);
    site.settle().await;
}

/// Returns the index of a comparison in which all replicas have taken part.
pub(super) async fn await_agreement(site: &Site) -> Index {
    let mailbox = site.replica(site.home).await.with_timeout(LONG);
    let complete =
        async || Some(mailbox.compare().await.unwrap()).filter(|c| c.left_out.is_empty());
    let comparison = until(complete).await;
    assert!(comparison.all_agree(), "{comparison:?}");
    comparison.index
}

pub(super) fn database_files(dir: &Path) -> Vec<PathBuf> {
    let below =
        |entry: fs::DirEntry| match entry.file_name().to_string_lossy().starts_with("state.") {
            true => vec![entry.path()],
            false => database_files(&entry.path()),
        };
    fs::read_dir(dir).into_iter().flatten().flatten().flat_map(below).collect()
}
