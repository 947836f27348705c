//! A request about a group as release 0.3.0 sends it.

use super::*;
use crate::base::protocol::released::{BIG, assert_bytes};

#[test]
fn a_call_has_the_released_bytes() {
    let frame = || Frame::Chunk("query".into());
    let bytes = Call { frame: frame(), number: BIG, bytes: "body".into() }.encode();
    assert_bytes(&bytes, "00000000000100000700000022057175657279626f6479");
    let call = Call::decode(bytes).expect("a call");
    assert_eq!((call.frame, call.number, call.bytes), (frame(), BIG, "body".into()));
}
