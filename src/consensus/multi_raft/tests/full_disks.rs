//! Groups in databases, on disks that fill at about the same time.

use super::*;
use crate::consensus::node::event::{Freshness, Read};
use crate::error::Error;

const RESERVE: u64 = 8 << 20;
const AMPLE: u64 = 100 * RESERVE;
/// A follower still takes commands, and a leader does not.
const LOW: u64 = RESERVE / 4 * 3;
/// A follower drops commands.
const CRITICAL: u64 = RESERVE / 3;

impl Cluster {
    fn of_databases(config: &Config) -> Self {
        let mut cluster = Self::of_stores(config, &NODES, Some(1));
        let at_start = Some(FreeSpace { free: AMPLE, reserve: RESERVE });
        for node in cluster.nodes.values_mut() {
            node.set_volume(1, Some(StoreVolume { volume: 1, at_start }));
        }
        cluster.with_leaders()
    }

    fn set_free(&mut self, node: RaftId, free: u64) {
        self.node(node).on_free_space(FreeSpace { free, reserve: RESERVE });
    }

    fn run_timeouts(&mut self, count: usize) {
        (0..count * Config::default().election_tick).for_each(|_| self.tick());
    }

    fn log_bytes(&self, node: RaftId) -> u64 {
        self.nodes[&node].slots[&1].log_bytes
    }

    /// Node 3 drops ten commands. Returns the index of the last.
    fn leave_node_3_behind(&mut self) -> Index {
        self.set_free(3, CRITICAL);
        self.run_timeouts(1);
        let last = (0..10).map(|_| self.write(1)).max().unwrap();
        self.run_timeouts(3);
        assert!(self.seen(3, 1).applied < last);
        last
    }
}

#[test]
fn r19_the_others_keep_what_a_full_member_lacks_until_it_has_it() {
    let mut c = Cluster::of_databases(&Config::default());
    let last = c.leave_node_3_behind();
    [1, 2].into_iter().for_each(|node| c.set_free(node, LOW));
    c.run_timeouts(2);
    assert!(c.log_bytes(1) > 10_000);
    assert!(c.log_bytes(2) > 10_000, "the follower may be the next leader");
    c.set_free(3, LOW);
    c.run_timeouts(3);
    assert!(c.seen(3, 1).applied >= last);
    for node in NODES {
        assert_eq!(c.seen(node, 1).snapshots, 0);
        assert!(c.log_bytes(node) < 1000, "node {node} keeps {} bytes", c.log_bytes(node));
        assert!(c.is_asleep(node));
    }
}

#[test]
fn r19_a_full_member_does_not_keep_more_than_the_trailing_window() {
    let config = Config { snapshot_trailing_bytes: 5000, ..Config::default() };
    let mut c = Cluster::of_databases(&config);
    c.leave_node_3_behind();
    c.set_free(2, LOW);
    c.run_timeouts(1);
    assert!(c.log_bytes(1) < 1000);
    assert!(c.log_bytes(2) < 1000);
}

#[test]
fn r19_a_sleeping_leader_learns_that_the_logs_of_its_followers_are_short() {
    let mut c = Cluster::of_databases(&Config::default());
    c.run_timeouts(3);
    assert!(c.is_asleep(1));
    [2, 3].into_iter().for_each(|node| c.set_free(node, LOW));
    c.run_timeouts(3);
    let mut waiter = c.propose(1);
    c.settle();
    let reply = waiter.answer();
    assert!(matches!(reply, Some(Err(Error::DiskFull { node: 2, free: LOW, .. }))), "{reply:?}");
    c.set_free(2, AMPLE);
    c.run_timeouts(3);
    c.write(1);
}

#[test]
fn r19_reads_name_the_disk_that_keeps_a_new_leader_from_committing() {
    let mut c = Cluster::of_databases(&Config::default());
    c.leave_node_3_behind();
    c.kill(1);
    c.run_timeouts(5);
    assert_eq!(c.leader_on(3), 2);
    for node in [2, 3] {
        let (reply, mut waiter) = reply(None);
        let read = Read::new(None, Freshness::Linearizable, reply);
        c.seen(node, 1).inbox.requests.push(Event::Read(read));
        c.node(node).notify(1);
        c.run_timeouts(2);
        let error = waiter.answer().unwrap().unwrap_err().to_string();
        assert!(error.contains("the disk of node 3 is full"), "{error}");
    }
}

#[test]
fn r19_on_tight_disks_a_new_leader_keeps_the_log_for_a_member_that_may_be_restarting() {
    let mut c = Cluster::of_databases(&Config::default());
    NODES.into_iter().for_each(|node| c.set_free(node, 2 * RESERVE));
    c.run_timeouts(1);
    c.kill(1);
    c.run_timeouts(5);
    let leader = c.leader_on(2);
    [2, 3].into_iter().for_each(|node| c.set_free(node, LOW));
    c.run_timeouts(5);
    assert!(c.log_bytes(leader) > 0, "node 1 lacks the first entry of this leader");
}
