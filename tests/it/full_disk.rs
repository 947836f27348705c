//! Nodes without free disk space or file descriptors.

use std::path::Path;
use std::sync::Arc;

use raftline::log::wal::{Wal, WalOptions};
use raftline::testing::vfs::FaultyVfs;
use raftline::vfs::{OpenMode, Vfs};
use raftline::{
    BoxError, Capture, Command, Config, Durable, DurableStore, Error, Mailbox, Mark, Result,
    Snapshot, Store,
};

use crate::support::{
    Calls, Journal, Running, Spawn, assert_contains, isolated, number, on_disk, pause, within_limit,
};

const DIR: &str = "/data";
const RESERVE: u64 = 64 << 10;

fn start(disk: &FaultyVfs) -> Running {
    start_with(disk, Journal::default(), RESERVE)
}

fn start_with(disk: &FaultyVfs, store: impl Store, disk_reserve: u64) -> Running {
    let options = WalOptions { segment_size: 128 << 10, prepare_ahead: false };
    let vfs = Arc::new(disk.clone());
    let log = Wal::open(vfs.clone(), Path::new(DIR), options).unwrap();
    let config = Config { disk_reserve, ..on_disk(DIR) };
    isolated(store, config).with_log(Box::new(log), vfs).spawn_lead(1)
}

/// Proposes until the node refuses with `DiskFull`. Returns the number of accepted proposals.
async fn fill(node: &Mailbox) -> u64 {
    let filling = async {
        let mut taken = 0;
        loop {
            match node.propose(vec![7; 1000]).await {
                Ok(_) => taken += 1,
                Err(Error::DiskFull { node: 1, free, reserve: RESERVE }) => {
                    // One more command would have gone below the reserve.
                    assert!(free < 2 * RESERVE && free > RESERVE / 2, "{free} bytes left");
                    return taken;
                }
                Err(e) => panic!("after {taken}: {e}"),
            }
        }
    };
    within_limit(filling).await
}

/// With 0 bytes free, the node uses the preallocated space in its log files, except for the
/// reserve. It can still restart, and accepts proposals again by itself once space is freed.
#[simulated(multi_thread)]
async fn a_node_on_a_full_disk_refuses_in_time_restarts_and_continues_once_space_is_free() {
    let disk = FaultyVfs::new();
    let node = start(&disk);
    node.put("first").await;
    disk.leave_room(Some(0));
    // The node refuses by an estimate, which the next measurement may raise again.
    let mut taken = 0;
    let status = loop {
        taken += fill(&node).await;
        let status = node.status().await.unwrap();
        if status.disk_short {
            break status;
        }
        pause().await;
    };
    assert!(taken > 20, "{taken} proposals although its segment had space");
    assert!(!status.health().to_string().starts_with("healthy"));
    node.stop().await;

    let node = start(&disk);
    let refused = async {
        while !matches!(node.propose("more").await, Err(Error::DiskFull { .. })) {
            pause().await;
        }
    };
    within_limit(refused).await;
    disk.leave_room(Some(10 << 20));
    assert!(number(&node.put("last").await) > taken);
    node.stop().await;
}

/// Without a reserve nothing is refused, as when another program fills the disk between two checks.
#[simulated(multi_thread)]
async fn a_write_waits_for_space_for_its_segment() {
    let disk = FaultyVfs::new();
    let node = start_with(&disk, Journal::default(), 0);
    node.put("first").await;
    disk.leave_room(Some(0));
    let before = disk.calls();
    let needs_a_segment = node.spawn_propose(vec![7; 200_000]);
    // More calls than one attempt makes.
    let retried = async {
        while disk.calls() < before + 8 {
            pause().await;
        }
    };
    within_limit(retried).await;
    disk.leave_room(None);
    assert_eq!(number(&needs_a_segment.await.unwrap().unwrap()), 2);
    node.stop().await;
}

/// Writes to a deleted file are lost when the node exits, so it must soon stop acknowledging them.
/// Unix only: not every Windows file system can delete a directory with open files.
#[cfg(unix)]
#[simulated(multi_thread)]
async fn a_node_whose_directory_was_deleted_stops_with_the_cause() {
    let root = tempfile::tempdir().unwrap();
    let dir = root.path().join("data");
    let node = isolated(Journal::default(), on_disk(&dir)).spawn_lead(1);
    node.put("kept").await;
    std::fs::remove_dir_all(&dir).unwrap();
    while node.propose("lost").await.is_ok() {
        pause().await;
    }
    assert_contains(node.error().await, &["was deleted while the node ran"]);
}

