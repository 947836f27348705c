//! H17: a leader sends the entries of a large probe once, and again only if the peer responds
//! without having them.

use super::cluster::{Cluster, Load, Packet};
use crate::consensus::node::event::Event;
use crate::types::eraftpb::MessageType;
use crate::types::{Index, NodeId};

const PEER: NodeId = 3;
const LARGE: usize = 5000;

/// Node 1 leads. It probes [`PEER`], which has missed a command of this size.
fn probing(bytes: usize) -> Cluster {
    let mut c = Cluster::new(1).led(3);
    c.tick_all(3);
    c.cut.insert((1, PEER));
    c.append(&"a".repeat(bytes));
    c.stabilize();
    c.cut.clear();
    c.event(1, Event::Unreachable { peer: PEER });
    c
}

/// Runs for this many heartbeat intervals, and returns the appends to [`PEER`] undelivered.
fn hold_appends(c: &mut Cluster, heartbeats: usize) -> Vec<Packet> {
    let mut held = Vec::new();
    for _ in 0..heartbeats * c.config.heartbeat_tick {
        c.tick(1);
        held.extend(c.stabilize_except(|packet| packet.to == PEER && entries(packet).is_some()));
    }
    held
}

/// How many entries an append has.
fn entries(packet: &Packet) -> Option<usize> {
    let Load::Raft(message) = &packet.load else { return None };
    (message.inner.get_msg_type() == MessageType::MsgAppend).then(|| message.inner.entries.len())
}

fn counts(appends: &[Packet]) -> Vec<usize> {
    appends.iter().filter_map(entries).collect()
}

fn lacks(c: &mut Cluster) -> Index {
    c.core(1).last_index() - c.core(PEER).last_index()
}

#[test]
fn on_a_slow_link_the_entries_of_a_large_probe_travel_once() {
    let mut c = probing(LARGE);
    let held = hold_appends(&mut c, 4);
    assert_eq!(counts(&held), [1, 0, 0, 0]);
    c.net.extend(held);
    c.stabilize();
    assert_eq!(lacks(&mut c), 0);
}

#[test]
fn the_entries_of_a_lost_probe_are_sent_again() {
    let mut c = probing(LARGE);
    let held = hold_appends(&mut c, 4);
    c.net.extend(held.into_iter().skip(1));
    c.stabilize();
    assert_eq!(lacks(&mut c), 1);
    let held = hold_appends(&mut c, 3);
    assert_eq!(counts(&held), [1, 0, 0]);
    c.net.extend(held);
    c.stabilize();
    assert_eq!(lacks(&mut c), 0);
}

#[test]
fn a_peer_that_answers_and_drops_the_entries_is_sent_them_less_and_less_often() {
    let mut c = probing(LARGE);
    let mut with_entries = Vec::new();
    for heartbeat in 0..20 {
        for packet in hold_appends(&mut c, 1) {
            match entries(&packet) {
                Some(0) => c.deliver(packet),
                _ => with_entries.push(heartbeat),
            }
        }
        c.drive(PEER);
    }
    assert_eq!(with_entries, [0, 2, 4, 8, 13, 18]);
}

#[test]
fn a_small_probe_is_repeated_with_its_entries() {
    assert_eq!(counts(&hold_appends(&mut probing(100), 3)), [1, 1, 1]);
}

#[test]
fn late_rejections_of_an_earlier_probe_do_not_repeat_the_present_one() {
    let mut c = probing(LARGE);
    c.append(&"b".repeat(LARGE));
    c.net.retain(|packet| packet.to != PEER);
    // Like a new leader, it overestimates the peer's log.
    let last = c.core(1).last_index();
    c.core(1).raw.raft.mut_prs().get_mut(PEER).expect("a member").next_idx = last;
    let too_far = hold_appends(&mut c, 3);
    assert_eq!(counts(&too_far), [1, 0, 0]);
    too_far.into_iter().for_each(|packet| c.deliver(packet));
    c.drive(PEER);
    assert_eq!(counts(&hold_appends(&mut c, 2)), [2, 0, 0]);
}
