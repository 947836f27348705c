//! The version of the program that `apply`, `wake` and watchers see.

use std::fs;

use tempfile::TempDir;

use super::changes::{next, watch};
use super::operations::back_up;
use super::outcomes::upgrade;
use super::state::database_files;
use crate::State;
use crate::model::Command::{Version, VersionAtWake};
use crate::model::VERSION;
use crate::site::Site;

/// Waits until the cluster has the version with which nodes start, and returns it.
async fn agreed(site: &mut Site) -> u32 {
    let version = site.nodes.config_mut().program_version;
    for id in &site.replicas {
        site.replica(*id).await.wait_for(|status| status.program_version == version).await.unwrap();
    }
    version
}

/// Checks that a command, a wake and their watcher see this version.
async fn assert_seen(site: &Site, version: u32) {
    let (before, mut feed) = watch(site).await;
    site.write(Version).await;
    assert_eq!(next(&mut feed).await.version, version);
    let mut expected = vec![VERSION + version];
    if site.state != State::Store {
        site.write(VersionAtWake).await;
        next(&mut feed).await;
        let wake = next(&mut feed).await;
        assert_eq!((wake.command, wake.version), (None, version));
        expected.push(VERSION + version);
    }
    assert_eq!(site.items().await[before..], expected);
}

async fn assert_items(site: &Site, expected: &[u32]) {
    for id in &site.replicas {
        assert_eq!(site.items_of(*id).await, expected, "node {id}");
    }
}

/// Old and new nodes see the old version until the last one is upgraded, and then the new one.
pub(super) async fn program_version(site: &mut Site) {
    let old = agreed(site).await;
    site.nodes.config_mut().program_version = old + 1;
    let mut ids = site.nodes.running();
    let last = ids.pop().unwrap();
    for id in ids {
        upgrade(site, id).await;
    }
    assert_seen(site, old).await;
    upgrade(site, last).await;
    let new = agreed(site).await;
    assert_seen(site, new).await;
    assert_items(site, &site.items().await).await;
}

/// A replay gives each entry its own version. A restore, a resync and a snapshot keep the newest.
pub(super) async fn replayed_versions(site: &mut Site) {
    let id = site.replicas.iter().copied().find(|id| *id != site.home).unwrap();
    let old = agreed(site).await;
    site.nodes.stop(id).await;
    let files = database_files(&site.nodes.dir(id));
    let saved = Vec::from_iter(files.into_iter().map(|path| (fs::read(&path).unwrap(), path)));
    site.nodes.config_mut().program_version = old + 1;
    site.nodes.restart(id);
    site.settle().await;
    // The first key of this state does not wait for the rollout either.
    let upgraded = site.nodes.node(id).calls().await.unwrap();
    upgraded.propose_once("first", Version).await.unwrap();
    drop(upgraded);
    site.settle().await;
    let dir = TempDir::new().unwrap();
    let (backup, _) = back_up(site, &dir).await;
    for other in site.nodes.running().into_iter().filter(|other| *other != id) {
        upgrade(site, other).await;
    }
    let new = agreed(site).await;
    site.write(Version).await;
    site.settle().await;

    // A database loses its commits on both sides of the rise, as in a power failure.
    site.nodes.stop(id).await;
    database_files(&site.nodes.dir(id)).iter().for_each(|path| fs::remove_file(path).unwrap());
    saved.iter().for_each(|(bytes, path)| fs::write(path, bytes).unwrap());
    site.nodes.restart(id);
    assert_items(site, &[VERSION + old, VERSION + new]).await;

    let home = site.replica(site.home).await;
    home.restore(backup).await.unwrap();
    site.write(Version).await;
    home.resync_from(id, site.home).await.unwrap();
    site.write(Version).await;
    // The log of this node now begins after the entry that has raised the version.
    upgrade(site, id).await;
    site.write(Version).await;
    assert_items(site, &[old, new, new, new].map(|version| VERSION + version)).await;
}
