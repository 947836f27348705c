//! The machines of a run, their faults and writes, and the checks L1 to L4.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::sync::oneshot::{self, error::TryRecvError};
use tokio::time::{Instant, sleep};

use super::machine::{Machine, Restore};
use super::network::Network;
use super::rot::SCRUB_EVERY;
use crate::base::lock::lock;
use crate::base::rng::Rng;
use crate::base::tasks;
use crate::config::{Checks, Config, Durability};
use crate::consensus::replica::suspects::RESOURCE_REMEDY;
use crate::consensus::replica::whole_state::RESTORE_RESOURCE_REMEDY;
use crate::error::{Error, Result, StorageError};
use crate::mailbox::Mailbox;
use crate::status::{Role, Status};
use crate::testing::contain::last_place;
use crate::testing::crash_states::Counts;
use crate::testing::sim::trace::Trace;
use crate::testing::vfs::{CrashStyle, Fault, FaultyVfs};
use crate::transport::memory::Faults;
use crate::types::NodeId;

/// How long an operation may take after its faults have ended.
const LIMIT: Duration = Duration::from_secs(90);

pub(super) struct World {
    pub(super) rng: Rng,
    pub(super) network: Network,
    pub(super) trace: Trace,
    pub(super) counts: Counts,
    /// The settings that all machines have in common.
    pub(super) config: Config,
    /// The machines that should be members. One that is down is restarted.
    pub(super) machines: BTreeMap<NodeId, Machine>,
    /// The id of the cluster, once it has had a leader.
    pub(super) cluster: Option<String>,
    /// The writes that all members held after the last operation.
    pub(super) history: Vec<u64>,
    /// Whether clients write while there are faults.
    pub(super) writes: bool,
    /// Whether the Stores keep their state across restarts.
    pub(super) has_databases: bool,
    /// How many node ids and addresses were used.
    pub(super) names: u64,
    /// The settings of the background checks. In every third run, the nodes verify their files.
    pub(super) checks: Checks,
    /// The machine with a damaged file. It could not start again, so it gets no other fault.
    pub(super) rotten: Option<NodeId>,
    operation: &'static str,
    faults_until: Instant,
    /// One in this many ticks has a fault. None: no tick has one, and no node stays down.
    calm: Option<u64>,
    /// The writes that were reported as not applied.
    pub(super) refused: BTreeSet<u64>,
    /// The writes since the last operation, which are numbered in order.
    pub(super) proposed: Vec<(u64, oneshot::Receiver<Result<Vec<u8>>>)>,
}

impl World {
    pub(super) fn new(seed: u64, trace: Trace) -> Self {
        let mut rng = Rng::new(seed);
        let config = Config {
            data_dir: Some("/data".into()),
            own_thread: false,
            snapshot_entries: rng.pick(&[5, 30, 10_000]),
            snapshot_trailing_entries: rng.pick(&[0, 10]),
            log_segment_size: 64 << 10,
            // The log thread and the writer of a snapshot would wait in real time.
            disk_reserve: 0,
            capture_rate: 0,
            ..Config::default()
        };
        Self {
            network: Network::new(rng.next_u64()),
            rng,
            trace,
            counts: Counts::default(),
            config,
            machines: BTreeMap::new(),
            cluster: None,
            history: Vec::new(),
            writes: true,
            has_databases: false,
            names: 0,
            checks: Checks::default().scrub_every(seed.is_multiple_of(3).then_some(SCRUB_EVERY)),
            rotten: None,
            operation: "",
            faults_until: Instant::now(),
            calm: None,
            refused: BTreeSet::new(),
            proposed: Vec::new(),
        }
    }

    /// Counts an event, and adds it to the trace.
    pub(super) fn note(&mut self, what: &'static str, id: NodeId) {
        self.counts.add(what, 1);
        self.trace.line(self.trace.now(), || format!("{what}: node {id}"));
    }

