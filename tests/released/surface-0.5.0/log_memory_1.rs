//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn MemoryLog_new() -> Is<raftline::log::memory::MemoryLog> {
    <raftline::log::memory::MemoryLog>::new().exactly()
}

fn MemoryLog_traits(
    it: raftline::log::memory::MemoryLog,
) -> impl Clone
+ Default
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}
