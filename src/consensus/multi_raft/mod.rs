//! The replicas of many groups on one node, as one plain value (R42).
//!
//! [`MultiRaft::step`] takes the time, steps the replicas that have input, and returns at most one
//! write for the log and a few bundles for the other nodes. Like `node` and `replica`, this module
//! has no clock, task, file or socket. Group 0 is not in here: it holds the [`catalogue`], never
//! sleeps, and the event loop steps it first.
//!
//! A *turn* is one call of [`MultiRaft::step`]. A [`slot`] holds one replica and its waiting input.
//! An idle replica *sleeps*: it gets no ticks and sends nothing (`sleep`, `wake`). The nodes watch
//! each other instead, by [`pulses`].
//!
//! Invariants:
//! - Nothing that runs on each tick visits a sleeping replica. Only a node that goes silent or
//!   comes back makes it look at all of them.
//! - A message never creates a replica. It is dropped if its replica does not run here.
//! - A turn steps a bounded number of replicas, in the order of the [`queue`].
//! - An error or a panic of a replica stops only that replica.

pub(crate) mod bundle;
pub(crate) mod catalogue;
mod common;
mod comparisons;
mod leaders;
pub(crate) mod measured;
pub(crate) mod planner;
pub(crate) mod pulses;
pub(crate) mod queue;
mod repeats;
mod replays;
mod sleep;
pub(crate) mod slot;
#[cfg(test)]
mod tests;
mod waiting;
mod wake;
pub(crate) mod writes;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::base::zoo::{self, Bug};
use crate::config::Config;
use crate::consensus::node::Placement;
use crate::consensus::node::disk_space::Resources;
use crate::consensus::replica::{Now, Replica, Uptime};
use crate::status::comparison::ReplayHold;
use crate::storage::log::FreeSpace;
use crate::storage::log::shared::{GroupId, ReplicaId};
use crate::types::{Index, Message, RaftId};
use bundle::{Item, Rpc, Signal};
use common::Common;
use measured::{StoreVolume, Volume};
use pulses::{Readiness, TickTargets};
use queue::Queue;
use slot::{Port, Slot, TRIM_BYTES, Trim};
use writes::{Awaited, Write};

/// The most replicas that one turn steps for their input, and the most that it steps for a tick.
const STEPS_PER_TURN: usize = 256;
/// The most replicas that trim their logs at a time. Each needs a thread for its snapshot.
const MAX_TRIMMING: usize = 16;
/// The logs of busy groups are trimmed when all logs together are larger than this many segments.
const LIVE_SEGMENTS: u64 = 8;
/// How many of its busiest groups a node reports.
const BUSIEST: usize = 50;

/// The node of a replica, as its raft id in group 0. That is the lower half of the replica's raft
/// id. The upper half counts the replicas that its group has got since it was created.
pub(crate) fn node_of(replica: RaftId) -> RaftId {
    replica & u64::from(u32::MAX)
}

/// What the driver must do after a turn.
#[derive(Debug, Default)]
pub(crate) struct Output {
    pub(crate) bundles: Vec<Message>,
    /// The protocol version that the log must announce before `write`, if it has risen.
    pub(crate) protocol: Option<u32>,
    pub(crate) write: Option<Write>,
    /// Requests and responses that have arrived, with the node that has sent each.
    pub(crate) rpcs: Vec<(RaftId, GroupId, Rpc)>,
    /// The nodes that will not answer the requests that were sent to them so far.
    pub(crate) lost: Vec<RaftId>,
    /// This node and the others that are heard, if that or their readiness has changed.
    pub(crate) heard: Option<Vec<(RaftId, Readiness)>>,
    /// Once per election timeout: the groups led here with the most entries per second.
    pub(crate) busiest: Option<Vec<(GroupId, u64)>>,
}

/// Why a replica is stepped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cause {
    /// The replica has input, and was taken from the queue.
    Input,
    Tick,
    /// The node stops, and must take the input that was deferred.
    HandOver,
}

