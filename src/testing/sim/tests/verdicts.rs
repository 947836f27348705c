//! Tests the checks at the end of a run and at the end of a node, with invented records and causes.
//! Each check must fail when its rule is broken.

use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;

use bytes::Bytes;

use super::forged::{assert_panics, membership};
use super::{Flaw, Sum, command, flawed};
use crate::consensus::node::event::{Applied, Freshness};
use crate::error::{Error, StorageError};
use crate::store::{Command, Context, SKIP_REMEDY, Store};
use crate::testing::sim::clients::{ClientRequest, Ending, Record};
use crate::testing::sim::machine::StoreFault;
use crate::testing::sim::own_store::mixed;
use crate::testing::sim::plan::{Knob, Plan};
use crate::testing::sim::run_with;
use crate::testing::sim::schedule::SECOND;
use crate::testing::sim::stopping::{Cause, Refusal};
use crate::testing::sim::subject::{Act, Op, Subject};
use crate::testing::sim::trace::Trace;
use crate::testing::sim::world::World;
use crate::testing::vfs::Fault;
use crate::testing::vfs::state::os_error;
use crate::testing::watch::Calls;
use crate::types::NodeId;

const UNEXPLAINED: &str = "node 1 stops without a fault that explains it";

/// A world in which nothing has happened yet and faults are expected.
fn world(subject: Subject) -> World {
    let plan = Plan::calm(1).with(Knob::Nodes, 1).with(Knob::DiskFull, 1000).with(Knob::Rot, 1000);
    World::new(&plan, subject, Trace::default(), Calls::default())
}

/// An operation that began and ended at these events, and its result.
fn record(ask: ClientRequest, began: u64, ended: u64, ending: Ending) -> Record {
    Record { client: 0, ask, invoked: began, began, ended, ending }
}

fn write(command: &'static [u8]) -> ClientRequest {
    ClientRequest::Write(Bytes::from_static(command))
}

fn read(freshness: Freshness) -> ClientRequest {
    ClientRequest::Read { query: b"sum".to_vec(), freshness }
}

/// The answer of the Store in these tests, which is the sum of lengths.
fn sum(sum: u64, index: u64) -> Ending {
    Ending::Ok(Applied { index, data: sum.to_le_bytes().to_vec() })
}

