//! Written by `tests/released/surface`. Do not edit.

use crate::*;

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

fn Transport_reach<'life0, 'life1, 'async_trait, This>(
    a0: &'life0 This,
    a1: &'life1 str,
    a2: std::time::Duration,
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
    'life1: 'async_trait,
{
    <This as raftline::transport::Transport>::reach(a0, a1, a2).exactly()
}

fn Transport_check_addr<This>(a0: &This, a1: &str) -> Is<std::result::Result<String, String>>
where
    This: raftline::transport::Transport,
{
    <This as raftline::transport::Transport>::check_addr(a0, a1).exactly()
}

fn Transport_places<'life0, 'life1, 'async_trait, This>(
    a0: &'life0 This,
    a1: &'life1 str,
) -> Is<std::pin::Pin<Box<dyn Future<Output = Vec<String>> + Send + 'async_trait>>>
where
    This: raftline::transport::Transport,
    This: 'async_trait,
    'life0: 'async_trait,
    'life1: 'async_trait,
{
    <This as raftline::transport::Transport>::places(a0, a1).exactly()
}

fn Transport_has_common_names<This>(a0: &This) -> Is<bool>
where
    This: raftline::transport::Transport,
{
    <This as raftline::transport::Transport>::has_common_names(a0).exactly()
}

fn Transport_call<'life0, 'life1, 'async_trait, This>(
    a0: &'life0 This,
    a1: &'life1 str,
    a2: raftline::pb::Request,
    a3: std::time::Duration,
) -> Is<
    std::pin::Pin<
        Box<
            dyn Future<
                    Output = std::result::Result<
                        raftline::pb::Response,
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
    'life1: 'async_trait,
{
    <This as raftline::transport::Transport>::call(a0, a1, a2, a3).exactly()
}

fn Transport_notice<This>(a0: &This) -> Is<Option<String>>
where
    This: raftline::transport::Transport,
{
    <This as raftline::transport::Transport>::notice(a0).exactly()
}

fn Transport_plain_is_unneeded<This>(a0: &This) -> Is<bool>
where
    This: raftline::transport::Transport,
{
    <This as raftline::transport::Transport>::plain_is_unneeded(a0).exactly()
}

fn Transport_close<'life0, 'async_trait, This>(
    a0: &'life0 This,
) -> Is<std::pin::Pin<Box<dyn Future<Output = ()> + Send + 'async_trait>>>
where
    This: raftline::transport::Transport,
    This: 'async_trait,
    'life0: 'async_trait,
{
    <This as raftline::transport::Transport>::close(a0).exactly()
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

#[derive(Debug)]
struct Transport_whole<This>(This);
impl<This> raftline::transport::Transport for Transport_whole<This>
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
    fn set_peer_header(self: &Self, _: &str, _: &str) -> std::result::Result<(), String> {
        any()
    }
    fn snapshot_held<'life0, 'async_trait>(
        self: &'life0 Self,
        _: raftline::engine::RaftId,
        _: u64,
    ) -> std::pin::Pin<
        Box<
            dyn Future<
                    Output = std::result::Result<
                        raftline::transport::Held,
                        raftline::transport::TransportError,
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
    fn reach<'life0, 'life1, 'async_trait>(
        self: &'life0 Self,
        _: &'life1 str,
        _: std::time::Duration,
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
        'life1: 'async_trait,
    {
        any()
    }
    fn check_addr(self: &Self, _: &str) -> std::result::Result<String, String> {
        any()
    }
    fn places<'life0, 'life1, 'async_trait>(
        self: &'life0 Self,
        _: &'life1 str,
    ) -> std::pin::Pin<Box<dyn Future<Output = Vec<String>> + Send + 'async_trait>>
    where
        Self: 'async_trait,
        'life0: 'async_trait,
        'life1: 'async_trait,
    {
        any()
    }
    fn has_common_names(self: &Self) -> bool {
        any()
    }
    fn notice(self: &Self) -> Option<String> {
        any()
    }
    fn plain_is_unneeded(self: &Self) -> bool {
        any()
    }
}

fn Transport_traits(
    it: raftline::transport::grpc::GrpcTransport,
) -> impl raftline::transport::Transport {
    it
}

fn Transport_traits_2(
    it: raftline::transport::memory::MemoryTransport,
) -> impl raftline::transport::Transport {
    it
}

fn TransportError_Unreachable(it: raftline::transport::TransportError) {
    if let raftline::transport::TransportError::Unreachable { addr: a0, reason: a1, .. } = it {
        let _: Is<String> = a0.exactly();
        let _: Is<String> = a1.exactly();
    }
}

fn TransportError_Lost(it: raftline::transport::TransportError) {
    if let raftline::transport::TransportError::Lost { addr: a0, reason: a1, .. } = it {
        let _: Is<String> = a0.exactly();
        let _: Is<String> = a1.exactly();
    }
}

fn TransportError_Refused(it: raftline::transport::TransportError) {
    if let raftline::transport::TransportError::Refused { 0: a0, .. } = it {
        let _: Is<raftline::transport::Refusal> = a0.exactly();
    }
}

fn TransportError_match(it: raftline::transport::TransportError) {
    match it {
        raftline::transport::TransportError::Unreachable { .. } => {}
        raftline::transport::TransportError::Lost { .. } => {}
        raftline::transport::TransportError::Refused { .. } => {}
        _ => {}
    }
}

fn TransportError_variants() {
    let _: raftline::transport::TransportError =
        raftline::transport::TransportError::Unreachable { addr: any(), reason: any() };
    let _: raftline::transport::TransportError =
        raftline::transport::TransportError::Lost { addr: any(), reason: any() };
    let _: raftline::transport::TransportError =
        raftline::transport::TransportError::Refused(any());
}

fn TransportError_traits(
    it: raftline::transport::TransportError,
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

fn check_welcome_call(
    a0: &raftline::pb::Hello,
    a1: &raftline::pb::Hello,
) -> Is<std::result::Result<(), raftline::transport::Refusal>> {
    raftline::transport::check_welcome(a0, a1).exactly()
}
