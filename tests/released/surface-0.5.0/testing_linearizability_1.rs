//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Call_Write<W, R>(it: raftline::testing::linearizability::Call<W, R>) {
    if let raftline::testing::linearizability::Call::Write { 0: a0, .. } = it {
        let _: Is<W> = a0.exactly();
    }
}

fn Call_Read<W, R>(it: raftline::testing::linearizability::Call<W, R>) {
    if let raftline::testing::linearizability::Call::Read { 0: a0, .. } = it {
        let _: Is<R> = a0.exactly();
    }
}

fn Call_match<W, R>(it: raftline::testing::linearizability::Call<W, R>) {
    match it {
        raftline::testing::linearizability::Call::Write { .. } => {}
        raftline::testing::linearizability::Call::Read { .. } => {}
    }
}

fn Call_variants<W, R>() {
    let _: raftline::testing::linearizability::Call<W, R> =
        raftline::testing::linearizability::Call::Write(any());
    let _: raftline::testing::linearizability::Call<W, R> =
        raftline::testing::linearizability::Call::Read(any());
}

fn Call_traits<W, R>(it: raftline::testing::linearizability::Call<W, R>) -> impl Send
where
    W: Send,
    R: Send,
{
    it
}

fn Call_traits_2<W, R>(it: raftline::testing::linearizability::Call<W, R>) -> impl Sync
where
    W: Sync,
    R: Sync,
{
    it
}

fn Call_traits_3<W, R>(it: raftline::testing::linearizability::Call<W, R>) -> impl Unpin
where
    W: Unpin,
    R: Unpin,
{
    it
}

fn Call_traits_4<W, R>(
    it: raftline::testing::linearizability::Call<W, R>,
) -> impl std::panic::UnwindSafe
where
    W: std::panic::UnwindSafe,
    R: std::panic::UnwindSafe,
{
    it
}

fn Call_traits_5<W, R>(
    it: raftline::testing::linearizability::Call<W, R>,
) -> impl std::panic::RefUnwindSafe
where
    W: std::panic::RefUnwindSafe,
    R: std::panic::RefUnwindSafe,
{
    it
}

fn Call_traits_6<W, R>(it: raftline::testing::linearizability::Call<W, R>) -> impl Clone
where
    W: Clone,
    R: Clone,
{
    it
}

fn Call_traits_7<W, R>(it: raftline::testing::linearizability::Call<W, R>) -> impl std::fmt::Debug
where
    W: std::fmt::Debug,
    R: std::fmt::Debug,
{
    it
}

fn Call_traits_8<W, R>(it: raftline::testing::linearizability::Call<W, R>) -> impl PartialEq
where
    W: PartialEq,
    R: PartialEq,
{
    it
}

fn Call_traits_9<W, R>(it: raftline::testing::linearizability::Call<W, R>) -> impl Eq
where
    W: Eq,
    R: Eq,
{
    it
}

fn Call_traits_10<W, R>(it: raftline::testing::linearizability::Call<W, R>) -> impl std::hash::Hash
where
    W: std::hash::Hash,
    R: std::hash::Hash,
{
    it
}

fn Call_traits_11<W, R>(it: raftline::testing::linearizability::Call<W, R>) -> impl serde::Serialize
where
    W: serde::Serialize,
    R: serde::Serialize,
{
    it
}

fn Call_traits_12<'de, W, R>(
    it: raftline::testing::linearizability::Call<W, R>,
) -> impl serde::de::Deserialize<'de>
where
    W: serde::de::Deserialize<'de>,
    R: serde::de::Deserialize<'de>,
{
    it
}

fn History_new<W, R, A>() -> Is<raftline::testing::linearizability::History<W, R, A>> {
    <raftline::testing::linearizability::History<W, R, A>>::new().exactly()
}

fn History_invoke<W, R, A>(
    a0: &mut raftline::testing::linearizability::History<W, R, A>,
    a1: u64,
    a2: raftline::testing::linearizability::Call<W, R>,
    a3: u64,
) -> Is<raftline::testing::linearizability::OpId> {
    <raftline::testing::linearizability::History<W, R, A>>::invoke(a0, a1, a2, a3).exactly()
}

fn History_ok<W, R, A>(
    a0: &mut raftline::testing::linearizability::History<W, R, A>,
    a1: raftline::testing::linearizability::OpId,
    a2: A,
    a3: u64,
) -> Is<()> {
    <raftline::testing::linearizability::History<W, R, A>>::ok(a0, a1, a2, a3).exactly()
}

