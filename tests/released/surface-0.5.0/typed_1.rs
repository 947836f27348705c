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

fn Codec_implies<This>(it: This) -> impl Send + Sync + 'static + raftline::typed::Codec
where
    This: raftline::typed::Codec,
{
    it
}

fn Codec_encode<This, T>(a0: &T) -> Is<raftline::Result<Vec<u8>, String>>
where
    This: raftline::typed::Codec,
    T: serde::Serialize,
{
    <This as raftline::typed::Codec>::encode::<T>(a0).exactly()
}

fn Codec_decode<This, T>(a0: &[u8]) -> Is<raftline::Result<T, String>>
where
    This: raftline::typed::Codec,
    T: serde::de::DeserializeOwned,
{
    <This as raftline::typed::Codec>::decode::<T>(a0).exactly()
}

#[derive(Debug)]
struct Codec_required<This>(This);
impl<This> raftline::typed::Codec for Codec_required<This>
where
    This: Send + Sync + 'static + Sized,
{
    fn encode<T>(_: &T) -> raftline::Result<Vec<u8>, String>
    where
        T: serde::Serialize,
    {
        any()
    }
    fn decode<T>(_: &[u8]) -> raftline::Result<T, String>
    where
        T: serde::de::DeserializeOwned,
    {
        any()
    }
}

fn Codec_traits(it: raftline::typed::MessagePack) -> impl raftline::typed::Codec {
    it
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

fn Database_defaults_2<T>(
    it: Is<raftline::typed::Database<raftline::sqlite::Sqlite<T>>>,
) -> Is<raftline::typed::Database<raftline::sqlite::Sqlite<T>, raftline::typed::MessagePack>>
where
    T: raftline::sqlite::StateMachine,
{
    it
}

fn Machine_defaults<M>(
    it: Is<raftline::typed::Machine<M>>,
) -> Is<raftline::typed::Machine<M, raftline::typed::MessagePack>> {
    it
}

fn Machine_new<M, C>(a0: M) -> Is<raftline::typed::Machine<M, C>>
where
    M: raftline::StateMachine,
    C: raftline::typed::Codec,
{
    <raftline::typed::Machine<M, C>>::new(a0).exactly()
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
    M: Send + Sync,
{
    it
}

fn Machine_traits_2<M, C>(it: raftline::typed::Machine<M, C>) -> impl Sync
where
    C: Sync,
    M: Send + Sync,
{
    it
}

fn Machine_traits_3<M, C>(it: raftline::typed::Machine<M, C>) -> impl Unpin
where
    C: Unpin,
{
    it
}

fn Machine_traits_4<M, C>(it: raftline::typed::Machine<M, C>) -> impl std::panic::UnwindSafe
where
    C: std::panic::UnwindSafe,
{
    it
}

fn Machine_traits_5<M, C>(it: raftline::typed::Machine<M, C>) -> impl std::panic::RefUnwindSafe
where
    C: std::panic::RefUnwindSafe,
{
    it
}

fn Machine_traits_6<M, C>(it: raftline::typed::Machine<M, C>) -> impl Clone + std::fmt::Debug {
    it
}

fn MessagePack_traits(
    it: raftline::typed::MessagePack,
) -> impl Clone
+ Copy
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn MessagePack_literal() -> raftline::typed::MessagePack {
    raftline::typed::MessagePack
}

fn OldState_decode<T>(a0: &mut raftline::typed::OldState) -> Is<raftline::Result<T>>
where
    T: serde::Serialize + serde::de::DeserializeOwned,
{
    <raftline::typed::OldState>::decode::<T>(a0).exactly()
}

fn OldState_convert_replies(
    a0: &mut raftline::typed::OldState,
    a1: impl FnMut(&[u8]) -> raftline::Result<Vec<u8>, raftline::BoxError>,
) -> Is<raftline::Result<()>> {
    <raftline::typed::OldState>::convert_replies(a0, a1).exactly()
}

fn OldState_traits(
    it: raftline::typed::OldState,
) -> impl Send + Unpin + std::fmt::Debug + std::io::Read {
    it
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

fn Reader_traits<T, C>(it: raftline::typed::Reader<raftline::redb::Redb<T>, C>) -> impl Send
where
    C: Send,
    T: raftline::redb::StateMachine,
{
    it
}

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
