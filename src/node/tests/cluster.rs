//! A cluster of Nodes in one value, without threads, clocks or sockets. Everything that happens to
//! a Node happens because a test orders it.
//!
//! Every step in scripts and in the random walk checks I1 (one leader per term), I2, I5 and I7 (on
//! disk), R2 and H6 (no message leaves before what it says is durable), R3, R7 and R10.

mod store;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;

use super::calls::Call;
use super::disk::{Disk, File, Store, Write};
use crate::config::Config;
use crate::error::{Error, Result};
use crate::node::effect::{Effect, Forward, Job};
use crate::node::event::{Event, Transferred};
use crate::node::inspect::NodeState;
use crate::node::{Boot, Node};
use crate::replica::outcomes;
use crate::types::eraftpb::MessageType;
use crate::types::{
    ClusterId, ConfState, HardState, Identity, Incarnation, Index, Member, Membership, Message,
    NodeId, Position, RaftId, Term,
};

/// One machine.
#[derive(Debug)]
pub(super) struct Machine {
    pub(super) node: Option<Node>,
    pub(super) disk: Disk,
    pub(super) store: Store,
    pub(super) fifo: VecDeque<Job>,
    pub(super) disk_held: bool,
    pub(super) store_held: bool,
    pub(super) fatal: Option<String>,
}

/// Something that is being sent from one node to another.
#[derive(Debug)]
pub(super) struct Packet {
    pub(super) from: NodeId,
    pub(super) to: NodeId,
    pub(super) load: Load,
}

#[derive(Debug)]
pub(super) enum Load {
    Raft(Message),
    Snapshot(Message, Box<File>),
    Forward(Forward),
}

pub(super) struct Cluster {
    pub(super) config: Config,
    pub(super) machines: BTreeMap<NodeId, Machine>,
    pub(super) raft_ids: BTreeMap<RaftId, NodeId>,
    pub(super) net: VecDeque<Packet>,
    pub(super) cut: BTreeSet<(NodeId, NodeId)>,
    pub(super) calls: Vec<Call>,
    /// The commands at each index, recorded when the first Store applied them.
    pub(super) history: BTreeMap<Index, Vec<String>>,
    pub(super) acknowledged: Vec<String>,
    leaders: BTreeMap<Term, RaftId>,
    /// The indices whose entries changed the membership.
    changes: BTreeSet<Index>,
    pub(super) seed: u64,
    /// See [`Node::with_window`].
    pub(super) window: Option<u64>,
    /// So many reads of the log fail next.
    pub(super) failing_reads: usize,
    pub(super) runtime: tokio::runtime::Runtime,
}

const CLUSTER: ClusterId = ClusterId::from_u128(7);

pub(super) fn incarnation(id: NodeId, generation: u64) -> Incarnation {
    Incarnation::from_u128(u128::from(id) << 64 | u128::from(generation) << 32 | 0x77)
}

pub(super) fn addr(id: NodeId) -> String {
    format!("node-{id}:1")
}

impl Cluster {
    pub(super) fn new(seed: u64) -> Self {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build()
            .expect("runtime");
        let config = Config { election_tick: 10, heartbeat_tick: 2, ..Config::default() };
        Self {
            config,
            machines: BTreeMap::new(),
            raft_ids: BTreeMap::new(),
            net: VecDeque::new(),
            cut: BTreeSet::new(),
            calls: Vec::new(),
            history: BTreeMap::new(),
            acknowledged: Vec::new(),
            leaders: BTreeMap::new(),
            changes: BTreeSet::from([1]),
            seed,
            window: None,
            failing_reads: 0,
            runtime,
        }
    }

    /// Founds a cluster of the nodes 1..=n, with the state that a founding writes to every disk.
    pub(super) fn found(&mut self, n: u64, durable: bool) {
        let members: Vec<Member> = (1..=n)
            .map(|id| Member {
                node_id: id,
                raft_id: id,
                incarnation: incarnation(id, 0),
                addr: addr(id),
                metadata: Bytes::new(),
                learner_only: false,
            })
            .collect();
        let membership = Membership {
            cluster_id: CLUSTER,
            index: 1,
            conf_state: ConfState { voters: (1..=n).collect(), ..ConfState::default() },
            members,
            next_raft_id: n + 1,
            protocol: crate::protocol::NEWEST,
        };
        for id in 1..=n {
            let disk = self.machine(id, id, incarnation(id, 0), durable);
            disk.hard_state = HardState { term: 1, vote: 0, commit: 1 };
            disk.compacted = Position { index: 1, term: 1 };
            disk.membership = Some(membership.encode());
        }
        (1..=n).for_each(|id| self.start(id).expect("a fresh founder starts"));
    }

