//! Simulates the deploy of a correct or a faulty release, with default settings (R49, R77).
//!
//! The rollout waits only for readiness, as Kubernetes does, or replaces all nodes at once. Then
//! the operator takes the way out that the error names.
//!
//! | | what must hold |
//! | --- | --- |
//! | D1 | no read lacks an acknowledged order or shows a void one, once the replicas were compared |
//! | D2 | a correct release is rolled out, and then every node serves |
//! | D3 | a node that refuses calls keeps running, and names the way out |
//! | D4 | that way out brings back every acknowledged order on every node |
//! | D5 | a voter of the old program keeps serving, however many upgraded ones differ from it |

mod programs;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::time::sleep;

use super::Scenario;
use crate::base::lock::lock;
use crate::base::rng::Rng;
use crate::config::Config;
use crate::error::{Error, Result};
use crate::mailbox::Mailbox;
use crate::testing::cluster::Cluster;
use crate::testing::crash_states::{Counts, Report};
use crate::testing::sim::trace::Trace;
use crate::transport::memory::Faults;
use crate::types::NodeId;
use crate::types::digest::mix;
use programs::{Binary, Calls, Disk, Order, REFUSED, Release};

/// The replicas are compared within this time, and a correct node is ready.
const SETTLED: Duration = Duration::from_secs(15);

/// Runs these seeds on `jobs` threads, until one fails. With `twice`, it also checks that a second
/// run of each seed gets the same answers.
pub fn check(seeds: Range<u64>, jobs: usize, twice: bool) -> Report {
    super::check_of::<Deploys>(seeds, jobs, twice)
}

/// The steps and log lines of one seed.
pub fn trace(seed: u64) -> String {
    super::trace_of::<Deploys>(seed)
}

#[derive(Default)]
struct Machine {
    release: Release,
    disk: Disk,
    calls: Option<Arc<dyn Calls>>,
}

struct Deploys {
    cluster: Cluster<Binary>,
    machines: Arc<Mutex<BTreeMap<NodeId, Machine>>>,
    ids: Vec<NodeId>,
    release: Release,
    has_database: bool,
    rng: Rng,
    trace: Trace,
    counts: Counts,
    /// A hash of all answers.
    history: u64,
    last_order: u32,
    acknowledged: Vec<u32>,
    void: Vec<u32>,
}

impl Scenario for Deploys {
    fn new(seed: u64, trace: Trace) -> Self {
        use Release::{Gated, Naive, Renamed, Reworded, Silent, Skewed, Ungated};
        let mut rng = Rng::new(seed);
        let release = rng.pick(&[Gated, Reworded, Naive, Naive, Silent, Renamed, Ungated, Skewed]);
        // In memory, each release has types of its own, and so counts as another program.
        let has_database =
            release == Skewed || (!matches!(release, Renamed | Silent | Ungated) && rng.one_in(2));
        let needs_peers = matches!(release, Reworded | Ungated | Skewed) || has_database;
        let count = rng.pick(if needs_peers { &[2, 3, 3, 5] } else { &[1, 2, 3, 5] });

        // Half of the clusters have no slow node.
        let slow = 1 + rng.below(2 * count);

        let machines = Arc::<Mutex<BTreeMap<NodeId, Machine>>>::default();
        let shared = machines.clone();
        let config = Config { program_version: 1, own_thread: false, ..Config::default() };
        let cluster = Cluster::new(seed, config, move |id| {
            let mut machines = lock(&shared);
            let machine = machines.entry(id).or_default();
            let (mut store, calls) =
                programs::start(machine.release, has_database.then(|| machine.disk.clone()));
            machine.calls = Some(calls);
            store.delay = Duration::from_millis(if id == slow { 60 } else { 0 });
            store
        });
        let cluster = cluster.with_logger(trace.logger(0));
        let max_delay = Duration::from_millis(rng.pick(&[0, 5, 40]));
        cluster.network().set_faults(Faults { max_delay, ..Faults::default() });

        let (counts, acknowledged, void) = Default::default();
        let (ids, history, last_order) = ((1..=count).collect(), 0, 0);
        Self {
            cluster,
            machines,
            ids,
            release,
            has_database,
            rng,
            trace,
            counts,
            history,
            last_order,
            acknowledged,
            void,
        }
    }

