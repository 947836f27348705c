//! Snapshot transfers that succeed, stall, or meet a damaged file or a full disk.
#![expect(clippy::unwrap_used, reason = "tests")]

mod rate;
mod resume;

use std::collections::VecDeque;

use super::*;
use crate::config::Config;
use crate::consensus::node::event::SnapshotEvent;
use crate::consensus::replica::input::Input;
use crate::consensus::replica::transfer::tests::{at, message, meta_of};
use crate::runtime::driver::tests::{FakeTransport, Wire, membership, replica};
use crate::runtime::driver::wait_for::wait_for;
use crate::storage::snapshot::fake_disk::{Failing, FakeDisk};
use crate::types::eraftpb;

struct Rig {
    snapshotter: Arc<Snapshotter>,
    transport: Arc<FakeTransport>,
    snapshots: SnapshotDir,
    disk: FakeDisk,
    sent: VecDeque<(RaftId, Transferred)>,
    progress: Vec<(RaftId, u8)>,
}

impl Rig {
    fn new(wire: Wire) -> Self {
        Self::with(FakeTransport::new(wire), 0)
    }

    fn with(transport: FakeTransport, snapshot_rate: u64) -> Self {
        let ((disk, snapshots), transport) = (FakeDisk::with_snapshots(), Arc::new(transport));
        let replica = replica(Config { snapshot_rate, ..Config::default() });
        let snapshotter = Snapshotter::new(
            replica,
            snapshots.clone(),
            super::super::replica_handle::link::direct(transport.clone()),
            SendPermits::new(0, 0),
        );
        Self { snapshotter, transport, snapshots, disk, sent: VecDeque::new(), progress: vec![] }
    }

    fn write(&self, index: Index, body: &[u8]) -> SnapshotMeta {
        self.snapshots.put(at(index), membership(1, &[1]), body)
    }

    fn take(&self) -> Input {
        self.snapshotter.replica.posted()
    }

    /// Sends a snapshot to raft id 3, and returns the outcome.
    async fn send(&mut self, meta: SnapshotMeta) -> Transferred {
        self.snapshotter.send(3, message(meta), true);
        let (to, how) = self.outcome().await;
        assert_eq!(to, 3);
        how
    }

