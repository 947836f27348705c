//! Leadership follows the weights of the members.

use super::cluster::Cluster;
use crate::node::event::{Change, Event};
use crate::reply::reply;
use crate::types::NodeId;

/// The leader after the nodes 1 to `nodes` have ticked this many times.
fn leader_after(c: &mut Cluster, nodes: NodeId, ticks: usize) -> Option<NodeId> {
    for _ in 0..ticks {
        (1..=nodes).for_each(|id| c.event(id, Event::Tick));
        c.stabilize();
    }
    (1..=nodes).find(|id| c.node(*id).is_leader())
}

#[test]
fn the_heaviest_voter_that_has_kept_up_for_a_while_leads() {
    let mut c = Cluster::new(1);
    c.found(3, false);
    let _ = c.node(1).core.raw.campaign();
    assert_eq!(leader_after(&mut c, 3, 100), Some(1), "equal weights move nothing");
    c.cut.extend([(1, 3), (3, 1), (2, 3), (3, 2)]);
    for node_id in [2, 3] {
        let (metadata, (reply, _waiter)) =
            (Some(format!("leader-weight={node_id}").into()), reply(None));
        c.event(
            1,
            Event::Change { change: Change::UpdateMember { node_id, addr: None, metadata }, reply },
        );
        c.stabilize();
    }
    assert_eq!(leader_after(&mut c, 2, 150), Some(2));
    c.cut.clear();
    assert_eq!(leader_after(&mut c, 3, 40), Some(2));
    assert_eq!(leader_after(&mut c, 3, 100), Some(3));
    let (reply, _waiter) = reply(None);
    c.event(3, Event::Transfer { to: Some(2), reply });
    assert_eq!(leader_after(&mut c, 3, 90), Some(2), "the second try comes later");
    assert_eq!(leader_after(&mut c, 3, 50), Some(3));
}
