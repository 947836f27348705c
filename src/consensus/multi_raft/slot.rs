//! One running replica among many: what waits for its next step, the step, and its effects.
//!
//! `MultiRaft` has a `Slot` for each replica, and calls `Slot::step` when the replica has input or
//! a tick is due. The step passes the shared state of the node to the replica, gathers its input,
//! steps it, adds its messages and log writes to those of the turn, and decides whether it sleeps.
//!
//! - The *port* is the replica's link to the driver: its inbox and its Store.
//! - To *rouse* a replica is to keep it awake in its next step.
//! - To *trim* a log is to take a snapshot and compact the log before that would be due.
//! - The *lag* is the size of the entries that wait for the disk or the Store.

use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};

use bytes::Bytes;

use super::bundle::{Item, Signal};
use super::common::Common;
use super::leaders::Return;
use super::measured::StoreVolume;
use super::node_of;
use super::pulses::Readiness;
use super::sleep::{Facts, Sleep};
use super::waiting::Keys;
use crate::base::zoo::{self, Bug};
use crate::consensus::node::Node;
use crate::consensus::node::effect::Effect;
use crate::consensus::node::event::{DiskEvent, Event};
use crate::consensus::node::hosted::deferral::Deferrable;
use crate::consensus::replica::Replica;
use crate::consensus::replica::hosted::{Applies, StepTicks};
use crate::consensus::replica::input::Input;
use crate::error::Error;
use crate::storage::log::LogBatch;
use crate::storage::log::shared::{Record, ReplicaId};
use crate::store::panic_text;
use crate::types::{Position, RaftId};

/// A log is trimmed before a sleep if it is larger than its state, and than this many bytes.
pub(super) const TRIM_BYTES: u64 = 4 << 10;

const FIXED_MEMBERS: &str = "the members of a group are chosen by the catalogue, and cannot be \
    changed through its Mailbox";

/// The driver's side of one replica.
pub(crate) trait Port: fmt::Debug + Send {
    /// Moves what callers, the Store and other tasks have posted to `empty`.
    fn collect(&mut self, empty: &mut Input);

    /// As [`Port::collect`], but leaves the calls.
    fn collect_completions(&mut self, empty: &mut Input);

    /// The wall clock in milliseconds, if it can have moved since the turn began.
    fn wall_millis(&self) -> Option<u64> {
        None
    }

    /// The file of this snapshot, if it is small enough to be a record of the log.
    fn small_snapshot(&self, position: Position) -> Option<Bytes>;

    /// Carries out an effect that concerns neither the lanes nor the writes of the log.
    fn carry_out(&mut self, effect: Effect);

    /// A step has ended.
    fn stepped(&mut self, node: &Node, ticked: bool);

    /// The replica sleeps after a step, so buffers should be freed.
    fn shrink(&mut self);

    /// The replica has woken, or has fallen asleep. It starts awake.
    fn set_awake(&mut self, is_awake: bool);
}

/// How far the trimming of a log is. Only a few replicas of a node trim at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Trim {
    No,
    /// The replica waits for a permit.
    Waits,
    /// It has one of the permits, until the log is trimmed or this tick has come.
    Runs {
        until: u64,
    },
}

/// The queues that hold one replica.
#[derive(Debug, Default)]
pub(super) struct Queued {
    pub(super) is_ready: bool,
    pub(super) is_called: bool,
    /// It has left the queue of the called, so its next step takes the calls from its inbox.
    pub(super) takes_calls: bool,
}

