//! Comparisons of states: which members are left out, and where a verdict survives (R33).

use prost::Message as _;

use super::cluster::{Cluster, Load};
use crate::base::internal::Attachment;
use crate::call::reply::reply;
use crate::config::Checks;
use crate::consensus::node::event::{ComparisonEvent, Event, ResyncStep};
use crate::status::comparison::{Comparison, LeftOut};
use crate::types::NodeId;

/// Asks node 1 for a comparison, and calls `tick` until it has ended.
pub(super) fn compare(c: &mut Cluster, mut tick: impl FnMut(&mut Cluster)) -> Comparison {
    let (reply, mut waiter) = reply(None);
    c.event(1, Event::Comparison(ComparisonEvent::Compare { reply }));
    let answer = (0..1000).find_map(|_| {
        tick(c);
        waiter.answer()
    });
    answer.expect("it ends").expect("node 1 leads")
}

fn minority(c: &mut Cluster, id: NodeId) -> Vec<u64> {
    (1..=9).filter(|member| c.core(id).is_in_minority(*member)).collect()
}

#[test]
fn every_store_stops_at_the_index_while_writes_continue() {
    let mut c = Cluster::new(1).led(3);
    c.append("not committed yet");
    let last = c.core(1).last_index();
    let comparison = compare(&mut c, |c| {
        c.write(3);
        c.tick_all(1);
    });
    assert_eq!((comparison.index, comparison.all_agree()), (last, true), "{comparison:?}");
}

#[test]
fn a_member_that_went_back_to_an_earlier_release_is_left_out() {
    let mut c = Cluster::new(1).led(3);
    assert!(compare(&mut c, |c| c.tick_all(1)).all_agree());
    c.at(3).store.state.push("wrong".to_owned());
    // From now on, node 3 neither reads nor sends attachments.
    let tick = |c: &mut Cluster| {
        c.up().into_iter().for_each(|id| c.tick(id));
        while let Some(mut packet) = c.net.pop_front() {
            if let Load::Raft(message) = &mut packet.load {
                message.vitals.take_if(|_| packet.from == 3 || packet.to == 3);
            }
            c.transmit(packet, Cluster::deliver);
        }
    };
    let Comparison { groups, left_out, .. } = compare(&mut c, tick);
    assert_eq!((groups, left_out), (vec![vec![1, 2]], vec![(3, LeftOut::OlderRelease)]));
}

#[test]
fn r33_a_digest_of_a_member_that_does_not_know_the_format_is_not_compared() {
    let mut c = Cluster::new(1).led(3);
    c.at(3).store.state.push("as if it were hashed in another format".to_owned());
    let tick = |c: &mut Cluster| {
        c.up().into_iter().for_each(|id| c.tick(id));
        while let Some(mut packet) = c.net.pop_front() {
            if let Load::Raft(message) = &mut packet.load
                && let Some(vitals) = message.vitals.as_deref_mut().filter(|_| packet.to == 3)
            {
                let mut attachment = Attachment::decode(&vitals[..]).expect("it decodes");
                if let Some(round) = attachment.question.as_mut().and_then(|q| q.round.as_mut()) {
                    assert!(std::mem::take(&mut round.hashes_blocks));
                }
                *vitals = attachment.encode_to_vec().into();
            }
            c.transmit(packet, Cluster::deliver);
        }
    };
    let Comparison { groups, left_out, .. } = compare(&mut c, tick);
    assert_eq!((groups, left_out), (vec![vec![1, 2]], vec![(3, LeftOut::TooSlow)]));
}

#[test]
fn a_store_that_hangs_does_not_stop_the_comparison_of_the_others() {
    let mut c = Cluster::new(1).led(3);
    c.at(3).store_held = true;
    let Comparison { groups, left_out, .. } = compare(&mut c, |c| c.tick_all(1));
    assert_eq!((groups, left_out), (vec![vec![1, 2]], vec![(3, LeftOut::TooSlow)]));
}

