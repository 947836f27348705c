//! Written by `tests/released/surface`. Do not edit.

use crate::*;

async fn Connection_send(
    a0: raftline::transport::wire::Connection,
    a1: &mut tokio::sync::mpsc::Receiver<raftline::engine::Message>,
) -> Is<std::result::Result<(), raftline::transport::TransportError>> {
    <raftline::transport::wire::Connection>::send(a0, a1).await.exactly()
}

fn Connection_send_is_send(
    a0: raftline::transport::wire::Connection,
    a1: &mut tokio::sync::mpsc::Receiver<raftline::engine::Message>,
) {
    send(<raftline::transport::wire::Connection>::send(a0, a1))
}

async fn Connection_send_snapshot(
    a0: raftline::transport::wire::Connection,
    a1: raftline::engine::Message,
    a2: raftline::transport::SnapshotStream,
) -> Is<std::result::Result<(), raftline::transport::TransportError>> {
    <raftline::transport::wire::Connection>::send_snapshot(a0, a1, a2).await.exactly()
}

fn Connection_send_snapshot_is_send(
    a0: raftline::transport::wire::Connection,
    a1: raftline::engine::Message,
    a2: raftline::transport::SnapshotStream,
) {
    send(<raftline::transport::wire::Connection>::send_snapshot(a0, a1, a2))
}

fn Frame_Messages(it: raftline::transport::wire::Frame) {
    if let raftline::transport::wire::Frame::Messages { 0: a0, .. } = it {
        let _: Is<Vec<raftline::engine::Message>> = a0.exactly();
    }
}

fn Frame_Snapshot(it: raftline::transport::wire::Frame) {
    if let raftline::transport::wire::Frame::Snapshot { 0: a0, .. } = it {
        let _: Is<raftline::engine::Message> = a0.exactly();
    }
}
