//! Backups, restores, comparisons, resyncs and the check of files.

use std::fs::{self, File};
use std::io::{Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use raftline::{NodeId, offline};
use tempfile::TempDir;

use crate::model::Command::{Diverge, Padded, Push};
use crate::model::WRONG;
use crate::site::{MAX_ENTRY, Site, unique, until};

/// A node that has verified its files this many times has missed the damage.
const MAX_PASSES: usize = 20;

pub(super) async fn back_up(site: &Site, dir: &TempDir) -> (PathBuf, offline::Backup) {
    let path = dir.path().join("backup");
    let backup = site.replica(site.home).await.backup(File::create(&path).unwrap()).await;
    (path, backup.unwrap())
}

/// A backup is valid, and holds every acknowledged write.
pub(super) async fn backup(site: &mut Site) {
    let (_, written) = site.calls.propose_indexed(Push(1)).await.unwrap();
    let dir = TempDir::new().unwrap();
    let (path, backup) = back_up(site, &dir).await;
    assert!(backup.position.index >= written, "{backup}");
    assert_eq!(offline::inspect_backup(&path).unwrap().position, backup.position);
    if let Some(copy) = site.nodes.node(site.home).create_from(&path).await.unwrap() {
        assert_eq!(copy.query().await.unwrap(), site.items().await);
    }
}

/// A restore undoes the later writes on every replica, and the handles keep working.
pub(super) async fn restore(site: &mut Site) {
    site.write(Push(1)).await;
    let (dir, mut expected) = (TempDir::new().unwrap(), site.items().await);
    let (path, _) = back_up(site, &dir).await;
    site.write(Push(2)).await;
    site.replica(site.home).await.restore(path).await.unwrap();
    site.write(Push(3)).await;
    expected.push(3);
    for id in &site.replicas {
        assert_eq!(site.items_of(*id).await, expected, "node {id}");
    }
}

/// The replica that differs. Unless one does already, this makes one differ.
async fn differing(site: &Site) -> NodeId {
    loop {
        for id in &site.replicas {
            // Once a replica knows that it differs, it answers nothing.
            if site.replica(*id).await.difference().is_some_and(|d| d.is_in_minority(*id))
                || site.items_of(*id).await.contains(&WRONG)
            {
                return *id;
            }
        }
        site.write(Diverge(unique())).await;
    }
}

/// The groups of equal replicas, from a comparison in which all have taken part.
async fn equal_replicas(site: &Site) -> Vec<Vec<NodeId>> {
    let mailbox = site.replica(site.home).await;
    until(async || {
        let comparison = mailbox.compare().await.unwrap();
        let is_late = |why| matches!(why, raftline::LeftOut::TooSlow | raftline::LeftOut::Missed);
        assert!(comparison.left_out.iter().all(|(_, why)| is_late(*why)), "{comparison:?}");
        comparison.left_out.is_empty().then_some(comparison.groups)
    })
    .await
}

/// A comparison finds equal replicas equal, and names one that differs.
pub(super) async fn compare(site: &mut Site) {
    site.write(Push(1)).await;
    assert_eq!(equal_replicas(site).await, std::slice::from_ref(&site.replicas));
    let wrong = differing(site).await;
    let others = site.replicas.iter().copied().filter(|id| *id != wrong).collect();
    assert_eq!(equal_replicas(site).await, [others, vec![wrong]]);
    let mailbox = site.replica(site.home).await;
    assert!(until(async || mailbox.difference()).await.is_in_minority(wrong));
}

/// A resync repairs the replica that differs, and keeps its old state in a file.
pub(super) async fn resync(site: &mut Site) {
    let wrong = differing(site).await;
    assert_eq!(equal_replicas(site).await.len(), 2);
    let right = site.replicas.iter().copied().find(|id| *id != wrong).unwrap();
    let resynced = site.replica(right).await.resync(wrong).await.unwrap();
    assert_ne!(resynced.source, wrong);
    let backup = resynced.backup.unwrap();
    assert!(backup.starts_with(site.nodes.dir(wrong)), "{}", backup.display());
    offline::inspect_backup(backup).unwrap();
    site.write(Push(1)).await;
    assert_eq!(site.items_of(wrong).await, site.items_of(right).await);
    assert_eq!(equal_replicas(site).await.len(), 1);
}

/// A node finds a damaged snapshot, although nothing reads it.
pub(super) async fn damaged_snapshot(site: &mut Site) {
    // A small snapshot of a group has no file of its own.
    for n in 0..8 {
        site.write(Padded(n, "x".repeat(MAX_ENTRY * 3 / 4))).await;
    }
    site.settle().await;
    let index = site.replica(site.home).await.snapshot_now().await.unwrap();
    let name = format!("snapshot-{index:020}-");
    let path = find(&site.nodes.dir(site.home), &name).expect("the snapshot has a file");
    let bytes = fs::read(&path).unwrap();
    let mut file = File::options().write(true).open(path).unwrap();
    file.seek(SeekFrom::Start(bytes.len() as u64 / 2)).unwrap();
    file.write_all(&[!bytes[bytes.len() / 2]]).unwrap();
    drop(file);

    let passes = || site.log.count(site.home, "files verified");
    let is_found = || site.log.count(site.home, "a file is damaged") > 0;
    let last = passes() + MAX_PASSES;
    until(async || (is_found() || passes() >= last).then_some(())).await;
    assert!(is_found(), "the node has verified its files, and has not found the damage");
}

/// The file below `dir` whose name begins with `start`.
fn find(dir: &Path, start: &str) -> Option<PathBuf> {
    fs::read_dir(dir).ok()?.flatten().find_map(|entry| {
        let is_wanted = entry.file_name().to_string_lossy().starts_with(start);
        if is_wanted { Some(entry.path()) } else { find(&entry.path(), start) }
    })
}
