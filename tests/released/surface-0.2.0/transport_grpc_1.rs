//! Written by `tests/released/surface`. Do not edit.

use crate::*;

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
