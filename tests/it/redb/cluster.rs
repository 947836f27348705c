//! Nodes and their handles.

use std::sync::{Arc, Mutex, mpsc};

use futures::StreamExt;
use raftline::redb::Redb;
use raftline::testing::cluster::Cluster;
use raftline::typed::{Handle, NoReply};
use raftline::{Config, Raft};

use super::*;
use crate::support::{across_a_real_restart, config, logger, on_disk, volatile, within_limit};

#[simulated(multi_thread)]
async fn a_cluster_applies_once_wakes_and_fills_a_wiped_node() {
    let dir = tempfile::tempdir().unwrap();
    let (root, readers) = (dir.path().to_owned(), Arc::new(Mutex::new(HashMap::new())));
    let opened = readers.clone();
    let config = Config { snapshot_entries: 4, snapshot_trailing_entries: 0, ..config() };
    let mut cluster = Cluster::new(1, config, move |id| {
        let store = raftline::redb::open(root.join(id.to_string()), Bank).unwrap();
        opened.lock().unwrap().insert(id, store.reader());
        store
    });
    cluster.start(3).await.unwrap();
    let handle = |id, mailbox| readers.lock().unwrap()[&id].handle(mailbox);
    let (one, two) = [1, 2].map(|id| handle(id, cluster.mailbox(id).unwrap())).into();

    let (_, index) = one.read_indexed(balances).await.unwrap();
    let changes = one.changes(index);
    for node in [&one, &two] {
        let reply = node.propose_once("key", Command::Deposit(1, 5)).await;
        assert_eq!(reply.unwrap(), Reply::Balance(5));
    }
    assert_err!(two.propose(Command::Transfer(1, 2, 6)).await, Error::Rejected(_));
    two.propose(Command::Bonus { account: 1, after_ms: 1 }).await.unwrap();
    let changes = changes.map(|change| change.unwrap().reply).take(4).collect::<Vec<_>>();
    let [five, also, ten] = [5, 5, 10].map(|balance| Ok(Reply::Balance(balance)));
    assert_eq!(
        within_limit(changes).await,
        [five, Err(NoReply::Rejected("overdrawn".to_owned())), also, ten]
    );

    two.propose_once("report", Command::Report).await.unwrap();
    cluster.stop(3).await.unwrap();
    cluster.wipe(3).unwrap();
    std::fs::remove_dir_all(dir.path().join("3")).unwrap();
    let mailbox = cluster.restart(3).unwrap();
    let three = handle(3, mailbox);
    three.mailbox().wait_for(|s| s.members.iter().any(|m| m.id == 3 && m.voter)).await.unwrap();
    assert_fails(three.propose_once("key", Command::Raid).await, "another command");
    assert_eq!(three.propose_once("key", Command::Deposit(1, 5)).await.unwrap(), Reply::Balance(5));
    assert_eq!(three.query(()).await.unwrap(), BTreeMap::from([(1, 10)]));
    for id in 1..=3 {
        cluster.stop(id).await.unwrap();
    }
}

fn start(dir: &Path) -> Handle<Redb<Bank>> {
    let (raft, bank) = Raft::redb("127.0.0.1:0", Bank, logger(), on_disk(dir)).unwrap();
    tokio::spawn(raft.start(1, Vec::<String>::new()));
    bank
}

#[real(threads, multi_thread)]
async fn a_read_keeps_its_view_and_its_index_while_commands_are_applied() {
    let dir = tempfile::tempdir().unwrap();
    let bank = start(dir.path());
    let deposit = MessagePack::encode(&Command::Deposit(1, 1)).unwrap();
    let first = bank.mailbox().propose_indexed(deposit.clone()).await.unwrap().index;
    let ((began, has_begun), (go, wait)) = (tokio::sync::oneshot::channel(), mpsc::channel());
    let read = bank.read_indexed(move |tx| {
        began.send(()).unwrap();
        wait.recv().unwrap();
        balances(tx)
    });
    let write = async {
        has_begun.await.unwrap();
        let second = bank.mailbox().propose_indexed(deposit).await.unwrap().index;
        go.send(()).unwrap();
        second
    };
    let (read, second) = tokio::join!(read, write);
    let (seen, index) = read.unwrap();
    assert_eq!(seen[&1], 1);
    assert!((first..second).contains(&index), "{first} <= {index} < {second}");

    assert_err!(bank.read::<()>(|_| panic!("on purpose")).await, Error::Invalid(_));
    let outside = bank.clone();
    let read = std::thread::spawn(move || futures::executor::block_on(outside.read(balances)));
    assert_eq!(read.join().unwrap().unwrap()[&1], 2);
    bank.mailbox().shutdown().await.unwrap();
}

#[simulated(multi_thread)]
async fn the_database_is_private_and_closes_with_its_node() {
    let parent = tempfile::tempdir().unwrap();
    let dir = parent.path().join("data");
    let bank = start(&dir);
    bank.propose(Command::Deposit(1, 1)).await.unwrap();
    #[cfg(unix)]
    for dir in [dir.clone(), dir.join("redb")] {
        let mode = std::os::unix::fs::PermissionsExt::mode(&dir.metadata().unwrap().permissions());
        assert_eq!(mode & 0o777, 0o700);
    }
    bank.mailbox().shutdown().await.unwrap();
    assert_err!(bank.peek(balances).await, Error::ShuttingDown);
    assert_eq!(open(&dir.join("redb")).applied().map(|index| index > 0), Some(true));

    for (config, expected) in [(config(), "data_dir"), (volatile(), "durability")] {
        let refused = Raft::redb("127.0.0.1:0", Bank, logger(), config).map(drop);
        assert_err!(refused, Error::Config { field, .. } if *field == expected);
    }
}

#[real(tls, multi_thread, always)]
async fn real_nodes_keep_their_rows_across_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let node = |addr: &str, config| Raft::redb(addr, Bank, logger(), config);
    let replies = across_a_real_restart(dir.path(), node, || Command::Deposit(1, 5)).await;
    assert_eq!(replies, [5, 10].map(Reply::Balance));
}
