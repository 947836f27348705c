//! R57: a replay gives the replies that callers got, or the node reports that.

use super::cluster::Cluster;
use crate::call::reply::reply;
use crate::config::Checks;
use crate::consensus::node::event::{ComparisonEvent, Event, Purpose, SnapshotEvent};
use crate::error::Result;
use crate::status::comparison::ReplayHold;
use crate::status::gate;
use crate::types::{Index, NodeId, SnapshotMeta};

/// A cluster of version 0 that has applied "delete" at the returned index.
fn with_history(nodes: u64, is_durable: bool) -> (Cluster, Index) {
    let mut c = Cluster::new(1).bootstrap(nodes, is_durable);
    for id in 1..=nodes {
        c.at(id).store.checks = Some(Checks::default());
        c.restart(id);
    }
    c.elect(1);
    c.tick_all(5);
    c.write(3);
    let index = delete(&mut c);
    (c, index)
}

/// Also lets a second pass, within which the digests are recorded.
fn delete(c: &mut Cluster) -> Index {
    c.append("delete");
    c.stabilize();
    c.tick_all(10);
    c.core(1).last_index()
}

/// Kills a node, and starts another build, which refuses this command.
fn run(c: &mut Cluster, id: NodeId, version: u32, refused: &'static str) {
    c.config.program_version = version;
    c.at(id).store.refused = refused;
    c.at(id).store.build += 1;
    c.restart(id);
}

fn reports(c: &mut Cluster, id: NodeId) -> bool {
    c.node(id).status().health.contains("[replay-differs")
}

/// The running nodes that a replay keeps from being ready.
fn unready(c: &mut Cluster) -> Vec<NodeId> {
    c.up().into_iter().filter(|id| c.node(*id).core.replay_hold().is_some()).collect()
}

fn snapshot(c: &mut Cluster, id: NodeId) -> Result<()> {
    file_for(c, id, Purpose::Rewrite).map(drop)
}

fn file_for(c: &mut Cluster, id: NodeId, purpose: Purpose) -> Result<SnapshotMeta> {
    let (reply, mut waiter) = reply(None);
    c.event(id, Event::Snapshot(SnapshotEvent::Take { purpose, reply }));
    waiter.answer().expect("an answer")
}

#[test]
fn r57_a_changed_replay_differs_until_the_old_program_is_back() {
    let (mut c, index) = with_history(3, false);
    delete(&mut c);
    c.write(200);
    c.tick_all(10);
    c.config.snapshot_entries = 10;
    for _ in 0..2 {
        run(&mut c, 3, 1, "delete");
        c.tick_all(30);
        let text = format!("version 1 has replayed entry {index} to other replies than version 0");
        for id in 1..=3 {
            let health = c.node(id).status().health;
            let level = if id == 3 { "unavailable" } else { "at risk" };
            assert!(health.starts_with(level) && health.contains(&text), "{health}");
            assert!(c.core(id).is_avoided(3));
        }
        assert_eq!(unready(&mut c), [3]);
        assert!(snapshot(&mut c, 3).is_err());
        assert_eq!(c.node(3).snapshots.newest(), 0);
    }
    // The new version answers this one differently too, but no caller gets that reply.
    delete(&mut c);
    run(&mut c, 3, 0, "");
    assert!(!c.core(3).soundness.reports_changed_replay());
    c.tick_all(30);
    assert_eq!([1, 2, 3].map(|id| reports(&mut c, id)), [false; 3]);
    assert_eq!(c.machines[&3].store.state, c.machines[&1].store.state);
    assert!(!c.core(1).soundness.has_difference());
}

#[test]
fn r57_a_held_node_does_not_count_as_wrong_before_the_leader_knows_of_its_replay() {
    let (mut c, _) = with_history(3, false);
    c.crash(1);
    c.crash(2);
    run(&mut c, 3, 1, "delete");
    let replicas = c.node(3).replicas();
    assert!(
        gate::stops(&replicas.refusals, gate::Call::Source) && replicas.is_only_in_replay,
        "the archive would doubt its bases"
    );
}

