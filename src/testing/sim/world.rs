//! The simulated world: machines, links, disks, clients, and the scheduled events. It has one
//! thread and virtual time.
//!
//! The invariants are checked by the oracle, after every event. Every decision comes from the seed,
//! and none from a clock, a thread or the order of a hash map.

use std::collections::BTreeMap;

use super::applier::View;
use super::caller::Caller;
use super::calls::Calls;
use super::churn::Churn;
use super::clients::Clients;
use super::comparison::Divergence;
use super::lasting::Lasting;
use super::machine::{Life, LogJob, Machine, Running, config};
use super::marks::{Mark, Marks};
use super::nemesis::Nemesis;
use super::net::{Net, Packet};
use super::oracle::Oracle;
use super::pipelines::Pipelines;
use super::plan::{Knob, Plan};
use super::report::Stats;
use super::schedule::{MS, Schedule, Time};
use super::stopping::Cause;
use super::subject::Subject;
use super::timers::Timers;
use super::trace::Trace;
use super::transfers::Transfers;
use crate::base::rng::Rng;
use crate::config::Config;
use crate::consensus::node::effect::{Effect, Job};
use crate::consensus::node::event::{Event, SnapshotEvent};
use crate::consensus::replica::Now;

use crate::testing::watch;
use crate::types::{BackupId, Index, Membership, NodeId, RaftId};

/// A scheduled event.
#[derive(Debug)]
pub(super) enum What {
    /// A turn of a node's event loop.
    Turn(NodeId, u64),
    /// The timer of a node's event loop.
    Timer(NodeId, u64),
    /// A node that shuts down has had its time to hand over leadership.
    Drain(NodeId, u64),
    /// The log thread has finished its jobs.
    Written(NodeId, u64),
    /// Entries of the log are read back from this index on.
    Read(NodeId, u64, u64),
    /// The Store has finished its first job.
    Stored(NodeId, u64),
    /// A view of the Store is written to disk.
    Captured(NodeId, u64, Box<View>),
    /// Old snapshot files are removed.
    Retain(NodeId, u64, Index),
    /// The leader is asked for the entry of a backup.
    Replace(BackupId),
    /// The next step of a resync.
    Resync(Box<super::resync::Resync>),
    Packet(Packet),
    /// A node sees that the process with this raft id has exited.
    Exited(NodeId, u64, RaftId),
    /// A node notices that its connection to this raft id hangs.
    Hung(NodeId, u64, RaftId),
    /// The next chunk of a snapshot.
    Chunk(u64),
    /// The deadline for the answer to a forwarded request.
    CallDeadline(u64),
    Client(usize),
    ClientDeadline(u64),
    Fault(Knob),
    Restart(NodeId, u64),
    Resume(NodeId),
    /// The disk of a node has free space again.
    FreeDisk(NodeId, u64),
    EndFault(u64),
    Churn,
    /// The deadline for the answer to a request of the administrator.
    AdminDeadline(u64),
    /// A removed node may end.
    Depart(NodeId, u64),
}

/// Independent random generators, so that leaving out one fault changes little else.
pub(super) struct Chances {
    pub(super) net: Rng,
    pub(super) disk: Rng,
    pub(super) client: Rng,
    pub(super) fault: Rng,
}

pub(super) struct World {
    pub(super) plan: Plan,
    pub(super) config: Config,
    pub(super) schedule: Schedule<What>,
    pub(super) chance: Chances,
    pub(super) machines: BTreeMap<NodeId, Machine>,
    pub(super) net: Net,
    pub(super) calls: Calls,
    pub(super) transfers: Transfers,
    pub(super) clients: Clients,
    pub(super) pipelines: Pipelines,
    pub(super) churn: Churn,
    pub(super) nemesis: Nemesis,
    pub(super) oracle: Oracle,
    pub(super) timers: Timers,
    pub(super) marks: Marks,
    pub(super) stats: Stats,
    pub(super) trace: Trace,
    pub(super) subject: Subject,
    pub(super) caller: Caller,
    /// The Store that goes wrong at the end of the run. The oracle then compares no Stores.
    pub(super) divergence: Option<Divergence>,
    /// Whether the first phase is over, so that no new fault begins.
    pub(super) faults_stopped: bool,
    /// When the last job ends that `command_us` has slowed down, which may be after the healing.
    pub(super) slow_until: Time,
    /// Some while the present faults do not end.
    pub(super) lasting: Option<Lasting>,
    /// Whether all machines take part in the second phase.
    pub(super) whole: bool,
}

