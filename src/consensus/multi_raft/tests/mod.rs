//! Nodes that are stepped by hand. Node 1 leads all groups.

#![expect(clippy::unwrap_used, reason = "tests")]

mod full_disks;
mod returns;

use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;

use super::*;
use crate::base::lock::lock;
use crate::call::reply::{Waiter, reply};
use crate::consensus::node::Node;
use crate::consensus::node::effect::{Effect, Job};
use crate::consensus::node::event::Work;
use crate::consensus::node::event::{Again, Applied, Event, Proposal, SnapshotEvent};
use crate::consensus::node::scrub_io::{FileId, Report};
use crate::consensus::replica::input::Input;
use crate::storage::log::Repair;
use crate::testing::stepped::disk::{Disk, membership, voters};
use crate::types::deadline::Deadline;
use crate::types::{MessageType, Position};

const NODES: [RaftId; 3] = [1, 2, 3];
const GROUPS: [GroupId; 3] = [1, 2, 3];

/// The inbox of a replica, and what its port has seen.
#[derive(Debug, Default)]
struct Seen {
    inbox: Input,
    steps: usize,
    applied: Index,
    snapshots: usize,
    /// The members that its published status calls unreachable.
    silent: Vec<RaftId>,
}

/// Its Store applies at once.
#[derive(Clone, Debug, Default)]
struct TestPort(Arc<Mutex<Seen>>);

impl Port for TestPort {
    fn collect(&mut self, empty: &mut Input) {
        empty.append(&mut lock(&self.0).inbox);
    }

    fn collect_completions(&mut self, empty: &mut Input) {
        empty.completions.append(&mut lock(&self.0).inbox.completions);
    }

    fn small_snapshot(&self, _: Position) -> Option<Bytes> {
        None
    }

    fn carry_out(&mut self, effect: Effect) {
        let seen = &mut *lock(&self.0);
        assert!(!matches!(effect, Effect::Fatal(_)), "{effect:?}");
        seen.snapshots += usize::from(matches!(effect, Effect::Store(Job::Capture { .. })));
        if let Effect::Store(Job::Sync { position }) = effect {
            seen.inbox.completions.push(Event::Snapshot(SnapshotEvent::Synced { position }));
        }
        if let Effect::Publish(status) = &effect {
            let silent = status.facts.members.iter().filter(|m| m.reachable == Some(false));
            seen.silent = silent.map(|m| m.id).collect();
        }
        let Effect::Store(Job::Apply(entries)) = effect else { return };
        for entry in entries {
            let index = entry.index;
            entry.replies.into_iter().for_each(|r| r.send(Ok(Applied { index, data: Vec::new() })));
            seen.applied = index;
            seen.inbox.completions.push(Event::Applied { index, batch: Work::default() });
        }
    }

    fn stepped(&mut self, _: &Node, _: bool) {
        lock(&self.0).steps += 1;
    }

    fn shrink(&mut self) {}

    fn set_awake(&mut self, _: bool) {}
}

struct Cluster {
    nodes: BTreeMap<RaftId, MultiRaft>,
    ports: BTreeMap<(RaftId, GroupId), TestPort>,
    /// The last write of each node, unless it is durable.
    unsynced: BTreeMap<RaftId, u64>,
    network: Vec<Message>,
    uptime: Uptime,
}

impl Cluster {
    fn new(config: &Config) -> Self {
        Self::of(config, &NODES).with_leaders()
    }

    /// No node has run yet. A turn takes the calls of one group, so a node is overloaded if two
    /// have calls.
    fn of(config: &Config, ids: &[RaftId]) -> Self {
        Self::of_stores(config, ids, None)
    }

