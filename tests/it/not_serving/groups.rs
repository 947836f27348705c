//! The states of a group, and those of its node.

use std::convert::identity;
use std::path::Path;
use std::sync::Arc;

use futures::future::LocalBoxFuture;
use raftline::groups::Raw;
use raftline::{Config, Groups, Kind};
use tokio::sync::Semaphore;

use super::differences::unisolated;
use super::hosts::{Host, trio};
use super::sorts::{Handles, Launch, PATIENCE, Total, call_mailbox, cell};
use super::table::{
    DIFFERS, FORK, HELD, ISOLATED, OPPOSED, REPLAYING, UNFINISHED, assert_serves, assert_state,
    refusal,
};
use super::{addresses, follow, launch, upgraded};
use crate::archive::unfinished::Gate;
use crate::groups_client::Clones;
use crate::raftctl::replicas::printed;
use crate::raftctl::{config_of, raftctl};
use crate::soundness::until_outvoted;
use crate::support::{
    ANY_PORT, Calls as _, Faulty, Running, assert_contains, logger, pause, until, within_limit,
};

/// Changes the state of the group `a` on this node only, and waits until the replica knows that.
async fn spoil(host: &Host<1>) -> Handles {
    let group = host.totals.open("a").await.unwrap();
    group.local().unwrap().peek(Total::spoil).unwrap();
    let handles = host.handles("a").await;
    until_outvoted(&handles.replica).await;
    handles
}

#[real(processes, multi_thread)]
async fn r92_an_isolated_replica_of_a_group_follows_its_row_until_its_resync() {
    let dir = tempfile::tempdir().unwrap();
    let [first, second, third] = trio(dir.path(), &["a"], identity).await;
    first.add("a", 5).await;
    let handles = spoil(&third).await;
    let error = refusal(assert_state("group", &[ISOLATED], &handles).await, "read");
    second.assert_serves("a").await;

    follow(dir.path(), &error, "resync", &[&first.running, &second.running, &third.running]).await;
    third.assert_serves("a").await;
    assert_eq!(third.add("a", 0).await, 5);
}

#[real(processes, multi_thread)]
async fn r92_a_replica_of_a_group_that_differs_follows_its_row_until_its_resync() {
    let dir = tempfile::tempdir().unwrap();
    let [first, second, third] = trio(dir.path(), &["a"], unisolated).await;
    first.add("a", 5).await;
    let handles = spoil(&third).await;
    assert_state("group", &[DIFFERS], &handles).await;
    second.assert_serves("a").await;

    let all = [&first.running, &second.running, &third.running];
    // Only this report has a command that names the group.
    let compared = printed(&addresses(&all), "compare --group total/a", 3).await;
    follow(dir.path(), &compared, "resync", &all).await;
    until(|| handles.replica.difference().is_none()).await;
    third.assert_serves("a").await;
    assert_eq!(third.add("a", 0).await, 5);
}

/// The group `b` has only added 0, so its replay stays the same. It is in the state of its node.
#[real(processes, multi_thread)]
async fn r92_a_held_replica_of_a_group_and_its_opposed_node_follow_their_rows() {
    let dir = tempfile::tempdir().unwrap();
    let [first, second, third] = trio(dir.path(), &["a", "b"], identity).await;
    first.add("a", 5).await;
    for host in [&second, &third] {
        host.handles("a").await.replica.read_index().await.unwrap();
    }
    let listen = third.running.stop().await;
    let peers = vec![first.running.addr.clone()];
    let third = Host::<2>::start(upgraded(Launch { listen, peers, ..launch(dir.path(), 3, &[]) }));

    // The time for a comparison passes only while calls keep the group awake.
    let held = third.handles("a").await;
    let brief = held.replica.with_timeout(PATIENCE);
    let needs_operator = async {
        while !brief.read_index().await.is_err_and(|error| HELD.explains(&error)) {
            pause().await;
        }
    };
    within_limit(needs_operator).await;
    let error = refusal(assert_state("group", &[HELD], &held).await, "read");
    // The health of a node is that of its worst group.
    let other = third.handles_of_node("b").await;
    assert_state("other group", &[OPPOSED.without(&["health"])], &other).await;
    second.assert_serves("a").await;

    let all = [&first.running, &second.running, &third.running];
    follow(dir.path(), &error, "accept-replay", &all).await;
    held.replica.until(|status| !status.health.contains("[held")).await;
    third.assert_serves("b").await;
}

