//! R24: interrupted transfers, between a real sender and a real receiver.

use std::io::ErrorKind::{ConnectionReset, InvalidData, UnexpectedEof};
use std::pin::pin;

use super::*;
use crate::consensus::node::event::SnapshotEvent;
use crate::consensus::node::snapshots::RESUME_WITHIN;
use crate::consensus::replica::transfer::tests::part;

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
    meta: SnapshotMeta,
}

impl Pair {
    /// The first transfer of the state `abcd` has had this fault.
    async fn after(fault: Wire) -> Self {
        let receiver = Rig::new(Wire::Takes);
        let to = Some(receiver.snapshotter.clone());
        let sender = Rig::with(FakeTransport { receiver: to, ..FakeTransport::default() }, 0);
        let mut pair = Self { meta: sender.write(9, &state(b"abcd")), sender, receiver };
        assert_eq!(pair.send(fault).await, Transferred::Broken);
        pair
    }

    async fn send(&mut self, fault: Wire) -> Transferred {
        assert!(self.receiver.snapshots.indices().is_empty(), "a partial file is not listed");
        *lock(&self.sender.transport.wire) = fault;
        self.sender.send(self.meta.clone()).await
    }

    /// Sends without a fault, and expects these records. Returns where each transfer began.
    async fn finish(&mut self, records: &[u8]) -> Vec<usize> {
        assert_eq!(self.send(Wire::Takes).await, Transferred::Arrived);
        let found = self.receiver.snapshots.body(at(9));
        assert!(found == state(records), "other bytes have arrived");
        assert_eq!(self.receiver.disk.names().len(), 1);
        let offers = lock(&self.sender.transport.offers);
        offers.iter().map(|offer| offer.resume.offset as usize / CHUNK).collect()
    }
}

#[tokio::test(start_paused = true)]
async fn r24_a_transfer_and_its_progress_resume_where_it_was_interrupted() {
    let mut pair = Pair::after(Wire::Cuts(1)).await;
    pair.send(Wire::Cuts(2)).await;
    assert_eq!(pair.finish(b"abcd").await, [0, 1, 3]);
    assert_eq!(pair.sender.progress, [25, 50, 75, 100].map(|percent| (3, percent)));
    let Input { messages, completions, .. } = pair.receiver.take();
    let reported = completions.iter().filter_map(|event| match event {
        Event::Snapshot(SnapshotEvent::Receiving { percent, .. }) => *percent,
        _ => None,
    });
    assert_eq!((reported.collect::<Vec<_>>(), messages.len()), (vec![25, 50, 75, 100], 1));
}

#[tokio::test(start_paused = true)]
async fn r24_a_transfer_may_break_before_its_first_byte_or_after_its_last() {
    for chunks in [0, 4] {
        assert_eq!(Pair::after(Wire::Cuts(chunks)).await.finish(b"abcd").await, [0, chunks]);
    }
}

#[tokio::test(start_paused = true)]
async fn r24_a_retaken_snapshot_is_not_mixed_with_the_first_although_their_checksums_agree() {
    let mut pair = Pair::after(Wire::Cuts(2)).await;
    assert_eq!(pair.sender.write(9, &state(b"dcba")), pair.meta);
    assert_eq!(pair.finish(b"dcba").await, [0, 0]);
}

#[tokio::test(start_paused = true)]
async fn r24_a_flipped_bit_is_found_on_either_side_of_the_break() {
    let mut pair = Pair::after(Wire::Flips(Some(1))).await;
    assert_ne!(pair.send(Wire::Takes).await, Transferred::Arrived);
    assert_eq!(pair.finish(b"abcd").await, [0, 1, 0]);

    let mut pair = Pair::after(Wire::Cuts(3)).await;
    assert_eq!(pair.send(Wire::Flips(None)).await, Transferred::Broken);
    assert_eq!(pair.finish(b"abcd").await, [0, 3, 0]);
}

#[tokio::test(start_paused = true)]
async fn r24_a_lost_request_for_the_offset_keeps_the_partial_file() {
    let mut pair = Pair::after(Wire::Cuts(2)).await;
    assert_eq!(pair.send(Wire::LosesOffset).await, Transferred::Broken);
    assert_eq!(pair.finish(b"abcd").await, [0, 2]);
}