    /// Begins an operation, with faults for up to this many seconds.
    pub(super) fn begin(&mut self, operation: &'static str, id: NodeId, seconds: u64) {
        self.note(operation, id);
        self.operation = operation;
        let faults = Duration::from_millis(self.rng.below(1000 * seconds + 1));
        (self.faults_until, self.calm) =
            (Instant::now() + faults, Some(self.rng.pick(&[3, 10, 30])));
    }

    /// Begins an operation in which clients write for this many seconds, and nothing fails but what
    /// the caller arranges.
    pub(super) fn begin_calm(&mut self, operation: &'static str, id: NodeId, seconds: u64) {
        self.begin(operation, id, 0);
        (self.faults_until, self.calm) = (Instant::now() + Duration::from_secs(seconds), None);
    }

    pub(super) fn has_faults(&self) -> bool {
        Instant::now() < self.faults_until
    }

    pub(super) fn any(&mut self) -> NodeId {
        self.rng.pick(&self.machines.keys().copied().collect::<Vec<_>>())
    }

    pub(super) fn at(&mut self, id: NodeId) -> &mut Machine {
        self.machines.get_mut(&id).expect("invariant: the machine is a member")
    }

    pub(super) fn addrs(&self) -> Vec<String> {
        self.machines.values().map(|m| m.addr.clone()).collect()
    }

    /// Lets a moment pass, in which nodes may end, start, fail and get a write.
    pub(super) async fn tick(&mut self) {
        let is_busy = self.has_faults() && self.calm.is_some();
        let longest = if is_busy { self.rng.pick(&[10, 150]) } else { 300 };
        sleep(Duration::from_millis(1 + self.rng.below(longest))).await;
        assert_eq!(last_place(), None, "L2: a task has panicked");
        assert!(Instant::now() < self.faults_until + LIMIT, "L3: {}", self.describe());
        for id in self.machines.keys().copied().collect::<Vec<_>>() {
            self.check_leader(id);
            self.check_files(id);
            self.supervise(id).await;
        }
        if !self.has_faults() {
            return self.heal();
        }
        if self.calm.is_some_and(|calm| self.rng.one_in(calm)) {
            self.inject_fault().await;
        }
        let id = self.any();
        if self.writes {
            self.write_through(id);
        }
    }

    /// Proposes the next write through this node, unless the node is down.
    pub(super) fn write_through(&mut self, id: NodeId) {
        if let Some(mailbox) = self.at(id).mailbox() {
            let number = self.counts.of("writes");
            self.counts.add("writes", 1);
            let write = async move { mailbox.propose(number.to_be_bytes().to_vec()).await };
            self.proposed.push((number, spawn(write)));
        }
    }

    /// Ticks until a call through this node returns. None if the node is down.
    pub(super) async fn call<T: Send + 'static, F: Future<Output = Result<T>> + Send + 'static>(
        &mut self,
        id: NodeId,
        call: impl FnOnce(Mailbox) -> F,
    ) -> Option<Result<T>> {
        let mailbox = self.machines.get(&id).and_then(Machine::mailbox);
        let mut result = mailbox.map(|mailbox| spawn(call(mailbox)));
        loop {
            self.tick().await;
            if let Ok(result) = result.as_mut()?.try_recv() {
                return Some(result);
            }
        }
    }

    /// Repeats a call through any node until it succeeds.
    pub(super) async fn retry<T: Send + 'static, F: Future<Output = Result<T>> + Send + 'static>(
        &mut self,
        call: impl Fn(Mailbox) -> F,
    ) -> T {
        loop {
            let id = self.any();
            match self.call(id, &call).await {
                Some(Ok(result)) => return result,
                Some(Err(e)) => self.trace.line(self.trace.now(), || format!("node {id}: {e}")),
                None => {}
            }
        }
    }

    fn check_leader(&mut self, id: NodeId) {
        let Status { role, cluster_id, .. } = self.at(id).status();
        if role == Role::Leader {
            let first = self.cluster.get_or_insert_with(|| cluster_id.clone());
            assert!(*first == cluster_id, "L1: node {id} leads a second cluster");
        }
    }

