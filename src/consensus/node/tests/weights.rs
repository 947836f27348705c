//! Leadership follows the weights of the members.

use super::cluster::Cluster;
use crate::consensus::node::conf_change::MAX_METADATA;
use crate::consensus::node::event::Change;
use crate::types::NodeId;

/// The leader after the nodes 1 to `nodes` have ticked this many times.
fn leader_after(c: &mut Cluster, nodes: NodeId, ticks: usize) -> Option<NodeId> {
    for _ in 0..ticks {
        (1..=nodes).for_each(|id| c.tick(id));
        c.stabilize();
    }
    (1..=nodes).find(|id| c.node(*id).is_leader())
}

#[test]
fn the_heaviest_voter_that_has_kept_up_for_a_while_leads() {
    let mut c = Cluster::new(1).led(3);
    assert_eq!(leader_after(&mut c, 3, 100), Some(1), "equal weights move nothing");
    c.isolate(3);
    for node_id in [2, 3] {
        c.set_weight(node_id, node_id);
        c.drive(1);
        c.stabilize();
    }
    assert_eq!(leader_after(&mut c, 2, 150), Some(2));
    c.cut.clear();
    assert_eq!(leader_after(&mut c, 3, 40), Some(2));
    assert_eq!(leader_after(&mut c, 3, 100), Some(3));
    c.transfer(3, Some(2), "transfer");
    c.drive(3);
    assert_eq!(leader_after(&mut c, 3, 90), Some(2), "the second try comes later");
    assert_eq!(leader_after(&mut c, 3, 50), Some(3));
}

fn publish(c: &mut Cluster, text: &str) {
    let metadata = Some(text.to_owned().into());
    c.change(1, Change::UpdateMember { node_id: 1, addr: None, metadata }, "publish");
}

/// The metadata of node 1, once all changes are decided.
fn metadata(c: &mut Cluster) -> bytes::Bytes {
    leader_after(c, 3, 5);
    c.node(2).core.members()[0].metadata.clone()
}

#[test]
fn weight_and_metadata_that_are_set_at_once_both_stay() {
    let mut c = Cluster::new(1).led(3);
    c.set_weight(1, 7);
    publish(&mut c, "http=a");
    assert_eq!(metadata(&mut c), "http=a\nleader-weight=7\n");
    publish(&mut c, "http=b");
    c.set_weight(1, 8);
    assert_eq!(metadata(&mut c), "http=b\nleader-weight=8\n");
    publish(&mut c, "leader-weight=2");
    assert_eq!(metadata(&mut c), "leader-weight=2");
}

#[test]
fn metadata_that_cannot_hold_the_weight_is_refused() {
    let mut c = Cluster::new(1).led(3);
    c.set_weight(1, 7);
    publish(&mut c, "{}");
    publish(&mut c, &"=".repeat(MAX_METADATA));
    assert_eq!(metadata(&mut c), "leader-weight=7\n");
    c.set_weight(1, 0);
    publish(&mut c, "{}");
    assert_eq!(metadata(&mut c), "{}");
}
