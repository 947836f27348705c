//! The life cycle of a node: bootstrap, starts from any disk, and crashes.

use super::clocks::Clock;
use super::comparison;
use super::disk_model::Contents;
use super::machine::{Life, LogJob, Machine, Running, addr, incarnation};
use super::marks::Mark;
use super::plan::Knob;
use super::schedule::{MS, SECOND, Time};
use super::slow_snapshots::SlowSnapshot;
use super::stopping::Refusal;
use super::world::{What, World};
use crate::base::protocol::OLDEST;
use crate::consensus::node::effect::Job;
use crate::consensus::node::{Boot, Node};
use crate::consensus::replica::Replica;
use crate::consensus::replica::input::Input;
use crate::consensus::replica::job_queue::JobQueue;
use crate::consensus::replica::suspects::Suspects;
use crate::error::{Error, Result, StorageError};
use crate::runtime::cluster::discovery::Search;
use crate::runtime::driver::data_dir::Opened;
use crate::runtime::host::addresses::KnownAddresses;
use crate::runtime::host::boot_counters::BootCounters;
use crate::storage::log::LogBatch;
use crate::storage::vfs::is_full;
use crate::store::Store;
use crate::testing::vfs::{CrashStyle, FaultyVfs};
use crate::types::{
    ClusterId, ConfState, HardState, Identity, Incarnation, Member, Membership, NodeId, Position,
};

pub(super) const CLUSTER: ClusterId = ClusterId::from_u128(0xc105);
const BOOTSTRAP: Position = Position { index: 1, term: 1 };

/// The membership on a disk that belongs to no cluster.
pub(super) fn empty_membership() -> Membership {
    Membership {
        cluster_id: CLUSTER,
        index: 0,
        conf_state: ConfState::default(),
        members: Vec::new(),
        next_raft_id: 0,
        protocol: OLDEST,
    }
}

/// How a machine stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Crash {
    /// The process ends. Everything that it wrote is still in the kernel's cache.
    Kill,
    /// The power fails. Unsynced data may be lost or kept.
    Power,
}

impl World {
    /// Creates the nodes 1 to n as a bootstrap leaves them on disk, and the machines that may join
    /// later.
    pub(super) fn bootstrap(&mut self) {
        let n = self.plan.get(Knob::Nodes);
        let member = |id| Member {
            node_id: id,
            raft_id: id,
            incarnation: incarnation(id, 0),
            addr: addr(id, 0),
            metadata: self.bootstrap_metadata(id),
            learner_only: false,
        };
        let membership = Membership {
            cluster_id: CLUSTER,
            index: BOOTSTRAP.index,
            conf_state: ConfState { voters: (1..=n).collect(), ..ConfState::default() },
            members: (1..=n).map(member).collect(),
            next_raft_id: n + 1,
            protocol: self.first_protocol(),
        };
        for id in 1..=n + self.plan.get(Knob::Spares) {
            let tick = self.draw_tick();
            let speaks = self.draw_release();
            let mut machine = Machine::new(id, tick, speaks);
            if id <= n {
                machine.raft_id = Some(id);
                self.net.homes.insert(id, id);
                self.oracle.new_disk(id, machine.incarnation());
                self.write_bootstrap(&machine, &membership);
            } else {
                machine.life = Life::Out;
            }
            self.machines.insert(id, machine);
        }
        self.oracle.membership(&membership, &mut self.marks);
        self.churn.learn(&membership);
        (1..=n).for_each(|id| self.boot(id));
    }

    fn bootstrap_metadata(&self, id: NodeId) -> bytes::Bytes {
        match self.plan.get(Knob::Weights) {
            0 => bytes::Bytes::new(),
            _ => format!("{}{}", Member::WEIGHT, self.weight_of(id)).into(),
        }
    }

    /// The leader weight with which a founding member begins.
    pub(super) fn weight_of(&self, id: NodeId) -> u64 {
        if self.plan.get(Knob::Weights) == 0 { 0 } else { id % 3 }
    }

    fn draw_tick(&mut self) -> Time {
        let tick = self.config.heartbeat.as_micros() as Time;
        let skew = self.plan.get(Knob::Skew);
        let percent = 100 + self.chance.fault.below(2 * skew + 1) - skew;
        tick * percent / 100
    }

