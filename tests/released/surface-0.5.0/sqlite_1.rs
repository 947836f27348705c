//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Queries_implies<This>(
    it: This,
) -> impl raftline::sqlite::StateMachine + raftline::sqlite::Queries
where
    This: raftline::sqlite::Queries,
{
    it
}

fn Queries_Query<This>(
    it: This::Query,
) -> impl serde::Serialize + serde::de::DeserializeOwned + Send + 'static + Sized
where
    This: raftline::sqlite::Queries,
{
    it
}

fn Queries_Answer<This>(
    it: This::Answer,
) -> impl serde::Serialize + serde::de::DeserializeOwned + Send + 'static + Sized
where
    This: raftline::sqlite::Queries,
{
    it
}

fn Queries_query<This>(
    a0: &This,
    a1: &raftline::sqlite::Transaction<'_>,
    a2: This::Query,
) -> Is<raftline::Result<This::Answer>>
where
    This: raftline::sqlite::Queries,
{
    <This as raftline::sqlite::Queries>::query(a0, a1, a2).exactly()
}

#[derive(Debug)]
struct Queries_required<This, Query, Answer>(This, fn() -> Query, fn() -> Answer);
impl<This, Query, Answer> raftline::sqlite::Queries for Queries_required<This, Query, Answer>
where
    This: raftline::sqlite::StateMachine + Sized,
    Query: serde::Serialize + serde::de::DeserializeOwned + Send + 'static + Sized,
    Answer: serde::Serialize + serde::de::DeserializeOwned + Send + 'static + Sized,
    Self: raftline::sqlite::StateMachine,
{
    type Query = Query;
    type Answer = Answer;
    fn query(
        self: &Self,
        _: &raftline::sqlite::Transaction<'_>,
        _: Self::Query,
    ) -> raftline::Result<Self::Answer> {
        any()
    }
}

fn Sqlite_traits<M>(it: raftline::sqlite::Sqlite<M>) -> impl Send + Sync
where
    M: Sync + Send,
{
    it
}

fn Sqlite_traits_2<M>(it: raftline::sqlite::Sqlite<M>) -> impl Unpin + std::fmt::Debug {
    it
}

fn Sqlite_traits_3<M>(
    it: raftline::sqlite::Sqlite<M>,
) -> impl raftline::typed::Replicated<
    Command = <M as raftline::sqlite::StateMachine>::Command,
    Reply = <M as raftline::sqlite::StateMachine>::Reply,
>
where
    M: raftline::sqlite::StateMachine,
{
    it
}

fn Sqlite_traits_4<M>(
    it: raftline::sqlite::Sqlite<M>,
) -> impl raftline::typed::Queryable<
    Query = <M as raftline::sqlite::Queries>::Query,
    Answer = <M as raftline::sqlite::Queries>::Answer,
>
where
    M: raftline::sqlite::Queries,
{
    it
}

fn StateMachine_implies<This>(
    it: This,
) -> impl Send + Sync + 'static + raftline::sqlite::StateMachine
where
    This: raftline::sqlite::StateMachine,
{
    it
}

fn StateMachine_Command<This>(
    it: This::Command,
) -> impl serde::Serialize + serde::de::DeserializeOwned + Sized
where
    This: raftline::sqlite::StateMachine,
{
    it
}

fn StateMachine_Reply<This>(
    it: This::Reply,
) -> impl serde::Serialize + serde::de::DeserializeOwned + Sized
where
    This: raftline::sqlite::StateMachine,
{
    it
}

fn StateMachine_MIGRATIONS<This>() -> Is<&'static [(u32, &'static str)]>
where
    This: raftline::sqlite::StateMachine,
{
    const { <This as raftline::sqlite::StateMachine>::MIGRATIONS }.exactly()
}

fn StateMachine_apply<This>(
    a0: &This,
    a1: &raftline::sqlite::Transaction<'_>,
    a2: This::Command,
    a3: &raftline::Context,
) -> Is<raftline::Result<This::Reply>>
where
    This: raftline::sqlite::StateMachine,
{
    <This as raftline::sqlite::StateMachine>::apply(a0, a1, a2, a3).exactly()
}

