//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Mark_variants_3() {
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::SealedReopened;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::SilentLoss;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::Refused;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::RefusedStale;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::LongWait;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::CoveredWait;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::InboxFull;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::HealedSome;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::OldRefused;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::OldStops;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::VersionRaised;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::PausedLeader;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::ReadBack;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::DurableKeyAgain;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::KeyEarly;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::MixedAtOne;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::MixedAtTwo;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::ThreeReleases;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::FastClockLeads;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::HandedToHeavier;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::ForwardAbandoned;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::OrderedInParts;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::JobsSuperseded;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::RestoreSuperseded;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::Resynced;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::ResyncAbandoned;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::SkipAdvised;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::StatesCompared;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::NothingToCompare;
    let _: raftline::testing::sim::Mark = raftline::testing::sim::Mark::DivergenceNamed;
}

fn Mark_ALL() -> Is<&'static [raftline::testing::sim::Mark]> {
    const { <raftline::testing::sim::Mark>::ALL }.exactly()
}

fn Mark_text(a0: raftline::testing::sim::Mark) -> Is<&'static str> {
    <raftline::testing::sim::Mark>::text(a0).exactly()
}

fn Mark_traits(
    it: raftline::testing::sim::Mark,
) -> impl Clone
+ Copy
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

fn Marks_count(a0: &raftline::testing::sim::Marks, a1: raftline::testing::sim::Mark) -> Is<u64> {
    <raftline::testing::sim::Marks>::count(a0, a1).exactly()
}

fn Marks_missing(a0: &raftline::testing::sim::Marks) -> Is<Vec<raftline::testing::sim::Mark>> {
    <raftline::testing::sim::Marks>::missing(a0).exactly()
}

fn Marks_add(a0: &mut raftline::testing::sim::Marks, a1: &raftline::testing::sim::Marks) -> Is<()> {
    <raftline::testing::sim::Marks>::add(a0, a1).exactly()
}

fn Marks_traits(
    it: raftline::testing::sim::Marks,
) -> impl Clone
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

fn Plan_calm(a0: u64) -> Is<raftline::testing::sim::Plan> {
    <raftline::testing::sim::Plan>::calm(a0).exactly()
}

fn Plan_draw(a0: u64) -> Is<raftline::testing::sim::Plan> {
    <raftline::testing::sim::Plan>::draw(a0).exactly()
}

fn Plan_get(a0: &raftline::testing::sim::Plan, a1: raftline::testing::sim::Knob) -> Is<u64> {
    <raftline::testing::sim::Plan>::get(a0, a1).exactly()
}

fn Plan_set(
    a0: &mut raftline::testing::sim::Plan,
    a1: raftline::testing::sim::Knob,
    a2: u64,
) -> Is<()> {
    <raftline::testing::sim::Plan>::set(a0, a1, a2).exactly()
}

fn Plan_with(
    a0: raftline::testing::sim::Plan,
    a1: raftline::testing::sim::Knob,
    a2: u64,
) -> Is<raftline::testing::sim::Plan> {
    <raftline::testing::sim::Plan>::with(a0, a1, a2).exactly()
}

fn Plan_has_churn(a0: &raftline::testing::sim::Plan) -> Is<bool> {
    <raftline::testing::sim::Plan>::has_churn(a0).exactly()
}

fn Plan_faults(a0: &raftline::testing::sim::Plan) -> Is<Vec<raftline::testing::sim::Knob>> {
    <raftline::testing::sim::Plan>::faults(a0).exactly()
}

fn Plan_traits(
    it: raftline::testing::sim::Plan,
) -> impl Clone
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::fmt::Display
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Plan_traits_2(it: raftline::testing::sim::Plan) -> impl std::str::FromStr<Err = String> {
    it
}

fn Plan_fields(it: raftline::testing::sim::Plan) {
    let _: Is<u64> = it.seed.exactly();
}

fn Report_traits(
    it: raftline::testing::sim::Report,
) -> impl Clone
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Report_fields(it: raftline::testing::sim::Report) {
    let _: Is<raftline::testing::sim::Plan> = it.plan.exactly();
    let _: Is<u64> = it.simulated.exactly();
    let _: Is<raftline::testing::sim::Stats> = it.stats.exactly();
    let _: Is<raftline::testing::sim::Marks> = it.marks.exactly();
}

fn Report_literal() -> raftline::testing::sim::Report {
    raftline::testing::sim::Report { plan: any(), simulated: any(), stats: any(), marks: any() }
}

fn Stats_faults(a0: &raftline::testing::sim::Stats, a1: raftline::testing::sim::Knob) -> Is<u64> {
    <raftline::testing::sim::Stats>::faults(a0, a1).exactly()
}

fn Stats_traits(
    it: raftline::testing::sim::Stats,
) -> impl Clone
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

fn Stats_fields(it: raftline::testing::sim::Stats) {
    let _: Is<u64> = it.events.exactly();
    let _: Is<u64> = it.messages.exactly();
    let _: Is<u64> = it.syncs.exactly();
    let _: Is<u64> = it.starts.exactly();
    let _: Is<u64> = it.operations.exactly();
    let _: Is<u64> = it.succeeded.exactly();
    let _: Is<u64> = it.undecided.exactly();
    let _: Is<u64> = it.changes.exactly();
    let _: Is<u64> = it.cut_short.exactly();
    let _: Is<u64> = it.terms.exactly();
    let _: Is<u64> = it.digest.exactly();
}

