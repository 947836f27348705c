//! Written by `tests/released/surface`. Do not edit.

use crate::*;

#[derive(Debug)]
struct Raft_required<This, ExchangeStream>(This, fn() -> ExchangeStream);
impl<This, ExchangeStream> raftline::pb::raft_server::Raft for Raft_required<This, ExchangeStream>
where
    This: Send + Sync + 'static + Sized,
    ExchangeStream: futures::stream::Stream<Item = std::result::Result<raftline::pb::Welcome, tonic::Status>>
        + Send
        + 'static
        + Sized,
    Self: Send + Sync + 'static,
{
    type ExchangeStream = ExchangeStream;
    fn exchange<'life0, 'async_trait>(
        self: &'life0 Self,
        _: tonic::Request<tonic::codec::Streaming<raftline::pb::Batch>>,
    ) -> std::pin::Pin<
        Box<
            dyn Future<
                    Output = std::result::Result<
                        tonic::Response<Self::ExchangeStream>,
                        tonic::Status,
                    >,
                > + Send
                + 'async_trait,
        >,
    >
    where
        Self: 'async_trait,
        'life0: 'async_trait,
    {
        any()
    }
    fn snapshot<'life0, 'async_trait>(
        self: &'life0 Self,
        _: tonic::Request<tonic::codec::Streaming<raftline::pb::Chunk>>,
    ) -> std::pin::Pin<
        Box<
            dyn Future<
                    Output = std::result::Result<
                        tonic::Response<raftline::pb::SnapshotReceived>,
                        tonic::Status,
                    >,
                > + Send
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
        _: tonic::Request<raftline::pb::Request>,
    ) -> std::pin::Pin<
        Box<
            dyn Future<
                    Output = std::result::Result<
                        tonic::Response<raftline::pb::Response>,
                        tonic::Status,
                    >,
                > + Send
                + 'async_trait,
        >,
    >
    where
        Self: 'async_trait,
        'life0: 'async_trait,
    {
        any()
    }
}
