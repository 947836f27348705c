//! Passes each request through the limits to its service.
//!
//! The listener calls `Routes::respond` when the headers of a request arrive. That admits the
//! request as a `Call`, and wraps its body and that of its response, so that their bytes count
//! against the limits.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use hyper::body::Frame;
use tokio::time::{Instant, Sleep, sleep_until};
use tonic::body::Body;
use tonic::codegen::{Body as HttpBody, BoxFuture, Service as _, http};
use tonic::{Code, Status};

use super::limits::responses::ResponseBody;
use super::limits::{Call, Limits, Peer};
use super::service::Service;
use super::standard::Standard;
use super::standard::wire::health_server::HealthServer;
use super::standard::wire::server_reflection_server::ServerReflectionServer;
use crate::client::failure::Failure;
use crate::client::wire::cluster_server::ClusterServer;
use crate::error::Error;
use crate::transport::grpc::outside::{ClientIdentity, InUse, Responder};

/// The paths of `Propose`, `ProposeBatch` and `ProposeChain` begin with this.
const PROPOSE_PREFIX: &str = "/raftline.client.v1.Cluster/Propose";

const REFLECTION: &str = "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo";
/// The earlier name of the same method, which many tools still call.
const REFLECTION_ALPHA: &str = "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo";

type Responding = BoxFuture<http::Response<Body>, Infallible>;

/// The services of the port for clients.
pub(super) struct Routes {
    cluster: ClusterServer<Service>,
    limits: Arc<Limits>,
}

impl Routes {
    pub(super) fn new(service: Service, limits: Arc<Limits>) -> Self {
        let limit = limits.options.max_message_size;
        Self { cluster: ClusterServer::new(service).max_decoding_message_size(limit), limits }
    }

    fn route(&self, mut request: http::Request<RequestBody>) -> Responding {
        let limit = self.limits.options.max_message_size;
        match request.uri().path() {
            REFLECTION | REFLECTION_ALPHA => {
                *request.uri_mut() = http::Uri::from_static(REFLECTION);
                // Tools keep this stream open between their requests.
                let end = Instant::now() + self.limits.options.idle_timeout;
                request.body_mut().timer.as_mut().reset(end);
                ServerReflectionServer::new(Standard).max_decoding_message_size(limit).call(request)
            }
            path if path.starts_with("/grpc.health.") => {
                HealthServer::new(Standard).max_decoding_message_size(limit).call(request)
            }
            _ => self.cluster.clone().call(request),
        }
    }
}

impl Responder for Routes {
    type Peer = Arc<Peer>;

    fn max_watchers(&self) -> usize {
        self.limits.options.max_watchers
    }

    fn connect(&self, identity: Option<ClientIdentity>) -> Arc<Peer> {
        Arc::new(Peer::new(identity))
    }

    fn respond(
        &self,
        peer: &Arc<Peer>,
        mut request: http::Request<Body>,
        in_use: InUse,
    ) -> Responding {
        let limits = self.limits.clone();
        let peer = peer.clone();
        let is_command = request.uri().path().starts_with(PROPOSE_PREFIX);
        let call = match limits.admit_call(peer.clone(), request.headers(), is_command) {
            Ok(call) => call,
            Err(error) => return Box::pin(std::future::ready(Ok(status(error).into_http()))),
        };
        request.extensions_mut().insert(call.clone());

        let deadline = call.terms.grpc_deadline;
        let due = call.terms.began + limits.options.handshake_timeout;
        let timer = Box::pin(sleep_until(deadline.map_or(due, |deadline| deadline.min(due))));
        let response = self.route(request.map(|body| RequestBody { body, call, timer }));

        Box::pin(async move {
            let mut response = response.await?;
            if let Some(code) = response.headers_mut().get_mut("grpc-status") {
                match Code::from_bytes(code.as_bytes()) {
                    // tonic refuses a message by its announced length, before its bytes arrive.
                    Code::OutOfRange => return Ok(status(limits.too_large()).into_http()),
                    // After the client's deadline, gRPC expects this code. The message and the
                    // trailer still name the cause.
                    Code::Unavailable if deadline.is_some_and(|at| at <= Instant::now()) => {
                        *code = i32::from(Code::DeadlineExceeded).into();
                    }
                    _ => {}
                }
            }
            Ok(response.map(|body| Body::new(ResponseBody::new(body, limits, peer, Some(in_use)))))
        })
    }
}

fn status(error: Error) -> Status {
    Failure::from(error).into()
}

/// The lowest rate, in bytes per second, at which a request may arrive without timing out.
const SLOWEST_UPLOAD: u64 = 32 << 10;

fn upload_time(bytes: usize) -> Duration {
    Duration::from_micros(bytes as u64 * 1_000_000 / SLOWEST_UPLOAD)
}

/// Counts the bytes of a request as they arrive, and fails with `Timeout` if they come too slowly.
struct RequestBody {
    body: Body,
    call: Arc<Call>,
    /// Fires when the next bytes are overdue.
    timer: Pin<Box<Sleep>>,
}

impl RequestBody {
    /// Delays the timer by the time that these bytes take at the slowest rate: one second for 32
    /// KiB. The timer is never set more than `handshake_timeout` ahead, nor beyond the gRPC
    /// deadline.
    fn extend(&mut self, bytes: usize) {
        let latest = Instant::now() + self.call.limits.options.handshake_timeout;
        let latest = self.call.terms.grpc_deadline.map_or(latest, |at| at.min(latest));
        let due = latest.min(self.timer.deadline() + upload_time(bytes));
        if due > self.timer.deadline() {
            self.timer.as_mut().reset(due);
        }
    }
}

impl HttpBody for RequestBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let Poll::Ready(frame) = Pin::new(&mut self.body).poll_frame(cx) else {
            ready!(self.timer.as_mut().poll(cx));
            return Poll::Ready(Some(Err(status(Error::Timeout))));
        };
        Poll::Ready(frame.map(|frame| {
            let frame = frame?;
            self.call.receive(frame.data_ref().map_or(0, Bytes::len)).map_err(status)?;
            if !self.body.is_end_stream() {
                self.extend(frame.data_ref().map_or(0, Bytes::len));
            }
            Ok(frame)
        }))
    }
}
