//! Written by `tests/released/surface`. Do not edit.

use crate::*;

async fn RaftClient_connect<D>(
    a0: D,
) -> Is<
    std::result::Result<
        raftline::pb::raft_client::RaftClient<tonic::transport::Channel>,
        tonic::transport::Error,
    >,
>
where
    D: TryInto<tonic::transport::Endpoint>,
    <D as TryInto<tonic::transport::Endpoint>>::Error: Into<tonic::codegen::StdError>,
{
    <raftline::pb::raft_client::RaftClient<tonic::transport::Channel>>::connect::<D>(a0)
        .await
        .exactly()
}

fn RaftClient_connect_is_send<D>(a0: D)
where
    D: Send,
    D: TryInto<tonic::transport::Endpoint>,
    <D as TryInto<tonic::transport::Endpoint>>::Error: Into<tonic::codegen::StdError>,
{
    send(<raftline::pb::raft_client::RaftClient<tonic::transport::Channel>>::connect::<D>(a0))
}

fn RaftClient_new<T>(a0: T) -> Is<raftline::pb::raft_client::RaftClient<T>> where T: tonic::client::GrpcService<tonic::body::Body>, <T as tonic::client::GrpcService<tonic::body::Body>>::Error: Into<tonic::codegen::StdError>, <T as tonic::client::GrpcService<tonic::body::Body>>::ResponseBody: tonic::codegen::Body<Data = bytes::Bytes> + Send + 'static, <<T as tonic::client::GrpcService<tonic::body::Body>>::ResponseBody as tonic::codegen::Body>::Error: Into<tonic::codegen::StdError> + Send{
    <raftline::pb::raft_client::RaftClient<T>>::new(a0).exactly()
}

fn RaftClient_with_origin<T>(a0: T, a1: tonic::codegen::http::Uri) -> Is<raftline::pb::raft_client::RaftClient<T>> where T: tonic::client::GrpcService<tonic::body::Body>, <T as tonic::client::GrpcService<tonic::body::Body>>::Error: Into<tonic::codegen::StdError>, <T as tonic::client::GrpcService<tonic::body::Body>>::ResponseBody: tonic::codegen::Body<Data = bytes::Bytes> + Send + 'static, <<T as tonic::client::GrpcService<tonic::body::Body>>::ResponseBody as tonic::codegen::Body>::Error: Into<tonic::codegen::StdError> + Send{
    <raftline::pb::raft_client::RaftClient<T>>::with_origin(a0, a1).exactly()
}

fn RaftClient_with_interceptor<T, F>(a0: T, a1: F) -> Is<raftline::pb::raft_client::RaftClient<tonic::service::interceptor::InterceptedService<T, F>>> where T: tonic::client::GrpcService<tonic::body::Body>, <T as tonic::client::GrpcService<tonic::body::Body>>::Error: Into<tonic::codegen::StdError>, <T as tonic::client::GrpcService<tonic::body::Body>>::ResponseBody: tonic::codegen::Body<Data = bytes::Bytes> + Send + 'static, <<T as tonic::client::GrpcService<tonic::body::Body>>::ResponseBody as tonic::codegen::Body>::Error: Into<tonic::codegen::StdError> + Send, F: tonic::service::interceptor::Interceptor, <T as tonic::client::GrpcService<tonic::body::Body>>::ResponseBody: Default, T: tonic::codegen::Service<tonic::codegen::http::Request<tonic::body::Body>, Response = tonic::codegen::http::Response<<T as tonic::client::GrpcService<tonic::body::Body>>::ResponseBody>>, <T as tonic::codegen::Service<tonic::codegen::http::Request<tonic::body::Body>>>::Error: Into<tonic::codegen::StdError> + Send + Sync{
    <raftline::pb::raft_client::RaftClient<T>>::with_interceptor::<F>(a0, a1).exactly()
}

fn RaftClient_send_compressed<T>(a0: raftline::pb::raft_client::RaftClient<T>, a1: tonic::codec::CompressionEncoding) -> Is<raftline::pb::raft_client::RaftClient<T>> where T: tonic::client::GrpcService<tonic::body::Body>, <T as tonic::client::GrpcService<tonic::body::Body>>::Error: Into<tonic::codegen::StdError>, <T as tonic::client::GrpcService<tonic::body::Body>>::ResponseBody: tonic::codegen::Body<Data = bytes::Bytes> + Send + 'static, <<T as tonic::client::GrpcService<tonic::body::Body>>::ResponseBody as tonic::codegen::Body>::Error: Into<tonic::codegen::StdError> + Send{
    <raftline::pb::raft_client::RaftClient<T>>::send_compressed(a0, a1).exactly()
}

