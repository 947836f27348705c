//! Comparisons of states: which members are left out, and where a verdict survives (R33).

use super::cluster::{Cluster, Load};
use crate::call::reply::reply;
use crate::consensus::node::event::{ComparisonEvent, Event};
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
