//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Raft_implies<This>(it: This) -> impl Send + Sync + 'static + raftline::pb::raft_server::Raft
where
    This: raftline::pb::raft_server::Raft,
{
    it
}

fn Raft_object<This>(
    it: &This,
) -> &dyn raftline::pb::raft_server::Raft<ExchangeStream = This::ExchangeStream>
where
    This: raftline::pb::raft_server::Raft,
{
    it
}

fn Raft_ExchangeStream<This>(
    it: This::ExchangeStream,
) -> impl futures::stream::Stream<Item = std::result::Result<raftline::pb::Welcome, tonic::Status>>
+ Send
+ 'static
+ Sized
where
    This: raftline::pb::raft_server::Raft,
{
    it
}

fn Raft_exchange<'life0, 'async_trait, This>(
    a0: &'life0 This,
    a1: tonic::Request<tonic::codec::Streaming<raftline::pb::Batch>>,
) -> Is<
    std::pin::Pin<
        Box<
            dyn Future<
                    Output = std::result::Result<
                        tonic::Response<This::ExchangeStream>,
                        tonic::Status,
                    >,
                > + Send
                + 'async_trait,
        >,
    >,
>
where
    This: raftline::pb::raft_server::Raft,
    This: 'async_trait,
    'life0: 'async_trait,
{
    <This as raftline::pb::raft_server::Raft>::exchange(a0, a1).exactly()
}

fn Raft_snapshot<'life0, 'async_trait, This>(
    a0: &'life0 This,
    a1: tonic::Request<tonic::codec::Streaming<raftline::pb::Chunk>>,
) -> Is<
    std::pin::Pin<
        Box<
            dyn Future<
                    Output = std::result::Result<
                        tonic::Response<raftline::pb::SnapshotReceived>,
                        tonic::Status,
                    >,
                > + Send
                + 'async_trait,
        >,
    >,
>
where
    This: raftline::pb::raft_server::Raft,
    This: 'async_trait,
    'life0: 'async_trait,
{
    <This as raftline::pb::raft_server::Raft>::snapshot(a0, a1).exactly()
}

fn Raft_call<'life0, 'async_trait, This>(
    a0: &'life0 This,
    a1: tonic::Request<raftline::pb::Request>,
) -> Is<
    std::pin::Pin<
        Box<
            dyn Future<
                    Output = std::result::Result<
                        tonic::Response<raftline::pb::Response>,
                        tonic::Status,
                    >,
                > + Send
                + 'async_trait,
        >,
    >,
>
where
    This: raftline::pb::raft_server::Raft,
    This: 'async_trait,
    'life0: 'async_trait,
{
    <This as raftline::pb::raft_server::Raft>::call(a0, a1).exactly()
}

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

fn Raft_traits(
    it: raftline::transport::grpc::RaftService,
) -> impl raftline::pb::raft_server::Raft<
    ExchangeStream = std::pin::Pin<
        Box<
            dyn futures::stream::Stream<
                    Item = std::result::Result<raftline::pb::Welcome, tonic::Status>,
                > + Send,
        >,
    >,
> {
    it
}

fn RaftServer_new<T>(a0: T) -> Is<raftline::pb::raft_server::RaftServer<T>> {
    <raftline::pb::raft_server::RaftServer<T>>::new(a0).exactly()
}

fn RaftServer_from_arc<T>(a0: std::sync::Arc<T>) -> Is<raftline::pb::raft_server::RaftServer<T>> {
    <raftline::pb::raft_server::RaftServer<T>>::from_arc(a0).exactly()
}

fn RaftServer_with_interceptor<T, F>(
    a0: T,
    a1: F,
) -> Is<tonic::service::interceptor::InterceptedService<raftline::pb::raft_server::RaftServer<T>, F>>
where
    F: tonic::service::interceptor::Interceptor,
{
    <raftline::pb::raft_server::RaftServer<T>>::with_interceptor::<F>(a0, a1).exactly()
}

fn RaftServer_accept_compressed<T>(
    a0: raftline::pb::raft_server::RaftServer<T>,
    a1: tonic::codec::CompressionEncoding,
) -> Is<raftline::pb::raft_server::RaftServer<T>> {
    <raftline::pb::raft_server::RaftServer<T>>::accept_compressed(a0, a1).exactly()
}

fn RaftServer_send_compressed<T>(
    a0: raftline::pb::raft_server::RaftServer<T>,
    a1: tonic::codec::CompressionEncoding,
) -> Is<raftline::pb::raft_server::RaftServer<T>> {
    <raftline::pb::raft_server::RaftServer<T>>::send_compressed(a0, a1).exactly()
}

fn RaftServer_max_decoding_message_size<T>(
    a0: raftline::pb::raft_server::RaftServer<T>,
    a1: usize,
) -> Is<raftline::pb::raft_server::RaftServer<T>> {
    <raftline::pb::raft_server::RaftServer<T>>::max_decoding_message_size(a0, a1).exactly()
}

fn RaftServer_max_encoding_message_size<T>(
    a0: raftline::pb::raft_server::RaftServer<T>,
    a1: usize,
) -> Is<raftline::pb::raft_server::RaftServer<T>> {
    <raftline::pb::raft_server::RaftServer<T>>::max_encoding_message_size(a0, a1).exactly()
}

fn RaftServer_traits<T>(it: raftline::pb::raft_server::RaftServer<T>) -> impl Send + Sync
where
    T: Sync + Send,
{
    it
}

fn RaftServer_traits_2<T>(
    it: raftline::pb::raft_server::RaftServer<T>,
) -> impl Clone + Unpin + tonic::server::NamedService {
    it
}

fn RaftServer_traits_3<T>(
    it: raftline::pb::raft_server::RaftServer<T>,
) -> impl std::panic::RefUnwindSafe + std::panic::UnwindSafe
where
    T: std::panic::RefUnwindSafe,
{
    it
}

fn RaftServer_traits_4<T>(it: raftline::pb::raft_server::RaftServer<T>) -> impl std::fmt::Debug
where
    T: std::fmt::Debug,
{
    it
}

fn RaftServer_traits_5<T, B>(
    it: raftline::pb::raft_server::RaftServer<T>,
) -> impl tonic::codegen::Service<
    tonic::codegen::http::Request<B>,
    Response = tonic::codegen::http::Response<tonic::body::Body>,
    Error = std::convert::Infallible,
    Future = std::pin::Pin<
        Box<
            dyn Future<
                    Output = std::result::Result<
                        <raftline::pb::raft_server::RaftServer<T> as tonic::codegen::Service<
                            tonic::codegen::http::Request<B>,
                        >>::Response,
                        <raftline::pb::raft_server::RaftServer<T> as tonic::codegen::Service<
                            tonic::codegen::http::Request<B>,
                        >>::Error,
                    >,
                > + Send,
        >,
    >,
>
where
    T: raftline::pb::raft_server::Raft,
    B: tonic::codegen::Body + Send + 'static,
    <B as tonic::codegen::Body>::Error: Into<tonic::codegen::StdError> + Send + 'static,
{
    it
}

fn SERVICE_NAME_value() -> Is<&'static str> {
    const { raftline::pb::raft_server::SERVICE_NAME }.exactly()
}