fn History_ok_at<W, R, A>(
    a0: &mut raftline::testing::linearizability::History<W, R, A>,
    a1: raftline::testing::linearizability::OpId,
    a2: A,
    a3: raftline::Index,
    a4: u64,
) -> Is<()> {
    <raftline::testing::linearizability::History<W, R, A>>::ok_at(a0, a1, a2, a3, a4).exactly()
}

fn History_not_applied<W, R, A>(
    a0: &mut raftline::testing::linearizability::History<W, R, A>,
    a1: raftline::testing::linearizability::OpId,
    a2: u64,
) -> Is<()> {
    <raftline::testing::linearizability::History<W, R, A>>::not_applied(a0, a1, a2).exactly()
}

fn History_unknown<W, R, A>(
    a0: &mut raftline::testing::linearizability::History<W, R, A>,
    a1: raftline::testing::linearizability::OpId,
    a2: u64,
) -> Is<()> {
    <raftline::testing::linearizability::History<W, R, A>>::unknown(a0, a1, a2).exactly()
}

fn History_push<W, R, A>(
    a0: &mut raftline::testing::linearizability::History<W, R, A>,
    a1: raftline::testing::linearizability::Operation<W, R, A>,
) -> Is<raftline::testing::linearizability::OpId> {
    <raftline::testing::linearizability::History<W, R, A>>::push(a0, a1).exactly()
}

fn History_operations<'this, W, R, A>(
    a0: &'this raftline::testing::linearizability::History<W, R, A>,
) -> Is<&'this [raftline::testing::linearizability::Operation<W, R, A>]> {
    <raftline::testing::linearizability::History<W, R, A>>::operations(a0).exactly()
}

fn History_len<W, R, A>(a0: &raftline::testing::linearizability::History<W, R, A>) -> Is<usize> {
    <raftline::testing::linearizability::History<W, R, A>>::len(a0).exactly()
}

fn History_is_empty<W, R, A>(
    a0: &raftline::testing::linearizability::History<W, R, A>,
) -> Is<bool> {
    <raftline::testing::linearizability::History<W, R, A>>::is_empty(a0).exactly()
}

fn History_traits<W, R, A>(it: raftline::testing::linearizability::History<W, R, A>) -> impl Send
where
    W: Send,
    R: Send,
    A: Send,
{
    it
}

fn History_traits_2<W, R, A>(it: raftline::testing::linearizability::History<W, R, A>) -> impl Sync
where
    W: Sync,
    R: Sync,
    A: Sync,
{
    it
}

fn History_traits_3<W, R, A>(it: raftline::testing::linearizability::History<W, R, A>) -> impl Unpin
where
    W: Unpin,
    R: Unpin,
    A: Unpin,
{
    it
}

fn History_traits_4<W, R, A>(
    it: raftline::testing::linearizability::History<W, R, A>,
) -> impl std::panic::UnwindSafe
where
    W: std::panic::UnwindSafe,
    R: std::panic::UnwindSafe,
    A: std::panic::UnwindSafe,
{
    it
}

fn History_traits_5<W, R, A>(
    it: raftline::testing::linearizability::History<W, R, A>,
) -> impl std::panic::RefUnwindSafe
where
    W: std::panic::RefUnwindSafe,
    R: std::panic::RefUnwindSafe,
    A: std::panic::RefUnwindSafe,
{
    it
}

fn History_traits_6<W, R, A>(it: raftline::testing::linearizability::History<W, R, A>) -> impl Clone
where
    W: Clone,
    R: Clone,
    A: Clone,
{
    it
}

fn History_traits_7<W, R, A>(
    it: raftline::testing::linearizability::History<W, R, A>,
) -> impl std::fmt::Debug
where
    W: std::fmt::Debug,
    R: std::fmt::Debug,
    A: std::fmt::Debug,
{
    it
}

fn History_traits_8<W, R, A>(
    it: raftline::testing::linearizability::History<W, R, A>,
) -> impl PartialEq
where
    W: PartialEq,
    R: PartialEq,
    A: PartialEq,
{
    it
}

fn History_traits_9<W, R, A>(it: raftline::testing::linearizability::History<W, R, A>) -> impl Eq
where
    W: Eq,
    R: Eq,
    A: Eq,
{
    it
}

fn History_traits_10<W, R, A>(
    it: raftline::testing::linearizability::History<W, R, A>,
) -> impl serde::Serialize
where
    W: serde::Serialize,
    R: serde::Serialize,
    A: serde::Serialize,
{
    it
}