#[test]
fn r57_a_node_is_not_ready_during_its_check() {
    let (mut c, _) = with_history(1, false);
    c.crash(1);
    let config = c.config.clone();
    c.at(1).start(&config, 7, None).expect("a start");
    assert_eq!(c.node(1).core.replay_hold(), Some(ReplayHold::Checking));
    c.restart(1);
    assert!(unready(&mut c).is_empty());
}

#[test]
fn r77_nodes_that_were_replaced_together_are_held_until_the_operator_accepts() {
    for nodes in [1, 2, 3] {
        let (mut c, _) = with_history(nodes, false);
        (1..=nodes).for_each(|id| c.crash(id));
        (1..=nodes).for_each(|id| run(&mut c, id, 1, "delete"));
        for _ in 0..2 {
            c.tick_all(100);
            for id in 1..=nodes {
                assert!(c.core(id).refuses_calls() && snapshot(&mut c, id).is_err());
                assert_eq!(c.node(id).status().program_version, 0);
                assert_eq!(c.node(id).replicas().difference, None);
            }
            (1..=nodes).for_each(|id| c.restart(id));
        }

        (1..=nodes).for_each(|id| assert!(accept(&mut c, id) && !accept(&mut c, id)));
        c.tick_all(100);
        (1..=nodes).for_each(|id| c.restart(id));
        c.tick_all(100);
        assert!(!reports(&mut c, 1) && unready(&mut c).is_empty());
        assert_eq!(c.node(1).status().program_version, 1);
    }
}

fn accept(c: &mut Cluster, id: NodeId) -> bool {
    let (reply, mut waiter) = reply(None);
    c.event(id, Event::Comparison(ComparisonEvent::Accept { reply }));
    waiter.answer().expect("an answer").expect("no error")
}

/// Restarts all nodes with the same build, which now gives other replies. That holds none of them.
fn with_warnings(change: fn(&mut Cluster, NodeId)) -> Cluster {
    let (mut c, _) = with_history(3, false);
    (1..=3).for_each(|id| c.crash(id));
    (1..=3).for_each(|id| change(&mut c, id));
    (1..=3).for_each(|id| c.restart(id));
    c.elect(1);
    c.tick_all(100);
    assert!(reports(&mut c, 1) && unready(&mut c).is_empty());
    c
}

#[test]
fn r77_a_change_that_was_served_without_a_hold_stays_a_warning_in_the_next_build() {
    let mut c = with_warnings(|c, id| c.at(id).store.refused = "delete");
    (1..=3).for_each(|id| c.crash(id));
    (1..=3).for_each(|id| run(&mut c, id, 1, "delete"));
    c.tick_all(100);
    assert!(reports(&mut c, 1) && unready(&mut c).is_empty());
}

#[test]
fn r57_the_last_node_of_a_rollout_is_held_alone_also_while_a_voter_is_down() {
    let (mut c, _) = with_history(3, false);
    (1..=3).for_each(|id| snapshot(&mut c, id).expect("a snapshot"));
    // Node 2 answers the entry with the new program, so it is no witness.
    c.at(2).store.reworded = "delete";
    run(&mut c, 2, 1, "");
    c.machines.values_mut().for_each(|machine| machine.store.digests_fail = true);
    delete(&mut c);
    snapshot(&mut c, 1).expect("a snapshot");
    for id in [1, 3] {
        c.at(id).store.reworded = "delete";
        run(&mut c, id, 1, "");
        c.tick_all(60);
    }
    assert!(reports(&mut c, 3) && unready(&mut c) == [3]);
    c.crash(2);
    c.restart(1);
    c.tick_all(100);
    assert!(reports(&mut c, 3) && unready(&mut c) == [3]);
    assert_eq!(c.node(3).status().program_version, 0);
}

#[test]
fn r57_a_witness_that_is_down_still_stops_the_rollout() {
    let (mut c, _) = with_history(3, false);
    c.crash(2);
    run(&mut c, 3, 1, "delete");
    c.tick_all(100);
    assert_eq!(unready(&mut c), [3]);
}

