//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Store_defaults<M>(
    it: Is<raftline::redb::Store<M>>,
) -> Is<raftline::redb::Store<M, raftline::typed::MessagePack>>
where
    M: raftline::redb::StateMachine,
{
    it
}

fn Store_alias<M, C>(
    it: Is<Box<raftline::redb::Store<M, C>>>,
) -> Is<Box<raftline::Durable<raftline::typed::Database<raftline::redb::Redb<M>, C>>>>
where
    M: raftline::redb::StateMachine,
{
    it
}

fn Table_insert<'this, 'k, 'v, K, V>(
    a0: &'this mut raftline::redb::Table<'_, K, V>,
    a1: impl std::borrow::Borrow<K::SelfType<'k>>,
    a2: impl std::borrow::Borrow<V::SelfType<'v>>,
) -> Is<raftline::Result<Option<redb::AccessGuard<'this, V>>, redb::StorageError>>
where
    K: redb::Key + 'static,
    V: redb::Value + 'static,
{
    <raftline::redb::Table<'_, K, V>>::insert(a0, a1, a2).exactly()
}

fn Table_remove<'this, 'k, K, V>(
    a0: &'this mut raftline::redb::Table<'_, K, V>,
    a1: impl std::borrow::Borrow<K::SelfType<'k>>,
) -> Is<raftline::Result<Option<redb::AccessGuard<'this, V>>, redb::StorageError>>
where
    K: redb::Key + 'static,
    V: redb::Value + 'static,
{
    <raftline::redb::Table<'_, K, V>>::remove(a0, a1).exactly()
}

fn Table_traits<'a, K, V>(it: raftline::redb::Table<'a, K, V>) -> impl Unpin
where
    K: redb::Key + 'static,
    V: redb::Value + 'static,
{
    it
}

fn Table_traits_2<'a, K, V>(
    it: raftline::redb::Table<'a, K, V>,
) -> impl std::ops::Deref<Target = redb::Table<'a, K, V>>
where
    K: redb::Key + 'static,
    V: redb::Value + 'static,
{
    it
}

fn Table_traits_3<K, V>(
    it: raftline::redb::Table<'_, K, V>,
) -> impl std::fmt::Debug + std::ops::DerefMut
where
    K: redb::Key + 'static,
    V: redb::Value + 'static,
{
    it
}

fn Transaction_open_table<'this, K, V>(
    a0: &'this raftline::redb::Transaction,
    a1: raftline::redb::TableDefinition<'_, K, V>,
) -> Is<raftline::Result<raftline::redb::Table<'this, K, V>>>
where
    K: redb::Key + 'static,
    V: redb::Value + 'static,
{
    <raftline::redb::Transaction>::open_table::<K, V>(a0, a1).exactly()
}

fn Transaction_open_multimap_table<'this, K, V>(
    a0: &'this raftline::redb::Transaction,
    a1: raftline::redb::MultimapTableDefinition<'_, K, V>,
) -> Is<raftline::Result<raftline::redb::MultimapTable<'this, K, V>>>
where
    K: redb::Key + 'static,
    V: redb::Key + 'static,
{
    <raftline::redb::Transaction>::open_multimap_table::<K, V>(a0, a1).exactly()
}

fn Transaction_traits(it: raftline::redb::Transaction) -> impl Unpin + std::fmt::Debug {
    it
}

fn open_call<M>(
    a0: impl AsRef<std::path::Path>,
    a1: M,
) -> Is<raftline::Result<raftline::redb::Store<M>>>
where
    M: raftline::redb::StateMachine,
{
    raftline::redb::open::<M>(a0, a1).exactly()
}

fn open_with_codec_call<M, C>(
    a0: impl AsRef<std::path::Path>,
    a1: M,
) -> Is<raftline::Result<raftline::redb::Store<M, C>>>
where
    M: raftline::redb::StateMachine,
    C: raftline::typed::Codec,
{
    raftline::redb::open_with_codec::<M, C>(a0, a1).exactly()
}