#[tokio::test(start_paused = true)]
async fn r24_a_disk_that_is_full_or_fails_keeps_nothing() {
    for (capacity, failing) in [(Some(3 * CHUNK), None), (None, Some(Failing::Sync))] {
        let mut pair = Pair::after(Wire::Cuts(2)).await;
        let disk = pair.receiver.disk.clone();
        disk.set_capacity(capacity);
        disk.fail(failing);
        assert_eq!(pair.send(Wire::Takes).await, Transferred::Broken);
        assert!(disk.names().is_empty());
        let events = pair.receiver.take().completions;
        assert!(
            capacity.is_none()
                || events.iter().any(|e| matches!(e, Event::Snapshot(SnapshotEvent::LacksSpace)))
        );
        disk.set_capacity(None);
        disk.fail(None);
        assert_eq!(pair.finish(b"abcd").await, [0, 2, 0]);
    }
}

#[tokio::test(start_paused = true)]
async fn r24_a_partial_file_is_removed_some_time_after_the_last_break() {
    let mut pair = Pair::after(Wire::Cuts(1)).await;
    for _ in 0..2 {
        tokio::time::advance(RESUME_WITHIN * 3 / 4).await;
        pair.send(Wire::Cuts(1)).await;
    }
    tokio::time::advance(RESUME_WITHIN).await;
    pair.receiver.files(0).await;
    assert_eq!(pair.finish(b"abcd").await, [0, 1, 2, 0]);
}

#[tokio::test(start_paused = true)]
async fn r24_a_partial_file_is_removed_by_a_stop_and_by_the_start_after_a_kill() {
    let stopped = Pair::after(Wire::Cuts(1)).await.receiver;
    stopped.snapshotter.close().await;
    assert!(stopped.disk.names().is_empty());
    let killed = Pair::after(Wire::Cuts(1)).await.receiver;
    killed.disk.snapshots();
    assert!(killed.disk.names().is_empty());
}

#[tokio::test(start_paused = true)]
async fn r24_a_rest_of_another_length_or_with_corrupt_data_leaves_nothing() {
    let broken = |kind: io::ErrorKind| body(&[b"some"]).chain(stream::iter([Err(kind.into())]));
    for rest in [body(&[b" stat"]), body(&[b" states"]), broken(InvalidData).boxed()] {
        let rig = Rig::new(Wire::Takes);
        rig.snapshotter.receive(2, part(9, 7, 0), broken(UnexpectedEof).boxed()).await.unwrap_err();
        assert_eq!(rig.snapshotter.held(2, 7).unwrap().bytes, 4);
        rig.snapshotter.receive(2, part(9, 7, 4), rest).await.unwrap_err();
        assert!(rig.disk.names().is_empty() && rig.take().messages.is_empty());
    }
}

/// The gRPC server drops the future when its connection breaks.
#[tokio::test(start_paused = true)]
async fn r24_of_transfers_whose_futures_are_dropped_the_one_that_began_last_is_kept() {
    let rig = Rig::new(Wire::Takes);
    let mut open = Vec::new();
    for from in [2, 4] {
        let silent = body(&[b"some"]).chain(stream::pending()).boxed();
        let mut transfer = Box::pin(rig.snapshotter.receive(from, part(9, 7, 0), silent));
        tokio::time::timeout(STALL / 4, &mut transfer).await.unwrap_err();
        assert!(matches!(rig.snapshotter.held(from, 7), Err(Refusal::Busy(_))));
        open.insert(0, transfer);
    }
    drop(open);
    assert_eq!([2, 4].map(|from| rig.snapshotter.held(from, 7).unwrap().bytes), [0, 4]);
    assert_eq!(rig.disk.names().len(), 1);
    rig.snapshotter.receive(4, part(9, 7, 4), body(&[b" state"])).await.unwrap();
}

/// The sender retries at once, and would be refused as busy.
#[test]
fn r24_an_interrupted_transfer_frees_its_slot_without_waiting_for_a_blocking_thread() {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_time().start_paused(true).max_blocking_threads(1).build().unwrap();
    runtime.block_on(async {
        let (rig, (reset, is_reset)) = (Rig::new(Wire::Takes), tokio::sync::oneshot::channel());
        let body = body(&[b"some"]).chain(stream::once(is_reset.map(Result::unwrap))).boxed();
        let mut transfer = pin!(rig.snapshotter.receive(2, part(9, 7, 0), body));
        tokio::time::timeout(STALL / 4, &mut transfer).await.unwrap_err();
        let (_release, released) = std::sync::mpsc::channel::<()>();
        tokio::task::spawn_blocking(move || released.recv());
        reset.send(Err(ConnectionReset.into())).unwrap();
        assert!(matches!(transfer.now_or_never(), Some(Err(Refusal::Busy(_)))));
        assert_eq!(rig.snapshotter.held(2, 7).unwrap().bytes, 4);
    });
}
