//! What a single Raft promises about failures and stops, and what it says when it is stuck (R62).

use std::path::Path;

use raftline::transport::memory::MemoryNetwork;
use raftline::{Config, Error, Level, Result, Store, async_trait};

use crate::raftctl::replicas::Counter;
use crate::soundness::until_outvoted;
use crate::support::{
    Calls, Running, Spawn, addrs, assert_contains, assert_err, crash_all, in_memory, on_disk,
    one_cluster, within_limit,
};

/// With a log that ends at the last snapshot.
fn start(root: &Path, network: &MemoryNetwork, id: u64, store: impl Store) -> Running {
    let config = on_disk(root.join(id.to_string()));
    let config = Config { snapshot_trailing_entries: 0, snapshot_trailing_bytes: 0, ..config };
    in_memory(network, id, store, config).spawn_start(id, &addrs(3))
}

async fn until_allowed(asked: &Running, id: u64) {
    let mut status = asked.watch();
    within_limit(async {
        while asked.may_stop(id).await.is_err() {
            status.changed().await.unwrap();
        }
    })
    .await;
}

#[simulated(multi_thread)]
async fn r62_a_broken_link_between_followers_or_a_stop_leaves_no_spare() {
    let root = tempfile::tempdir().unwrap();
    let network = MemoryNetwork::new(1);
    let nodes = [1, 2, 3].map(|id| start(root.path(), &network, id, Counter::default()));
    one_cluster(&nodes, 3).await;
    let [one, two, three] = nodes;
    until_allowed(&two, 1).await;
    assert_err!(one.may_stop(9).await, Error::Membership(_));

    network.cut(&addrs(3)[1], &addrs(3)[2]);
    let status = one.reports("do not reach each other").await;
    assert_eq!(status.health().spare, Some(0));
    two.until(|status| status.health().level == Level::AtRisk).await;
    assert_err!(two.may_restart(1).await, Error::NotReady { .. });
    until_allowed(&two, 3).await;

    network.heal();
    one.until(|status| status.health().level == Level::Healthy).await;
    until_allowed(&two, 1).await;
    crash_all([three]).await;
    assert_err!(one.may_stop(2).await, Error::NotReady { .. });
    crash_all([one, two]).await;
}

#[simulated(multi_thread)]
async fn r62_both_remedies_for_a_withheld_snapshot_work() {
    for comes_back in [true, false] {
        let root = tempfile::tempdir().unwrap();
        let network = MemoryNetwork::new(1);
        let fresh = |id| start(root.path(), &network, id, Counter::default());
        let store = Counter::default();
        let nodes = [start(root.path(), &network, 1, store.clone()), fresh(2), fresh(3)];
        one_cluster(&nodes, 3).await;
        let [one, two, three] = nodes;
        one.put("a").await;
        one.count().await;
        store.spoil();
        until_outvoted(&one).await;
        assert_err!(one.may_stop(1).await, Error::NotReady { .. });
        crash_all([two]).await;
        three.reports("not heard from node 2").await;
        for _ in 0..3 {
            three.put("b").await;
            let index = three.read_index().await.unwrap();
            one.until(|status| status.applied >= index).await;
            one.snapshot_now().await.unwrap();
        }
        crash_all([three]).await;

        let mut others = vec![fresh(2)];
        let health = one.reports("snapshot-withheld 2").await.health;
        assert_contains(&health, &["start a voter that agrees", "resync_from(2, 1)"]);
        assert!(
            !health.contains("offline::recover") && !health.contains("its disk and"),
            "{health}"
        );
        match comes_back {
            true => others.push(fresh(3)),
            false => drop(one.resync_from(2, 1).await.unwrap()),
        }
        // The read waits for the snapshot. A write that the snapshot includes would lose its reply.
        others[0].count().await;
        others[0].put("c").await;
        crash_all(others.into_iter().chain([one])).await;
    }
}

struct Plain;

#[async_trait]
impl Store for Plain {
    async fn apply(&mut self, _: &[u8]) -> Result<Vec<u8>> {
        Ok(Vec::new())
    }

    async fn query(&self, _: &[u8]) -> Result<Vec<u8>> {
        Ok(Vec::new())
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        Ok(Vec::new())
    }

    async fn restore(&mut self, _: &[u8]) -> Result<()> {
        Ok(())
    }
}

#[simulated(multi_thread)]
async fn a_store_that_is_never_compared_says_so_and_stays_healthy() {
    let root = tempfile::tempdir().unwrap();
    let network = MemoryNetwork::new(1);
    let nodes = [1, 2, 3].map(|id| start(root.path(), &network, id, Plain));
    one_cluster(&nodes, 3).await;
    nodes[0].reports("Store::digest").await;
    nodes[0].compare().await.unwrap();
    nodes[0].reports("the states are never compared").await;
    let status = nodes[0].until(|status| status.health().level == Level::Healthy).await;
    assert_eq!(status.health().problems, []);
    assert_eq!(status.health().to_string(), status.health);
    crash_all(nodes).await;
}