/// The replicas of all groups but group 0.
#[derive(Debug)]
pub(crate) struct MultiRaft {
    slots: BTreeMap<GroupId, Box<Slot>>,
    common: Common,
    awake: BTreeSet<GroupId>,
    /// The awake replicas that knew no leader after their last step.
    leaderless: BTreeSet<GroupId>,
    replays: replays::Replays,
    queue: Queue,
    /// The replicas that have not had the current tick yet. The next pass of ticks begins only
    /// once this is empty, so an overloaded node ticks less often.
    ticking: Vec<GroupId>,
    /// The tick of this node at which all awake replicas have last begun a tick of their own.
    ticked: u64,
    wakes: wake::Wakes,
    comparisons: comparisons::Comparisons,
    repeats: repeats::Repeats,
    /// This node, and the other members of group 0.
    node: RaftId,
    nodes: Vec<RaftId>,
    period: Duration,
    next_tick: Uptime,
    /// While all logs together are larger than this, busy replicas trim theirs.
    max_log_bytes: u64,
    /// The protocol version that the log has been told.
    announced: u32,
}

impl MultiRaft {
    /// `node` is the raft id of this node in group 0, and `boot` its boot counter.
    pub(crate) fn new(config: &Config, node: RaftId, boot: u64, calls_per_turn: usize) -> Self {
        Self {
            slots: BTreeMap::new(),
            common: Common::new(config, node, boot),
            awake: BTreeSet::new(),
            leaderless: BTreeSet::new(),
            replays: replays::Replays::default(),
            queue: Queue::new(calls_per_turn),
            ticking: Vec::new(),
            ticked: 0,
            wakes: wake::Wakes::default(),
            comparisons: comparisons::Comparisons::default(),
            repeats: repeats::Repeats::default(),
            node,
            nodes: Vec::new(),
            period: config.heartbeat,
            next_tick: Uptime::ZERO,
            max_log_bytes: config.log_segment_size.saturating_mul(LIVE_SEGMENTS),
            announced: 0,
        }
    }

    /// Sets the other members of group 0, which get this node's pulses.
    pub(crate) fn set_nodes(&mut self, nodes: Vec<RaftId>) {
        self.nodes = nodes;
    }

    /// Starts a replica. No other replica of its group may run here.
    pub(crate) fn insert(&mut self, id: ReplicaId, replica: Replica, port: Box<dyn Port>) {
        let mut slot = Box::new(Slot::new(id, replica, port));
        for other in slot.replica.node().others().filter(|_| !zoo::has(Bug::RestartUnnoticed)) {
            self.common.bundles.push(node_of(other), id.group, Item::Signal(Signal::Started));
        }
        slot.contact_peers();

        self.common.pulses.recent_starts += 1;
        self.wakes.forget_absence(id.group);
        self.queue.push(&mut slot);
        self.slots.insert(id.group, slot);
        self.awake.insert(id.group);
        self.replays.set(id.group, Some(ReplayHold::Checking));
    }

    /// Stops a replica, if it runs. It writes nothing after the current turn.
    pub(crate) fn remove(&mut self, group: GroupId) {
        let Some(mut slot) = self.slots.remove(&group) else { return };

        self.awake.remove(&group);
        self.leaderless.remove(&group);
        self.replays.set(group, None);
        self.common.handing.remove(&group);
        self.common.waiting.drain(&mut slot.messages, drop);
        self.common.log_bytes -= slot.log_bytes;
        self.common.lag -= slot.lag;
        self.common.trimming -= usize::from(matches!(slot.trim, Trim::Runs { .. }));
        self.wakes.on_removed(&slot);
        self.comparisons.forget(&slot);
    }

    /// Sets what the catalogue wants of a group.
    pub(crate) fn place(&mut self, group: GroupId, placement: Placement) {
        let Some(slot) = self.slots.get_mut(&group) else { return };
        let before = slot.replica.node().preferred();
        slot.replica.node_mut().set_placement(placement);
        if slot.replica.node().preferred() != before {
            slot.back.on_change(slot.replica.node(), before == slot.id.raft_id);
        }
        self.queue.push(slot);
    }

    /// Sets the program version of group 0, which each replica takes with its next step (R51).
    pub(crate) fn set_program(&mut self, version: u32) {
        self.common.program = version;
    }

    /// As `Node::set_agreed`.
    pub(crate) fn set_agreed(&mut self, group: GroupId, (protocol, program): (u32, u32)) {
        if let Some(slot) = self.slots.get_mut(&group)
            && slot.replica.node_mut().set_agreed(protocol, program)
        {
            slot.sleep.rouse();
            self.queue.push(slot);
        }
    }