/// A replica, and the input that waits for it outside of its port.
#[derive(Debug)]
pub(super) struct Slot {
    pub(super) id: ReplicaId,
    pub(super) replica: Replica,
    pub(super) port: Box<dyn Port>,
    pub(super) sleep: Sleep,
    /// This replica's part in returning the leadership to the preferred leader.
    pub(super) back: Return,
    /// The last index of this leader at the last count of the busiest groups.
    pub(super) counted: Option<u64>,
    /// Whether it was the leader after its last step.
    pub(super) has_led: bool,
    /// Whether it was awake and knew no leader after its last step.
    pub(super) is_leaderless: bool,
    pub(super) queued: Queued,
    /// Whether its next step ticks, too.
    owes_tick: bool,
    pub(super) messages: Keys,
    /// Events about other nodes. They follow the messages, which would undo an exit (R13).
    pub(super) events: Vec<Event>,
    /// The newest batch that has become durable since the last step.
    pub(super) durable: Option<u64>,
    /// The input that has no effect by itself, and so waits for the next step (R42).
    pub(super) deferrable: Deferrable,
    /// The version of the node's measurements that the replica has seen.
    measured: Option<u64>,
    /// The disk of its Store. None if that is in memory.
    pub(super) volume: Option<StoreVolume>,
    pub(super) trim: Trim,
    /// The size of its log and of its lag after the last step, in bytes.
    pub(super) log_bytes: u64,
    pub(super) lag: u64,
    /// When the sleeping replica must wake, on this node's clock.
    pub(super) alarm: Option<u64>,
    /// The tick of the node at which this leader wants to compare the states.
    pub(super) compare_at: Option<u64>,
}

impl Slot {
    pub(super) fn new(id: ReplicaId, replica: Replica, port: Box<dyn Port>) -> Self {
        Self {
            id,
            replica,
            port,
            sleep: Sleep::default(),
            back: Return::default(),
            counted: None,
            has_led: false,
            is_leaderless: false,
            // The first step takes the calls, which also arms the inbox.
            queued: Queued { takes_calls: true, ..Queued::default() },
            owes_tick: false,
            messages: Keys::new(),
            events: Vec::new(),
            durable: None,
            deferrable: Deferrable::default(),
            measured: None,
            volume: None,
            trim: Trim::No,
            log_bytes: 0,
            lag: 0,
            alarm: None,
            compare_at: None,
        }
    }

    /// The member on this node, if there is one.
    pub(super) fn member_on(&self, node: RaftId) -> Option<RaftId> {
        self.replica.node().others().find(|id| node_of(*id) == node)
    }

    /// The ticks of the next step; `is_tick` if the node ticks its replicas. A follower is about to
    /// get a heartbeat, so it saves a step if it leaves that tick to the step after this one.
    pub(super) fn take_ticks(&mut self, is_tick: bool) -> StepTicks {
        let node = self.replica.node();
        let defers = is_tick && !node.is_leader() && node.leader_raft_id() != 0;
        StepTicks {
            overdue: std::mem::replace(&mut self.owes_tick, defers),
            now: is_tick && !defers,
        }
    }

    /// The process of this node has ended, or its replica has. If that one led, an election begins
    /// without a timeout (R40). Returns whether it led.
    pub(super) fn lose_leader_on(&mut self, node: RaftId) -> bool {
        self.sleep.drop_offer_of(node);
        let leader = self.replica.node().leader_raft_id();
        let has_led = leader != 0 && node_of(leader) == node;
        if has_led {
            self.events.push(Event::PeerExited { peer: leader });
            self.sleep.rouse();
        }
        has_led
    }

    /// A peer may have completed a quorum, or may not know the leader. So a leader sends its
    /// heartbeats now, and a replica without one campaigns.
    pub(super) fn contact_peers(&mut self) {
        // No member has this id, so the event cannot be taken for a restart of the leader.
        self.events.push(Event::PeerStarted { peer: RaftId::MAX });
        self.sleep.rouse();
    }

