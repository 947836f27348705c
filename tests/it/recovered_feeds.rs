//! A consumer learns that a recovery has lost its position, whichever handle has made it (R81).

use std::sync::{Arc, Mutex};

use futures::StreamExt;
use raftline::offline::{self, RecoverOptions};
use raftline::testing::cluster::{Cluster, addr};
use raftline::transport::memory::MemoryNetwork;
use raftline::typed::Machine;
use raftline::{ChangesError, Client, Config, Consistency, Cursor, Groups, Handle, TypedHandle};

use crate::groups::identity::Stamps;
use crate::support::*;

/// More commands than a recovery loses in these tests, so that they use every lost index again.
const NEW_WRITES: usize = 12;

async fn write(handle: &impl TypedHandle<State = Stamps>, count: usize) {
    for _ in 0..count {
        handle.propose(0).await.unwrap();
    }
}

/// The cursor of a read, as a consumer stores it.
async fn stored(handle: &impl TypedHandle<State = Stamps>) -> Cursor {
    let (_, index) = handle.query_with((), Consistency::Linearizable).await.unwrap();
    handle.cursor(index).to_string().parse().unwrap()
}

/// Each of the `lost` cursors ends in `Missed`, and the consumer can then start over.
async fn assert_starts_over(handle: &impl TypedHandle<State = Stamps>, lost: &[Cursor]) {
    for cursor in lost {
        let first = handle.changes(*cursor).next().await;
        assert!(matches!(first, Some(Err(ChangesError::Missed(_)))), "{cursor}: {first:?}");
    }
    let cursor = stored(handle).await;
    let count = handle.propose(0).await.unwrap().count;
    let change = handle.changes(cursor).next().await.unwrap().unwrap();
    assert_eq!(change.reply.unwrap().count, count);
}

/// Node 3 misses three writes, and is recovered.
async fn recover_a_cluster(has_clients: bool) {
    let root = tempfile::tempdir().unwrap();
    let start = |network: &MemoryNetwork, id: u64, peers: &[String]| {
        let machine = Machine::<Stamps>::new(Stamps::default());
        let raft =
            in_memory(network, id, machine.clone(), on_disk(root.path().join(id.to_string())));
        let handle: Handle<Stamps> = machine.handle(raft.mailbox());
        handle.mailbox().keep_changes();
        let served = has_clients.then(|| handle.serve_clients(ANY_PORT, trusting()).unwrap());
        let client = served.map(|addr| Client::<Stamps>::new([addr.to_string()], None).unwrap());
        (raft.spawn_start(id, peers), handle, client)
    };

    let network = MemoryNetwork::new(1);
    let [one, two, three] = [1, 2, 3].map(|id| start(&network, id, &addrs(3)));
    write(&three.1, 1).await;
    stored(&three.1).await;
    three.0.stop().await;
    write(&one.1, 3).await;
    let mut lost = vec![stored(&one.1).await];
    lost.push(one.1.changes(0).skip(3).next().await.unwrap().unwrap().position);
    if let Some(client) = &one.2 {
        lost.push(stored(client).await);
    }
    crash_all([one.0, two.0]).await;

    offline::recover(root.path().join("3"), &RecoverOptions::default()).unwrap();
    let network = MemoryNetwork::new(2);
    let survivor = start(&network, 3, &[addr(3)]);
    write(&survivor.1, NEW_WRITES).await;
    assert_starts_over(&survivor.1, &lost).await;
    assert!(survivor.0.changes(lost[0]).next().await.unwrap().is_err());
    if let Some(client) = &survivor.2 {
        assert_starts_over(client, &lost).await;
    }

    // A new member learns of the recovery from its snapshot. The old cursor is moved to an index
    // that this member has changes after, so that only its age can make it fail.
    let joiner = start(&network, 4, &[addr(3)]);
    let (new, old) = (stored(&joiner.1).await.to_string(), lost[0].to_string());
    let aged: Cursor = format!("{}{}", &new[..34], &old[34..]).parse().unwrap();
    write(&joiner.1, 1).await;
    assert_starts_over(&joiner.1, &[aged]).await;
    stop_all([joiner.0, survivor.0]).await;
}

#[simulated(multi_thread)]
async fn r81_a_handle_misses_changes_after_a_recovery() {
    recover_a_cluster(false).await;
}

#[real(sockets, multi_thread)]
async fn r81_a_client_misses_changes_after_a_recovery() {
    recover_a_cluster(true).await;
}

