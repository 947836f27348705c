//! A cluster of [`Machine`]s in one value, without threads, clocks or sockets. Nothing happens to a
//! node unless a test orders it.
//!
//! Each machine checks its own rules. The cluster adds those that need correct peers or several
//! nodes: I1 (one leader per term), I5, I8, H1, R2 for acknowledgements of any term, and R7.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::calls::Call;
use super::forwards::Forwards;
use crate::base::pb::request;
use crate::config::Config;
use crate::consensus::node::Node;
use crate::consensus::node::core::Core;
use crate::consensus::node::effect::{Effect, Job};
use crate::consensus::node::envelope;
use crate::consensus::node::event::{Event, SnapshotEvent, Transferred};
use crate::consensus::node::inspect::NodeState;
use crate::consensus::replica::forward::Forwarding;
use crate::error::Result;
use crate::testing::stepped::Machine;
use crate::testing::stepped::disk::{Disk, File, membership, voters};
use crate::types::eraftpb::MessageType;
use crate::types::{ConfState, Incarnation, Index, Message, NodeId, RaftId, Term};

/// Something in transit between two nodes.
#[derive(Clone, Debug)]
pub(super) struct Packet {
    pub(super) from: NodeId,
    pub(super) to: NodeId,
    pub(super) load: Load,
}

#[derive(Clone, Debug)]
pub(super) enum Load {
    Raft(Message),
    Snapshot(Message, Box<File>),
    /// A forwarded request, with its number in [`Forwards`].
    Forward(u64, request::Kind),
}

#[derive(Default)]
pub(super) struct Cluster {
    pub(super) config: Config,
    pub(super) machines: BTreeMap<NodeId, Machine>,
    pub(super) net: VecDeque<Packet>,
    pub(super) cut: BTreeSet<(NodeId, NodeId)>,
    pub(super) calls: Vec<Call>,
    pub(super) forwards: Forwards,
    /// The commands at each index, recorded when the first Store applied them.
    pub(super) history: BTreeMap<Index, Vec<String>>,
    pub(super) acknowledged: Vec<String>,
    /// See [`Node::with_window`].
    pub(super) window: Option<u64>,
    raft_ids: BTreeMap<RaftId, NodeId>,
    leaders: BTreeMap<Term, RaftId>,
    /// The indices whose entries changed the membership.
    changes: BTreeSet<Index>,
    seed: u64,
}

impl Cluster {
    pub(super) fn new(seed: u64) -> Self {
        let config = Config { election_tick: 10, heartbeat_tick: 2, ..Config::default() };
        Self { config, changes: BTreeSet::from([1]), seed, ..Self::default() }
    }

    /// A cluster without nodes that takes a snapshot every `entries` entries, and keeps no entries
    /// below it.
    pub(super) fn compacting(entries: u64) -> Self {
        let mut c = Self::new(1);
        (c.config.snapshot_entries, c.config.snapshot_trailing_entries) = (entries, 0);
        c
    }

    /// Bootstraps and starts the nodes 1..=n. `durable`: their Stores survive a crash.
    pub(super) fn bootstrap(mut self, n: u64, durable: bool) -> Self {
        let membership = membership(1, voters(&Vec::from_iter(1..=n)), n + 1);
        (1..=n).for_each(|id| self.insert(id, Disk::bootstrapped(id, &membership), durable));
        (1..=n).for_each(|id| self.start(id).expect("an initial member starts"));
        self
    }

    /// Bootstraps `n` nodes with volatile Stores, and elects node 1.
    pub(super) fn led(self, n: u64) -> Self {
        let mut c = self.bootstrap(n, false);
        c.elect(1);
        c
    }

    /// Bootstraps `n` nodes with durable Stores that sync, and elects node 1.
    pub(super) fn led_with_syncs(self, n: u64) -> Self {
        let mut c = self.bootstrap(n, true);
        c.machines.values_mut().for_each(|m| m.store.syncs = true);
        c.elect(1);
        c
    }

    /// Campaigns as if the election timeout had passed, even if the node may not tick.
    pub(super) fn campaign(&mut self, id: NodeId) {
        let _ = self.core(id).raw.campaign();
        self.node(id).observe_role();
        self.drive(id);
    }

