//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Options_traits(
    it: raftline::testing::log_suite::Options,
) -> impl Clone
+ Copy
+ Default
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Options_fields(it: raftline::testing::log_suite::Options) {
    let _: Is<u64> = it.seed.exactly();
    let _: Is<usize> = it.steps.exactly();
}

fn Options_literal() -> raftline::testing::log_suite::Options {
    raftline::testing::log_suite::Options { seed: any(), steps: any() }
}

fn run_call(a0: impl FnMut() -> Box<dyn raftline::log::LogStorage>) -> Is<()> {
    raftline::testing::log_suite::run(a0).exactly()
}

fn run_with_call(
    a0: raftline::testing::log_suite::Options,
    a1: impl FnMut() -> Box<dyn raftline::log::LogStorage>,
) -> Is<()> {
    raftline::testing::log_suite::run_with(a0, a1).exactly()
}
