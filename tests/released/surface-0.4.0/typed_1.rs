//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Database_traits_7<T, C>(
    it: raftline::typed::Database<raftline::redb::Redb<T>, C>,
) -> impl Drop + std::fmt::Debug
where
    T: raftline::redb::StateMachine,
{
    it
}

fn Database_traits_8<T, C>(
    it: raftline::typed::Database<raftline::sqlite::Sqlite<T>, C>,
) -> impl Drop + std::fmt::Debug
where
    T: raftline::sqlite::StateMachine,
{
    it
}

fn Machine_handle<M, C>(
    a0: &raftline::typed::Machine<M, C>,
    a1: raftline::Mailbox,
) -> Is<raftline::Handle<M, C>>
where
    M: raftline::StateMachine,
    C: raftline::typed::Codec,
{
    <raftline::typed::Machine<M, C>>::handle(a0, a1).exactly()
}

fn Machine_traits<M, C>(it: raftline::typed::Machine<M, C>) -> impl Send
where
    C: Send,
    M: Sync + Send,
{
    it
}

fn Machine_traits_2<M, C>(it: raftline::typed::Machine<M, C>) -> impl Sync
where
    C: Sync,
    M: Sync + Send,
{
    it
}

fn Reader_handle<T, C>(
    a0: &raftline::typed::Reader<raftline::redb::Redb<T>, C>,
    a1: raftline::Mailbox,
) -> Is<raftline::Handle<raftline::redb::Redb<T>, C>>
where
    T: raftline::redb::StateMachine,
    C: raftline::typed::Codec,
{
    <raftline::typed::Reader<raftline::redb::Redb<T>, C>>::handle(a0, a1).exactly()
}

fn Reader_handle_2<T, C>(
    a0: &raftline::typed::Reader<raftline::sqlite::Sqlite<T>, C>,
    a1: raftline::Mailbox,
) -> Is<raftline::Handle<raftline::sqlite::Sqlite<T>, C>>
where
    T: raftline::sqlite::StateMachine,
    C: raftline::typed::Codec,
{
    <raftline::typed::Reader<raftline::sqlite::Sqlite<T>, C>>::handle(a0, a1).exactly()
}
