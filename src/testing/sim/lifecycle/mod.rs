//! Deterministic simulation of whole nodes, through the life of a cluster: bootstrap, joining,
//! leaving, new addresses, restores, resyncs, a recovery, and an operator's mistakes.
//!
//! The main simulator steps replicas and models their driver. This one calls `Raft::start` and the
//! `Mailbox`, so everything except threads, sockets and real files is the code that users run. All
//! nodes share one tokio runtime with a paused clock, and [`crate::base::system`] gives them random
//! numbers from the seed.
//!
//! A run is a series of operations. Most of them begin under faults, which end after a few seconds.
//!
//! | | what must hold |
//! | --- | --- |
//! | L1 | only one cluster ever has a leader, until a recovery replaces it |
//! | L2 | a node ends only if it was asked to, was removed, or its disk failed; nothing panics |
//! | L3 | after the faults, each operation completes, and all members vote at their current addresses |
//! | L4 | every member holds each acknowledged write once and no refused one, in the same order |
//! | L5 | a mistake of the operator is refused, and leaves the cluster as it was |
//! | L6 | a resync keeps the old state as a backup, and that state never comes back |
//! | L7 | two clusters both report each other, as soon as one can reach the other |
//! | L8 | the largest contents of nodes that start together win, and replaced ones are in a backup |
//! | L9 | a node bootstraps beside a silent peer only with `bootstrap_expect`, and never beside one that has data or refuses |
//! | L10 | no other deployment and no copy gets into a cluster, and a member that has forked alone stops serving |
//! | L11 | a cluster of several voters reports a stale node of another cluster, and keeps serving |
//! | L12 | neither the read replica of a fork nor a node that is ahead of its leader serves its own history |
//! | R17 | a node whose Store has not restored gets no vote, and the cluster takes writes without it |
//! | R36 | a node replaces a damaged file while it runs, and reports no intact one |
//! | R62 | if health says that a node may fail, or `may_stop` agrees, writes go on without that node |

mod contents;
#[cfg(feature = "typed")]
pub mod deploys;
pub mod failures;
mod forks;
#[cfg(feature = "groups")]
pub mod groups;
mod histories;
#[cfg(feature = "groups")]
pub mod leaders;
mod machine;
mod mistakes;
mod network;
mod obstacles;
mod operations;
pub mod plain;
mod promises;
mod resync;
mod rot;
mod stale;
mod world;

use std::ops::Range;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::time::Instant;

use super::trace::Trace;
use crate::base::system::simulation::{Purpose, Simulation};
use crate::base::tasks::TaskSet;
use crate::testing::contain::contained;
use crate::testing::crash_states::{Counts, Outcome, Report, run_cases};
use crate::testing::watch::{patience, watched};
use world::World;

/// The wall clock at the start of a run: in 2027.
const EPOCH: Duration = Duration::from_secs(1_800_000_000);

/// The machines of a run, and what happens to them.
trait Scenario: Sized + 'static {
    fn new(seed: u64, trace: Trace) -> Self;

    /// Panics if a promise is broken.
    fn play(&mut self) -> BoxFuture<'_, ()>;

    /// The counts of the events, and a digest of all messages.
    fn end(self) -> (Counts, u64);
}

impl Scenario for World {
    fn new(seed: u64, trace: Trace) -> Self {
        Self::new(seed, trace)
    }

    fn play(&mut self) -> BoxFuture<'_, ()> {
        self.run().boxed()
    }

    fn end(self) -> (Counts, u64) {
        (self.counts, self.network.digest())
    }
}

/// Runs these seeds on `jobs` threads, until one fails. With `twice`, it also checks that a second
/// run of each seed sends the same messages at the same times.
pub fn check(seeds: Range<u64>, jobs: usize, twice: bool) -> Report {
    check_of::<World>(seeds, jobs, twice)
}

/// The faults, operations and log lines of one seed.
pub fn trace(seed: u64) -> String {
    trace_of::<World>(seed)
}

fn check_of<S: Scenario>(seeds: Range<u64>, jobs: usize, twice: bool) -> Report {
    run_cases(jobs, seeds, u64::MAX, |seed| {
        let (mut outcome, digest) = run::<S>(seed, Trace::default());
        if twice && outcome.failure.is_none() && run::<S>(seed, Trace::default()).1 != digest {
            outcome.failure = Some("the same seed gave two different runs".to_owned());
        }
        outcome
    })
}

fn trace_of<S: Scenario>(seed: u64) -> String {
    let trace = Trace::recording();
    run::<S>(seed, trace.clone());
    trace.text()
}

/// Runs a seed on a thread of its own, which is abandoned if it hangs. Also returns a digest of all messages.
fn run<S: Scenario>(seed: u64, trace: Trace) -> (Outcome, u64) {
    let ran = watched(patience(), move |calls| {
        let _running = calls.enter((0, 0), "the run", []);
        let simulation = Simulation::begin(seed, EPOCH, Purpose::Scenario);
        let runtime = &simulation.runtime;
        let mut world = runtime.block_on(async { S::new(seed, trace.since(Instant::now())) });
        let ran = contained(|| runtime.block_on(TaskSet::new().run(world.play())));
        let failure = ran.err().map(|panicked| panicked.text);
        let (counts, digest) = world.end();
        (Outcome { counts, failure, ..Outcome::default() }, digest)
    });
    ran.unwrap_or_else(|hang| (Outcome { failure: Some(hang.text), ..Outcome::default() }, 0))
}
