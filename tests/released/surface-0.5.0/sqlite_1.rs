//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn StateMachine_frees_space<This>(a0: &This::Command) -> Is<bool>
where
    This: raftline::sqlite::StateMachine,
{
    <This as raftline::sqlite::StateMachine>::frees_space(a0).exactly()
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
