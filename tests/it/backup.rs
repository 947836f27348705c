//! Backups of a running cluster, and new clusters from them.

mod http;

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

use raftline::Error;
use raftline::engine::Identity;
use raftline::log::LogStorage;
use raftline::log::wal::{Wal, WalOptions};
use raftline::offline;
use raftline::vfs::RealVfs;

use crate::support::{
    Calls, Running, Spawn, assert_contains, assert_err, assert_fails, listen, listen_at, number,
    on_disk,
};

fn start(dir: &Path) -> Running {
    listen(on_disk(dir)).spawn_lead(1)
}

/// Writes a backup of a cluster with this one command into `root`, and returns its path.
async fn backup_of(root: &Path, command: impl Into<Vec<u8>>) -> PathBuf {
    let (node, file) = (start(&root.join("1")), root.join("backup"));
    node.put(command).await;
    node.backup(fs::File::create(&file).unwrap()).await.unwrap();
    node.stop().await;
    file
}

/// A follower writes the backup while the leader keeps running. The new cluster has the state of
/// the backup, without later writes.
#[simulated(multi_thread)]
async fn a_new_cluster_has_what_the_backup_has() {
    let root = tempfile::tempdir().unwrap();
    let path = |name: &str| root.path().join(name);
    let first = start(&path("1"));
    let second = listen(on_disk(path("2"))).spawn_join(2, &first.addr);
    second.voters(2).await;
    for i in 0..20 {
        first.put(i.to_string()).await;
    }
    let file = path("backup");
    let backup = second.backup(fs::File::create(&file).unwrap()).await.unwrap();
    first.put("later").await;
    assert_eq!(offline::inspect_backup(&file).unwrap(), backup);
    let old = first.voters(2).await.cluster_id;
    assert_eq!((backup.cluster.to_string(), backup.members.len()), (old.clone(), 2));
    let addr = first.stop().await;
    second.crash().await;

    let restored = offline::restore_backup(&file, path("new"), 1, &addr).unwrap();
    assert_eq!(restored.backup, backup);
    assert_ne!(restored.cluster.to_string(), old);
    let again = offline::restore_backup(&file, path("new"), 1, &addr).unwrap_err().to_string();
    assert_contains(&again, &["choose an empty directory"]);
    let first = listen_at(&addr, on_disk(path("new"))).spawn_lead(1);
    assert_eq!(first.count().await, 20);
    assert_eq!(number(&first.put("on").await), 21);
    let second = listen(on_disk(path("new2"))).spawn_join(2, &addr);
    assert_eq!(second.voters(2).await.cluster_id, restored.cluster.to_string());
    assert_eq!(second.count().await, 21);
    second.crash().await;
    first.crash().await;
}

#[simulated(multi_thread)]
async fn a_snapshot_is_taken_when_it_is_asked_for() {
    let root = tempfile::tempdir().unwrap();
    let node = start(root.path());
    let written = node.propose_indexed("a").await.unwrap().index;
    let index = node.snapshot_now().await.unwrap();
    assert!(index >= written, "{index} lacks {written}");
    assert_eq!(node.snapshot_now().await.unwrap(), index, "nothing was written since");
    assert_eq!(node.status().await.unwrap().snapshot, index);
    node.put("b").await;
    assert!(node.snapshot_now().await.unwrap() > index);
    node.stop().await;
}

/// A writer that fails after this many writes, and panics on flush.
struct Broken(usize);

impl Write for Broken {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self.0.checked_sub(1) {
            Some(left) => self.0 = left,
            None => return Err(io::Error::other("no space for the backup")),
        }
        Ok(bytes.len().min(10))
    }

    fn flush(&mut self) -> io::Result<()> {
        panic!("as asked")
    }
}

#[simulated(multi_thread)]
async fn a_writer_that_fails_costs_the_backup_alone() {
    let root = tempfile::tempdir().unwrap();
    let node = start(root.path());
    node.put("a").await;
    for (calls, reason) in [(3, "no space for the backup"), (usize::MAX, "as asked")] {
        let error = assert_err!(node.backup(Broken(calls)).await, Error::Storage(_));
        assert!(error.to_string().contains(reason), "{error}");
    }
    assert_eq!(number(&node.put("b").await), 2);
    node.stop().await;
}

