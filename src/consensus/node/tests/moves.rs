//! The calls of a replica that a move has removed.

use super::cluster::Cluster;
use crate::consensus::node::event::Change;
use crate::error::Error;

#[test]
fn a_command_of_a_removed_replica_waits_until_its_node_can_route_it() {
    let mut c = Cluster::new(1).led(3);
    c.tick_all(10);
    c.cut.insert((1, 3));
    c.change(1, Change::Remove { node_id: 3 }, "");
    c.tick_all(3);
    assert!(matches!(c.answers()[..], [(_, Ok(_))]));
    c.node(1).set_hosted(1, 0);
    c.persist(3, "a");
    c.tick_all(2);
    c.crash(3);
    assert!(matches!(c.answers()[..], [(_, Err(Error::ShuttingDown))]));
}
