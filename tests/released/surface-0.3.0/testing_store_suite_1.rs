//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Law_match(it: raftline::testing::store_suite::Law) {
    match it {
        raftline::testing::store_suite::Law::Total { .. } => {}
        raftline::testing::store_suite::Law::StartsEmpty { .. } => {}
        raftline::testing::store_suite::Law::Deterministic { .. } => {}
        raftline::testing::store_suite::Law::BatchIsOneByOne { .. } => {}
        raftline::testing::store_suite::Law::QueryIsPure { .. } => {}
        raftline::testing::store_suite::Law::QueriesRunTogether { .. } => {}
        raftline::testing::store_suite::Law::SnapshotIsPure { .. } => {}
        raftline::testing::store_suite::Law::ViewStaysAsItIs { .. } => {}
        raftline::testing::store_suite::Law::RestoreIsExact { .. } => {}
        raftline::testing::store_suite::Law::RestoreReplaces { .. } => {}
        raftline::testing::store_suite::Law::RestoredGoesOn { .. } => {}
        raftline::testing::store_suite::Law::SnapshotAgain { .. } => {}
        raftline::testing::store_suite::Law::CrashRecovers { .. } => {}
        raftline::testing::store_suite::Law::KeepsItsDirectory { .. } => {}
        raftline::testing::store_suite::Law::AppliedIsTrue { .. } => {}
        raftline::testing::store_suite::Law::CheckIsPure { .. } => {}
        raftline::testing::store_suite::Law::DigestIsStable { .. } => {}
        raftline::testing::store_suite::Law::KeysAreRemembered { .. } => {}
        _ => {}
    }
}

fn Law_variants() {
    let _: raftline::testing::store_suite::Law = raftline::testing::store_suite::Law::Total;
    let _: raftline::testing::store_suite::Law = raftline::testing::store_suite::Law::StartsEmpty;
    let _: raftline::testing::store_suite::Law = raftline::testing::store_suite::Law::Deterministic;
    let _: raftline::testing::store_suite::Law =
        raftline::testing::store_suite::Law::BatchIsOneByOne;
    let _: raftline::testing::store_suite::Law = raftline::testing::store_suite::Law::QueryIsPure;
    let _: raftline::testing::store_suite::Law =
        raftline::testing::store_suite::Law::QueriesRunTogether;
    let _: raftline::testing::store_suite::Law =
        raftline::testing::store_suite::Law::SnapshotIsPure;
    let _: raftline::testing::store_suite::Law =
        raftline::testing::store_suite::Law::ViewStaysAsItIs;
    let _: raftline::testing::store_suite::Law =
        raftline::testing::store_suite::Law::RestoreIsExact;
    let _: raftline::testing::store_suite::Law =
        raftline::testing::store_suite::Law::RestoreReplaces;
    let _: raftline::testing::store_suite::Law =
        raftline::testing::store_suite::Law::RestoredGoesOn;
    let _: raftline::testing::store_suite::Law = raftline::testing::store_suite::Law::SnapshotAgain;
    let _: raftline::testing::store_suite::Law = raftline::testing::store_suite::Law::CrashRecovers;
    let _: raftline::testing::store_suite::Law =
        raftline::testing::store_suite::Law::KeepsItsDirectory;
    let _: raftline::testing::store_suite::Law = raftline::testing::store_suite::Law::AppliedIsTrue;
    let _: raftline::testing::store_suite::Law = raftline::testing::store_suite::Law::CheckIsPure;
    let _: raftline::testing::store_suite::Law =
        raftline::testing::store_suite::Law::DigestIsStable;
    let _: raftline::testing::store_suite::Law =
        raftline::testing::store_suite::Law::KeysAreRemembered;
}

fn check_typed_call<M>(
    a0: impl FnMut() -> M + Send + 'static,
    a1: impl FnMut(&mut raftline::testing::rng::Rng) -> M::Command + Send + 'static,
    a2: impl IntoIterator<Item = u64, IntoIter: Send + 'static>,
) -> Is<()>
where
    M: raftline::StateMachine,
{
    raftline::testing::store_suite::check_typed::<M>(a0, a1, a2).exactly()
}

fn find_typed_call<M>(
    a0: impl FnMut() -> M + Send + 'static,
    a1: impl FnMut(&mut raftline::testing::rng::Rng) -> M::Command + Send + 'static,
    a2: impl IntoIterator<Item = u64, IntoIter: Send + 'static>,
) -> Is<std::result::Result<(), raftline::testing::store_suite::Broken>>
where
    M: raftline::StateMachine,
{
    raftline::testing::store_suite::find_typed::<M>(a0, a1, a2).exactly()
}