fn History_traits_11<'de, W, R, A>(
    it: raftline::testing::linearizability::History<W, R, A>,
) -> impl serde::de::Deserialize<'de>
where
    W: serde::de::Deserialize<'de>,
    R: serde::de::Deserialize<'de>,
    A: serde::de::Deserialize<'de>,
{
    it
}

fn History_traits_12<W, R, A>(
    it: raftline::testing::linearizability::History<W, R, A>,
) -> impl Default {
    it
}

fn HistoryOf_alias<M>(
    it: Is<Box<raftline::testing::linearizability::HistoryOf<M>>>,
) -> Is<
    Box<
        raftline::testing::linearizability::History<
            <M as raftline::testing::linearizability::Model>::Write,
            <M as raftline::testing::linearizability::Model>::Read,
            <M as raftline::testing::linearizability::Model>::Answer,
        >,
    >,
>
where
    M: raftline::testing::linearizability::Model,
{
    it
}

fn Limits_traits(
    it: raftline::testing::linearizability::Limits,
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

fn Limits_fields(it: raftline::testing::linearizability::Limits) {
    let _: Is<u64> = it.steps.exactly();
}

fn Limits_literal() -> raftline::testing::linearizability::Limits {
    raftline::testing::linearizability::Limits { steps: any() }
}

fn LogEntry_traits<W>(it: raftline::testing::linearizability::LogEntry<W>) -> impl Send
where
    W: Send,
{
    it
}

fn LogEntry_traits_2<W>(it: raftline::testing::linearizability::LogEntry<W>) -> impl Sync
where
    W: Sync,
{
    it
}

fn LogEntry_traits_3<W>(it: raftline::testing::linearizability::LogEntry<W>) -> impl Unpin
where
    W: Unpin,
{
    it
}

fn LogEntry_traits_4<W>(
    it: raftline::testing::linearizability::LogEntry<W>,
) -> impl std::panic::UnwindSafe
where
    W: std::panic::UnwindSafe,
{
    it
}

fn LogEntry_traits_5<W>(
    it: raftline::testing::linearizability::LogEntry<W>,
) -> impl std::panic::RefUnwindSafe
where
    W: std::panic::RefUnwindSafe,
{
    it
}

fn LogEntry_traits_6<W>(it: raftline::testing::linearizability::LogEntry<W>) -> impl Clone
where
    W: Clone,
{
    it
}

fn LogEntry_traits_7<W>(it: raftline::testing::linearizability::LogEntry<W>) -> impl std::fmt::Debug
where
    W: std::fmt::Debug,
{
    it
}

fn LogEntry_traits_8<W>(it: raftline::testing::linearizability::LogEntry<W>) -> impl PartialEq
where
    W: PartialEq,
{
    it
}

fn LogEntry_traits_9<W>(it: raftline::testing::linearizability::LogEntry<W>) -> impl Eq
where
    W: Eq,
{
    it
}

fn LogEntry_traits_10<W>(
    it: raftline::testing::linearizability::LogEntry<W>,
) -> impl std::hash::Hash
where
    W: std::hash::Hash,
{
    it
}

fn LogEntry_traits_11<W>(
    it: raftline::testing::linearizability::LogEntry<W>,
) -> impl serde::Serialize
where
    W: serde::Serialize,
{
    it
}

fn LogEntry_traits_12<'de, W>(
    it: raftline::testing::linearizability::LogEntry<W>,
) -> impl serde::de::Deserialize<'de>
where
    W: serde::de::Deserialize<'de>,
{
    it
}

fn LogEntry_fields<W>(it: raftline::testing::linearizability::LogEntry<W>) {
    let _: Is<raftline::Index> = it.index.exactly();
    let _: Is<W> = it.write.exactly();
}

fn LogEntry_literal<W>() -> raftline::testing::linearizability::LogEntry<W> {
    raftline::testing::linearizability::LogEntry { index: any(), write: any() }
}

fn Model_implies<This>(it: This) -> impl raftline::testing::linearizability::Model
where
    This: raftline::testing::linearizability::Model,
{
    it
}

fn Model_object<This>(
    it: &This,
) -> &dyn raftline::testing::linearizability::Model<
    State = This::State,
    Write = This::Write,
    Read = This::Read,
    Answer = This::Answer,
>
where
    This: raftline::testing::linearizability::Model,
{
    it
}

fn Model_State<This>(it: This::State) -> impl Clone + Eq + std::hash::Hash + std::fmt::Debug + Sized
where
    This: raftline::testing::linearizability::Model,
{
    it
}
