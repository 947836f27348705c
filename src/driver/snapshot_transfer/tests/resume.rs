//! R24: interrupted transfers, between a real sender and a real receiver.

use std::io::ErrorKind::{InvalidData, UnexpectedEof};

use super::*;
use crate::node::snapshots::RESUME_WITHIN;
use crate::snapshot::fake_disk::Failing;
use crate::types::Resume;

/// What happens to the next transfer.
#[derive(Clone, Copy, Debug, Default)]
struct Fault {
    /// The connection breaks after this many chunks.
    cut: Option<usize>,
    /// A bit flips in each chunk.
    flip: bool,
    /// The request for the resume offset gets no response.
    no_response: bool,
}

fn cut(chunks: usize) -> Fault {
    Fault { cut: Some(chunks), ..Fault::default() }
}

/// The connection from raft id 2 to a receiver.
#[derive(Debug)]
struct Link {
    receiver: Arc<Snapshotter>,
    fault: Mutex<Fault>,
    /// At which chunk each transfer began.
    began: Mutex<Vec<usize>>,
}

#[async_trait]
impl Transport for Link {
    fn start(&self, _handler: Arc<dyn Handler>) -> io::Result<()> {
        Ok(())
    }

    fn set_peers(&self, _peers: Peers) {}

    fn send(&self, _messages: Vec<Message>) {}

    async fn snapshot_held(&self, _to: RaftId, file: u64) -> Result<Held, TransportError> {
        if lock(&self.fault).no_response {
            return Err(TransportError::Lost { addr: "a:1".to_owned(), reason: "cut".to_owned() });
        }
        Ok(self.receiver.held(2, file)?)
    }

    async fn send_snapshot(
        &self,
        message: Message,
        body: SnapshotStream,
    ) -> Result<(), TransportError> {
        let fault = *lock(&self.fault);
        lock(&self.began).push(message.resume.offset as usize / CHUNK);
        let body = body.take(fault.cut.unwrap_or(usize::MAX)).map(move |chunk| {
            let mut bytes = chunk?.to_vec();
            bytes[0] ^= u8::from(fault.flip);
            Ok(bytes.into())
        });
        let reset = fault.cut.map(|_| Err(io::ErrorKind::ConnectionReset.into()));
        Ok(self.receiver.receive(2, message, body.chain(stream::iter(reset)).boxed()).await?)
    }

    async fn call(
        &self,
        _: &str,
        _: pb::Request,
        _: Duration,
    ) -> Result<pb::Response, TransportError> {
        Ok(pb::Response::default())
    }

    async fn close(&self) {}
}

/// A record of one chunk for each of these bytes. Each ends with its own checksum, so all states of
/// the same length have the same checksum.
fn state(records: &[u8]) -> Vec<u8> {
    let record = |byte: &u8| {
        let data = vec![*byte; CHUNK - 4];
        [&data[..], &crc32fast::hash(&data).to_le_bytes()].concat()
    };
    records.iter().map(record).collect::<Vec<_>>().concat()
}

struct Pair {
    sender: Rig,
    receiver: Rig,
    link: Arc<Link>,
    meta: SnapshotMeta,
}

impl Pair {
    /// The first transfer of the state `abcd` has had this fault.
    async fn after(fault: Fault) -> Self {
        let receiver = Rig::new(Wire::Takes, false);
        let link = Arc::new(Link {
            receiver: receiver.snapshotter.clone(),
            fault: Mutex::default(),
            began: Mutex::default(),
        });
        let sender =
            Rig::with(Wire::Takes, false, |s| Snapshotter { transport: link.clone(), ..s });
        let meta = sender.write(9, &state(b"abcd"));
        let mut pair = Self { sender, receiver, link, meta };
        assert_eq!(pair.send(fault).await, Transferred::Broken);
        pair
    }

    async fn send(&mut self, fault: Fault) -> Transferred {
        assert!(self.receiver.indices().is_empty(), "a partial file is not listed");
        *lock(&self.link.fault) = fault;
        self.sender.snapshotter.send(3, message(self.meta.clone()));
        self.sender.outcome().await.1
    }

    /// Sends without a fault, and expects these records. Returns where each transfer began.
    async fn finish(&mut self, records: &[u8]) -> Vec<usize> {
        assert_eq!(self.send(Fault::default()).await, Transferred::Arrived);
        let found = self.receiver.snapshots.open_snapshot(at(9)).unwrap().read_all().unwrap();
        assert!(found == state(records), "other bytes have arrived");
        assert_eq!(self.receiver.disk.names().len(), 1);
        lock(&self.link.began).clone()
    }
}

#[tokio::test(start_paused = true)]
async fn r24_a_transfer_and_its_progress_resume_where_it_was_interrupted() {
    let mut pair = Pair::after(cut(1)).await;
    pair.send(cut(2)).await;
    assert_eq!(pair.finish(b"abcd").await, [0, 1, 3]);
    assert_eq!(pair.sender.progress, [25, 50, 75, 100].map(|percent| (3, percent)));
    let Input { messages, completions, .. } = pair.receiver.take();
    let reported = completions.iter().filter_map(|event| match event {
        Event::SnapshotReceiving { percent, .. } => *percent,
        _ => None,
    });
    assert_eq!((reported.collect::<Vec<_>>(), messages.len()), (vec![25, 50, 75, 100], 1));
}

