//! Simulates the archive of many groups, with a destination that fails, hangs and loses responses.
//!
//! | | what must hold |
//! | --- | --- |
//! | A1 | an index in a listed range opens to the state that a reader saw there, tokens and seeds included |
//! | A2 | a time that opens has every write that was acknowledged before it, and none that began later |
//! | A3 | while nodes and network work and the backlog fits, there is no gap, and every kept time opens |
//! | A4 | a failing destination stops no write, and raises the alarm on every node |
//! | A5 | after the faults the archive catches up and is intact, and an idle cluster makes no request |
//! | A6 | a deleted group comes back with its last write |

use std::io;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use async_trait::async_trait;
use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::time::sleep;

use super::account::{Account, OLD_NAMES, Release, kind_of};
use super::{Scenario, Tenants, spawn};
use crate::archive::destination::Destination;
use crate::archive::destination::directory::Directory;
use crate::archive::{Archive, History, Point};
use crate::base::lock::lock;
use crate::base::{protocol, system};
use crate::error::Result;
use crate::mailbox::Consistency;
use crate::status::alarm::Kind;
use crate::testing::crash_states::{Counts, Report};
use crate::testing::sim::lifecycle::{check_of, trace_of};
use crate::testing::sim::trace::Trace;
use crate::testing::vfs::FaultyVfs;
use crate::types::Index;

const SHORT_KEEP: Duration = Duration::from_secs(24);

/// Runs these seeds on `jobs` threads, until one fails. With `twice`, it also checks that a second
/// run of each seed sends the same messages at the same times.
pub fn check(seeds: Range<u64>, jobs: usize, twice: bool) -> Report {
    check_of::<Run>(seeds, jobs, twice)
}

/// The faults, calls and log lines of one seed.
pub fn trace(seed: u64) -> String {
    trace_of::<Run>(seed)
}

#[derive(Debug)]
struct Flaky {
    directory: Arc<Directory>,
    /// The percentage of requests that fail.
    failing: AtomicU64,
    requests: AtomicU64,
}

impl Flaky {
    async fn admit(&self) -> io::Result<()> {
        self.requests.fetch_add(1, Relaxed);
        if system::random()? % 100 >= self.failing.load(Relaxed) {
            return Ok(());
        }
        sleep(Duration::from_millis(system::random()? % 1500)).await;
        Err(io::Error::other("the destination fails"))
    }
}

#[async_trait]
impl Destination for Flaky {
    async fn put(&self, name: &str, chunks: Vec<Bytes>) -> io::Result<()> {
        let Err(error) = self.admit().await else { return self.directory.put(name, chunks).await };
        // A write that has failed may still arrive, also after its leader is gone.
        let (directory, name, delay) =
            (self.directory.clone(), name.to_owned(), system::random()? % 8000);
        drop((delay < 4000).then(|| {
            spawn(async move {
                sleep(Duration::from_millis(delay)).await;
                directory.put(&name, chunks).await
            })
        }));
        Err(error)
    }

    async fn get(&self, name: &str, range: Range<u64>) -> io::Result<Bytes> {
        self.admit().await?;
        self.directory.get(name, range).await
    }

    async fn list(&self, folder: &str) -> io::Result<Vec<String>> {
        self.admit().await?;
        self.directory.list(folder).await
    }

    async fn remove(&self, name: &str) -> io::Result<()> {
        self.admit().await?;
        self.directory.remove(name).await
    }
}

/// An acknowledged write, and a read after it.
#[derive(Clone, Debug)]
struct Sample {
    name: &'static str,
    began: SystemTime,
    ended: SystemTime,
    written: Index,
    read: (String, Index),
}

fn now() -> SystemTime {
    SystemTime::UNIX_EPOCH + system::wall_clock()
}

struct Run {
    tenants: Tenants,
    destination: Arc<Flaky>,
    samples: Arc<Mutex<Vec<Sample>>>,
    keep: Duration,
    /// Whether only the destination fails.
    is_gentle: bool,
}

