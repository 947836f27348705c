//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Handler_implies<This>(it: This) -> impl Send + Sync + 'static + raftline::transport::Handler
where
    This: raftline::transport::Handler,
{
    it
}

fn Handler_object<This>(it: &This) -> &dyn raftline::transport::Handler
where
    This: raftline::transport::Handler,
{
    it
}

fn Handler_admit<This>(
    a0: &This,
    a1: &raftline::pb::Hello,
) -> Is<std::result::Result<raftline::pb::Hello, raftline::transport::Refusal>>
where
    This: raftline::transport::Handler,
{
    <This as raftline::transport::Handler>::admit(a0, a1).exactly()
}

fn Handler_hello<This>(
    a0: &This,
    a1: &raftline::transport::Peers,
    a2: &raftline::transport::Peer,
) -> Is<raftline::pb::Hello>
where
    This: raftline::transport::Handler,
{
    <This as raftline::transport::Handler>::hello(a0, a1, a2).exactly()
}

fn Handler_messages<This>(
    a0: &This,
    a1: raftline::engine::RaftId,
    a2: Vec<raftline::engine::Message>,
) -> Is<()>
where
    This: raftline::transport::Handler,
{
    <This as raftline::transport::Handler>::messages(a0, a1, a2).exactly()
}

fn Handler_unreachable<This>(a0: &This, a1: raftline::engine::RaftId) -> Is<()>
where
    This: raftline::transport::Handler,
{
    <This as raftline::transport::Handler>::unreachable(a0, a1).exactly()
}

fn Handler_exited<This>(a0: &This, a1: raftline::engine::RaftId) -> Is<()>
where
    This: raftline::transport::Handler,
{
    <This as raftline::transport::Handler>::exited(a0, a1).exactly()
}

fn Handler_connected<This>(a0: &This, a1: raftline::engine::RaftId, a2: Option<String>) -> Is<()>
where
    This: raftline::transport::Handler,
{
    <This as raftline::transport::Handler>::connected(a0, a1, a2).exactly()
}

fn Handler_refused<This>(
    a0: &This,
    a1: raftline::engine::RaftId,
    a2: raftline::transport::Refusal,
) -> Is<()>
where
    This: raftline::transport::Handler,
{
    <This as raftline::transport::Handler>::refused(a0, a1, a2).exactly()
}

fn Handler_snapshot<'life0, 'async_trait, This>(
    a0: &'life0 This,
    a1: raftline::engine::RaftId,
    a2: raftline::engine::Message,
    a3: raftline::transport::SnapshotStream,
) -> Is<
    std::pin::Pin<
        Box<
            dyn Future<Output = std::result::Result<(), raftline::transport::Refusal>>
                + Send
                + 'async_trait,
        >,
    >,
>
where
    This: raftline::transport::Handler,
    This: 'async_trait,
    'life0: 'async_trait,
{
    <This as raftline::transport::Handler>::snapshot(a0, a1, a2, a3).exactly()
}

fn Handler_snapshot_held<This>(
    a0: &This,
    a1: raftline::engine::RaftId,
    a2: u64,
) -> Is<std::result::Result<raftline::transport::Held, raftline::transport::Refusal>>
where
    This: raftline::transport::Handler,
{
    <This as raftline::transport::Handler>::snapshot_held(a0, a1, a2).exactly()
}

fn Handler_call<'life0, 'async_trait, This>(
    a0: &'life0 This,
    a1: raftline::pb::Request,
) -> Is<std::pin::Pin<Box<dyn Future<Output = raftline::pb::Response> + Send + 'async_trait>>>
where
    This: raftline::transport::Handler,
    This: 'async_trait,
    'life0: 'async_trait,
{
    <This as raftline::transport::Handler>::call(a0, a1).exactly()
}