    pub(super) fn on_signal(&mut self, from: RaftId, signal: Signal) {
        match signal {
            Signal::Offer(at) => self.sleep.on_offer(from, at),
            Signal::Accept(at) => self.sleep.on_answer(from, Some(at)),
            // The leader sends heartbeats at once, not at its next tick. The follower may tick
            // faster, if it does not hear the busy node that slows this node's ticks (`pulses`).
            Signal::Wake if self.replica.node().is_leader() => self.contact_peers(),
            Signal::Wake => self.sleep.rouse(),
            Signal::Started => {
                self.lose_leader_on(from);
                self.contact_peers();
            }
            Signal::Absent => {
                self.lose_leader_on(from);
                self.sleep.on_answer(from, None);
            }
            Signal::Noted => {}
        }
    }

    /// Steps the replica. Returns false if it has failed: its port has the error then.
    pub(super) fn step(&mut self, common: &mut Common, due: StepTicks) -> bool {
        let stepped = catch_unwind(AssertUnwindSafe(|| self.try_step(common, due)));
        stepped.unwrap_or_else(|panic| {
            common.input = Input::default();
            common.effects = Vec::new();
            let error = Error::Internal { part: "node", reason: panic_text(&*panic) };
            self.port.carry_out(Effect::Fatal(error));
            false
        })
    }

    fn try_step(&mut self, common: &mut Common, due: StepTicks) -> bool {
        // The node learns the state that all replicas share, and how long it has slept.
        let node = self.replica.node_mut();
        let ticks = due.any();
        node.set_clock(common.pulses.uptime, common.pulses.clock);
        node.set_agreed_program(common.program);
        node.set_lag_of_all(common.lag);
        node.set_straggler_bytes(common.straggler_bytes);
        node.set_saves_heartbeats(common.is_overloaded && ticks);
        node.set_many_opposed_nodes(common.has_many_opposed_nodes);
        node.set_disk_stalled(common.is_disk_stalled());
        if let Some(since) = &mut self.sleep.since {
            let slept = common.pulses.tick - std::mem::replace(since, common.pulses.tick);
            node.pass_time(slept, |id| common.pulses.clock_of(id));
        }

        self.back.step(node, &common.pulses, common.election_tick, ticks);
        if common.handing.contains(&self.id.group)
            && !node.hand_over(|id| common.pulses.may_lead(id))
        {
            common.handing.remove(&self.id.group);
        }

        self.gather(common);
        // The machine may have been frozen during this turn, and a call may be newer than that (R29).
        if !common.input.requests.is_empty()
            && let Some(clock) = self.port.wall_millis()
        {
            self.replica.node_mut().set_clock(common.pulses.uptime, clock);
        }
        let batches = common.is_overloaded && common.may_defer() && !ticks;
        let applies = if batches { Applies::Batched } else { Applies::Now };
        let Common { input, buffers, effects, .. } = common;
        self.replica.step_hosted(input, due, applies, buffers, effects);
        if !self.carry_out(common) {
            return false;
        }
        self.port.stepped(self.replica.node(), ticks);

        if common.pulses.readiness == Readiness::Stopping {
            self.log_progress(common);
        }
        let before = std::mem::replace(&mut self.lag, self.replica.node().lag());
        common.lag = common.lag - before + self.lag;
        self.defer(common);
        if ticks && common.log_bytes > common.max_cached_bytes {
            self.replica.node_mut().unload();
        }
        self.track_trim(common, ticks);

        self.back.observe(self.replica.node(), &common.pulses);
        if self.back.is_running() {
            self.sleep.rouse();
        }

        // A heartbeat and an offer in one step wake a follower and put it to sleep again.
        let is_roused = self.sleep.is_roused() && !zoo::has(Bug::BriefWakeIgnored);
        let is_awake = self.sleep.since.is_none() || is_roused;
        let will_sleep = self.decide_sleep(common, ticks);
        // The replica falls asleep, stays asleep, or is awake after this step.
        match (is_awake, will_sleep) {
            (true, true) => return self.fall_asleep(common),
            (false, true) => self.shrink(),
            (_, false) => {
                self.sleep.since = None;
                self.alarm = None;
                self.replica.node_mut().set_silent(Vec::new());
            }
        }
        true
    }