impl Scenario for Run {
    fn new(seed: u64, trace: Trace) -> Self {
        let mut tenants = Tenants::new(seed, trace);
        let (world, release) =
            (&mut tenants.world, Release { protocol: protocol::NEWEST, ..tenants.release });
        world.machines.values_mut().for_each(|machine| machine.release = Some(release));
        let directory = Directory::new(Arc::new(FaultyVfs::new()), "/archive".into()).into();
        let destination = Arc::new(Flaky { directory, failing: 0.into(), requests: 0.into() });
        let (keep, is_gentle) =
            (world.rng.pick(&[SHORT_KEEP, SHORT_KEEP * 1000]), world.rng.one_in(3));
        let backlog = if is_gentle || world.rng.one_in(2) { 1 << 20 } else { 4000 };
        world.setup.archive = Some(Archive::at(destination.clone(), keep).max_backlog(backlog));
        Self { tenants, destination, samples: Arc::default(), keep, is_gentle }
    }

    fn play(&mut self) -> BoxFuture<'_, ()> {
        let run = async {
            self.recover().await;
            self.work().await;
            self.recover().await;
            self.check_samples().await;
            self.check_outage().await;
            self.check_deletion().await;
            for machine in self.tenants.world.machines.values_mut() {
                machine.kill(None).await;
            }
        };
        run.boxed()
    }

    fn end(self) -> (Counts, u64) {
        self.tenants.end()
    }
}

impl Run {
    fn history(&mut self, name: &str) -> Option<History> {
        let id = self.tenants.world.any();
        let root = &self.tenants.world.at(id).process.as_ref()?.root;
        Some(root.history().group(format!("{}/{name}", kind_of(name))))
    }

    fn write(
        &mut self,
        name: &'static str,
    ) -> Option<impl Future<Output = Result<Sample>> + use<>> {
        let id = self.tenants.world.any();
        let (kind, write) = (self.tenants.client(id, name)?.kind, self.tenants.write(0));
        let samples = self.samples.clone();
        Some(async move {
            let (group, began) = (kind.open(name).await?, now());
            let (written, ended) = (group.propose_indexed(write).await?.1, now());
            let read = group.query_with((), Consistency::Linearizable).await?;
            let sample = Sample { name, began, ended, written, read };
            lock(&samples).push(sample.clone());
            Ok(sample)
        })
    }

    /// Repeats a call until it succeeds, as this rule promises.
    async fn insist<T, F: Future<Output = Result<T>>>(
        &mut self,
        rule: &str,
        call: impl Fn(&mut Self) -> Option<F>,
    ) -> T {
        let mut last = None;
        for _ in 0..30 {
            self.tenants.world.revive();
            match call(self).expect("invariant: all nodes run").await {
                Ok(value) => return value,
                Err(error) => last = Some(error),
            }
            self.tenants.world.tick(2000).await;
        }
        panic!("{rule}: {last:?}");
    }

    async fn work(&mut self) {
        for _ in 0..self.tenants.world.rng.pick(&[60, 250]) {
            let world = &mut self.tenants.world;
            world.tick(300).await;
            let (id, name) = (world.any(), world.rng.pick(OLD_NAMES));
            world.start(id);
            match world.rng.below(50) {
                0 | 1 => self.destination.failing.store(world.rng.pick(&[0, 0, 30, 100]), Relaxed),
                2..=4 if !self.is_gentle => world.inject_fault().await,
                5 if !self.is_gentle => {
                    let to = Point::Time(now() - Duration::from_millis(world.rng.below(8000)));
                    drop(
                        self.history(name)
                            .map(|history| spawn(async move { history.restore(to).await })),
                    );
                }
                6 => {
                    let root = world.at(id).process.as_ref().map(|process| process.root.clone());
                    drop(
                        root.map(|root| spawn(async move { root.transfer_leadership(None).await })),
                    );
                }
                7 | 8 => self.tenants.operate(name),
                _ => drop(self.write(name).map(spawn)),
            }
        }
    }

    /// A5.
    async fn recover(&mut self) {
        self.destination.failing.store(0, Relaxed);
        self.tenants.world.setup.network.links.heal();
        let world = &mut self.tenants.world;
        world.tick(1).await;
        // A shutdown that has begun would end in the middle of a check.
        for id in world.ids() {
            if world.at(id).process.as_ref().is_some_and(|process| process.is_stopping) {
                world.kill(id).await;
            }
        }
        for name in OLD_NAMES {
            self.insist("A5", |run| run.write(name)).await;
        }
        self.insist("A5", |run| run.history("a").map(|h| async move { h.flush().await })).await;
        let verified = self
            .insist("A5", |run| run.history("a").map(|h| async move { h.verify().await }))
            .await;
        assert!(verified.problems.is_empty(), "A5: {verified}");
        assert!(verified.gaps == 0 || !self.is_gentle, "A3: {verified}");
        self.tenants.world.counts.add("gaps", verified.gaps);
    }

