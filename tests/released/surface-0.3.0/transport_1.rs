//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Handler_exited<This>(a0: &This, a1: raftline::RaftId) -> Is<()>
where
    This: raftline::transport::Handler,
{
    <This as raftline::transport::Handler>::exited(a0, a1).exactly()
}

#[derive(Debug)]
struct Handler_whole<This>(This);
impl<This> raftline::transport::Handler for Handler_whole<This>
where
    This: Send + Sync + 'static + Sized,
{
    fn admit(
        self: &Self,
        _: &raftline::pb::Hello,
    ) -> std::result::Result<raftline::pb::Hello, raftline::transport::Refusal> {
        any()
    }
    fn messages(self: &Self, _: raftline::RaftId, _: Vec<raftline::Message>) -> () {
        any()
    }
    fn unreachable(self: &Self, _: raftline::RaftId) -> () {
        any()
    }
    fn refused(self: &Self, _: raftline::RaftId, _: raftline::transport::Refusal) -> () {
        any()
    }
    fn snapshot<'life0, 'async_trait>(
        self: &'life0 Self,
        _: raftline::RaftId,
        _: raftline::Message,
        _: raftline::transport::SnapshotStream,
    ) -> std::pin::Pin<
        Box<
            dyn Future<Output = std::result::Result<(), raftline::transport::Refusal>>
                + Send
                + 'async_trait,
        >,
    >
    where
        Self: 'async_trait,
        'life0: 'async_trait,
    {
        any()
    }
    fn call<'life0, 'async_trait>(
        self: &'life0 Self,
        _: raftline::pb::Request,
    ) -> std::pin::Pin<Box<dyn Future<Output = raftline::pb::Response> + Send + 'async_trait>>
    where
        Self: 'async_trait,
        'life0: 'async_trait,
    {
        any()
    }
    fn hello(
        self: &Self,
        _: &raftline::transport::Peers,
        _: &raftline::transport::Peer,
    ) -> raftline::pb::Hello {
        any()
    }
    fn exited(self: &Self, _: raftline::RaftId) -> () {
        any()
    }
    fn connected(self: &Self, _: raftline::RaftId, _: Option<String>) -> () {
        any()
    }
    fn snapshot_held(
        self: &Self,
        _: raftline::RaftId,
        _: u64,
    ) -> std::result::Result<raftline::transport::Held, raftline::transport::Refusal> {
        any()
    }
}

fn Refusal_traits_2(
    it: raftline::transport::Refusal,
) -> impl From<raftline::transport::wire::DecodeError> {
    it
}

fn check_welcome_call(
    a0: &raftline::pb::Hello,
    a1: &raftline::pb::Hello,
) -> Is<std::result::Result<(), raftline::transport::Refusal>> {
    raftline::transport::check_welcome(a0, a1).exactly()
}
