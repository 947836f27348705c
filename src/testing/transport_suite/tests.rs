use std::panic::AssertUnwindSafe;

use async_trait::async_trait;
use futures::FutureExt;

use super::*;
use crate::transport::grpc::{GrpcOptions, GrpcTransport};
use crate::transport::memory::{MemoryNetwork, MemoryTransport};
use crate::transport::{Handler, Peers};

#[derive(Clone, Copy, Debug, PartialEq)]
enum Defect {
    None,
    Reorders,
    Duplicates,
    DropsLargeMessages,
    DropsVitals,
    KeepsOldAddress,
    NeverChecksAgain,
    StaysOpen,
    RetriesRequests,
    IgnoresTimeout,
    CallsEveryFailureUnreachable,
    CallsEveryFailureLost,
    DropsOffset,
    HidesBusy,
    HidesBodyErrors,
}

/// The memory transport with one defect.
#[derive(Debug)]
struct Broken(MemoryTransport, Defect, std::sync::Once);

#[async_trait]
impl Transport for Broken {
    fn start(&self, handler: Arc<dyn Handler>) -> io::Result<()> {
        self.0.start(handler)
    }

    fn set_peers(&self, peers: Peers) {
        match self.1 {
            Defect::KeepsOldAddress => self.2.call_once(|| self.0.set_peers(peers)),
            Defect::NeverChecksAgain if peers.others.is_empty() => {}
            _ => self.0.set_peers(peers),
        }
    }

    fn send(&self, mut messages: Vec<Message>) {
        match self.1 {
            Defect::Reorders => messages.reverse(),
            Defect::Duplicates => messages.extend_from_within(..1),
            Defect::DropsLargeMessages => messages.retain(|m| m.size() < 4 << 20),
            Defect::DropsVitals => messages.iter_mut().for_each(|m| m.vitals = None),
            _ => {}
        }
        self.0.send(messages);
    }

    async fn send_snapshot(
        &self,
        mut message: Message,
        body: SnapshotStream,
    ) -> Result<(), TransportError> {
        if self.1 == Defect::DropsOffset {
            message.resume = Resume::default();
        }
        match (self.1, self.0.send_snapshot(message, body).await) {
            (Defect::HidesBusy, Err(TransportError::Refused(Refusal::Busy(_))))
            | (Defect::HidesBodyErrors, Err(TransportError::Refused(Refusal::Malformed(_)))) => {
                Ok(())
            }
            (_, result) => result,
        }
    }

    async fn snapshot_held(&self, to: RaftId, file: u64) -> Result<Held, TransportError> {
        self.0.snapshot_held(to, file).await
    }

    async fn call(
        &self,
        addr: &str,
        request: pb::Request,
        limit: Duration,
    ) -> Result<pb::Response, TransportError> {
        if self.1 == Defect::RetriesRequests {
            self.0.call(addr, request.clone(), limit).await?;
        }
        let limit = if self.1 == Defect::IgnoresTimeout { DEADLINE * 9 } else { limit };
        self.0.call(addr, request, limit).await.map_err(|error| {
            let (addr, reason) = (addr.to_owned(), error.to_string());
            match self.1 {
                Defect::CallsEveryFailureUnreachable => {
                    TransportError::Unreachable { addr, reason }
                }
                Defect::CallsEveryFailureLost => TransportError::Lost { addr, reason },
                _ => error,
            }
        })
    }

    async fn close(&self) {
        if self.1 != Defect::StaysOpen {
            self.0.close().await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_memory_transport_passes_and_each_defect_breaks_its_rule() {
    for (defect, rule) in [
        (Defect::None, "passed"),
        (Defect::Reorders, "once and in order"),
        (Defect::Duplicates, "once and in order"),
        (Defect::DropsLargeMessages, "once and in order"),
        (Defect::DropsVitals, "arrive unchanged"),
        (Defect::KeepsOldAddress, "changes the address"),
        (Defect::NeverChecksAgain, "checks open connections again"),
        (Defect::StaysOpen, "a peer that has closed"),
        (Defect::RetriesRequests, "unchanged and once"),
        (Defect::IgnoresTimeout, "at its timeout"),
        (Defect::CallsEveryFailureUnreachable, "fails with `Lost`"),
        (Defect::CallsEveryFailureLost, "fails with `Unreachable`"),
        (Defect::DropsOffset, "the whole body"),
        (Defect::HidesBusy, "the refusal of the handler"),
        (Defect::HidesBodyErrors, "if the body fails"),
    ] {
        let (network, mut count) = (MemoryNetwork::new(1), 0);
        let suite = run(|| {
            count += 1;
            let addr = format!("node:{count}");
            (Arc::new(Broken(network.endpoint(&addr), defect, std::sync::Once::new())), addr)
        });
        let found = match AssertUnwindSafe(suite).catch_unwind().await {
            Ok(()) => "passed".to_owned(),
            Err(panic) => *panic.downcast().unwrap(),
        };
        assert!(found.contains(rule), "{defect:?}: {found}");
    }
}

#[tokio::test]
#[ignore = "real sockets"]
async fn the_grpc_transport_passes_with_and_without_bare_frames() {
    for bare_lanes in [true, false] {
        let mut options = GrpcOptions::default();
        options.bare_lanes = bare_lanes;
        let open = || -> (Arc<dyn Transport>, String) {
            let grpc =
                GrpcTransport::bind("127.0.0.1:0".parse().unwrap(), options.clone()).unwrap();
            let addr = grpc.local_addr().unwrap().to_string();
            (Arc::new(grpc), addr)
        };
        run(open).await;
    }
}
