//! The machines of a run, the phase of calls and faults, and the check G3.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::sync::oneshot::{self, error::TryRecvError};
use tokio::time::{Instant, sleep};

use super::super::Scenario;
use super::super::network::Network;
use super::super::world::spawn;
use super::clients::Client;
use super::journal::{LARGE, Write};
use super::ledger::Ledger;
use super::machine::{Machine, Setup, addr_of};
use crate::base::lock::lock;
use crate::base::rng::Rng;
use crate::config::{Checks, Config};
use crate::error::Result;
use crate::status::Role;
use crate::testing::contain::last_place;
use crate::testing::crash_states::Counts;
use crate::testing::sim::trace::Trace;
use crate::testing::vfs::{CrashStyle, Fault};
use crate::transport::memory::Faults;
use crate::types::NodeId;

pub(super) const NAMES: [&str; 6] = ["a", "b", "c", "d", "e", LARGE];
/// How often a run goes through its two phases. Most are short, so that more clusters are tried.
const ROUNDS: [usize; 10] = [1, 1, 1, 1, 1, 1, 1, 1, 1, 3];

pub(super) struct World {
    pub(super) rng: Rng,
    pub(super) setup: Setup,
    pub(super) machines: BTreeMap<NodeId, Machine>,
    /// The highest id that a node has had.
    pub(super) last_id: NodeId,
    pub(super) ledger: Arc<Mutex<Ledger>>,
    pub(super) counts: Counts,
    pub(super) trace: Trace,
    /// The calls that have not returned.
    pub(super) calls: Vec<oneshot::Receiver<Result<()>>>,
    /// The largest padding of a write, in bytes.
    padding: u64,
}

impl Scenario for World {
    fn new(seed: u64, trace: Trace) -> Self {
        let mut rng = Rng::new(seed);
        let config = Config {
            data_dir: Some("/data".into()),
            own_thread: false,
            snapshot_entries: rng.pick(&[5, 30, 10_000]),
            snapshot_trailing_entries: rng.pick(&[0, 10]),
            log_segment_size: 64 << 10,
            disk_reserve: 0,
            // The writer of a snapshot would wait in real time.
            capture_rate: 0,
            ..Config::default()
        };
        let (nodes, replicas) =
            rng.pick(&[(3, 3), (3, 3), (4, 3), (5, 3), (5, 4), (5, 5), (3, 1), (2, 3)]);
        let (network, founders) = (Network::new(rng.next_u64()), (1..=nodes).map(addr_of));
        let (zones, repair_after) =
            (rng.pick(&[1, 1, 3]), Duration::from_secs(rng.pick(&[4, 300])));
        Self {
            setup: Setup {
                network,
                config,
                replicas,
                zones,
                repair_after,
                checks: Checks::default(),
                #[cfg(feature = "archive")]
                archive: None,
                lab: None,
                founders: founders.collect(),
            },
            last_id: nodes,
            machines: (1..=nodes).map(|id| (id, Machine::default())).collect(),
            ledger: Arc::default(),
            counts: Counts::default(),
            trace,
            calls: Vec::new(),
            padding: rng.pick(&[1, 2_000, 30_000]),
            rng,
        }
    }

    fn play(&mut self) -> BoxFuture<'_, ()> {
        let run = async {
            for _ in 0..self.rng.pick(&ROUNDS) {
                self.work().await;
                self.rest().await;
                self.strike().await;
                self.rest().await;
            }
            self.read_back().await;
            if self.machines.len() > 2 && self.rng.one_in(2) {
                self.act_on_promises().await;
            }
            // A running node and the network refer to each other, which would keep every disk in memory.
            for machine in self.machines.values_mut() {
                machine.kill(None).await;
            }
        };
        run.boxed()
    }

    fn end(self) -> (Counts, u64) {
        (self.counts, self.setup.network.digest())
    }
}