    fn machine(
        &mut self,
        id: NodeId,
        raft_id: RaftId,
        incarnation: Incarnation,
        durable: bool,
    ) -> &mut Disk {
        let identity =
            Identity { node_id: id, incarnation, cluster: Some((CLUSTER, raft_id)), boot: 0 };
        self.raft_ids.insert(raft_id, id);
        let machine = Machine {
            node: None,
            disk: Disk::new(identity),
            store: Store { durable, ..Store::default() },
            fifo: VecDeque::new(),
            disk_held: false,
            store_held: false,
            fatal: None,
        };
        self.machines.insert(id, machine);
        &mut self.at(id).disk
    }

    /// Adds an empty machine that already has a raft id.
    pub(super) fn add(
        &mut self,
        id: NodeId,
        raft_id: RaftId,
        incarnation: Incarnation,
        durable: bool,
    ) {
        self.machine(id, raft_id, incarnation, durable);
        self.start(id).expect("a joiner starts");
    }

    /// A machine loses its disk, and its process ends.
    pub(super) fn wipe(&mut self, id: NodeId) {
        self.machines.remove(&id);
        self.raft_ids.retain(|_, home| *home != id);
    }

    pub(super) fn at(&mut self, id: NodeId) -> &mut Machine {
        self.machines.get_mut(&id).unwrap_or_else(|| panic!("no machine {id}"))
    }

    pub(super) fn node(&mut self, id: NodeId) -> &mut Node {
        self.at(id).node.as_mut().unwrap_or_else(|| panic!("node {id} is down"))
    }

    pub(super) fn is_up(&self, id: NodeId) -> bool {
        self.machines.get(&id).is_some_and(|m| m.node.is_some())
    }

    pub(super) fn up(&self) -> Vec<NodeId> {
        self.machines.keys().copied().filter(|id| self.is_up(*id)).collect()
    }

    pub(super) fn leader(&self) -> Option<NodeId> {
        let leads =
            |m: &Machine| m.node.as_ref().filter(|n| n.is_leader()).map(|n| n.inspect().term);
        let all = self.machines.iter().filter_map(|(id, m)| Some((leads(m)?, *id)));
        all.max().map(|(_, id)| id)
    }

    pub(super) fn start(&mut self, id: NodeId) -> Result<()> {
        let (config, seed) = (self.config.clone(), self.seed);
        let m = self.at(id);
        m.disk.identity.boot += 1;
        let d = &m.disk;
        let seed = seed.wrapping_mul(31) + id * 1000 + d.identity.boot;
        let boot = Boot {
            identity: d.identity,
            hard_state: d.hard_state,
            compacted: d.compacted,
            entries: d.entries.clone(),
            membership: d.members(),
            snapshot: d.snapshot.map(|r| (r, d.files[&r.position.index].meta.clone())),
            snapshot_lost: false,
            store_applied: m.store.durable.then_some(m.store.applied),
            dropped_tail: None,
            sessions: d.sessions(),
            speaks: crate::protocol::NEWEST,
            token: seed,
        };
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        self.at(id).node = Some(Node::new(&config, boot, seed, &logger)?.with_window(self.window));
        self.drive(id);
        Ok(())
    }

    /// Ends a process. Everything that was not synced is lost, and so is a Store without a disk of its own.
    pub(super) fn crash(&mut self, id: NodeId) {
        let m = self.at(id);
        m.node = None;
        m.disk.queue.clear();
        m.fifo.clear();
        m.store.crash();
        (m.disk_held, m.store_held) = (false, false);
    }

    /// Gives an event to a node without polling it.
    pub(super) fn tell(&mut self, id: NodeId, event: Event) {
        if let Some(node) = self.machines.get_mut(&id).and_then(|m| m.node.as_mut()) {
            node.handle(event);
        }
    }

