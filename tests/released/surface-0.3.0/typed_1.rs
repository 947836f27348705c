//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Change_traits<M>(it: raftline::typed::Change<M>) -> impl Send
where
    <M as raftline::typed::Replicated>::Command: Send,
    <M as raftline::typed::Replicated>::Reply: Send,
    M: raftline::typed::Replicated,
{
    it
}

fn Change_traits_2<M>(it: raftline::typed::Change<M>) -> impl Sync
where
    <M as raftline::typed::Replicated>::Command: Sync,
    <M as raftline::typed::Replicated>::Reply: Sync,
    M: raftline::typed::Replicated,
{
    it
}

fn Change_traits_3<M>(it: raftline::typed::Change<M>) -> impl Unpin
where
    <M as raftline::typed::Replicated>::Command: Unpin,
    <M as raftline::typed::Replicated>::Reply: Unpin,
    M: raftline::typed::Replicated,
{
    it
}

fn Change_traits_4<M>(it: raftline::typed::Change<M>) -> impl std::panic::UnwindSafe
where
    <M as raftline::typed::Replicated>::Command: std::panic::UnwindSafe,
    <M as raftline::typed::Replicated>::Reply: std::panic::UnwindSafe,
    M: raftline::typed::Replicated,
{
    it
}

fn Change_traits_5<M>(it: raftline::typed::Change<M>) -> impl std::panic::RefUnwindSafe
where
    <M as raftline::typed::Replicated>::Command: std::panic::RefUnwindSafe,
    <M as raftline::typed::Replicated>::Reply: std::panic::RefUnwindSafe,
    M: raftline::typed::Replicated,
{
    it
}

fn Change_traits_6<M>(it: raftline::typed::Change<M>) -> impl std::fmt::Debug
where
    M: raftline::typed::Replicated<Command: std::fmt::Debug, Reply: std::fmt::Debug>,
{
    it
}

fn Change_fields<M>(it: raftline::typed::Change<M>)
where
    M: raftline::typed::Replicated,
{
    let _: Is<Option<M::Command>> = it.command.exactly();
    let _: Is<std::result::Result<M::Reply, String>> = it.reply.exactly();
    let _: Is<raftline::Context> = it.context.exactly();
    let _: Is<Option<Vec<u8>>> = it.key.exactly();
    let _: Is<raftline::Cursor> = it.position.exactly();
}

fn Database_defaults<T>(
    it: Is<raftline::typed::Database<raftline::redb::Redb<T>>>,
) -> Is<raftline::typed::Database<raftline::redb::Redb<T>, raftline::typed::MessagePack>>
where
    T: raftline::redb::StateMachine,
{
    it
}

fn Database_traits<T, C>(it: raftline::typed::Database<raftline::redb::Redb<T>, C>) -> impl Send
where
    C: Send,
    T: raftline::redb::StateMachine,
{
    it
}

fn Database_traits_2<T, C>(
    it: raftline::typed::Database<raftline::sqlite::Sqlite<T>, C>,
) -> impl Send
where
    C: Send,
    T: raftline::sqlite::StateMachine,
{
    it
}

fn Database_traits_3<T, C>(it: raftline::typed::Database<raftline::redb::Redb<T>, C>) -> impl Sync
where
    C: Sync,
    T: raftline::redb::StateMachine,
{
    it
}

fn Database_traits_4<T, C>(
    it: raftline::typed::Database<raftline::sqlite::Sqlite<T>, C>,
) -> impl Sync
where
    C: Sync,
    T: raftline::sqlite::StateMachine,
{
    it
}

fn Database_traits_5<T, C>(it: raftline::typed::Database<raftline::redb::Redb<T>, C>) -> impl Unpin
where
    C: Unpin,
    T: raftline::redb::StateMachine,
{
    it
}

fn Database_traits_6<T, C>(
    it: raftline::typed::Database<raftline::sqlite::Sqlite<T>, C>,
) -> impl Unpin
where
    C: Unpin,
    T: raftline::sqlite::StateMachine,
{
    it
}

fn Database_traits_7<T, C>(
    it: raftline::typed::Database<raftline::redb::Redb<T>, C>,
) -> impl std::fmt::Debug
where
    T: raftline::redb::StateMachine,
{
    it
}

fn Database_traits_8<T, C>(
    it: raftline::typed::Database<raftline::sqlite::Sqlite<T>, C>,
) -> impl std::fmt::Debug
where
    T: raftline::sqlite::StateMachine,
{
    it
}