    fn play(&mut self) -> BoxFuture<'_, ()> {
        let run = async {
            self.cluster.start(self.ids.len() as u64).await.expect("a cluster begins");
            self.fill().await;
            // Of two nodes, only one that has applied the first replayed order under the old release
            // can confirm that its reply was only reworded. So no snapshot may cover all of those.
            if self.release == Release::Reworded {
                self.order(self.ids[0], false).await.expect("an order");
            }
            match (self.release, self.has_database) {
                (Release::Skewed, _) => self.skew().await,
                (Release::Naive, true) => self.outvote().await,
                (Release::Ungated, _) => self.forget_the_gate().await,
                _ => self.roll_out().await,
            }

            sleep(SETTLED).await;
            for id in self.ids.clone() {
                self.order(id, false).await.unwrap_or_else(|e| panic!("D2, D4: node {id}: {e}"));
                self.read(id).await.unwrap_or_else(|e| panic!("D2, D4: node {id}: {e}"));
            }
            for id in self.ids.clone() {
                self.cluster.stop(id).await.expect("a node stops");
            }
        };
        run.boxed()
    }

    fn end(self) -> (Counts, u64) {
        (self.counts, self.history)
    }
}

impl Deploys {
    /// Places orders under the first release, and takes some snapshots between them.
    async fn fill(&mut self) {
        for _ in 0..2 + self.rng.below(5) {
            let (id, is_big) = (self.rng.pick(&self.ids), self.rng.one_in(2));
            self.order(id, is_big && self.release != Release::Skewed).await.expect("an order");
            // The other nodes have not applied it yet (R15).
            self.read_all().await;
            if self.rng.one_in(3) {
                self.node(id).snapshot_now().await.expect("a snapshot");
            }
        }
    }

    /// Deploys the release, and goes back to the first one if a node is not ready.
    async fn roll_out(&mut self) {
        let is_correct = matches!(self.release, Release::Gated | Release::Reworded);
        // Without an old node, nothing can confirm that a reply was only reworded.
        let at_once = self.release != Release::Reworded && self.rng.one_in(2);
        let ids = self.ids.clone();
        for step in ids.chunks(if at_once { ids.len() } else { 1 }) {
            self.deploy(step, self.release).await;
            // A program may read as soon as it has started.
            self.read_all().await;
            sleep(SETTLED).await;
            self.read_all().await;
            if let Some(error) = step.iter().find_map(|id| self.node(*id).ready().err()) {
                assert!(!is_correct, "D2: {:?} is not ready: {error}", self.release);
                self.counts.add("rollbacks", 1);
                return self.deploy(&ids, Release::First).await;
            }
            let id = self.rng.pick(&ids);
            self.order(id, false).await.unwrap_or_else(|e| panic!("D2: node {id}: {e}"));
        }
    }

    /// A database meets its changed rule only when all but one node are upgraded.
    async fn outvote(&mut self) {
        let (ids, old) = (self.ids.clone(), self.rng.pick(&self.ids));
        let upgraded = Vec::from_iter(ids.iter().copied().filter(|id| *id != old));
        for id in &upgraded {
            self.deploy(&[*id], Release::Naive).await;
        }
        sleep(SETTLED).await;
        let leader = self.rng.pick(&ids);
        self.node(leader).transfer_leadership(Some(leader)).await.expect("a transfer");
        // With an upgraded leader, the caller may get the reply of either program.
        let is_told = self.order(old, true).await.is_ok_and(|reply| reply != REFUSED);
        self.acknowledged.extend((!is_told).then_some(self.last_order));

        for is_last_upgraded in [false, true] {
            if is_last_upgraded {
                self.deploy(&[old], Release::Naive).await;
            }
            sleep(SETTLED).await;
            self.read_all().await;
            self.read(old).await.unwrap_or_else(|e| panic!("D5: node {old}: {e}"));
        }
        self.counts.add("disputes", 1);
        self.deploy(&ids, Release::First).await;
        self.resync(&upgraded, old).await;
    }

