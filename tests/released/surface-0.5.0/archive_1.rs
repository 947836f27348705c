//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn ArchivedCommand_traits(
    it: raftline::archive::ArchivedCommand,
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

fn ArchivedCommand_fields(it: raftline::archive::ArchivedCommand) {
    let _: Is<raftline::Index> = it.index.exactly();
    let _: Is<std::time::SystemTime> = it.time.exactly();
    let _: Is<bool> = it.is_after.exactly();
    let _: Is<bool> = it.is_skipped.exactly();
    let _: Is<Option<String>> = it.text.exactly();
}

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

async fn History_open<M>(
    a0: &raftline::archive::History,
    a1: raftline::archive::Point,
) -> Is<raftline::Result<raftline::archive::Past<M>>>
where
    M: raftline::typed::Replicated,
{
    <raftline::archive::History>::open::<M>(a0, a1).await.exactly()
}

fn History_open_is_send<M>(a0: &raftline::archive::History, a1: raftline::archive::Point)
where
    M: raftline::typed::Replicated + Send,
    M::Command: Send,
{
    send(<raftline::archive::History>::open::<M>(a0, a1))
}

async fn History_open_store(
    a0: &raftline::archive::History,
    a1: raftline::archive::Point,
) -> Is<raftline::Result<raftline::archive::PastStore>> {
    <raftline::archive::History>::open_store(a0, a1).await.exactly()
}