#[derive(Debug)]
struct Handler_required<This>(This);
impl<This> raftline::transport::Handler for Handler_required<This>
where
    This: Send + Sync + 'static + Sized,
{
    fn admit(
        self: &Self,
        _: &raftline::pb::Hello,
    ) -> std::result::Result<raftline::pb::Hello, raftline::transport::Refusal> {
        any()
    }
    fn messages(self: &Self, _: raftline::engine::RaftId, _: Vec<raftline::engine::Message>) -> () {
        any()
    }
    fn unreachable(self: &Self, _: raftline::engine::RaftId) -> () {
        any()
    }
    fn refused(self: &Self, _: raftline::engine::RaftId, _: raftline::transport::Refusal) -> () {
        any()
    }
    fn snapshot<'life0, 'async_trait>(
        self: &'life0 Self,
        _: raftline::engine::RaftId,
        _: raftline::engine::Message,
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
    fn messages(self: &Self, _: raftline::engine::RaftId, _: Vec<raftline::engine::Message>) -> () {
        any()
    }
    fn unreachable(self: &Self, _: raftline::engine::RaftId) -> () {
        any()
    }
    fn refused(self: &Self, _: raftline::engine::RaftId, _: raftline::transport::Refusal) -> () {
        any()
    }
    fn snapshot<'life0, 'async_trait>(
        self: &'life0 Self,
        _: raftline::engine::RaftId,
        _: raftline::engine::Message,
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
    fn exited(self: &Self, _: raftline::engine::RaftId) -> () {
        any()
    }
    fn connected(self: &Self, _: raftline::engine::RaftId, _: Option<String>) -> () {
        any()
    }
    fn snapshot_held(
        self: &Self,
        _: raftline::engine::RaftId,
        _: u64,
    ) -> std::result::Result<raftline::transport::Held, raftline::transport::Refusal> {
        any()
    }
}

fn Held_traits(
    it: raftline::transport::Held,
) -> impl Clone
+ Copy
+ Default
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Held_fields(it: raftline::transport::Held) {
    let _: Is<u64> = it.bytes.exactly();
    let _: Is<u32> = it.crc32.exactly();
}

fn Held_literal() -> raftline::transport::Held {
    raftline::transport::Held { bytes: any(), crc32: any() }
}

fn PROTOCOL_value() -> Is<u32> {
    const { raftline::transport::PROTOCOL }.exactly()
}

fn Peer_traits(
    it: raftline::transport::Peer,
) -> impl Clone
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Peer_fields(it: raftline::transport::Peer) {
    let _: Is<raftline::engine::RaftId> = it.raft_id.exactly();
    let _: Is<raftline::NodeId> = it.node_id.exactly();
    let _: Is<raftline::engine::Incarnation> = it.incarnation.exactly();
    let _: Is<String> = it.addr.exactly();
}

fn Peer_literal() -> raftline::transport::Peer {
    raftline::transport::Peer { raft_id: any(), node_id: any(), incarnation: any(), addr: any() }
}

fn Peers_hello(
    a0: &raftline::transport::Peers,
    a1: &raftline::transport::Peer,
) -> Is<raftline::pb::Hello> {
    <raftline::transport::Peers>::hello(a0, a1).exactly()
}

fn Peers_traits(
    it: raftline::transport::Peers,
) -> impl Clone
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Peers_fields(it: raftline::transport::Peers) {
    let _: Is<raftline::ClusterId> = it.cluster_id.exactly();
    let _: Is<raftline::engine::RaftId> = it.raft_id.exactly();
    let _: Is<raftline::engine::Identity> = it.identity.exactly();
    let _: Is<String> = it.addr.exactly();
    let _: Is<Vec<raftline::transport::Peer>> = it.others.exactly();
}

fn Peers_literal() -> raftline::transport::Peers {
    raftline::transport::Peers {
        cluster_id: any(),
        raft_id: any(),
        identity: any(),
        addr: any(),
        others: any(),
    }
}

fn Refusal_Protocol(it: raftline::transport::Refusal) {
    if let raftline::transport::Refusal::Protocol { theirs: a0, .. } = it {
        let _: Is<u32> = a0.exactly();
    }
}

fn Refusal_Cluster(it: raftline::transport::Refusal) {
    if let raftline::transport::Refusal::Cluster { ours: a0, theirs: a1, .. } = it {
        let _: Is<String> = a0.exactly();
        let _: Is<String> = a1.exactly();
    }
}

fn Refusal_Receiver(it: raftline::transport::Refusal) {
    if let raftline::transport::Refusal::Receiver { 0: a0, .. } = it {
        let _: Is<String> = a0.exactly();
    }
}

fn Refusal_Removed(it: raftline::transport::Refusal) {
    if let raftline::transport::Refusal::Removed { 0: a0, .. } = it {
        let _: Is<raftline::NodeId> = a0.exactly();
    }
}

fn Refusal_Sender(it: raftline::transport::Refusal) {
    if let raftline::transport::Refusal::Sender { 0: a0, .. } = it {
        let _: Is<String> = a0.exactly();
    }
}

fn Refusal_Busy(it: raftline::transport::Refusal) {
    if let raftline::transport::Refusal::Busy { 0: a0, .. } = it {
        let _: Is<String> = a0.exactly();
    }
}

fn Refusal_Malformed(it: raftline::transport::Refusal) {
    if let raftline::transport::Refusal::Malformed { 0: a0, .. } = it {
        let _: Is<String> = a0.exactly();
    }
}

fn Refusal_Rejected(it: raftline::transport::Refusal) {
    if let raftline::transport::Refusal::Rejected { 0: a0, .. } = it {
        let _: Is<String> = a0.exactly();
    }
}

fn Refusal_match(it: raftline::transport::Refusal) {
    match it {
        raftline::transport::Refusal::Protocol { .. } => {}
        raftline::transport::Refusal::Cluster { .. } => {}
        raftline::transport::Refusal::Receiver { .. } => {}
        raftline::transport::Refusal::Removed { .. } => {}
        raftline::transport::Refusal::Sender { .. } => {}
        raftline::transport::Refusal::Busy { .. } => {}
        raftline::transport::Refusal::Malformed { .. } => {}
        raftline::transport::Refusal::Rejected { .. } => {}
        _ => {}
    }
}

fn Refusal_variants() {
    let _: raftline::transport::Refusal = raftline::transport::Refusal::Protocol { theirs: any() };
    let _: raftline::transport::Refusal =
        raftline::transport::Refusal::Cluster { ours: any(), theirs: any() };
    let _: raftline::transport::Refusal = raftline::transport::Refusal::Receiver(any());
    let _: raftline::transport::Refusal = raftline::transport::Refusal::Removed(any());
    let _: raftline::transport::Refusal = raftline::transport::Refusal::Sender(any());
    let _: raftline::transport::Refusal = raftline::transport::Refusal::Busy(any());
    let _: raftline::transport::Refusal = raftline::transport::Refusal::Malformed(any());
    let _: raftline::transport::Refusal = raftline::transport::Refusal::Rejected(any());
}

fn Refusal_traits(
    it: raftline::transport::Refusal,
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

fn Refusal_traits_2(
    it: raftline::transport::Refusal,
) -> impl From<raftline::transport::wire::DecodeError> {
    it
}

fn Refusal_traits_3(
    it: raftline::transport::TransportError,
) -> impl From<raftline::transport::Refusal> {
    it
}

fn SnapshotStream_alias(
    it: Is<Box<raftline::transport::SnapshotStream>>,
) -> Is<Box<futures::stream::BoxStream<'static, std::io::Result<bytes::Bytes>>>> {
    it
}

fn Transport_implies<This>(
    it: This,
) -> impl std::fmt::Debug + Send + Sync + 'static + raftline::transport::Transport
where
    This: raftline::transport::Transport,
{
    it
}

fn Transport_object<This>(it: &This) -> &dyn raftline::transport::Transport
where
    This: raftline::transport::Transport,
{
    it
}

fn Transport_start<This>(
    a0: &This,
    a1: std::sync::Arc<dyn raftline::transport::Handler>,
) -> Is<std::io::Result<()>>
where
    This: raftline::transport::Transport,
{
    <This as raftline::transport::Transport>::start(a0, a1).exactly()
}

fn Transport_set_peers<This>(a0: &This, a1: raftline::transport::Peers) -> Is<()>
where
    This: raftline::transport::Transport,
{
    <This as raftline::transport::Transport>::set_peers(a0, a1).exactly()
}

fn Transport_send<This>(a0: &This, a1: Vec<raftline::engine::Message>) -> Is<()>
where
    This: raftline::transport::Transport,
{
    <This as raftline::transport::Transport>::send(a0, a1).exactly()
}
