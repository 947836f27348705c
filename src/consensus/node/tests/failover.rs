//! R40: elections that do not wait for the election timeout. No test lets one pass.

use super::cluster::Cluster;
use crate::consensus::node::event::{DiskEvent, Event};
use crate::storage::log::FreeSpace;
use crate::types::NodeId;

/// Reports the exit of node 1 to these nodes, and delivers all messages after each report.
fn report(c: &mut Cluster, nodes: &[NodeId]) {
    for id in nodes {
        c.event(*id, Event::PeerExited { peer: 1 });
        c.stabilize();
    }
}

#[test]
fn r40_the_first_survivor_leads_without_a_tick_in_whichever_order_they_notice() {
    for (nodes, order) in [(3, &[2, 3][..]), (3, &[3, 2]), (5, &[2, 5, 4]), (5, &[5, 4, 3, 2])] {
        let mut c = Cluster::new(1).led(nodes);
        let term = c.core(1).term();
        c.crash(1);
        report(&mut c, order);
        assert_eq!((c.leader(), c.core(2).term()), (Some(2), term + 1), "{order:?}");
    }
}

#[test]
fn r40_a_survivor_with_a_shorter_log_is_passed_over_at_once() {
    for order in [[2, 3], [3, 2]] {
        let mut c = Cluster::new(1).led(3);
        c.isolate(2);
        c.write(1);
        c.crash(1);
        c.cut.clear();
        report(&mut c, &order);
        assert_eq!(c.leader(), Some(3), "{order:?}");
    }
}

#[test]
fn r40_two_survivors_whose_requests_cross_do_not_split_the_vote() {
    let mut c = Cluster::new(1).led(3);
    let term = c.core(1).term();
    c.crash(1);
    [2, 3].into_iter().for_each(|id| c.event(id, Event::PeerExited { peer: 1 }));
    (0..2).for_each(|_| c.tick(3));
    c.stabilize();
    assert_eq!((c.leader(), c.core(2).term()), (Some(2), term + 1));
}

#[test]
fn r40_lost_requests_are_repeated() {
    let mut c = Cluster::new(1).led(3);
    c.crash(1);
    c.isolate(2);
    report(&mut c, &[2, 3]);
    c.tick_all(3);
    c.cut.clear();
    c.tick_all(3);
    assert_eq!(c.leader(), Some(2));
}

#[test]
fn r40_the_next_survivor_campaigns_if_the_first_is_down() {
    let mut c = Cluster::new(1).led(5);
    c.crash(1);
    c.crash(2);
    report(&mut c, &[3, 4, 5]);
    assert_eq!(c.leader(), None);
    c.tick_all(2);
    assert_eq!(c.leader(), Some(3));
}

#[test]
fn r40_a_survivor_with_a_full_disk_leaves_the_campaign_to_the_next() {
    let mut c = Cluster::new(1).led(3);
    c.event(2, Event::Disk(DiskEvent::FreeSpace(FreeSpace { free: 900_000, reserve: 1_000_000 })));
    c.crash(1);
    report(&mut c, &[2, 3]);
    c.tick_all(2);
    assert_eq!(c.leader(), Some(3));
}

#[test]
fn r40_the_heaviest_survivor_is_first() {
    let mut c = Cluster::new(1).led(3);
    c.set_weight(3, 1);
    c.drive(1);
    c.stabilize();
    c.tick_leader(2);
    c.crash(1);
    report(&mut c, &[2, 3]);
    assert_eq!(c.leader(), Some(3));
}

#[test]
fn r40_a_false_report_to_a_minority_deposes_no_leader() {
    for (nodes, misled) in [(3, &[2][..]), (3, &[3]), (5, &[2, 3])] {
        let mut c = Cluster::new(1).led(nodes);
        let term = c.core(1).term();
        for _ in 0..20 {
            report(&mut c, misled);
            c.tick_all(3);
        }
        assert_eq!((c.leader(), c.core(2).term()), (Some(1), term));
        assert_eq!(c.core(misled[0]).raw.raft.leader_id, 1);
    }
}

#[test]
fn r40_a_new_process_of_the_leader_means_that_the_old_one_has_exited() {
    let mut c = Cluster::new(1).led(3);
    c.restart(1);
    [2, 3].into_iter().for_each(|id| c.event(id, Event::PeerStarted { peer: 1 }));
    c.stabilize();
    assert_eq!(c.leader(), Some(2));
}

#[test]
fn r40_a_quorum_that_has_just_started_elects_at_once() {
    let mut c = Cluster::new(1).led(3);
    (1..=3).for_each(|id| c.restart(id));
    c.crash(3);
    c.event(2, Event::PeerStarted { peer: 1 });
    c.event(1, Event::PeerStarted { peer: 2 });
    c.stabilize();
    assert_eq!(c.leader(), Some(1));
}

#[test]
fn r40_a_restarted_follower_deposes_no_leader() {
    let mut c = Cluster::new(1).led(3);
    c.transfer(1, Some(3), "transfer");
    c.drive(1);
    c.stabilize();
    let term = c.core(3).term();
    c.restart(1);
    for peer in [2, 3] {
        c.event(peer, Event::PeerStarted { peer: 1 });
        c.event(1, Event::PeerStarted { peer });
    }
    c.tick_all(5);
    assert_eq!((c.leader(), c.core(1).term()), (Some(3), term));
}

#[test]
fn a_refused_pre_vote_commits_also_if_its_sender_has_a_lower_term() {
    let mut c = Cluster::new(1).led(2);
    c.append("committed");
    let index = c.core(1).last_index();
    // The follower stores the next entry and the commit index. The leader loses both.
    c.at(1).disk_held = true;
    c.stabilize();
    c.write(1);
    [1, 2].into_iter().for_each(|id| c.restart(id));
    let term = c.core(1).term() + 1;
    c.core(1).raw.raft.become_follower(term, 0);
    assert_eq!([1, 2].map(|id| c.core(id).commit()), [index - 1, index]);
    c.campaign(1);
    c.stabilize();
    assert_eq!(c.core(1).commit(), index);
}
