//! The requests of a resync, byte for byte.

use super::*;
use crate::base::protocol::released::{BIG, assert_messages};

#[test]
fn steps_have_the_released_bytes() {
    let steps = [
        Step::Start(0),
        Step::Poll(true),
        Step::Advance(BIG),
        Step::Open(Open { node: 3, index: BIG, is_named: true }),
        Step::Confirm(true),
        Step::Read(BIG),
        Step::Probe(true),
        Step::Cancel(true),
    ];
    let request = |step| Request { cluster: "c".into(), to: 2, number: BIG, step: Some(step) };
    let released = "\
        0e0a016310021880808080802020000e0a01631002188080808080202801130a016310021880808080802030\
        808080808020190a01631002188080808080203a0b08031080808080802018010e0a01631002188080808080\
        204001130a0163100218808080808020488080808080200e0a016310021880808080802050010e0a01631002\
        188080808080205801";
    assert_messages(&steps.map(request), released);
}

#[test]
fn a_response_has_the_released_bytes() {
    let response = Response {
        is_done: true,
        index: BIG,
        source: 3,
        backup: Some(String::new()),
        header: Some(pb::SnapshotHeader::default()),
        data: "data".into(),
    };
    assert_messages(&[response], "15080110808080808020180322002a00320464617461");
}