    /// As `Node::commit_log`. None if no replica of the group runs here, or if a quorum is heard, whose
    /// next leader may overwrite the entries.
    pub(crate) fn commit_log(&mut self, group: GroupId) -> Option<Index> {
        let hears = |id| self.common.pulses.hears(id);
        let slot =
            self.slots.get_mut(&group).filter(|s| !s.replica.node().is_quorum_with(hears))?;
        slot.sleep.rouse();
        self.queue.push(slot);
        Some(slot.replica.node_mut().commit_log())
    }

    /// The log cannot read a record of this replica, so the replica writes its whole state again.
    pub(crate) fn rewrite(&mut self, id: ReplicaId) {
        if let Some(slot) = self.slots.get_mut(&id.group).filter(|slot| slot.id == id) {
            slot.replica.node_mut().rewrite();
            slot.sleep.rouse();
            self.queue.push(slot);
        }
    }

    /// Something was posted to the port of this replica.
    pub(crate) fn notify(&mut self, group: GroupId) {
        if let Some(slot) = self.slots.get_mut(&group) {
            self.queue.push_called(slot);
        }
    }

    /// Sends a request or a response to another node with the next turn.
    pub(crate) fn send(&mut self, node: RaftId, group: GroupId, rpc: Rpc) {
        self.common.bundles.push(node, group, Item::Rpc(rpc));
    }

    /// Every write up to this number is durable.
    pub(crate) fn on_persisted(&mut self, number: u64) {
        while let Some(batches) = self.common.writes.take_durable(number, self.common.pulses.tick) {
            for Awaited { replica: id, number, acknowledgements, clock } in batches {
                let Some(slot) = self.slots.get_mut(&id.group).filter(|slot| slot.id == id) else {
                    continue;
                };

                let pulses = &self.common.pulses;
                let is_recent = pulses.clock.abs_diff(clock) <= pulses.tick_millis;
                for mut message in acknowledgements {
                    // After a slow write, its report of this node's clock is out of date (R29).
                    message.vitals.take_if(|_| !is_recent);
                    self.common.bundles.push_raft(id.group, message);
                }

                slot.durable = Some(number);
                if !slot.deferrable.persisted {
                    self.queue.push(slot);
                }
            }
        }
    }

    /// The driver has measured the log's disk. Each replica learns of it in its next step.
    pub(crate) fn on_free_space(&mut self, space: FreeSpace) {
        self.common.measured.set_space(space);
    }

    /// As [`MultiRaft::on_free_space`], for the other resources.
    pub(crate) fn on_resources(&mut self, resources: Resources) {
        self.common.measured.set_resources(resources);
    }

    /// As [`MultiRaft::on_free_space`], for the disks of the Stores.
    pub(crate) fn on_volumes(&mut self, volumes: BTreeMap<Volume, FreeSpace>) {
        self.common.measured.set_volumes(volumes);
    }

    /// Sets the disk that the Store of a replica writes to, before its first step.
    pub(crate) fn set_volume(&mut self, group: GroupId, volume: Option<StoreVolume>) {
        if let Some(slot) = self.slots.get_mut(&group) {
            slot.volume = volume;
        }
    }

    /// The process of another node has exited. This may be false.
    pub(crate) fn on_exited(&mut self, node: RaftId) {
        if !zoo::has(Bug::RestartUnnoticed) {
            self.common.pulses.silence(node);
        }
    }

    /// Sets this node's clocks. Call it first in each turn.
    pub(crate) fn set_clock(&mut self, now: Now) {
        self.common.pulses.uptime = now.uptime;
        self.common.pulses.clock = now.wall_millis;
    }

    /// Takes a bundle of another node, whose handshake has shown who it is.
    pub(crate) fn receive(&mut self, node: RaftId, bundle: &Message, out: &mut Output) {
        let is_current = self.common.pulses.receive(node, bundle::header(bundle));
        // The items of a new start must not be undone by the news that the former one has ended.
        self.spread_news(out);
        for (group, item) in bundle::items(bundle).filter(|_| is_current) {
            match item {
                Item::Raft(message) => self.on_message(node, group, message),
                Item::Signal(signal) => self.on_signal(node, group, signal),
                Item::Rpc(Rpc::Call { id, .. }) if !self.repeats.admit(node, id) => {}
                Item::Rpc(rpc) => out.rpcs.push((node, group, rpc)),
            }
        }
    }

