//! Written by `tests/released/surface`. Do not edit.

use crate::*;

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

fn Peer_fields(it: raftline::transport::Peer) {
    let _: Is<raftline::engine::RaftId> = it.raft_id.exactly();
    let _: Is<raftline::NodeId> = it.node_id.exactly();
    let _: Is<raftline::engine::Incarnation> = it.incarnation.exactly();
    let _: Is<String> = it.addr.exactly();
}

fn Peers_fields(it: raftline::transport::Peers) {
    let _: Is<raftline::ClusterId> = it.cluster_id.exactly();
    let _: Is<raftline::engine::RaftId> = it.raft_id.exactly();
    let _: Is<raftline::engine::Identity> = it.identity.exactly();
    let _: Is<String> = it.addr.exactly();
    let _: Is<Vec<raftline::transport::Peer>> = it.others.exactly();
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

fn Transport_send<This>(a0: &This, a1: Vec<raftline::engine::Message>) -> Is<()>
where
    This: raftline::transport::Transport,
{
    <This as raftline::transport::Transport>::send(a0, a1).exactly()
}

fn Transport_set_peer_header<This>(
    a0: &This,
    a1: &str,
    a2: &str,
) -> Is<std::result::Result<(), String>>
where
    This: raftline::transport::Transport,
{
    <This as raftline::transport::Transport>::set_peer_header(a0, a1, a2).exactly()
}

fn Transport_send_snapshot<'life0, 'async_trait, This>(
    a0: &'life0 This,
    a1: raftline::engine::Message,
    a2: raftline::transport::SnapshotStream,
) -> Is<
    std::pin::Pin<
        Box<
            dyn Future<Output = std::result::Result<(), raftline::transport::TransportError>>
                + Send
                + 'async_trait,
        >,
    >,
>
where
    This: raftline::transport::Transport,
    This: 'async_trait,
    'life0: 'async_trait,
{
    <This as raftline::transport::Transport>::send_snapshot(a0, a1, a2).exactly()
}

fn Transport_snapshot_held<'life0, 'async_trait, This>(
    a0: &'life0 This,
    a1: raftline::engine::RaftId,
    a2: u64,
) -> Is<
    std::pin::Pin<
        Box<
            dyn Future<
                    Output = std::result::Result<
                        raftline::transport::Held,
                        raftline::transport::TransportError,
                    >,
                > + Send
                + 'async_trait,
        >,
    >,
>
where
    This: raftline::transport::Transport,
    This: 'async_trait,
    'life0: 'async_trait,
{
    <This as raftline::transport::Transport>::snapshot_held(a0, a1, a2).exactly()
}

#[derive(Debug)]
struct Transport_required<This>(This);
impl<This> raftline::transport::Transport for Transport_required<This>
where
    This: std::fmt::Debug + Send + Sync + 'static + Sized,
{
    fn start(
        self: &Self,
        _: std::sync::Arc<dyn raftline::transport::Handler>,
    ) -> std::io::Result<()> {
        any()
    }
    fn set_peers(self: &Self, _: raftline::transport::Peers) -> () {
        any()
    }
    fn send(self: &Self, _: Vec<raftline::engine::Message>) -> () {
        any()
    }
    fn send_snapshot<'life0, 'async_trait>(
        self: &'life0 Self,
        _: raftline::engine::Message,
        _: raftline::transport::SnapshotStream,
    ) -> std::pin::Pin<
        Box<
            dyn Future<Output = std::result::Result<(), raftline::transport::TransportError>>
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
    fn call<'life0, 'life1, 'async_trait>(
        self: &'life0 Self,
        _: &'life1 str,
        _: raftline::pb::Request,
        _: std::time::Duration,
    ) -> std::pin::Pin<
        Box<
            dyn Future<
                    Output = std::result::Result<
                        raftline::pb::Response,
                        raftline::transport::TransportError,
                    >,
                > + Send
                + 'async_trait,
        >,
    >
    where
        Self: 'async_trait,
        'life0: 'async_trait,
        'life1: 'async_trait,
    {
        any()
    }
    fn close<'life0, 'async_trait>(
        self: &'life0 Self,
    ) -> std::pin::Pin<Box<dyn Future<Output = ()> + Send + 'async_trait>>
    where
        Self: 'async_trait,
        'life0: 'async_trait,
    {
        any()
    }
}
