//! How a replica reaches the other members of its group, for requests and snapshots.

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;

use crate::base::pb::{Request, Response};
use crate::error::Leader;
use crate::transport::{Held, SnapshotStream, Transport, TransportError};
use crate::types::{Message, RaftId};

pub(crate) type Sent<'a, T> = BoxFuture<'a, Result<T, TransportError>>;

/// The methods are those of [`Transport`]. Group 0 routes by address, a hosted group by node id.
pub(crate) trait Link: Debug + Send + Sync {
    fn reach<'a>(&'a self, to: &'a Leader, limit: Duration) -> Sent<'a, ()>;

    fn call<'a>(&'a self, to: &'a Leader, request: Request, limit: Duration) -> Sent<'a, Response>;

    fn snapshot_held(&self, to: RaftId, file: u64) -> Sent<'_, Held>;

    fn send_snapshot(&self, message: Message, body: SnapshotStream) -> Sent<'_, ()>;
}

/// The link of group 0.
pub(crate) fn direct(transport: Arc<dyn Transport>) -> Arc<dyn Link> {
    Arc::new(Direct(transport))
}

#[derive(Debug)]
struct Direct(Arc<dyn Transport>);

impl Link for Direct {
    fn reach<'a>(&'a self, to: &'a Leader, limit: Duration) -> Sent<'a, ()> {
        self.0.reach(&to.addr, limit)
    }

    fn call<'a>(&'a self, to: &'a Leader, request: Request, limit: Duration) -> Sent<'a, Response> {
        self.0.call(&to.addr, request, limit)
    }

    fn snapshot_held(&self, to: RaftId, file: u64) -> Sent<'_, Held> {
        self.0.snapshot_held(to, file)
    }

    fn send_snapshot(&self, message: Message, body: SnapshotStream) -> Sent<'_, ()> {
        self.0.send_snapshot(message, body)
    }
}