    pub(super) fn event(&mut self, id: NodeId, event: Event) {
        self.tell(id, event);
        self.drive(id);
    }

    /// Polls a node and carries out its effects until there are none.
    pub(super) fn drive(&mut self, id: NodeId) {
        for _ in 0..10_000 {
            let node = self.machines.get_mut(&id).and_then(|m| m.node.as_mut());
            let Some(node) = node else { return };
            let mut out = Vec::new();
            node.poll(&mut out);
            let quiet = out.is_empty();
            out.into_iter().for_each(|effect| self.dispatch(id, effect));
            self.check(id);
            let m = self.at(id);
            let synced = !m.disk_held && self.sync(id, usize::MAX);
            let applied = !self.at(id).store_held && self.run_store(id, usize::MAX);
            if quiet && !synced && !applied {
                return;
            }
        }
        panic!("node {id} never comes to rest");
    }

    /// Makes up to `count` writes durable and reports that to the node.
    pub(super) fn sync(&mut self, id: NodeId, count: usize) -> bool {
        let m = self.at(id);
        let any = !m.disk.queue.is_empty();
        if let Some(number) = m.disk.sync(count) {
            self.tell(id, Event::Persisted { number });
        }
        any
    }

    fn dispatch(&mut self, id: NodeId, effect: Effect) {
        match effect {
            Effect::Send(messages) => messages.into_iter().for_each(|m| self.send(id, m)),
            Effect::SendSnapshot { to, message } => self.send_snapshot(id, to, message),
            Effect::Persist { number, batch } => {
                self.at(id).disk.queue.push_back(Write::Batch { number, batch });
            }
            Effect::DropSnapshots(obsolete) => self.at(id).disk.drop_files(&obsolete),
            Effect::Compact { through, keep_snapshot } => {
                self.at(id).disk.queue.push_back(Write::Compact { through, keep_snapshot });
            }
            Effect::Forward { leader, work } => {
                self.net.push_back(Packet { from: id, to: leader.id, load: Load::Forward(work) });
            }
            Effect::SetPeers(m) => {
                self.changes.insert(m.index);
            }
            Effect::Store(Job::Sync { .. }) if !self.at(id).store.syncs => {
                self.tell(id, Event::SyncDeclined);
            }
            Effect::Store(Job::DropBackups { .. }) => {}
            Effect::Store(job) => self.at(id).fifo.push_back(job),
            Effect::ReadLog { from } if self.failing_reads > 0 => {
                self.failing_reads -= 1;
                self.tell(id, Event::LogRead(from, Err("as asked".to_owned())));
            }
            Effect::ReadLog { from } => {
                let read = self
                    .at(id)
                    .disk
                    .entries
                    .iter()
                    .filter(|e| e.index >= from)
                    .take(5)
                    .cloned()
                    .collect();
                self.tell(id, Event::LogRead(from, Ok(read)));
            }
            Effect::Publish(_) | Effect::UseProtocol(_) => {}
            Effect::Fatal(error) => {
                self.crash(id);
                self.at(id).fatal = Some(error.to_string());
            }
        }
    }

    fn send(&mut self, id: NodeId, message: Message) {
        self.check_durable(id, &message);
        let Some(to) = self.raft_ids.get(&message.to()).copied() else { return };
        self.net.push_back(Packet { from: id, to, load: Load::Raft(message) });
    }

    fn send_snapshot(&mut self, id: NodeId, to: RaftId, message: Message) {
        self.check_durable(id, &message);
        let meta = message.snapshot.as_deref().expect("a snapshot has its meta");
        let file = self.at(id).disk.files.get(&meta.position.index).cloned();
        let file = file.expect("R10: the snapshot that is sent exists");
        let how = match self.raft_ids.get(&to).copied() {
            _ if file.damaged => Transferred::Unreadable(meta.position),
            Some(to) => {
                let load = Load::Snapshot(message, Box::new(file));
                return self.net.push_back(Packet { from: id, to, load });
            }
            None => Transferred::Broken,
        };
        self.tell(id, Event::SnapshotSent { to, how });
    }

