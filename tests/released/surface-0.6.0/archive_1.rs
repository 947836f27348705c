//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn History_accept_changed_replies(
    a0: raftline::archive::History,
) -> Is<raftline::archive::History> {
    <raftline::archive::History>::accept_changed_replies(a0).exactly()
}
