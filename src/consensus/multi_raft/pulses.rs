//! Which other nodes are heard. Nodes watch each other, so that sleeping groups need not (R43).
//!
//! Each node sends a pulse to every other one on each tick, unless its disk is stalled. A node is
//! *silent* until its first pulse, after an election timeout without one, and once its process has
//! exited. The timeout is counted in own ticks, so a pause of this process silences no peer (H15).
//! A pulse is never a heartbeat: it confirms no leader and no read.
//!
//! A pulse also carries the sender's *pace*: it ticks its replicas only on every so many ticks, or
//! the heartbeats of thousands of them would leave no time for commands. All nodes keep the slowest
//! pace, so that no follower's election timeout runs faster than its leader's heartbeats. A few
//! replicas without a leader are exempt, so that a second round of an election does not wait.
//!
//! A pulse names one of the nodes that its sender does not hear. If this node hears both, the link
//! between them is broken, and neither is steady until it works again (R45).
//!
//! While a restarted node starts thousands of replicas, the pace is slower still. Their first
//! commands need no tick, so the heartbeats that let them fall asleep can wait.

use std::collections::BTreeMap;

use super::node_of;
use crate::base::zoo::{self, Bug};
use crate::consensus::node::health::failure_detector::UNREACHABLE_TIMEOUTS;
use crate::consensus::replica::Uptime;
use crate::types::RaftId;

/// The numbers of awake replicas at which the pace grows by one. It stays the same from 750 to
/// 4,000, because a failover wakes thousands, and their elections run at this pace.
const PACE_STEPS: [usize; 9] = [250, 500, 750, MANY_AWAKE, 5000, 6000, 7000, 8000, 9000];
const MANY_AWAKE: usize = 4000;
/// The pace is multiplied by this while many replicas are awake, and many have just started.
const STARTUP_FACTOR: u64 = 4;
/// That happens only in the first so many election timeouts of a node, so new groups cannot prolong it.
const STARTUP_TIMEOUTS: u64 = 20;
/// The least value of `Pulses::recent_starts` that counts as many: about seven starts on each tick.
const MANY_STARTS: u64 = 50;

/// A node is *steady* once it has been heard and ready for this many election timeouts.
pub(crate) const STEADY_TIMEOUTS: u32 = 5;

/// Which of the awake replicas get a tick of their node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TickTargets {
    All,
    Leaderless,
    Nobody,
}

/// Whether a node takes leaderships and replicas.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Readiness {
    #[default]
    Ready,
    Stopping,
    /// Its disk is nearly full.
    Full,
}

/// What a pulse says.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Beat {
    /// The sender's clock, in milliseconds since 1970.
    pub(super) clock: u64,
    pub(super) pace: u64,
    pub(super) readiness: Readiness,
    /// One of the nodes that the sender does not hear, in turn; 0: none.
    pub(super) silent: RaftId,
}

/// A change in what is known about another node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum News {
    /// It has become silent, or a later start of it has shown that its process has ended.
    Gone,
    /// It was silent, and has sent a pulse.
    Back,
    /// It is heard, and is no longer ready. Or one of its links was broken.
    Declines,
    /// Its disk has become nearly full.
    Filled,
    Steady,
}

#[derive(Debug, Default)]
struct Peer {
    /// The highest boot counter in its bundles.
    boot: u64,
    /// None while it is silent.
    pulse: Option<Pulse>,
    /// For how many ticks it has been heard and ready.
    ready_ticks: u64,
    /// The first and the last tick of the latest run of pulses that show a broken link of it.
    suspected: Option<(u64, u64)>,
    /// One of its links has been broken since it was last steady.
    was_cut_off: bool,
}

#[derive(Clone, Copy, Debug)]
struct Pulse {
    beat: Beat,
    /// This node's clock at the arrival, in milliseconds since 1970.
    arrived_millis: u64,
    /// This node's tick at the arrival.
    arrived_tick: u64,
}