impl World {
    /// Counts an event, and adds it to the trace.
    pub(super) fn note(&mut self, what: &'static str, id: NodeId) {
        self.counts.add(what, 1);
        self.trace.line(self.trace.now(), || format!("{what}: node {id}"));
    }

    pub(super) fn ids(&self) -> Vec<NodeId> {
        self.machines.keys().copied().collect()
    }

    pub(super) fn any(&mut self) -> NodeId {
        let ids = self.ids();
        self.rng.pick(&ids)
    }

    pub(super) fn at(&mut self, id: NodeId) -> &mut Machine {
        self.machines.get_mut(&id).expect("invariant: the machine exists")
    }

    pub(super) fn client(&self, id: NodeId) -> Option<Client> {
        let journals = self.machines[&id].process.as_ref()?.journals.clone();
        Some(Client { journals, ledger: self.ledger.clone() })
    }

    /// Starts a node, unless it runs.
    pub(super) fn start(&mut self, id: NodeId) {
        // An empty node needs the address of a member, so the operator updates a list that has none.
        let is_listed =
            |other: &NodeId| *other != id && self.setup.founders.contains(&addr_of(*other));
        if !self.machines.keys().any(is_listed) {
            self.setup.founders = self.machines.keys().copied().map(addr_of).collect();
        }
        if let Some(machine) = self.machines.get_mut(&id).filter(|m| m.process.is_none()) {
            machine.start(id, &self.setup, self.trace.logger(id));
            self.note("starts", id);
        }
    }

    /// Kills a node. Half of the time the power fails, too.
    pub(super) async fn kill(&mut self, id: NodeId) {
        let carried = self.machines[&id].process.as_ref().map(|p| &p.hub.counts.carried_bytes);
        let carried = carried.map_or(0, |bytes| bytes.load(std::sync::atomic::Ordering::Relaxed));
        self.counts.add("carried KiB", carried >> 10);
        self.note("kills", id);
        let power = self.rng.one_in(2).then(|| CrashStyle::Seeded(self.rng.next_u64()));
        self.at(id).kill(power).await;
    }

    pub(super) fn shut_down(&mut self, id: NodeId) {
        self.note("shutdowns", id);
        let Some(process) = &mut self.at(id).process else { return };
        process.is_stopping = true;
        let root = process.root.clone();
        drop(spawn(async move { root.shutdown().await }));
    }

    /// Lets up to this many milliseconds pass, and checks G3 and G9.
    pub(super) async fn tick(&mut self, longest: u64) {
        sleep(Duration::from_millis(1 + self.rng.below(longest))).await;
        for (what, result) in std::mem::take(&mut lock(&self.ledger).results) {
            self.counts.add(what, 1);
            self.trace.line(self.trace.now(), || format!("{what}: {result}"));
        }
        self.calls.retain_mut(|call| call.try_recv().is_err_and(|e| e == TryRecvError::Empty));
        let violation = lock(&self.ledger).violation.take();
        assert!(violation.is_none(), "{}", violation.unwrap_or_default());
        assert_eq!(last_place(), None, "G3: a task has panicked");
        for (group, history) in &mut lock(&self.ledger).groups {
            let replicas = self.machines.values().filter_map(|machine| machine.replica(*group));
            replicas.filter(|s| s.role == Role::Leader).for_each(|s| history.led(s.term, s.id));
        }
        self.check_moves();
        for id in self.ids() {
            let machine = self.at(id);
            let has_failed_disk = machine.has_failed_disk();
            let Some(process) = &mut machine.process else { continue };
            match process.result.try_recv() {
                // The fault may have hit only a snapshot or a replica, which a restart repairs.
                _ if has_failed_disk => {}
                Err(TryRecvError::Empty) => continue,
                Ok(Ok(())) if process.is_stopping => {}
                ended => panic!("G3: node {id} ends with {ended:?}"),
            }
            self.kill(id).await;
        }
    }

