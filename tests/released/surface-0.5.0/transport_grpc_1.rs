//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn GrpcOptions_traits(
    it: raftline::transport::grpc::GrpcOptions,
) -> impl Clone
+ Default
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn GrpcOptions_fields(it: raftline::transport::grpc::GrpcOptions) {
    let _: Is<usize> = it.message_size.exactly();
    let _: Is<usize> = it.batch_size.exactly();
    let _: Is<usize> = it.outbox_bytes.exactly();
    let _: Is<usize> = it.max_connections.exactly();
    let _: Is<u32> = it.max_streams.exactly();
    let _: Is<bool> = it.reuseaddr.exactly();
    let _: Is<bool> = it.reuseport.exactly();
    let _: Is<std::time::Duration> = it.connect_timeout.exactly();
    let _: Is<std::time::Duration> = it.handshake_timeout.exactly();
    let _: Is<std::time::Duration> = it.idle_timeout.exactly();
    let _: Is<std::time::Duration> = it.stall_timeout.exactly();
    let _: Is<std::time::Duration> = it.finish_timeout.exactly();
    let _: Is<std::time::Duration> = it.keepalive_interval.exactly();
    let _: Is<std::time::Duration> = it.keepalive_timeout.exactly();
    let _: Is<std::time::Duration> = it.backoff_min.exactly();
    let _: Is<std::time::Duration> = it.backoff_max.exactly();
    let _: Is<bool> = it.bare_lanes.exactly();
    let _: Is<slog::Logger> = it.logger.exactly();
    let _: Is<Option<raftline::Tls>> = it.tls.exactly();
}

fn GrpcTransport_bind(
    a0: std::net::SocketAddr,
    a1: raftline::transport::grpc::GrpcOptions,
) -> Is<std::result::Result<raftline::transport::grpc::GrpcTransport, raftline::Error>> {
    <raftline::transport::grpc::GrpcTransport>::bind(a0, a1).exactly()
}

fn GrpcTransport_mounted(
    a0: raftline::transport::grpc::GrpcOptions,
) -> Is<raftline::transport::grpc::GrpcTransport> {
    <raftline::transport::grpc::GrpcTransport>::mounted(a0).exactly()
}

fn GrpcTransport_local_addr(
    a0: &raftline::transport::grpc::GrpcTransport,
) -> Is<Option<std::net::SocketAddr>> {
    <raftline::transport::grpc::GrpcTransport>::local_addr(a0).exactly()
}

fn GrpcTransport_service(
    a0: &raftline::transport::grpc::GrpcTransport,
) -> Is<raftline::pb::raft_server::RaftServer<raftline::transport::grpc::RaftService>> {
    <raftline::transport::grpc::GrpcTransport>::service(a0).exactly()
}

fn GrpcTransport_traits(
    it: raftline::transport::grpc::GrpcTransport,
) -> impl Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn RaftService_traits(
    it: raftline::transport::grpc::RaftService,
) -> impl Clone + Send + Sync + Unpin + std::fmt::Debug {
    it
}