fn StateMachine_needs<This>(a0: &This::Command) -> Is<u32>
where
    This: raftline::sqlite::StateMachine,
{
    <This as raftline::sqlite::StateMachine>::needs(a0).exactly()
}

fn StateMachine_frees_space<This>(a0: &This::Command) -> Is<bool>
where
    This: raftline::sqlite::StateMachine,
{
    <This as raftline::sqlite::StateMachine>::frees_space(a0).exactly()
}

fn StateMachine_next_wake<This>(
    a0: &This,
    a1: &raftline::sqlite::Transaction<'_>,
) -> Is<raftline::Result<Option<std::time::SystemTime>>>
where
    This: raftline::sqlite::StateMachine,
{
    <This as raftline::sqlite::StateMachine>::next_wake(a0, a1).exactly()
}

fn StateMachine_wake<This>(
    a0: &This,
    a1: &raftline::sqlite::Transaction<'_>,
    a2: &raftline::Context,
) -> Is<raftline::Result<Option<This::Reply>>>
where
    This: raftline::sqlite::StateMachine,
{
    <This as raftline::sqlite::StateMachine>::wake(a0, a1, a2).exactly()
}

fn StateMachine_extend<This>(a0: &rusqlite::Connection) -> Is<rusqlite::Result<()>>
where
    This: raftline::sqlite::StateMachine,
{
    <This as raftline::sqlite::StateMachine>::extend(a0).exactly()
}

#[derive(Debug)]
struct StateMachine_required<This, Command, Reply>(This, fn() -> Command, fn() -> Reply);
impl<This, Command, Reply> raftline::sqlite::StateMachine
    for StateMachine_required<This, Command, Reply>
where
    This: Send + Sync + 'static + Sized,
    Command: serde::Serialize + serde::de::DeserializeOwned + Sized,
    Reply: serde::Serialize + serde::de::DeserializeOwned + Sized,
    Self: Send + Sync + 'static,
{
    type Command = Command;
    type Reply = Reply;
    const MIGRATIONS: &'static [(u32, &'static str)] = loop {};
    fn apply(
        self: &Self,
        _: &raftline::sqlite::Transaction<'_>,
        _: Self::Command,
        _: &raftline::Context,
    ) -> raftline::Result<Self::Reply> {
        any()
    }
}

#[derive(Debug)]
struct StateMachine_whole<This, Command, Reply>(This, fn() -> Command, fn() -> Reply);
impl<This, Command, Reply> raftline::sqlite::StateMachine
    for StateMachine_whole<This, Command, Reply>
where
    This: Send + Sync + 'static + Sized,
    Command: serde::Serialize + serde::de::DeserializeOwned + Sized,
    Reply: serde::Serialize + serde::de::DeserializeOwned + Sized,
    Self: Send + Sync + 'static,
{
    type Command = Command;
    type Reply = Reply;
    const MIGRATIONS: &'static [(u32, &'static str)] = loop {};
    fn apply(
        self: &Self,
        _: &raftline::sqlite::Transaction<'_>,
        _: Self::Command,
        _: &raftline::Context,
    ) -> raftline::Result<Self::Reply> {
        any()
    }
    fn needs(_: &Self::Command) -> u32 {
        any()
    }
    fn frees_space(_: &Self::Command) -> bool {
        any()
    }
    fn next_wake(
        self: &Self,
        _: &raftline::sqlite::Transaction<'_>,
    ) -> raftline::Result<Option<std::time::SystemTime>> {
        any()
    }
    fn wake(
        self: &Self,
        _: &raftline::sqlite::Transaction<'_>,
        _: &raftline::Context,
    ) -> raftline::Result<Option<Self::Reply>> {
        any()
    }
    fn extend(_: &rusqlite::Connection) -> rusqlite::Result<()> {
        any()
    }
}

fn Store_defaults<M>(
    it: Is<raftline::sqlite::Store<M>>,
) -> Is<raftline::sqlite::Store<M, raftline::typed::MessagePack>>
where
    M: raftline::sqlite::StateMachine,
{
    it
}

