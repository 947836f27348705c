//! A verdict, byte for byte.

use super::*;
use crate::base::internal::Placed;
use crate::base::protocol::released::{BIG, assert_messages};

#[test]
fn a_verdict_has_the_released_bytes() {
    let verdict = Verdict {
        term: 3,
        serial: 2,
        classes: vec![Class { members: vec![Placed { id: BIG, seen_at: 2 }], ..Class::default() }],
        since: 4,
        in_replies: true,
        equal_at: 6,
        cleared_at: 7,
        compared_at: 8,
        compared_millis: BIG,
        ..Verdict::default()
    };
    let released = "22080310021a0b0a090880808080802010022004280130063807400848808080808020";
    assert_messages(&[verdict], released);
}
