//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Rng_new(a0: u64) -> Is<raftline::testing::rng::Rng> {
    <raftline::testing::rng::Rng>::new(a0).exactly()
}

fn Rng_next_u64(a0: &mut raftline::testing::rng::Rng) -> Is<u64> {
    <raftline::testing::rng::Rng>::next_u64(a0).exactly()
}

fn Rng_below(a0: &mut raftline::testing::rng::Rng, a1: u64) -> Is<u64> {
    <raftline::testing::rng::Rng>::below(a0, a1).exactly()
}

fn Rng_one_in(a0: &mut raftline::testing::rng::Rng, a1: u64) -> Is<bool> {
    <raftline::testing::rng::Rng>::one_in(a0, a1).exactly()
}

fn Rng_pick<T>(a0: &mut raftline::testing::rng::Rng, a1: &[T]) -> Is<T>
where
    T: Copy,
{
    <raftline::testing::rng::Rng>::pick::<T>(a0, a1).exactly()
}

fn Rng_traits(
    it: raftline::testing::rng::Rng,
) -> impl Clone
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}