fn Database_defaults_2<T>(
    it: Is<raftline::typed::Database<raftline::sqlite::Sqlite<T>>>,
) -> Is<raftline::typed::Database<raftline::sqlite::Sqlite<T>, raftline::typed::MessagePack>>
where
    T: raftline::sqlite::StateMachine,
{
    it
}

fn Handle_serve_clients<M, C>(
    a0: &raftline::typed::Handle<M, C>,
    a1: impl std::string::ToString,
    a2: raftline::ServeOptions,
) -> Is<raftline::Result<std::net::SocketAddr>>
where
    M: raftline::typed::Queryable,
    C: raftline::typed::Codec,
{
    <raftline::typed::Handle<M, C>>::serve_clients(a0, a1, a2).exactly()
}

async fn Handle_read<M, C, R>(
    a0: &raftline::typed::Handle<raftline::redb::Redb<M>, C>,
    a1: impl FnOnce(&raftline::redb::ReadTransaction) -> raftline::Result<R> + Send + 'static,
) -> Is<raftline::Result<R>>
where
    M: raftline::redb::StateMachine,
    C: raftline::typed::Codec,
    R: Send + 'static,
{
    <raftline::typed::Handle<raftline::redb::Redb<M>, C>>::read::<R>(a0, a1).await.exactly()
}

fn Handle_read_is_send<M, C, R>(
    a0: &raftline::typed::Handle<raftline::redb::Redb<M>, C>,
    a1: impl FnOnce(&raftline::redb::ReadTransaction) -> raftline::Result<R> + Send + 'static,
) where
    M: raftline::redb::StateMachine + Send,
    C: raftline::typed::Codec + Send,
    R: Send + 'static,
{
    send(<raftline::typed::Handle<raftline::redb::Redb<M>, C>>::read::<R>(a0, a1))
}

async fn Handle_read_indexed<M, C, R>(
    a0: &raftline::typed::Handle<raftline::redb::Redb<M>, C>,
    a1: impl FnOnce(&raftline::redb::ReadTransaction) -> raftline::Result<R> + Send + 'static,
) -> Is<raftline::Result<(R, raftline::Index)>>
where
    M: raftline::redb::StateMachine,
    C: raftline::typed::Codec,
    R: Send + 'static,
{
    <raftline::typed::Handle<raftline::redb::Redb<M>, C>>::read_indexed::<R>(a0, a1).await.exactly()
}

fn Handle_read_indexed_is_send<M, C, R>(
    a0: &raftline::typed::Handle<raftline::redb::Redb<M>, C>,
    a1: impl FnOnce(&raftline::redb::ReadTransaction) -> raftline::Result<R> + Send + 'static,
) where
    M: raftline::redb::StateMachine + Send,
    C: raftline::typed::Codec + Send,
    R: Send + 'static,
{
    send(<raftline::typed::Handle<raftline::redb::Redb<M>, C>>::read_indexed::<R>(a0, a1))
}

async fn Handle_peek<M, C, R>(
    a0: &raftline::typed::Handle<raftline::redb::Redb<M>, C>,
    a1: impl FnOnce(&raftline::redb::ReadTransaction) -> raftline::Result<R> + Send + 'static,
) -> Is<raftline::Result<R>>
where
    M: raftline::redb::StateMachine,
    C: raftline::typed::Codec,
    R: Send + 'static,
{
    <raftline::typed::Handle<raftline::redb::Redb<M>, C>>::peek::<R>(a0, a1).await.exactly()
}

fn Handle_peek_is_send<M, C, R>(
    a0: &raftline::typed::Handle<raftline::redb::Redb<M>, C>,
    a1: impl FnOnce(&raftline::redb::ReadTransaction) -> raftline::Result<R> + Send + 'static,
) where
    M: raftline::redb::StateMachine + Send,
    C: raftline::typed::Codec + Send,
    R: Send + 'static,
{
    send(<raftline::typed::Handle<raftline::redb::Redb<M>, C>>::peek::<R>(a0, a1))
}

