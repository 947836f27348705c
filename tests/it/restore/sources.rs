//! Backups that come from a reader, and backups that a Store cannot read.

use std::fs;
use std::io::{self, Cursor, Read};
use std::sync::mpsc;

use raftline::{Error, Raft, Result, Snapshot, Store, async_trait};

use super::{back_up, running};
use crate::support::{ANY_PORT, Calls, Journal, Spawn, assert_contains, logger};

/// A reader that signals its first read, and then blocks until the test drops the sender.
struct Stall(tokio::sync::mpsc::Sender<()>, mpsc::Receiver<()>);

impl Read for Stall {
    fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
        self.0.blocking_send(()).map_err(io::Error::other)?;
        self.1.recv().map(|()| 0).map_err(io::Error::other)
    }
}

#[real(threads, multi_thread)]
async fn a_silent_sender_does_not_block_the_next_restore() {
    let (cluster, mailbox) = running(3, |_| Journal::default()).await;
    for _ in 0..4 {
        mailbox.put(vec![7; 600_000]).await;
    }
    let bytes = fs::read(back_up(&mailbox).await).unwrap();
    mailbox.put("undone").await;
    // This exceeds the read-ahead, so the members already hold some data when the reader stalls.
    let ((reached, mut stalled), (release, released)) =
        (tokio::sync::mpsc::channel(1), mpsc::channel());
    let part = Cursor::new(bytes[..2_200_000].to_vec()).chain(Stall(reached, released));
    let sender = cluster.mailbox(1).unwrap();
    let silent = tokio::spawn(async move { sender.restore_from(part).await });
    stalled.recv().await.unwrap();
    mailbox.restore_from(Cursor::new(bytes)).await.unwrap();
    assert_eq!(mailbox.count().await, 4);
    drop(release);
    assert!(!silent.await.unwrap().unwrap_err().outcome_unknown());
}

#[simulated(multi_thread)]
async fn a_stream_that_is_not_one_whole_backup_changes_nothing() {
    let (_cluster, mailbox) = running(3, |_| Journal::default()).await;
    mailbox.put(vec![7; 600_000]).await;
    let whole = fs::read(back_up(&mailbox).await).unwrap();
    mailbox.put("stays").await;
    let (last, head) = whole.split_last().unwrap();
    let tar = [&[0; 257][..], b"ustar", &whole].concat();
    for (bytes, why) in [
        (head.to_vec(), "incomplete"),
        (whole[..30].to_vec(), "incomplete"),
        ([head, &[last ^ 1]].concat(), "checksum"),
        ([&whole[..], &whole].concat(), "more found"),
        (Vec::new(), "empty"),
        (b"\x1f\x8b\x08".to_vec(), "gzip"),
        (tar, "tar archive"),
    ] {
        let error = mailbox.restore_from(Cursor::new(bytes)).await.unwrap_err();
        assert!(matches!(&error, Error::Invalid(reason) if reason.contains(why)), "{why}: {error}");
        assert_eq!(mailbox.count().await, 2);
    }
}

/// Another version of [`Journal`], which cannot read a state with the command `refuse` or `panic`.
#[derive(Default)]
struct Picky(Journal);

#[async_trait]
impl Store for Picky {
    async fn apply(&mut self, message: &[u8]) -> Result<Vec<u8>> {
        self.0.apply(message).await
    }

    async fn query(&self, query: &[u8]) -> Result<Vec<u8>> {
        self.0.query(query).await
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        self.0.snapshot().await
    }

    async fn restore(&mut self, snapshot: &[u8]) -> Result<()> {
        Self::check_snapshot(&mut Snapshot::new(0, 0, Cursor::new(snapshot.to_vec())))?;
        self.0.restore(snapshot).await
    }

    fn check_snapshot(snapshot: &mut Snapshot) -> Result<()> {
        let commands: Vec<String> = bincode::deserialize_from(snapshot)?;
        match commands.first().map(String::as_str) {
            Some("refuse") => Err("an unknown format".into()),
            Some("panic") => panic!("an unknown format"),
            _ => Ok(()),
        }
    }
}

#[simulated(multi_thread)]
async fn a_backup_that_one_member_cannot_read_stops_no_node() {
    let root = tempfile::tempdir().unwrap();
    let first = crate::raftctl::start(1, root.path(), false, None);
    let config = crate::raftctl::config_of(2, root.path(), false);
    let raft = Raft::new(ANY_PORT, Picky::default(), logger(), config).unwrap();
    let second = raft.spawn_join(2, &first.addr);
    second.voters(2).await;
    first.put("stays").await;
    for (command, sender) in [("refuse", &first), ("panic", &second)] {
        let (_other, stranger) = running(1, |_| Journal::default()).await;
        stranger.put(command).await;
        stranger.put("more").await;
        let error = sender.restore_foreign(back_up(&stranger).await).await.unwrap_err();
        let Error::Invalid(reason) = &error else { panic!("{error}") };
        assert_contains(reason, &["node 2", "an unknown format"]);
        assert_eq!((first.count().await, second.count().await), (1, 1));
    }
    first.crash().await;
    second.crash().await;
}