#[real(sockets, multi_thread)]
async fn r92_a_group_of_a_fork_follows_its_row_until_the_node_restarts_without_its_directory() {
    let dir = tempfile::tempdir().unwrap();
    let mut addrs = Vec::new();
    for host in trio(dir.path(), &["a"], identity).await {
        addrs.push(host.running.stop().await);
    }
    let again = |id: u64, disk: &str| {
        let listen = addrs[id as usize - 1].clone();
        let peers = addrs.clone();
        Host::<1>::start(Launch { listen, peers, ..launch(&dir.path().join(disk), id, &[]) })
    };

    // The third node has lost its disk, starts first, and does not wait for its peers.
    let mut hasty = launch(&dir.path().join("second disk"), 3, &[]);
    hasty.config = Config { peers: addrs.clone(), bootstrap_expect: Some(1), ..hasty.config };
    let fork = Host::<1>::start(Launch { listen: addrs[2].clone(), ..hasty });
    fork.add("a", 5).await;
    let handles = fork.handles_of_node("a").await;
    let others = [1, 2].map(|id| again(id, ""));
    let error = refusal(assert_state("group", &[FORK], &handles).await, "read");
    others[1].assert_serves("a").await;

    assert_contains(&error, &["restart this node", "move its data directory"]);
    fork.running.stop().await;
    let third = again(3, "third disk");
    assert_eq!(third.add("a", 0).await, 0);
    third.assert_serves("a").await;
}

#[real(processes, multi_thread)]
async fn r92_a_group_follows_its_row_until_an_unfinished_restore_is_abandoned() {
    let dir = tempfile::tempdir().unwrap();
    let host = Host::<1>::start(launch(dir.path(), 1, &[]));
    host.add("a", 5).await;
    host.notes.open("late").await.unwrap().propose("old").await.unwrap();
    raftctl(dir.path(), &host.running.addr, "backup all", 0).await;
    host.add("a", 1).await;
    let handles = host.handles_of_node("a").await;

    // The restore replaces the counter, and then fails to create the deleted group.
    host.notes.delete("late").await.unwrap();
    host.gate.set(Gate::Fails);
    raftctl(dir.path(), &host.running.addr, "restore all --replace --yes", 4).await;
    // A replaced state has no changes.
    let cells = assert_state("group", &[UNFINISHED.without(&["feed"])], &handles).await;

    follow(dir.path(), &refusal(cells, "read"), "--abandon", &[&host.running]).await;
    assert_serves("group", &handles).await;
    assert_eq!(host.add("a", 0).await, 5);
}

/// The check lasts only while the Store stalls in its replay, so that takes no snapshot.
#[simulated(multi_thread)]
async fn r92_a_group_follows_its_row_until_it_has_checked_its_replay() {
    fn start(
        root: &Path,
        listen: &str,
        program_version: u32,
        store: Faulty,
    ) -> (Running, Kind<Raw>) {
        let config = Config { program_version, ..config_of(1, root, false) };
        let mut node = Groups::new(listen, logger(), config).unwrap();
        let kind = node.stores("faulty", Clones(store));
        let addr = node.listen_addr().unwrap().to_owned();
        let mailbox = node.mailbox();
        mailbox.keep_changes();
        (Running { id: 1, addr, mailbox, task: tokio::spawn(node.start(1, [""; 0])) }, kind)
    }
    let dir = tempfile::tempdir().unwrap();
    let (node, kind) = start(dir.path(), ANY_PORT, 1, Faulty(Arc::new(Semaphore::new(1))));
    kind.open("a").await.unwrap().propose("hang").await.unwrap();
    let addr = node.stop().await;

    let resume = Arc::new(Semaphore::new(0));
    let (_node, kind) = start(dir.path(), &addr, 2, Faulty(resume.clone()));
    let group = kind.open("a").await.unwrap();
    until(|| group.mailbox().is_ok()).await;
    let brief = group.with_timeout(PATIENCE);
    let call_all = move || -> LocalBoxFuture<'static, _> {
        let group = brief.clone();
        Box::pin(async move {
            let replica = group.mailbox().unwrap();
            let (mut cells, write, read) =
                tokio::join!(call_mailbox(&replica), group.propose("add"), group.query("count"));
            cells.extend([cell("Group", "write", write), cell("Group", "read", read)]);
            cells
        })
    };
    let handles = Handles::new(group.mailbox().unwrap(), Box::new(call_all));
    assert_state("group", &[REPLAYING.without(&["stale", "backup"])], &handles).await;

    resume.add_permits(1);
    assert_serves("group", &handles).await;
}
