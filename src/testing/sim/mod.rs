//! Deterministic simulation. The real node, validation, log and snapshot files of 1 to 7 machines
//! run in one thread, with a virtual clock. The seed determines the faults of the network and the
//! disks, crashes, and membership changes. After every event, an oracle checks every node.
//!
//! A run has two phases. The first one has faults. In the second phase, a majority is healed. It
//! must elect a leader, accept writes, agree on one state, and hold every write that was ever
//! acknowledged. Every answer to a client is compared with the log: if writes and reads are not
//! linearizable, the run fails.
//!
//! The clocks that your Store sees begin in 2025, at an odd millisecond. After the run, the agreed
//! time of all its replicas moves on from deadline to deadline, so that late timers run too.
//! `docs/internals/test-kit.md` has the limits.
//!
//! The same [`Plan`] gives the same run on every machine. So a failure prints one line that repeats
//! it:
//!
//! - `RAFTLINE_SEED=7 cargo test my_test` runs only the plan that this seed generates.
//! - `RAFTLINE_PLAN='seed=7 nodes=3 ..' cargo test my_test` runs any plan.
//! - `RAFTLINE_MINIMISE=1` before either command also looks for a smaller plan that fails, and
//!   reports that failure. It takes a few hundred runs, and is much faster with `cargo test
//!   --release`.
//! - `panic!("{failure:#}")` shows everything that happened, `{failure}` only the end.
//!
//! The functions [`replay_with`] and [`minimise_with`] do the same. If a call of the Store takes
//! longer than a minute, the run ends with the name of that call, and the hanging thread is left
//! behind. `RAFTLINE_PATIENCE=5` reduces the limit to five seconds.
//!
//! For a `StateMachine`, use `Subject::typed` or `Subject::typed_queries`; its timers run as in a cluster. To run your own Store in the simulator:
//!
//! ```
//! use raftline::testing::sim::{self, Subject};
//! # struct Sum(u64);
//! # #[raftline::async_trait]
//! # impl raftline::Store for Sum {
//! #     async fn apply(&mut self, m: &[u8]) -> raftline::Result<Vec<u8>> {
//! #         self.0 += m.len() as u64;
//! #         Ok(self.0.to_le_bytes().to_vec())
//! #     }
//! #     async fn query(&self, _: &[u8]) -> raftline::Result<Vec<u8>> {
//! #         Ok(self.0.to_le_bytes().to_vec())
//! #     }
//! #     async fn snapshot(&self) -> raftline::Result<Vec<u8>> {
//! #         Ok(self.0.to_le_bytes().to_vec())
//! #     }
//! #     async fn restore(&mut self, s: &[u8]) -> raftline::Result<()> {
//! #         self.0 = u64::from_le_bytes(s.try_into().map_err(|_| "eight bytes")?);
//! #         Ok(())
//! #     }
//! # }
//! let subject = || {
//!     let command = |rng: &mut raftline::testing::rng::Rng| vec![7; 1 + rng.below(9) as usize];
//!     Subject::new(|| Sum(0), command, |_| Vec::new())
//! };
//! let summary = sim::check(sim::seeds(3), subject).unwrap_or_else(|failure| panic!("{failure}"));
//! println!("{summary}");
//! ```
//!
//! A failure names the rule that was broken:
//!
//! | | what must hold |
//! | --- | --- |
//! | I1 | a term has at most one leader, which has the votes of a majority |
//! | I2 | on disk, the vote of a term never changes, and the term never decreases |
//! | I3 | an index and a term name the same entry on every disk |
//! | I4 | a leader holds every committed entry |
//! | I5 | replicas that have applied the same commands give the same answers and have the same digest |
//! | I6 | a committed entry is on the disks of a majority and never changes |
//! | I7 | while a process runs, its term and its indices never decrease |
//! | I8 | compaction point <= emitted to the Store <= commit index <= last entry |
//! | I9 | a message leaves only when the state that it reports is durable |
//! | I10 | acknowledged writes are in the log, refused ones are not, unknown ones at most once |
//! | I11 | each command is applied at most once, however often its node sends it, or its caller with a key |
//! | I12 | writes and reads are linearizable, and their answers are those of the log |
//! | I13 | memberships with the same index are equal, and raft ids are never used again |
//! | I14 | every caller whose proposal is decided is answered |
//! | I15 | a healed majority has a leader within ten election timeouts and a new write within twenty |
//! | I16 | a peer that waits for a snapshot is sent one |
//! | I17 | while faults last, a sound majority takes a write within forty election timeouts, and its term then stays the same |
//! | I18 | a leader keeps the order of its calls with one timeout, and a dropped future cancels nothing before its deadline |
//! | R.., H.. | the ordering rules and engine hazards in `docs/internals/rules.md` |
//! | gate | no message of a correct member is refused as hostile |
//!
//! With your own Store, an error in it breaks I5 or I12: replicas differ, because `apply` is not
//! deterministic or a snapshot is incomplete. A durable Store that ignores idempotency keys breaks
//! I11. If the Store stops its node by an error or a panic that the plan did not ask for, the
//! failure names the command.
#![doc = include_str!("knobs.md")]