/// The other nodes, by their raft ids in group 0.
#[derive(Debug)]
pub(super) struct Pulses {
    peers: BTreeMap<RaftId, Peer>,
    /// The ticks of this node, and its clock in milliseconds since 1970.
    pub(super) tick: u64,
    pub(super) clock: u64,
    pub(super) uptime: Uptime,
    /// The pace that this node's own load needs.
    pace: u64,
    /// Counts the replicas that start on this node, and loses an eighth on each tick.
    pub(super) recent_starts: u64,
    /// The readiness of this node.
    pub(super) readiness: Readiness,
    /// The silent node that this node's pulses name, as [`Beat::silent`].
    silent: RaftId,
    /// The election timeout in ticks, and a tick in milliseconds.
    timeout: u64,
    pub(super) tick_millis: u64,
    /// The changes that the replicas have not been told of yet, in order.
    pub(super) news: Vec<(RaftId, News)>,
}

impl Pulses {
    pub(super) fn new(timeout: u64, tick_millis: u64) -> Self {
        Self {
            peers: BTreeMap::new(),
            tick: 0,
            clock: 0,
            uptime: Uptime::ZERO,
            pace: 1,
            recent_starts: 0,
            readiness: Readiness::Ready,
            silent: 0,
            timeout,
            tick_millis,
            news: Vec::new(),
        }
    }

    /// The pulse of this node.
    pub(super) fn beat(&self) -> Beat {
        Beat { clock: self.clock, pace: self.pace, readiness: self.readiness, silent: self.silent }
    }

    /// Has the pulses name the next of these nodes that is silent.
    pub(super) fn name_next_silent(&mut self, nodes: &[RaftId]) {
        let silent = || nodes.iter().copied().filter(|node| !self.hears(*node));
        let later = silent().filter(|node| *node > self.silent).min();
        self.silent = later.or_else(|| silent().min()).unwrap_or(0);
    }

    /// Records the header of a bundle. Returns false if an earlier start of the node has sent it.
    pub(super) fn receive(&mut self, node: RaftId, (boot, beat): (u64, Option<Beat>)) -> bool {
        let known = self.peers.entry(node).or_default().boot;
        if boot < known {
            return false;
        }
        if boot > known && !zoo::has(Bug::RestartUnnoticed) {
            self.silence(node);
        }

        let peer = self.peers.entry(node).or_default();
        peer.boot = boot;
        let Some(beat) = beat else { return true };
        let pulse = Pulse { beat, arrived_millis: self.clock, arrived_tick: self.tick };
        let before = peer.pulse.replace(pulse);
        if before.is_none_or(|before| before.beat.readiness != beat.readiness) {
            peer.ready_ticks = 0;
            let is_back = before.is_none() || beat.readiness == Readiness::Ready;
            self.news.push((node, if is_back { News::Back } else { News::Declines }));
            if beat.readiness == Readiness::Full {
                self.news.push((node, News::Filled));
            }
        }

        // If this node hears a node that the sender does not, the link between those two is broken.
        if self.hears(beat.silent) {
            [node, beat.silent].into_iter().for_each(|end| self.suspect_link_of(end));
        }
        true
    }

    /// Records a pulse that shows a broken link of this node. Such pulses form a *run* while they
    /// are at most an election timeout apart.
    fn suspect_link_of(&mut self, node: RaftId) {
        let Some(peer) = self.peers.get_mut(&node) else { return };
        let run = peer.suspected.filter(|(_, last)| self.tick - last <= self.timeout);
        let first = run.map_or(self.tick, |(first, _)| first);
        peer.suspected = Some((first, self.tick));
        // The link counts as broken once the run has lasted for 1.5 election timeouts. Up to one
        // timeout proves nothing, because the nodes notice the exit of another node that far apart.
        // After two, leaders already leave a broken link.
        if self.tick - first > self.timeout * 3 / 2 {
            peer.ready_ticks = 0;
            peer.was_cut_off = true;
        }
    }

    /// The node counts as silent until its next pulse.
    pub(super) fn silence(&mut self, node: RaftId) {
        if self.peers.get_mut(&node).and_then(|peer| peer.pulse.take()).is_some() {
            self.news.push((node, News::Gone));
        }
    }

