//! Leadership follows the weights of the members.

use super::cluster::Cluster;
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