async fn Handle_read_2<M, C, R>(
    a0: &raftline::typed::Handle<raftline::sqlite::Sqlite<M>, C>,
    a1: impl FnOnce(&raftline::sqlite::Transaction<'_>) -> raftline::Result<R> + Send + 'static,
) -> Is<raftline::Result<R>>
where
    M: raftline::sqlite::StateMachine,
    C: raftline::typed::Codec,
    R: Send + 'static,
{
    <raftline::typed::Handle<raftline::sqlite::Sqlite<M>, C>>::read::<R>(a0, a1).await.exactly()
}

fn Handle_read_is_send_2<M, C, R>(
    a0: &raftline::typed::Handle<raftline::sqlite::Sqlite<M>, C>,
    a1: impl FnOnce(&raftline::sqlite::Transaction<'_>) -> raftline::Result<R> + Send + 'static,
) where
    M: raftline::sqlite::StateMachine + Send,
    C: raftline::typed::Codec + Send,
    R: Send + 'static,
{
    send(<raftline::typed::Handle<raftline::sqlite::Sqlite<M>, C>>::read::<R>(a0, a1))
}

async fn Handle_read_indexed_2<M, C, R>(
    a0: &raftline::typed::Handle<raftline::sqlite::Sqlite<M>, C>,
    a1: impl FnOnce(&raftline::sqlite::Transaction<'_>) -> raftline::Result<R> + Send + 'static,
) -> Is<raftline::Result<(R, raftline::Index)>>
where
    M: raftline::sqlite::StateMachine,
    C: raftline::typed::Codec,
    R: Send + 'static,
{
    <raftline::typed::Handle<raftline::sqlite::Sqlite<M>, C>>::read_indexed::<R>(a0, a1)
        .await
        .exactly()
}

fn Handle_read_indexed_is_send_2<M, C, R>(
    a0: &raftline::typed::Handle<raftline::sqlite::Sqlite<M>, C>,
    a1: impl FnOnce(&raftline::sqlite::Transaction<'_>) -> raftline::Result<R> + Send + 'static,
) where
    M: raftline::sqlite::StateMachine + Send,
    C: raftline::typed::Codec + Send,
    R: Send + 'static,
{
    send(<raftline::typed::Handle<raftline::sqlite::Sqlite<M>, C>>::read_indexed::<R>(a0, a1))
}

async fn Handle_peek_2<M, C, R>(
    a0: &raftline::typed::Handle<raftline::sqlite::Sqlite<M>, C>,
    a1: impl FnOnce(&raftline::sqlite::Transaction<'_>) -> raftline::Result<R> + Send + 'static,
) -> Is<raftline::Result<R>>
where
    M: raftline::sqlite::StateMachine,
    C: raftline::typed::Codec,
    R: Send + 'static,
{
    <raftline::typed::Handle<raftline::sqlite::Sqlite<M>, C>>::peek::<R>(a0, a1).await.exactly()
}

fn Handle_peek_is_send_2<M, C, R>(
    a0: &raftline::typed::Handle<raftline::sqlite::Sqlite<M>, C>,
    a1: impl FnOnce(&raftline::sqlite::Transaction<'_>) -> raftline::Result<R> + Send + 'static,
) where
    M: raftline::sqlite::StateMachine + Send,
    C: raftline::typed::Codec + Send,
    R: Send + 'static,
{
    send(<raftline::typed::Handle<raftline::sqlite::Sqlite<M>, C>>::peek::<R>(a0, a1))
}

fn Handle_changes<M, C, P>(
    a0: &raftline::typed::Handle<M, C>,
    a1: P,
) -> Is<
    impl futures::stream::Stream<
        Item = std::result::Result<raftline::typed::Change<M>, raftline::Missed>,
    > + Send
    + Unpin
    + use<M, C, P>,
>
where
    M: raftline::typed::Replicated,
    C: raftline::typed::Codec,
    P: Into<raftline::Cursor>,
{
    <raftline::typed::Handle<M, C>>::changes::<P>(a0, a1).exactly()
}

async fn Handle_propose<M, C>(
    a0: &raftline::typed::Handle<M, C>,
    a1: M::Command,
) -> Is<raftline::Result<M::Reply>>
where
    M: raftline::typed::Replicated,
    C: raftline::typed::Codec,
{
    <raftline::typed::Handle<M, C>>::propose(a0, a1).await.exactly()
}

fn Handle_propose_is_send<M, C>(a0: &raftline::typed::Handle<M, C>, a1: M::Command)
where
    M: raftline::typed::Replicated + Send,
    C: raftline::typed::Codec + Send,
    M::Command: Send,
{
    send(<raftline::typed::Handle<M, C>>::propose(a0, a1))
}

async fn Handle_propose_once<M, C>(
    a0: &raftline::typed::Handle<M, C>,
    a1: impl AsRef<[u8]>,
    a2: M::Command,
) -> Is<raftline::Result<M::Reply>>
where
    M: raftline::typed::Replicated,
    C: raftline::typed::Codec,
{
    <raftline::typed::Handle<M, C>>::propose_once(a0, a1, a2).await.exactly()
}

fn Handle_propose_once_is_send<M, C>(
    a0: &raftline::typed::Handle<M, C>,
    a1: impl AsRef<[u8]> + Send,
    a2: M::Command,
) where
    M: raftline::typed::Replicated + Send,
    C: raftline::typed::Codec + Send,
    M::Command: Send,
{
    send(<raftline::typed::Handle<M, C>>::propose_once(a0, a1, a2))
}

fn Handle_mailbox<'this, M, C>(
    a0: &'this raftline::typed::Handle<M, C>,
) -> Is<&'this raftline::Mailbox>
where
    M: raftline::typed::Replicated,
    C: raftline::typed::Codec,
{
    <raftline::typed::Handle<M, C>>::mailbox(a0).exactly()
}

fn Handle_read_is_send_3<M, C, R>(
    a0: &raftline::typed::Handle<M, C>,
    a1: impl FnOnce(&M) -> R + Send,
) where
    M: raftline::StateMachine + Send,
    C: raftline::typed::Codec + Send,
    R: Send,
    M::Command: Send,
{
    send(<raftline::typed::Handle<M, C>>::read::<R>(a0, a1))
}

async fn Handle_query<M, C>(
    a0: &raftline::typed::Handle<M, C>,
    a1: M::Query,
) -> Is<raftline::Result<M::Answer>>
where
    M: raftline::typed::Queryable,
    C: raftline::typed::Codec,
{
    <raftline::typed::Handle<M, C>>::query(a0, a1).await.exactly()
}

fn Handle_query_is_send<M, C>(a0: &raftline::typed::Handle<M, C>, a1: M::Query)
where
    M: raftline::typed::Queryable + Send,
    C: raftline::typed::Codec + Send,
    M::Command: Send,
{
    send(<raftline::typed::Handle<M, C>>::query(a0, a1))
}

fn Queryable_implies<This>(
    it: This,
) -> impl raftline::typed::Replicated + Sized + raftline::typed::Queryable
where
    This: raftline::typed::Queryable,
{
    it
}

fn Queryable_Query<This>(
    it: This::Query,
) -> impl serde::Serialize + serde::de::DeserializeOwned + Send + 'static + Sized
where
    This: raftline::typed::Queryable,
{
    it
}

fn Queryable_Answer<This>(
    it: This::Answer,
) -> impl serde::Serialize + serde::de::DeserializeOwned + Send + 'static + Sized
where
    This: raftline::typed::Queryable,
{
    it
}

fn Queryable_traits<M>(
    it: M,
) -> impl raftline::typed::Queryable<
    Query = <M as raftline::Queries>::Query,
    Answer = <M as raftline::Queries>::Answer,
>
where
    M: raftline::Queries,
{
    it
}

fn Reader_defaults<T>(
    it: Is<raftline::typed::Reader<raftline::redb::Redb<T>>>,
) -> Is<raftline::typed::Reader<raftline::redb::Redb<T>, raftline::typed::MessagePack>>
where
    T: raftline::redb::StateMachine,
{
    it
}

fn Reader_handle<T, C>(
    a0: &raftline::typed::Reader<raftline::redb::Redb<T>, C>,
    a1: raftline::Mailbox,
) -> Is<raftline::typed::Handle<raftline::redb::Redb<T>, C>>
where
    T: raftline::redb::StateMachine,
    C: raftline::typed::Codec,
{
    <raftline::typed::Reader<raftline::redb::Redb<T>, C>>::handle(a0, a1).exactly()
}

fn Reader_handle_2<T, C>(
    a0: &raftline::typed::Reader<raftline::sqlite::Sqlite<T>, C>,
    a1: raftline::Mailbox,
) -> Is<raftline::typed::Handle<raftline::sqlite::Sqlite<T>, C>>
where
    T: raftline::sqlite::StateMachine,
    C: raftline::typed::Codec,
{
    <raftline::typed::Reader<raftline::sqlite::Sqlite<T>, C>>::handle(a0, a1).exactly()
}

fn Reader_traits<T, C>(it: raftline::typed::Reader<raftline::redb::Redb<T>, C>) -> impl Send
where
    C: Send,
    T: raftline::redb::StateMachine,
{
    it
}