mod admin;
mod applier;
mod backups;
mod caller;
mod calls;
mod check;
mod churn;
mod clients;
mod clocks;
mod comparison;
mod disk;
mod disk_model;
mod disk_space;
mod exits;
mod keys;
mod lasting;
mod late;
mod ledger;
mod life;
// Its tests are in `tests/it`, so the unit tests need not compile it a second time.
#[cfg(all(feature = "internal", not(test)))]
#[doc(hidden)]
pub mod lifecycle;
mod machine;
mod marks;
mod minimise;
mod nemesis;
mod net;
#[cfg(any(test, feature = "internal"))]
#[doc(hidden)]
pub mod no_space;
mod oracle;
#[cfg(any(test, feature = "internal"))]
mod own_store;
mod phases;
mod pipelines;
mod plan;
#[cfg(all(feature = "groups", any(test, feature = "internal")))]
#[doc(hidden)]
pub mod planner;
mod programs;
mod read_answers;
mod refusals;
mod releases;
mod report;
mod resync;
mod schedule;
#[cfg(any(test, feature = "internal"))]
#[doc(hidden)]
pub mod skips;
mod slow_snapshots;
mod states;
mod stopping;
mod subject;
#[cfg(test)]
mod tests;
mod timers;
mod trace;
mod transfers;
mod values;
mod verdict;
mod world;

use std::time::Duration;

use trace::Trace;
use world::World;

pub use check::{check, seeds};
pub use minimise::minimise_with;
pub use plan::Plan;
pub use report::{Failure, Report, Summary};
pub use subject::Subject;
// For the tests of this repository.
#[cfg(any(test, feature = "internal"))]
#[doc(hidden)]
pub use {
    marks::{Mark, Marks},
    own_store::{minimise, replay, run, run_twice},
    plan::Knob,
    report::Stats,
};

use crate::testing::contain::contained;
use crate::testing::watch::{Calls, patience, watched};

/// Runs a plan with a user's Store and workload.
///
/// # Errors
/// The rule that was broken.
pub fn run_with(plan: &Plan, subject: Subject) -> Result<Report, Box<Failure>> {
    run_traced(plan, subject, Trace::default())
}

/// The same with a trace of everything that happens, in the failure or next to the report. To get a
/// plan from its line, parse it: `replay_with(&"seed=7 nodes=3 ..".parse()?, subject())`.
///
/// # Errors
/// The rule that was broken.
pub fn replay_with(plan: &Plan, subject: Subject) -> Result<(Report, String), Box<Failure>> {
    let trace = Trace::recording();
    run_traced(plan, subject, trace.clone()).map(|report| (report, trace.text()))
}

fn run_traced(plan: &Plan, subject: Subject, trace: Trace) -> Result<Report, Box<Failure>> {
    run_within(patience(), plan, subject, trace)
}

/// Runs on a thread of its own, because a Store may hang.
fn run_within(
    timeout: Duration,
    plan: &Plan,
    subject: Subject,
    trace: Trace,
) -> Result<Report, Box<Failure>> {
    let (of_plan, of_trace) = (plan.clone(), trace.clone());
    let ran = watched(timeout, move |calls| run_here(&of_plan, subject, of_trace, calls));
    ran.unwrap_or_else(|hang| {
        let reason = format!("{}: {}", caller::store_name(hang.place.0), hang.text);
        let (at, trace, place) = (trace.now(), trace.text(), String::new());
        let plan = plan.clone();
        Err(Box::new(Failure { plan, at, reason, place, trace, hung: true, digest: 0 }))
    })
}

fn run_here(
    plan: &Plan,
    subject: Subject,
    trace: Trace,
    calls: &Calls,
) -> Result<Report, Box<Failure>> {
    let mut world = World::new(plan, subject, trace.clone(), calls.clone());
    match contained(|| world.run()) {
        Ok(()) => Ok(Report {
            plan: plan.clone(),
            simulated: world.now(),
            stats: world.stats(),
            marks: world.marks.clone(),
        }),
        Err(panicked) => {
            let at = trace.now();
            let place = panicked.place.as_deref().unwrap_or("an unknown place");
            trace.line(at, || format!("FAILED, as {place} says"));
            // A panic of the simulator itself is reported without its place in the source.
            let its_own = panicked.place.as_ref().is_some_and(|p| p.contains("src/testing/sim/"));
            let reason = if its_own { panicked.text } else { panicked.to_string() };
            let (trace, digest) = (trace.text(), world.stats.digest);
            let (plan, place) = (plan.clone(), place.to_owned());
            Err(Box::new(Failure { plan, at, reason, place, trace, hung: false, digest }))
        }
    }
}
