//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn AnyTable_implies<This>(it: This) -> impl raftline::redb::AnyTable
where
    This: raftline::redb::AnyTable,
{
    it
}

fn AnyTable_object<This>(it: &This) -> &dyn raftline::redb::AnyTable
where
    This: raftline::redb::AnyTable,
{
    it
}

fn AnyTable_traits<K, V>(
    it: raftline::redb::TableDefinition<'static, K, V>,
) -> impl raftline::redb::AnyTable
where
    K: redb::Key,
    V: redb::Value,
{
    it
}

fn AnyTable_traits_2<K, V>(
    it: raftline::redb::MultimapTableDefinition<'static, K, V>,
) -> impl raftline::redb::AnyTable
where
    K: redb::Key,
    V: redb::Key,
{
    it
}

fn MultimapTable_traits<'a, K, V>(it: raftline::redb::MultimapTable<'a, K, V>) -> impl Unpin
where
    V: Unpin,
    K: redb::Key + 'static,
    V: redb::Key + 'static,
{
    it
}

fn MultimapTable_traits_2<'a, K, V>(
    it: raftline::redb::MultimapTable<'a, K, V>,
) -> impl std::ops::Deref<Target = redb::MultimapTable<'a, K, V>>
where
    K: redb::Key + 'static,
    V: redb::Key + 'static,
{
    it
}

fn MultimapTable_traits_3<K, V>(
    it: raftline::redb::MultimapTable<'_, K, V>,
) -> impl std::fmt::Debug + std::ops::DerefMut
where
    K: redb::Key + 'static,
    V: redb::Key + 'static,
{
    it
}

fn Predecessor_implies<This>(it: This) -> impl raftline::redb::Predecessor
where
    This: raftline::redb::Predecessor,
{
    it
}

fn Predecessor_object<This>(it: &This) -> &dyn raftline::redb::Predecessor
where
    This: raftline::redb::Predecessor,
{
    it
}

fn Predecessor_file_name<'this, This>(a0: &'this This) -> Is<&'this str>
where
    This: raftline::redb::Predecessor,
{
    <This as raftline::redb::Predecessor>::file_name(a0).exactly()
}

fn Predecessor_mark_table<This>(
    a0: &This,
) -> Is<raftline::redb::TableDefinition<'static, (), &'static [u8]>>
where
    This: raftline::redb::Predecessor,
{
    <This as raftline::redb::Predecessor>::mark_table(a0).exactly()
}

fn Predecessor_read_snapshot<This>(
    a0: &This,
    a1: &mut dyn std::io::BufRead,
    a2: &mut raftline::redb::Rows<'_>,
) -> Is<std::result::Result<(), raftline::BoxError>>
where
    This: raftline::redb::Predecessor,
{
    <This as raftline::redb::Predecessor>::read_snapshot(a0, a1, a2).exactly()
}

fn Predecessor_write_snapshot<This>(
    a0: &This,
    a1: &raftline::redb::ReadTransaction,
    a2: &mut dyn std::io::Write,
) -> Is<std::result::Result<bool, raftline::BoxError>>
where
    This: raftline::redb::Predecessor,
{
    <This as raftline::redb::Predecessor>::write_snapshot(a0, a1, a2).exactly()
}

fn Predecessor_recall<This>(
    a0: &This,
    a1: &raftline::redb::Transaction,
    a2: &raftline::Command<'_>,
) -> Is<std::result::Result<Option<std::result::Result<Vec<u8>, String>>, raftline::BoxError>>
where
    This: raftline::redb::Predecessor,
{
    <This as raftline::redb::Predecessor>::recall(a0, a1, a2).exactly()
}

fn Predecessor_remember<This>(
    a0: &This,
    a1: &raftline::redb::Transaction,
    a2: &raftline::Command<'_>,
    a3: &std::result::Result<Vec<u8>, String>,
) -> Is<std::result::Result<bool, raftline::BoxError>>
where
    This: raftline::redb::Predecessor,
{
    <This as raftline::redb::Predecessor>::remember(a0, a1, a2, a3).exactly()
}

fn Predecessor_repeats_are_equal<This>(a0: &This) -> Is<bool>
where
    This: raftline::redb::Predecessor,
{
    <This as raftline::redb::Predecessor>::repeats_are_equal(a0).exactly()
}

fn Predecessor_restored_backup<This>(
    a0: &This,
    a1: &raftline::redb::ReadTransaction,
    a2: &raftline::redb::Transaction,
) -> Is<std::result::Result<(), raftline::BoxError>>
where
    This: raftline::redb::Predecessor,
{
    <This as raftline::redb::Predecessor>::restored_backup(a0, a1, a2).exactly()
}

