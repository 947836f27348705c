//! Wakes sleeping replicas for the events that no message of their own group announces (R43).
//!
//! `MultiRaft` calls `spread_news` when the pulses show a change of another node, and `wake_due` on
//! each tick. An *alarm* is a time at which a sleeping replica must wake. An *absence* is the
//! notice to the followers that their leader no longer leads.
//!
//! | event | what wakes |
//! | --- | --- |
//! | a node goes silent, or has restarted | the followers of its leaders, which then campaign in order; leaders that have lost their quorum, which step down; replicas without a leader, for their health; the other leaders, a few hundred on each tick |
//! | a node comes back | replicas without a leader at once; leaders a few hundred on each tick |
//! | a node has become steady | the leaders that are to return their leadership to it, a few hundred on each tick |
//! | a disk of this node becomes full | its leaders, a few hundred on each tick |
//! | a node has disk space again | the leaders that have not raised their versions, a few hundred on each tick |
//! | the snapshot file of a database is no longer needed | its replica, which deletes it |
//! | a leader stops or steps down, and its node keeps running | its followers, which are told until each has answered |
//! | a timer of a state is due, or this node's clock has jumped | the leader |
//! | a comparison of states is due | the leader, a few on each tick |
//! | the grace period after this node's start ends | replicas without a leader, which then report the silent members |

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::bundle::{Item, Signal};
use super::pulses::{News, Readiness};
use super::slot::Slot;
use super::{Cause, MultiRaft, Output, node_of};
use crate::base::zoo::{self, Bug};
use crate::consensus::node::event::Event;
use crate::consensus::replica::{Now, Uptime};
use crate::storage::log::shared::GroupId;
use crate::types::RaftId;

/// The most leaders that one tick wakes because a node is back.
const WAKES_PER_TICK: usize = 500;
/// For how many election timeouts a leader's absence is told. A node that has received nothing for
/// that long has found this one silent.
const ABSENCE_TIMEOUTS: u64 = 10;
/// The wall clock has jumped if it has gained or lost this much against the uptime.
const JUMP: Duration = Duration::from_secs(1);

/// The replicas that are to be woken later, here or on other nodes.
#[derive(Debug, Default)]
pub(super) struct Wakes {
    /// The sleeping leaders that wake on one of the next ticks.
    leaders: BTreeSet<GroupId>,
    /// The sleeping replicas that must wake, by the time on this node's clock.
    alarms: BTreeSet<(u64, GroupId)>,
    /// The two clocks when the alarms were last known to fit the wall clock.
    clocks: Option<(Uptime, u64)>,
    /// For each leader that has stopped or stepped down here: for how many ticks that has been told,
    /// and the nodes that have not answered yet.
    absences: BTreeMap<GroupId, (u64, Vec<RaftId>)>,
}

impl Wakes {
    pub(super) fn move_alarm(&mut self, group: GroupId, before: Option<u64>, now: Option<u64>) {
        if before != now {
            if let Some(at) = before {
                self.alarms.remove(&(at, group));
            }
            self.alarms.extend(now.filter(|_| !zoo::has(Bug::AlarmLost)).map(|at| (at, group)));
        }
    }

    pub(super) fn on_removed(&mut self, slot: &Slot) {
        self.move_alarm(slot.id.group, slot.alarm, None);
        if slot.has_led {
            self.tell_absence(slot);
        }
    }

    /// Notices that a replica has stepped down without a successor, or knows a leader again.
    pub(super) fn on_stepped(&mut self, slot: &mut Slot) {
        let node = slot.replica.node();
        let has_led = std::mem::replace(&mut slot.has_led, node.is_leader());
        if node.leader_raft_id() != 0 {
            self.forget_absence(slot.id.group);
        } else if has_led && !zoo::has(Bug::AbdicationUntold) {
            self.tell_absence(slot);
        }
    }