#[tokio::test(start_paused = true)]
async fn r24_a_transfer_may_break_before_its_first_byte_or_after_its_last() {
    for chunks in [0, 4] {
        assert_eq!(Pair::after(cut(chunks)).await.finish(b"abcd").await, [0, chunks]);
    }
}

#[tokio::test(start_paused = true)]
async fn r24_a_retaken_snapshot_is_not_mixed_with_the_first_although_their_checksums_agree() {
    let mut pair = Pair::after(cut(2)).await;
    assert_eq!(pair.sender.write(9, &state(b"dcba")), pair.meta);
    assert_eq!(pair.finish(b"dcba").await, [0, 0]);
}

#[tokio::test(start_paused = true)]
async fn r24_a_flipped_bit_is_found_on_either_side_of_the_break() {
    let mut pair = Pair::after(Fault { flip: true, ..cut(1) }).await;
    assert_ne!(pair.send(Fault::default()).await, Transferred::Arrived);
    assert_eq!(pair.finish(b"abcd").await, [0, 1, 0]);

    let mut pair = Pair::after(cut(3)).await;
    assert_eq!(pair.send(Fault { flip: true, ..Fault::default() }).await, Transferred::Broken);
    assert_eq!(pair.finish(b"abcd").await, [0, 3, 0]);
}

#[tokio::test(start_paused = true)]
async fn r24_a_lost_request_for_the_offset_keeps_the_partial_file() {
    let mut pair = Pair::after(cut(2)).await;
    assert_eq!(
        pair.send(Fault { no_response: true, ..Fault::default() }).await,
        Transferred::Broken
    );
    assert_eq!(pair.finish(b"abcd").await, [0, 2]);
}

#[tokio::test(start_paused = true)]
async fn r24_a_disk_that_is_full_or_fails_keeps_nothing() {
    for (capacity, failing) in [(Some(3 * CHUNK), None), (None, Some(Failing::Sync))] {
        let mut pair = Pair::after(cut(2)).await;
        let disk = pair.receiver.disk.clone();
        disk.set_capacity(capacity);
        disk.fail(failing);
        assert_eq!(pair.send(Fault::default()).await, Transferred::Broken);
        assert!(disk.names().is_empty());
        disk.set_capacity(None);
        disk.fail(None);
        assert_eq!(pair.finish(b"abcd").await, [0, 2, 0]);
    }
}

#[tokio::test(start_paused = true)]
async fn r24_a_partial_file_is_removed_some_time_after_the_last_break() {
    let mut pair = Pair::after(cut(1)).await;
    for _ in 0..2 {
        tokio::time::advance(RESUME_WITHIN * 3 / 4).await;
        pair.send(cut(1)).await;
    }
    tokio::time::advance(RESUME_WITHIN).await;
    pair.receiver.files(0).await;
    assert_eq!(pair.finish(b"abcd").await, [0, 1, 2, 0]);
}

#[tokio::test(start_paused = true)]
async fn r24_a_partial_file_is_removed_by_a_stop_and_by_the_start_after_a_kill() {
    let stopped = Pair::after(cut(1)).await.receiver;
    stopped.snapshotter.close().await;
    assert!(stopped.disk.names().is_empty());
    let killed = Pair::after(cut(1)).await.receiver;
    SnapshotDir::open(Arc::new(killed.disk.clone()), "/snap").unwrap();
    assert!(killed.disk.names().is_empty());
}

/// An offer of file 7, from this offset.
fn part(offset: u64) -> Message {
    Message { resume: Resume { file: 7, offset }, ..message(meta_of(9, b"some state")) }
}

#[tokio::test(start_paused = true)]
async fn r24_a_rest_of_another_length_or_with_corrupt_data_leaves_nothing() {
    let broken = |kind: io::ErrorKind| body(&[b"some"]).chain(stream::iter([Err(kind.into())]));
    for rest in [body(&[b" stat"]), body(&[b" states"]), broken(InvalidData).boxed()] {
        let rig = Rig::new(Wire::Takes, false);
        rig.snapshotter.receive(2, part(0), broken(UnexpectedEof).boxed()).await.unwrap_err();
        assert_eq!(rig.snapshotter.held(2, 7).unwrap().bytes, 4);
        rig.snapshotter.receive(2, part(4), rest).await.unwrap_err();
        assert!(rig.disk.names().is_empty() && rig.take().messages.is_empty());
    }
}

/// The gRPC server drops the future when its connection breaks.
#[tokio::test(start_paused = true)]
async fn r24_of_transfers_whose_futures_are_dropped_the_one_that_began_last_is_kept() {
    let rig = Rig::new(Wire::Takes, false);
    let mut open = Vec::new();
    for from in [2, 4] {
        let silent = body(&[b"some"]).chain(stream::pending()).boxed();
        let mut transfer = Box::pin(rig.snapshotter.receive(from, part(0), silent));
        tokio::time::timeout(STALL / 4, &mut transfer).await.unwrap_err();
        assert!(matches!(rig.snapshotter.held(from, 7), Err(Refusal::Busy(_))));
        open.insert(0, transfer);
    }
    drop(open);
    assert_eq!([2, 4].map(|from| rig.snapshotter.held(from, 7).unwrap().bytes), [0, 4]);
    assert_eq!(rig.disk.names().len(), 1);
    rig.snapshotter.receive(4, part(4), body(&[b" state"])).await.unwrap();
}