#[derive(Debug)]
struct Predecessor_required<This>(This);
impl<This> raftline::redb::Predecessor for Predecessor_required<This>
where
    This: Sized,
{
    fn file_name(self: &Self) -> &str {
        any()
    }
    fn mark_table(self: &Self) -> raftline::redb::TableDefinition<'static, (), &'static [u8]> {
        any()
    }
    fn read_snapshot(
        self: &Self,
        _: &mut dyn std::io::BufRead,
        _: &mut raftline::redb::Rows<'_>,
    ) -> std::result::Result<(), raftline::BoxError> {
        any()
    }
}

#[derive(Debug)]
struct Predecessor_whole<This>(This);
impl<This> raftline::redb::Predecessor for Predecessor_whole<This>
where
    This: Sized,
{
    fn file_name(self: &Self) -> &str {
        any()
    }
    fn mark_table(self: &Self) -> raftline::redb::TableDefinition<'static, (), &'static [u8]> {
        any()
    }
    fn read_snapshot(
        self: &Self,
        _: &mut dyn std::io::BufRead,
        _: &mut raftline::redb::Rows<'_>,
    ) -> std::result::Result<(), raftline::BoxError> {
        any()
    }
    fn write_snapshot(
        self: &Self,
        _: &raftline::redb::ReadTransaction,
        _: &mut dyn std::io::Write,
    ) -> std::result::Result<bool, raftline::BoxError> {
        any()
    }
    fn recall(
        self: &Self,
        _: &raftline::redb::Transaction,
        _: &raftline::Command<'_>,
    ) -> std::result::Result<Option<std::result::Result<Vec<u8>, String>>, raftline::BoxError> {
        any()
    }
    fn remember(
        self: &Self,
        _: &raftline::redb::Transaction,
        _: &raftline::Command<'_>,
        _: &std::result::Result<Vec<u8>, String>,
    ) -> std::result::Result<bool, raftline::BoxError> {
        any()
    }
    fn repeats_are_equal(self: &Self) -> bool {
        any()
    }
    fn restored_backup(
        self: &Self,
        _: &raftline::redb::ReadTransaction,
        _: &raftline::redb::Transaction,
    ) -> std::result::Result<(), raftline::BoxError> {
        any()
    }
}

fn Queries_implies<This>(it: This) -> impl raftline::redb::StateMachine + raftline::redb::Queries
where
    This: raftline::redb::Queries,
{
    it
}

fn Queries_Query<This>(
    it: This::Query,
) -> impl serde::Serialize + serde::de::DeserializeOwned + Send + 'static + Sized
where
    This: raftline::redb::Queries,
{
    it
}

fn Queries_Answer<This>(
    it: This::Answer,
) -> impl serde::Serialize + serde::de::DeserializeOwned + Send + 'static + Sized
where
    This: raftline::redb::Queries,
{
    it
}

fn Queries_query<This>(
    a0: &This,
    a1: &raftline::redb::ReadTransaction,
    a2: This::Query,
) -> Is<raftline::Result<This::Answer>>
where
    This: raftline::redb::Queries,
{
    <This as raftline::redb::Queries>::query(a0, a1, a2).exactly()
}

#[derive(Debug)]
struct Queries_required<This, Query, Answer>(This, fn() -> Query, fn() -> Answer);
impl<This, Query, Answer> raftline::redb::Queries for Queries_required<This, Query, Answer>
where
    This: raftline::redb::StateMachine + Sized,
    Query: serde::Serialize + serde::de::DeserializeOwned + Send + 'static + Sized,
    Answer: serde::Serialize + serde::de::DeserializeOwned + Send + 'static + Sized,
    Self: raftline::redb::StateMachine,
{
    type Query = Query;
    type Answer = Answer;
    fn query(
        self: &Self,
        _: &raftline::redb::ReadTransaction,
        _: Self::Query,
    ) -> raftline::Result<Self::Answer> {
        any()
    }
}

fn Redb_traits<M>(it: raftline::redb::Redb<M>) -> impl Send + Sync
where
    M: Sync + Send,
{
    it
}

fn Redb_traits_2<M>(it: raftline::redb::Redb<M>) -> impl Unpin + std::fmt::Debug {
    it
}

fn Redb_traits_3<M>(
    it: raftline::redb::Redb<M>,
) -> impl raftline::typed::Replicated<
    Command = <M as raftline::redb::StateMachine>::Command,
    Reply = <M as raftline::redb::StateMachine>::Reply,
>
where
    M: raftline::redb::StateMachine,
{
    it
}

fn Redb_traits_4<M>(
    it: raftline::redb::Redb<M>,
) -> impl raftline::typed::Queryable<
    Query = <M as raftline::redb::Queries>::Query,
    Answer = <M as raftline::redb::Queries>::Answer,
