//! Simulates a service with a group for each tenant, and judges what its clients see under each name.
//!
//! Clients open, call, delete, back up and restore groups and set timers, through all nodes and
//! under faults. Each run draws a few episodes on top of that: a rollout that may be rolled back, a
//! node that lacks a kind, full disks, a broken link, or the loss of all replicas of a group.
//!
//! | | what must hold |
//! | --- | --- |
//! | T1 | a name has one group at a time, which ends only by a delete, and answers no more once it was missed |
//! | T2 | the calls of a group are linearizable; a write counts once, also across deletes, and no refused one |
//! | T3 | a restore replaces the state by its backup, keeps the id, and works after all replicas are lost |
//! | T4 | tokens and seeds are unique in the cluster, and the tokens of a name never fall, also in a new cluster |
//! | T5 | a timer fires once, without a call, and neither early nor after a later command |
//! | T6 | no group is ahead of the cluster's versions, and each reaches them, also with a node down |
//! | T7 | a kind has no group until all nodes have it; a node that lacks it gets no replica, and serves the others |
//! | T8 | a full disk stops no node, no delete and no group with a majority elsewhere, and gets no new group |
//! | T9 | with one broken link among three nodes, calls through both of its ends work |
//! | T10 | at rest, a node runs one task for each group that it leads, in its term, and no other |
//! | T11 | all replicas see one program version at an entry, and a new group begins at that of the catalogue, also in a new cluster |

pub(super) mod account;
#[cfg(feature = "archive")]
pub mod archive;
mod calls;
mod checks;
mod episodes;
mod history;
mod successors;

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use tokio::time::Instant;

use super::super::Scenario;
use super::super::world::spawn;
use super::machine::{Machine, addr_of};
use super::world::World;
use crate::base::lock::lock;
use crate::base::protocol;
use crate::error::Result;
use crate::mailbox::Mailbox;
use crate::storage::log::shared::GroupId;
use crate::testing::crash_states::{Counts, Report};
use crate::testing::sim::trace::Trace;
use crate::types::{NodeId, RaftId};
use account::{NAMES, OLD_NAMES, Release, Write, kind_of};
use calls::{Backup, Client};
use history::History;
pub use history::verdict;

/// `Config::disk_reserve`. It is much more than the log allocates in advance.
const RESERVE: u64 = 2 << 20;

/// Runs these seeds on `jobs` threads, until one fails. With `twice`, it also checks that a second
/// run of each seed sends the same messages at the same times.
pub fn check(seeds: Range<u64>, jobs: usize, twice: bool) -> Report {
    super::super::check_of::<Tenants>(seeds, jobs, twice)
}

/// The faults, calls and log lines of one seed.
pub fn trace(seed: u64) -> String {
    super::super::trace_of::<Tenants>(seed)
}

struct Tenants {
    world: World,
    history: Arc<Mutex<History>>,
    backups: Arc<Mutex<Vec<Backup>>>,
    /// The newest release that all nodes have been given.
    release: Release,
    /// The highest program and protocol version that a replica of the catalogue has shown.
    agreed: (u32, u32),
    /// The nodes since the last tick, of which some may have ended.
    roots: Vec<Mailbox>,
    /// The node that lacks the new kind, and the replicas of that kind which it had.
    lacking: Option<(NodeId, BTreeSet<(GroupId, RaftId)>)>,
}

impl Scenario for Tenants {
    fn new(seed: u64, trace: Trace) -> Self {
        let mut world = World::new(seed, trace);
        let World { rng, setup, .. } = &mut world;
        let (nodes, replicas) = rng.pick(&[(3, 3), (3, 3), (4, 3), (4, 3), (5, 3), (3, 1), (5, 2)]);
        let protocol = if rng.one_in(4) { protocol::FLOOR } else { protocol::NEWEST };
        let has_new_kind = rng.one_in(2);
        let release = Release { version: rng.pick(&[0, 1]), protocol, has_new_kind };
        (setup.replicas, setup.founders) = (replicas, (1..=nodes).map(addr_of).collect());
        setup.config.disk_reserve = RESERVE;
        // A node that was full gets no replica for this long, and a rest must outlast that.
        setup.repair_after = setup.repair_after.min(Duration::from_secs(20));
        let machine = || Machine { release: Some(release), ..Machine::default() };
        (world.machines, world.last_id) = ((1..=nodes).map(|id| (id, machine())).collect(), nodes);
        let (history, backups, agreed, roots, lacking) = Default::default();
        Self { world, history, backups, release, agreed, roots, lacking }
    }

    fn play(&mut self) -> BoxFuture<'_, ()> {
        let run = async {
            lock(&self.history).versions.insert(0, self.release.version);
            self.heal();
            for name in self.names() {
                let id = self.world.any();
                self.insist_on_write("T7", id, name).await;
            }
            for _ in 0..self.world.rng.pick(&[1, 1, 1, 2]) {
                self.episode().await;
                self.rest().await;
            }
            for name in self.names() {
                let id = self.world.any();
                self.insist_on_write("G4", id, name).await;
            }
            lock(&self.history).check();
            self.lose_the_cluster().await;
            for machine in self.world.machines.values_mut() {
                machine.kill(None).await;
            }
        };
        run.boxed()
    }

    fn end(self) -> (Counts, u64) {
        self.world.end()
    }
}