    /// Receives these chunks from raft id 2, which has announced "some state".
    async fn receive(&self, parts: &[&'static [u8]]) -> Result<(), Refusal> {
        self.snapshotter.receive(2, message(meta_of(9, b"some state")), body(parts)).await
    }

    fn chunks(&self) -> Vec<Vec<u8>> {
        lock(&self.transport.chunks).drain(..).map(Result::unwrap).collect()
    }

    /// The next `SnapshotSent`.
    async fn outcome(&mut self) -> (RaftId, Transferred) {
        while self.sent.is_empty() {
            let reported = || Some(self.take().completions).filter(|c| !c.is_empty());
            for event in wait_for("the outcome of a transfer", reported).await {
                match event {
                    Event::Snapshot(SnapshotEvent::Progress { to, percent }) => {
                        self.progress.push((to, percent))
                    }
                    Event::Snapshot(SnapshotEvent::Sent { to, how }) => {
                        self.sent.push_back((to, how))
                    }
                    _ => panic!("{event:?}"),
                }
            }
        }
        self.sent.pop_front().unwrap()
    }

    async fn begun(&self, number: usize) {
        let begun = || (lock(&self.transport.offers).len() >= number).then_some(());
        wait_for("transfers to begin", begun).await;
    }

    /// Waits until the disk has `number` files.
    async fn files(&self, number: usize) {
        wait_for("files", || (self.disk.names().len() == number).then_some(())).await;
    }
}

fn body(parts: &[&'static [u8]]) -> SnapshotStream {
    let parts: Vec<_> = parts.iter().map(|p| Ok(Bytes::from_static(p))).collect();
    stream::iter(parts).boxed()
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_arrives_whole_in_bounded_chunks() {
    let mut rig = Rig::new(Wire::Takes);
    let state: Vec<u8> = (0..600_000u32).map(|i| (i / 7) as u8).collect();
    let meta = rig.write(9, &state);
    assert_eq!(rig.send(meta_of(9, b"an earlier file")).await, Transferred::Arrived);
    let (sent, chunks) = (lock(&rig.transport.offers).remove(0), rig.chunks());
    assert_eq!(sent.snapshot.as_deref(), Some(&meta), "the offer describes the opened file");
    assert_eq!(chunks.concat(), state);
    assert_eq!(Vec::from_iter(chunks.iter().map(Vec::len)), [CHUNK, CHUNK, 600_000 - 2 * CHUNK]);
    assert_eq!(rig.progress, [(3, 43), (3, 87), (3, 100)]);
}

/// H7: however a transfer ends, the node gets exactly one event.
#[tokio::test(start_paused = true)]
async fn every_transfer_ends_with_exactly_one_outcome() {
    for wire in [Wire::Refuses, Wire::Panics, Wire::Hangs] {
        let mut rig = Rig::new(wire);
        let meta = rig.write(9, b"state");
        rig.snapshotter.send(3, message(meta), true);
        rig.begun(1).await;
        if wire == Wire::Hangs {
            tokio::time::advance(STALL + Duration::from_secs(1)).await;
        }
        assert_eq!(rig.outcome().await, (3, Transferred::Broken), "{wire:?}");
        rig.snapshotter.close().await;
        assert!(rig.take().completions.is_empty(), "{wire:?}: reported twice");
    }
    let mut rig = Rig::new(Wire::Takes);
    assert_eq!(
        rig.send(meta_of(9, b"missing")).await,
        Transferred::Unreadable(at(9)),
        "no such file"
    );
    rig.snapshotter.send(4, Message::new(eraftpb::Message::default()), true);
    assert_eq!(rig.outcome().await, (4, Transferred::Broken), "no meta");
    let meta = rig.write(9, b"state");
    rig.disk.fail(Some(Failing::Descriptor));
    assert_eq!(rig.send(meta).await, Transferred::Broken, "no file descriptors");
}

#[tokio::test(start_paused = true)]
async fn closing_ends_what_is_under_way_and_what_waits() {
    let mut rig = Rig::new(Wire::Hangs);
    let meta = rig.write(9, b"state");
    for to in 3..6 {
        rig.snapshotter.send(to, message(meta.clone()), false);
    }
    rig.begun(MAX_SENDING).await;
    rig.snapshotter.close().await;
    let mut outcomes = [rig.outcome().await, rig.outcome().await, rig.outcome().await];
    outcomes.sort_unstable_by_key(|(to, _)| *to);
    assert_eq!(outcomes, [3, 4, 5].map(|to| (to, Transferred::Broken)));
}

/// The outcome is `Unreadable`. Otherwise the node would offer the same file forever.
#[tokio::test(start_paused = true)]
async fn a_file_that_is_damaged_is_not_passed_off_as_a_snapshot() {
    for head in [false, true] {
        let mut rig = Rig::new(Wire::Takes);
        let meta = rig.write(9, b"state");
        rig.disk.damage(&rig.snapshots.path(at(9)), head.then_some(30));
        assert_eq!(rig.send(meta.clone()).await, Transferred::Unreadable(at(9)));
        match lock(&rig.transport.chunks).pop() {
            Some(found) => assert!(found.unwrap_err().to_string().contains("checksum")),
            None => assert!(head, "damage in the body is detected while it is sent"),
        }
        // A new snapshot at the same position replaces the file.
        assert_eq!(rig.write(9, b"state"), meta);
        assert_eq!(rig.send(meta).await, Transferred::Arrived);
    }
}

#[tokio::test(start_paused = true)]
async fn few_transfers_run_at_a_time() {
    let mut rig = Rig::new(Wire::Waits);
    let meta = rig.write(9, b"state");
    for to in 3..7 {
        rig.snapshotter.send(to, message(meta.clone()), false);
    }
    rig.begun(MAX_SENDING).await;
    for _ in 0..100 {
        tokio::task::yield_now().await;
    }
    assert_eq!(lock(&rig.transport.offers).len(), MAX_SENDING);
    for _ in 0..4 {
        rig.transport.proceed.notify_one();
        assert_eq!(rig.outcome().await.1, Transferred::Arrived);
    }
}

#[tokio::test(start_paused = true)]
async fn a_repair_does_not_wait_behind_additions() {
    let rig = Rig::new(Wire::Waits);
    let meta = rig.write(9, b"state");
    for to in 3..7 {
        rig.snapshotter.send(to, message(meta.clone()), false);
    }
    rig.begun(MAX_SENDING).await;
    rig.snapshotter.send(7, message(meta), true);
    rig.begun(MAX_SENDING + 1).await;
}

#[tokio::test(start_paused = true)]
async fn a_file_that_is_being_sent_is_kept() {
    let mut rig = Rig::new(Wire::Waits);
    let meta = rig.write(5, b"old");
    for index in [6, 9] {
        rig.write(index, b"state");
    }
    rig.snapshotter.send(3, message(meta), true);
    rig.snapshotter.remove(Obsolete { below: 9, kept: Vec::new(), spare: false });
    rig.files(2).await;
    assert_eq!(rig.snapshots.indices(), [9, 5], "kept from the moment of the send");
    rig.begun(1).await;
    rig.transport.proceed.notify_one();
    assert_eq!(rig.outcome().await, (3, Transferred::Arrived));
    rig.snapshotter.remove(Obsolete { below: 9, kept: Vec::new(), spare: false });
    rig.files(1).await;
    assert_eq!(rig.snapshots.indices(), [9]);
}

#[tokio::test(start_paused = true)]
async fn a_received_snapshot_is_durable_before_the_node_hears_of_it() {
    let rig = Rig::new(Wire::Takes);
    rig.receive(&[b"some", b" ", b"state"]).await.unwrap();
    assert_eq!(rig.snapshots.body(at(9)), b"some state");
    let Input { messages, completions, .. } = rig.take();
    assert_eq!(messages, [(2, message(meta_of(9, b"some state")))]);
    let reported = completions.iter().filter_map(|event| match event {
        Event::Snapshot(SnapshotEvent::Receiving { from: 2, percent }) => Some(*percent),
        _ => None,
    });
    assert_eq!(Vec::from_iter(reported), [Some(40), Some(50), Some(100), None]);
}

#[tokio::test(start_paused = true)]
async fn a_body_that_is_not_what_was_announced_leaves_nothing() {
    let rig = Rig::new(Wire::Takes);
    for wrong in [&b"some stat"[..], b"some stATe", b"some state and more"] {
        let refusal = rig.receive(&[wrong]).await.unwrap_err();
        assert!(matches!(refusal, Refusal::Malformed(_)), "{refusal}");
        assert!(rig.disk.names().is_empty());
    }
    let newer = SnapshotMeta { position: Position { index: 0, term: 2 }, ..meta_of(9, b"") };
    let refusal = rig.snapshotter.receive(2, message(newer), body(&[])).await.unwrap_err();
    assert!(matches!(refusal, Refusal::Malformed(_)), "{refusal}");
    assert!(rig.take().messages.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_full_disk_refuses_the_snapshot_and_nothing_else() {
    let rig = Rig::new(Wire::Takes);
    rig.disk.set_capacity(Some(200));
    let offer = message(meta_of(9, &[7; 150]));
    let receive = || rig.snapshotter.receive(2, offer.clone(), body(&[&[7; 100], &[7; 50]]));
    let refusal = receive().await.unwrap_err();
    assert!(matches!(refusal, Refusal::Busy(ref why) if why.contains("snapshot-")), "{refusal}");
    assert!(rig.disk.names().is_empty(), "the unfinished file is gone");
    assert!(rig.take().messages.is_empty());
    rig.disk.set_capacity(None);
    receive().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_sender_has_one_transfer_at_a_time_and_a_stalled_one_ends() {
    let rig = Rig::new(Wire::Takes);
    let start = || {
        let snapshotter = rig.snapshotter.clone();
        let offer = message(meta_of(9, b"some state"));
        let stalled = body(&[b"some"]).chain(stream::pending()).boxed();
        tokio::spawn(async move { snapshotter.receive(2, offer, stalled).await })
    };
    let stalled = start();
    rig.files(1).await;
    let refusal = rig.receive(&[b"some state"]).await.unwrap_err();
    assert!(matches!(refusal, Refusal::Busy(_)), "{refusal}");
    let refusal = stalled.await.unwrap().unwrap_err();
    assert!(matches!(refusal, Refusal::Busy(ref why) if why.contains("progress")), "{refusal}");
    assert!(rig.disk.names().is_empty());

    let cancelled = start();
    rig.files(1).await;
    cancelled.abort();
    assert!(cancelled.await.is_err());
    rig.files(0).await;
    rig.receive(&[b"some state"]).await.unwrap();
}

#[tokio::test]
async fn a_new_snapshot_begins_after_the_removal_of_the_obsolete_ones() {
    for (spare, left) in [(true, vec![9, 8, 7, 5]), (false, vec![9, 8, 5])] {
        let rig = Rig::new(Wire::Takes);
        (4..=8).for_each(|index| drop(rig.write(index, b"state")));
        rig.snapshotter.remove(Obsolete { below: 8, kept: vec![5], spare });
        rig.write(9, b"state");
        assert_eq!(rig.snapshots.indices(), left);
    }
}