    /// A1 to A3.
    async fn check_samples(&mut self) {
        for _ in 0..6 {
            let samples = lock(&self.samples).split_at(OLD_NAMES.len()).1.to_vec();
            let sample = self.tenants.world.rng.pick(&Vec::from_iter(&samples));
            let history = self.history(sample.name).expect("invariant: all nodes run");
            let (rows, index) = &sample.read;
            // The agreed time may be this much behind the clock.
            let before = Point::Time(sample.began - Duration::from_secs(5));
            let [early, by_time, by_index] =
                [before, Point::Time(sample.ended), Point::Index(*index)]
                    .map(|p| history.open::<Account>(p));
            let (early, by_time, by_index) = tokio::join!(biased; early, by_time, by_index);
            let is_kept = self.is_gentle && sample.began + self.keep > now();
            assert!(!is_kept || by_time.is_ok(), "A3: {by_time:?} for {sample:?}");
            assert!(
                early.iter().all(|past| past.index() < sample.written),
                "A2: {early:?} for {sample:?}"
            );
            assert!(
                by_time.iter().all(|past| past.index() >= sample.written),
                "A2: {by_time:?} for {sample:?}"
            );
            match by_index {
                Ok(past) => {
                    assert_eq!(past.query(()).await.ok().as_ref(), Some(rows), "A1: at {index}");
                    self.tenants.world.note("opened points", 0);
                }
                Err(error) => {
                    let ranges = history.ranges().await.expect("A1: the ranges are listed");
                    let is_listed =
                        ranges.iter().any(|r| (r.first_index..=r.last_index).contains(index));
                    assert!(!is_listed, "A1: {error}");
                }
            }
        }
    }

    fn alarms(&self) -> Vec<Option<String>> {
        let processes = self.tenants.world.machines.values().flat_map(|machine| &machine.process);
        processes.map(|process| process.root.group.alarm(Kind::ArchiveFails)).collect()
    }

    /// A4 and A5.
    async fn check_outage(&mut self) {
        self.destination.failing.store(100, Relaxed);
        self.insist("A4", |run| run.write("a")).await;
        sleep(Duration::from_secs(13)).await;
        assert!(self.alarms().iter().all(Option::is_some), "A4: {:?}", self.alarms());
        self.recover().await;
        for _ in 0..30 {
            let before = self.destination.requests.load(Relaxed);
            sleep(Duration::from_secs(5)).await;
            let is_idle =
                self.keep == SHORT_KEEP || self.destination.requests.load(Relaxed) == before;
            if is_idle && self.alarms().iter().all(Option::is_none) {
                return;
            }
        }
        panic!("A5: the archive does not come to rest: {:?}", self.alarms());
    }

    /// A6.
    async fn check_deletion(&mut self) {
        let (last, id) = (self.insist("A6", |run| run.write("b")).await, self.tenants.world.any());
        let kind = self.tenants.client(id, "b").expect("invariant: all nodes run").kind;
        kind.delete("b").await.expect("A6: the group is deleted");
        self.insist("A6", |run| {
            run.history("b").map(|h| async move { h.restore(Point::Latest).await })
        })
        .await;
        let next = self.insist("A6", |run| run.write("b")).await;
        assert!(next.read.0.starts_with(&last.read.0), "A6: {last:?}, then {next:?}");
    }
}

#[test]
fn r55_past_states_are_right_and_a_seed_repeats_its_run() {
    let report = check(0..1, 1, true);
    assert!(report.failure.is_none(), "{:?}", report.failure);
    assert!(report.counts.of("opened points") > 0);
}

#[test]
fn r55_a_late_write_replaces_no_part_of_a_base() {
    let report = check(5040..5041, 1, false);
    assert!(report.failure.is_none(), "{:?}", report.failure);
}

#[test]
fn a_seed_repeats_the_order_of_concurrent_restores() {
    let report = check(3_596_022_448_048..3_596_022_448_049, 1, true);
    assert!(report.failure.is_none(), "{:?}", report.failure);
}
