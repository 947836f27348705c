//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Options_literal() -> raftline::testing::log_suite::Options {
    raftline::testing::log_suite::Options { seed: any(), steps: any() }
}