    /// Checks why a node has ended. Restarts it, unless it has left for good.
    async fn supervise(&mut self, id: NodeId) {
        let starts = !self.has_faults() || self.calm.is_none() || self.rng.one_in(10);
        let (network, logger) = (self.network.clone(), self.trace.logger(id));
        let checks = self.checks;
        let machine = self.at(id);
        let failed_disk = machine.failed_disk();
        let has_failed_store = machine.has_failed_store();
        let Some(process) = &mut machine.process else {
            if starts && machine.starts_at <= Instant::now() {
                machine.checks = checks;
                machine.start(&network, logger);
                self.note("starts", id);
            }
            return;
        };
        let has_left = match process.result.try_recv() {
            Err(TryRecvError::Empty) if failed_disk == Some(Fault::PowerOff) => false,
            Err(TryRecvError::Empty) => return,
            Ok(Ok(())) if process.is_stopping => false,
            Ok(Ok(()) | Err(Error::Removed { .. })) if machine.is_leaving => !machine.config.rejoin,
            Ok(Err(e)) if failed_disk.is_some() && is_disk_error(&e) => false,
            Ok(Err(Error::StoreFailed { .. })) if matches!(machine.restore, Restore::Fails(_)) => {
                false
            }
            Ok(Err(Error::StoreFailed { .. })) if has_failed_store => false,
            Ok(Err(Error::Config { field: "skip_apply", .. })) if machine.must_refuse_skip => {
                // The operator follows the advice of the error.
                machine.config.skip_apply.clear();
                machine.must_refuse_skip = false;
                false
            }
            ended => panic!("L2: node {id} ends with {ended:?}"),
        };
        self.power_off(id).await;
        if has_left {
            self.machines.remove(&id);
        }
    }

    /// Kills a node. Half of the time the power fails, too, and unsynced data may be lost.
    pub(super) async fn power_off(&mut self, id: NodeId) {
        self.check_leader(id);
        let power = self.rng.one_in(2).then(|| CrashStyle::Seeded(self.rng.next_u64()));
        let machine = self.at(id);
        let disk = machine.disk.clone();
        machine.kill().await;
        if machine.config.durability == Durability::Volatile {
            machine.disk = FaultyVfs::new();
        } else if let Some(style) = power {
            machine.disk = disk.crash(style);
        }
    }

    async fn inject_fault(&mut self) {
        let (id, other) = (self.any(), self.any());
        let [here, there] = [id, other].map(|id| self.machines[&id].addr.clone());
        let links = self.network.links.clone();
        match self.rng.below(9) {
            0..=3 if self.rotten == Some(id) => {}
            0 | 1 => {
                self.note("kills", id);
                self.power_off(id).await;
            }
            2 => {
                self.note("shutdowns", id);
                let Some(process) = &mut self.at(id).process else { return };
                process.is_stopping = true;
                let mailbox = process.mailbox.clone();
                drop(spawn(async move { mailbox.shutdown().await }));
            }
            3 => self.plan_disk_fault(id, 30),
            4 => links.cut(&here, &there),
            5 => links.cut_one_way(&here, &there),
            6 => links.heal(),
            7 => links.set_faults(Faults {
                max_delay: Duration::from_millis(self.rng.pick(&[2, 30, 400])),
                drop_percent: self.rng.pick(&[0, 20]),
                ..Faults::default()
            }),
            // DNS lists only some of the machines.
            _ => {
                let some = self.addrs().into_iter().filter(|_| self.rng.one_in(2)).collect();
                *lock(&self.network.records) = some;
            }
        }
    }

    /// Plans an IO error or a power loss in one of the next `calls` calls of a disk.
    pub(super) fn plan_disk_fault(&mut self, id: NodeId, calls: u64) {
        let (nth, fault) =
            (1 + self.rng.below(calls), self.rng.pick(&[Fault::Io, Fault::PowerOff]));
        let has_power = |m: &&mut Machine| m.failed_disk() != Some(Fault::PowerOff);
        if let Some(machine) = self.machines.get_mut(&id).filter(has_power) {
            machine.earlier_fault = machine.failed_disk();
            machine.disk.fail_at(nth, fault);
            machine.disk_fault = Some((machine.disk.calls() + nth, fault));
            self.note("disk faults", id);
        }
    }