fn RaftClient_accept_compressed<T>(a0: raftline::pb::raft_client::RaftClient<T>, a1: tonic::codec::CompressionEncoding) -> Is<raftline::pb::raft_client::RaftClient<T>> where T: tonic::client::GrpcService<tonic::body::Body>, <T as tonic::client::GrpcService<tonic::body::Body>>::Error: Into<tonic::codegen::StdError>, <T as tonic::client::GrpcService<tonic::body::Body>>::ResponseBody: tonic::codegen::Body<Data = bytes::Bytes> + Send + 'static, <<T as tonic::client::GrpcService<tonic::body::Body>>::ResponseBody as tonic::codegen::Body>::Error: Into<tonic::codegen::StdError> + Send{
    <raftline::pb::raft_client::RaftClient<T>>::accept_compressed(a0, a1).exactly()
}

fn RaftClient_max_decoding_message_size<T>(a0: raftline::pb::raft_client::RaftClient<T>, a1: usize) -> Is<raftline::pb::raft_client::RaftClient<T>> where T: tonic::client::GrpcService<tonic::body::Body>, <T as tonic::client::GrpcService<tonic::body::Body>>::Error: Into<tonic::codegen::StdError>, <T as tonic::client::GrpcService<tonic::body::Body>>::ResponseBody: tonic::codegen::Body<Data = bytes::Bytes> + Send + 'static, <<T as tonic::client::GrpcService<tonic::body::Body>>::ResponseBody as tonic::codegen::Body>::Error: Into<tonic::codegen::StdError> + Send{
    <raftline::pb::raft_client::RaftClient<T>>::max_decoding_message_size(a0, a1).exactly()
}

fn RaftClient_max_encoding_message_size<T>(a0: raftline::pb::raft_client::RaftClient<T>, a1: usize) -> Is<raftline::pb::raft_client::RaftClient<T>> where T: tonic::client::GrpcService<tonic::body::Body>, <T as tonic::client::GrpcService<tonic::body::Body>>::Error: Into<tonic::codegen::StdError>, <T as tonic::client::GrpcService<tonic::body::Body>>::ResponseBody: tonic::codegen::Body<Data = bytes::Bytes> + Send + 'static, <<T as tonic::client::GrpcService<tonic::body::Body>>::ResponseBody as tonic::codegen::Body>::Error: Into<tonic::codegen::StdError> + Send{
    <raftline::pb::raft_client::RaftClient<T>>::max_encoding_message_size(a0, a1).exactly()
}

async fn RaftClient_exchange<T>(a0: & mut raftline::pb::raft_client::RaftClient<T>, a1: impl tonic::IntoStreamingRequest<Message = raftline::pb::Batch>) -> Is<std::result::Result<tonic::Response<tonic::codec::Streaming<raftline::pb::Welcome>>, tonic::Status>> where T: tonic::client::GrpcService<tonic::body::Body>, <T as tonic::client::GrpcService<tonic::body::Body>>::Error: Into<tonic::codegen::StdError>, <T as tonic::client::GrpcService<tonic::body::Body>>::ResponseBody: tonic::codegen::Body<Data = bytes::Bytes> + Send + 'static, <<T as tonic::client::GrpcService<tonic::body::Body>>::ResponseBody as tonic::codegen::Body>::Error: Into<tonic::codegen::StdError> + Send{
    <raftline::pb::raft_client::RaftClient<T>>::exchange(a0, a1).await.exactly()
}

fn RaftClient_exchange_is_send<T>(a0: & mut raftline::pb::raft_client::RaftClient<T>, a1: impl tonic::IntoStreamingRequest<Message = raftline::pb::Batch> + Send) where T: Send, T: tonic::client::GrpcService<tonic::body::Body>, <T as tonic::client::GrpcService<tonic::body::Body>>::Error: Into<tonic::codegen::StdError>, <T as tonic::client::GrpcService<tonic::body::Body>>::ResponseBody: tonic::codegen::Body<Data = bytes::Bytes> + Send + 'static, <<T as tonic::client::GrpcService<tonic::body::Body>>::ResponseBody as tonic::codegen::Body>::Error: Into<tonic::codegen::StdError> + Send, T::Future: Send{
    send(<raftline::pb::raft_client::RaftClient<T>>::exchange(a0, a1))
}

