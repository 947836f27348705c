//! What a member that differs may still do, and what happens to its state (R49).

use super::cluster::Cluster;
use super::comparison::compare;
use crate::consensus::node::disk_space::Resources;
use crate::consensus::node::event::{Change, DiskEvent, Event, ResyncStep};
use crate::consensus::node::hosting::Placement;
use crate::status::alarm::Kind;
use crate::types::NodeId;

fn state(c: &mut Cluster, id: NodeId) -> String {
    c.at(id).store.state.join(" ")
}

fn minority(c: &mut Cluster, id: NodeId) -> Vec<NodeId> {
    (1..=3).filter(|member| c.core(id).is_in_minority(*member)).collect()
}

/// Node 1 leads, and these nodes are known to differ from it and from each other. The Stores are
/// durable, and the log is compacted soon.
fn differing(wrong: &[NodeId]) -> Cluster {
    let mut c = Cluster::compacting(4).bootstrap(3, true);
    c.elect(1);
    wrong.iter().for_each(|id| c.at(*id).store.state.push(format!("wrong{id}")));
    assert!(compare(&mut c, |c| c.tick_all(1)).groups.len() > 1);
    c
}

/// Makes a node need a snapshot. It is down afterwards.
fn leave_behind(c: &mut Cluster, id: NodeId) {
    c.crash(id);
    (0..30).for_each(|_| c.tick_all(1));
    for _ in 0..3 {
        c.write(5);
        c.tick_all(2);
    }
}

#[test]
fn a_leader_that_differs_hands_over() {
    let mut c = differing(&[1]);
    c.tick_all(10);
    assert!(matches!(c.leader(), Some(2 | 3)), "{:?}", c.leader());
}

#[test]
fn a_leader_that_differs_sends_its_snapshot_only_if_it_is_named() {
    let mut c = Cluster::compacting(4).bootstrap(3, true);
    c.elect(1);
    c.at(1).store.state.push("wrong".to_owned());
    // So it has no successor.
    for id in [2, 3] {
        c.event(
            id,
            Event::Disk(DiskEvent::Resources(Resources {
                out_of_files: true,
                ..Resources::default()
            })),
        );
    }
    c.tick_all(4);
    assert_eq!(compare(&mut c, |c| c.tick_all(1)).groups, [vec![2, 3], vec![1]]);
    leave_behind(&mut c, 3);
    assert_eq!(c.leader(), Some(1));
    c.restart(3);
    c.tick_all(40);
    assert_eq!(state(&mut c, 3), "");
    for id in [1, 3] {
        c.event(id, Event::Resync(ResyncStep::Name { source: 1, target: 3 }));
    }
    c.tick_all(60);
    assert_eq!(state(&mut c, 3), state(&mut c, 1));
    assert_eq!(c.at(3).store.kept, [Vec::<String>::new()]);
}

#[test]
fn a_member_that_differs_keeps_its_state_before_a_snapshot_replaces_it() {
    let mut c = differing(&[3]);
    c.tick_all(4);
    leave_behind(&mut c, 3);
    c.restart(3);
    c.tick_all(60);
    assert_eq!(state(&mut c, 3), state(&mut c, 1));
    assert_eq!(c.at(3).store.kept, [["wrong3"]]);
    assert!(minority(&mut c, 1).is_empty());
}

#[test]
fn r62_a_refused_snapshot_is_reported_until_the_backup_is_written() {
    let refusing = |c: &mut Cluster| {
        let alarms = c.node(1).condition().alarms;
        Vec::from_iter(alarms.iter().filter(|a| a.kind == Kind::SnapshotRefused).map(|a| a.node))
    };
    let mut c = differing(&[3]);
    c.tick_all(4);
    leave_behind(&mut c, 3);
    assert!(refusing(&mut c).is_empty());
    c.restart(3);
    c.at(3).store_held = true;
    c.tick_all(60);
    assert_eq!(refusing(&mut c), [3]);
    c.at(3).store_held = false;
    c.tick_all(120);
    assert!(refusing(&mut c).is_empty());
    assert_eq!(state(&mut c, 3), state(&mut c, 1));
}

#[test]
fn a_copy_makes_no_majority() {
    let mut c = differing(&[2, 3]);
    c.tick_all(4);
    leave_behind(&mut c, 3);
    c.restart(3);
    c.tick_all(60);
    let comparison = compare(&mut c, |c| c.tick_all(1));
    assert_eq!(comparison.groups, [vec![1, 3], vec![2]]);
    assert_eq!((comparison.majority, minority(&mut c, 1)), (Some(vec![]), vec![]));
}

#[test]
fn a_copy_from_before_the_difference_was_found_makes_no_majority() {
    let mut c = Cluster::compacting(4).bootstrap(3, true);
    c.elect(1);
    assert!(compare(&mut c, |c| c.tick_all(1)).all_agree());
    c.at(1).store.state.push("wrong".to_owned());
    leave_behind(&mut c, 3);
    c.restart(3);
    c.tick_all(70);
    let comparison = compare(&mut c, |c| c.tick_all(1));
    assert_eq!(comparison.groups, [vec![1, 3], vec![2]]);
    assert_eq!((comparison.majority, minority(&mut c, 1)), (Some(vec![]), vec![]));
    let node = c.node(1);
    assert_eq!(node.comparer.replicas(&node.core).difference.map(|d| d.copies), Some(vec![3]));
}

#[test]
fn a_copy_that_was_found_equal_counts_for_the_majority() {
    let mut c = Cluster::compacting(4).bootstrap(3, true);
    c.elect(1);
    assert!(compare(&mut c, |c| c.tick_all(1)).all_agree());
    leave_behind(&mut c, 3);
    c.restart(3);
    c.tick_all(70);
    c.at(2).store.state.push("wrong".to_owned());
    assert_eq!(compare(&mut c, |c| c.tick_all(1)).majority, Some(vec![1, 3]));
}