#[test]
fn r57_the_reports_of_an_earlier_deploy_do_not_let_the_next_one_pass() {
    for has_snapshots in [false, true] {
        let mut c = with_warnings(|c, id| c.at(id).store.reworded = "delete");
        for id in (1..=3).filter(|_| has_snapshots) {
            snapshot(&mut c, id).expect("a snapshot");
        }
        c.append("sell");
        c.tick_all(10);
        run(&mut c, 3, 2, "sell");
        c.tick_all(100);
        assert_eq!(unready(&mut c), [3]);
        assert!(c.core(1).is_avoided(3));
    }
}

#[test]
fn r57_two_wrong_versions_do_not_clear_each_other() {
    let (mut c, _) = with_history(3, false);
    for (id, version) in [(3, 1), (2, 2)] {
        run(&mut c, id, version, "delete");
        c.tick_all(100);
    }
    assert!(c.core(2).soundness.reports_changed_replay());
    assert!(c.core(3).soundness.reports_changed_replay());
}

#[test]
fn r57_members_with_reports_and_equal_states_outvote_one_that_diverges_later() {
    let mut c = with_warnings(|c, id| c.at(id).store.refused = "delete");
    c.at(3).store.refused = "";
    delete(&mut c);
    c.tick_all(30);
    assert!(reports(&mut c, 1) && c.core(1).is_avoided(3));
}

#[test]
fn r57_the_same_build_stays_ready_unless_its_state_differs_too() {
    for (refused, expected) in [("", &[][..]), ("delete", &[3])] {
        let (mut c, _) = with_history(3, false);
        c.at(3).store.reworded = "delete";
        c.at(3).store.refused = refused;
        c.restart(3);
        assert!(reports(&mut c, 3) && unready(&mut c).is_empty());
        c.tick_all(30);
        assert_eq!(unready(&mut c), expected);
    }
}

#[test]
fn r57_a_reworded_reply_passes_a_rollout_without_a_critical_alert() {
    for version in [0, 1] {
        let (mut c, _) = with_history(3, false);
        for id in [3, 2, 1] {
            c.at(id).store.reworded = "delete";
            run(&mut c, id, version, "");
            assert_eq!(unready(&mut c), [id]);
            for _ in 0..60 {
                c.tick_all(1);
                for id in 1..=3 {
                    assert_eq!(c.node(id).replicas().alerting_difference(), None, "{version}");
                }
            }
            assert!(!reports(&mut c, id) && unready(&mut c).is_empty());
        }
    }
}

#[test]
fn r57_upgraded_members_outvote_no_other_and_are_held_until_they_consent() {
    let (mut c, _) = with_history(3, false);
    for id in [3, 2, 1] {
        run(&mut c, id, 1, "delete");
        c.tick_all(100);
        assert_eq!([1, 2, 3].map(|other| c.core(1).is_avoided(other)), [1, 2, 3].map(|n| n >= id));
        assert_eq!(unready(&mut c), Vec::from_iter(id..=3));
        assert_eq!(c.node(1).status().program_version, 0);
    }
    for (version, is_reported) in [(0, true), (1, false)] {
        c.at(3).store.checks = Some(Checks::default().accept_changed_replay(version));
        c.restart(3);
        c.tick_all(100);
        assert_eq!([1, 2, 3].map(|id| reports(&mut c, id)), [is_reported; 3]);
    }
    assert_eq!(c.node(1).status().program_version, 1);
    c.restart(1);
    assert!(!reports(&mut c, 1), "the new replies count as given");
}

#[test]
fn r57_an_upgraded_member_that_has_missed_the_entry_is_no_witness() {
    for (version, is_slow) in [(1, false), (0, false), (0, true)] {
        let (mut c, _) = with_history(3, false);
        (1..=3).for_each(|id| snapshot(&mut c, id).expect("a snapshot"));
        c.machines.values_mut().for_each(|machine| machine.store.is_slow = is_slow);
        c.crash(2);
        delete(&mut c);
        run(&mut c, 2, version, "delete");
        c.tick_all(30);
        c.restart(2);
        run(&mut c, 3, version, "delete");
        c.tick_all(100);
        assert_eq!(c.machines[&2].store.state, c.machines[&3].store.state);
        assert!(reports(&mut c, 3), "{version} {is_slow}");
    }
}