    /// Counts a tick, at which this many replicas are awake.
    pub(super) fn tick(&mut self, awake: usize) {
        self.tick += 1;
        // The pace is 1, plus one for each step that is reached: with 600 awake replicas it is 3.
        self.pace = self.timeout.min(1 + PACE_STEPS.partition_point(|step| *step <= awake) as u64);
        let is_early = self.tick <= STARTUP_TIMEOUTS * self.timeout;
        if is_early && awake >= MANY_AWAKE && self.recent_starts >= MANY_STARTS {
            self.pace *= STARTUP_FACTOR;
        }
        self.recent_starts = self.recent_starts * 7 / 8;

        for (node, peer) in &mut self.peers {
            if peer.pulse.take_if(|pulse| self.tick - pulse.arrived_tick > self.timeout).is_some() {
                self.news.push((*node, News::Gone));
            }

            let is_ready = peer.pulse.is_some_and(|pulse| pulse.beat.readiness == Readiness::Ready);
            peer.ready_ticks = if is_ready { peer.ready_ticks + 1 } else { 0 };
            if peer.ready_ticks == u64::from(STEADY_TIMEOUTS) * self.timeout {
                // The leaders on that node have left it by transfers, after which no leadership
                // returns by itself (`leaders`). `Declines` makes the returns owed.
                if std::mem::take(&mut peer.was_cut_off) {
                    self.news.push((*node, News::Declines));
                }
                self.news.push((*node, News::Steady));
            }
        }
    }

    /// On every how many ticks the replicas tick: at least once in an election timeout, or in
    /// [`STARTUP_FACTOR`] of them while a node starts its replicas.
    pub(super) fn common_pace(&self) -> u64 {
        let others = self.peers.values().filter_map(|peer| Some(peer.pulse?.beat.pace));
        others.fold(self.pace, u64::max).min(self.timeout * STARTUP_FACTOR)
    }

    /// Decides on the current tick. `last` is the one that all replicas have last got, and
    /// `leaderless` counts those that are awake and know no leader.
    pub(super) fn tick_targets(&self, last: u64, leaderless: usize) -> TickTargets {
        let pace = self.common_pace();
        // During a startup, elections still get a tick in each election timeout.
        let elections_are_due = pace > self.timeout && self.tick.is_multiple_of(self.timeout);
        if self.tick >= last + pace {
            TickTargets::All
        } else if leaderless < PACE_STEPS[0] || elections_are_due {
            TickTargets::Leaderless
        } else {
            TickTargets::Nobody
        }
    }

    /// The ticks that are left of the grace period after this node's start. The other nodes may
    /// still be starting, so a replica that sleeps without a leader reports no member as silent
    /// earlier than one that is awake would.
    pub(super) fn grace_ticks(&self) -> u64 {
        (UNREACHABLE_TIMEOUTS * self.timeout).saturating_sub(self.tick)
    }

    /// Whether the node of this replica is heard.
    pub(super) fn hears(&self, replica: RaftId) -> bool {
        self.clock_of(replica).is_some()
    }

    /// Whether the node of this replica is heard, and ready.
    pub(super) fn may_lead(&self, replica: RaftId) -> bool {
        let pulse = self.peers.get(&node_of(replica)).and_then(|peer| peer.pulse);
        pulse.is_some_and(|pulse| pulse.beat.readiness == Readiness::Ready)
    }

    pub(super) fn is_steady(&self, replica: RaftId) -> bool {
        let is_long = |peer: &Peer| peer.ready_ticks >= u64::from(STEADY_TIMEOUTS) * self.timeout;
        self.may_lead(replica) && self.peers.get(&node_of(replica)).is_some_and(is_long)
    }

    /// The other nodes that are heard.
    pub(super) fn heard(&self) -> Vec<(RaftId, Readiness)> {
        let heard = |(node, peer): (&RaftId, &Peer)| Some((*node, peer.pulse?.beat.readiness));
        self.peers.iter().filter_map(heard).collect()
    }

