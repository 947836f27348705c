//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Reader_traits_2<T, C>(it: raftline::typed::Reader<raftline::sqlite::Sqlite<T>, C>) -> impl Send
where
    C: Send,
    T: raftline::sqlite::StateMachine,
{
    it
}

fn Reader_traits_3<T, C>(it: raftline::typed::Reader<raftline::redb::Redb<T>, C>) -> impl Sync
where
    C: Sync,
    T: raftline::redb::StateMachine,
{
    it
}

fn Reader_traits_4<T, C>(it: raftline::typed::Reader<raftline::sqlite::Sqlite<T>, C>) -> impl Sync
where
    C: Sync,
    T: raftline::sqlite::StateMachine,
{
    it
}

fn Reader_traits_5<T, C>(it: raftline::typed::Reader<raftline::redb::Redb<T>, C>) -> impl Unpin
where
    C: Unpin,
    T: raftline::redb::StateMachine,
{
    it
}

fn Reader_traits_6<T, C>(it: raftline::typed::Reader<raftline::sqlite::Sqlite<T>, C>) -> impl Unpin
where
    C: Unpin,
    T: raftline::sqlite::StateMachine,
{
    it
}

fn Reader_traits_7<T, C>(
    it: raftline::typed::Reader<raftline::redb::Redb<T>, C>,
) -> impl std::fmt::Debug
where
    T: raftline::redb::StateMachine,
{
    it
}

fn Reader_traits_8<T, C>(
    it: raftline::typed::Reader<raftline::sqlite::Sqlite<T>, C>,
) -> impl std::fmt::Debug
where
    T: raftline::sqlite::StateMachine,
{
    it
}

fn Reader_defaults_2<T>(
    it: Is<raftline::typed::Reader<raftline::sqlite::Sqlite<T>>>,
) -> Is<raftline::typed::Reader<raftline::sqlite::Sqlite<T>, raftline::typed::MessagePack>>
where
    T: raftline::sqlite::StateMachine,
{
    it
}

fn Replicated_implies<This>(it: This) -> impl Send + Sync + 'static + raftline::typed::Replicated
where
    This: raftline::typed::Replicated,
{
    it
}

fn Replicated_Command<This>(
    it: This::Command,
) -> impl serde::Serialize + serde::de::DeserializeOwned + Sized
where
    This: raftline::typed::Replicated,
{
    it
}

fn Replicated_Reply<This>(
    it: This::Reply,
) -> impl serde::Serialize + serde::de::DeserializeOwned + Sized
where
    This: raftline::typed::Replicated,
{
    it
}

fn Replicated_required_version<This>(a0: &This::Command) -> Is<u32>
where
    This: raftline::typed::Replicated,
{
    <This as raftline::typed::Replicated>::required_version(a0).exactly()
}

#[derive(Debug)]
struct Replicated_required<This, Command, Reply>(This, fn() -> Command, fn() -> Reply);
impl<This, Command, Reply> raftline::typed::Replicated for Replicated_required<This, Command, Reply>
where
    This: Send + Sync + 'static + Sized,
    Command: serde::Serialize + serde::de::DeserializeOwned + Sized,
    Reply: serde::Serialize + serde::de::DeserializeOwned + Sized,
    Self: Send + Sync + 'static,
{
    type Command = Command;
    type Reply = Reply;
    fn required_version(_: &Self::Command) -> u32 {
        any()
    }
}

fn Replicated_traits<M>(
    it: M,
) -> impl raftline::typed::Replicated<
    Command = <M as raftline::StateMachine>::Command,
    Reply = <M as raftline::StateMachine>::Reply,
>
where
    M: raftline::StateMachine,
{
    it
}
