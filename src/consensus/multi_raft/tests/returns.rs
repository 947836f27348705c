//! R45: a successor returns the leadership, although it does not know the cause itself.

use super::*;

/// Runs a turn of node 3, whose replica knows only its leader, as after a restart.
fn forget_and_sync(c: &mut Cluster) {
    if c.leader_on(3) == 1 {
        let multi = c.node(3);
        let slot = multi.slots.get_mut(&1).unwrap();
        slot.back = Default::default();
        slot.back.observe(slot.replica.node(), &multi.common.pulses);
    }
    c.sync(3);
}

#[test]
fn r45_leadership_returns_from_a_successor_that_has_forgotten_the_probes() {
    let mut c = Cluster::new(&Config::default());
    let has_moved = (0..100).any(|_| {
        c.uptime += Config::default().heartbeat;
        c.node(1).slots.get_mut(&1).unwrap().sleep.rouse();
        for _ in 0..10 {
            // The pulses still arrive, so no node counts as failed.
            for bundle in c.network.iter_mut().filter(|b| (b.from(), b.to()) == (2, 1)) {
                bundle.inner.context = Bytes::new();
            }
            c.sync(1);
            c.sync(2);
            forget_and_sync(&mut c);
        }
        c.leader_on(3) == 3
    });
    assert!(has_moved);
    (0..100).for_each(|_| c.tick());
    assert_eq!(c.leader_on(3), 1);
}

#[test]
fn r45_a_return_that_is_owed_passes_to_the_next_leader() {
    let mut c = Cluster::new(&Config::default());
    for (from, to) in [(1, 2), (2, 3)] {
        c.node(from).slots.get_mut(&1).unwrap().back.renew();
        let (reply, _waiter) = reply(None);
        c.seen(from, 1).inbox.requests.push(Event::Transfer { to: Some(to), reply });
        c.node(from).notify(1);
        (0..3).for_each(|_| c.tick());
        assert_eq!(c.leader_on(3), to);
    }
    (0..100).for_each(|_| c.tick());
    assert_eq!(c.leader_on(3), 1);
}