    /// `applied` is that of [`Store::applied`](crate::Store::applied).
    fn of_stores(config: &Config, ids: &[RaftId], applied: Option<Index>) -> Self {
        let (nodes, ports, unsynced, network, uptime) = Default::default();
        let mut cluster = Self { nodes, ports, unsynced, network, uptime };
        let next_raft_id = ids.iter().max().unwrap() + 1;
        let members = membership(1, voters(ids), next_raft_id);
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        for &raft_id in ids {
            let mut multi = MultiRaft::new(config, raft_id, 1, 1);
            multi.set_nodes(ids.iter().copied().filter(|other| *other != raft_id).collect());
            for group in GROUPS {
                let boot = Disk::bootstrapped(raft_id, &members).boot(raft_id, applied);
                let mut node = Node::new(config, boot, raft_id, &logger).unwrap();
                node.set_hosted(1, group);
                let port = Box::new(cluster.ports.entry((raft_id, group)).or_default().clone());
                multi.insert(ReplicaId { group, raft_id }, Replica::new(node, config), port);
            }
            cluster.nodes.insert(raft_id, multi);
        }
        cluster
    }

    fn with_leaders(mut self) -> Self {
        self.settle();
        self.tick();
        // The first acknowledgement after a tick may carry a report.
        GROUPS.into_iter().for_each(|group| _ = self.write(group));
        self.ports.values().for_each(|port| lock(&port.0).steps = 0);
        self
    }

    /// Ends the process of a node. The others react in their next turn, without a timeout.
    fn kill(&mut self, node: RaftId) {
        self.nodes.remove(&node);
        self.nodes.values_mut().for_each(|other| other.on_exited(node));
    }

    fn leader_on(&self, node: RaftId) -> RaftId {
        self.nodes[&node].slots[&1].replica.node().leader_raft_id()
    }

    fn is_asleep(&self, node: RaftId) -> bool {
        self.nodes[&node].slots[&1].sleep.since.is_some()
    }

    fn seen(&self, node: RaftId, group: GroupId) -> MutexGuard<'_, Seen> {
        lock(&self.ports[&(node, group)].0)
    }

    fn node(&mut self, node: RaftId) -> &mut MultiRaft {
        self.nodes.get_mut(&node).unwrap()
    }

    fn now(&self) -> Now {
        Now { uptime: self.uptime, wall_millis: 1 + self.uptime.as_millis() as u64 }
    }

    /// The Raft messages of group 1 that are on their way to this node.
    fn messages_to(&self, node: RaftId) -> Vec<Message> {
        let items = self.network.iter().filter(|b| b.to() == node).flat_map(bundle::items);
        items
            .filter_map(|item| if let (1, Item::Raft(m)) = item { Some(m) } else { None })
            .collect()
    }

    fn turn(&mut self, node: RaftId) {
        let now = self.now();
        let (multi, mut out) = (self.nodes.get_mut(&node).unwrap(), Output::default());
        multi.set_clock(now);
        for bundle in self.network.extract_if(.., |bundle| bundle.to() == node) {
            multi.receive(bundle.from(), &bundle, &mut out);
        }
        multi.step(now, &mut out);
        self.network.append(&mut out.bundles);
        self.unsynced.extend(out.write.map(|write| (node, write.number)));
    }

    /// Makes the writes of this node durable, and runs its next turn.
    fn sync(&mut self, node: RaftId) {
        if let Some(number) = self.unsynced.remove(&node) {
            let now = self.now();
            self.node(node).set_clock(now);
            self.node(node).on_persisted(number);
        }
        self.turn(node);
    }

    fn settle(&mut self) {
        let has_work = |c: &Self| c.nodes.values().any(|node| node.deadline() <= c.uptime);
        while has_work(self) || !self.network.is_empty() || !self.unsynced.is_empty() {
            Vec::from_iter(self.nodes.keys().copied()).into_iter().for_each(|node| self.sync(node));
            self.network.retain(|bundle| self.nodes.contains_key(&bundle.to()));
        }
    }

    fn tick(&mut self) {
        self.uptime += Config::default().heartbeat;
        self.settle();
    }

    fn propose(&mut self, group: GroupId) -> Waiter<Applied> {
        let (reply, waiter) = reply(None);
        let data = vec![0; 1000].into();
        let proposal = Proposal::new(data, reply, Again::Never, Deadline::UNKNOWN);
        self.seen(1, group).inbox.requests.push(Event::Propose(proposal));
        self.node(1).notify(group);
        waiter
    }

    /// Returns the index of the entry.
    fn write(&mut self, group: GroupId) -> Index {
        let mut waiter = self.propose(group);
        self.settle();
        index(&mut waiter).unwrap()
    }

    /// Overloads the next turn of this node.
    fn overload(&mut self, node: RaftId) {
        [2, 3].into_iter().for_each(|group| self.node(node).notify(group));
    }
}

