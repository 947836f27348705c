//! What the proof of R71 needs from raft-rs.

use raft_rs::eraftpb::{Message, MessageType};

use super::cluster::Cluster;
use super::messages::{entry, message};

#[test]
fn r71_the_engine_discards_a_read_index_of_an_earlier_term() {
    let mut c = Cluster::new(1).led(3);
    let core = c.core(2);
    let current = core.term();
    for (term, accepted) in [(current - 1, 0), (current, 1)] {
        let entries = vec![entry(0, 0, b"context")].into();
        let answer = Message { to: 2, entries, ..message(MessageType::MsgReadIndexResp, 1, term) };
        core.raw.step(answer).expect("the leader is known");
        assert_eq!(core.raw.raft.read_states.len(), accepted);
    }
}