    fn on_message(&mut self, node: RaftId, group: GroupId, message: Message) {
        let is_for = |slot: &&mut Box<Slot>| slot.id.raft_id == message.to();
        let Some(slot) = self.slots.get_mut(&group).filter(is_for) else { return };

        let is_genuine = node_of(message.from()) == node;
        if !is_genuine {
            return;
        }
        let is_urgent = !slot.deferrable.includes(&message);
        let is_kept = self.common.waiting.push(&mut slot.messages, message);
        if is_kept && is_urgent {
            self.queue.push(slot);
        }
    }

    fn on_signal(&mut self, node: RaftId, group: GroupId, signal: Signal) {
        let slot = self.slots.get_mut(&group);
        let answer = match signal {
            Signal::Absent => Some(Signal::Noted),
            Signal::Offer(_) | Signal::Wake => slot.is_none().then_some(Signal::Absent),
            Signal::Noted => return self.wakes.on_noted(group, node),
            Signal::Accept(_) | Signal::Started => None,
        };
        if let Some(answer) = answer {
            self.common.bundles.push(node, group, Item::Signal(answer));
        }
        if let Some(slot) = slot {
            slot.on_signal(node, signal);
            self.queue.push(slot);
        }
    }

    /// Runs one turn. The caller must call [`MultiRaft::set_clock`] first, carry out `out`, and pass
    /// the number of the write to [`MultiRaft::on_persisted`] once that is durable.
    pub(crate) fn step(&mut self, now: Now, out: &mut Output) {
        if now.uptime >= self.next_tick {
            self.tick(now, out);
        }
        self.spread_news(out);

        let steps = self.queue.ready().min(STEPS_PER_TURN) + self.ticking.len().min(STEPS_PER_TURN);
        self.common.is_overloaded = self.queue.admit(steps, &mut self.slots);
        for _ in 0..self.queue.ready().min(STEPS_PER_TURN) {
            if let Some(group) = self.queue.pop() {
                self.run(group, Cause::Input);
            }
        }
        for _ in 0..self.ticking.len().min(STEPS_PER_TURN) {
            if let Some(group) = self.ticking.pop() {
                self.run(group, Cause::Tick);
            }
        }
        self.grant_trims();

        let common = &mut self.common;
        common.measured.end_turn();
        common.bundles.take(&mut out.bundles);
        if common.protocol > self.announced {
            self.announced = common.protocol;
            out.protocol = Some(common.protocol);
        }
        out.write = common.writes.take(common.pulses.tick);
    }

    /// The first step at this time or later ticks.
    pub(crate) fn next_tick(&self) -> Uptime {
        self.next_tick
    }

    /// When the driver must call [`MultiRaft::step`] although there is no input. It may be past.
    pub(crate) fn deadline(&self) -> Uptime {
        if self.queue.is_empty() && self.ticking.is_empty() { self.next_tick } else { Uptime::ZERO }
    }

    pub(crate) fn is_disk_stalled(&self) -> bool {
        self.common.is_disk_stalled()
    }

    /// How many replicas run, and how many of them are awake.
    pub(crate) fn counts(&self) -> (usize, usize) {
        (self.slots.len(), self.awake.len())
    }

    fn heard(&self) -> Vec<(RaftId, Readiness)> {
        [self.common.pulses.heard(), vec![(self.node, self.common.pulses.readiness)]].concat()
    }

    fn pulse_all(&mut self) {
        let common = &mut self.common;
        // Sleeping followers notice a stalled disk only by the missing pulse (R12).
        if !common.is_disk_stalled() {
            self.nodes.iter().for_each(|node| common.bundles.pulse(*node, common.pulses.beat()));
        }
    }

    /// The leaders that have appended the most entries per second since the last call.
    fn count_busiest(&mut self) -> Vec<(GroupId, u64)> {
        let millis = self.common.election_tick * self.common.pulses.tick_millis;
        let mut busiest = Vec::new();
        for group in &self.awake {
            let Some(slot) = self.slots.get_mut(group) else { continue };
            let node = slot.replica.node();
            let last_index = node.is_leader().then(|| node.position().index);
            let counted = std::mem::replace(&mut slot.counted, last_index);
            let Some((now, before)) = last_index.zip(counted) else { continue };

            let entries = now.saturating_sub(before);
            if entries > 0 {
                busiest.push((*group, (entries * 1000).div_ceil(millis.max(1))));
            }
        }

        busiest.sort_by_key(|(_, rate)| std::cmp::Reverse(*rate));
        busiest.truncate(BUSIEST);
        busiest
    }

