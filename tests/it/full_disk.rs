//! Nodes without free disk space or file descriptors.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use raftline::log::wal::{Wal, WalOptions};
use raftline::testing::vfs::FaultyVfs;
use raftline::transport::memory::MemoryNetwork;
use raftline::vfs::{OpenMode, Vfs};
use raftline::{
    BoxError, Capture, Command, Config, Durable, DurableStore, Error, Mailbox, Mark, Raft, Result,
    Snapshot, Store,
};
use tokio::task::JoinHandle;

use crate::support::{Journal, Put, config, logger, number};

const DIR: &str = "/data";
const RESERVE: u64 = 64 << 10;

fn start(disk: &FaultyVfs) -> (Mailbox, JoinHandle<Result<()>>) {
    start_with(disk, Journal::default())
}

fn start_with(disk: &FaultyVfs, store: impl Store) -> (Mailbox, JoinHandle<Result<()>>) {
    let options = WalOptions { segment_size: 128 << 10, prepare_ahead: false };
    let vfs = Arc::new(disk.clone());
    let log = Wal::open(vfs.clone(), Path::new(DIR), options).unwrap();
    let config = Config { data_dir: Some(DIR.into()), disk_reserve: RESERVE, ..config() };
    let transport = MemoryNetwork::new(1).endpoint("n1:1");
    let raft = Raft::with_transport(Arc::new(transport), "n1:1", store, logger(), config);
    let raft = raft.unwrap().with_log(Box::new(log), vfs);
    let mailbox = raft.mailbox();
    (mailbox, tokio::spawn(raft.lead(1)))
}