fn index(waiter: &mut Waiter<Applied>) -> Option<Index> {
    waiter.answer().map(|answer| answer.unwrap().index)
}

/// Proposes to group 1, and lets every node take the entry. No disk has it yet.
fn with_unsynced_entry(config: &Config) -> (Cluster, Waiter<Applied>) {
    let mut c = Cluster::new(config);
    let waiter = c.propose(1);
    NODES.into_iter().for_each(|node| c.turn(node));
    (c, waiter)
}

#[test]
fn r42_a_write_takes_four_steps_unless_the_lag_of_the_node_is_near_its_bound() {
    let tight = Config { max_apply_lag: 4000, ..Config::default() };
    for (config, steps) in [(Config::default(), [2, 1, 1]), (tight, [4, 2, 2])] {
        let (mut c, mut waiter) = with_unsynced_entry(&config);
        [1, 2, 1, 3, 1].into_iter().for_each(|node| c.sync(node));
        assert!(index(&mut waiter).is_some());
        assert_eq!(NODES.map(|node| c.seen(node, 1).steps), steps);
    }
}

#[test]
fn r2_an_entry_is_acknowledged_only_after_the_write_of_its_turn() {
    let (mut c, mut waiter) = with_unsynced_entry(&Config::default());
    c.sync(1);
    [2, 3, 1].into_iter().for_each(|node| c.turn(node));
    assert_eq!(index(&mut waiter), None);
    [2, 1].into_iter().for_each(|node| c.sync(node));
    assert!(index(&mut waiter).is_some());
}

#[test]
fn r42_a_leader_whose_disk_is_the_last_answers_without_a_tick() {
    for followers in [&[2][..], &[2, 3]] {
        let (mut c, mut waiter) = with_unsynced_entry(&Config::default());
        followers.iter().for_each(|node| c.sync(*node));
        c.turn(1);
        assert_eq!(index(&mut waiter), None);
        c.sync(1);
        assert!(index(&mut waiter).is_some(), "after the acknowledgements of {followers:?}");
    }
}

#[test]
fn r42_a_follower_applies_a_committed_entry_as_soon_as_its_disk_has_it() {
    let (mut c, mut waiter) = with_unsynced_entry(&Config::default());
    [2, 1].into_iter().for_each(|node| c.sync(node));
    let committed = index(&mut waiter).unwrap();
    let _next = c.propose(1);
    [1, 3].into_iter().for_each(|node| c.turn(node));
    assert!(c.seen(3, 1).applied < committed);
    c.sync(3);
    assert_eq!(c.seen(3, 1).applied, committed);
}

#[test]
fn r42_an_overloaded_node_finishes_entries_first_and_packs_the_calls_that_wait() {
    let (mut c, mut running) = with_unsynced_entry(&Config::default());
    c.sync(2);
    c.overload(1);
    let mut early = c.propose(1);
    c.sync(1);
    let first = index(&mut running).unwrap();
    let mut late = c.propose(1);
    c.settle();
    assert_eq!([index(&mut early), index(&mut late)], [Some(first + 1); 2]);
}

#[test]
fn r42_an_overloaded_follower_applies_by_its_next_tick() {
    let mut c = Cluster::new(&Config::default());
    let committed = c.write(1);
    let _next = c.propose(1);
    c.overload(2);
    NODES.into_iter().for_each(|node| c.turn(node));
    assert_eq!([2, 3].map(|node| c.seen(node, 1).applied), [committed - 1, committed]);
    c.settle();
    c.uptime += Config::default().heartbeat;
    c.turn(2);
    c.turn(1);
    c.overload(2);
    c.turn(2);
    assert_eq!(c.seen(2, 1).applied, committed + 1);
}