#[test]
fn a_new_leader_learns_the_verdict_with_a_vote() {
    let mut c = Cluster::new(1).led(3);
    c.at(3).store.state.push("wrong".to_owned());
    assert_eq!(compare(&mut c, |c| c.tick_all(1)).groups, [vec![1, 2], vec![3]]);
    c.tick_all(4);
    c.crash(3);
    c.restart(1);
    // As if it had crashed before it recorded the verdict.
    c.core(1).soundness = Default::default();
    // Node 2 grants no vote while it still counts on its leader.
    (0..40).for_each(|_| c.tick(2));
    c.net.clear();
    c.elect(1);
    assert_eq!([1, 2].map(|id| minority(&mut c, id)), [[3], [3]]);
}

/// Three nodes that isolate a minority. Node 1 leads, and node 3 runs version 1 in this reply format.
fn with_upgraded_node(is_durable: bool, format: u32) -> Cluster {
    let mut c = Cluster::new(1).bootstrap(3, is_durable);
    for (id, version, format) in [(1, 0, 0), (2, 0, 0), (3, 1, format)] {
        c.config.program_version = version;
        c.at(id).store.checks = Some(Checks::default().isolate_minority(true).reply_format(format));
        c.restart(id);
    }
    c.elect(1);
    // The comparison that follows a restart must be over.
    c.tick_all(100);
    c
}

fn delete(c: &mut Cluster) {
    c.append("delete");
    c.stabilize();
    c.tick_all(10);
}

/// The upgraded node and the old ones, if this node reports that they differ.
fn faulty_upgrade(c: &mut Cluster, id: NodeId) -> Option<(NodeId, Vec<NodeId>)> {
    let found = c.node(id).replicas().faulty_upgrade;
    assert_eq!(c.node(id).status().health.contains("Stop the rollout"), found.is_some());
    found.map(|found| (found.node, found.old_nodes))
}

#[test]
fn r33_an_upgraded_database_with_other_replies_and_another_digest_is_held() {
    let mut c = with_upgraded_node(true, 0);
    c.at(3).store.refused = "delete";
    delete(&mut c);
    assert_eq!(faulty_upgrade(&mut c, 1), Some((3, vec![1, 2])));
    assert_eq!([1, 2, 3].map(|id| c.core(id).refuses_calls()), [false, false, true]);

    c.crash(1);
    c.config.program_version = 0;
    c.start(1).expect("a start");
    c.elect(2);
    c.tick_all(10);
    assert_eq!(faulty_upgrade(&mut c, 2), Some((3, vec![1, 2])), "the next leader finds it again");
}

#[test]
fn r33_the_report_of_an_upgraded_database_outlasts_its_restart_and_ends_with_a_rollback() {
    let mut c = with_upgraded_node(true, 0);
    c.at(3).store.refused = "delete";
    delete(&mut c);
    c.restart(3);
    c.tick_all(10);
    assert_eq!(faulty_upgrade(&mut c, 1), Some((3, vec![1, 2])));

    c.config.program_version = 0;
    c.restart(3);
    c.tick_all(100);
    assert_eq!(faulty_upgrade(&mut c, 1), None);
    assert_eq!(minority(&mut c, 1), [3], "within one program, the digest alone counts");
}

#[test]
fn r33_an_upgrade_is_reported_only_if_its_replies_and_digest_differ_in_one_format() {
    for case @ (is_durable, format, is_reworded, is_encoded_anew, is_reported) in [
        (true, 0, true, true, true),
        (true, 0, true, false, false),
        (true, 0, false, true, false),
        (true, 1, true, true, false),
        (false, 0, true, true, true),
    ] {
        let mut c = with_upgraded_node(is_durable, format);
        c.at(3).store.reworded = if is_reworded { "delete" } else { "" };
        c.at(3).store.state.extend(is_encoded_anew.then(|| "a new field".to_owned()));
        delete(&mut c);
        compare(&mut c, |c| c.tick_all(1));
        assert_eq!(faulty_upgrade(&mut c, 1).is_some(), is_reported, "{case:?}");
        c.tick_all(3);
        assert_eq!(c.core(3).refuses_calls(), is_reported, "{case:?}");
    }
}