#[track_caller]
fn assert_rejected(text: &str, log: &[(u64, &'static [u8])], done: &[Record]) {
    assert_panics(text, || verify(log, done));
}

fn verify(log: &[(u64, &'static [u8])], done: &[Record]) {
    verify_in(world(flawed(Flaw::None)), log, done);
}

fn verify_in(mut world: World, log: &[(u64, &'static [u8])], done: &[Record]) {
    for (index, command) in log {
        world.oracle.log.entry(*index).or_default().push(Bytes::from_static(command));
    }
    world.clients.done = done.to_vec();
    world.clients.before_healing = done.len();
    world.verdict();
}

#[test]
fn the_log_matches_the_outcome_of_every_write() {
    let (log, unknown) = ([(2, &b"aa"[..])], || Ending::Unknown(String::new()));
    let never = || Ending::NotApplied(String::new());
    verify(&log, &[record(write(b"aa"), 1, 2, sum(2, 2))]);
    verify(&log, &[record(write(b"aa"), 1, 2, unknown()), record(write(b"b"), 1, 2, unknown())]);
    assert_rejected(
        "I10: \"aa\" was acknowledged at 3, where it is not",
        &log,
        &[record(write(b"aa"), 1, 2, sum(2, 3))],
    );
    assert_panics("I10: \"aa\" was never proposed", || verify(&log, &[]));
    assert_panics("I10: \"b\" was acknowledged and is lost", || {
        let rejected = record(write(b"b"), 1, 2, Ending::Rejected(String::new()));
        verify(&log, &[record(write(b"aa"), 1, 2, sum(2, 2)), rejected]);
    });
    assert_rejected(
        "I10: \"aa\" was applied too often",
        &log,
        &[record(write(b"aa"), 1, 2, never())],
    );
    let twice = [(2, &b"aa"[..]), (3, &b"aa"[..])];
    assert_rejected(
        "I10: \"aa\" was applied too often",
        &twice,
        &[record(write(b"aa"), 1, 2, unknown())],
    );
}

#[test]
fn indices_respect_real_time() {
    let log = [(2, &b"aa"[..]), (3, &b"b"[..])];
    let later = record(write(b"aa"), 5, 6, sum(2, 2));
    let first = record(write(b"b"), 1, 2, sum(3, 3));
    assert_rejected(
        "I12: a write of client 0 got index 2, 3 was answered before it began",
        &log,
        &[first.clone(), later.clone()],
    );
    let reads = |began| record(read(Freshness::Linearizable), began, 9, sum(2, 2));
    let overlapping = record(write(b"aa"), 1, 6, sum(2, 2));
    verify(&log, &[first.clone(), overlapping.clone(), reads(2)]);
    assert_rejected(
        "I12: a read of client 0 saw 2, 3 was answered before it began",
        &log,
        &[first.clone(), overlapping.clone(), reads(3)],
    );
    let stale = record(read(Freshness::Stale), 3, 9, sum(2, 2));
    verify(&log, &[first, overlapping, stale]);
}

#[test]
fn answers_are_those_of_one_replica() {
    let log = [(2, &b"aa"[..])];
    assert_rejected(
        "I12: the write \"aa\" at index 2 was answered with",
        &log,
        &[record(write(b"aa"), 1, 2, sum(3, 2))],
    );
    let good = record(write(b"aa"), 1, 2, sum(2, 2));
    verify(&log, &[good.clone(), record(read(Freshness::Stale), 3, 4, sum(0, 1))]);
    assert_rejected(
        "I12: client 0 read \"sum\" at index 2 and got",
        &log,
        &[good.clone(), record(read(Freshness::Stale), 3, 4, sum(0, 2))],
    );
    assert_rejected(
        "a read at 2 was to see 3",
        &log,
        &[good, record(read(Freshness::AtLeast(3)), 3, 4, sum(2, 2))],
    );
}

#[test]
fn answers_are_linearizable_without_indices() {
    let op =
        |id, act| -> Bytes { bincode::serialize(&Op { id, key: 1, act }).expect("bytes").into() };
    let checked = |seen: u64| {
        let mut world = world(mixed(&Plan::calm(1)));
        let put = op(1, Act::Put(4));
        world.oracle.log.insert(2, vec![put.clone()]);
        // The search compares only the value. The digest after it is checked by the replay.
        let mut replica = world.caller.make(&world.subject, 0, true);
        let batch = [Command::new(&put, Context::at(2, 1, 0))];
        let call = replica.apply_commands(&batch);
        let answer = world.caller.call(0, "apply_commands", [], call).expect("no panic").remove(0);
        let applied = Applied { index: 2, data: answer.expect("it is taken") };
        let query = ClientRequest::Read { query: vec![0, 1], freshness: Freshness::Linearizable };
        world.clients.done = vec![
            record(ClientRequest::Write(put), 1, 2, Ending::Ok(applied)),
            record(query, 3, 4, sum(seen, 2)),
        ];
        world.verdict();
    };
    checked(4);
    assert_panics("I12: by their values alone:", || checked(3));
}

#[test]
fn no_outcome_is_unknown_without_faults() {
    let calm = || {
        let plan = Plan::calm(1).with(Knob::Nodes, 1);
        World::new(&plan, flawed(Flaw::None), Trace::default(), Calls::default())
    };
    let log = [(2, &b"aa"[..])];
    let good = record(write(b"aa"), 3, 5, sum(2, 2));
    let lost = |began| record(write(b"b"), began, 9, Ending::Unknown(String::new()));
    verify_in(calm(), &log, &[good.clone(), lost(4)]);
    assert_panics("I15: without any fault", || verify_in(calm(), &log, &[good.clone(), lost(5)]));
    verify(&log, &[good, lost(5)]);
}

/// A Store that answers its clients correctly, but gives wrong answers after many queries.
struct FailsLater {
    sum: Sum,
    asked: std::sync::atomic::AtomicU64,
    honest: bool,
}

#[async_trait::async_trait]
impl Store for FailsLater {
    async fn apply(&mut self, m: &[u8]) -> crate::error::Result<Vec<u8>> {
        self.sum.apply(m).await
    }

    async fn query(&self, q: &[u8]) -> crate::error::Result<Vec<u8>> {
        let asked = self.asked.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        let fails = !self.honest && asked == 10;
        if fails { Ok(vec![0; 8]) } else { self.sum.query(q).await }
    }

    async fn snapshot(&self) -> crate::error::Result<Vec<u8>> {
        self.sum.snapshot().await
    }

    async fn restore(&mut self, s: &[u8]) -> crate::error::Result<()> {
        self.sum.restore(s).await
    }
}

#[test]
fn at_the_end_every_store_answers_as_the_reference_does() {
    let subject = || {
        let open = |id, _| FailsLater { sum: Sum::default(), asked: 0.into(), honest: id == 0 };

        Subject::durable(open, command, |_| b"sum".to_vec())
    };
    let plan = Plan::calm(1).with(Knob::Reads, 0).with(Knob::Seconds, 5);
    let failure = run_with(&plan, subject()).expect_err("it is noticed");
    let text = "I5: at the end the Store of node 1 answers the query \"sum\" with";
    assert!(failure.reason.contains(text), "{failure}");
}

fn io_error(code: i32) -> Error {
    let (op, path) = ("write", PathBuf::from("wal"));
    StorageError::Io { op, path, source: io::Error::from_raw_os_error(code) }.into()
}

fn damaged() -> Error {
    let (path, reason) = (PathBuf::from("wal"), "no".to_owned());
    StorageError::Corrupt { path, offset: 0, reason, remedy: "" }.into()
}

/// A world with one running node.
fn running() -> World {
    let mut world = world(flawed(Flaw::None));
    world.bootstrap();
    world
}

#[test]
fn only_the_injected_disk_fault_explains_a_stop() {
    let [full, broken] =
        [Fault::Full, Fault::Io].map(|fault| os_error(fault).raw_os_error().unwrap_or(0));
    let stop = |armed: bool, cause: Cause| {
        let mut world = running();
        if armed {
            world.fault(Knob::DiskFull);
        }
        world.stopped(1, &cause);
    };
    stop(true, Cause::Files(io_error(full)));
    assert_panics(UNEXPLAINED, || stop(false, Cause::Files(io_error(full))));
    // A full disk is not a failing disk.
    assert_panics(UNEXPLAINED, || stop(true, Cause::Files(io_error(broken))));
    // It does not excuse other errors either.
    assert_panics(UNEXPLAINED, || stop(true, Cause::Node(io_error(full))));
    let lost = || Error::Storage(StorageError::Contract("no".to_owned()));
    assert_panics(UNEXPLAINED, || stop(true, Cause::Files(lost())));
    assert_panics(UNEXPLAINED, || stop(true, Cause::Files(damaged())));
}

#[test]
fn only_an_injected_store_fault_explains_a_stop() {
    let failed = || Error::StoreFailed { index: 2, reason: String::new(), remedy: SKIP_REMEDY };
    for fault in [StoreFault::Fail, StoreFault::Panic] {
        running().stopped(1, &Cause::Store(failed(), Some(fault)));
    }
    assert_panics(UNEXPLAINED, || running().stopped(1, &Cause::Store(failed(), None)));
}

#[test]
fn only_a_rolled_back_disk_may_lack_acknowledged_data() {
    let stop = |rolled_back: bool, cause: Cause| {
        let mut world = running();
        world.at(1).rolled_back = rolled_back;
        world.stopped(1, &cause);
    };
    let lost = || Error::Storage(StorageError::Contract(String::new()));
    stop(true, Cause::Node(lost()));
    stop(true, Cause::Files(damaged()).of_backup());
    assert_panics(UNEXPLAINED, || stop(false, Cause::Node(lost())));
    assert_panics(UNEXPLAINED, || stop(false, Cause::Files(damaged()).of_backup()));
    assert_panics(UNEXPLAINED, || stop(true, Cause::Files(lost()).of_backup()));
    assert_panics(UNEXPLAINED, || stop(true, Cause::Files(damaged())));
}

#[test]
fn a_start_is_refused_for_a_flipped_bit_alone() {
    let refused = "node 1 refuses to start";
    assert_panics(refused, || running().refused_start(1, &Refusal::Files(io_error(5))));
    let (what, explained) = (String::new(), true);
    assert_panics(refused, || running().refused_start(1, &Refusal::Contents { what, explained }));
}

#[test]
fn a_sealed_log_is_recovered_completely() {
    running().check_seal(1, true, 0, None);
    running().check_seal(1, false, 2, Some("a tail"));
    assert_panics("node 1: its log was sealed with writes under way", || {
        running().check_seal(1, true, 1, None);
    });
    assert_panics("node 1: Some(\"a tail\") is gone from its sealed log", || {
        running().check_seal(1, true, 0, Some("a tail"));
    });
}

/// The nodes whose disks are copied sooner or later, in an idle cluster of `nodes` members.
fn copied(nodes: u64, prepare: impl FnOnce(&mut World)) -> BTreeSet<NodeId> {
    let plan = Plan::calm(1).with(Knob::Nodes, nodes).with(Knob::Rollback, 1000);
    let mut world = World::new(&plan, flawed(Flaw::None), Trace::default(), Calls::default());
    world.bootstrap();
    world.run_until(5 * SECOND);
    prepare(&mut world);
    let mut copied = BTreeSet::new();
    for _ in 0..10 * nodes {
        world.fault(Knob::Rollback);
        copied.extend(world.machines.values().filter(|m| m.backup.is_some()).map(|m| m.id));
    }
    copied
}

#[test]
fn a_disk_that_could_decide_alone_is_not_copied() {
    assert_eq!(copied(3, |_| ()), BTreeSet::from([1, 2, 3]));
    assert!(copied(1, |_| ()).is_empty());
    // A disk is also not copied if its node will be the only voter after it applies what it has
    // committed.
    let alone = copied(3, |world| {
        let raft_id = world.machines[&1].raft_id.expect("it was let in");
        let newest = world.oracle.memberships.keys().next_back().expect("a bootstrap membership");
        let next = newest + 1;
        world.oracle.memberships.insert(next, membership(next, &[raft_id]));
    });
    assert_eq!(alone, BTreeSet::from([2, 3]));
}