/// Appends twice the bytes of each command to a file on the disk of the log. A query gives the
/// number of commands.
struct Database {
    disk: FaultyVfs,
    mark: Option<Mark>,
    count: u64,
}

const DATABASE: &str = "/database/file";

fn start_database(disk: &FaultyVfs) -> Running {
    disk.set_contents(Path::new(DATABASE), Vec::new());
    start_with(
        disk,
        Durable::new(Database { disk: disk.clone(), mark: None, count: 0 }).unwrap(),
        RESERVE,
    )
}

impl DurableStore for Database {
    fn mark(&self) -> Result<Option<Mark>, BoxError> {
        Ok(self.mark)
    }

    fn apply(
        &mut self,
        batch: &[Command<'_>],
        mark: Mark,
    ) -> Result<Vec<Result<Vec<u8>, String>>, BoxError> {
        let mut file = self.disk.open(Path::new(DATABASE), OpenMode::Write)?;
        for command in batch {
            file.write_all_at(&command.data.repeat(2), file.len()?)?;
        }
        (self.mark, self.count) = (Some(mark), self.count + batch.len() as u64);
        Ok(vec![Ok(Vec::new()); batch.len()])
    }

    fn query(&self, _: &[u8]) -> Result<Vec<u8>, BoxError> {
        Ok(self.count.to_le_bytes().to_vec())
    }

    fn capture(&self) -> Result<Capture, BoxError> {
        Ok(Capture::new(|_| Ok(())))
    }

    fn restore(&mut self, _: &mut Snapshot, _: Mark) -> Result<(), BoxError> {
        Err("a node that is alone restores nothing".into())
    }

    fn sync_through(&mut self, mark: Mark) -> Result<bool, BoxError> {
        self.apply(&[], mark).map(|_| true)
    }
}

#[simulated(multi_thread)]
async fn a_database_that_fills_the_disk_stops_writes_and_not_the_node() {
    let disk = FaultyVfs::new();
    disk.leave_room(Some(1 << 20));
    let node = start_database(&disk);
    node.put("first").await;
    let mut taken = 1;
    while disk.free_space(Path::new(DIR)).unwrap() > 2 * RESERVE {
        node.put(vec![7; 4000]).await;
        taken += 1;
    }
    let refused = loop {
        match node.propose(vec![7; 4000]).await {
            Ok(_) => taken += 1,
            Err(error) => break error,
        }
        pause().await;
    };
    assert!(matches!(refused, Error::DiskFull { .. }), "{refused}");
    assert_eq!(node.count().await, taken);
    disk.leave_room(Some(0));
    node.reports("its disk is nearly full").await;
    disk.leave_room(Some(10 << 20));
    node.put(vec![7; 4000]).await;
    node.until(|s| !s.health.contains("disk")).await;
    node.stop().await;
}

/// The database has lost its unsynced commits, so the start has entries to apply.
#[simulated(multi_thread)]
async fn a_database_on_a_full_disk_waits_with_committed_entries() {
    let disk = FaultyVfs::new();
    let node = start_database(&disk);
    node.put(vec![7; 60_000]).await;
    node.stop().await;

    disk.set_contents(Path::new(DATABASE), Vec::new());
    disk.leave_room(Some(0));
    let node = start_database(&disk);
    node.reports("disk of the Store").await;
    disk.leave_room(Some(10 << 20));
    assert_eq!(node.count().await, 1);
    node.until(|s| !s.health.contains("disk of the Store")).await;
    node.stop().await;
}

#[simulated(multi_thread)]
async fn a_node_without_file_descriptors_refuses_writes_and_recovers_by_itself() {
    let disk = FaultyVfs::new();
    let node = start(&disk);
    node.put("first").await;
    disk.set_out_of_files(true);
    node.snapshot_now().await.unwrap_err();
    let needs_a_segment = node.spawn_propose(vec![7; 200_000]);
    node.reports("no free file descriptors").await;
    let refused = node.propose("refused").await.unwrap_err();
    assert!(refused.is_retryable(), "{refused}");
    assert_contains(refused, &["descriptors"]);
    disk.set_out_of_files(false);
    assert_eq!(number(&needs_a_segment.await.unwrap().unwrap()), 2);
    node.until(|s| !s.health.contains("no free file descriptors")).await;
    assert_eq!(number(&node.put("last").await), 3);
    node.snapshot_now().await.unwrap();
    node.stop().await;
}
