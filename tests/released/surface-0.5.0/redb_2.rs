//! Written by `tests/released/surface`. Do not edit.

use crate::*;

#[derive(Debug)]
struct StateMachine_whole<This, Command, Reply>(This, fn() -> Command, fn() -> Reply);
impl<This, Command, Reply> raftline::redb::StateMachine for StateMachine_whole<This, Command, Reply>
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
    const CACHE_BYTES: usize = loop {};
    const PREDECESSOR: Option<&'static dyn raftline::redb::Predecessor> = loop {};
    fn needs(_: &Self::Command) -> u32 {
        any()
    }
    fn frees_space(_: &Self::Command) -> bool {
        any()
    }
    fn next_wake(
        self: &Self,
        _: &raftline::redb::Transaction,
    ) -> raftline::Result<Option<std::time::SystemTime>> {
        any()
    }
    fn wake(
        self: &Self,
        _: &raftline::redb::Transaction,
        _: &raftline::Context,
    ) -> raftline::Result<Option<Self::Reply>> {
        any()
    }
}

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

fn Table_retain<K, V, F>(
    a0: &mut raftline::redb::Table<'_, K, V>,
    a1: F,
) -> Is<raftline::Result<(), redb::StorageError>>
where
    K: redb::Key + 'static,
    V: redb::Value + 'static,
    F: for<'f> FnMut(K::SelfType<'f>, V::SelfType<'f>) -> bool,
{
    <raftline::redb::Table<'_, K, V>>::retain::<F>(a0, a1).exactly()
}

fn Table_retain_in<K, V, F>(
    a0: &mut raftline::redb::Table<'_, K, V>,
    a1: impl redb::KeyRange<K>,
    a2: F,
) -> Is<raftline::Result<(), redb::StorageError>>
where
    K: redb::Key + 'static,
    V: redb::Value + 'static,
    F: for<'f> FnMut(K::SelfType<'f>, V::SelfType<'f>) -> bool,
{
    <raftline::redb::Table<'_, K, V>>::retain_in::<F>(a0, a1, a2).exactly()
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

fn convert_call<M>(
    a0: impl AsRef<std::path::Path>,
    a1: impl AsRef<std::path::Path>,
    a2: M,
    a3: impl FnOnce(
        &mut raftline::typed::OldState,
        &raftline::redb::Transaction,
    ) -> raftline::Result<()>,
) -> Is<raftline::Result<()>>
where
    M: raftline::redb::StateMachine,
{
    raftline::redb::convert::<M>(a0, a1, a2, a3).exactly()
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