    /// An estimate of the clock on the node of this replica, which a jump of the own clock does not
    /// affect (R29). None if that node is silent.
    pub(super) fn clock_of(&self, replica: RaftId) -> Option<u64> {
        let pulse = self.peers.get(&node_of(replica))?.pulse?;
        // Add the time since the pulse arrived. The ticks bound that time, in case this node's
        // clock has jumped ahead.
        let by_clock = self.clock.saturating_sub(pulse.arrived_millis);
        let by_ticks = (self.tick - pulse.arrived_tick + 1).saturating_mul(self.tick_millis);
        Some(pulse.beat.clock.saturating_add(by_clock.min(by_ticks)))
    }
}

#[test]
fn replicas_tick_at_the_pace_of_the_busiest_node_that_is_heard() {
    let mut pulses = Pulses::new(10, 100);
    pulses.tick(PACE_STEPS[0] - 1);
    assert_eq!(pulses.common_pace(), 1);
    pulses.tick(PACE_STEPS[1]);
    assert_eq!(pulses.common_pace(), 3);
    for (pace, common) in [(2, 3), (7, 7), (u64::MAX, 40)] {
        assert!(pulses.receive(2, (1, Some(Beat { clock: 5, pace, ..Beat::default() }))));
        assert_eq!(pulses.common_pace(), common);
    }
    pulses.silence(2);
    assert_eq!(pulses.common_pace(), 3);
}

#[test]
fn a_few_replicas_without_a_leader_get_the_ticks_that_the_others_skip() {
    use TickTargets::{All, Leaderless, Nobody};
    let mut pulses = Pulses::new(10, 100);
    let rounds = [(); 3].map(|()| {
        pulses.tick(PACE_STEPS[1]);
        [PACE_STEPS[0] - 1, PACE_STEPS[0]].map(|leaderless| pulses.tick_targets(0, leaderless))
    });
    assert_eq!(rounds, [[Leaderless, Nobody], [Leaderless, Nobody], [All, All]]);
}

#[test]
fn a_startup_slows_the_ticks_while_replicas_start_and_for_a_bounded_time() {
    let pace = |tick, awake, recent_starts| {
        let mut pulses = Pulses { tick, recent_starts, ..Pulses::new(10, 100) };
        [(); 2].map(|()| {
            pulses.tick(awake);
            pulses.common_pace()
        })
    };
    assert_eq!(pace(0, MANY_AWAKE - 1, 1000), [4, 4]);
    assert_eq!(pace(0, 10_000, MANY_STARTS), [40, 10]);
    assert_eq!(pace(STARTUP_TIMEOUTS * 10 - 1, 10_000, 1000), [40, 10]);

    let mut pulses = Pulses { tick: 8, recent_starts: 1000, ..Pulses::new(10, 100) };
    let targets = [(); 2].map(|()| {
        pulses.tick(10_000);
        pulses.tick_targets(0, 10_000)
    });
    assert_eq!(targets, [TickTargets::Nobody, TickTargets::Leaderless]);
}

#[test]
fn the_ends_of_a_broken_link_are_steady_only_after_it_works_again() {
    let mut pulses = Pulses::new(10, 100);
    let mut run = |ticks, silent| {
        for _ in 0..ticks {
            pulses.receive(2, (1, Some(Beat { clock: 5, silent, ..Beat::default() })));
            pulses.receive(3, (1, Some(Beat { clock: 5, ..Beat::default() })));
            pulses.tick(0);
        }
        let renews = pulses.news.drain(..).any(|news| news == (3, News::Declines));
        (pulses.is_steady(2), pulses.is_steady(3), renews)
    };
    assert_eq!(run(100, 4), (true, true, false), "node 4 is down");
    assert_eq!(run(11, 3), (true, true, false), "node 3 may have just exited");
    assert_eq!(run(100, 3), (false, false, false));
    assert_eq!(run(50, 0), (true, true, true));
}