    fn tell_absence(&mut self, slot: &Slot) {
        let nodes = slot.replica.node().others().filter(|_| !zoo::has(Bug::AbsenceUntold));
        self.absences.insert(slot.id.group, (0, nodes.map(node_of).collect()));
    }

    pub(super) fn on_noted(&mut self, group: GroupId, node: RaftId) {
        if let Some((_, nodes)) = self.absences.get_mut(&group) {
            nodes.retain(|other| *other != node);
        }
    }

    pub(super) fn forget_absence(&mut self, group: GroupId) {
        self.absences.remove(&group);
    }

    /// Takes the replicas whose alarms are due, or may be: after a jump of the clock, all of them.
    fn take_alarms(&mut self, now: Now) -> Vec<GroupId> {
        let (uptime, wall) = *self.clocks.get_or_insert((now.uptime, now.wall_millis));
        let expected = Duration::from_millis(wall) + now.uptime.saturating_sub(uptime);
        let has_jumped = expected.abs_diff(Duration::from_millis(now.wall_millis)) > JUMP;
        self.clocks.take_if(|_| has_jumped);

        let mut due = Vec::new();
        while self.alarms.first().is_some_and(|(at, _)| has_jumped || *at <= now.wall_millis) {
            due.extend(self.alarms.pop_first().map(|(_, group)| group));
        }
        due
    }
}

impl MultiRaft {
    /// Tells the replicas which nodes have gone or come back.
    pub(super) fn spread_news(&mut self, out: &mut Output) {
        if self.common.pulses.news.is_empty() {
            return;
        }
        for (node, news) in std::mem::take(&mut self.common.pulses.news) {
            match news {
                News::Gone => {
                    self.on_gone(node);
                    self.renew_returns(node);
                    out.lost.push(node);
                }
                News::Back if zoo::has(Bug::ReturnUnnoticed) => {}
                News::Back => self.on_back(node),
                News::Declines => self.renew_returns(node),
                News::Filled => {
                    // Wake the leaders with a member on that node. A leader that still sleeps would
                    // not know of the full disk, and would accept a command that takes the reserve
                    // of a quorum (R19).
                    let leaders = self.slots.values().filter(|s| s.replica.node().is_leader());
                    let due = leaders.filter(|s| s.volume.is_some() && s.member_on(node).is_some());
                    self.wakes.leaders.extend(due.map(|slot| slot.id.group));
                }
                News::Steady => {
                    let due = self.slots.values().filter(|s| s.back.awaits(s.replica.node(), node));
                    self.wakes.leaders.extend(due.map(|slot| slot.id.group));
                    self.wake_outdated();
                }
            }
        }
        out.heard = Some(self.heard());
    }

    /// The leaders of a node whose disk has become full must wake to hand over.
    pub(super) fn wake_leaders(&mut self) {
        let leaders = self.slots.values().filter(|s| s.replica.node().leads_others());
        self.wakes.leaders.extend(leaders.map(|slot| slot.id.group));
    }

    /// Wakes the leaders that have not raised their groups to the agreed versions. A full disk may
    /// have kept them from that, and they have fallen asleep since.
    pub(super) fn wake_outdated(&mut self) {
        let leaders = self.slots.values().filter(|s| s.replica.node().leads_below_agreed());
        self.wakes.leaders.extend(leaders.map(|slot| slot.id.group));
    }

    fn renew_returns(&mut self, node: RaftId) {
        let prefers = |slot: &&mut Box<Slot>| node_of(slot.replica.node().preferred()) == node;
        self.slots.values_mut().filter(prefers).for_each(|slot| slot.back.renew());
    }

