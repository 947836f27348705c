//! A node that runs on an older copy of its data directory.

use super::cluster::Cluster;

#[test]
fn h10_a_heartbeat_commits_no_entry_that_may_have_been_replaced() {
    let mut c = Cluster::new(1);
    c.found(3, false);
    let _ = c.node(1).raw.campaign();
    c.drive(1);
    c.stabilize();
    c.cut.extend([(1, 2), (2, 1), (1, 3), (3, 1)]);
    c.propose(1, "replaced");
    c.drive(1);
    c.stabilize();
    let (copy, replaced) = (c.at(1).disk.clone(), c.node(1).last_index());
    c.tick_all(60);
    c.cut.clear();
    c.tick_all(10);
    assert_eq!((c.node(1).emitted, c.node(1).is_leader()), (replaced, false));

    c.crash(1);
    c.at(1).disk = copy;
    c.start(1).expect("it starts");
    c.tick_all(5);
    assert_ne!(c.node(1).raw.raft.leader_id, 0, "it has heard a heartbeat");
    assert!(c.node(1).emitted < replaced);

    let leader = c.node(1).raw.raft.leader_id;
    c.propose(leader, "next");
    c.drive(leader);
    c.tick_all(5);
    assert!(c.at(1).node.is_none(), "it stops");
}