impl World {
    pub(super) fn new(plan: &Plan, subject: Subject, trace: Trace, watched: watch::Calls) -> Self {
        let mut seeds = Rng::new(plan.seed);
        let mut next = || Rng::new(seeds.next_u64());
        Self {
            config: config(plan),
            schedule: Schedule::new(),
            chance: Chances { net: next(), disk: next(), client: next(), fault: next() },
            machines: BTreeMap::new(),
            net: Net::default(),
            calls: Calls::default(),
            transfers: Transfers::default(),
            clients: Clients::new(plan.get(Knob::Clients) as usize),
            pipelines: Pipelines::default(),
            churn: Churn::default(),
            nemesis: Nemesis::default(),
            oracle: Oracle::default(),
            timers: Timers::default(),
            marks: Marks::default(),
            stats: Stats::default(),
            trace,
            subject,
            caller: Caller::new(watched),
            divergence: None,
            faults_stopped: false,
            slow_until: 0,
            lasting: None,
            whole: false,
            plan: plan.clone(),
        }
    }

    pub(super) fn now(&self) -> Time {
        self.schedule.now()
    }

    pub(super) fn at(&mut self, id: NodeId) -> &mut Machine {
        self.machines.get_mut(&id).expect("invariant: machines are never taken away")
    }

    /// The running node, if its process is still the one with this number.
    pub(super) fn alive(&mut self, id: NodeId, epoch: u64) -> Option<&mut Running> {
        self.machines.get_mut(&id).filter(|m| m.epoch == epoch)?.running()
    }

    /// The machines that meet a condition.
    pub(super) fn ids(&self, filter: impl Fn(&Machine) -> bool) -> Vec<NodeId> {
        self.machines.values().filter(|m| filter(m)).map(|m| m.id).collect()
    }

    pub(super) fn election_timeout(&self) -> Time {
        self.config.election_timeout().as_micros() as Time
    }

    pub(super) fn leader(&self) -> Option<NodeId> {
        let leads = |m: &Machine| m.node().map(|n| n.inspect()).filter(|p| p.leads).map(|p| p.term);
        self.machines.values().filter_map(|m| Some((leads(m)?, m.id))).max().map(|(_, id)| id)
    }

    /// Runs all events until this time.
    pub(super) fn run_until(&mut self, end: Time) {
        while let Some(what) = self.schedule.next_before(end) {
            self.dispatch(what);
            self.stats.events += 1;
        }
    }

    fn dispatch(&mut self, what: What) {
        match what {
            What::Restart(..) | What::FreeDisk(..) | What::EndFault(_)
                if self.lasting.is_some() => {}
            What::Turn(id, epoch) => self.turn(id, epoch),
            What::Timer(id, epoch) => self.timer_fires(id, epoch),
            What::Drain(id, epoch) => self.drain(id, epoch),
            What::Written(id, epoch) => self.written(id, epoch),
            What::Stored(id, epoch) => self.stored(id, epoch),
            What::Captured(id, epoch, view) => self.captured(id, epoch, view),
            What::Read(id, epoch, from) => self.read_back(id, epoch, from),
            What::Retain(id, epoch, keep) => self.retain(id, epoch, keep),
            What::Replace(backup) => self.ask_to_replace(backup),
            What::Resync(resync) => self.continue_resync(resync),
            What::Packet(packet) => self.arrive(packet),
            What::Exited(id, epoch, peer) => self.exited(id, epoch, peer),
            What::Hung(id, epoch, peer) => self.complete(id, epoch, Event::Unreachable { peer }),
            What::Chunk(transfer) => self.chunk(transfer),
            What::CallDeadline(call) => self.call_is_lost(call, "no answer in time"),
            What::Client(client) => self.client_tick(client),
            What::ClientDeadline(op) => self.client_times_out(op),
            What::Fault(knob) => self.fault(knob),
            What::Restart(id, epoch) => self.restart(id, epoch),
            What::Resume(id) => self.wake(id),
            What::FreeDisk(id, epoch) => self.free_disk(id, epoch),
            What::EndFault(fault) => self.end_fault(fault),
            What::Churn => self.admin_tick(),
            What::AdminDeadline(request) => self.admin_times_out(request),
            What::Depart(id, epoch) => self.depart(id, epoch),
        }
    }

