//! A node that runs on an older copy of its data directory.

use super::cluster::Cluster;
use crate::types::Index;

/// Node 1 runs on a copy that ends with an entry that has since been replaced, and has heard from
/// the leader. Also returns the index of that entry.
fn on_a_copy(store_is_durable: bool) -> (Cluster, Index) {
    let mut c = Cluster::new(1).bootstrap(3, store_is_durable);
    c.elect(1);
    c.isolate(1);
    c.write(1);
    let (copy, replaced) = (c.at(1).disk.clone(), c.core(1).last_index());
    c.tick_all(60);
    c.cut.clear();
    c.tick_all(10);
    assert_eq!((c.core(1).store.emitted, c.node(1).is_leader()), (replaced, false));

    c.crash(1);
    c.at(1).disk = copy;
    c.start(1).expect("it starts");
    c.tick_all(5);
    (c, replaced)
}

/// Why node 1 has stopped after the next write.
fn end_after_a_write(mut c: Cluster) -> String {
    let leader = c.core(1).raw.raft.leader_id;
    c.propose(leader, "next");
    c.drive(leader);
    c.tick_all(5);
    c.at(1).fatal.take().expect("it stops").to_string()
}

#[test]
fn h10_a_heartbeat_commits_no_entry_that_may_have_been_replaced() {
    let (mut c, replaced) = on_a_copy(false);
    assert!(c.core(1).store.emitted < replaced);
    assert!(end_after_a_write(c).contains("its log holds other entries"));
}

#[test]
fn h10_a_copy_beside_a_newer_database_stops_when_an_append_contradicts_it() {
    let (c, _) = on_a_copy(true);
    assert!(end_after_a_write(c).contains("its log holds other entries"));
}