#[test]
fn a_difference_and_its_end_survive_a_restart_of_all_members() {
    let mut c = differing(&[3]);
    c.tick_all(4);
    (1..=3).for_each(|id| c.restart(id));
    assert_eq!([1, 2, 3].map(|id| minority(&mut c, id)), [[3], [3], [3]]);
    c.at(3).store.state.clear();
    c.net.clear();
    c.elect(1);
    c.tick_all(20);
    (1..=3).for_each(|id| c.restart(id));
    assert!((1..=3).all(|id| minority(&mut c, id).is_empty()));
}

#[test]
fn a_member_is_compared_soon_after_its_restart() {
    let mut c = Cluster::new(1).bootstrap(3, true);
    c.elect(1);
    c.write(1);
    assert!(compare(&mut c, |c| c.tick_all(1)).all_agree());
    c.crash(3);
    c.at(3).store.state.push("wrong".to_owned());
    c.restart(3);
    c.tick_all(70);
    assert_eq!(minority(&mut c, 1), [3]);
}

#[test]
fn a_copy_makes_no_majority_after_restarts() {
    let restart_all = |c: &mut Cluster| {
        (1..=3).for_each(|id| c.restart(id));
        c.net.clear();
        c.elect(1);
    };
    let mut c = Cluster::compacting(4).bootstrap(3, true);
    c.elect(1);
    assert!(compare(&mut c, |c| c.tick_all(1)).all_agree());
    c.at(1).store.state.push("wrong".to_owned());
    leave_behind(&mut c, 3);
    restart_all(&mut c);
    c.tick_all(15);
    assert_eq!(state(&mut c, 3), state(&mut c, 1));
    assert!(!c.core(1).soundness.has_difference());
    restart_all(&mut c);
    c.write(1);
    let comparison = compare(&mut c, |c| c.tick_all(1));
    assert_eq!(comparison.groups, [vec![1, 3], vec![2]]);
    assert_eq!(comparison.majority, Some(vec![]));
}

/// Four members, of which 3 is to leave. Unless `to` is 0, that one is a learner and replaces it.
fn moving(to: NodeId, prepare: impl FnOnce(&mut Cluster)) -> Cluster {
    let mut c = Cluster::new(1).bootstrap(4, true);
    c.elect(1);
    c.tick_all(20);
    if to != 0 {
        c.change(1, Change::Demote { node_id: to }, "demote");
        c.tick_all(20);
    }
    prepare(&mut c);
    let (members, next_raft_id) = (c.core(1).members().to_vec(), 1 << 32);
    c.core(1).hosting.placement =
        Placement { members, next_raft_id, from: 3, to, ..Placement::default() };
    c
}

/// The outcome of the move after these ticks.
fn outcome(c: &mut Cluster, ticks: usize) -> Option<bool> {
    c.tick_all(ticks);
    let core = c.core(1);
    core.hosting.placement.outcome(core.membership.as_ref()?)
}

#[test]
fn a_move_waits_for_the_digest_of_its_new_replica() {
    let mut c = moving(4, |c| c.at(4).store.digests_fail = true);
    assert_eq!(outcome(&mut c, 400), None);
    c.at(4).store.digests_fail = false;
    assert_eq!(outcome(&mut c, 400), Some(true));
}

#[test]
fn a_move_compares_an_old_replica_that_restarts() {
    let mut c = moving(4, |c| c.crash(3));
    assert_eq!(outcome(&mut c, 100), None);
    c.at(3).store.state.push("other".to_owned());
    c.restart(3);
    assert_eq!((outcome(&mut c, 400), minority(&mut c, 1)), (None, vec![3]));
}

#[test]
fn a_move_ends_although_its_old_replica_never_gives_a_digest() {
    let fail_all = |c: &mut Cluster| (1..=4).for_each(|id| c.at(id).store.digests_fail = true);
    for mut c in [moving(4, |c| c.crash(3)), moving(4, fail_all)] {
        assert_eq!([100, 200].map(|ticks| outcome(&mut c, ticks)), [None, Some(true)]);
    }
}

#[test]
fn the_failed_digests_of_a_new_replica_do_not_count_against_the_old_one() {
    let mut c = moving(4, |c| c.at(4).store.digests_fail = true);
    assert_eq!(outcome(&mut c, 200), None);
    c.at(3).store.digests_fail = true;
    assert_eq!(outcome(&mut c, 400), None);
}

#[test]
fn a_working_replica_is_not_removed_while_another_is_down() {
    let mut c = moving(0, |c| c.crash(4));
    assert_eq!(outcome(&mut c, 400), None);
    c.restart(4);
    assert_eq!(outcome(&mut c, 40), Some(true));
}

#[test]
fn a_cancelled_removal_is_undone_for_good_unless_it_is_done() {
    let cancel = |c: &mut Cluster| {
        let placement = &mut c.core(1).hosting.placement;
        (placement.is_cancelled, placement.next_raft_id) = (true, 2 << 32);
    };
    let mut c = moving(0, |_| {});
    let older = c.core(1).hosting.placement.clone();
    cancel(&mut c);
    assert_eq!([0, 40].map(|ticks| outcome(&mut c, ticks)), [None, Some(false)]);
    c.core(1).hosting.placement = older;
    assert_eq!(outcome(&mut c, 100), None, "a leader with an older catalogue");

    let mut c = moving(0, |_| {});
    c.tick_all(40);
    cancel(&mut c);
    assert_eq!(outcome(&mut c, 40), Some(true));
}