fn History_open_store_is_send(a0: &raftline::archive::History, a1: raftline::archive::Point) {
    send(<raftline::archive::History>::open_store(a0, a1))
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

fn History_group(
    a0: raftline::archive::History,
    a1: impl Into<String>,
) -> Is<raftline::archive::History> {
    <raftline::archive::History>::group(a0, a1).exactly()
}

fn History_foreign(a0: raftline::archive::History) -> Is<raftline::archive::History> {
    <raftline::archive::History>::foreign(a0).exactly()
}

fn History_cluster(
    a0: raftline::archive::History,
    a1: impl Into<String>,
) -> Is<raftline::archive::History> {
    <raftline::archive::History>::cluster(a0, a1).exactly()
}

fn History_force(a0: raftline::archive::History) -> Is<raftline::archive::History> {
    <raftline::archive::History>::force(a0).exactly()
}

fn History_progress(a0: &raftline::archive::History) -> Is<String> {
    <raftline::archive::History>::progress(a0).exactly()
}

async fn History_flush(
    a0: &raftline::archive::History,
) -> Is<raftline::Result<std::time::SystemTime>> {
    <raftline::archive::History>::flush(a0).await.exactly()
}

fn History_flush_is_send(a0: &raftline::archive::History) {
    send(<raftline::archive::History>::flush(a0))
}

async fn History_ranges(
    a0: &raftline::archive::History,
) -> Is<raftline::Result<Vec<raftline::archive::Range>>> {
    <raftline::archive::History>::ranges(a0).await.exactly()
}

fn History_ranges_is_send(a0: &raftline::archive::History) {
    send(<raftline::archive::History>::ranges(a0))
}

async fn History_commands(
    a0: &raftline::archive::History,
    a1: raftline::archive::Point,
    a2: usize,
) -> Is<raftline::Result<Vec<raftline::archive::ArchivedCommand>>> {
    <raftline::archive::History>::commands(a0, a1, a2).await.exactly()
}

fn History_commands_is_send(
    a0: &raftline::archive::History,
    a1: raftline::archive::Point,
    a2: usize,
) {
    send(<raftline::archive::History>::commands(a0, a1, a2))
}

async fn History_restore(
    a0: &raftline::archive::History,
    a1: raftline::archive::Point,
) -> Is<raftline::Result<raftline::archive::Restored>> {
    <raftline::archive::History>::restore(a0, a1).await.exactly()
}

fn History_restore_is_send(a0: &raftline::archive::History, a1: raftline::archive::Point) {
    send(<raftline::archive::History>::restore(a0, a1))
}

async fn History_verify(
    a0: &raftline::archive::History,
) -> Is<raftline::Result<raftline::archive::Verified>> {
    <raftline::archive::History>::verify(a0).await.exactly()
}

fn History_verify_is_send(a0: &raftline::archive::History) {
    send(<raftline::archive::History>::verify(a0))
}

fn History_traits(
    it: raftline::archive::History,
) -> impl Clone + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn Past_defaults<M>(
    it: Is<raftline::archive::Past<M>>,
) -> Is<raftline::archive::Past<M, raftline::typed::MessagePack>> {
    it
}

fn Past_index<M, C>(a0: &raftline::archive::Past<M, C>) -> Is<raftline::Index> {
    <raftline::archive::Past<M, C>>::index(a0).exactly()
}

async fn Past_query<M, C>(
    a0: &raftline::archive::Past<M, C>,
    a1: M::Query,
) -> Is<raftline::Result<M::Answer>>
where
    M: raftline::typed::Queryable,
    C: raftline::typed::Codec,
{
    <raftline::archive::Past<M, C>>::query(a0, a1).await.exactly()
}

fn Past_query_is_send<M, C>(a0: &raftline::archive::Past<M, C>, a1: M::Query)
where
    M: raftline::typed::Queryable + Send,
    C: raftline::typed::Codec + Send,
    M::Command: Send,
{
    send(<raftline::archive::Past<M, C>>::query(a0, a1))
}

fn Past_peek<M, C, R>(
    a0: &raftline::archive::Past<M, C>,
    a1: impl FnOnce(&M) -> R,
) -> Is<raftline::Result<R>>
where
    M: raftline::StateMachine,
    C: raftline::typed::Codec,
{
    <raftline::archive::Past<M, C>>::peek::<R>(a0, a1).exactly()
}

async fn Past_peek_2<M, C, R>(
    a0: &raftline::archive::Past<raftline::sqlite::Sqlite<M>, C>,
    a1: impl FnOnce(&raftline::sqlite::Transaction<'_>) -> raftline::Result<R> + Send + 'static,
) -> Is<raftline::Result<R>>
where
    M: raftline::sqlite::StateMachine,
    C: raftline::typed::Codec,
    R: Send + 'static,
{
    <raftline::archive::Past<raftline::sqlite::Sqlite<M>, C>>::peek::<R>(a0, a1).await.exactly()
}

fn Past_peek_is_send<M, C, R>(
    a0: &raftline::archive::Past<raftline::sqlite::Sqlite<M>, C>,
    a1: impl FnOnce(&raftline::sqlite::Transaction<'_>) -> raftline::Result<R> + Send + 'static,
) where
    M: raftline::sqlite::StateMachine + Send,
    C: raftline::typed::Codec + Send,
    R: Send + 'static,
{
    send(<raftline::archive::Past<raftline::sqlite::Sqlite<M>, C>>::peek::<R>(a0, a1))
}

async fn Past_peek_3<M, C, R>(
    a0: &raftline::archive::Past<raftline::redb::Redb<M>, C>,
    a1: impl FnOnce(&raftline::redb::ReadTransaction) -> raftline::Result<R> + Send + 'static,
) -> Is<raftline::Result<R>>
where
    M: raftline::redb::StateMachine,
    C: raftline::typed::Codec,
    R: Send + 'static,
{
    <raftline::archive::Past<raftline::redb::Redb<M>, C>>::peek::<R>(a0, a1).await.exactly()
}

fn Past_peek_is_send_2<M, C, R>(
    a0: &raftline::archive::Past<raftline::redb::Redb<M>, C>,
    a1: impl FnOnce(&raftline::redb::ReadTransaction) -> raftline::Result<R> + Send + 'static,
) where
    M: raftline::redb::StateMachine + Send,
    C: raftline::typed::Codec + Send,
    R: Send + 'static,
{
    send(<raftline::archive::Past<raftline::redb::Redb<M>, C>>::peek::<R>(a0, a1))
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

fn Past_traits_3<M, C>(it: raftline::archive::Past<M, C>) -> impl Unpin
where
    C: Unpin,
{
    it
}

fn Past_traits_4<M, C>(it: raftline::archive::Past<M, C>) -> impl std::fmt::Debug {
    it
}

fn PastStore_index(a0: &raftline::archive::PastStore) -> Is<raftline::Index> {
    <raftline::archive::PastStore>::index(a0).exactly()
}

async fn PastStore_query(
    a0: &raftline::archive::PastStore,
    a1: impl Into<Vec<u8>>,
) -> Is<raftline::Result<Vec<u8>>> {
    <raftline::archive::PastStore>::query(a0, a1).await.exactly()
}

fn PastStore_query_is_send(a0: &raftline::archive::PastStore, a1: impl Into<Vec<u8>> + Send) {
    send(<raftline::archive::PastStore>::query(a0, a1))
}

fn PastStore_typed<M, C>(
    a0: raftline::archive::PastStore,
) -> Is<raftline::Result<raftline::archive::Past<M, C>>>
where
    M: raftline::typed::Replicated,
    C: raftline::typed::Codec,
{
    <raftline::archive::PastStore>::typed::<M, C>(a0).exactly()
}

fn PastStore_traits(
    it: raftline::archive::PastStore,
) -> impl Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn Point_Time(it: raftline::archive::Point) {
    if let raftline::archive::Point::Time { 0: a0, .. } = it {
        let _: Is<std::time::SystemTime> = a0.exactly();
    }
}

fn Point_Index(it: raftline::archive::Point) {
    if let raftline::archive::Point::Index { 0: a0, .. } = it {
        let _: Is<raftline::Index> = a0.exactly();
    }
}

fn Point_Undo(it: raftline::archive::Point) {
    if let raftline::archive::Point::Undo { 0: a0, .. } = it {
        let _: Is<std::time::SystemTime> = a0.exactly();
    }
}

fn Point_match(it: raftline::archive::Point) {
    match it {
        raftline::archive::Point::Latest { .. } => {}
        raftline::archive::Point::Time { .. } => {}
        raftline::archive::Point::Index { .. } => {}
        raftline::archive::Point::Undo { .. } => {}
        _ => {}
    }
}

fn Point_variants() {
    let _: raftline::archive::Point = raftline::archive::Point::Latest;
    let _: raftline::archive::Point = raftline::archive::Point::Time(any());
    let _: raftline::archive::Point = raftline::archive::Point::Index(any());
    let _: raftline::archive::Point = raftline::archive::Point::Undo(any());
}

fn Point_traits(
    it: raftline::archive::Point,
) -> impl Clone
+ Copy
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

fn Point_traits_2(it: raftline::archive::Point) -> impl std::str::FromStr<Err = raftline::Error> {
    it
}

fn Range_traits(
    it: raftline::archive::Range,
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

fn Range_fields(it: raftline::archive::Range) {
    let _: Is<Option<String>> = it.group.exactly();
    let _: Is<std::time::SystemTime> = it.from.exactly();
    let _: Is<std::time::SystemTime> = it.to.exactly();
    let _: Is<raftline::Index> = it.first_index.exactly();
    let _: Is<raftline::Index> = it.last_index.exactly();
    let _: Is<raftline::archive::RangeEnd> = it.end.exactly();
    let _: Is<bool> = it.is_suspect.exactly();
    let _: Is<Option<raftline::archive::Point>> = it.undo.exactly();
}

fn RangeEnd_match(it: raftline::archive::RangeEnd) {
    match it {
        raftline::archive::RangeEnd::Open { .. } => {}
        raftline::archive::RangeEnd::Gap { .. } => {}
        raftline::archive::RangeEnd::Restore { .. } => {}
        raftline::archive::RangeEnd::Deletion { .. } => {}
        _ => {}
    }
}

fn RangeEnd_variants() {
    let _: raftline::archive::RangeEnd = raftline::archive::RangeEnd::Open;
    let _: raftline::archive::RangeEnd = raftline::archive::RangeEnd::Gap;
    let _: raftline::archive::RangeEnd = raftline::archive::RangeEnd::Restore;
    let _: raftline::archive::RangeEnd = raftline::archive::RangeEnd::Deletion;
}

fn RangeEnd_traits(
    it: raftline::archive::RangeEnd,
) -> impl Clone
+ Copy
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ serde::Serialize
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}