#[test]
fn r43_an_overloaded_leader_sends_every_third_heartbeat_to_a_member_that_acknowledges() {
    for (is_busy, is_overloaded, sent) in [(true, true, 2), (true, false, 6), (false, true, 5)] {
        let (mut c, mut heartbeats) = (Cluster::new(&Config::default()), 0);
        for _ in 0..6 {
            is_busy.then(|| c.write(1));
            is_overloaded.then(|| c.overload(1));
            c.uptime += Config::default().heartbeat;
            // Keeps the group awake.
            c.node(1).slots.get_mut(&1).unwrap().sleep.rouse();
            c.turn(1);
            heartbeats += c.messages_to(2).iter().filter(|m| m.is_heartbeat()).count();
            c.settle();
        }
        // Each has written before the first tick.
        assert_eq!(heartbeats, sent, "busy: {is_busy}, overloaded: {is_overloaded}");
    }
}

#[test]
fn r29_an_acknowledgement_loses_its_report_of_the_clock_in_a_slow_write() {
    let heartbeat = Config::default().heartbeat;
    for (took, reports) in [(heartbeat / 2, true), (heartbeat * 2, false)] {
        let mut c = Cluster::new(&Config::default());
        let _waiter = c.propose(1);
        c.turn(1);
        // The first acknowledgement after a tick has a report.
        let append = std::mem::take(&mut c.network);
        c.uptime += heartbeat;
        c.turn(2);
        c.network = append;
        c.turn(2);
        c.uptime += took;
        c.sync(2);
        let acknowledgement = c.messages_to(1).into_iter().find(Message::acknowledges).unwrap();
        assert_eq!(acknowledgement.vitals.is_some(), reports);
    }
}

#[test]
fn r45_the_order_of_acknowledgements_does_not_choose_the_successor() {
    let successors = [[2, 3], [3, 2]].map(|[first, second]| {
        let (mut c, _waiter) = with_unsynced_entry(&Config::default());
        [first, 1, second, 1].into_iter().for_each(|node| c.sync(node));
        c.node(1).hand_over();
        c.settle();
        c.leader_on(1)
    });
    assert!(successors[0] > 1 && successors[0] == successors[1], "{successors:?}");
}

#[test]
fn r45_leadership_returns_after_a_term_that_was_not_seen_to_begin_with_a_transfer() {
    for (sees_first, leader) in [(true, 3), (false, 1)] {
        let mut c = Cluster::new(&Config::default());
        for (from, to) in [(1, 2), (2, 3)] {
            let (reply, _waiter) = reply(None);
            c.seen(from, 1).inbox.requests.push(Event::Transfer { to: Some(to), reply });
            c.node(from).notify(1);
            if to == 2 && !sees_first {
                [1, 2, 2, 1, 1, 2].into_iter().for_each(|node| c.sync(node));
                c.network.retain(|bundle| bundle.to() != 3);
            }
            (0..3).for_each(|_| c.tick());
            assert_eq!(c.leader_on(3), to);
        }
        (0..100).for_each(|_| c.tick());
        assert_eq!(c.leader_on(3), leader, "node 3 sees the first transfer: {sees_first}");
    }
}

#[test]
fn r45_a_failed_transfer_hides_no_election() {
    let mut c = Cluster::new(&Config::default());
    let mut order = Message::new(Default::default());
    order.inner.set_msg_type(MessageType::MsgTimeoutNow);
    let term = c.nodes[&1].slots[&1].replica.node().position().term;
    for node in [2, 3] {
        (order.inner.to, order.inner.term) = (node, term);
        c.node(node).slots.get_mut(&1).unwrap().back.on_message(&order);
    }
    // The node of the preferred leader stays steady, and only its replica fails.
    c.node(1).remove(1);
    (0..10).for_each(|_| c.tick());
    let leader = c.leader_on(2);
    let slots = [2, 3].map(|node| &c.nodes[&node].slots[&1]);
    let new = slots.iter().find(|slot| slot.id.raft_id == leader).unwrap().replica.node();
    assert_eq!(new.position().term, term + 1);
    assert_eq!(slots.map(|slot| slot.back.awaits(new, 1)), [true; 2]);
}

