//! What a node reports in cases that a script cannot produce or show.

use super::cluster::{Cluster, Load};
use crate::consensus::node::event::{Event, SnapshotEvent};
use crate::status::{Level, MemberStatus, Replication};
use crate::types::MessageType;

/// Three nodes, led by node 1.
fn led() -> Cluster {
    let mut c = Cluster::compacting(4).led(3);
    c.tick_all(2);
    c
}

/// The engine drops a transfer when the leader steps down. If the same node is elected again,
/// callers that wait for the transfer are answered, and the next transfer starts afresh.
#[test]
fn a_leader_that_is_elected_again_has_not_resigned() {
    let mut c = led();
    c.resign(1, "resign");
    c.drive(1);
    c.net.clear();
    let term = c.core(1).term();
    c.core(1).raw.raft.become_follower(term, 0);
    c.node(1).observe_role();
    c.drive(1);
    assert!(c.answers().is_empty(), "nobody leads yet");
    // No node has heard from a leader for a long time.
    (1..=3).for_each(|id| c.core(id).raw.raft.election_elapsed = 19);
    c.elect(1);
    let answers = c.answers();
    let [(_, Err(error))] = &answers[..] else { panic!("one call that failed") };
    assert!(error.to_string().contains("this node was elected again"), "{error}");
    c.tick_all(1);
    c.resign(1, "resign");
    c.drive(1);
    c.stabilize();
    c.tick_all(2);
    assert!(matches!(&c.answers()[..], [(_, Ok(_))]), "another leads");
    assert!(!c.node(1).is_leader());
}

/// The status shows the percentage of a snapshot that has been sent only while it is being sent.
#[test]
fn a_leader_reports_how_much_of_a_snapshot_was_sent() {
    let mut c = led();
    c.isolate(3);
    c.write(5);
    let third = |c: &mut Cluster| -> MemberStatus { c.node(1).status().members.remove(2) };
    let (_, packet) = c.next_snapshot();
    let before = third(&mut c);
    assert_eq!((before.replication, before.snapshot_percent), (Some(Replication::Snapshot), None));
    assert!(before.lag > Some(4), "{before:?}");
    c.event(1, Event::Snapshot(SnapshotEvent::Progress { to: 3, percent: 40 }));
    assert_eq!(third(&mut c).snapshot_percent, Some(40));
    let health = c.node(1).status().health();
    assert_eq!((health.level, health.spare), (Level::AtRisk, Some(0)));
    assert!(health.to_string().contains("receives a snapshot, 40 % sent"), "{health}");
    c.deliver(packet);
    c.stabilize();
    c.tick_all(3);
    c.event(1, Event::Snapshot(SnapshotEvent::Progress { to: 3, percent: 90 }));
    let after = third(&mut c);
    assert_eq!((after.replication, after.snapshot_percent), (Some(Replication::Replicate), None));
    assert_eq!(after.lag, Some(0));
}

#[test]
fn the_time_in_which_both_followed_does_not_count_as_silence() {
    let mut c = Cluster::new(1).bootstrap(3, false);
    for id in [2, 1] {
        let _ = c.core(id).raw.campaign();
        c.tick_all(3);
        c.core(2).raw.transfer_leader(id);
    }
    c.tick_all(400);
    assert_eq!((c.leader(), c.core(2).peers[3].heard.is_some()), (Some(1), true));
    c.crash(1);
    c.crash(3);
    c.tick_all(70);
    let status = c.node(2).status();
    let third = &status.members[2];
    assert_eq!((third.reachable, third.last_contact_ms), (Some(false), None));
    assert!(status.members[0].last_contact_ms.is_some_and(|ms| (7000..7200).contains(&ms)));
    assert!(status.health.contains("for at least 5."), "{}", status.health);
}

/// `Mailbox::ready` waits for this. A later lag must not take a node out of service.
#[test]
fn r62_a_node_is_catching_up_from_its_start_until_it_has_the_log() {
    let is_catching_up = |c: &mut Cluster| c.node(3).replicas().is_catching_up;
    let tick_without_appends = |c: &mut Cluster| {
        c.up().into_iter().for_each(|id| c.tick(id));
        c.stabilize_except(|packet| {
            let Load::Raft(message) = &packet.load else { return false };
            packet.to == 3 && message.inner.get_msg_type() == MessageType::MsgAppend
        });
    };
    let mut c = Cluster::new(1).led(3);
    c.tick_all(5);
    c.append("missed");
    (0..30).for_each(|_| tick_without_appends(&mut c));
    assert!(!is_catching_up(&mut c));

    c.restart(3);
    (0..10).for_each(|_| tick_without_appends(&mut c));
    assert_eq!(c.core(3).raw.raft.leader_id, 1);
    assert!(is_catching_up(&mut c));
    c.tick_all(30);
    assert!(!is_catching_up(&mut c));
}
