//! A Store that syncs its own state gets no snapshots, unless a peer or a backup needs one.

use std::path::Path;

use raftline::{Config, Mailbox, offline};

use crate::durable::Disk;
use crate::support::{Calls, alone, assert_contains, cluster_of, config, pause, within_limit};

/// Waits until the name of every file in the snapshot directory satisfies `wanted`.
pub(crate) async fn files_are(mailbox: &Mailbox, dir: &Path, wanted: impl Fn(&str) -> bool) {
    let files = || std::fs::read_dir(dir.join("snapshots")).unwrap();
    let reached = async {
        while !files().all(|file| wanted(file.unwrap().file_name().to_str().unwrap())) {
            mailbox.read_index().await.unwrap();
            pause().await;
        }
    };
    within_limit(reached).await;
}

fn short_log() -> Config {
    Config { snapshot_entries: 4, snapshot_trailing_entries: 0, ..config() }
}

async fn write_ten(mailbox: &Mailbox) {
    for _ in 0..10 {
        mailbox.put("a").await;
    }
    mailbox.until(|s| s.snapshot > 8).await;
}

#[simulated(multi_thread)]
async fn r26_the_log_is_cut_without_a_copy_and_a_lost_store_is_refused() {
    let (dir, disk) = (tempfile::tempdir().unwrap(), Disk::syncing());
    let node = alone(dir.path(), disk.open(), short_log());
    write_ten(&node.mailbox).await;
    node.stop().await;
    let report = offline::inspect(dir.path()).unwrap();
    assert!(report.log.compacted.index > 8 && report.damage.is_empty(), "{report}");
    assert!(report.in_store >= Some(report.log.compacted.index), "{report}");

    let error = alone(dir.path(), Disk::syncing().open(), short_log()).error().await.to_string();
    assert_contains(&error, &["the Store keeps the only copy"]);
    assert!(error.contains("Do NOT empty") && !error.contains("is damaged"), "{error}");
    let node = alone(dir.path(), disk.open(), short_log());
    assert_eq!(node.count().await, 10);
    assert_eq!((disk.captures(), disk.restores()), (1, 0), "only the first start captures");
    // The second backup is taken at the index of a sync.
    for _ in 0..2 {
        assert_eq!(node.backup(std::io::sink()).await.unwrap().size, 10);
        files_are(&node.mailbox, dir.path(), |name| !name.ends_with(".snap")).await;
    }
    node.stop().await;
}

#[simulated(multi_thread)]
async fn a_member_that_is_behind_the_log_gets_a_copy() {
    let disks: [Disk; 4] = std::array::from_fn(|_| Disk::syncing());
    let third = disks[3].clone();
    let mut cluster = cluster_of(3, short_log(), move |id| disks[id as usize].open()).await;
    cluster.stop(3).await.unwrap();
    let before = third.restores();
    for id in 1..=2 {
        write_ten(&cluster.mailbox(id).unwrap()).await;
    }
    for id in 1..=2 {
        cluster.mailbox(id).unwrap().until(|s| s.snapshot > 18).await;
    }
    assert_eq!(cluster.restart(3).unwrap().count().await, 20);
    assert!(third.restores() > before);
}