    fn write_bootstrap(&mut self, machine: &Machine, membership: &Membership) {
        let storage = machine.storage(&self.plan).expect("an empty disk opens");
        let mut log = storage.log;
        log.load().expect("an empty log loads");
        let identity = Identity {
            node_id: machine.id,
            incarnation: machine.incarnation(),
            cluster: machine.raft_id.map(|raft_id| (CLUSTER, raft_id)),
            boot: 0,
        };
        log.identify(&identity).expect("no fault yet");
        if machine.raft_id.is_none() {
            return;
        }
        let batch = LogBatch {
            reset: Some(BOOTSTRAP),
            hard_state: Some(HardState { term: 1, vote: 0, commit: 1 }),
            membership: Some(membership.encode()),
            ..LogBatch::default()
        };
        log.use_protocol(membership.protocol);
        let job = LogJob::Append { number: 0, batch };
        self.oracle.write_begins(machine.id, &job, &mut self.marks);
        if let LogJob::Append { batch, .. } = job {
            log.append(&[batch]).expect("no fault yet");
        }
        self.oracle.write_is_done(machine.id, 1);
    }

    /// Gives a machine an empty disk, which then asks to join.
    pub(super) fn empty_disk(&mut self, id: NodeId) {
        let m = self.at(id);
        m.vfs = FaultyVfs::new();
        m.generation += 1;
        m.raft_id = None;
        m.wiped = true;
        m.rotten = false;
        m.rolled_back = false;
        m.boots = 0;
        m.epoch += 1;
        m.life = Life::Joining;
        m.sealed = false;
        let incarnation = m.incarnation();
        self.oracle.new_disk(id, incarnation);
        let machine = self.machines.remove(&id).expect("invariant: it was just used");
        self.write_bootstrap(&machine, &empty_membership());
        self.machines.insert(id, machine);
    }

    /// Starts a node from the contents of its disk.
    pub(super) fn boot(&mut self, id: NodeId) {
        if let Err(refusal) = self.try_boot(id) {
            return self.refused_start(id, &refusal);
        }
        self.stats.starts += 1;
        self.note(|| format!("node {id} starts"));
        let epoch = self.at(id).epoch;
        self.step(id, epoch);
        self.report_start(id);
    }

    fn try_boot(&mut self, id: NodeId) -> Result<(), Refusal> {
        let mut opened = self.open_disk(id)?;
        let found = Contents::of(&opened.recovered);
        if self.at(id).rolled_back {
            self.oracle.rolled_back(id, found.clone());
        }
        let sealed = std::mem::take(&mut self.at(id).sealed);
        let disk = self.oracle.disks.entry(id).or_default();
        let survived = disk.recovered(&found).map_err(|what| {
            let explained = !sealed && disk.lacks_only_last_write(&found);
            Refusal::Contents { what, explained }
        })?;
        self.check_seal(id, sealed, survived, opened.recovered.dropped_tail.as_deref());
        self.marks.hit_if(Mark::TornTail, opened.recovered.dropped_tail.is_some());
        self.marks.hit_if(Mark::UnsyncedKept, survived > 0);
        let resumes = opened.recovered.snapshot.is_some_and(|s| s.installing);
        self.marks.hit_if(Mark::InstallResumed, resumes);
        if std::mem::take(&mut self.at(id).rotten) {
            self.hit(Mark::RotHarmless);
        }
        self.at(id).boots = opened.identity.boot;
        let raft_id = self.at(id).raft_id.expect("invariant: only a member starts");
        if opened.identity.cluster.is_none() {
            opened.belong(CLUSTER, raft_id)?;
        }
        let running = self.assemble(id, opened)?;
        self.at(id).life = Life::Running(Box::new(running));
        self.compare_state(id, "after a start");
        self.report_deadline(id);
        Ok(())
    }

    /// Opens the files of a machine. If its disk is full, space is freed only after the first
    /// attempt.
    fn open_disk(&mut self, id: NodeId) -> Result<Opened> {
        if std::mem::take(&mut self.at(id).full) {
            self.at(id).vfs.leave_room(Some(0));
            let opened = self.machines[&id].open(&self.plan);
            self.at(id).vfs.leave_room(None);
            self.marks.hit_if(Mark::StartsOnFullDisk, opened.is_ok());
            match opened {
                // The segments are so small here that they may have no space left.
                Err(Error::Storage(StorageError::Io { source, .. })) if is_full(&source) => {}
                opened => return opened,
            }
        }
        self.machines[&id].open(&self.plan)
    }

