//! Simulates the archive of many groups, with a destination that fails, hangs and loses responses.
//!
//! | | what must hold |
//! | --- | --- |
//! | A1 | an index in a listed range opens to the state that a reader saw there, tokens and seeds included |
//! | A2 | a time that opens has every write that was acknowledged before it, and none that began later |
//! | A3 | while nodes and network work and the backlog fits, there is no gap, and every kept time opens |
//! | A4 | a failing destination stops no write, and raises the alarm on every node |
//! | A5 | after the faults the archive catches up and is intact, and an idle cluster only rereads |
//! | A6 | a deleted group comes back with its last write |
//! | A7 | a time that health or a range calls restorable is rebuilt |
//! | A8 | every kept time at which a group existed is in a range or in a gap |
//! | A9 | the cluster finds objects that are unreadable, garbled or lost, and the newest time restores again |
//! | A10 | the requests for an object do not grow with its groups |
//! | A11 | a restore sets back all groups or none; only a kill leaves it unfinished, and every node reports that |
//! | A12 | an unfinished restore can be resumed or undone through any node, which ends the alarm |
//! | A13 | no group takes a write while a restore is unfinished |

mod answers;
mod flaky;
mod interruptions;

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::time::sleep;

use super::account::{Account, OLD_NAMES, Release, kind_of};
use super::{Scenario, Tenants, spawn};
use crate::archive::{Archive, History, Point};
use crate::base::lock::lock;
use crate::base::{protocol, system};
use crate::error::Result;
use crate::mailbox::{Consistency, Mailbox};
use crate::status::alarm::Kind;
use crate::testing::crash_states::{Counts, Report};
use crate::testing::sim::lifecycle::{check_of, trace_of};
use crate::testing::sim::trace::Trace;
use crate::types::Index;
use flaky::Flaky;

const SHORT_KEEP: Duration = Duration::from_secs(24);
/// The longest period of rereads in a run that ends with damage.
const REREAD: Duration = Duration::from_secs(8);

/// Runs these seeds on `jobs` threads, until one fails. With `twice`, it also checks that a second
/// run of each seed sends the same messages at the same times.
pub fn check(seeds: Range<u64>, jobs: usize, twice: bool) -> Report {
    check_of::<Run>(seeds, jobs, twice)
}

/// The faults, calls and log lines of one seed.
pub fn trace(seed: u64) -> String {
    trace_of::<Run>(seed)
}

/// The last phase of a run.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Ending {
    Outage,
    Deletion,
    Damage,
    Interruption,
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
    ending: Ending,
    /// From this time on, the archive has all groups.
    since: SystemTime,
    /// The result of the last flush.
    flushed: SystemTime,
    /// The times that health has called restorable.
    claims: BTreeSet<SystemTime>,
}

impl Scenario for Run {
    fn new(seed: u64, trace: Trace) -> Self {
        let mut tenants = Tenants::new(seed, trace);
        let (world, release) =
            (&mut tenants.world, Release { protocol: protocol::NEWEST, ..tenants.release });
        world.machines.values_mut().for_each(|machine| machine.release = Some(release));
        let destination = Arc::new(Flaky::new());
        let (keep, is_gentle) =
            (world.rng.pick(&[SHORT_KEEP, SHORT_KEEP * 1000]), world.rng.one_in(3));
        let backlog = if is_gentle || world.rng.one_in(2) { 1 << 20 } else { 4000 };
        world.setup.archive = Some(Archive::at(destination.clone(), keep).max_backlog(backlog));
        let ending = match world.rng.one_in(2) {
            true => Ending::Interruption,
            false => world.rng.pick(&[Ending::Outage, Ending::Deletion, Ending::Damage]),
        };
        if ending == Ending::Damage {
            world.setup.checks = world.setup.checks.scrub_every(REREAD);
        }
        Self {
            tenants,
            destination,
            samples: Arc::default(),
            keep,
            is_gentle,
            ending,
            since: SystemTime::UNIX_EPOCH,
            flushed: SystemTime::UNIX_EPOCH,
            claims: BTreeSet::new(),
        }
    }

