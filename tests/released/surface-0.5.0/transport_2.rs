//! Written by `tests/released/surface`. Do not edit.

use crate::*;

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
