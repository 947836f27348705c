//! Deterministic simulation of whole nodes whose Stores fail at a command, or lack the space for it.
//!
//! The models in `sim::skips` and `sim::no_space` try many more orders of the decisions. This
//! scenario checks the real apply task around those decisions: its questions to the members, its
//! notes on the disk, and its replies. The rules of [`super`] hold, and so do these:
//!
//! | | what must hold |
//! | --- | --- |
//! | R32 | a skipped command stays skipped, even if a fixed Store replays the log without the setting |
//! | R35 | a Store that allows split entries loses only the failing command |
//! | R35 | a node refuses to skip a command that a running member has applied |
//! | R58 | a command that fits nowhere gets `DiskFull`, and stays refused when space is back |
//! | R58 | a command that one member has applied is not refused, even while that member is down |
//! | R58 | a node that waits for space answers stale reads, and no linearizable ones |

use std::ops::Range;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::time::Instant;

use super::Scenario;
use super::machine::Call;
use super::obstacles::{Cause, Obstacle};
use super::operations::FAULT_SECONDS;
use super::world::World;
use crate::base::lock::lock;
use crate::error::Error;
use crate::mailbox::{Consistency, Mailbox};
use crate::runtime::driver::applier::failures::notes::{self, Notes};
use crate::testing::crash_states::{Counts, Report};
use crate::testing::sim::trace::Trace;
use crate::testing::vfs::CrashStyle;
use crate::types::{Index, NodeId};

/// The number of operations after the bootstrap.
const OPERATIONS: usize = 3;

/// Runs these seeds on `jobs` threads, until one fails. With `twice`, it also checks that a second
/// run of each seed sends the same messages at the same times.
pub fn check(seeds: Range<u64>, jobs: usize, twice: bool) -> Report {
    super::check_of::<FailingStores>(seeds, jobs, twice)
}

/// The operations and log lines of one seed.
pub fn trace(seed: u64) -> String {
    super::trace_of::<FailingStores>(seed)
}

struct FailingStores(World);

impl Scenario for FailingStores {
    fn new(seed: u64, trace: Trace) -> Self {
        let mut world = World::new(seed, trace);
        // Only a database can lack space.
        world.has_databases = seed.is_multiple_of(2);
        Self(world)
    }

    fn play(&mut self) -> BoxFuture<'_, ()> {
        self.0.run_failures().boxed()
    }

    fn end(self) -> (Counts, u64) {
        self.0.end()
    }
}

/// Writes that were proposed at the same moment, so that they usually share an entry.
struct Burst {
    writes: Range<u64>,
    /// The write that the Stores cannot apply, and its entry.
    culprit: u64,
    index: Index,
}

impl World {
    async fn run_failures(&mut self) {
        let size = self.rng.pick(&[1, 2, 3, 3, 3, 5]);
        (0..size).for_each(|_| _ = self.add_machine());
        let addrs = self.addrs();
        for machine in self.machines.values_mut() {
            machine.call = Call::Start(addrs.clone());
            machine.obstacle = Some(Arc::default());
        }
        self.begin_calm("bootstraps", 1, 0);
        self.converge().await;
        for _ in 0..OPERATIONS {
            // The last faults must not cost the next burst its leader.
            self.begin_calm("calm writes", 0, 2);
            self.converge().await;
            match self.rng.below(if self.has_databases { 9 } else { 3 }) {
                0 if size > 1 => self.skip_applied_command().await,
                0..=2 => self.skip_command().await,
                3 | 4 if size > 1 => self.fill_disks_of_followers().await,
                3..=6 => self.fill_all_disks().await,
                _ => self.fill_disks_under_faults().await,
            }
            self.replay_without_obstacles().await;
        }
    }

    /// Every Store fails at a command, and the operator lists its entry on one node after another.
    async fn skip_command(&mut self) {
        let burst = self.provoke("skips", Cause::Bug, None).await;
        let is_calm = self.rng.one_in(2);
        if !is_calm {
            self.begin("skips under faults", 0, FAULT_SECONDS);
        }
        for id in self.node_ids() {
            self.pass_up_to(1000).await;
            self.at(id).config.skip_apply = vec![burst.index];
            self.power_off(id).await;
        }
        self.refused.insert(burst.culprit);
        self.converge().await;
        self.check_skip_is_durable(burst.index);
        // After a kill in the middle of the entry, the nodes may not know the command.
        if is_calm && !self.has_databases {
            self.check_neighbours(&burst, "R35");
        }
    }

    /// Only the followers fail at a command, and the operator lists its entry by mistake.
    async fn skip_applied_command(&mut self) {
        let leader = self.current_leader();
        let burst = self.provoke("mistaken skips", Cause::Bug, Some(leader)).await;
        let followers = Vec::from_iter(self.node_ids().into_iter().filter(|id| *id != leader));
        for &id in &followers {
            self.power_off(id).await;
            self.at(id).config.skip_apply = vec![burst.index];
            self.at(id).must_refuse_skip = true;
        }
        for id in followers {
            // A snapshot of the leader may take a follower past the entry.
            while self.at(id).must_refuse_skip && self.at(id).status().applied < burst.index {
                self.tick().await;
            }
        }
        self.replay_without_obstacles().await;
        assert!(self.history.contains(&burst.culprit), "R35: an applied command is skipped");
    }