    fn play(&mut self) -> BoxFuture<'_, ()> {
        let run = async {
            self.recover().await;
            self.since = self.flushed;
            self.work().await;
            self.recover().await;
            self.check_samples().await;
            self.check_claims().await;
            let name = self.tenants.world.rng.pick(OLD_NAMES);
            self.check_ranges(name, false).await;
            match self.ending {
                Ending::Outage => self.check_outage().await,
                Ending::Deletion => self.check_deletion().await,
                Ending::Damage => self.check_damage().await,
                Ending::Interruption => self.check_interruption().await,
            }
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
    fn roots(&self) -> impl Iterator<Item = &Mailbox> {
        let processes = self.tenants.world.machines.values().flat_map(|machine| &machine.process);
        processes.map(|process| &process.root)
    }

    /// Whether the leader rereads the archive often enough for a run to see it.
    fn rereads(&self) -> bool {
        let leaders = self.roots().filter(|root| root.replica.leads());
        leaders
            .filter_map(|root| lock(&root.replica.checks).scrub_every)
            .any(|period| period <= REREAD)
    }

    fn whole_history(&mut self) -> History {
        let id = self.tenants.world.any();
        self.tenants.world.at(id).process.as_ref().expect("invariant: all nodes run").root.history()
    }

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

    /// Returns the rows of each group after its write.
    async fn write_to_all(&mut self, rule: &str) -> Vec<String> {
        let mut rows = Vec::new();
        for name in OLD_NAMES {
            rows.push(self.insist(rule, |run| run.write(name)).await.read.0);
        }
        rows
    }

    async fn read(&mut self, rule: &str, name: &'static str) -> String {
        self.insist(rule, |run| {
            let id = run.tenants.world.any();
            let kind = run.tenants.client(id, name)?.kind;
            Some(async move { kind.open(name).await?.query(()).await })
        })
        .await
    }

    async fn delete(&mut self, name: &'static str) {
        let id = self.tenants.world.any();
        let kind = self.tenants.client(id, name).expect("invariant: all nodes run").kind;
        kind.delete(name).await.expect("A6: the group is deleted");
    }

    async fn flush(&mut self, rule: &str) -> SystemTime {
        let flush = |history: History| async move { history.flush().await };
        self.flushed = self.insist(rule, |run| Some(flush(run.whole_history()))).await;
        self.flushed
    }

    async fn work(&mut self) {
        for _ in 0..self.tenants.world.rng.pick(&[60, 250]) {
            self.note_claims();
            let world = &mut self.tenants.world;
            world.tick(300).await;
            let (id, name) = (world.any(), world.rng.pick(OLD_NAMES));
            world.start(id);
            match world.rng.below(50) {
                0 | 1 => self.destination.failing.store(world.rng.pick(&[0, 0, 30, 100]), Relaxed),
                2..=4 if !self.is_gentle => world.inject_fault().await,
                5 if !self.is_gentle => {
                    let to = Point::Time(now() - Duration::from_millis(world.rng.below(8000)));
                    let Some(history) = self.history(name) else { continue };
                    let restore = spawn(async move { history.restore(to).await.map(drop) });
                    self.tenants.world.calls.push(restore);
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
        // So would a restore.
        let deadline = now() + Duration::from_secs(300);
        while !world.calls.is_empty() {
            assert!(now() < deadline, "A11: a call does not return");
            world.revive();
            world.tick(500).await;
        }
        self.write_to_all("A5").await;
        self.flush("A5").await;
        let verified = self
            .insist("A5", |run| run.history("a").map(|h| async move { h.verify().await }))
            .await;
        assert!(verified.problems.is_empty(), "A5: {verified}");
        assert!(verified.gaps == 0 || !self.is_gentle, "A3: {verified}");
        self.tenants.world.counts.add("gaps", verified.gaps);
    }

    /// A1 to A3.
    async fn check_samples(&mut self) {
        for _ in 0..4 {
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

    fn alarms(&self, kind: Kind) -> Vec<Option<String>> {
        self.roots().map(|root| root.replica.alarm(kind)).collect()
    }

    /// A4 and A5, and A8 for a group that is created during the outage.
    async fn check_outage(&mut self) {
        self.delete("b").await;
        self.destination.failing.store(100, Relaxed);
        self.write_to_all("A4").await;
        sleep(Duration::from_secs(13)).await;
        assert!(
            self.alarms(Kind::ArchiveFails).iter().all(Option::is_some),
            "A4: {:?}",
            self.alarms(Kind::ArchiveFails)
        );
        self.recover().await;
        self.check_ranges("b", true).await;
        for _ in 0..30 {
            self.destination.requests.store(0, Relaxed);
            lock(&self.destination.reads).clear();
            sleep(Duration::from_secs(5)).await;
            let reads: u64 = lock(&self.destination.reads).values().sum();
            let allowed = if self.rereads() { reads } else { 0 };
            let is_idle =
                self.keep == SHORT_KEEP || self.destination.requests.load(Relaxed) == allowed;
            if is_idle && self.alarms(Kind::ArchiveFails).iter().all(Option::is_none) {
                return self.check_claims_are_stored().await;
            }
        }
        panic!("A5: the archive does not come to rest: {:?}", self.alarms(Kind::ArchiveFails));
    }

    /// A6.
    async fn check_deletion(&mut self) {
        let last = self.insist("A6", |run| run.write("b")).await;
        self.delete("b").await;
        self.insist("A6", |run| {
            run.history("b").map(|h| async move { h.restore(Point::Latest).await })
        })
        .await;
        let next = self.insist("A6", |run| run.write("b")).await;
        assert!(next.read.0.starts_with(&last.read.0), "A6: {last:?}, then {next:?}");
        self.flush("A6").await;
        self.check_ranges("b", true).await;
    }
}
