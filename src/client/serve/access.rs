//! Asks the program whether a client may make a call.
//!
//! Invariant: only an `Ok` of the callback admits a call, never a panic or a timeout.

use std::fmt;
use std::panic::{AssertUnwindSafe, RefUnwindSafe, UnwindSafe};
use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;
use slog::warn;
use tokio::time::timeout_at;
use tonic::Request;
use tonic::metadata::MetadataMap;

use super::ServeOptions;
use super::limits::Call;
use crate::error::{Error, Result};
use crate::store::panic_text;
use crate::transport::grpc::outside::ClientIdentity;

/// What a client asks for, in a [`ClientCall`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ClientOperation {
    /// List the members. A [`Client`](crate::Client) needs this for every other call.
    Describe,
    /// Propose a command.
    Propose,
    /// Ask a query.
    Query,
    /// Follow the changes.
    Watch,
    /// Read the id or the log index of a group. A `Client` needs this to propose and to delete.
    FindGroup,
    /// Find a group or a shard, and create it if it does not exist.
    OpenGroup,
    /// List the names of all groups of a kind.
    ListGroups,
    /// Delete a group.
    DeleteGroup,
    /// Call `grpc.health.v1`.
    Health,
    /// Read the definition of the service by gRPC reflection.
    Reflect,
}

/// A call that the callback of [`ServeOptions::authorize`] admits or refuses.
#[derive(Clone)]
#[non_exhaustive]
pub struct ClientCall {
    /// The names in the verified certificate of the connection. `None` without TLS.
    pub identity: Option<Arc<ClientIdentity>>,
    /// The gRPC metadata, as the client has sent it.
    pub metadata: MetadataMap,
    /// What the client asks for.
    pub operation: ClientOperation,
    /// The kind of groups that the call names, if any.
    pub kind: Option<String>,
    /// The name of its group, if any. That of a shard is like `#3-of-16`.
    pub group: Option<String>,
}

/// Omits the metadata, which may hold secrets.
impl fmt::Debug for ClientCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientCall")
            .field("identity", &self.identity)
            .field("operation", &self.operation)
            .field("kind", &self.kind)
            .field("group", &self.group)
            .finish_non_exhaustive()
    }
}

type Callback = dyn Fn(ClientCall) -> BoxFuture<'static, Result<(), String>> + Send + Sync;

/// The callback, with the traits that [`ServeOptions`] has.
#[derive(Clone)]
pub(super) struct Authorizer(Arc<Callback>);

impl fmt::Debug for Authorizer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Authorizer")
    }
}

impl PartialEq for Authorizer {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for Authorizer {}
impl UnwindSafe for Authorizer {}
impl RefUnwindSafe for Authorizer {}

impl ServeOptions {
    /// Has `check` admit each call before anything is read, proposed or created. If it returns an
    /// error, the client gets `PERMISSION_DENIED` with that text. A panic also refuses the call. A
    /// stream is checked once, when it begins.
    ///
    /// It runs on the thread for clients, concurrently, until the gRPC deadline or else for
    /// `Config::request_timeout`. It may await, but must not block. A `Client` leaves a node that
    /// takes a second for `Describe`.
    #[must_use]
    pub fn authorize<F>(mut self, check: impl Fn(ClientCall) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<(), String>> + Send + 'static,
    {
        self.authorizer = Some(Authorizer(Arc::new(move |call| check(call).boxed())));
        self
    }
}

/// The kind and the name of the group that a request names.
pub(super) type Named = (Option<String>, Option<String>);

/// Returns the message of a request and its call, if the program admits it.
pub(super) async fn admit<R>(
    request: Request<R>,
    operation: ClientOperation,
    named: fn(&R) -> Named,
) -> Result<(R, Arc<Call>)> {
    let (metadata, message, call) = split(request)?;
    authorize(&call, operation, || (metadata, named(&message))).await?;
    Ok((message, call))
}

pub(super) fn split<R>(request: Request<R>) -> Result<(MetadataMap, R, Arc<Call>)> {
    let (metadata, mut extensions, message) = request.into_parts();
    let call = extensions.remove::<Arc<Call>>();
    let call = call.ok_or_else(|| super::internal("invariant: a request has passed the limits"))?;
    Ok((metadata, message, call))
}

/// Fails unless the program admits the call.
pub(super) async fn authorize(
    call: &Call,
    operation: ClientOperation,
    asked: impl FnOnce() -> (MetadataMap, Named),
) -> Result<()> {
    let Some(Authorizer(check)) = &call.limits.options.authorizer else { return Ok(()) };
    let ((metadata, (kind, group)), identity) = (asked(), call.peer.identity.clone());
    // Boxed, so that it does not enlarge the future of every call.
    Box::pin(ask(call, &**check, ClientCall { identity, metadata, operation, kind, group })).await
}

async fn ask(call: &Call, check: &Callback, asked: ClientCall) -> Result<()> {
    let checking = AssertUnwindSafe(async { check(asked).await }).catch_unwind();
    let late = |_| Error::NotReady {
        reason: "the callback of ServeOptions::authorize has not returned in time".to_owned(),
    };
    let verdict = timeout_at(call.deadline(0), checking).await.map_err(late)?;
    let verdict = verdict.unwrap_or_else(|panic| {
        warn!(call.limits.mailbox.replica.logger, "the callback of ServeOptions::authorize panicked";
            "panic" => panic_text(&*panic));
        Err("the check of permissions has failed: see the log of the node".to_owned())
    });
    if verdict.is_err() {
        call.limits.metrics.denied.increment(1);
    }
    verdict.map_err(Error::PermissionDenied)
}
