//! Simulates `raftctl retry --skip`: every Store of a group fails at a command, and the operator
//! skips its entry while the nodes keep running.
//!
//! The group must come to rest again, and the command must stay skipped when fixed Stores replay
//! the log (R32, R35).

use std::ops::Range;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;

use super::Flawed;
use super::lab::KIND;
use crate::testing::crash_states::{Counts, Report};
use crate::testing::sim::lifecycle::{Scenario, check_of, trace_of};
use crate::testing::sim::trace::Trace;

/// A replica that has not tried the entry yet fails only after a retry, so one may not be enough.
const MAX_RETRIES: usize = 20;

/// Runs these seeds on `jobs` threads, until one fails. With `twice`, it also checks that a second
/// run of each seed sends the same messages at the same times.
pub fn check(seeds: Range<u64>, jobs: usize, twice: bool) -> Report {
    check_of::<GroupSkips>(seeds, jobs, twice)
}

/// The calls and log lines of one seed.
pub fn trace(seed: u64) -> String {
    trace_of::<GroupSkips>(seed)
}

struct GroupSkips(Flawed);

impl Scenario for GroupSkips {
    fn new(seed: u64, trace: Trace) -> Self {
        Self(Flawed::new(seed, trace))
    }

    fn play(&mut self) -> BoxFuture<'_, ()> {
        self.0.run_skip().boxed()
    }

    fn end(self) -> (Counts, u64) {
        self.0.end()
    }
}

impl Flawed {
    async fn run_skip(&mut self) {
        self.found().await;
        let group = self.world.rng.pick(&Vec::from_iter(self.groups.keys().copied()));
        let culprit = self.world.counts.of("calls") + 1;
        self.lab.state().poison.insert(culprit);
        self.call(group, true);
        self.pass(Duration::from_secs(3)).await;
        self.skip_until_rest(self.groups[&group].name).await;

        self.lab.state().poison.clear();
        for id in self.world.ids() {
            self.world.kill(id).await;
            self.world.start(id);
        }
        self.pass(Duration::from_secs(6)).await;
        self.call(group, true);
        self.demand(30, |run| match run.lab.state().applied.contains(&(culprit + 1)) {
            true => Ok(()),
            false => Err("R35: the group takes no write after its skip".to_owned()),
        })
        .await;
        self.demand(60, Self::check_rest).await;
        assert!(!self.lab.state().applied.contains(&culprit), "R32: a skipped command is applied");
        for machine in self.world.machines.values_mut() {
            machine.kill(None).await;
        }
    }

    async fn skip_until_rest(&mut self, name: &'static str) {
        for _ in 0..MAX_RETRIES {
            let entries = Vec::from_iter(self.lab.state().poisoned_entries.iter().copied());
            assert!(!entries.is_empty(), "no Store has tried the command{}", self.describe());
            let cluster = self.world.cluster().expect("invariant: all nodes run");
            let retry = async move { cluster.retry(&format!("{KIND}/{name}"), &entries).await };
            let restarted = self.wait(retry).await.expect("the group exists");
            self.world.counts.add("replicas restarted with a skip", restarted.len() as u64);
            self.pass(Duration::from_secs(5)).await;
            if self.check_rest().is_ok() {
                return;
            }
        }
        panic!("R35: the skip never completes: {:?}{}", self.check_rest(), self.describe());
    }
}