    pub(super) fn elect(&mut self, id: NodeId) {
        self.campaign(id);
        self.stabilize();
        assert!(self.node(id).is_leader());
    }

    fn insert(&mut self, id: NodeId, disk: Disk, durable: bool) {
        self.raft_ids.extend(disk.identity.cluster.map(|(_, raft_id)| (raft_id, id)));
        self.machines.insert(id, Machine::new(disk, durable));
    }

    /// Starts an empty machine that already has a raft id.
    pub(super) fn add(&mut self, id: NodeId, raft_id: RaftId, dir: Incarnation, durable: bool) {
        self.insert(id, Disk::new(id, raft_id, dir), durable);
        self.start(id).expect("a joiner starts");
    }

    /// A machine loses its disk, and its process ends.
    pub(super) fn wipe(&mut self, id: NodeId) {
        self.crash(id);
        self.machines.remove(&id);
        self.raft_ids.retain(|_, home| *home != id);
    }

    pub(super) fn at(&mut self, id: NodeId) -> &mut Machine {
        self.machines.get_mut(&id).unwrap_or_else(|| panic!("no machine {id}"))
    }

    pub(super) fn node(&mut self, id: NodeId) -> &mut Node {
        self.at(id).replica.as_mut().unwrap_or_else(|| panic!("node {id} is down")).node_mut()
    }

    pub(super) fn core(&mut self, id: NodeId) -> &mut Core {
        &mut self.node(id).core
    }

    pub(super) fn is_up(&self, id: NodeId) -> bool {
        self.machines.get(&id).is_some_and(|m| m.replica.is_some())
    }

    /// The nodes that have a machine, whether it is up or down.
    pub(super) fn ids(&self) -> Vec<NodeId> {
        self.machines.keys().copied().collect()
    }

    pub(super) fn up(&self) -> Vec<NodeId> {
        self.machines.keys().copied().filter(|id| self.is_up(*id)).collect()
    }

    pub(super) fn leader(&self) -> Option<NodeId> {
        let leads = |m: &Machine| m.node().filter(|n| n.is_leader()).map(|n| n.inspect().term);
        let all = self.machines.iter().filter_map(|(id, m)| Some((leads(m)?, *id)));
        all.max().map(|(_, id)| id)
    }

    pub(super) fn start(&mut self, id: NodeId) -> Result<()> {
        let (config, window) = (self.config.clone(), self.window);
        let seed = self.seed.wrapping_mul(31) + id * 1000;
        self.at(id).start(&config, seed, window)?;
        self.drive(id);
        Ok(())
    }

    pub(super) fn crash(&mut self, id: NodeId) {
        self.at(id).crash();
        self.forwards.drop_calls_of(id);
    }

    /// Crashes a node and starts it again.
    pub(super) fn restart(&mut self, id: NodeId) {
        self.crash(id);
        self.start(id).expect("it starts from what is on its disk");
    }

    /// Queues an event for the next step of a node.
    pub(super) fn push(&mut self, id: NodeId, event: Event) {
        if let Some(machine) = self.machines.get_mut(&id) {
            machine.push(event);
        }
    }

    pub(super) fn event(&mut self, id: NodeId, event: Event) {
        self.push(id, event);
        self.drive(id);
    }

    pub(super) fn tick(&mut self, id: NodeId) {
        self.step(id, Machine::tick);
        self.drive(id);
    }

    /// Steps a node, with its disk and its Store unless they are held, until it is idle.
    pub(super) fn drive(&mut self, id: NodeId) {
        for _ in 0..10_000 {
            self.step(id, Machine::step);
            let Some(m) = self.machines.get_mut(&id).filter(|m| !m.is_idle()) else {
                return self.return_responses();
            };
            if !m.disk_held {
                m.sync(usize::MAX);
            }
            if !m.store_held {
                self.run_store(id, usize::MAX);
            }
        }
        panic!("node {id} never becomes idle");
    }

