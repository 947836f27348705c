//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn StateMachine_frees_space<This>(a0: &This::Command) -> Is<bool>
where
    This: raftline::redb::StateMachine,
{
    <This as raftline::redb::StateMachine>::frees_space(a0).exactly()
}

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