    async fn fill_all_disks(&mut self) {
        let names_command = self.rng.one_in(2);
        let burst = self.provoke("refusals", Cause::NoSpace { names_command }, None).await;
        let at = self.proposed.iter().position(|(write, _)| *write == burst.culprit);
        let (_, result) = self.proposed.remove(at.expect("invariant: the write was proposed"));
        let result = result.await.expect("a call never panics");
        assert!(matches!(result, Err(Error::DiskFull { .. })), "R58: the caller gets {result:?}");
        self.refused.insert(burst.culprit);
        self.converge().await;
        if names_command {
            self.check_neighbours(&burst, "R58");
        }
    }

    /// A command fits only on the leader, which then goes down.
    async fn fill_disks_of_followers(&mut self) {
        let leader = self.current_leader();
        let cause = Cause::NoSpace { names_command: true };
        let burst = self.provoke("waits for space", cause, Some(leader)).await;
        let waiting = self.node_ids().into_iter().find(|id| self.obstacle(*id).met_at.is_some());
        self.check_reads_during_wait(waiting.expect("invariant: a Store has tried"), &burst).await;
        self.power_off(leader).await;
        self.at(leader).starts_at = Instant::now() + Duration::from_secs(8);
        self.pass_up_to(12_000).await;
        self.node_ids().into_iter().for_each(|id| self.obstacle(id).write = None);
        self.converge().await;
        assert!(self.history.contains(&burst.culprit), "R58: an applied command is refused");
    }

    async fn check_reads_during_wait(&mut self, id: NodeId, burst: &Burst) {
        let stale =
            |node: Mailbox| async move { node.query_with(Vec::new(), Consistency::Stale).await };
        let stale = self.call(id, stale).await;
        assert!(matches!(stale, Some(Ok(_))), "R58: a stale read on node {id} gets {stale:?}");
        let current = |node: Mailbox| async move { node.query(Vec::new()).await };
        if let Some(Ok(state)) = self.call(id, current).await {
            let is_current = state.as_chunks().0.contains(&burst.culprit.to_be_bytes());
            assert!(is_current, "R58: a linearizable read overtakes the entry that waits");
        }
    }

    /// Space comes back on one node after another. The command may be refused or applied, but the
    /// members and the caller must agree (L4).
    async fn fill_disks_under_faults(&mut self) {
        self.begin("full disks under faults", 0, 2 * FAULT_SECONDS);
        let culprit = self.counts.of("writes") + self.rng.below(20);
        let cause = Cause::NoSpace { names_command: self.rng.one_in(2) };
        self.node_ids().into_iter().for_each(|id| self.obstacle(id).write = Some((culprit, cause)));
        for id in self.node_ids() {
            self.pass_up_to(4000).await;
            self.obstacle(id).write = None;
        }
        self.converge().await;
    }

    /// Restarts the nodes with Stores that could apply everything, and without the setting.
    async fn replay_without_obstacles(&mut self) {
        self.begin_calm("replays", 0, 0);
        for id in self.node_ids() {
            self.power_off(id).await;
            *self.obstacle(id) = Obstacle::default();
            self.at(id).config.skip_apply.clear();
            self.at(id).must_refuse_skip = false;
        }
        self.converge().await;
    }

    /// Proposes a burst with one write that only the node `spared` can apply, and waits until
    /// another Store has tried that write.
    async fn provoke(
        &mut self,
        operation: &'static str,
        cause: Cause,
        spared: Option<NodeId>,
    ) -> Burst {
        let through = self.any();
        self.begin_calm(operation, through, 0);
        let first = self.counts.of("writes");
        let count = self.rng.pick(&[1, 2, 5]);
        let culprit = first + self.rng.below(count);
        for id in self.node_ids().into_iter().filter(|id| Some(*id) != spared) {
            self.obstacle(id).write = Some((culprit, cause));
        }
        (0..count).for_each(|_| self.write_through(through));
        loop {
            self.tick().await;
            if let Some(index) = self.node_ids().into_iter().find_map(|id| self.obstacle(id).met_at)
            {
                return Burst { writes: first..first + count, culprit, index };
            }
        }
    }

    /// A snapshot follows a skip within milliseconds, so a replay would rarely reveal a missing note.
    /// A node that has passed the entry with the snapshot of another node needs none.
    fn check_skip_is_durable(&self, index: Index) {
        let is_recorded = self.machines.values().any(|machine| {
            let disk = Arc::new(machine.disk.crash(CrashStyle::LoseAll));
            let found = Notes::new(disk, "/data".into()).read().expect("a copy has no faults");
            notes::skipped(&found).contains(&index)
        });
        assert!(is_recorded, "R32: no node has recorded the skip of entry {index} durably");
    }

    /// Checks that the other writes in the entry of the culprit are applied.
    fn check_neighbours(&mut self, burst: &Burst, rule: &str) {
        for write in burst.writes.clone().filter(|write| *write != burst.culprit) {
            assert!(self.history.contains(&write), "{rule}: write {write} is lost with its entry");
            self.counts.add("applied neighbours", 1);
        }
    }

    async fn pass_up_to(&mut self, millis: u64) {
        let until = Instant::now() + Duration::from_millis(self.rng.below(millis));
        while Instant::now() < until {
            self.tick().await;
        }
    }

    fn node_ids(&self) -> Vec<NodeId> {
        self.machines.keys().copied().collect()
    }

    fn current_leader(&self) -> NodeId {
        self.machines[&1].status().leader_id
    }

    fn obstacle(&self, id: NodeId) -> MutexGuard<'_, Obstacle> {
        lock(self.machines[&id].obstacle.as_ref().expect("invariant: each machine has one"))
    }
}
