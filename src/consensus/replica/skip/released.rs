//! The answer about an entry to skip, byte for byte.

use super::SkipVote;
use crate::base::protocol::released::{BIG, assert_messages};

#[test]
fn a_standing_has_the_released_bytes() {
    let none = SkipVote::default;
    let all = [
        SkipVote { skipped: vec![1, u32::MAX], failed: Some(0), next_skip: Some(BIG), ..none() },
        SkipVote { has_applied: true, ..none() },
        SkipVote { is_covered: true, ..none() },
        SkipVote { is_listed: true, ..none() },
        SkipVote { is_unsure: true, ..none() },
    ];
    assert_messages(&all, "110a0601ffffffff0f300038808080808020021001021801022001022801");
}
