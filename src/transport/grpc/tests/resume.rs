//! R24: the question how much of a snapshot a peer holds, and the rest of the body.

use super::*;
use crate::transport::Held;
use crate::transport::memory::MemoryNetwork;
use crate::types::Resume;

/// Sends four bytes of a snapshot of ten.
async fn send_rest(transport: &dyn Transport, resume: Resume) -> Result<(), TransportError> {
    let body = stream::iter([Ok("rest".into())]).boxed();
    transport.send_snapshot(Message { resume, ..snapshot(1, 2, 10) }, body).await
}

async fn resumes(transport: &dyn Transport, events: &mut UnboundedReceiver<Event>) {
    let resume = Resume { file: u64::MAX, offset: 6 };
    let held = transport.snapshot_held(2, resume.file).await;
    assert_eq!(held, Ok(Held { bytes: u64::MAX, crc32: 1 }));
    send_rest(transport, resume).await.unwrap();
    until(events, |told| (told == Event::Resumed(resume)).then_some(())).await;
    for offset in [5, 7, 11, u64::MAX] {
        send_rest(transport, Resume { offset, ..resume }).await.unwrap_err();
    }
}

#[tokio::test]
#[ignore = "real sockets"]
async fn r24_exactly_the_rest_of_a_snapshot_is_taken() {
    let (one, mut two) = pair();
    resumes(&one.transport, &mut two.events).await;
}

#[tokio::test(start_paused = true)]
async fn r24_the_network_in_memory_resumes_in_the_same_way() {
    let network = MemoryNetwork::new(1);
    let (one, two) = (network.endpoint("n1:1"), network.endpoint("n2:1"));
    let (handler, mut events) = recorder(2);
    one.start(recorder(1).0.arc()).unwrap();
    two.start(handler.arc()).unwrap();
    one.set_peers(peers(1, &[(2, "n2:1")]));
    resumes(&one, &mut events).await;
}
