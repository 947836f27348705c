//! How reads of a database wait, and how they end.

use std::fmt::Debug;
use std::time::Duration;

use futures::future::join_all;
use raftline::sqlite::Sqlite;
use raftline::transport::memory::MemoryNetwork;
use raftline::{Client, Config, Error, Groups, Raft};

use super::lists::Probe;
use super::workers::{Node, Query, Worker, find};
use crate::support::{
    ANY_PORT, Calls, DEADLINE, Spawn, assert_err, assert_fails, logger, on_disk, steady, stop_all,
    within_limit,
};

/// Drops a call once its query runs, and waits for the end of that query.
async fn abandon(probe: &Probe, call: impl Future<Output: Debug>) {
    probe.reset();
    tokio::select! {
        result = call => panic!("{result:?}"),
        () = probe.until(|seen| seen.count("query") > 0) => {}
    }
    probe.until(|seen| seen.count("ended") == seen.count("query")).await;
}

#[real(sockets)]
async fn an_abandoned_read_is_interrupted_and_the_next_one_is_not() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::alone(dir.path(), 256);
    let group = node.sqlite.open("a").await.unwrap();
    for query in
        [Query::EndlessStatement, Query::EndlessCachedStatements, Query::EndlessNewStatements]
    {
        abandon(&node.probe, group.query(query)).await;
        assert_eq!(group.query(Query::Quick).await.unwrap(), 0);
    }
    node.stop().await;
}

#[real(sockets)]
async fn a_read_is_also_interrupted_through_the_router_and_a_client() {
    let (dir, network) = (tempfile::tempdir().unwrap(), MemoryNetwork::new(1));
    let mut nodes = [1, 2].map(|id: u64| {
        let config = steady(on_disk(dir.path().join(id.to_string())));
        Node::start(&network, (id, 2), Config { request_timeout: 4 * DEADLINE, ..config }, 256)
    });
    join_all(nodes.iter().map(|node| node.mailbox.voters(2))).await;
    if nodes[0].sqlite.open("a").await.unwrap().mailbox().is_err() {
        nodes.reverse();
    }
    let routed = nodes[1].sqlite.open("a").await.unwrap();
    abandon(&nodes[0].probe, routed.query(Query::EndlessStatement)).await;
    for node in &nodes {
        let client = Client::<Groups>::new([&node.for_clients], None).unwrap();
        let kind = client.with_timeout(4 * DEADLINE).kind::<Sqlite<Worker>>("sqlite");
        let group = kind.open("a").await.unwrap();
        abandon(&nodes[0].probe, group.query(Query::EndlessStatement)).await;
    }
    join_all(nodes.map(Node::stop)).await;
}

#[real(threads)]
async fn the_wait_for_a_connection_ends_with_the_timeout() {
    let (dir, probe) = (tempfile::tempdir().unwrap(), Probe::default());
    let (raft, db) =
        Raft::sqlite(ANY_PORT, Worker(probe.clone()), logger(), on_disk(&dir)).unwrap();
    let running = raft.spawn_start(1, &[]);
    probe.hold("query");
    let late = async {
        probe.until(|seen| seen.count("query") == 16).await;
        let late = within_limit(db.with_timeout(Duration::from_millis(1)).peek(|_| Ok(()))).await;
        probe.release("query");
        late
    };
    let (held, late) = tokio::join!(join_all((0..16).map(|_| db.query(Query::Held))), late);
    assert!(held.iter().all(Result::is_ok));
    assert_err!(late, Error::Timeout);
    stop_all([running]).await;
}

#[real(sockets)]
async fn a_read_that_keeps_the_wal_growing_is_interrupted() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::alone(dir.path(), 256);
    let group = node.sqlite.open("a").await.unwrap();
    let writes = async {
        node.probe.until(|seen| seen.count("query") == 1).await;
        for _ in 0..4 {
            assert_eq!(node.probe.seen().count("ended"), 0);
            group.propose(68_000_000).await.unwrap();
        }
    };
    let (read, ()) = tokio::join!(within_limit(group.query(Query::EndlessStatement)), writes);
    assert_fails(read, "WAL has grown by 256 MiB");
    assert_eq!(group.query(Query::Quick).await.unwrap(), 4);
    group.propose(0).await.unwrap();
    assert!(
        find(dir.path(), "state.db-wal").iter().all(|wal| wal.metadata().unwrap().len() < 1 << 20)
    );
    node.stop().await;
}

#[real(threads)]
async fn a_read_waits_for_the_rest_of_an_entry_that_is_being_applied() {
    let (dir, probe) = (tempfile::tempdir().unwrap(), Probe::default());
    let (raft, db) = Raft::redb(ANY_PORT, Worker(probe.clone()), logger(), on_disk(&dir)).unwrap();
    let running = raft.spawn_start(1, &[]);
    db.propose(0).await.unwrap();
    probe.hold("apply");
    let impatient = async {
        let read = db.with_timeout(Duration::from_millis(200)).peek(|_| Ok(())).await;
        probe.release("apply");
        read
    };
    let reads = async {
        probe.until(|seen| seen.count("apply") == 1).await;
        tokio::join!(db.peek(|_| Ok(())), impatient)
    };
    let (_, (patient, impatient)) = tokio::join!(db.propose_many([0, 1, 2]), reads);
    patient.unwrap();
    // The commands may have come in separate entries.
    assert!(matches!(impatient, Ok(()) | Err(Error::Timeout)), "{impatient:?}");
    stop_all([running]).await;
}

#[real(sockets)]
async fn the_query_of_a_client_outlasts_the_request_timeout_and_runs_once() {
    let (dir, request_timeout) = (tempfile::tempdir().unwrap(), Duration::from_secs(1));
    let config = Config { request_timeout, ..steady(on_disk(&dir)) };
    let node = Node::start(&MemoryNetwork::new(1), (1, 1), config, 256);
    let client = Client::<Groups>::new([&node.for_clients], None).unwrap().with_timeout(DEADLINE);
    let group = client.kind::<Sqlite<Worker>>("sqlite").open("a").await.unwrap();
    group.propose(0).await.unwrap();
    node.probe.hold("query");
    let meanwhile = async {
        node.probe.until(|seen| seen.count("query") > 0).await;
        assert_eq!(group.query(Query::Quick).await.unwrap(), 1);
        node.mailbox.with_timeout(2 * request_timeout).wait_for(|_| false).await.unwrap_err();
        node.probe.release("query");
    };
    let (answer, ()) = tokio::join!(group.query(Query::Held), meanwhile);
    assert_eq!((answer.unwrap(), node.probe.seen().count("query")), (1, 1));
    node.stop().await;
}