    fn assemble(&mut self, id: NodeId, opened: Opened) -> Result<Running> {
        let wiped = std::mem::take(&mut self.at(id).wiped);
        if wiped {
            (self.at(id).notes, self.at(id).ever_applied) = (Vec::new(), 0);
        }
        let mut store = self.caller.make(&self.subject, id, wiped);
        let applied = store.applied();
        self.belongs(id, &mut *store, opened.identity.incarnation)?;
        let snapshot = opened.recovered.snapshot.map_or(0, |s| s.position.index);
        let behind = applied.is_some_and(|a| a < snapshot && a > 0);
        self.marks.hit_if(Mark::DurableBehind, behind);
        self.marks.hit_if(Mark::DurableAhead, applied.is_some_and(|a| a > snapshot.max(1)));
        let (raft_id, boots) = (opened.identity.cluster.map_or(0, |c| c.1), opened.identity.boot);
        let in_store = |record| opened.storage.snapshots.is_in_store(record);
        self.marks.hit_if(Mark::StartsFromStore, opened.recovered.snapshot.is_some_and(in_store));
        let (boot, storage) = opened.into_boot(applied)?;
        let seed = self.plan.seed.wrapping_mul(31) + id * 1000 + boots;
        // No two processes of a machine have the same epoch.
        let boot = Boot { speaks: self.at(id).speaks, token: seed ^ self.at(id).epoch, ..boot };
        let applied = boot.store_applied;
        let last = boot.entries.last().map_or(boot.compacted.index, |entry| entry.index);
        let suspects = Suspects::new(&self.at(id).notes, last);
        self.marks.hit_if(Mark::StartsWithout, boot.snapshot_lost);
        let other = boot.snapshot.as_ref().filter(|_| boot.snapshot_lost);
        let starts_from = other.map(|(record, _)| record.position);
        let deployed = self.deployed_config(id);
        let node = Node::new(&deployed, boot, seed, &self.trace.logger(id))?;
        // Most nodes keep only a few entries in memory (R28).
        let unloads = storage.log.reads_back();
        let node =
            node.with_window([None, Some(0), Some(500)][id as usize % 3].filter(|_| unloads));
        let (checks, program) = comparison::checks(self.at(id).speaks, &*store);
        let node = node.with_checks(checks, program);
        let seeds = self.churn.seeds(id);
        let (nominal, real) = (self.config.heartbeat.as_micros() as Time, self.at(id).tick);
        let clock =
            Clock { started: self.now(), phase: self.chance.fault.below(real), nominal, real };
        Ok(Running {
            replica: Replica::new(node, &self.config),
            input: Input::default(),
            clock,
            timer: None,
            starts_from,
            program_version: deployed.program_version,
            raft_id,
            snapshots: storage.snapshots,
            boot_counters: BootCounters::default(),
            woken: false,
            log: storage.log,
            log_queue: Vec::new(),
            writing: Vec::new(),
            writing_since: 0,
            store,
            jobs: JobQueue::default(),
            job: None,
            job_began: 0,
            suspects,
            applied: applied.unwrap_or(0),
            captures: 0,
            slow: SlowSnapshot::default(),
            store_fault: None,
            // A node without a membership record gets the membership from the one that admitted it.
            view: self.churn.newest(),
            hints: KnownAddresses::default(),
            seeds,
            search: Search::default(),
            next_discovery: 0,
            removed: None,
            status: crate::status::Status::default(),
            replicas: Default::default(),
            stopping: false,
            lacks_space: false,
        })
    }

    /// A Store accepts its own directory. If it holds any state, it must refuse all others (R21).
    fn belongs(&mut self, id: NodeId, store: &mut dyn Store, directory: Incarnation) -> Result<()> {
        if self.subject.mixed && store.applied().is_some_and(|applied| applied > 0) {
            let other = Incarnation::from_u128(0xbad);
            let call = store.belongs_to(other);
            let taken = self.caller.must(id, "belongs_to", None, call).is_ok();
            assert!(!taken, "R21: node {id} starts with the Store of another directory");
        }
        self.caller.must(id, "belongs_to", None, store.belongs_to(directory))
    }

    /// A machine crashes and restarts after a while.
    pub(super) fn crash(&mut self, id: NodeId, how: Crash) {
        if !self.at(id).is_up() {
            return;
        }
        self.mark_crash(id);
        if how == Crash::Power && self.chance.fault.one_in(2) {
            self.tear_write(id);
        }
        self.crash_disk(id, how);
        self.note(|| format!("node {id} crashes: {how:?}"));
        self.end_process(id);
        self.restart_later(id);
    }

    /// Leaves the disk of a machine as this kind of crash would.
    pub(super) fn crash_disk(&mut self, id: NodeId, how: Crash) {
        let style = CrashStyle::Seeded(self.chance.fault.next_u64());
        let m = self.at(id);
        m.vfs = match how {
            Crash::Kill => m.vfs.duplicate(),
            Crash::Power => m.vfs.crash(style),
        };
    }