impl Tenants {
    /// The names of the kinds that all nodes have.
    fn names(&self) -> Vec<&'static str> {
        if self.release.has_new_kind { NAMES.to_vec() } else { OLD_NAMES.to_vec() }
    }

    /// None if the node does not run, or lacks the kind.
    fn client(&self, id: NodeId, name: &'static str) -> Option<Client> {
        Some(Client {
            kind: self.world.machines[&id]
                .process
                .as_ref()?
                .program
                .kinds
                .get(kind_of(name))?
                .clone(),
            name,
            label: format!("{name} through node {id}"),
            history: self.history.clone(),
            backups: self.backups.clone(),
            ledger: self.world.ledger.clone(),
        })
    }

    fn write(&mut self, needs: u32) -> Write {
        let World { rng, counts, .. } = &mut self.world;
        let timer = rng.one_in(6).then(|| Duration::from_millis(1 + rng.below(2_500)));
        counts.add("writes", 1);
        counts.add("timers", timer.is_some().into());
        Write { number: counts.of("writes"), needs, timer }
    }

    /// Calls through all nodes for up to this many milliseconds, mostly under faults.
    async fn work(&mut self, longest: u64) {
        let rng = &mut self.world.rng;
        let until =
            Instant::now() + Duration::from_millis(longest / 4 + rng.below(longest * 3 / 4));
        let (calm, operations) = (rng.pick(&[5, 15, 40, 1_000]), rng.pick(&[10, 40, 1_000]));
        while Instant::now() < until {
            let longest = self.world.rng.pick(&[5, 5, 30, 100, 100, 300, 900]);
            self.tick(longest).await;
            let (id, name) = (self.world.any(), self.world.rng.pick(&NAMES));
            self.world.start(id);
            if self.world.rng.one_in(calm) {
                self.world.inject_fault().await;
            }
            if self.world.rng.one_in(operations) {
                self.operate(name);
            }
            // Calls under one name race with each other.
            for _ in 0..self.world.rng.pick(&[1, 1, 2, 5]) {
                self.call(name);
                if self.world.rng.one_in(2) {
                    self.tick(20).await;
                }
            }
        }
    }

    /// Begins a call through any node.
    fn call(&mut self, name: &'static str) {
        let id = self.world.any();
        let Some(client) = self.client(id, name) else { return };
        let own = self.world.at(id).release.map_or(0, |release| release.version);
        let needs = if self.world.rng.one_in(8) { own } else { 0 };
        let write = (!self.world.rng.one_in(3)).then(|| self.write(needs));
        let rng = &mut self.world.rng;
        let call = match rng.below(20) {
            0 | 1 => spawn(client.delete()),
            2 => spawn(client.list()),
            3 | 4 => spawn(client.back_up()),
            5 | 6 => {
                let (backups, is_mistaken) = (lock(&self.backups), rng.one_in(8));
                let own: Vec<_> = backups.iter().filter(|b| is_mistaken || b.0 == name).collect();
                if own.is_empty() {
                    return;
                }
                spawn(client.restore(rng.pick(&own).clone()).map_ok(drop))
            }
            7 | 8 => spawn(client.linger(Duration::from_millis(rng.below(2_000)), write)),
            choice => spawn(client.visit(choice > 12, write).map_ok(drop)),
        };
        self.world.calls.push(call);
    }

    /// Begins to move a replica or a leader. It may be refused.
    fn operate(&mut self, name: &str) {
        let world = &mut self.world;
        let (from, to, moves) = (world.any(), world.any(), !world.rng.one_in(3));
        let Some(cluster) = world.cluster() else { return };
        let cluster = cluster.with_timeout(Duration::from_secs(2));
        let group = format!("{}/{name}", kind_of(name));
        world.note("operations", to);
        world.calls.push(spawn(async move {
            match moves {
                true => cluster.move_replica(&group, from, to).await,
                false => cluster.prefer_leader(&group, to).await,
            }
        }));
    }

    /// Repeats a call until it succeeds, as this rule promises.
    async fn insist<T: Send + 'static, F: Future<Output = Result<T>> + Send + 'static>(
        &mut self,
        rule: &str,
        (id, name): (NodeId, &'static str),
        call: impl Fn(Client, &mut Self) -> F,
    ) -> T {
        let deadline = Instant::now() + self.world.setup.config.request_timeout * 2;
        loop {
            let client = self.client(id, name).expect("invariant: the node runs this kind");
            let (mut result, mut pause) = (spawn(call(client, self)), 10);
            let error = loop {
                self.tick(pause).await;
                match result.try_recv() {
                    Ok(Ok(value)) => return value,
                    Ok(Err(error)) => break error,
                    Err(_) => pause = (2 * pause).min(400),
                }
            };
            let (has_time, world) = (Instant::now() < deadline, &self.world);
            assert!(has_time, "{rule}: {name} through node {id}: {error:?}{}", world.describe());
            self.tick(1_000).await;
        }
    }

    /// Opens a group, and makes a write that needs the cluster's version. Returns the group's id.
    async fn insist_on_write(&mut self, rule: &str, id: NodeId, name: &'static str) -> GroupId {
        let needs = self.release.version;
        let call = |client: Client, run: &mut Self| client.visit(true, Some(run.write(needs)));
        self.insist(rule, (id, name), call).await.map_or(0, |group| group.id())
    }
}
