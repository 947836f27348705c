//! Groups in databases that are created from backups, and called by a client.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use raftline::groups::{Kind, Raw};
use raftline::redb::Redb;
use raftline::sqlite::Sqlite;
use raftline::testing::cluster::addr;
use raftline::transport::memory::MemoryNetwork;
use raftline::{Client, Groups};

use super::counters::Counter;
use super::{length, put, stored};
use crate::support::{
    ANY_PORT, Running, addrs, assert_fails, logger, on_disk, one_cluster, trusting,
};

struct Node {
    running: Running,
    in_sqlite: Kind<Sqlite<Counter>>,
    in_redb: Kind<Redb<Counter>>,
    lists: Kind<Raw>,
    client: Client<Groups>,
}

fn start(network: &MemoryNetwork, id: u64, root: &Path) -> Node {
    let (dir, transport) = (root.join(id.to_string()), Arc::new(network.endpoint(addr(id))));
    fs::create_dir_all(&dir).unwrap();
    let config = on_disk(dir.join("raft"));
    let mut node = Groups::with_transport(transport, addr(id), logger(), config).unwrap();
    let in_sqlite = node.sqlite("sqlite", |_| Counter::default());
    let in_redb = node.redb("redb", |_| Counter::default());
    let lists = node.database("list", stored(&dir));
    let served = node.serve_clients(ANY_PORT, ["sqlite", "redb"], trusting());
    let client = Client::new([served.unwrap().to_string()], None).unwrap();
    let (mailbox, task) = (node.mailbox(), tokio::spawn(node.start(id, addrs(3))));
    let running = Running { id, addr: addr(id), mailbox, task };
    Node { running, in_sqlite, in_redb, lists, client }
}

/// Creates the group "copy" from a backup of the group "source".
async fn copy<T>(kind: &Kind<T>, file: PathBuf) -> PathBuf {
    let source = kind.open("source").await.unwrap().mailbox().unwrap();
    source.backup(File::create(&file).unwrap()).await.unwrap();
    kind.create_from("copy", &file).await.unwrap();
    file
}

#[real(sockets)]
async fn a_backup_of_each_sort_of_database_becomes_a_group() {
    let (network, dir) = (MemoryNetwork::new(1), tempfile::tempdir().unwrap());
    let nodes = [1, 2, 3].map(|id| start(&network, id, dir.path()));
    one_cluster(nodes.iter().map(|node| &node.running), 3).await;
    let first = &nodes[0];
    let in_sqlite = first.client.kind::<Sqlite<Counter>>("sqlite");
    let in_redb = first.client.kind::<Redb<Counter>>("redb");
    let add = async |name| {
        let of_sqlite = in_sqlite.open(name).await.unwrap().propose("add".to_owned()).await;
        let of_redb = in_redb.open(name).await.unwrap().propose("add".to_owned()).await;
        [of_sqlite.unwrap(), of_redb.unwrap()]
    };
    assert_eq!(add("source").await, [1, 1]);
    put(&first.lists.open("source").await.unwrap(), "first").await;

    let of_sqlite = copy(&first.in_sqlite, dir.path().join("sqlite")).await;
    copy(&first.in_redb, dir.path().join("redb")).await;
    copy(&first.lists, dir.path().join("list")).await;
    assert_fails(first.in_redb.create_from("other", of_sqlite).await, "cannot restore the state");
    assert_eq!(add("copy").await, [2, 2]);

    for node in nodes {
        node.running.stop().await;
    }
    for node in &[1, 2, 3].map(|id| start(&network, id, dir.path())) {
        assert_eq!(node.in_sqlite.open("copy").await.unwrap().query(()).await.unwrap(), 2);
        assert_eq!(node.in_redb.open("copy").await.unwrap().query(()).await.unwrap(), 2);
        assert_eq!(length(&node.lists.open("copy").await.unwrap()).await, 1);
    }
}