    fn tick(&mut self, now: Now, out: &mut Output) {
        // A pause counts as one tick (H15): missed ticks are not made up for, and the next tick is
        // at least a quarter period away.
        self.next_tick = (self.next_tick + self.period).max(now.uptime + self.period / 4);
        self.common.pulses.tick(self.awake.len());
        self.common.pulses.name_next_silent(&self.nodes);

        let (is_full, has_filled) = self.common.measured.check_disks();
        let readiness = if is_full { Readiness::Full } else { Readiness::Ready };
        // Announce a changed readiness. A node that is stopping stays so.
        if ![readiness, Readiness::Stopping].contains(&self.common.pulses.readiness) {
            self.common.pulses.readiness = readiness;
            self.wake_outdated();
            out.heard = Some(self.heard());
        }
        if has_filled {
            self.wake_leaders();
        }

        self.pulse_all();
        if self.common.pulses.tick.is_multiple_of(self.common.election_tick) {
            out.busiest = Some(self.count_busiest());
        }

        let common = &mut self.common;
        common.waiting.shrink(self.awake.len());
        // While all logs together are too large, a busy replica trims its log if that has more than
        // half of the average size for each replica that is awake.
        let share = common.log_bytes / (2 * self.awake.len().max(1) as u64);
        common.share_of_log =
            (common.log_bytes > self.max_log_bytes).then(|| share.max(TRIM_BYTES));
        common.straggler_bytes = self.max_log_bytes / self.awake.len().max(1) as u64;

        self.wake_due(now);
        match self.common.pulses.tick_targets(self.ticked, self.leaderless.len()) {
            TickTargets::All if self.ticking.is_empty() => {
                self.ticked = self.common.pulses.tick;
                self.ticking.extend(self.awake.iter().rev());
            }
            TickTargets::Leaderless if self.ticking.is_empty() => {
                self.ticking.extend(&self.leaderless)
            }
            TickTargets::All | TickTargets::Leaderless | TickTargets::Nobody => {}
        }
    }

    /// Steps one replica, and updates the sets that list it.
    fn run(&mut self, group: GroupId, cause: Cause) {
        let Some(slot) = self.slots.get_mut(&group) else { return };
        let ticks = cause == Cause::Tick;
        let was_awake = slot.sleep.since.is_none();
        let alarm = slot.alarm;
        let due = slot.take_ticks(ticks && was_awake);
        if ticks && !due.any() {
            return;
        }

        // Only a step for input has taken the replica out of the queue.
        slot.queued.is_ready &= cause != Cause::Input;
        let runs = slot.step(&mut self.common, due);
        self.wakes.move_alarm(group, alarm, slot.alarm);
        if !runs {
            return self.remove(group);
        }

        self.wakes.on_stepped(slot);
        self.replays.set(group, slot.replica.node().replay_hold());
        if due.any() || slot.sleep.since.is_some() {
            self.comparisons.schedule(slot, self.common.pulses.tick, self.common.election_tick);
        }

        if was_awake != slot.sleep.since.is_none() {
            if was_awake {
                self.awake.remove(&group);
            } else {
                self.awake.insert(group);
            }
            slot.port.set_awake(!was_awake);
        }
        let is_leaderless = slot.sleep.since.is_none() && slot.replica.node().leader_raft_id() == 0;
        if std::mem::replace(&mut slot.is_leaderless, is_leaderless) != is_leaderless {
            if is_leaderless {
                self.leaderless.insert(group);
            } else {
                self.leaderless.remove(&group);
            }
        }

        if slot.replica.has_backlog() {
            self.queue.push(slot);
        }
    }

    /// Lets waiting replicas trim their logs, up to [`MAX_TRIMMING`] at a time.
    fn grant_trims(&mut self) {
        let common = &mut self.common;
        while common.trimming < MAX_TRIMMING
            && let Some(group) = common.trim_queue.pop_front()
        {
            if let Some(slot) = self.slots.get_mut(&group).filter(|s| s.trim == Trim::Waits) {
                slot.trim = Trim::Runs { until: common.pulses.tick + common.election_tick };
                slot.replica.node_mut().trim();
                common.trimming += 1;
                self.queue.push(slot);
            }
        }
    }
}