>
where
    M: raftline::redb::Queries,
{
    it
}

fn Rows_insert<'k, 'v, K, V>(
    a0: &mut raftline::redb::Rows<'_>,
    a1: raftline::redb::TableDefinition<'static, K, V>,
    a2: impl std::borrow::Borrow<K::SelfType<'k>>,
    a3: impl std::borrow::Borrow<V::SelfType<'v>>,
) -> Is<std::result::Result<(), raftline::BoxError>>
where
    K: redb::Key + 'static,
    V: redb::Value + 'static,
{
    <raftline::redb::Rows<'_>>::insert::<K, V>(a0, a1, a2, a3).exactly()
}

fn Rows_traits<'a>(it: raftline::redb::Rows<'a>) -> impl Unpin {
    it
}

fn Rows_traits_2(it: raftline::redb::Rows<'_>) -> impl std::fmt::Debug {
    it
}

fn StateMachine_implies<This>(it: This) -> impl Send + Sync + 'static + raftline::redb::StateMachine
where
    This: raftline::redb::StateMachine,
{
    it
}

fn StateMachine_Command<This>(
    it: This::Command,
) -> impl serde::Serialize + serde::de::DeserializeOwned + Sized
where
    This: raftline::redb::StateMachine,
{
    it
}

fn StateMachine_Reply<This>(
    it: This::Reply,
) -> impl serde::Serialize + serde::de::DeserializeOwned + Sized
where
    This: raftline::redb::StateMachine,
{
    it
}

fn StateMachine_TABLES<This>() -> Is<&'static [&'static dyn raftline::redb::AnyTable]>
where
    This: raftline::redb::StateMachine,
{
    const { <This as raftline::redb::StateMachine>::TABLES }.exactly()
}

fn StateMachine_CACHE_BYTES<This>() -> Is<usize>
where
    This: raftline::redb::StateMachine,
{
    const { <This as raftline::redb::StateMachine>::CACHE_BYTES }.exactly()
}

fn StateMachine_PREDECESSOR<This>() -> Is<Option<&'static dyn raftline::redb::Predecessor>>
where
    This: raftline::redb::StateMachine,
{
    const { <This as raftline::redb::StateMachine>::PREDECESSOR }.exactly()
}

fn StateMachine_apply<This>(
    a0: &This,
    a1: &raftline::redb::Transaction,
    a2: This::Command,
    a3: &raftline::Context,
) -> Is<raftline::Result<This::Reply>>
where
    This: raftline::redb::StateMachine,
{
    <This as raftline::redb::StateMachine>::apply(a0, a1, a2, a3).exactly()
}

fn StateMachine_needs<This>(a0: &This::Command) -> Is<u32>
where
    This: raftline::redb::StateMachine,
{
    <This as raftline::redb::StateMachine>::needs(a0).exactly()
}

fn StateMachine_frees_space<This>(a0: &This::Command) -> Is<bool>
where
    This: raftline::redb::StateMachine,
{
    <This as raftline::redb::StateMachine>::frees_space(a0).exactly()
}

fn StateMachine_next_wake<This>(
    a0: &This,
    a1: &raftline::redb::Transaction,
) -> Is<raftline::Result<Option<std::time::SystemTime>>>
where
    This: raftline::redb::StateMachine,
{
    <This as raftline::redb::StateMachine>::next_wake(a0, a1).exactly()
}

fn StateMachine_wake<This>(
    a0: &This,
    a1: &raftline::redb::Transaction,
    a2: &raftline::Context,
) -> Is<raftline::Result<Option<This::Reply>>>
where
    This: raftline::redb::StateMachine,
{
    <This as raftline::redb::StateMachine>::wake(a0, a1, a2).exactly()
}

#[derive(Debug)]
struct StateMachine_required<This, Command, Reply>(This, fn() -> Command, fn() -> Reply);
impl<This, Command, Reply> raftline::redb::StateMachine
    for StateMachine_required<This, Command, Reply>
where
    This: Send + Sync + 'static + Sized,
    Command: serde::Serialize + serde::de::DeserializeOwned + Sized,
    Reply: serde::Serialize + serde::de::DeserializeOwned + Sized,
    Self: Send + Sync + 'static,
{
    type Command = Command;
    type Reply = Reply;
    const TABLES: &'static [&'static dyn raftline::redb::AnyTable] = loop {};
    fn apply(
        self: &Self,
        _: &raftline::redb::Transaction,
        _: Self::Command,
        _: &raftline::Context,
    ) -> raftline::Result<Self::Reply> {
        any()
    }
}
