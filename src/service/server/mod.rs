//! The HTTP server of both ports: `axum::serve`, on a listener that bounds what clients can hold.
//!
//! Invariants:
//! - A port serves at most [`Limits::connections`], including handshakes and WebSockets.
//! - No limit closes a connection that has an open request, however slow that is.
//! - An idle connection is closed only to make room, because a proxy may be about to reuse it.
//!   That rules out hyper's timeout for headers, which also runs between requests.
//!
//! `service::run` calls `serve` for the program's API and for the port of the probes. `port`
//! accepts connections up to the limit, `socket` closes those that are overdue or must make room,
//! `requests` tracks the open requests, and `https` adds TLS.

mod https;
mod limits;
mod port;
mod requests;
mod socket;
#[cfg(test)]
mod tests;

use std::io;
use std::net::SocketAddr;

use axum::Router;
use axum::extract::connect_info::Connected;
use axum::serve::{IncomingStream, Listener};
use futures::future::BoxFuture;

pub(super) use https::HttpsListener;
pub(super) use limits::Limits;
#[cfg(unix)]
pub(super) use limits::raise_open_files;
pub(super) use port::Port;
use requests::Peer;
pub(super) use requests::Requests;

/// Serves until `finish` has resolved and the open requests have ended.
pub(super) fn serve<L>(
    listener: L,
    router: Router,
    finish: BoxFuture<'static, ()>,
) -> BoxFuture<'static, io::Result<()>>
where
    L: Listener<Addr = SocketAddr>,
    Peer: for<'a> Connected<IncomingStream<'a, L>>,
{
    let router = router.layer(axum::middleware::from_fn(requests::track));
    let service = router.into_make_service_with_connect_info::<Peer>();
    Box::pin(axum::serve(listener, service).with_graceful_shutdown(finish).into_future())
}

impl Connected<IncomingStream<'_, Port>> for Peer {
    fn connect_info(stream: IncomingStream<'_, Port>) -> Self {
        stream.io().peer.clone()
    }
}

impl Connected<IncomingStream<'_, HttpsListener>> for Peer {
    fn connect_info(stream: IncomingStream<'_, HttpsListener>) -> Self {
        // `get_ref` returns the socket and the TLS session.
        stream.io().get_ref().0.peer.clone()
    }
}