    /// R2, H6: checks that everything that a message says is durable.
    fn check_durable(&mut self, id: NodeId, message: &Message) {
        use MessageType as T;
        let disk = &self.at(id).disk;
        let m = &message.inner;
        let hs = disk.hard_state;
        let kind = m.get_msg_type();
        if !matches!(kind, T::MsgRequestPreVote | T::MsgRequestPreVoteResponse) {
            assert!(m.term <= hs.term, "R2: {kind:?} of term {} leaves, durable: {hs:?}", m.term);
        }
        // A vote of an older term was durable before the newer vote.
        let vote = match kind {
            T::MsgRequestVoteResponse if !m.reject => Some(m.to),
            T::MsgRequestVote => Some(m.from),
            _ => None,
        };
        if let Some(vote) = vote.filter(|_| m.term == hs.term) {
            assert_eq!(hs.vote, vote, "R2: the vote is not durable");
        }
        if kind == T::MsgAppendResponse && !m.reject {
            let last = disk.last_index();
            assert!(m.index <= last, "R2: acknowledges {} but {last} is durable", m.index);
        }
    }

    /// Checks I1, and the node's own state.
    fn check(&mut self, id: NodeId) {
        let Some(node) = &self.at(id).node else { return };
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

    pub(super) fn is_cut(&self, from: NodeId, to: NodeId) -> bool {
        self.cut.contains(&(from, to)) || !self.is_up(to)
    }

    /// Delivers a packet, or loses it if the two nodes are cut off from each other. Does not poll
    /// the receiver.
    pub(super) fn deliver(&mut self, packet: Packet) {
        if self.is_cut(packet.from, packet.to) {
            return self.lose(packet);
        }
        let Packet { from, to, load } = packet;
        match load {
            // The handshake names the raft ids of both ends.
            Load::Raft(message) if self.raft_ids.get(&message.to()) != Some(&to) => {}
            Load::Raft(message) => self.tell(to, Event::Message { from: message.from(), message }),
            Load::Snapshot(message, file) => {
                let raft_id = message.to();
                // R11: the file is complete and durable before the message is stepped.
                let files = &mut self.at(to).disk.files;
                files.entry(file.meta.position.index).or_insert(*file);
                self.tell(to, Event::Message { from: message.from(), message });
                self.tell(from, Event::SnapshotSent { to: raft_id, how: Transferred::Arrived });
            }
            Load::Forward(Forward::Propose(proposals)) => {
                proposals.into_iter().for_each(|p| self.tell(to, Event::Propose(p)));
            }
            Load::Forward(Forward::Change { change, reply }) => {
                self.tell(to, Event::Change { change, reply });
            }
            Load::Forward(Forward::Transfer { to: target, reply }) => {
                self.tell(to, Event::Transfer { to: target, reply });
            }
        }
    }

    /// Loses a packet, and reports the loss if the transport would.
    pub(super) fn lose(&mut self, packet: Packet) {
        let unsure = || Error::unknown("the connection broke");
        match packet.load {
            Load::Raft(message) => {
                self.tell(packet.from, Event::Unreachable { peer: message.to() });
            }
            Load::Snapshot(message, _) => {
                let how = Transferred::Broken;
                self.tell(packet.from, Event::SnapshotSent { to: message.to(), how });
            }
            Load::Forward(Forward::Propose(all)) => {
                let again = all.into_iter().filter_map(|p| outcomes::resolve(p, Err(unsure())));
                again.for_each(|p| self.tell(packet.from, Event::Propose(p)));
            }
            Load::Forward(Forward::Change { reply, .. }) => reply.send(Err(unsure())),
            Load::Forward(Forward::Transfer { reply, .. }) => reply.send(Err(unsure())),
        }
    }

    /// Delivers all packets, including those that result from them, until the network is empty.
    pub(super) fn stabilize(&mut self) {
        for _ in 0..20_000 {
            let Some(packet) = self.net.pop_front() else { return };
            let (from, to) = (packet.from, packet.to);
            self.deliver(packet);
            self.drive(to);
            if from != to {
                self.drive(from);
            }
        }
        panic!("the network never comes to rest");
    }

    pub(super) fn tick_all(&mut self, count: usize) {
        for _ in 0..count {
            for id in self.up() {
                self.event(id, Event::Tick);
            }
            self.stabilize();
        }
    }
}
