//! Asks the program whether a client may make a call.
//!
//! Each method of the service passes its request to `admit`, or each call of a batch to
//! `authorize`. They run the callback of `ServeOptions::authorize`. A watch lasts long, so
//! `while_admitted` repeats the check while it is open.
//!
//! Invariant: only an `Ok` of the callback admits a call, never a panic or a timeout.

use std::fmt;
use std::num::NonZeroU32;
use std::panic::{AssertUnwindSafe, RefUnwindSafe, UnwindSafe};
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt, stream};
use sha2::{Digest as _, Sha256};
use slog::warn;
use tokio::time::{Instant, timeout_at};
use tonic::codegen::BoxStream;
use tonic::metadata::MetadataMap;
use tonic::{Request, Status};

use super::ServeOptions;
use super::limits::{Call, Limits};
use crate::base::protocol::NAMED_KEYS;
use crate::base::text::one_line;
use crate::client::failure::Failure;
use crate::client::wire::ProposeRequest;
use crate::consensus::node::envelope::KeyUse;
use crate::error::{Error, Result};
use crate::store::digest::first_word;
use crate::store::panic_text;
use crate::transport::grpc::outside::ClientIdentity;
use crate::types::generated_key::is_generated;

/// An open watch is authorized again after this long.
const RECHECK_INTERVAL: Duration = Duration::from_secs(10);
/// A watch ends if its repeated check takes longer than this. Together with the interval, that
/// stays below the 15 s that the manual promises.
const RECHECK_TIMEOUT: Duration = Duration::from_secs(4);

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
    /// Follow the events of [`ServeOptions::map_changes`].
    WatchEvents,
}

/// A call and its caller, for [`ServeOptions::authorize`] and the other callbacks.
#[derive(Clone)]
#[non_exhaustive]
pub struct ClientCall {
    /// The names in the verified certificate or secret of the connection. `None` without TLS.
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

impl ClientCall {
    /// The verified name of the caller: that of its secret, or the common name of its certificate.
    /// `None` without TLS, or unless the certificate has exactly one.
    pub fn name(&self) -> Option<&str> {
        name_in(self.identity.as_ref()?)
    }
}

fn name_in(identity: &ClientIdentity) -> Option<&str> {
    match identity.common_names.as_slice() {
        [name] => Some(name),
        _ => None,
    }
}

/// What the log keeps with the key of this command. Nobody can guess a generated key, so only one
/// that the caller has chosen gets its name (R39).
pub(super) fn key_use(call: &Call, request: &ProposeRequest) -> KeyUse {
    let protocol =
        || call.limits.mailbox.replica.view().membership.as_ref().map_or(0, |m| m.protocol);
    let name = call.peer.identity.as_deref().and_then(name_in);
    let name = name.filter(|_| !is_generated(&request.key) && protocol() >= NAMED_KEYS);
    let hash = |name| {
        NonZeroU32::new(first_word(Sha256::new_with_prefix(name)) as u32).unwrap_or(NonZeroU32::MIN)
    };
    KeyUse { since: request.since, name: name.map(hash) }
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

pub(super) type Authorize =
    dyn Fn(ClientCall) -> BoxFuture<'static, Result<(), String>> + Send + Sync;

/// Wraps a closure so that [`ServeOptions`] can be `Clone`, `Debug`, `Eq` and unwind safe.
pub(super) struct Callback<F: ?Sized>(pub(super) Arc<F>);

impl<F: ?Sized> Clone for Callback<F> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<F: ?Sized> fmt::Debug for Callback<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Callback")
    }
}

