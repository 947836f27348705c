//! The description of a replica, as it is stored in the log.

use super::About;
use crate::base::protocol::released::{BIG, assert_messages};

#[test]
fn the_description_of_a_replica_has_the_released_bytes() {
    let about = About { kind: "k".into(), name: "n".into(), first: BIG, is_void: true };
    assert_messages(&[about], "0f0a016b12016e188080808080202001");
}