    /// Runs one step of a node, and sends what it has for other nodes.
    pub(super) fn step(&mut self, id: NodeId, step: fn(&mut Machine) -> Vec<Effect>) {
        if !self.is_up(id) {
            return;
        }
        for effect in step(self.at(id)) {
            match effect {
                Effect::Send(messages) => messages.into_iter().for_each(|m| self.send(id, m)),
                Effect::SendSnapshot { to, message, .. } => self.send_snapshot(id, to, *message),
                Effect::Forward { leader, work } => {
                    let all = Forwarding::plan(&leader, work, u64::MAX);
                    all.into_iter().for_each(|forwarding| self.forward(id, forwarding));
                }
                Effect::SetPeers(membership) => drop(self.changes.insert(membership.index)),
                other => unreachable!("the machine carries out {other:?}"),
            }
        }
        match self.at(id).fatal {
            Some(_) => self.crash(id),
            None => self.check(id),
        }
    }

    /// Lets the Store run up to `count` jobs.
    pub(super) fn run_store(&mut self, id: NodeId, count: usize) {
        for _ in 0..count {
            let Some(job) = self.at(id).next_job() else { break };
            self.check_job(id, &job);
            self.at(id).run_job(job);
        }
    }

    /// Checks I5 and R7.
    fn check_job(&mut self, id: NodeId, job: &Job) {
        let last_change = |index| self.changes.range(..=index).next_back().copied().unwrap_or(0);
        match job {
            Job::Apply(entries) => {
                let recorded = self.machines[&id].disk.durable.members().map_or(0, |m| m.index);
                for entry in entries {
                    let changed = last_change(entry.index);
                    assert!(recorded >= changed, "R7: record {recorded}, the Store gets {changed}");
                    let text = |command: &[u8]| String::from_utf8(command.to_vec()).expect("text");
                    let commands = Vec::from_iter(envelope::commands(&entry.data).map(text));
                    let known = self.history.entry(entry.index).or_insert(commands.clone());
                    assert_eq!(*known, commands, "I5: node {id} differs at {}", entry.index);
                }
            }
            Job::Capture { position, membership, .. } => {
                assert_eq!(membership.index, last_change(position.index), "another membership");
            }
            _ => {}
        }
    }

    /// Checks I1, I8 and H1.
    fn check(&mut self, id: NodeId) {
        let node = self.node(id);
        let NodeState { term, raft_id, leads, commit, emitted, compacted, .. } = node.inspect();
        assert!(emitted <= commit, "I8: emitted above commit");
        assert!(compacted <= emitted, "I8: compacted above emitted");
        if leads {
            let ConfState { voters, voters_outgoing, .. } = node.conf();
            let votes = voters.contains(&raft_id) || voters_outgoing.contains(&raft_id);
            assert!(votes, "H1: node {id} leads and is no voter");
            let first = *self.leaders.entry(term).or_insert(raft_id);
            assert_eq!(first, raft_id, "I1: two leaders in term {term}");
        }
    }

    fn send(&mut self, id: NodeId, message: Message) {
        let (m, last) = (&message.inner, self.at(id).disk.durable.last_index());
        if m.get_msg_type() == MessageType::MsgAppendResponse && !m.reject {
            assert!(m.index <= last, "R2: acknowledges {} but {last} is durable", m.index);
        }
        let Some(to) = self.raft_ids.get(&message.to()).copied() else { return };
        self.net.push_back(Packet { from: id, to, load: Load::Raft(message) });
    }

    fn send_snapshot(&mut self, id: NodeId, to: RaftId, message: Message) {
        let position = message.snapshot.as_ref().expect("a snapshot has its meta").position;
        let file = self.at(id).disk.file(position).expect("the machine has checked it").clone();
        let how = match self.raft_ids.get(&to).copied() {
            _ if file.meta.size != file.body.concat().len() as u64 => {
                Transferred::Unreadable(position)
            }
            Some(to) => {
                let load = Load::Snapshot(message, Box::new(file));
                return self.net.push_back(Packet { from: id, to, load });
            }
            None => Transferred::Broken,
        };
        self.push(id, Event::Snapshot(SnapshotEvent::Sent { to, how }));
    }

