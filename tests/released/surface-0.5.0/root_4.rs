//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Cursor_traits_3(it: raftline::Cursor) -> impl From<u64> {
    it
}

fn Cursor_traits_4(it: raftline::Cursor) -> impl std::str::FromStr<Err = raftline::Error> {
    it
}

fn Cursor_traits_5(it: String) -> impl From<raftline::Cursor> {
    it
}

fn Cursor_traits_6(it: raftline::Cursor) -> impl TryFrom<String, Error = raftline::Error> {
    it
}

fn Difference_is_in_minority(a0: &raftline::Difference, a1: raftline::NodeId) -> Is<bool> {
    <raftline::Difference>::is_in_minority(a0, a1).exactly()
}

fn Difference_traits(
    it: raftline::Difference,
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

fn Difference_traits_2<'de>(it: raftline::Difference) -> impl serde::de::Deserialize<'de>
where
    raftline::Difference: Default,
{
    it
}

fn Difference_fields(it: raftline::Difference) {
    let _: Is<raftline::Index> = it.since.exactly();
    let _: Is<bool> = it.in_replies.exactly();
    let _: Is<raftline::Index> = it.equal_at.exactly();
    let _: Is<Vec<raftline::NodeId>> = it.majority.exactly();
    let _: Is<Vec<Vec<raftline::NodeId>>> = it.others.exactly();
    let _: Is<Vec<raftline::NodeId>> = it.copies.exactly();
    let _: Is<bool> = it.in_replay.exactly();
}

fn DigestView_new(
    a0: impl FnOnce(&mut raftline::StateHasher<'_>) -> raftline::Result<(), raftline::BoxError>
    + Send
    + 'static,
) -> Is<raftline::DigestView> {
    <raftline::DigestView>::new(a0).exactly()
}

fn DigestView_compute(a0: raftline::DigestView) -> Is<raftline::Result<u64, raftline::BoxError>> {
    <raftline::DigestView>::compute(a0).exactly()
}

fn DigestView_traits(it: raftline::DigestView) -> impl Send + Unpin + std::fmt::Debug {
    it
}

fn Durability_match(it: raftline::Durability) {
    match it {
        raftline::Durability::Fsync { .. } => {}
        raftline::Durability::Volatile { .. } => {}
    }
}

fn Durability_variants() {
    let _: raftline::Durability = raftline::Durability::Fsync;
    let _: raftline::Durability = raftline::Durability::Volatile;
}

fn Durability_traits(
    it: raftline::Durability,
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

fn Durability_traits_2<'de>(it: raftline::Durability) -> impl serde::de::Deserialize<'de> {
    it
}

fn Durable_reader<T, C>(
    a0: &raftline::Durable<raftline::typed::Database<raftline::redb::Redb<T>, C>>,
) -> Is<raftline::typed::Reader<raftline::redb::Redb<T>, C>>
where
    T: raftline::redb::StateMachine,
    C: raftline::typed::Codec,
{
    <raftline::Durable<raftline::typed::Database<raftline::redb::Redb<T>, C>>>::reader(a0).exactly()
}

fn Durable_answering_queries<T, C>(
    a0: raftline::Durable<raftline::typed::Database<raftline::redb::Redb<T>, C>>,
) -> Is<raftline::Durable<raftline::typed::Database<raftline::redb::Redb<T>, C>>>
where
    T: raftline::redb::StateMachine,
    C: raftline::typed::Codec,
    T: raftline::redb::Queries,
{
    <raftline::Durable<raftline::typed::Database<raftline::redb::Redb<T>, C>>>::answering_queries(
        a0,
    )
    .exactly()
}

fn Durable_reader_2<T, C>(
    a0: &raftline::Durable<raftline::typed::Database<raftline::sqlite::Sqlite<T>, C>>,
) -> Is<raftline::typed::Reader<raftline::sqlite::Sqlite<T>, C>>
where
    T: raftline::sqlite::StateMachine,
    C: raftline::typed::Codec,
{
    <raftline::Durable<raftline::typed::Database<raftline::sqlite::Sqlite<T>, C>>>::reader(a0)
        .exactly()
}

fn Durable_answering_queries_2<T, C>(
    a0: raftline::Durable<raftline::typed::Database<raftline::sqlite::Sqlite<T>, C>>,
) -> Is<raftline::Durable<raftline::typed::Database<raftline::sqlite::Sqlite<T>, C>>>
where
    T: raftline::sqlite::StateMachine,
    C: raftline::typed::Codec,
    T: raftline::sqlite::Queries,
{
    <raftline::Durable<raftline::typed::Database<raftline::sqlite::Sqlite<T>, C>>>::answering_queries(a0).exactly()
}

fn Durable_new<D>(a0: D) -> Is<raftline::Result<raftline::Durable<D>>>
where
    D: raftline::DurableStore,
{
    <raftline::Durable<D>>::new(a0).exactly()
}

fn Durable_traits<D>(it: raftline::Durable<D>) -> impl Send
where
    D: Send,
{
    it
}

fn Durable_traits_2<D>(it: raftline::Durable<D>) -> impl Sync
where
    D: Sync,
{
    it
}

fn Durable_traits_3<D>(it: raftline::Durable<D>) -> impl Unpin
where
    D: Unpin,
{
    it
}

fn Durable_traits_4<D>(it: raftline::Durable<D>) -> impl std::panic::UnwindSafe
where
    D: std::panic::UnwindSafe,
{
    it
}

fn Durable_traits_5<D>(it: raftline::Durable<D>) -> impl std::panic::RefUnwindSafe
where
    D: std::panic::RefUnwindSafe,
{
    it
}

fn Durable_traits_6<D>(it: raftline::Durable<D>) -> impl std::fmt::Debug
where
    D: std::fmt::Debug,
{
    it
}

fn Durable_traits_7<D>(it: raftline::Durable<D>) -> impl raftline::Store
where
    D: raftline::DurableStore,
{
    it
}

fn DurableStore_implies<This>(it: This) -> impl Send + Sync + 'static + raftline::DurableStore
where
    This: raftline::DurableStore,
{
    it
}

fn DurableStore_object<This>(it: &This) -> &dyn raftline::DurableStore
where
    This: raftline::DurableStore,
{
    it
}

fn DurableStore_mark<This>(
    a0: &This,
) -> Is<raftline::Result<Option<raftline::Mark>, raftline::BoxError>>
where
    This: raftline::DurableStore,
{
    <This as raftline::DurableStore>::mark(a0).exactly()
}

fn DurableStore_apply<This>(
    a0: &mut This,
    a1: &[raftline::Command<'_>],
    a2: raftline::Mark,
) -> Is<raftline::Result<Vec<raftline::Result<Vec<u8>, String>>, raftline::BoxError>>
where
    This: raftline::DurableStore,
{
    <This as raftline::DurableStore>::apply(a0, a1, a2).exactly()
}

fn DurableStore_query<This>(
    a0: &This,
    a1: &[u8],
) -> Is<raftline::Result<Vec<u8>, raftline::BoxError>>
where
    This: raftline::DurableStore,
{
    <This as raftline::DurableStore>::query(a0, a1).exactly()
}

fn DurableStore_capture<This>(
    a0: &This,
) -> Is<raftline::Result<raftline::Capture, raftline::BoxError>>
where
    This: raftline::DurableStore,
{
    <This as raftline::DurableStore>::capture(a0).exactly()
}

fn DurableStore_restore<This>(
    a0: &mut This,
    a1: &mut raftline::Snapshot,
    a2: raftline::Mark,
) -> Is<raftline::Result<(), raftline::BoxError>>
where
    This: raftline::DurableStore,
{
    <This as raftline::DurableStore>::restore(a0, a1, a2).exactly()
}

fn DurableStore_sync_through<This>(
    a0: &mut This,
    a1: raftline::Mark,
) -> Is<raftline::Result<bool, raftline::BoxError>>
where
    This: raftline::DurableStore,
{
    <This as raftline::DurableStore>::sync_through(a0, a1).exactly()
}

fn DurableStore_remembers_answers<This>(a0: &This) -> Is<bool>
where
    This: raftline::DurableStore,
{
    <This as raftline::DurableStore>::remembers_answers(a0).exactly()
}

fn DurableStore_digest<This>(
    a0: &This,
) -> Is<raftline::Result<Option<raftline::DigestView>, raftline::BoxError>>
where
    This: raftline::DurableStore,
{
    <This as raftline::DurableStore>::digest(a0).exactly()
}

fn DurableStore_holds_no_data<This>(a0: &This) -> Is<raftline::Result<bool, raftline::BoxError>>
where
    This: raftline::DurableStore,
{
    <This as raftline::DurableStore>::holds_no_data(a0).exactly()
}

fn DurableStore_replies_are_comparable<This>(a0: &This) -> Is<bool>
where
    This: raftline::DurableStore,
{
    <This as raftline::DurableStore>::replies_are_comparable(a0).exactly()
}

fn DurableStore_allows_split_entries<This>(a0: &This) -> Is<bool>
where
    This: raftline::DurableStore,
{
    <This as raftline::DurableStore>::allows_split_entries(a0).exactly()
}

fn DurableStore_commits_each_command<This>(a0: &This) -> Is<bool>
where
    This: raftline::DurableStore,
{
    <This as raftline::DurableStore>::commits_each_command(a0).exactly()
}

fn DurableStore_disk_path<This>(a0: &This) -> Is<Option<std::path::PathBuf>>
where
    This: raftline::DurableStore,
{
    <This as raftline::DurableStore>::disk_path(a0).exactly()
}

fn DurableStore_frees_space<This>(a0: &[u8]) -> Is<bool>
where
    This: raftline::DurableStore,
    This: Sized,
{
    <This as raftline::DurableStore>::frees_space(a0).exactly()
}

fn DurableStore_check<This>(a0: &[u8]) -> Is<raftline::Result<(), raftline::BoxError>>
where
    This: raftline::DurableStore,
    This: Sized,
{
    <This as raftline::DurableStore>::check(a0).exactly()
}

fn DurableStore_check_snapshot<This>(
    a0: &mut raftline::Snapshot,
) -> Is<raftline::Result<(), raftline::BoxError>>
where
    This: raftline::DurableStore,
    This: Sized,
{
    <This as raftline::DurableStore>::check_snapshot(a0).exactly()
}

#[derive(Debug)]
struct DurableStore_required<This>(This);
impl<This> raftline::DurableStore for DurableStore_required<This>
where
    This: Send + Sync + 'static + Sized,
{
    fn mark(self: &Self) -> raftline::Result<Option<raftline::Mark>, raftline::BoxError> {
        any()
    }
    fn apply(
        self: &mut Self,
        _: &[raftline::Command<'_>],
        _: raftline::Mark,
    ) -> raftline::Result<Vec<raftline::Result<Vec<u8>, String>>, raftline::BoxError> {
        any()
    }
    fn query(self: &Self, _: &[u8]) -> raftline::Result<Vec<u8>, raftline::BoxError> {
        any()
    }
    fn capture(self: &Self) -> raftline::Result<raftline::Capture, raftline::BoxError> {
        any()
    }
    fn restore(
        self: &mut Self,
        _: &mut raftline::Snapshot,
        _: raftline::Mark,
    ) -> raftline::Result<(), raftline::BoxError> {
        any()
    }
}

#[derive(Debug)]
struct DurableStore_whole<This>(This);
impl<This> raftline::DurableStore for DurableStore_whole<This>
where
    This: Send + Sync + 'static + Sized,
{
    fn mark(self: &Self) -> raftline::Result<Option<raftline::Mark>, raftline::BoxError> {
        any()
    }
    fn apply(
        self: &mut Self,
        _: &[raftline::Command<'_>],
        _: raftline::Mark,
    ) -> raftline::Result<Vec<raftline::Result<Vec<u8>, String>>, raftline::BoxError> {
        any()
    }
    fn query(self: &Self, _: &[u8]) -> raftline::Result<Vec<u8>, raftline::BoxError> {
        any()
    }
    fn capture(self: &Self) -> raftline::Result<raftline::Capture, raftline::BoxError> {
        any()
    }
    fn restore(
        self: &mut Self,
        _: &mut raftline::Snapshot,
        _: raftline::Mark,
    ) -> raftline::Result<(), raftline::BoxError> {
        any()
    }
    fn sync_through(
        self: &mut Self,
        _: raftline::Mark,
    ) -> raftline::Result<bool, raftline::BoxError> {
        any()
    }
    fn remembers_answers(self: &Self) -> bool {
        any()
    }
    fn digest(self: &Self) -> raftline::Result<Option<raftline::DigestView>, raftline::BoxError> {
        any()
    }
    fn holds_no_data(self: &Self) -> raftline::Result<bool, raftline::BoxError> {
        any()
    }
    fn replies_are_comparable(self: &Self) -> bool {
        any()
    }
    fn allows_split_entries(self: &Self) -> bool {
        any()
    }
    fn commits_each_command(self: &Self) -> bool {
        any()
    }
    fn disk_path(self: &Self) -> Option<std::path::PathBuf> {
        any()
    }
    fn frees_space(_: &[u8]) -> bool
    where
        Self: Sized,
    {
        any()
    }
    fn check(_: &[u8]) -> raftline::Result<(), raftline::BoxError>
    where
        Self: Sized,
    {
        any()
    }
    fn check_snapshot(_: &mut raftline::Snapshot) -> raftline::Result<(), raftline::BoxError>
    where
        Self: Sized,
    {
        any()
    }
}

fn DurableStore_traits<T, C>(
    it: raftline::typed::Database<raftline::redb::Redb<T>, C>,
) -> impl raftline::DurableStore
where
    T: raftline::redb::StateMachine,
    C: raftline::typed::Codec,
{
    it
}

fn DurableStore_traits_2<T, C>(
    it: raftline::typed::Database<raftline::sqlite::Sqlite<T>, C>,
) -> impl raftline::DurableStore
where
    T: raftline::sqlite::StateMachine,
    C: raftline::typed::Codec,
{
    it
}

fn Error_Rejected(it: raftline::Error) {
    if let raftline::Error::Rejected { 0: a0, .. } = it {
        let _: Is<String> = a0.exactly();
    }
}