    /// A random delay with this mean, in microseconds.
    pub(super) fn around(rng: &mut Rng, mean: Time) -> Time {
        mean / 2 + rng.below(mean.max(1))
    }

    /// Reports to a node that something was completed.
    pub(super) fn complete(&mut self, id: NodeId, epoch: u64, event: Event) {
        if let Some(r) = self.alive(id, epoch) {
            r.input.completions.push(event);
            self.wake(id);
        }
    }

    pub(super) fn request(&mut self, id: NodeId, event: Event) {
        let Some(r) = self.machines.get_mut(&id).and_then(Machine::running) else { return };
        r.input.requests.push(event);
        self.wake(id);
    }

    /// Schedules a turn of a node's event loop, unless there is one.
    pub(super) fn wake(&mut self, id: NodeId) {
        let delay = 5 + self.chance.net.below(40);
        let Some(m) = self.machines.get_mut(&id) else { return };
        let (epoch, paused_until) = (m.epoch, m.paused_until);
        let Some(r) = m.running().filter(|r| !r.woken) else { return };
        r.woken = true;
        let at = (self.now() + delay).max(paused_until);
        self.schedule.at(at, What::Turn(id, epoch));
    }

    /// Sets the timer to the replica's deadline, unless it fires earlier anyway.
    fn set_timer(&mut self, id: NodeId, epoch: u64) {
        let now = self.now();
        let Some(r) = self.alive(id, epoch) else { return };
        let at = r.clock.reaches(r.replica.deadline()).max(now);
        if r.timer.is_none_or(|set| at < set) {
            r.timer = Some(at);
            self.schedule.at(at, What::Timer(id, epoch));
        }
    }

    fn timer_fires(&mut self, id: NodeId, epoch: u64) {
        let now = self.now();
        let Some(r) = self.alive(id, epoch).filter(|r| r.timer == Some(now)) else { return };
        r.timer = None;
        match r.replica.deadline() <= r.clock.uptime(now) {
            true => self.wake(id),
            false => self.set_timer(id, epoch),
        }
    }

    /// One turn of the event loop.
    fn turn(&mut self, id: NodeId, epoch: u64) {
        let now = self.now();
        self.bound_agreed_time(id);
        let paused_until = self.at(id).paused_until;
        let Some(r) = self.alive(id, epoch) else { return };
        if paused_until > now {
            return self.schedule.at(paused_until, What::Turn(id, epoch));
        }
        r.woken = false;
        self.step(id, epoch);
        self.bound_agreed_time(id);
        self.crash_after_send(id, epoch);
        self.crash_in_change(id, epoch);
        self.collect(id);
        self.end_drained(id, epoch);
    }

    /// Collects the answers that a node has given since the last time.
    pub(super) fn collect(&mut self, id: NodeId) {
        self.collect_calls(id);
        self.collect_ops(id);
        self.collect_admin(id);
    }

    /// Steps a replica and carries out its effects, then checks the node.
    pub(super) fn step(&mut self, id: NodeId, epoch: u64) {
        let (now, wall_millis) = (self.now(), self.wall_clock(id));
        let Some(r) = self.alive(id, epoch) else { return };
        let (mut effects, mut jobs) = (Vec::new(), Vec::new());
        let time = Now { uptime: r.clock.uptime(now), wall_millis };
        r.replica.step(time, &mut r.input, &mut effects);
        for effect in effects {
            self.carry_out(id, epoch, effect, &mut jobs);
        }
        self.queue_jobs(id, epoch, jobs);
        self.set_timer(id, epoch);
        let Some(m) = self.machines.get(&id).filter(|m| m.epoch == epoch) else { return };
        if let Some(node) = m.node() {
            self.oracle.check_node(now, id, epoch, node, &mut self.marks);
            self.stats.digest(now, id, &node.inspect());
            self.require_transfers(id);
        }
    }

    /// I16: a peer in Snapshot state is being sent a snapshot, or the watchdog soon reports the
    /// transfer as failed.
    fn require_transfers(&self, id: NodeId) {
        let timeout = 20 * self.config.heartbeat.as_micros() as Time;
        for (peer, since) in self.oracle.snapshot_waits(id) {
            let waits = self.now().saturating_sub(since);
            let in_progress =
                self.transfers.is_open(id, peer) || self.has_unreported_transfer(id, peer);
            assert!(
                waits < timeout || in_progress,
                "I16: node {id} waits for {peer} in Snapshot state, and nothing is sent"
            );
        }
    }