    /// Fills `common.input` with everything that waits for this replica.
    fn gather(&mut self, common: &mut Common) {
        let input = &mut common.input;
        if std::mem::take(&mut self.queued.takes_calls) {
            self.port.collect(input);
        } else {
            self.port.collect_completions(input);
        }
        for event in input.requests.extract_if(.., |e| matches!(e, Event::Change { .. })) {
            if let Event::Change { reply, .. } = event {
                reply.send(Err(Error::membership(FIXED_MEMBERS)));
            }
        }

        input.completions.extend(self.durable.take().map(|number| Event::Persisted { number }));
        if self.measured != Some(common.measured.version) {
            self.measured = Some(common.measured.version);
            let resources = common.measured.resources(self.volume).map(DiskEvent::Resources);
            input.completions.extend(resources.map(Event::Disk));
            let space = common.measured.space().map(DiskEvent::FreeSpace);
            input.completions.extend(space.map(Event::Disk));
        }

        common.waiting.drain(&mut self.messages, |m| input.messages.push((m.from(), m)));
        input.messages.iter().for_each(|(_, message)| self.back.on_message(message));
        input.requests.splice(..0, self.events.drain(..));

        // A message wakes the replica, unless it can be deferred or answers a heartbeat. The last
        // heartbeat before a sleep may be answered after the sleep has begun.
        let is_called = input
            .messages
            .iter()
            .any(|(_, m)| !m.answers_heartbeat() && !self.deferrable.includes(m));
        if is_called && !(zoo::has(Bug::MessageUnnoticed) && self.replica.node().is_leader()) {
            self.sleep.rouse();
        }
    }

    /// Adds messages to the bundles and batches to the write of this turn, and passes the other
    /// effects to the port. Returns false if the replica has failed.
    fn carry_out(&mut self, common: &mut Common) -> bool {
        let replica = self.id;
        let mut runs = true;
        for effect in common.effects.drain(..) {
            match effect {
                Effect::Send(mut messages) => {
                    for mut message in messages.drain(..) {
                        self.back.mark_order(self.replica.node(), &mut message);
                        common.bundles.push_raft(replica.group, message);
                    }
                    common.buffers.spares.messages.put(messages);
                }
                Effect::Persist { number, batch } => {
                    let batch = LogBatch::from(batch);
                    common.measured.take(batch.entries.iter().map(|e| e.data.len() as u64).sum());
                    let file = batch.snapshot.and_then(|s| self.port.small_snapshot(s.position));
                    let record = Record::Append { replica, batch, file };
                    common.writes.push(record, Some((replica, number)));
                }
                Effect::UseProtocol(version) => common.protocol = common.protocol.max(version),
                other => {
                    if let Effect::Compact { through, .. } = other {
                        common.writes.push(Record::Compact { replica, through }, None);
                    }
                    runs &= !matches!(other, Effect::Fatal(_));
                    self.port.carry_out(other);
                }
            }
        }
        runs
    }

    /// Leaves the acknowledgements to the write of this turn, and decides which input can wait.
    fn defer(&mut self, common: &mut Common) {
        let node = self.replica.node_mut();
        let group = self.id.group;
        if let Some(batch) = common.writes.last_of(self.id) {
            batch.acknowledgements = node.take_acknowledgements(batch.number);
            batch.clock = common.pulses.clock;
            if zoo::has(Bug::AckBeforeWrite) {
                batch.acknowledgements.drain(..).for_each(|m| common.bundles.push_raft(group, m));
            }
        }
        self.deferrable = if common.may_defer() { node.deferrable() } else { Default::default() };
    }