#[test]
fn r57_a_member_that_has_lagged_does_not_clear_the_reports_of_all_others() {
    let (mut c, _) = with_history(3, false);
    (1..=3).for_each(|id| snapshot(&mut c, id).expect("a snapshot"));
    c.crash(2);
    delete(&mut c);
    (1..=3).for_each(|id| run(&mut c, id, 0, "delete"));
    c.tick_all(100);
    assert_eq!(c.machines[&2].store.state, c.machines[&3].store.state);
    assert!(reports(&mut c, 1) && reports(&mut c, 3));
}

#[test]
fn r57_a_backup_or_a_failed_resync_leaves_the_way_back_open() {
    let (mut c, _) = with_history(3, false);
    let old = file_for(&mut c, 3, Purpose::Rewrite).expect("a snapshot").position;
    let index = delete(&mut c);
    let state = c.at(3).store.state.clone();
    for (purpose, ticks) in [(Purpose::Backup, 11), (Purpose::Resync, 31), (Purpose::Resync, 0)] {
        run(&mut c, 3, 1, "delete");
        c.tick_all(30);
        assert!(reports(&mut c, 3));
        let new = file_for(&mut c, 3, purpose).expect("a file").position;
        assert!(new.index >= index);
        c.tick_all(ticks);
        assert_eq!([old, new].map(|at| c.at(3).disk.file(at).is_some()), [true, ticks == 0]);
        run(&mut c, 3, 0, "");
        c.tick_all(30);
        assert!(!reports(&mut c, 3));
        assert_eq!(c.at(3).store.state, state);
    }
}

#[test]
fn r57_other_words_pass_by_an_equal_state_or_by_a_declaration() {
    for (nodes, format, expected) in [(3, 0, [true, false]), (1, 0, [true; 2]), (1, 1, [false; 2])]
    {
        let (mut c, _) = with_history(nodes, false);
        c.at(nodes).store.reworded = "delete";
        c.at(nodes).store.checks = Some(Checks::default().reply_format(format));
        run(&mut c, nodes, 1, "");
        let at_first = reports(&mut c, nodes);
        c.tick_all(30);
        assert_eq!([at_first, reports(&mut c, nodes)], expected);
    }
}

#[test]
fn r57_a_quorum_with_the_same_replies_clears_the_report_of_a_store_without_a_digest() {
    let (mut c, _) = with_history(3, false);
    c.machines.values_mut().for_each(|machine| machine.store.digests_fail = true);
    c.at(3).store.refused = "delete";
    delete(&mut c);
    c.isolate(2);
    run(&mut c, 3, 0, "");
    c.tick_all(30);
    assert!(reports(&mut c, 3));
    c.cut.clear();
    c.tick_all(30);
    assert!(!reports(&mut c, 3));
}

#[test]
fn r57_a_database_keeps_the_report_although_it_replays_only_once() {
    let (mut c, index) = with_history(1, true);
    let store = &mut c.at(1).store;
    store.state.pop();
    store.applied = index - 1;
    for _ in 0..2 {
        run(&mut c, 1, 1, "delete");
        c.tick_all(10);
        assert!(reports(&mut c, 1));
    }
}

#[test]
fn a_requested_snapshot_replaces_one_of_an_earlier_run_at_the_same_index() {
    let (mut c, _) = with_history(3, false);
    snapshot(&mut c, 3).expect("a snapshot");
    run(&mut c, 3, 1, "delete");
    c.tick_all(30);
    assert!(!reports(&mut c, 3), "a snapshot by the old program leaves nothing to replay");
    let before = c.node(3).snapshots.generation();
    for _ in 0..2 {
        snapshot(&mut c, 3).expect("a snapshot");
        assert_eq!(c.node(3).snapshots.generation(), before + 1);
    }
}