fn Store_alias<M, C>(
    it: Is<Box<raftline::sqlite::Store<M, C>>>,
) -> Is<Box<raftline::Durable<raftline::typed::Database<raftline::sqlite::Sqlite<M>, C>>>>
where
    M: raftline::sqlite::StateMachine,
{
    it
}

fn Transaction_schema_version(a0: &raftline::sqlite::Transaction<'_>) -> Is<u32> {
    <raftline::sqlite::Transaction<'_>>::schema_version(a0).exactly()
}

fn Transaction_execute(
    a0: &raftline::sqlite::Transaction<'_>,
    a1: &str,
    a2: impl rusqlite::Params,
) -> Is<rusqlite::Result<usize>> {
    <raftline::sqlite::Transaction<'_>>::execute(a0, a1, a2).exactly()
}

fn Transaction_query_row<T>(
    a0: &raftline::sqlite::Transaction<'_>,
    a1: &str,
    a2: impl rusqlite::Params,
    a3: impl FnOnce(&rusqlite::Row<'_>) -> rusqlite::Result<T>,
) -> Is<rusqlite::Result<T>> {
    <raftline::sqlite::Transaction<'_>>::query_row::<T>(a0, a1, a2, a3).exactly()
}

fn Transaction_prepare<'this>(
    a0: &'this raftline::sqlite::Transaction<'_>,
    a1: &str,
) -> Is<rusqlite::Result<rusqlite::Statement<'this>>> {
    <raftline::sqlite::Transaction<'_>>::prepare(a0, a1).exactly()
}

fn Transaction_prepare_cached<'this>(
    a0: &'this raftline::sqlite::Transaction<'_>,
    a1: &str,
) -> Is<rusqlite::Result<rusqlite::CachedStatement<'this>>> {
    <raftline::sqlite::Transaction<'_>>::prepare_cached(a0, a1).exactly()
}

fn Transaction_last_insert_rowid(a0: &raftline::sqlite::Transaction<'_>) -> Is<i64> {
    <raftline::sqlite::Transaction<'_>>::last_insert_rowid(a0).exactly()
}

fn Transaction_traits<'a>(it: raftline::sqlite::Transaction<'a>) -> impl Unpin + std::fmt::Debug {
    it
}

fn Transaction_traits_2(
    it: raftline::sqlite::Transaction<'_>,
) -> impl std::ops::Deref<Target = rusqlite::Connection> {
    it
}

fn convert_call<M>(
    a0: impl AsRef<std::path::Path>,
    a1: impl AsRef<std::path::Path>,
    a2: M,
    a3: impl FnOnce(
        &mut raftline::typed::OldState,
        &raftline::sqlite::Transaction<'_>,
    ) -> raftline::Result<()>,
) -> Is<raftline::Result<()>>
where
    M: raftline::sqlite::StateMachine,
{
    raftline::sqlite::convert::<M>(a0, a1, a2, a3).exactly()
}

fn import_call<M>(
    a0: impl AsRef<std::path::Path>,
    a1: u32,
    a2: impl AsRef<std::path::Path>,
) -> Is<raftline::Result<()>>
where
    M: raftline::sqlite::StateMachine,
{
    raftline::sqlite::import::<M>(a0, a1, a2).exactly()
}

fn open_call<M>(
    a0: impl AsRef<std::path::Path>,
    a1: M,
) -> Is<raftline::Result<raftline::sqlite::Store<M>>>
where
    M: raftline::sqlite::StateMachine,
{
    raftline::sqlite::open::<M>(a0, a1).exactly()
}

fn open_migrated_call<M>(
    a0: impl AsRef<std::path::Path>,
    a1: M,
) -> Is<raftline::Result<raftline::sqlite::Store<M>>>
where
    M: raftline::sqlite::StateMachine,
{
    raftline::sqlite::open_migrated::<M>(a0, a1).exactly()
}

fn open_with_codec_call<M, C>(
    a0: impl AsRef<std::path::Path>,
    a1: M,
) -> Is<raftline::Result<raftline::sqlite::Store<M, C>>>
where
    M: raftline::sqlite::StateMachine,
    C: raftline::typed::Codec,
{
    raftline::sqlite::open_with_codec::<M, C>(a0, a1).exactly()
}
