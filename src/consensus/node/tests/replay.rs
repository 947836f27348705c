//! What a node checks before it trusts its start or a snapshot: R31, and the sessions of R23.

use super::cluster::{Cluster, Load};
use crate::types::{NodeId, sessions};

/// Restarts a node of a cluster that has one command, with a Store that does not apply yet.
fn restarted(nodes: u64, id: NodeId) -> Cluster {
    let mut c = Cluster::new(1).led(nodes);
    c.persist(1, "old");
    c.tick_all(5);
    c.crash(id);
    c.at(id).store_held = true;
    c.start(id).expect("it starts");
    c.answers();
    c
}

#[test]
fn r31_no_command_enters_the_log_before_the_store_has_replayed_it() {
    for (nodes, id) in [(1, 1), (3, 2)] {
        let mut c = restarted(nodes, id);
        c.tick_all(25);
        let last = c.core(1).last_index();
        c.persist(id, "new");
        c.propose(id, "newer");
        c.tick_all(5);
        assert_eq!(c.core(1).last_index(), last, "through node {id} of {nodes}");
        c.at(id).store_held = false;
        c.tick_all(5);
        assert_eq!(c.at(id).store.state, ["old", "new", "newer"]);
    }
}

#[cfg(feature = "groups")]
#[test]
fn r31_among_many_groups_a_member_that_starts_replays_without_a_tick() {
    let started = |peer| crate::consensus::node::event::Event::PeerStarted { peer };
    let mut c = Cluster::new(1).bootstrap(3, false);
    (1..=3).for_each(|id| c.node(id).set_hosted(1, 0));
    c.crash(3);
    c.event(1, started(2));
    c.stabilize();
    assert!(c.node(1).is_leader() && c.node(2).has_replayed(), "a start before the election");
    c.start(3).expect("it starts");
    c.event(1, started(3));
    c.stabilize();
    assert!(c.node(3).has_replayed(), "a start after the election");

    let first = c.core(2).commit();
    c.persist(1, "a");
    c.drive(1);
    c.stabilize();
    assert_eq!([1, 2].map(|id| c.core(id).commit()), [first + 1, first], "no further broadcast");
}

#[test]
fn r23_a_snapshot_without_the_numbers_of_its_commands_is_refused() {
    let mut c = Cluster::compacting(4).led(3);
    c.persist(1, "a");
    c.tick_all(5);
    c.cut.insert((1, 3));
    for _ in 0..8 {
        c.persist(1, "b");
        c.drive(1);
        c.stabilize();
    }
    c.cut.clear();
    for _ in 0..4 {
        c.tick(1);
        while let Some(mut packet) = c.net.pop_front() {
            if let Load::Snapshot(message, _) = &mut packet.load {
                message.sessions = None;
            }
            c.transmit(packet, Cluster::deliver);
        }
    }
    assert_eq!(c.at(3).store.state, ["a"]);
    assert!(c.node(3).inbound.refused > 0);
}

#[test]
fn r23_the_sessions_of_an_earlier_entry_do_not_stand_in_for_those_where_the_log_begins() {
    let mut c = restarted(3, 2);
    let node = c.node(1);
    let members = node.core.membership.as_ref().expect("members");
    let record = sessions::record(members, [(5, &node.core.sessions.current)]);
    assert_eq!(sessions::recorded(record.clone(), 5).as_ref(), Ok(&node.core.sessions.current));
    assert!(sessions::recorded(record, 6).is_err_and(|e| e.contains("as of entry 5")));
}