#[test]
fn a_handover_queues_no_replica_twice() {
    let (mut c, _waiter) = with_unsynced_entry(&Config::default());
    [2, 1, 3, 1].into_iter().for_each(|node| c.sync(node));
    let leader = c.node(1);
    leader.on_signal(2, 1, Signal::Wake);
    assert!(!leader.slots[&1].messages.is_empty() && leader.queue.ready() == 1);
    leader.hand_over();
    assert_eq!(leader.queue.ready(), GROUPS.len());
}

#[test]
fn a_replica_that_sleeps_without_a_quorum_reports_the_silent_members() {
    for (node, lost) in [(1, [2, 3]), (3, [1, 2])] {
        let mut c = Cluster::new(&Config::default());
        (0..40).for_each(|_| c.tick());
        assert!(c.is_asleep(node), "node {node}");
        lost.into_iter().for_each(|other| c.node(node).on_exited(other));
        (0..2).for_each(|_| c.sync(node));
        assert!(c.is_asleep(node), "node {node}");
        assert_eq!(c.seen(node, 1).silent, lost);

        // Node 2 is heard again, but no answer of it arrives.
        c.network.clear();
        c.uptime += Config::default().heartbeat;
        [2, node].into_iter().for_each(|node| c.turn(node));
        c.uptime += Config::default().heartbeat;
        c.turn(node);
        assert!(!c.is_asleep(node) && !c.seen(node, 1).silent.contains(&2), "node {node}");
    }
}

#[test]
fn a_sleeping_replica_reports_each_further_member_that_goes_silent() {
    // The second loss ends the quorum of the leader. At the third, it sleeps without a leader.
    let mut c = Cluster::of(&Config::default(), &[1, 2, 3, 4]).with_leaders();
    for lost in 2..=4 {
        (0..40).for_each(|_| c.tick());
        assert!(c.is_asleep(1), "before node {lost}");
        c.kill(lost);
        c.turn(1);
        c.settle();
        if lost > 2 {
            assert_eq!(c.seen(1, 1).silent, Vec::from_iter(2..=lost));
        }
    }
}

#[test]
fn a_node_that_starts_alone_reports_the_silent_members_after_a_grace_period() {
    let mut c = Cluster::of(&Config::default(), &NODES);
    [2, 3].into_iter().for_each(|node| c.kill(node));
    (0..25).for_each(|_| c.tick());
    assert!(c.is_asleep(1) && c.seen(1, 1).silent.is_empty());
    (0..10).for_each(|_| c.tick());
    assert!(c.is_asleep(1));
    assert_eq!(c.seen(1, 1).silent, [2, 3]);
}

#[test]
fn a_group_takes_no_snapshot_for_a_sleep_until_it_is_quiet() {
    let mut c = Cluster::new(&Config::default());
    for _ in 0..10 {
        c.write(1);
        c.tick();
    }
    assert_eq!(c.seen(1, 1).snapshots, 0);
    c.tick();
    assert_eq!(c.seen(1, 1).snapshots, 1);
}

#[test]
fn r43_a_leader_that_is_woken_by_a_follower_sends_a_heartbeat_without_a_tick() {
    let mut c = Cluster::new(&Config::default());
    let committed = c.write(1);
    assert!(c.seen(2, 1).applied < committed);
    c.node(1).on_signal(2, 1, Signal::Wake);
    c.settle();
    assert_eq!(c.seen(2, 1).applied, committed);
}

#[test]
fn r36_a_replica_stays_awake_until_its_damaged_file_is_repaired() {
    let (mut c, file) = (Cluster::new(&Config::default()), FileId::Log(1));
    let damaged = Report::Damaged { file, missing: false, what: "a flipped bit".to_owned() };
    for (report, sleeps) in [(damaged, false), (Report::Repair { file, state: Repair::Done }, true)]
    {
        c.seen(1, 1).inbox.completions.push(Event::Scrub(report));
        c.node(1).notify(1);
        (0..40).for_each(|_| c.tick());
        assert_eq!(c.is_asleep(1), sleeps);
    }
}
