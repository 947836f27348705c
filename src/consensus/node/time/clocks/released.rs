//! The findings about clocks, byte for byte.

use super::*;
use crate::base::protocol::released::{BIG, assert_messages};

#[test]
fn findings_have_the_released_bytes() {
    let skews = vec![Skew { node: 5, reference: 2, millis: BIG, ahead: true }];
    let released = "160a0d0805100218808080808020200110808080808020";
    assert_messages(&[Findings { skews, time_ahead: BIG, older: vec![] }], released);
}
