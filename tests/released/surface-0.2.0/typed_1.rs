//! Written by `tests/released/surface`. Do not edit.

use crate::*;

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

fn Handle_defaults<M>(
    it: Is<raftline::typed::Handle<M>>,
) -> Is<raftline::typed::Handle<M, raftline::typed::MessagePack>> {
    it
}

async fn Handle_propose<M, C>(
    a0: &raftline::typed::Handle<M, C>,
    a1: M::Command,
) -> Is<raftline::Result<M::Reply>>
where
    M: raftline::StateMachine,
    C: raftline::typed::Codec,
{
    <raftline::typed::Handle<M, C>>::propose(a0, a1).await.exactly()
}

fn Handle_propose_is_send<M, C>(a0: &raftline::typed::Handle<M, C>, a1: M::Command)
where
    M: raftline::StateMachine + Send,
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
    M: raftline::StateMachine,
    C: raftline::typed::Codec,
{
    <raftline::typed::Handle<M, C>>::propose_once(a0, a1, a2).await.exactly()
}

fn Handle_propose_once_is_send<M, C>(
    a0: &raftline::typed::Handle<M, C>,
    a1: impl AsRef<[u8]> + Send,
    a2: M::Command,
) where
    M: raftline::StateMachine + Send,
    C: raftline::typed::Codec + Send,
    M::Command: Send,
{
    send(<raftline::typed::Handle<M, C>>::propose_once(a0, a1, a2))
}

async fn Handle_read<M, C, R>(
    a0: &raftline::typed::Handle<M, C>,
    a1: impl FnOnce(&M) -> R,
) -> Is<raftline::Result<R>>
where
    M: raftline::StateMachine,
    C: raftline::typed::Codec,
{
    <raftline::typed::Handle<M, C>>::read::<R>(a0, a1).await.exactly()
}

fn Handle_read_is_send<M, C, R>(a0: &raftline::typed::Handle<M, C>, a1: impl FnOnce(&M) -> R + Send)
where
    M: raftline::StateMachine + Send,
    C: raftline::typed::Codec + Send,
    R: Send,
    M::Command: Send,
{
    send(<raftline::typed::Handle<M, C>>::read::<R>(a0, a1))
}

async fn Handle_read_indexed<M, C, R>(
    a0: &raftline::typed::Handle<M, C>,
    a1: impl FnOnce(&M) -> R,
) -> Is<raftline::Result<(R, raftline::Index)>>
where
    M: raftline::StateMachine,
    C: raftline::typed::Codec,
{
    <raftline::typed::Handle<M, C>>::read_indexed::<R>(a0, a1).await.exactly()
}

fn Handle_read_indexed_is_send<M, C, R>(
    a0: &raftline::typed::Handle<M, C>,
    a1: impl FnOnce(&M) -> R + Send,
) where
    M: raftline::StateMachine + Send,
    C: raftline::typed::Codec + Send,
    R: Send,
    M::Command: Send,
{
    send(<raftline::typed::Handle<M, C>>::read_indexed::<R>(a0, a1))
}

fn Handle_peek<M, C, R>(
    a0: &raftline::typed::Handle<M, C>,
    a1: impl FnOnce(&M) -> R,
) -> Is<raftline::Result<R>>
where
    M: raftline::StateMachine,
    C: raftline::typed::Codec,
{
    <raftline::typed::Handle<M, C>>::peek::<R>(a0, a1).exactly()
}

fn Handle_mailbox<'this, M, C>(
    a0: &'this raftline::typed::Handle<M, C>,
) -> Is<&'this raftline::Mailbox>
where
    M: raftline::StateMachine,
    C: raftline::typed::Codec,
{
    <raftline::typed::Handle<M, C>>::mailbox(a0).exactly()
}

fn Handle_traits<M, C>(it: raftline::typed::Handle<M, C>) -> impl Send
where
    C: Send,
    M: Send + Sync,
{
    it
}

fn Handle_traits_2<M, C>(it: raftline::typed::Handle<M, C>) -> impl Sync
where
    C: Sync,
    M: Send + Sync,
{
    it
}

fn Handle_traits_3<M, C>(it: raftline::typed::Handle<M, C>) -> impl Unpin
where
    C: Unpin,
{
    it
}

fn Handle_traits_4<M, C>(it: raftline::typed::Handle<M, C>) -> impl Clone + std::fmt::Debug {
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
) -> Is<raftline::typed::Handle<M, C>>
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
