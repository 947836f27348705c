//! A node that breaks one of its invariants stops with an error, and does not act on its bad state.

use super::cluster::Cluster;
use crate::consensus::node::core::Core;
use crate::consensus::node::effect::Effect;
use crate::consensus::node::event::{Change, Event};
use crate::error::Error;
use crate::types::Position;

type Corruption = fn(&mut Core);

/// Three nodes, of which node 1 leads and has committed the log up to index 2.
fn cluster() -> Cluster {
    let mut c = Cluster::new(1).led(3);
    c.tick_all(4);
    assert_eq!((c.core(1).store.applied, c.core(1).last_index()), (2, 2));
    c
}

#[test]
fn each_broken_invariant_stops_the_node_and_discards_its_effects() {
    let cases: [(&str, Corruption); 10] = [
        ("I7 is broken, the term decreased", |core| core.raw.raft.term -= 1),
        ("I2 is broken, the vote changed", |core| core.raw.raft.vote = 3),
        ("I7 is broken, the commit index decreased", |core| core.raw.raft.raft_log.committed -= 1),
        ("I7 is broken, the emitted index decreased", |core| core.store.emitted -= 1),
        ("I7 is broken, the applied index decreased", |core| core.store.applied -= 1),
        ("I7 is broken, the compaction point", |core| {
            core.raw.mut_store().reset(Position::default())
        }),
        ("I8 is broken, unapplied entries were compacted", |core| {
            core.raw.mut_store().reset(Position { index: 3, term: 2 });
        }),
        ("I8 is broken, uncommitted entries were emitted", |core| core.store.emitted += 1),
        ("I8 is broken, uncommitted entries were applied", |core| core.store.applied += 1),
        ("I8 is broken, the commit index is beyond", |core| core.raw.raft.raft_log.committed += 1),
    ];
    for (expected, corrupt) in cases {
        let mut c = cluster();
        let node = c.node(1);
        node.core.out.push(Effect::ReadLog { from: 1 });
        node.core.store.released.push(Effect::ReadLog { from: 1 });
        corrupt(&mut node.core);
        let mut out = Vec::new();
        node.poll(&mut out);
        node.handle(Event::Tick);
        node.poll(&mut out);
        let [Effect::Fatal(Error::Internal { reason, .. })] = &out[..] else {
            panic!("{expected}: {out:?}");
        };
        assert!(reason.contains(expected), "{expected}: {reason}");
    }
}

#[test]
fn the_record_of_a_removed_peer_is_dropped() {
    let mut c = cluster();
    c.change(1, Change::Remove { node_id: 3 }, "remove");
    c.tick_all(10);
    c.crash(3);
    let peers = |c: &mut Cluster| c.core(1).peers.iter().map(|(id, _)| id).collect::<Vec<_>>();
    assert_eq!(peers(&mut c), [1, 2, 3]);
    c.tick_all(31);
    assert_eq!(peers(&mut c), [1, 2]);
}
