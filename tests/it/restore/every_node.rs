//! A backup that was restored on more than one machine.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use raftline::transport::memory::MemoryNetwork;
use raftline::{Config, Error, Level, Raft, offline};

use super::{back_up, running};
use crate::support::{Journal, Put, Running, config, logger};

const ADDRS: [&str; 3] = ["n1:1", "n2:1", "n3:1"];

fn start(network: &MemoryNetwork, id: usize, dir: &Path) -> Running {
    let config = Config { data_dir: Some(dir.to_owned()), ..config() };
    let addr = ADDRS[id - 1];
    let transport = Arc::new(network.endpoint(addr));
    let raft = Raft::with_transport(transport, addr, Journal::default(), logger(), config).unwrap();
    Running { mailbox: raft.mailbox(), task: tokio::spawn(raft.start(id as u64, ADDRS)) }
}

#[tokio::test(flavor = "multi_thread")]
async fn restored_nodes_that_find_each_other_serve_nothing_until_one_is_left() {
    let root = tempfile::tempdir().unwrap();
    let dir = |name: &str| root.path().join(name);
    let (_cluster, old) = running(1, |_| Journal::default()).await;
    old.put("old").await;
    let backup = back_up(&old).await;
    offline::restore_backup(&backup, dir("1"), 1, ADDRS[0]).unwrap();
    offline::restore_backup(&backup, dir("2"), 2, ADDRS[1]).unwrap();

    let network = MemoryNetwork::new(1);
    let first = start(&network, 1, &dir("1"));
    first.mailbox.put("while the others are down").await;
    let second = start(&network, 2, &dir("2"));
    let early = second.mailbox.with_timeout(Duration::from_secs(1)).propose("early").await;
    assert!(matches!(early, Err(Error::NotReady { .. })), "{early:?}");
    for node in [&first, &second] {
        node.says("restore on one node only").await;
        assert_eq!(node.mailbox.status().await.unwrap().health().level, Level::Unavailable);
        assert!(matches!(node.mailbox.propose("a").await, Err(Error::NotReady { .. })));
        assert!(matches!(node.mailbox.query(Vec::new()).await, Err(Error::NotReady { .. })));
    }

    second.says("does not start while another cluster").await;
    second.stop().await;
    let second = start(&network, 2, &dir("empty"));
    first
        .mailbox
        .wait_for(|s| s.members.len() == 2 && !s.health.contains("restored"))
        .await
        .unwrap();
    second.voters(2).await;
    assert_eq!((first.count().await, second.count().await), (2, 2));
    first.crash().await;
    second.crash().await;
}
