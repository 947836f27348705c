//! Written by `tests/released/surface`. Do not edit.

use crate::*;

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

fn Handler_connected<This>(a0: &This, a1: raftline::RaftId, a2: Option<String>) -> Is<()>
where
    This: raftline::transport::Handler,
{
    <This as raftline::transport::Handler>::connected(a0, a1, a2).exactly()
}

fn Handler_snapshot_held<This>(
    a0: &This,
    a1: raftline::RaftId,
    a2: u64,
) -> Is<std::result::Result<raftline::transport::Held, raftline::transport::Refusal>>
where
    This: raftline::transport::Handler,
{
    <This as raftline::transport::Handler>::snapshot_held(a0, a1, a2).exactly()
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
    fn messages(self: &Self, _: raftline::RaftId, _: Vec<raftline::Message>) -> () {
        any()
    }
    fn unreachable(self: &Self, _: raftline::RaftId) -> () {
        any()
    }
    fn refused(self: &Self, _: raftline::RaftId, _: raftline::transport::Refusal) -> () {
        any()
    }
    fn snapshot<'life0, 'async_trait>(
        self: &'life0 Self,
        _: raftline::RaftId,
        _: raftline::Message,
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
    fn connected(self: &Self, _: raftline::RaftId, _: Option<String>) -> () {
        any()
    }
    fn snapshot_held(
        self: &Self,
        _: raftline::RaftId,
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

fn Transport_snapshot_held<'life0, 'async_trait, This>(
    a0: &'life0 This,
    a1: raftline::RaftId,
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
    fn send(self: &Self, _: Vec<raftline::Message>) -> () {
        any()
    }
    fn send_snapshot<'life0, 'async_trait>(
        self: &'life0 Self,
        _: raftline::Message,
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
    fn snapshot_held<'life0, 'async_trait>(
        self: &'life0 Self,
        _: raftline::RaftId,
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