#[simulated(multi_thread)]
async fn a_backup_that_is_damaged_restores_nothing() {
    let root = tempfile::tempdir().unwrap();
    let file = backup_of(root.path(), "a command of some length").await;
    let whole = fs::read(&file).unwrap();
    let dir = root.path().join("new");
    let refuse = |bytes: &[u8]| {
        fs::write(&file, bytes).unwrap();
        offline::inspect_backup(&file).unwrap_err();
        let error = offline::restore_backup(&file, &dir, 1, "a:1").unwrap_err().to_string();
        assert!(!dir.exists(), "{error}");
    };
    for at in [0, 9, 30, whole.len() / 2, whole.len() - 1] {
        let mut changed = whole.clone();
        changed[at] ^= 1;
        refuse(&changed);
        refuse(&whole[..at]);
    }
    refuse(&[&whole[..], b"more"].concat());
    fs::write(&file, &whole).unwrap();
    assert_fails(offline::restore_backup(&file, &dir, 1, "no port"), "no port");
    offline::restore_backup(&file, &dir, 1, "a:1").unwrap();
}

/// No later write triggers a snapshot, so the backup itself must replace the damaged one.
#[simulated(multi_thread)]
async fn a_damaged_snapshot_is_replaced_before_anything_is_written() {
    let root = tempfile::tempdir().unwrap();
    let node = start(root.path());
    node.put("a command").await;
    node.snapshot_now().await.unwrap();
    for entry in fs::read_dir(root.path().join("snapshots")).unwrap() {
        let path = entry.unwrap().path();
        let mut bytes = fs::read(&path).unwrap();
        *bytes.last_mut().unwrap() ^= 1;
        fs::write(path, bytes).unwrap();
    }
    let file = root.path().join("backup");
    let backup = node.backup(fs::File::create(&file).unwrap()).await.unwrap();
    assert_eq!(offline::inspect_backup(&file).unwrap(), backup);
    node.stop().await;
}

/// A writer that signals the start of each write, and then blocks until the test releases it.
struct Held {
    begun: SyncSender<()>,
    go_on: Receiver<()>,
}

impl Write for Held {
    fn write(&mut self, _bytes: &[u8]) -> io::Result<usize> {
        self.begun.send(()).map_err(io::Error::other)?;
        self.go_on.recv().map_err(io::Error::other)?;
        Ok(1)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// A cancelled backup must stop writing, because its caller may reuse the file for another one.
#[real(threads, multi_thread)]
async fn a_backup_that_is_given_up_writes_nothing_more() {
    let root = tempfile::tempdir().unwrap();
    let node = start(root.path());
    node.put("a").await;
    let ((begun, begins), (order, go_on)) = (sync_channel(0), sync_channel(1));
    let mailbox = node.mailbox.clone();
    let backup = tokio::spawn(async move { mailbox.backup(Held { begun, go_on }).await });
    let begins = tokio::task::spawn_blocking(move || begins.recv().map(|()| begins));
    let begins = begins.await.unwrap().unwrap();
    backup.abort();
    assert!(backup.await.unwrap_err().is_cancelled());
    order.send(()).unwrap();
    let next = tokio::task::spawn_blocking(move || begins.recv());
    assert!(next.await.unwrap().is_err(), "it wrote again");
    node.stop().await;
}

#[simulated(multi_thread)]
async fn an_interrupted_restore_is_completed_by_the_next_one() {
    let root = tempfile::tempdir().unwrap();
    let file = backup_of(root.path(), "a").await;
    let dir = root.path().join("new");
    let first = offline::restore_backup(&file, &dir, 1, "a:1").unwrap();
    let mut wal = Wal::open(Arc::new(RealVfs), &dir, WalOptions::default()).unwrap();
    let identity = wal.load().unwrap().identity.unwrap();
    wal.identify(&Identity { cluster: None, ..identity }).unwrap();
    wal.close().unwrap();
    drop(wal);
    let second = offline::restore_backup(&file, &dir, 1, "a:1").unwrap();
    assert_eq!(second, first);
    offline::restore_backup(&file, &dir, 1, "a:1").unwrap_err();
}

#[simulated(multi_thread)]
async fn a_restore_that_breaks_off_does_not_leave_an_empty_cluster() {
    let root = tempfile::tempdir().unwrap();
    let file = backup_of(root.path(), vec![7; 5000]).await;
    let (dir, bytes) = (root.path().join("new"), fs::read(&file).unwrap());
    offline::restore_backup_from(&bytes[..bytes.len() - 2000], &dir, 1, "a:1").unwrap_err();
    let refused = start(&dir);
    assert!(refused.query(Vec::new()).await.is_err(), "it serves an empty state");
    refused.error().await;
    offline::restore_backup_from(&bytes[..], &dir, 1, "a:1").unwrap();
    let node = start(&dir);
    assert_eq!(node.count().await, 1);
    node.stop().await;
}