fn Subject_typed<M>(
    a0: impl Fn() -> M + Send + 'static,
    a1: impl FnMut(&mut raftline::testing::rng::Rng) -> M::Command + Send + 'static,
) -> Is<raftline::testing::sim::Subject>
where
    M: raftline::StateMachine,
{
    <raftline::testing::sim::Subject>::typed::<M>(a0, a1).exactly()
}

fn Subject_new<S>(
    a0: impl Fn() -> S + Send + 'static,
    a1: impl FnMut(&mut raftline::testing::rng::Rng) -> Vec<u8> + Send + 'static,
    a2: impl FnMut(&mut raftline::testing::rng::Rng) -> Vec<u8> + Send + 'static,
) -> Is<raftline::testing::sim::Subject>
where
    S: raftline::Store,
{
    <raftline::testing::sim::Subject>::new::<S>(a0, a1, a2).exactly()
}

fn Subject_durable<S>(
    a0: impl Fn(raftline::NodeId, bool) -> S + Send + 'static,
    a1: impl FnMut(&mut raftline::testing::rng::Rng) -> Vec<u8> + Send + 'static,
    a2: impl FnMut(&mut raftline::testing::rng::Rng) -> Vec<u8> + Send + 'static,
) -> Is<raftline::testing::sim::Subject>
where
    S: raftline::Store,
{
    <raftline::testing::sim::Subject>::durable::<S>(a0, a1, a2).exactly()
}

fn Subject_traits(it: raftline::testing::sim::Subject) -> impl Send + Unpin + std::fmt::Debug {
    it
}

fn Summary_add(
    a0: &mut raftline::testing::sim::Summary,
    a1: &raftline::testing::sim::Report,
) -> Is<()> {
    <raftline::testing::sim::Summary>::add(a0, a1).exactly()
}

fn Summary_merge(
    a0: &mut raftline::testing::sim::Summary,
    a1: &raftline::testing::sim::Summary,
) -> Is<()> {
    <raftline::testing::sim::Summary>::merge(a0, a1).exactly()
}

fn Summary_hours(a0: &raftline::testing::sim::Summary) -> Is<f64> {
    <raftline::testing::sim::Summary>::hours(a0).exactly()
}

fn Summary_line(
    a0: &raftline::testing::sim::Summary,
    a1: std::time::Duration,
    a2: usize,
) -> Is<String> {
    <raftline::testing::sim::Summary>::line(a0, a1, a2).exactly()
}

fn Summary_traits(
    it: raftline::testing::sim::Summary,
) -> impl Clone
+ Default
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::fmt::Display
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Summary_fields(it: raftline::testing::sim::Summary) {
    let _: Is<u64> = it.seeds.exactly();
    let _: Is<u64> = it.churned.exactly();
    let _: Is<u64> = it.simulated.exactly();
    let _: Is<raftline::testing::sim::Stats> = it.stats.exactly();
    let _: Is<raftline::testing::sim::Marks> = it.marks.exactly();
}

fn Summary_literal() -> raftline::testing::sim::Summary {
    raftline::testing::sim::Summary {
        seeds: any(),
        churned: any(),
        simulated: any(),
        stats: any(),
        marks: any(),
    }
}

fn check_call(
    a0: impl IntoIterator<Item = u64>,
    a1: impl Fn() -> raftline::testing::sim::Subject,
) -> Is<std::result::Result<raftline::testing::sim::Summary, Box<raftline::testing::sim::Failure>>>
{
    raftline::testing::sim::check(a0, a1).exactly()
}

fn minimise_call(
    a0: &raftline::testing::sim::Plan,
) -> Is<Option<Box<raftline::testing::sim::Failure>>> {
    raftline::testing::sim::minimise(a0).exactly()
}

fn minimise_with_call(
    a0: &raftline::testing::sim::Plan,
    a1: impl Fn() -> raftline::testing::sim::Subject,
) -> Is<Option<Box<raftline::testing::sim::Failure>>> {
    raftline::testing::sim::minimise_with(a0, a1).exactly()
}

fn replay_call(
    a0: &raftline::testing::sim::Plan,
) -> Is<
    std::result::Result<
        (raftline::testing::sim::Report, String),
        Box<raftline::testing::sim::Failure>,
    >,
> {
    raftline::testing::sim::replay(a0).exactly()
}

fn replay_with_call(
    a0: &raftline::testing::sim::Plan,
    a1: raftline::testing::sim::Subject,
) -> Is<
    std::result::Result<
        (raftline::testing::sim::Report, String),
        Box<raftline::testing::sim::Failure>,
    >,
> {
    raftline::testing::sim::replay_with(a0, a1).exactly()
}

fn run_call(
    a0: &raftline::testing::sim::Plan,
) -> Is<std::result::Result<raftline::testing::sim::Report, Box<raftline::testing::sim::Failure>>> {
    raftline::testing::sim::run(a0).exactly()
}

fn run_with_call(
    a0: &raftline::testing::sim::Plan,
    a1: raftline::testing::sim::Subject,
) -> Is<std::result::Result<raftline::testing::sim::Report, Box<raftline::testing::sim::Failure>>> {
    raftline::testing::sim::run_with(a0, a1).exactly()
}

fn seeds_call(a0: u64) -> Is<std::ops::Range<u64>> {
    raftline::testing::sim::seeds(a0).exactly()
}