    fn heal(&mut self) {
        self.network.links.heal();
        *lock(&self.network.records) = self.addrs();
        for machine in self.machines.values_mut() {
            machine.disk.disarm();
            (machine.earlier_fault, machine.disk_fault) = (machine.failed_disk(), None);
        }
    }

    /// L3: waits until the faults have ended and all machines are voters. Then checks their state.
    pub(super) async fn converge(&mut self) {
        while self.has_faults() || !self.has_converged() {
            self.tick().await;
        }
        let mut applied = BTreeSet::new();
        for (number, result) in std::mem::take(&mut self.proposed) {
            match result.await.expect("a call never panics") {
                Ok(_) | Err(Error::ReplyLost { .. }) => applied.insert(number),
                Err(e) => !e.outcome_unknown() && self.refused.insert(number),
            };
        }
        let mut states = Vec::new();
        for id in self.machines.keys().copied().collect::<Vec<_>>() {
            let state = loop {
                let query = |mailbox: Mailbox| async move { mailbox.query(Vec::new()).await };
                if let Some(Ok(state)) = self.call(id, query).await {
                    break state;
                }
            };
            states.push(state.as_chunks().0.iter().copied().map(u64::from_be_bytes).collect());
        }
        states.into_iter().for_each(|state| self.check_state(state, &applied));
        self.counts.add("acknowledged writes", applied.len() as u64);
    }

    fn has_converged(&self) -> bool {
        let wanted: Vec<_> = self.machines.values().map(|m| (m.id, &m.addr, true)).collect();
        self.machines.values().all(|machine| {
            let status = machine.status();
            let mut members: Vec<_> =
                status.members.iter().map(|m| (m.id, &m.addr, m.voter)).collect();
            members.sort_unstable();
            let stays = machine.process.as_ref().is_some_and(|process| !process.is_stopping);
            let stays = stays && machine.failed_disk() != Some(Fault::PowerOff);
            stays && status.leader_id != 0 && members == wanted
        })
    }

    /// L4. A write with an unknown outcome may still appear in a later state.
    fn check_state(&mut self, state: Vec<u64>, applied: &BTreeSet<u64>) {
        assert!(state.starts_with(&self.history), "L4: {state:?} after {:?}", self.history);
        let held: BTreeSet<u64> = state.iter().copied().collect();
        assert!(held.len() == state.len(), "L4: a write was applied twice: {state:?}");
        assert_eq!(applied.difference(&held).next(), None, "L4: an acknowledged write is lost");
        assert_eq!(self.refused.intersection(&held).next(), None, "L4: a refused write is applied");
        self.history = state;
    }

    pub(super) fn describe(&self) -> String {
        let machines = self.machines.values().map(|machine| {
            let Status { role, members, health, .. } = machine.status();
            let members: Vec<_> = members.iter().map(|m| (m.id, &m.addr, m.role)).collect();
            format!(
                "\n  node {} at {}: {role:?} of {members:?}; {health}",
                machine.id, machine.addr
            )
        });
        format!("one of the {} never completes:{}", self.operation, machines.collect::<String>())
    }
}

fn is_disk_error(error: &Error) -> bool {
    match error {
        Error::Storage(StorageError::Io { .. } | StorageError::Poisoned) => true,
        // A start reports an unreadable snapshot as damaged, so that the error has the remedy.
        Error::Storage(StorageError::Corrupt { path, offset: 0, .. }) => {
            path.extension().is_some_and(|extension| extension == "snap")
        }
        // The read of a snapshot or a backup has failed, and the remedy must not blame the Store.
        Error::StoreFailed { remedy: RESTORE_RESOURCE_REMEDY | RESOURCE_REMEDY, .. } => true,
        _ => false,
    }
}

/// Runs a call beside the world.
pub(super) fn spawn<T: Send + 'static>(
    call: impl Future<Output = T> + Send + 'static,
) -> oneshot::Receiver<T> {
    let (task, result) = tasks::with_result(call);
    tasks::spawn(task);
    result
}
