//! Simulates the tasks of `while_leading`, of a single Raft or of a group, while leaders are cut
//! off, crash and hand over (R78).
//!
//! | | what must hold |
//! | --- | --- |
//! | W1 | a command of such a task, or of one that it has spawned, is applied only in the task's term |
//! | W2 | the task itself never gets `NotLeader` or `Dropped` |
//! | W3 | once the faults have ended, a leader's task runs, even if it has panicked |

use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use super::Scenario;
use crate::base::lock::lock;
use crate::base::rng::Rng;
use crate::config::Config;
use crate::error::Error;
use crate::groups::Leadership;
use crate::state::typed::{Machine, Queries, StateMachine, TypedHandle};
use crate::store::Context;
use crate::testing::cluster::Cluster;
use crate::testing::crash_states::{Counts, Report};
use crate::testing::sim::trace::Trace;
use crate::types::Term;
use crate::types::digest::mix;

/// Runs these seeds on `jobs` threads, until one fails. With `twice`, it also checks that a second
/// run of each seed applies the same commands.
pub fn check(seeds: Range<u64>, jobs: usize, twice: bool) -> Report {
    super::check_of::<Leaders>(seeds, jobs, twice)
}

/// The log lines of one seed.
pub fn trace(seed: u64) -> String {
    super::trace_of::<Leaders>(seed)
}

/// What the tasks and the states of a run have seen.
#[derive(Default)]
struct Seen {
    violations: Vec<String>,
    plans: u64,
    history: u64,
    /// The next task that notices this panics.
    must_panic: bool,
}

type Shared = Arc<Mutex<Seen>>;

/// The plans that were applied in another term than that of their task.
#[derive(Default, Serialize, Deserialize)]
struct Late(Vec<(Term, Term)>);

impl StateMachine for Late {
    type Command = Term;
    type Reply = ();

    fn apply(&mut self, term: Term, context: &Context) {
        self.0.extend((term != context.term).then_some((term, context.term)));
    }
}

impl Queries for Late {
    type Query = ();
    type Answer = Vec<(Term, Term)>;

    fn query(&self, (): ()) -> Self::Answer {
        self.0.clone()
    }
}

/// Proposes plans with each kind of call. `bound` is the handle for a spawned task, which outlives the term.
async fn plan<H: TypedHandle<State = Late>>(handle: H, bound: H, term: Term, seen: Shared) {
    tokio::spawn(async move {
        while !matches!(
            bound.propose(term).await,
            Err(Error::NotLeader { .. } | Error::ShuttingDown)
        ) {
            sleep(Duration::from_millis(170)).await;
        }
    });
    for round in 0_u64.. {
        let result = match round % 3 {
            0 => handle.propose(term).await,
            1 => handle.propose_once(format!("{term} {round}"), term).await,
            _ => handle.propose_many(vec![term; 3]).await.into_iter().collect(),
        };
        {
            let seen = &mut *lock(&seen);
            seen.plans += u64::from(result.is_ok());
            seen.history = mix(seen.history, term + round);
            if let Err(error @ (Error::NotLeader { .. } | Error::Dropped)) = result {
                seen.violations.push(format!("W2: the task of term {term} gets {error}"));
            }
        }
        if std::mem::take(&mut lock(&seen).must_panic) {
            std::panic::resume_unwind(Box::new("a bug in the task"));
        }
        sleep(Duration::from_millis(100)).await;
    }
}

struct Leaders {
    seed: u64,
    rng: Rng,
    trace: Trace,
    seen: Shared,
}

impl Scenario for Leaders {
    fn new(seed: u64, trace: Trace) -> Self {
        Self { seed, rng: Rng::new(seed), trace, seen: Shared::default() }
    }

    fn play(&mut self) -> BoxFuture<'_, ()> {
        let (seed, seen) = (self.seed, self.seen.clone());
        // Groups have real directories, whose free space no seed repeats.
        let config = Config { own_thread: false, disk_reserve: 0, ..Config::default() };
        let run = async move {
            let late = if seed % 2 == 0 {
                let cluster = Cluster::<Machine<Late>, _>::typed(seed, config, |_| Late::default());
                let mut cluster =
                    cluster.with_logger(self.trace.logger(0)).with_setup(move |_, handle| {
                        let (handle, seen) = (handle.clone(), seen.clone());
                        let task = async move {
                            let task = |term| {
                                plan(handle.clone(), handle.in_term(term), term, seen.clone())
                            };
                            handle.mailbox().while_leading(task).await;
                        };
                        tokio::spawn(task);
                        Ok(())
                    });
                cluster.start(3).await.expect("a cluster begins");
                self.disturb(&mut cluster).await;
                cluster.handle(1).expect("node 1 runs").query(()).await
            } else {
                let cluster = Cluster::groups(seed, config, move |_, mut node| {
                    let kind = node.typed("late", |_| Late::default());
                    let (tasks, seen) = (kind.clone(), seen.clone());
                    tokio::spawn(async move {
                        let task = |leads: Leadership<Late>| {
                            let (group, term) = (leads.group(), leads.term());
                            plan(group.clone(), group.in_term(term), term, seen.clone())
                        };
                        tasks.while_leading(task).await;
                    });
                    (node, kind)
                });
                let mut cluster = cluster.with_logger(self.trace.logger(0));
                cluster.start(3).await.expect("a cluster begins");
                cluster.handle(1).expect("node 1 runs").open("a").await.expect("a group");
                self.disturb(&mut cluster).await;
                let group = cluster.handle(1).expect("node 1 runs").open("a").await;
                group.expect("the group exists").query(()).await
            };
            assert_eq!(late.expect("a read"), [], "W1: the terms of a task and of its entry");
            assert_eq!(lock(&self.seen).violations, [""; 0]);
        };
        run.boxed()
    }

    fn end(self) -> (Counts, u64) {
        let (seen, mut counts) = (lock(&self.seen), Counts::default());
        counts.add("plans", seen.plans);
        (counts, seen.history)
    }
}

impl Leaders {
    /// Causes six faults, and then a panic of the leader's task.
    async fn disturb<S, H>(&mut self, cluster: &mut Cluster<S, H>) {
        for _ in 0..6 {
            let id = 1 + self.rng.below(3);
            let others = Vec::from_iter((1..=3).filter(|other| *other != id));
            let outage = Duration::from_millis(500 + self.rng.below(4000));
            match self.rng.below(4) {
                0 => {
                    cluster.stop(id).await.expect("a node stops");
                    cluster.restart(id).expect("a node starts");
                }
                1 => {
                    cluster.crash(id).await.expect("a node crashes");
                    sleep(outage).await;
                    cluster.restart(id).expect("a node starts");
                }
                _ => {
                    cluster.partition(&[&[id], &others]);
                    sleep(outage).await;
                    cluster.heal();
                }
            }
            sleep(Duration::from_millis(self.rng.below(3000))).await;
        }

        sleep(Duration::from_secs(10)).await;
        lock(&self.seen).must_panic = true;
        sleep(Duration::from_secs(2)).await;
        let before = lock(&self.seen).plans;
        sleep(Duration::from_secs(15)).await;
        assert!(lock(&self.seen).plans > before, "W3: no task runs after a panic");
    }
}