/// One of three replicas on five nodes misses three writes, and the two others are lost.
async fn recover_a_group(has_clients: bool) {
    let served = Arc::new(Mutex::new(std::collections::BTreeMap::new()));
    let addrs = served.clone();
    let mut nodes = Cluster::groups(
        1,
        Config { request_timeout: DEADLINE, ..config() },
        move |id, mut node: Groups| {
            node.mailbox().keep_changes();
            let handles = (node.typed("k", |_| Stamps::default()), node.cluster());
            if has_clients {
                let addr = node.serve_clients(ANY_PORT, ["k"], trusting()).unwrap();
                addrs.lock().unwrap().insert(id, addr.to_string());
            }
            (node.replicas(3), handles)
        },
    );
    nodes.start(5).await.unwrap();
    nodes.handle(1).unwrap().0.open("a").await.unwrap();
    let (holders, outside) = crate::groups::identity::placement(&nodes, "k/a").await;
    let (kind, cluster) = nodes.handle(outside).unwrap();
    let routed = kind.open("a").await.unwrap();
    let mut client = None;
    if has_clients {
        let addr = served.lock().unwrap()[&outside].clone();
        let kind = Client::<Groups>::new([addr], None).unwrap().kind::<Stamps>("k");
        client = Some(kind.open("a").await.unwrap());
    }

    let survivor = holders[2];
    let local = nodes.handle(survivor).unwrap().0.open("a").await.unwrap();
    write(&local, 1).await;
    stored(&local).await;
    nodes.stop(survivor).await.unwrap();
    write(&routed, 3).await;
    let doomed = nodes.handle(holders[0]).unwrap().0.open("a").await.unwrap();
    let mut lost = vec![stored(&routed).await, stored(&doomed.local().unwrap()).await];
    if let Some(client) = &client {
        lost.push(stored(client).await);
    }

    for id in &holders[..2] {
        nodes.crash(*id).await.unwrap();
    }
    nodes.restart(survivor).unwrap();
    for id in &holders[..2] {
        while cluster.force_remove(*id).await.is_err() {
            pause().await;
        }
    }
    // It is refused until this node has applied the removals, and the survivor has started.
    while cluster.recover("k/a").await.is_err() {
        pause().await;
    }

    write(&routed, NEW_WRITES).await;
    assert_eq!(routed.query(()).await.unwrap(), 1 + NEW_WRITES as u64, "three writes are lost");
    // New cursors get their date from the catalogue, so this node must have applied the recovery.
    nodes.mailbox(outside).unwrap().read_index().await.unwrap();
    assert_starts_over(&routed, &lost).await;
    if let Some(client) = &client {
        assert_starts_over(client, &lost).await;
    }
}

#[simulated(multi_thread)]
async fn r81_a_group_misses_changes_after_its_recovery() {
    recover_a_group(false).await;
}

#[real(sockets, multi_thread)]
async fn r81_the_client_of_a_group_misses_changes_after_its_recovery() {
    recover_a_group(true).await;
}

#[real(sockets, multi_thread)]
async fn r81_a_group_misses_the_cursor_of_its_namesake_in_a_lost_cluster() {
    let root = tempfile::tempdir().unwrap();
    let host = |disk: &str| {
        let mut node = Groups::new(ANY_PORT, logger(), on_disk(root.path().join(disk))).unwrap();
        node.mailbox().keep_changes();
        let kind = node.typed("k", |_| Stamps::default());
        (node, kind)
    };
    let backup = root.path().join("backup");
    let (node, kind) = host("lost");
    let program = async {
        let group = kind.open("a").await?;
        write(&group, 1).await;
        group.mailbox()?.backup(std::fs::File::create(&backup).unwrap()).await?;
        write(&group, NEW_WRITES).await;
        raftline::Result::Ok(stored(&group).await)
    };
    let lost = node.start_with(1, [""; 0], program).await.unwrap();

    let (node, kind) = host("new");
    let program = async {
        kind.open("a").await?.propose(0).await?;
        let group = kind.restore_foreign("a", &backup).await?;
        write(&group, 2 * NEW_WRITES).await;
        assert_starts_over(&group, &[lost]).await;
        raftline::Result::Ok(())
    };
    node.start_with(1, [""; 0], program).await.unwrap();
}

#[simulated(multi_thread)]
async fn r81_a_cursor_of_a_lost_cluster_is_missed_after_a_foreign_restore() {
    let root = tempfile::tempdir().unwrap();
    let start = |disk: &str| {
        let machine = Machine::<Stamps>::new(Stamps::default());
        let raft = isolated(machine.clone(), on_disk(root.path().join(disk)));
        let handle: Handle<Stamps> = machine.handle(raft.mailbox());
        handle.mailbox().keep_changes();
        (raft.spawn_lead(1), handle)
    };
    let backup = root.path().join("backup");
    let (node, handle) = start("lost");
    write(&handle, 1).await;
    node.backup(std::fs::File::create(&backup).unwrap()).await.unwrap();
    write(&handle, NEW_WRITES).await;
    let lost = stored(&handle).await;
    node.stop().await;

    let (node, handle) = start("new");
    node.until(|status| status.is_leader()).await;
    node.restore_foreign(&backup).await.unwrap();
    write(&handle, 2 * NEW_WRITES).await;
    assert_starts_over(&handle, &[lost]).await;
    node.stop().await;

    let (node, handle) = start("new");
    stored(&handle).await;
    assert_starts_over(&handle, &[lost]).await;
    node.stop().await;
}
