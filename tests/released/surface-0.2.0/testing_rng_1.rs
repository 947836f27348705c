//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Rng_pick<T>(a0: &mut raftline::testing::rng::Rng, a1: &[T]) -> Is<T>
where
    T: Copy,
{
    <raftline::testing::rng::Rng>::pick::<T>(a0, a1).exactly()
}