    async fn forget_the_gate(&mut self) {
        let (ids, new) = (self.ids.clone(), self.rng.pick(&self.ids));
        self.deploy(&[new], Release::Ungated).await;
        sleep(SETTLED).await;
        self.last_order += 1;
        self.void.push(self.last_order);
        let order = Order { id: self.last_order, is_big: false };
        let reply = self.calls(new).order(self.node(new), order, true).await;
        assert!(reply.is_err() || reply.is_ok_and(|reply| reply == REFUSED), "D1: a void order");

        self.read_all().await;
        sleep(SETTLED).await;
        self.read_all().await;
        self.counts.add("forgotten gates", 1);
        self.deploy(&ids, Release::Ungated).await;
    }

    async fn skew(&mut self) {
        let (wrong, right) = (self.ids[self.ids.len() - 1], self.ids[0]);
        self.deploy(&[wrong], Release::Skewed).await;
        sleep(SETTLED).await;
        self.node(right).transfer_leadership(Some(right)).await.expect("a transfer");
        self.order(right, true).await.expect("an order");
        sleep(SETTLED).await;
        self.read_all().await;
        self.read(right).await.unwrap_or_else(|e| panic!("R49: node {right} is right: {e}"));
        self.counts.add("isolations", 1);
        self.resync(&[wrong], right).await;
    }

    async fn resync(&mut self, wrong: &[NodeId], right: NodeId) {
        sleep(SETTLED).await;
        for id in wrong {
            let resynced = self.node(right).resync_from(*id, right).await;
            resynced.unwrap_or_else(|e| panic!("D4: the resync of node {id}: {e}"));
        }
    }

    /// Stops these nodes, and starts them with this release.
    async fn deploy(&mut self, ids: &[NodeId], release: Release) {
        // All nodes then have applied the orders, and have recorded their replies.
        sleep(Duration::from_secs(2)).await;
        self.trace.line(self.trace.now(), || format!("deploy {release:?} to {ids:?}"));
        for id in ids {
            // Only a graceful stop keeps the state, without which a silent change goes unnoticed.
            let stopped = match release != Release::Silent && self.rng.one_in(3) {
                true => self.cluster.crash(*id).await,
                false => self.cluster.stop(*id).await,
            };
            stopped.unwrap_or_else(|e| panic!("D3: node {id} has not kept running: {e}"));
        }
        self.cluster.config_mut().program_version = release.version();
        for id in ids {
            lock(&self.machines).entry(*id).or_default().release = release;
            self.cluster.restart(*id).expect("a node starts");
        }
        self.counts.add("restarts", ids.len() as u64);
    }

    async fn order(&mut self, id: NodeId, is_big: bool) -> Result<String> {
        self.last_order += 1;
        let order = Order { id: self.last_order, is_big };
        let reply = self.calls(id).order(self.node(id), order, false).await?;
        self.acknowledged.extend((reply != REFUSED).then_some(order.id));
        Ok(reply)
    }

    /// Checks D1.
    async fn read(&mut self, id: NodeId) -> Result<()> {
        let ids = self.calls(id).ids(self.node(id)).await?;
        self.history = ids.iter().fold(self.history, |hash, id| mix(hash, u64::from(*id)));
        let is_right = self.acknowledged.iter().all(|order| ids.contains(order))
            && !self.void.iter().any(|order| ids.contains(order));
        assert!(
            is_right,
            "D1: node {id} has {ids:?}, and callers were told of {:?}",
            self.acknowledged
        );
        Ok(())
    }

    /// Checks D1 and D3.
    async fn read_all(&mut self) {
        for id in self.ids.clone() {
            let read = self.read(id).await;
            self.history = mix(self.history, read.is_ok().into());
            if let Err(Error::NotReady { reason, .. }) = read
                && reason.starts_with("this node refuses calls")
            {
                let has_way_out =
                    reason.contains("`raftctl ") && reason.contains("admin_without_tls");
                assert!(has_way_out, "D3: node {id} says: {reason}");
                self.counts.add("refused reads", 1);
            }
        }
    }

    fn node(&self, id: NodeId) -> Mailbox {
        self.cluster.mailbox(id).expect("invariant: every node runs")
    }

    fn calls(&self, id: NodeId) -> Arc<dyn Calls> {
        lock(&self.machines)[&id].calls.clone().expect("invariant: every node has started")
    }
}
