//! The standard services of gRPC: health and reflection.
//!
//! Load balancers ask the health service whether this node is ready. Tools read the definition of
//! the services by reflection.

use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::{Stream, StreamExt, TryStreamExt, stream};
use tokio::sync::mpsc;
use tokio::time::sleep;
use tonic::codegen::BoxStream;
use tonic::{Code, Request, Response, Status, Streaming};

use super::access::{ClientOperation, admit};
use crate::client::failure::Failure;
use crate::client::wire::cluster_server::SERVICE_NAME as CLUSTER;
use crate::mailbox::Mailbox;
use crate::status::gate;
use wire::health_check_response::ServingStatus;
use wire::server_reflection_request::MessageRequest;
use wire::server_reflection_response::MessageResponse;

#[allow(unreachable_pub, unnameable_types, unused_qualifications, dead_code, clippy::all)]
pub(super) mod wire {
    include!("../../../proto/grpc.health.v1.rs");
    include!("../../../proto/grpc.reflection.v1.rs");
}

/// How often a stream of the health service checks the node.
const HEALTH_INTERVAL: Duration = Duration::from_millis(250);
/// The name, the service and the descriptor of each file that reflection knows.
const FILES: [(&str, &str, &[u8]); 2] = [
    ("client.proto", CLUSTER, include_bytes!("../../../proto/client.binpb")),
    (
        "health.proto",
        wire::health_server::SERVICE_NAME,
        include_bytes!("../../../proto/health.binpb"),
    ),
];

pub(super) struct Standard;

/// The health of the service with this name. The empty name stands for the whole server.
fn health(mailbox: &Mailbox, service: &str) -> wire::HealthCheckResponse {
    let status = match service {
        "" | CLUSTER if mailbox.ready().and(mailbox.replica.admit(gate::Call::Source)).is_ok() => {
            ServingStatus::Serving
        }
        "" | CLUSTER => ServingStatus::NotServing,
        _ => ServingStatus::ServiceUnknown,
    };
    wire::HealthCheckResponse { status: status.into() }
}

#[async_trait]
impl wire::health_server::Health for Standard {
    type WatchStream = BoxStream<wire::HealthCheckResponse>;

    async fn check(
        &self,
        request: Request<wire::HealthCheckRequest>,
    ) -> Result<Response<wire::HealthCheckResponse>, Status> {
        let admitted = admit(request, ClientOperation::Health, |_| (None, None)).await;
        let (request, call) = admitted.map_err(Failure::from)?;
        let response = health(&call.limits.mailbox, &request.service);
        if response.status() == ServingStatus::ServiceUnknown {
            return Err(Status::not_found(format!("name no service, or {CLUSTER}")));
        }
        Ok(Response::new(response))
    }

    async fn watch(
        &self,
        request: Request<wire::HealthCheckRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let admitted = admit(request, ClientOperation::Health, |_| (None, None)).await;
        let (request, call) = admitted.map_err(Failure::from)?;

        // It does not count as a call, because gRPC libraries keep one open for each connection.
        let full = |_| Status::resource_exhausted("this connection has too many health streams");
        let permit = call.peer.health_streams.clone().try_acquire_owned().map_err(full)?;
        // The stream keeps a fixed name in place of the client's, which may be long, and would
        // count against no limit.
        let service = if matches!(&*request.service, "" | CLUSTER) { CLUSTER } else { "unknown" };

        let state = (service, call.limits.clone(), permit, None);
        let changes = stream::unfold(state, |(service, limits, permit, last)| async move {
            loop {
                let current = health(&limits.mailbox, service);
                if Some(current) != last {
                    return Some((Ok(current), (service, limits, permit, Some(current))));
                }
                sleep(HEALTH_INTERVAL).await;
            }
        });
        Ok(Response::new(call.bound(Box::pin(changes))))
    }
}

#[async_trait]
impl wire::server_reflection_server::ServerReflection for Standard {
    type ServerReflectionInfoStream = BoxStream<wire::ServerReflectionResponse>;

    async fn server_reflection_info(
        &self,
        request: Request<Streaming<wire::ServerReflectionRequest>>,
    ) -> Result<Response<Self::ServerReflectionInfoStream>, Status> {
        let request = request.map(read_ahead);
        let admitted = admit(request, ClientOperation::Reflect, |_| (None, None)).await;
        let (requests, call) = admitted.map_err(Failure::from)?;
        let responses = requests.map_ok(|request| wire::ServerReflectionResponse {
            valid_host: request.host.clone(),
            message_response: request.message_request.as_ref().and_then(reflect).or_else(|| {
                Some(MessageResponse::ErrorResponse(wire::ErrorResponse {
                    error_code: Code::NotFound.into(),
                    error_message: "no such file, symbol or extension".to_owned(),
                }))
            }),
            original_request: Some(request),
        });
        Ok(Response::new(call.bound(Box::pin(responses))))
    }
}

/// Reads requests as they arrive. In the window of HTTP/2 they would count against no limit.
fn read_ahead(
    mut requests: Streaming<wire::ServerReflectionRequest>,
) -> impl Stream<Item = Result<wire::ServerReflectionRequest, Status>> + Send + Sync {
    /// With this many unanswered requests, the stream fails.
    const MAX_UNANSWERED: usize = 64;

    let (queue, mut queued) =
        mpsc::channel::<Result<wire::ServerReflectionRequest, Status>>(MAX_UNANSWERED);
    tokio::spawn(async move {
        loop {
            let next = tokio::select! {
                biased;
                () = queue.closed() => None,
                next = requests.next() => next,
            };
            let Some(mut request) = next else { return };
            // The last free place of the queue is used for the error.
            if queue.capacity() == 1 {
                request = Err(Status::resource_exhausted("read the earlier responses first"));
            }
            let is_last = request.is_err();
            if queue.try_send(request).is_err() || is_last {
                return;
            }
        }
    });
    stream::poll_fn(move |cx| queued.poll_recv(cx))
}

/// Answers one request of reflection. None if the file or the symbol is unknown.
fn reflect(request: &MessageRequest) -> Option<MessageResponse> {
    let (_, _, descriptor) = match request {
        MessageRequest::FileByFilename(name) => FILES.into_iter().find(|file| file.0 == name)?,
        // Each package has one file.
        MessageRequest::FileContainingSymbol(symbol) => {
            FILES.into_iter().find(|(_, service, _)| {
                service.rsplit_once('.').is_some_and(|(package, _)| symbol.starts_with(package))
            })?
        }
        MessageRequest::AllExtensionNumbersOfType(name) => {
            let none = wire::ExtensionNumberResponse { base_type_name: name.clone() };
            return Some(MessageResponse::AllExtensionNumbersResponse(none));
        }
        MessageRequest::ListServices(_) => {
            let service =
                FILES.map(|file| wire::ServiceResponse { name: file.1.to_owned() }).into();
            return Some(MessageResponse::ListServicesResponse(wire::ListServiceResponse {
                service,
            }));
        }
    };
    let file_descriptor_proto = vec![Bytes::from_static(descriptor)];
    Some(MessageResponse::FileDescriptorResponse(wire::FileDescriptorResponse {
        file_descriptor_proto,
    }))
}