    /// The phase of calls. Most have faults.
    async fn work(&mut self) {
        let until = Instant::now() + Duration::from_millis(2_000 + self.rng.below(8_000));
        let (calm, deletes) = (self.rng.pick(&[5, 15, 50, 1_000]), self.rng.pick(&[15, 200]));
        let operations = self.rng.pick(&[5, 20, 1_000]);
        while Instant::now() < until {
            // A pause lets groups fall asleep in the middle of the faults.
            let longest = self.rng.pick(&[5, 5, 30, 30, 100, 100, 100, 900]);
            self.tick(longest).await;
            let id = self.any();
            if self.rng.one_in(calm.min(3)) || calm > 50 {
                self.start(id);
            }
            if self.rng.one_in(calm) {
                self.inject_fault().await;
            }
            if self.rng.one_in(operations) {
                self.operate();
            }
            for _ in 0..self.rng.pick(&[1, 1, 4]) {
                self.call(deletes);
            }
        }
    }

    /// Begins a call. One in `deletes` is a delete.
    fn call(&mut self, deletes: u64) {
        let (id, name) = (self.any(), self.rng.pick(&NAMES));
        let Some(client) = self.client(id) else { return };
        let call = if self.rng.one_in(deletes) {
            spawn(client.delete(name))
        } else if self.rng.one_in(4) {
            spawn(client.read(name))
        } else {
            let alarm_in = self.rng.one_in(30).then(|| self.rng.below(3_000));
            let write = self.write(alarm_in.map(Duration::from_millis));
            spawn(client.write(name, write, self.rng.one_in(4)))
        };
        self.calls.push(call);
    }

    pub(super) fn write(&mut self, alarm_in: Option<Duration>) -> Write {
        self.counts.add("writes", 1);
        let padding = "p".repeat(self.rng.below(self.padding) as usize);
        Write { number: self.counts.of("writes"), padding, alarm_in }
    }

    pub(super) async fn inject_fault(&mut self) {
        let (id, other, links) = (self.any(), self.any(), self.setup.network.links.clone());
        match self.rng.below(10) {
            0 => self.kill(id).await,
            1 => {
                self.kill(id).await;
                self.start(id);
            }
            2 => self.shut_down(id),
            3 | 4 if self.at(id).disk_fault.is_none() => {
                let nth = 1 + self.rng.below(20);
                let fault = self.rng.pick(&[Fault::Io, Fault::PowerOff, Fault::PowerOff]);
                let machine = self.at(id);
                machine.disk.fail_at(nth, fault);
                machine.disk_fault = Some(machine.disk.calls() + nth);
                self.note("disk faults", id);
            }
            5 => links.cut(&addr_of(id), &addr_of(other)),
            6 => links.cut_one_way(&addr_of(id), &addr_of(other)),
            7 => links.heal(),
            _ => links.set_faults(Faults {
                max_delay: Duration::from_millis(self.rng.pick(&[2, 30, 400])),
                drop_percent: self.rng.pick(&[0, 20]),
                duplicate_percent: self.rng.pick(&[0, 10]),
                reorder_percent: self.rng.pick(&[0, 10]),
                ..Faults::default()
            }),
        }
    }

    /// Makes a call through this node, and repeats it until it succeeds.
    pub(super) async fn insist<F>(&mut self, id: NodeId, call: impl Fn(Client, &mut Self) -> F)
    where
        F: Future<Output = Result<()>> + Send + 'static,
    {
        let mut errors = Vec::new();
        while errors.len() < 3 {
            let client = self.client(id).expect("invariant: the node runs");
            let mut result = spawn(call(client, self));
            let result = loop {
                self.tick(10).await;
                if let Ok(result) = result.try_recv() {
                    break result;
                }
            };
            let Err(error) = result else { return };
            errors.push(error);
        }
        panic!("G4: calls through node {id} fail without a fault: {errors:?}");
    }

    /// Reads every group through every node.
    async fn read_back(&mut self) {
        for id in self.ids() {
            for name in NAMES {
                self.insist(id, |client, _| client.read(name)).await;
            }
        }
    }
}