impl<F: ?Sized> PartialEq for Callback<F> {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl<F: ?Sized> Eq for Callback<F> {}
impl<F: ?Sized> UnwindSafe for Callback<F> {}
impl<F: ?Sized> RefUnwindSafe for Callback<F> {}

impl ServeOptions {
    /// Has `check` admit each call before anything is read, proposed or created. If it returns an
    /// error, the client gets `PERMISSION_DENIED` with that text. A panic also refuses the call.
    ///
    /// Without this callback, `serve_clients` listens only on loopback, and refuses `ListGroups`,
    /// `DeleteGroup` and, unless [`filter_changes`](Self::filter_changes) is set, `Watch`. To trust
    /// every client that can connect, pass `|_| async { Ok(()) }`.
    ///
    /// An open watch is checked again every 10 s, with the metadata that it began with. If that
    /// fails or takes 4 s, it ends with `UNAVAILABLE`. A `Client` then resumes it with its current
    /// metadata, and reports `PermissionDenied` only if that is refused too.
    ///
    /// It runs on the thread for clients, concurrently, until the gRPC deadline or else for
    /// `Config::request_timeout`. It may await, but must not block. A `Client` leaves a node that
    /// takes a second for `Describe`.
    #[must_use]
    pub fn authorize<F>(mut self, check: impl Fn(ClientCall) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<(), String>> + Send + 'static,
    {
        let check: Arc<Authorize> = Arc::new(move |call: ClientCall| check(call).boxed());
        self.authorizer = Some(Callback(check));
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

/// Splits a request into its metadata, its message, and the `Call` that `routes` has attached to
/// count it against the limits.
pub(super) fn split<R>(request: Request<R>) -> Result<(MetadataMap, R, Arc<Call>)> {
    let (metadata, mut extensions, message) = request.into_parts();
    let call = extensions.remove::<Arc<Call>>();
    let call = call.ok_or_else(|| super::internal("invariant: a request has passed the limits"))?;
    Ok((metadata, message, call))
}

/// Fails unless the program admits the call. Stores the caller in `call`, for the callbacks that
/// see its command, query or changes. `asked` runs only if the program has any callback.
pub(super) async fn authorize(
    call: &Call,
    operation: ClientOperation,
    asked: impl FnOnce() -> (MetadataMap, Named),
) -> Result<()> {
    let options = &call.limits.options;
    verdict(&call.limits, Ok(options.check_operation(operation)))?;
    if options.authorizer.is_none() && options.callbacks.is_empty() {
        return Ok(());
    }

    let (metadata, (kind, group)) = asked();
    let identity = call.peer.identity.clone();
    let caller = call
        .caller
        .get_or_init(|| Arc::new(ClientCall { identity, metadata, operation, kind, group }));
    // Boxed, so that it does not enlarge the future of every call.
    Box::pin(ask(&call.limits, caller, call.deadline(0))).await
}

/// Runs the callback of `ServeOptions::authorize`, if there is one.
async fn ask(limits: &Limits, caller: &ClientCall, deadline: Instant) -> Result<()> {
    let Some(Callback(check)) = &limits.options.authorizer else { return Ok(()) };
    let checking = AssertUnwindSafe(async { check(caller.clone()).await }).catch_unwind();
    let late =
        |_| Error::not_ready("the callback of ServeOptions::authorize has not returned in time");
    verdict(limits, timeout_at(deadline, checking).await.map_err(late)?)
}

/// Turns the error or the panic of a callback into a refusal.
pub(super) fn verdict<T>(
    limits: &Limits,
    returned: std::thread::Result<Result<T, String>>,
) -> Result<T> {
    let verdict = returned.unwrap_or_else(|panic| {
        warn!(limits.mailbox.replica.logger, "a callback of ServeOptions panicked";
            "panic" => one_line(&panic_text(&*panic)));
        Err("the check of permissions has failed: see the log of the node".to_owned())
    });
    if verdict.is_err() {
        limits.metrics.denied.increment(1);
    }
    verdict.map_err(Error::PermissionDenied)
}

/// Ends a watch once the program no longer admits its caller (R66).
pub(super) fn while_admitted<T: Send + 'static>(
    call: &Call,
    responses: BoxStream<T>,
) -> BoxStream<T> {
    let Some(caller) = call.caller.get().cloned() else { return responses };
    let limits = call.limits.clone();
    rechecked(responses, call.terms.began, move || {
        let limits = limits.clone();
        let caller = caller.clone();
        async move { ask(&limits, &caller, Instant::now() + RECHECK_TIMEOUT).await }.boxed()
    })
}

/// Runs `check` after each `RECHECK_INTERVAL`, counted from `checked`, and ends the stream if it
/// fails. A response is held back while a check is due, so a client gains nothing by pausing its
/// stream.
fn rechecked<T: Send + 'static>(
    responses: BoxStream<T>,
    checked: Instant,
    check: impl Fn() -> BoxFuture<'static, Result<()>> + Send + 'static,
) -> BoxStream<T> {
    let state = (responses, checked, check);
    Box::pin(stream::try_unfold(state, |(mut responses, mut checked, check)| async move {
        loop {
            let next = timeout_at(checked + RECHECK_INTERVAL, responses.next()).await;
            if checked.elapsed() >= RECHECK_INTERVAL {
                checked = Instant::now();
                let checking = check();
                checking.await.map_err(expired)?;
            }
            // An error only means that the interval has passed without a response.
            if let Ok(next) = next {
                return Ok(next.transpose()?.map(|next| (next, (responses, checked, check))));
            }
        }
    }))
}

/// The status that ends a watch whose repeated check has failed. The client may have renewed its
/// token meanwhile, so this is `NotReady`, after which clients resume the watch.
fn expired(cause: Error) -> Status {
    let reason = format!("resume the watch with current credentials: {cause}");
    Failure::from(Error::not_ready(reason)).into()
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    fn refuse() -> BoxFuture<'static, Result<()>> {
        std::future::ready(Err(Error::PermissionDenied("revoked".to_owned()))).boxed()
    }

    #[tokio::test(start_paused = true)]
    async fn r66_an_idle_watch_of_a_refused_caller_ends_so_that_it_resumes() {
        let began = Instant::now();
        let mut watch = rechecked::<()>(Box::pin(stream::pending()), began, refuse);
        let limit = began + Duration::from_secs(15) - RECHECK_TIMEOUT;
        let end = timeout_at(limit, watch.next()).await.unwrap().unwrap().unwrap_err();
        assert!(matches!(Failure::of(&end), Some(Failure::Error(Error::NotReady { .. }))));
    }

    #[tokio::test(start_paused = true)]
    async fn r66_a_paused_watch_continues_only_if_its_caller_is_still_admitted() {
        for is_admitted in [true, false] {
            let check = move || if is_admitted { async { Ok(()) }.boxed() } else { refuse() };
            let responses = stream::iter([1, 2]).map(Ok);
            let mut watch = rechecked::<u8>(Box::pin(responses), Instant::now(), check);
            assert_eq!(watch.next().await.unwrap().ok(), Some(1));
            tokio::time::advance(RECHECK_INTERVAL).await;
            assert_eq!(watch.next().await.unwrap().ok(), is_admitted.then_some(2));
        }
    }
}
