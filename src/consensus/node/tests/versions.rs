//! Which version of the program the first commands and wakes see, and how long they wait for it.

use super::calls::join;
use super::cluster::Cluster;
use crate::base::protocol::NEWEST;
use crate::consensus::node::envelope::{self, Envelope};
use crate::consensus::node::event::{Database, Event, TimeEvent};
use crate::testing::stepped::disk::incarnation;
use crate::types::{EntryKind, NodeId};

/// A new cluster whose nodes run these programs. Only a single node has a leader yet.
fn running(programs: &[u32]) -> Cluster {
    let mut c = Cluster::new(1).bootstrap(programs.len() as u64, false);
    (1..).zip(programs).for_each(|(id, program)| c.core(id).limits.program = *program);
    c
}

/// The version at each entry with commands or a wake in the log of node 1.
fn seen(c: &mut Cluster) -> Vec<u32> {
    let mut version = 0;
    let mut seen = Vec::new();
    for entry in c.at(1).disk.written.entries.iter().filter(|e| e.kind == EntryKind::Normal) {
        match envelope::read(&entry.data, NEWEST).expect("an entry decodes") {
            Envelope::Commands(commands, notes) if commands.is_empty() => version = notes.program,
            Envelope::Commands(..) | Envelope::Wake(_) => seen.push(version),
            _ => {}
        }
    }
    seen
}

/// Proposes a command. Returns its version, and for how many ticks it has waited.
fn write(c: &mut Cluster, id: NodeId) -> (u32, u64) {
    let before = seen(c).len();
    c.persist(id, "a");
    c.drive(id);
    c.stabilize();
    for ticks in 0..100 {
        if let Some(version) = seen(c).get(before) {
            return (*version, ticks);
        }
        c.tick_all(1);
    }
    panic!("the command is never appended");
}

#[test]
fn r22_the_first_command_sees_the_lowest_version_after_one_heartbeat() {
    assert_eq!(write(&mut running(&[2]), 1), (2, 0));
    for (programs, first) in
        [([2, 2, 2], (2, 2)), ([2, 1, 2], (1, 2)), ([2, 0, 2], (0, 2)), ([0, 2, 2], (0, 0))]
    {
        let mut c = running(&programs);
        c.elect(1);
        assert_eq!(write(&mut c, 1), first, "{programs:?}");
    }
}

#[test]
fn r22_a_silent_member_delays_only_the_first_command_by_an_election_timeout() {
    let mut c = running(&[2, 2, 2]);
    c.crash(3);
    c.elect(1);
    assert_eq!(write(&mut c, 1), (2, 10));
    c.transfer(1, Some(2), "transfer");
    while c.leader() != Some(2) {
        c.tick_all(1);
    }
    assert_eq!(write(&mut c, 2), (2, 0));
}

#[test]
fn r22_a_new_cluster_takes_the_lowest_version_of_the_members_that_answer() {
    for (programs, first) in [([3, 2, 1], 2), ([2, 3, 3], 2), ([2, 0, 2], 0)] {
        let mut c = running(&programs);
        c.crash(3);
        c.elect(1);
        assert_eq!(write(&mut c, 1).0, first, "{programs:?}");
    }
}

#[test]
fn r22_a_silent_member_holds_the_version_once_there_is_one_or_a_command() {
    for (old, has_command) in [(0, true), (1, false)] {
        let mut c = running(&[old; 3]);
        c.elect(1);
        c.tick_all(4);
        if has_command {
            write(&mut c, 1);
        }
        c.crash(3);
        (1..=2).for_each(|id| c.core(id).limits.program = 2);
        c.tick_all(60);
        assert_eq!(write(&mut c, 1).0, old);
    }
}

#[test]
fn r22_the_first_command_does_not_shut_out_a_node_that_has_asked_to_join() {
    for program in [1, 2] {
        let mut c = running(&[2]);
        c.change(1, join(2, true), "join");
        c.append("a");
        c.config.program_version = program;
        c.add(2, 2, incarnation(2, 0), false);
        c.tick_all(8);
        assert_eq!(seen(&mut c), [program]);
    }
}

#[test]
fn r22_the_first_wake_waits_like_a_command() {
    let mut c = running(&[2, 2, 2]);
    c.elect(1);
    // The Stores of this harness cannot apply a wake.
    (1..=3).for_each(|id| c.at(id).store_held = true);
    c.event(1, Event::Time(TimeEvent::Deadline(Some(0))));
    c.tick_all(4);
    assert_eq!(seen(&mut c).first(), Some(&2));
}

#[test]
fn the_command_after_the_first_migration_waits_until_the_leader_has_run_that() {
    let schema = |schema, pending| Event::Database(Database { sqlite: 0, schema, pending });
    let mut c = running(&[2]);
    c.event(1, schema(1, Some(2)));
    c.at(1).store_held = true;
    c.append("migration");
    c.append("a");
    c.event(1, schema(2, None));
    assert_eq!(seen(&mut c), [1, 2]);
}

#[cfg(feature = "groups")]
#[test]
fn r51_a_group_takes_the_agreed_version_without_a_tick_and_with_a_member_down() {
    let mut c = running(&[3, 3, 3]);
    (1..=3).for_each(|id| c.node(id).set_hosted(1, 0));
    c.crash(3);
    c.elect(1);
    for agreed in 0..=3 {
        c.node(1).set_agreed_program(agreed);
        assert_eq!(write(&mut c, 1), (agreed, 0));
    }
}

#[test]
fn r31_a_forwarded_first_command_waits_for_the_replay_of_the_leader() {
    let mut c = running(&[2, 2, 2]);
    c.at(1).store_held = true;
    c.elect(1);
    c.persist(2, "a");
    c.tick_all(4);
    c.at(1).store_held = false;
    c.drive(1);
    assert_eq!(seen(&mut c), [2]);
}