/// Proposes until the node refuses with `DiskFull`. Returns the number of accepted proposals.
async fn fill(mailbox: &Mailbox) -> u64 {
    let filling = async {
        let mut taken = 0;
        loop {
            match mailbox.propose(vec![7; 1000]).await {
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
    tokio::time::timeout(Duration::from_secs(60), filling).await.expect("it takes more and more")
}

/// With 0 bytes free, the node uses the preallocated space in its log files, except for the
/// reserve. It can still restart, and accepts proposals again by itself once space is freed.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_on_a_full_disk_refuses_in_time_starts_again_and_goes_on_once_there_is_room() {
    let disk = FaultyVfs::new();
    let (mailbox, running) = start(&disk);
    mailbox.put("first").await;
    disk.leave_room(Some(0));
    let taken = fill(&mailbox).await;
    assert!(taken > 20, "{taken} proposals although its segment had room");
    let status = mailbox.status().await.unwrap();
    assert!(status.disk_short && !status.health().to_string().starts_with("healthy"));
    mailbox.shutdown().await.unwrap();
    running.await.unwrap().unwrap();

    let (mailbox, running) = start(&disk);
    let refused = async {
        loop {
            match mailbox.propose("more").await {
                Err(Error::DiskFull { .. }) => return,
                Ok(_) | Err(_) => tokio::task::yield_now().await,
            }
        }
    };
    tokio::time::timeout(Duration::from_secs(60), refused).await.expect("it does not refuse");
    disk.leave_room(Some(10 << 20));
    assert!(number(&mailbox.put("last").await) > taken);
    mailbox.shutdown().await.unwrap();
    running.await.unwrap().unwrap();
}

/// Writes to a deleted file are lost when the node exits, so it must soon stop acknowledging them.
/// Unix only: not every Windows file system can delete a directory with open files.
// Not every file system of Windows can delete a directory with open files.
#[cfg(unix)]
#[tokio::test(flavor = "multi_thread")]
async fn a_node_whose_directory_was_deleted_ends_and_says_so() {
    let root = tempfile::tempdir().unwrap();
    let dir = root.path().join("data");
    let config = Config { data_dir: Some(dir.clone()), ..config() };
    let raft = Raft::new("127.0.0.1:0", Journal::default(), logger(), config).unwrap();
    let mailbox = raft.mailbox();
    let node = tokio::spawn(raft.lead(1));
    mailbox.put("kept").await;
    std::fs::remove_dir_all(&dir).unwrap();
    while mailbox.propose("lost").await.is_ok() {}
    let error = node.await.unwrap().unwrap_err().to_string();
    assert!(error.contains("was deleted while the node ran"), "{error}");
}

/// Appends twice the bytes of each command to a file on the disk of the log. A query gives the
/// number of commands.
struct Database {
    disk: FaultyVfs,
    mark: Option<Mark>,
    count: u64,
}

const DATABASE: &str = "/database/file";

fn start_database(disk: &FaultyVfs) -> (Mailbox, JoinHandle<Result<()>>) {
    disk.set_contents(Path::new(DATABASE), Vec::new());
    start_with(disk, Durable::new(Database { disk: disk.clone(), mark: None, count: 0 }).unwrap())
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

async fn says(mailbox: &Mailbox, text: &str, is_said: bool) {
    let said = mailbox.wait_for(|s| s.health.contains(text) == is_said).await;
    said.unwrap_or_else(|e| panic!("{e}: {}", mailbox.watch().borrow().health));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_that_fills_the_disk_stops_writes_and_not_the_node() {
    let disk = FaultyVfs::new();
    disk.leave_room(Some(1 << 20));
    let (mailbox, running) = start_database(&disk);
    mailbox.put("first").await;
    let mut taken = 1;
    while disk.free_space(Path::new(DIR)).unwrap() > 2 * RESERVE {
        mailbox.put(vec![7; 4000]).await;
        taken += 1;
    }
    let refused = loop {
        match mailbox.propose(vec![7; 4000]).await {
            Ok(_) => taken += 1,
            Err(error) => break error,
        }
    };
    assert!(matches!(refused, Error::DiskFull { .. }), "{refused}");
    assert_eq!(number(&mailbox.query(Vec::new()).await.unwrap()), taken);
    disk.leave_room(Some(0));
    says(&mailbox, "its disk is nearly full", true).await;
    disk.leave_room(Some(10 << 20));
    mailbox.put(vec![7; 4000]).await;
    says(&mailbox, "disk", false).await;
    mailbox.shutdown().await.unwrap();
    running.await.unwrap().unwrap();
}

/// The database has lost its unsynced commits, so the start has entries to apply.
#[tokio::test(flavor = "multi_thread")]
async fn a_database_on_a_full_disk_waits_with_committed_entries() {
    let disk = FaultyVfs::new();
    let (mailbox, running) = start_database(&disk);
    mailbox.put(vec![7; 60_000]).await;
    mailbox.shutdown().await.unwrap();
    running.await.unwrap().unwrap();

    disk.set_contents(Path::new(DATABASE), Vec::new());
    disk.leave_room(Some(0));
    let (mailbox, running) = start_database(&disk);
    says(&mailbox, "disk of the Store", true).await;
    disk.leave_room(Some(10 << 20));
    assert_eq!(number(&mailbox.query(Vec::new()).await.unwrap()), 1);
    says(&mailbox, "disk of the Store", false).await;
    mailbox.shutdown().await.unwrap();
    running.await.unwrap().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_without_file_descriptors_refuses_writes_and_recovers_by_itself() {
    let disk = FaultyVfs::new();
    let (mailbox, running) = start(&disk);
    mailbox.put("first").await;
    disk.set_out_of_files(true);
    mailbox.snapshot_now().await.unwrap_err();
    let writer = mailbox.clone();
    let needs_a_segment = tokio::spawn(async move { writer.propose(vec![7; 200_000]).await });
    says(&mailbox, "no free file descriptors", true).await;
    let refused = mailbox.propose("refused").await.unwrap_err();
    assert!(refused.is_retryable() && refused.to_string().contains("descriptors"), "{refused}");
    disk.set_out_of_files(false);
    assert_eq!(number(&needs_a_segment.await.unwrap().unwrap()), 2);
    says(&mailbox, "no free file descriptors", false).await;
    assert_eq!(number(&mailbox.put("last").await), 3);
    mailbox.snapshot_now().await.unwrap();
    mailbox.shutdown().await.unwrap();
    running.await.unwrap().unwrap();
}