#[test]
fn r33_the_reworded_replies_of_an_upgraded_database_cause_ever_rarer_comparisons_of_states() {
    let mut c = with_upgraded_node(true, 0);
    c.at(3).store.reworded = "delete";
    let before = c.at(1).store.hashed_as_leader;
    (0..32).for_each(|_| delete(&mut c));
    let rounds = c.at(1).store.hashed_as_leader - before;
    assert!((2..=7).contains(&rounds), "{rounds}");
    assert_eq!(faulty_upgrade(&mut c, 1), None);

    c.at(3).store.refused = "delete";
    (0..32).for_each(|_| delete(&mut c));
    assert_eq!(faulty_upgrade(&mut c, 1), Some((3, vec![1, 2])), "a rule has changed too");
}

/// Three databases with default settings, which were found equal. Node 1 leads.
fn with_defaults() -> Cluster {
    let mut c = Cluster::new(1).bootstrap(3, true);
    for id in 1..=3 {
        c.at(id).store.checks = Some(Checks::default());
        c.restart(id);
    }
    c.elect(1);
    c.tick_all(100);
    c
}

/// Gives these nodes a state of their own, compares, and returns which nodes refuse calls.
fn isolated_after(c: &mut Cluster, spoilt: &[NodeId]) -> [bool; 3] {
    spoilt.iter().for_each(|id| c.at(*id).store.state.push(format!("only on {id}")));
    c.write(1);
    compare(c, |c| c.tick_all(1));
    c.tick_all(10);
    [1, 2, 3].map(|id| c.core(id).refuses_calls())
}

#[test]
fn r33_a_voter_that_was_outvoted_before_a_rollout_disputes_no_upgrade() {
    let mut c = with_defaults();
    c.at(3).store.refused = "delete";
    delete(&mut c);
    assert_eq!(isolated_after(&mut c, &[]), [false, false, true]);
    c.config.program_version = 1;
    c.restart(2);
    c.restart(1);
    c.crash(3);
    c.config.program_version = 0;
    c.start(3).expect("a start");
    c.elect(1);
    c.tick_all(100);
    delete(&mut c);
    assert_eq!(isolated_after(&mut c, &[]), [false, false, true]);
}

#[test]
fn r33_the_consent_of_an_earlier_version_does_not_cover_the_next_rollout() {
    let mut c = with_upgraded_node(true, 0);
    c.config.program_version = 0;
    for id in [2, 1] {
        c.at(id).store.checks = Some(Checks::default().accept_changed_replay(0));
        c.restart(id);
    }
    c.elect(1);
    c.tick_all(100);
    c.at(3).store.refused = "delete";
    delete(&mut c);
    assert_eq!(faulty_upgrade(&mut c, 1), Some((3, vec![1, 2])));
}

#[test]
fn r49_a_minority_is_isolated_unless_a_rollout_explains_its_state() {
    assert_eq!(isolated_after(&mut with_defaults(), &[3]), [false, false, true]);

    let mut c = with_defaults();
    c.config.program_version = 1;
    for id in [3, 2, 1] {
        c.write(1);
        c.at(id).store.state.extend((id == 3).then(|| "a wider row".to_owned()));
        c.restart(id);
        c.tick_all(100);
    }
    c.elect(1);
    assert_eq!(isolated_after(&mut c, &[]), [false; 3]);
    assert_eq!(minority(&mut c, 1), [3]);

    c.at(3).store.refused = "delete";
    delete(&mut c);
    assert_eq!(isolated_after(&mut c, &[]), [false, false, true], "its replies differ too");
}

#[test]
fn r49_without_a_quorum_all_serve_until_replies_differ_and_then_only_the_side_of_the_leader() {
    let mut c = with_defaults();
    assert_eq!(isolated_after(&mut c, &[2, 3]), [false; 3]);

    c.at(3).store.refused = "delete";
    delete(&mut c);
    assert_eq!(isolated_after(&mut c, &[]), [false, true, true]);
    assert!(minority(&mut c, 1).is_empty() && !c.core(1).may_give_up(3), "it is no majority");
    assert!(c.core(3).refusal().contains("raftctl resync 3 --from 1"));

    assert!(!c.core(1).may_lead(2));
    c.event(1, Event::Resync(ResyncStep::Name { source: 2, target: 1 }));
    assert!(c.core(1).may_lead(2) && !c.core(1).may_lead(3), "the leader can be resynced from 2");

    c.crash(1);
    c.tick_all(100);
    assert!(c.core(2).refuses_calls() && c.core(3).refuses_calls(), "the choice outlasts the term");
}
