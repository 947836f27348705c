//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Connection_new(
    a0: &str,
    a1: impl tokio::io::AsyncRead + tokio::io::AsyncWrite + Send + 'static,
) -> Is<raftline::transport::wire::Connection> {
    <raftline::transport::wire::Connection>::new(a0, a1).exactly()
}

async fn Connection_call(
    a0: raftline::transport::wire::Connection,
    a1: raftline::pb::Request,
) -> Is<std::result::Result<raftline::pb::Response, raftline::transport::TransportError>> {
    <raftline::transport::wire::Connection>::call(a0, a1).await.exactly()
}

fn Connection_call_is_send(a0: raftline::transport::wire::Connection, a1: raftline::pb::Request) {
    send(<raftline::transport::wire::Connection>::call(a0, a1))
}

async fn Connection_handshake(
    a0: raftline::transport::wire::Connection,
    a1: raftline::pb::Hello,
) -> Is<
    std::result::Result<raftline::transport::wire::Connection, raftline::transport::TransportError>,
> {
    <raftline::transport::wire::Connection>::handshake(a0, a1).await.exactly()
}

fn Connection_handshake_is_send(
    a0: raftline::transport::wire::Connection,
    a1: raftline::pb::Hello,
) {
    send(<raftline::transport::wire::Connection>::handshake(a0, a1))
}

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

async fn Connection_snapshot_held(
    a0: raftline::transport::wire::Connection,
    a1: u64,
) -> Is<std::result::Result<raftline::transport::Held, raftline::transport::TransportError>> {
    <raftline::transport::wire::Connection>::snapshot_held(a0, a1).await.exactly()
}

fn Connection_snapshot_held_is_send(a0: raftline::transport::wire::Connection, a1: u64) {
    send(<raftline::transport::wire::Connection>::snapshot_held(a0, a1))
}

fn Connection_traits(
    it: raftline::transport::wire::Connection,
) -> impl Send + Unpin + std::fmt::Debug {
    it
}

fn DecodeError_traits(
    it: raftline::transport::wire::DecodeError,
) -> impl Clone
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ std::error::Error
+ std::fmt::Debug
+ std::fmt::Display
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Frame_Hello(it: raftline::transport::wire::Frame) {
    if let raftline::transport::wire::Frame::Hello { 0: a0, .. } = it {
        let _: Is<raftline::pb::Hello> = a0.exactly();
    }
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

fn Frame_Chunk(it: raftline::transport::wire::Frame) {
    if let raftline::transport::wire::Frame::Chunk { 0: a0, .. } = it {
        let _: Is<bytes::Bytes> = a0.exactly();
    }
}

fn Frame_AskHeld(it: raftline::transport::wire::Frame) {
    if let raftline::transport::wire::Frame::AskHeld { 0: a0, .. } = it {
        let _: Is<u64> = a0.exactly();
    }
}

fn Frame_Held(it: raftline::transport::wire::Frame) {
    if let raftline::transport::wire::Frame::Held { 0: a0, .. } = it {
        let _: Is<raftline::transport::Held> = a0.exactly();
    }
}

fn Frame_Request(it: raftline::transport::wire::Frame) {
    if let raftline::transport::wire::Frame::Request { 0: a0, .. } = it {
        let _: Is<raftline::pb::Request> = a0.exactly();
    }
}

fn Frame_Response(it: raftline::transport::wire::Frame) {
    if let raftline::transport::wire::Frame::Response { 0: a0, .. } = it {
        let _: Is<raftline::pb::Response> = a0.exactly();
    }
}

fn Frame_Refused(it: raftline::transport::wire::Frame) {
    if let raftline::transport::wire::Frame::Refused { 0: a0, .. } = it {
        let _: Is<raftline::transport::Refusal> = a0.exactly();
    }
}

fn Frame_match(it: raftline::transport::wire::Frame) {
    match it {
        raftline::transport::wire::Frame::Hello { .. } => {}
        raftline::transport::wire::Frame::Messages { .. } => {}
        raftline::transport::wire::Frame::Snapshot { .. } => {}
        raftline::transport::wire::Frame::Chunk { .. } => {}
        raftline::transport::wire::Frame::End { .. } => {}
        raftline::transport::wire::Frame::AskHeld { .. } => {}
        raftline::transport::wire::Frame::Held { .. } => {}
        raftline::transport::wire::Frame::Request { .. } => {}
        raftline::transport::wire::Frame::Response { .. } => {}
        raftline::transport::wire::Frame::Refused { .. } => {}
        raftline::transport::wire::Frame::Ping { .. } => {}
        _ => {}
    }
}

fn Frame_variants() {
    let _: raftline::transport::wire::Frame = raftline::transport::wire::Frame::Hello(any());
    let _: raftline::transport::wire::Frame = raftline::transport::wire::Frame::Messages(any());
    let _: raftline::transport::wire::Frame = raftline::transport::wire::Frame::Snapshot(any());
    let _: raftline::transport::wire::Frame = raftline::transport::wire::Frame::Chunk(any());
    let _: raftline::transport::wire::Frame = raftline::transport::wire::Frame::End;
    let _: raftline::transport::wire::Frame = raftline::transport::wire::Frame::AskHeld(any());
    let _: raftline::transport::wire::Frame = raftline::transport::wire::Frame::Held(any());
    let _: raftline::transport::wire::Frame = raftline::transport::wire::Frame::Request(any());
    let _: raftline::transport::wire::Frame = raftline::transport::wire::Frame::Response(any());
    let _: raftline::transport::wire::Frame = raftline::transport::wire::Frame::Refused(any());
    let _: raftline::transport::wire::Frame = raftline::transport::wire::Frame::Ping;
}

fn Frame_encode(a0: raftline::transport::wire::Frame) -> Is<bytes::Bytes> {
    <raftline::transport::wire::Frame>::encode(a0).exactly()
}

fn Frame_decode(
    a0: impl Into<bytes::Bytes>,
) -> Is<std::result::Result<raftline::transport::wire::Frame, raftline::transport::wire::DecodeError>>
{
    <raftline::transport::wire::Frame>::decode(a0).exactly()
}

fn Frame_traits(
    it: raftline::transport::wire::Frame,
) -> impl Clone
+ PartialEq
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn MAX_FRAME_value() -> Is<usize> {
    const { raftline::transport::wire::MAX_FRAME }.exactly()
}

async fn serve_call(
    a0: impl tokio::io::AsyncRead + tokio::io::AsyncWrite + Send + 'static,
    a1: &dyn raftline::transport::Handler,
    a2: u64,
) -> Is<std::io::Result<()>> {
    raftline::transport::wire::serve(a0, a1, a2).await.exactly()
}

fn serve_call_is_send(
    a0: impl tokio::io::AsyncRead + tokio::io::AsyncWrite + Send + 'static,
    a1: &dyn raftline::transport::Handler,
    a2: u64,
) {
    send(raftline::transport::wire::serve(a0, a1, a2))
}
