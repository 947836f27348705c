//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Gap_traits(
    it: raftline::archive::Gap,
) -> impl Clone
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ serde::Serialize
+ std::fmt::Debug
+ std::fmt::Display
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Gap_fields(it: raftline::archive::Gap) {
    let _: Is<Option<String>> = it.group.exactly();
    let _: Is<std::time::SystemTime> = it.from.exactly();
    let _: Is<std::time::SystemTime> = it.to.exactly();
}

async fn History_gaps(
    a0: &raftline::archive::History,
) -> Is<raftline::Result<Vec<raftline::archive::Gap>>> {
    <raftline::archive::History>::gaps(a0).await.exactly()
}

fn History_gaps_is_send(a0: &raftline::archive::History) {
    send(<raftline::archive::History>::gaps(a0))
}

async fn History_rehearse(
    a0: &raftline::archive::History,
    a1: raftline::archive::Point,
) -> Is<raftline::Result<raftline::archive::Rehearsed>> {
    <raftline::archive::History>::rehearse(a0, a1).await.exactly()
}

fn History_rehearse_is_send(a0: &raftline::archive::History, a1: raftline::archive::Point) {
    send(<raftline::archive::History>::rehearse(a0, a1))
}

async fn History_unfinished(
    a0: &raftline::archive::History,
) -> Is<raftline::Result<Option<String>>> {
    <raftline::archive::History>::unfinished(a0).await.exactly()
}

fn History_unfinished_is_send(a0: &raftline::archive::History) {
    send(<raftline::archive::History>::unfinished(a0))
}

async fn History_resume(
    a0: &raftline::archive::History,
) -> Is<raftline::Result<raftline::archive::Restored>> {
    <raftline::archive::History>::resume(a0).await.exactly()
}

fn History_resume_is_send(a0: &raftline::archive::History) {
    send(<raftline::archive::History>::resume(a0))
}

async fn History_undo(
    a0: &raftline::archive::History,
) -> Is<raftline::Result<raftline::archive::Restored>> {
    <raftline::archive::History>::undo(a0).await.exactly()
}

fn History_undo_is_send(a0: &raftline::archive::History) {
    send(<raftline::archive::History>::undo(a0))
}

async fn History_abandon(a0: &raftline::archive::History) -> Is<raftline::Result<()>> {
    <raftline::archive::History>::abandon(a0).await.exactly()
}

fn History_abandon_is_send(a0: &raftline::archive::History) {
    send(<raftline::archive::History>::abandon(a0))
}

fn Past_traits<M, C>(it: raftline::archive::Past<M, C>) -> impl Send
where
    C: Send,
    M: Send + Sync,
{
    it
}

fn Past_traits_2<M, C>(it: raftline::archive::Past<M, C>) -> impl Sync
where
    C: Sync,
    M: Send + Sync,
{
    it
}

fn Rehearsed_traits(
    it: raftline::archive::Rehearsed,
) -> impl Clone
+ Default
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ serde::Serialize
+ std::fmt::Debug
+ std::fmt::Display
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Rehearsed_fields(it: raftline::archive::Rehearsed) {
    let _: Is<u64> = it.rebuilt.exactly();
    let _: Is<u64> = it.compared.exactly();
    let _: Is<Vec<String>> = it.problems.exactly();
}

fn Verified_fields(it: raftline::archive::Verified) {
    let _: Is<String> = it.cluster.exactly();
    let _: Is<std::time::SystemTime> = it.newest.exactly();
    let _: Is<u64> = it.bytes.exactly();
    let _: Is<u64> = it.gaps.exactly();
    let _: Is<Vec<raftline::archive::Gap>> = it.all_gaps.exactly();
    let _: Is<Vec<String>> = it.problems.exactly();
}