    /// Asks for a permit to trim the log, and gives the permit back.
    fn track_trim(&mut self, common: &mut Common, ticked: bool) {
        let node = self.replica.node();
        let before = std::mem::replace(&mut self.log_bytes, node.log_bytes());
        common.log_bytes = common.log_bytes - before + self.log_bytes;

        match self.trim {
            Trim::No => {
                let for_sleep =
                    self.sleep.is_near(common.heartbeat_tick, ticked).then_some(TRIM_BYTES);
                // The size from which the log is trimmed: a small one before a sleep, and otherwise
                // the replica's share while all logs are too large. None: it is not trimmed.
                let least = for_sleep.or_else(|| common.share_of_log.filter(|_| ticked));
                // The snapshot that stores an initial state is paced like any other trim (R85).
                let is_due = least.is_some_and(|least| node.is_worth_trimming(least))
                    || (node.lacks_initial_state() && node.may_trim());
                if self.sleep.since.is_none() && is_due {
                    self.trim = Trim::Waits;
                    common.trim_queue.push_back(self.id.group);
                }
            }
            // A Store that hangs must not keep its permit.
            Trim::Runs { until } if !node.is_trimming() || common.pulses.tick >= until => {
                self.trim = Trim::No;
                common.trimming -= 1;
            }
            Trim::Waits | Trim::Runs { .. } => {}
        }
    }

    fn decide_sleep(&mut self, common: &mut Common, ticked: bool) -> bool {
        let facts = Facts {
            node: self.replica.node(),
            pulses: &common.pulses,
            has_work: self.replica.holds_work() || self.queued.is_called || self.trim != Trim::No,
            ticked,
            heartbeat_tick: common.heartbeat_tick,
            election_tick: common.election_tick,
        };
        let bundles = &mut common.bundles;
        let group = self.id.group;
        self.sleep
            .decide(&facts, |to, signal| bundles.push(node_of(to), group, Item::Signal(signal)))
    }

    /// Writes what would wait for a later step, because none may come.
    fn log_progress(&mut self, common: &mut Common) {
        if let Some(batch) = self.replica.node_mut().unlogged_commit() {
            common.writes.push(Record::Append { replica: self.id, batch, file: None }, None);
        }
    }

    /// Puts the replica to sleep, and sets its alarm. Returns false if the replica has failed.
    fn fall_asleep(&mut self, common: &mut Common) -> bool {
        self.sleep.since = Some(common.pulses.tick);
        self.owes_tick = false;

        // A replica without a leader names the silent members, but only after the grace period.
        let node = self.replica.node_mut();
        let pulses = &common.pulses;
        // The leader id is 0 without a leader, and the grace ticks are 0 once that period has
        // ended. During the grace period, the replica sets an alarm for its end.
        let (silent, wake_in) = match (node.leader_raft_id(), pulses.grace_ticks()) {
            (0, 0) => (node.others().filter(|id| !pulses.hears(*id)).collect(), None),
            (0, grace) => (Vec::new(), Some(grace)),
            _ => (Vec::new(), self.back.next_attempt(node, pulses)),
        };
        node.set_silent(silent);
        let wake_at = wake_in.map(|ticks| pulses.clock + (ticks + 1) * pulses.tick_millis);
        self.alarm = node.fall_asleep().into_iter().chain(wake_at).min();
        self.counted = node.is_leader().then(|| node.position().index);
        self.log_progress(common);

        // One more step publishes the status that stays until the replica wakes.
        let Common { input, buffers, effects, .. } = common;
        self.replica.step_hosted(input, StepTicks::default(), Applies::Now, buffers, effects);
        let runs = self.carry_out(common);
        self.port.stepped(self.replica.node(), false);
        self.shrink();
        runs
    }

    /// Called after each step that leaves the replica asleep.
    fn shrink(&mut self) {
        // Deferred input waits for the next tick at the latest. A sleeping replica gets none, so no
        // input may be deferred.
        self.deferrable = Deferrable::default();
        self.events = Vec::new();
        self.replica.shrink();
        self.port.shrink();
    }
}
