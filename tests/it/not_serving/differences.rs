//! The states of a replica that differs from the quorum, and keeps serving.

use std::path::Path;

use raftline::Checks;

use super::sorts::{Launch, Node};
use super::table::{DIFFERS, OPPOSED, assert_serves, assert_state};
use super::{
    addresses, follow, for_each_database, for_each_sort, launch, stop_before_replay, trio,
};
use crate::raftctl::raftctl;
use crate::raftctl::replicas::printed;
use crate::soundness::until_outvoted;
use crate::support::{Calls as _, until};

pub(super) fn unisolated(launch: Launch) -> Launch {
    Launch { checks: Checks::default().isolate_minority(false), ..launch }
}

/// Repairs the third node. The refusal of a backup has no command, so it is that of the status.
async fn resync(sort: &str, root: &Path, nodes: [&Node; 3]) {
    let all = nodes.map(|node| &node.running);
    let status = printed(&addresses(&all), "status", 3).await;
    follow(root, &status, "resync", &all).await;

    let third = nodes[2];
    until(|| third.running.difference().is_none()).await;
    assert_serves(sort, &third.handles).await;
    assert_eq!(third.add(0).await, 5, "{sort}");
}

#[real(processes, multi_thread)]
async fn r92_a_replica_that_differs_follows_its_row_until_its_resync() {
    for_each_sort(async |sort, start, root| {
        let first = start(launch(root, 1, &[]));
        first.add(0).await;
        let second = start(launch(root, 2, &[&first]));
        let third = start(unisolated(launch(root, 3, &[&first])));
        third.running.voters(3).await;

        third.add(0).await;
        third.running.read_index().await.unwrap();
        (third.spoil)();
        first.add(5).await;
        until_outvoted(&third.running).await;
        assert_state(sort, &[DIFFERS], &third.handles).await;
        assert_serves(sort, &second.handles).await;

        resync(sort, root, [&first, &second, &third]).await;
    })
    .await;
}

/// The version of the program stays, because a changed replay of another one would hold the node.
/// A state in memory that doubles has another type, and so counts as another program.
#[real(processes, multi_thread)]
async fn r92_a_node_with_an_opposed_replay_follows_its_rows_until_that_is_accepted() {
    for_each_database(async |sort, start, root| {
        let [first, second, third] = trio(root, start).await;
        let next = stop_before_replay(root, start, third, &[&first]).await;
        let third = start(Launch { doubles: true, ..unisolated(next) });
        third.running.reports("[replay-differs 3]").await;
        third.running.read_index().await.unwrap();
        until_outvoted(&third.running).await;
        assert_state(sort, &[OPPOSED, DIFFERS], &third.handles).await;
        assert_serves(sort, &second.handles).await;

        let all = [&first.running, &second.running, &third.running];
        third.running.reports("run raftctl accept-replay").await;
        raftctl(root, &addresses(&all), "accept-replay --yes", 0).await;
        until(|| third.running.ready().is_ok()).await;

        // The accepted state still differs.
        for node in all {
            until(|| node.difference().is_some_and(|difference| !difference.in_replay)).await;
        }
        resync(sort, root, [&first, &second, &third]).await;
    })
    .await;
}