    /// Damages the newest snapshot file of a node, so that it cannot be sent.
    pub(super) fn rot(&mut self, id: NodeId) {
        let newest = self.at(id).disk.files.values_mut().next_back();
        newest.expect("a snapshot to damage").body.push("garbage".to_owned());
    }

    /// Cuts every link of a node, in both directions.
    pub(super) fn isolate(&mut self, id: NodeId) {
        let others = self.machines.keys().filter(|other| **other != id);
        self.cut.extend(others.flat_map(|other| [(*other, id), (id, *other)]));
    }

    /// Delivers a packet, or loses it if its link is cut. Does not step the receiver.
    pub(super) fn deliver(&mut self, packet: Packet) {
        if self.cut.contains(&(packet.from, packet.to)) || !self.is_up(packet.to) {
            return self.lose(packet);
        }
        let Packet { from, to, load } = packet;
        match load {
            // The handshake names the raft ids of both ends.
            Load::Raft(message) if self.raft_ids.get(&message.to()) != Some(&to) => {}
            Load::Raft(message) => {
                self.push(to, Event::Message { from: message.from(), message: Box::new(message) })
            }
            Load::Snapshot(message, file) => {
                let raft_id = message.to();
                // R11: the file is complete and durable before the message is stepped.
                self.at(to).disk.add_file(*file);
                self.push(to, Event::Message { from: message.from(), message: Box::new(message) });
                self.push(
                    from,
                    Event::Snapshot(SnapshotEvent::Sent { to: raft_id, how: Transferred::Arrived }),
                );
            }
            Load::Forward(number, request) => self.serve(to, number, request),
        }
    }

    /// Loses a packet, and reports the loss as the transport would.
    pub(super) fn lose(&mut self, Packet { from, load, .. }: Packet) {
        match load {
            Load::Raft(message) => self.push(from, Event::Unreachable { peer: message.to() }),
            Load::Snapshot(message, _) => {
                self.push(
                    from,
                    Event::Snapshot(SnapshotEvent::Sent {
                        to: message.to(),
                        how: Transferred::Broken,
                    }),
                );
            }
            Load::Forward(number, _) => self.break_call(number),
        }
    }

    /// Delivers or loses a packet, and drives both ends.
    pub(super) fn transmit(&mut self, packet: Packet, fate: fn(&mut Self, Packet)) {
        let (from, to) = (packet.from, packet.to);
        fate(self, packet);
        self.drive(to);
        self.drive(from);
    }

    /// Delivers all packets, including those that result from them, until the network is empty.
    pub(super) fn stabilize(&mut self) {
        self.stabilize_except(|_| false);
    }

    /// Like [`Cluster::stabilize`], but returns the matching packets instead of delivering them.
    pub(super) fn stabilize_except(&mut self, hold: impl Fn(&Packet) -> bool) -> Vec<Packet> {
        let mut held = Vec::new();
        for _ in 0..20_000 {
            match self.net.pop_front() {
                Some(packet) if hold(&packet) => held.push(packet),
                Some(packet) => self.transmit(packet, Self::deliver),
                None => return held,
            }
        }
        panic!("the network never becomes idle");
    }

    pub(super) fn tick_all(&mut self, count: usize) {
        for _ in 0..count {
            self.up().into_iter().for_each(|id| self.tick(id));
            self.stabilize();
        }
    }

    /// Like [`Cluster::tick_all`], but only node 1 ticks.
    pub(super) fn tick_leader(&mut self, count: usize) {
        for _ in 0..count {
            self.tick(1);
            self.stabilize();
        }
    }

    /// Heals all links, and runs until node 1 sends a snapshot. Returns its index and its packet,
    /// which is not delivered.
    pub(super) fn next_snapshot(&mut self) -> (Index, Packet) {
        self.cut.clear();
        for _ in 0..1000 {
            let Some(packet) = self.net.pop_front() else {
                self.tick(1);
                continue;
            };
            if let Load::Snapshot(_, file) = &packet.load {
                return (file.meta.position.index, packet);
            }
            self.transmit(packet, Self::deliver);
        }
        panic!("no snapshot is sent");
    }
}
