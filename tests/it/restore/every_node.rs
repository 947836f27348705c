//! A backup that was restored on more than one machine.

use std::path::Path;
use std::time::Duration;

use raftline::testing::cluster::addr;
use raftline::transport::memory::MemoryNetwork;
use raftline::{Error, Level, offline};

use super::{back_up, running};
use crate::support::{Calls, Journal, Running, Spawn, addrs, in_memory, on_disk};

fn start(network: &MemoryNetwork, id: u64, dir: &Path) -> Running {
    in_memory(network, id, Journal::default(), on_disk(dir)).spawn_start(id, &addrs(3))
}

#[simulated(multi_thread)]
async fn restored_nodes_that_find_each_other_serve_nothing_until_one_is_left() {
    let root = tempfile::tempdir().unwrap();
    let dir = |name: &str| root.path().join(name);
    let (_cluster, old) = running(1, |_| Journal::default()).await;
    old.put("old").await;
    let backup = back_up(&old).await;
    offline::restore_backup(&backup, dir("1"), 1, &addr(1)).unwrap();
    offline::restore_backup(&backup, dir("2"), 2, &addr(2)).unwrap();

    let network = MemoryNetwork::new(1);
    let first = start(&network, 1, &dir("1"));
    first.put("while the others are down").await;
    let second = start(&network, 2, &dir("2"));
    let early = second.with_timeout(Duration::from_secs(1)).propose("early").await;
    assert!(matches!(early, Err(Error::NotReady { .. })), "{early:?}");
    for node in [&first, &second] {
        node.reports("restore on one node only").await;
        assert_eq!(node.status().await.unwrap().health().level, Level::Unavailable);
        assert!(matches!(node.propose("a").await, Err(Error::NotReady { .. })));
        assert!(matches!(node.query(Vec::new()).await, Err(Error::NotReady { .. })));
    }

    second.reports("does not start while another cluster").await;
    second.stop().await;
    let second = start(&network, 2, &dir("empty"));
    first.until(|s| s.members.len() == 2 && !s.health.contains("restored")).await;
    second.voters(2).await;
    assert_eq!((first.count().await, second.count().await), (2, 2));
    first.crash().await;
    second.crash().await;
}