async fn RaftClient_snapshot<T>(a0: & mut raftline::pb::raft_client::RaftClient<T>, a1: impl tonic::IntoStreamingRequest<Message = raftline::pb::Chunk>) -> Is<std::result::Result<tonic::Response<raftline::pb::SnapshotReceived>, tonic::Status>> where T: tonic::client::GrpcService<tonic::body::Body>, <T as tonic::client::GrpcService<tonic::body::Body>>::Error: Into<tonic::codegen::StdError>, <T as tonic::client::GrpcService<tonic::body::Body>>::ResponseBody: tonic::codegen::Body<Data = bytes::Bytes> + Send + 'static, <<T as tonic::client::GrpcService<tonic::body::Body>>::ResponseBody as tonic::codegen::Body>::Error: Into<tonic::codegen::StdError> + Send{
    <raftline::pb::raft_client::RaftClient<T>>::snapshot(a0, a1).await.exactly()
}

fn RaftClient_snapshot_is_send<T>(a0: & mut raftline::pb::raft_client::RaftClient<T>, a1: impl tonic::IntoStreamingRequest<Message = raftline::pb::Chunk> + Send) where T: Send, T: tonic::client::GrpcService<tonic::body::Body>, <T as tonic::client::GrpcService<tonic::body::Body>>::Error: Into<tonic::codegen::StdError>, <T as tonic::client::GrpcService<tonic::body::Body>>::ResponseBody: tonic::codegen::Body<Data = bytes::Bytes> + Send + 'static, <<T as tonic::client::GrpcService<tonic::body::Body>>::ResponseBody as tonic::codegen::Body>::Error: Into<tonic::codegen::StdError> + Send, T::Future: Send{
    send(<raftline::pb::raft_client::RaftClient<T>>::snapshot(a0, a1))
}

async fn RaftClient_call<T>(a0: & mut raftline::pb::raft_client::RaftClient<T>, a1: impl tonic::IntoRequest<raftline::pb::Request>) -> Is<std::result::Result<tonic::Response<raftline::pb::Response>, tonic::Status>> where T: tonic::client::GrpcService<tonic::body::Body>, <T as tonic::client::GrpcService<tonic::body::Body>>::Error: Into<tonic::codegen::StdError>, <T as tonic::client::GrpcService<tonic::body::Body>>::ResponseBody: tonic::codegen::Body<Data = bytes::Bytes> + Send + 'static, <<T as tonic::client::GrpcService<tonic::body::Body>>::ResponseBody as tonic::codegen::Body>::Error: Into<tonic::codegen::StdError> + Send{
    <raftline::pb::raft_client::RaftClient<T>>::call(a0, a1).await.exactly()
}

fn RaftClient_call_is_send<T>(a0: & mut raftline::pb::raft_client::RaftClient<T>, a1: impl tonic::IntoRequest<raftline::pb::Request> + Send) where T: Send, T: tonic::client::GrpcService<tonic::body::Body>, <T as tonic::client::GrpcService<tonic::body::Body>>::Error: Into<tonic::codegen::StdError>, <T as tonic::client::GrpcService<tonic::body::Body>>::ResponseBody: tonic::codegen::Body<Data = bytes::Bytes> + Send + 'static, <<T as tonic::client::GrpcService<tonic::body::Body>>::ResponseBody as tonic::codegen::Body>::Error: Into<tonic::codegen::StdError> + Send, T::Future: Send{
    send(<raftline::pb::raft_client::RaftClient<T>>::call(a0, a1))
}

fn RaftClient_traits<T>(it: raftline::pb::raft_client::RaftClient<T>) -> impl Send
where
    T: Send,
{
    it
}

fn RaftClient_traits_2<T>(it: raftline::pb::raft_client::RaftClient<T>) -> impl Sync
where
    T: Sync,
{
    it
}

fn RaftClient_traits_3<T>(it: raftline::pb::raft_client::RaftClient<T>) -> impl Unpin
where
    T: Unpin,
{
    it
}

fn RaftClient_traits_4<T>(
    it: raftline::pb::raft_client::RaftClient<T>,
) -> impl std::panic::UnwindSafe
where
    T: std::panic::UnwindSafe,
{
    it
}

fn RaftClient_traits_5<T>(
    it: raftline::pb::raft_client::RaftClient<T>,
) -> impl std::panic::RefUnwindSafe
where
    T: std::panic::RefUnwindSafe,
{
    it
}

fn RaftClient_traits_6<T>(it: raftline::pb::raft_client::RaftClient<T>) -> impl std::fmt::Debug
where
    T: std::fmt::Debug,
{
    it
}

fn RaftClient_traits_7<T>(it: raftline::pb::raft_client::RaftClient<T>) -> impl Clone
where
    T: Clone,
{
    it
}