    /// Whether a node does not know yet that its transfer to a peer has ended. After a pause, a
    /// node can learn in a single turn that the last transfer broke and that the peer answers
    /// again. It then sends the next snapshot, and that transfer may break at once, before the next
    /// check.
    fn has_unreported_transfer(&self, id: NodeId, peer: RaftId) -> bool {
        let Life::Running(r) = &self.machines[&id].life else { return false };
        let ended =
            |e: &Event| matches!(e, Event::Snapshot(SnapshotEvent::Sent { to, .. }) if *to == peer);
        r.input.completions.iter().any(ended)
    }

    fn carry_out(&mut self, id: NodeId, epoch: u64, effect: Effect, jobs: &mut Vec<Job>) {
        if self.alive(id, epoch).is_none() {
            return;
        }
        match effect {
            Effect::Send(messages) => messages.into_iter().for_each(|m| self.send(id, m)),
            Effect::Persist { number, batch } => {
                let batch = crate::storage::log::LogBatch::from(batch);
                self.log_job(id, LogJob::Append { number, batch });
            }
            Effect::ReadLog { from } => {
                let delay = Self::around(&mut self.chance.disk, self.plan.get(Knob::DiskUs));
                self.schedule.after(delay, What::Read(id, epoch, from));
            }
            Effect::UseProtocol(version) => {
                if let Some(r) = self.alive(id, epoch) {
                    r.log.use_protocol(version);
                }
            }
            Effect::Compact { through, keep_snapshot } => {
                self.log_job(id, LogJob::Compact(through));
                let delay = Self::around(&mut self.chance.disk, MS);
                self.schedule.after(delay, What::Retain(id, epoch, keep_snapshot));
            }
            // The simulation of whole nodes covers the verification of files.
            Effect::Scrub(_) => {}
            Effect::DropSnapshots(files) if files.spare => {}
            Effect::DropSnapshots(files) => {
                let keep = files.kept.into_iter().fold(files.below, Index::min);
                self.schedule.after(MS, What::Retain(id, epoch, keep));
            }
            Effect::Store(Job::DropBackups { .. }) if self.oracle.backups.is_empty() => {}
            Effect::Store(job) => jobs.push(job),
            Effect::SendSnapshot { to, message, .. } => self.send_snapshot(id, to, *message),
            Effect::Forward { leader, work } => self.forward(id, leader, work),
            Effect::SetPeers(membership) => self.set_peers(id, epoch, *membership),
            Effect::Publish(status) => self.publish(id, status.into_status()),
            Effect::PublishReplicas(replicas) => self.publish_replicas(id, *replicas),
            Effect::Decided(_) | Effect::Recovered(_) => {}
            Effect::Compared(reply, comparison) => reply.send(Ok(*comparison)),
            Effect::Fatal(error) => self.stopped(id, &Cause::Node(error)),
        }
    }

    fn set_peers(&mut self, id: NodeId, epoch: u64, membership: Membership) {
        let (index, recorded) = (membership.index, self.oracle.membership_record(id));
        assert!(
            recorded >= index,
            "node {id} publishes membership {index}, but has persisted {recorded}"
        );
        self.oracle.membership(&membership, &mut self.marks);
        self.churn.learn(&membership);
        let now = self.now();
        let Some(r) = self.alive(id, epoch) else { return };
        let removed = membership.was_removed(r.raft_id) && r.removed.is_none();
        r.hints.prune(&membership);
        r.view = Some(membership);
        if removed {
            r.removed = Some(now);
            self.schedule.after(100 * MS, What::Depart(id, epoch));
        }
    }

    /// The counters of the run.
    pub(super) fn stats(&self) -> Stats {
        let mut stats = self.stats.clone();
        stats.changes = self.oracle.ledger.changes();
        stats.cut_short = self.marks.count(Mark::CrashInChange);
        stats
    }

    pub(super) fn note(&mut self, text: impl FnOnce() -> String) {
        self.trace.line(self.schedule.now(), text);
    }

    /// Counts a situation.
    pub(super) fn hit(&mut self, mark: Mark) {
        self.marks.hit(mark);
    }
}