    /// Wakes all leaders, and has them transfer their leadership, because the node stops.
    pub(crate) fn hand_over(&mut self) {
        self.common.pulses.readiness = Readiness::Stopping;
        // The others must know that first, or they would return the leaderships at once.
        self.pulse_all();

        // The successor is chosen by the acknowledgements, of which some may wait for a step. So
        // may the digests of the last replies.
        let waiting =
            self.slots.values().filter(|s| !s.messages.is_empty() || s.sleep.since.is_none());
        let groups = Vec::from_iter(waiting.map(|slot| slot.id.group));
        for group in groups {
            self.run(group, Cause::HandOver);
        }

        let leaders = self.slots.values_mut().filter(|slot| slot.replica.node().leads_others());
        for slot in leaders.filter(|_| !zoo::has(Bug::StopWithoutHandover)) {
            self.common.handing.insert(slot.id.group);
            slot.sleep.rouse();
            self.queue.push(slot);
        }
    }

    /// Whether no transfer of [`MultiRaft::hand_over`] is left.
    pub(crate) fn has_handed_over(&self) -> bool {
        self.common.handing.is_empty()
    }

    /// Another node has become silent, or has restarted.
    fn on_gone(&mut self, node: RaftId) {
        let hears = |id| self.common.pulses.hears(id) || zoo::has(Bug::MinorityLeads);
        for slot in self.slots.values_mut() {
            let own = slot.replica.node();
            let peer = slot.member_on(node);
            let is_asleep = slot.sleep.since.is_some();
            // `Some`: this replica leads, and has a member on that node.
            let has_input = match peer.filter(|_| own.is_leader()) {
                // The silence has lasted as long as check-quorum would wait.
                Some(_) if !own.is_quorum_with(hears) => {
                    slot.replica.node_mut().step_down();
                    slot.sleep.rouse();
                    true
                }
                // An awake leader is told at once: it may be about to sleep, or be streaming
                // entries that are lost.
                Some(peer) if !is_asleep => {
                    slot.events.push(Event::Unreachable { peer });
                    true
                }
                Some(_) => {
                    self.wakes.leaders.insert(slot.id.group);
                    false
                }
                // It sleeps without a quorum, and its status must name this member, too.
                None if peer.is_some() && is_asleep && own.leader_raft_id() == 0 => {
                    slot.sleep.rouse();
                    true
                }
                None => !zoo::has(Bug::SilenceUnnoticed) && slot.lose_leader_on(node),
            };
            if has_input {
                self.queue.push(slot);
            }
        }
    }

    /// A node that was silent is heard again.
    fn on_back(&mut self, node: RaftId) {
        // A node that comes back needs a pulse before it can elect or call anything.
        if !self.common.is_disk_stalled() {
            self.common.bundles.pulse(node, self.common.pulses.beat());
        }
        for slot in self.slots.values_mut().filter(|slot| slot.member_on(node).is_some()) {
            if slot.replica.node().leader_raft_id() == 0 {
                slot.contact_peers();
                self.queue.push(slot);
            } else if slot.replica.node().is_leader() {
                self.wakes.leaders.insert(slot.id.group);
            }
        }
    }

    /// Wakes the replicas that are due, and repeats the notices of absent leaders. Call it on each
    /// tick.
    pub(super) fn wake_due(&mut self, now: Now) {
        let mut due = self.wakes.take_alarms(now);
        due.extend((0..WAKES_PER_TICK).map_while(|_| self.wakes.leaders.pop_first()));
        due.extend(self.comparisons.grant(&mut self.slots, self.common.pulses.tick));
        for group in due {
            if let Some(slot) = self.slots.get_mut(&group) {
                self.wakes.move_alarm(group, slot.alarm.take(), None);
                slot.sleep.rouse();
                self.queue.push(slot);
            }
        }

        let common = &mut self.common;
        self.wakes.absences.retain(|group, (age, nodes)| {
            // A silent node may still hear this one, so it is told, too, but less often.
            let tells_all = age.is_multiple_of(common.election_tick);
            for node in nodes.iter().filter(|node| tells_all || common.pulses.hears(**node)) {
                common.bundles.push(*node, *group, Item::Signal(Signal::Absent));
            }
            *age += 1;
            !nodes.is_empty() && *age < ABSENCE_TIMEOUTS * common.election_tick
        });
    }
}