    /// Ends a process and removes everything that belonged to it.
    pub(super) fn end_process(&mut self, id: NodeId) {
        let now = self.now();
        let m = self.at(id);
        let old = std::mem::replace(&mut m.life, Life::Down);
        m.ended = if matches!(old, Life::Running(_)) { now } else { m.ended };
        m.epoch += 1;
        m.store_hangs_until = 0;
        m.stalled_until = 0;
        m.paused_until = 0;
        drop(old);
        // A fault that was planned for this process must not affect the next one.
        m.vfs.disarm();
        self.nemesis.armed.remove(&id);
        self.oracle.process_ends(id);
        self.transfers_break(id);
        self.calls_break(id);
        self.report_exit(id);
        self.collect(id);
    }

    pub(super) fn restart_later(&mut self, id: NodeId) {
        if self.faults_stopped {
            return;
        }
        let delay = match self.chance.fault.below(4) {
            0 => 10 * MS,
            1 | 2 => self.chance.fault.below(2 * SECOND),
            _ => self.chance.fault.below(15 * SECOND),
        };
        let epoch = self.at(id).epoch;
        self.schedule.after(delay, What::Restart(id, epoch));
    }

    pub(super) fn restart(&mut self, id: NodeId, epoch: u64) {
        let m = self.at(id);
        if m.epoch == epoch && matches!(m.life, Life::Down) {
            self.boot(id);
        }
    }

    /// Marks what was happening at the moment of a crash.
    fn mark_crash(&mut self, id: NodeId) {
        let receiving = self.transfers.receiving(id);
        let leads = self.at(id).leads();
        let durable = self.oracle.durable(id);
        let noted = durable.snapshot.is_some_and(|s| s.installing);
        let membership = self.oracle.membership_record(id);
        let node = self.machines.get(&id).and_then(Machine::node);
        let commit = node.map_or(0, |n| n.inspect().commit);
        let in_change = self.oracle.is_between_commit_and_apply(id, commit);
        if leads {
            self.oracle.leader_crashes(node.and_then(|n| n.members()));
        }
        let marks = &mut self.marks;
        let Some(r) = self.machines.get_mut(&id).and_then(Machine::running) else { return };
        marks.hit_if(Mark::LeaderKilled, leads);
        marks.hit_if(Mark::CrashInChange, in_change);
        marks.hit_if(Mark::CrashBeforeWrite, !(r.writing.is_empty() && r.log_queue.is_empty()));
        marks.hit_if(Mark::CrashInTransfer, receiving);
        marks.hit_if(Mark::CrashInCapture, r.captures > 0);
        let arrived = r.input.messages.iter().any(|(_, m)| m.snapshot.is_some());
        marks.hit_if(Mark::CrashBeforeRecord, r.is_recording_install() || arrived);
        let front = r.job.as_ref();
        marks.hit_if(Mark::CrashInSync, matches!(front, Some(Job::Sync { .. })));
        let replaces = r.pending_jobs().any(|j| matches!(j, Job::Replace { .. }));
        marks.hit_if(Mark::CrashInReplacement, replaces);
        marks.hit_if(Mark::CrashInRestore, matches!(front, Some(Job::Install { .. })));
        let waits = r.pending_jobs().any(|j| matches!(j, Job::Install { .. }));
        let snapshot = durable.snapshot.map_or(0, |s| s.position.index);
        let restored = r.applied >= snapshot;
        marks.hit_if(Mark::CrashBeforeRestore, noted && !waits && !restored);
        marks.hit_if(Mark::CrashAfterRestore, noted && !waits && restored);
        marks.hit_if(Mark::CrashInApply, matches!(front, Some(Job::Apply(_))));
        let behind = membership > r.applied.max(1) && r.pending_jobs().next().is_some();
        marks.hit_if(Mark::CrashBeforeApply, behind);
    }

    /// Sometimes a node crashes after the commit of a membership change and before its record is
    /// durable.
    pub(super) fn crash_in_change(&mut self, id: NodeId, epoch: u64) {
        self.downgrade_during_raise(id, epoch);
        if !self.nemesis.in_change {
            return;
        }
        let Some(r) = self.alive(id, epoch) else { return };
        let commit = r.replica.node().inspect().commit;
        if self.oracle.is_between_commit_and_apply(id, commit) && self.chance.fault.one_in(2) {
            self.nemesis.in_change = false;
            let how = self.draw_crash();
            self.crash(id, how);
        }
    }

    /// Sometimes the power fails at the moment at which persisted messages leave.
    pub(super) fn crash_after_send(&mut self, id: NodeId, epoch: u64) {
        if self.alive(id, epoch).is_some()
            && self.nemesis.crashes_after_send(&mut self.chance.fault)
        {
            self.hit(Mark::CrashAfterSend);
            self.crash(id, Crash::Power);
        }
    }
}
