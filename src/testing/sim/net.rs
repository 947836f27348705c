//! The network. It has two ordered lanes in each direction, like the real transport, and the faults
//! of the plan.

use std::collections::{BTreeMap, BTreeSet};

use super::lasting::Defect;
use super::machine::{Life, Machine, Running};
use super::marks::Mark;
use super::plan::Knob;
use super::schedule::{MS, SECOND, Time};
use super::subject::{DIGEST, mix};
use super::world::{What, World};
use crate::consensus::node::event::Event;
use crate::runtime::driver::requests::handler::check_sender;
use crate::transport::{Peer, Refusal};
use crate::types::{Member, Message, MessageType, NodeId, RaftId};

/// After this time, the transport replaces a connection that hangs, and reports the loss.
const HANG: Time = 7 * SECOND;
/// The size of a message without its entries.
const MESSAGE_BYTES: u64 = 30;

/// A message that is being sent.
#[derive(Debug)]
pub(super) struct Packet {
    pub(super) from: NodeId,
    pub(super) to: NodeId,
    /// The receiving process. Its connections end with it.
    to_epoch: u64,
    /// How often the link had been cut before the message was sent.
    cuts: u64,
    /// See [`World::repeat`].
    is_late_copy: bool,
    load: Load,
}

/// What a process reports about itself in the handshake.
#[derive(Clone, Debug)]
struct Hello {
    peer: Peer,
    boot: u64,
}

#[derive(Debug)]
enum Load {
    Raft {
        from: Hello,
        message: Box<Message>,
    },
    /// The request or the response of the forwarded call with this number.
    Call(u64),
}

/// The state of every link.
#[derive(Debug, Default)]
pub(super) struct Net {
    /// For each direction that is cut, the numbers of the faults that cut it.
    cut: BTreeMap<(NodeId, NodeId), BTreeSet<u64>>,
    cuts: BTreeMap<(NodeId, NodeId), u64>,
    /// The time until which nothing arrives in a direction.
    clogged: BTreeMap<(NodeId, NodeId), Time>,
    /// When the last message of a lane arrives.
    last: BTreeMap<(NodeId, NodeId, bool), Time>,
    /// Until when a bulk lane hangs, or is busy with earlier bytes.
    occupied: BTreeMap<(NodeId, NodeId), Time>,
    /// The machine on which each raft id is.
    pub(super) homes: BTreeMap<RaftId, NodeId>,
}

impl Net {
    pub(super) fn is_cut(&self, from: NodeId, to: NodeId) -> bool {
        self.cut.contains_key(&(from, to))
    }

    /// Whether neither direction is cut.
    pub(super) fn is_open(&self, a: NodeId, b: NodeId) -> bool {
        !self.is_cut(a, b) && !self.is_cut(b, a)
    }

    pub(super) fn cut(&mut self, from: NodeId, to: NodeId, fault: u64) {
        if from != to {
            self.cut.entry((from, to)).or_default().insert(fault);
            *self.cuts.entry((from, to)).or_default() += 1;
        }
    }

    pub(super) fn clog(&mut self, from: NodeId, to: NodeId, until: Time) {
        self.clogged.insert((from, to), until);
    }

    /// Whether every link works.
    pub(super) fn is_calm(&self, now: Time) -> bool {
        self.cut.is_empty() && self.clogged.values().all(|until| *until <= now)
    }

    /// Ends one fault.
    pub(super) fn end_fault(&mut self, fault: u64) {
        self.cut.retain(|_, faults| {
            faults.remove(&fault);
            !faults.is_empty()
        });
    }

    /// Ends every fault.
    pub(super) fn heal(&mut self) {
        self.cut.clear();
        self.clogged.clear();
    }

    /// When the last message in a direction arrives.
    pub(super) fn last_arrival(&self, from: NodeId, to: NodeId) -> Time {
        let last = |bulk| self.last.get(&(from, to, bulk)).copied().unwrap_or(0);
        last(false).max(last(true))
    }

    /// When the bulk lanes have carried all bytes that were sent so far.
    pub(super) fn end_of_backlog(&self) -> Time {
        self.occupied.values().copied().max().unwrap_or(0)
    }

    fn cuts(&self, from: NodeId, to: NodeId) -> u64 {
        self.cuts.get(&(from, to)).copied().unwrap_or(0)
    }
}

impl World {
    /// A node sends a raft message.
    pub(super) fn send(&mut self, id: NodeId, message: Message) {
        // In a later term, the node's log may no longer be the one that the message is about.
        let speaks = |n: &&crate::consensus::node::Node| n.inspect().term == message.inner.term;
        let node = self.machines.get(&id).and_then(Machine::node).filter(speaks);
        let term = node.and_then(|n| n.term_at(message.inner.index));
        self.oracle.leaves(id, &message, self.is_stalled(id), term);
        if let Some(node) = node {
            self.oracle.read_answers.leaves(node, &message);
        }
        self.stats.messages += 1;
        self.mark_handover(id, &message);
        let Some(from) = self.hello(id) else { return };
        let Some(to) = self.route(id, message.to()) else {
            return self.unreachable(id, message.to());
        };
        self.note(|| format!("node {id} > node {to}: {}", describe_message(&message)));
        let copy = self.chance.net.below(1000) < self.fault_rate(Knob::Duplicate);
        if copy {
            self.stats.fault(Knob::Duplicate);
            self.repeat(id, to, Load::Raft { from: from.clone(), message: message.clone().into() });
        }
        let bulk = message.is_bulk();
        let delay = if bulk { self.pass_bulk_lane(id, to, &message) } else { Some(0) };
        if let Some(delay) = delay {
            self.post(id, to, Load::Raft { from, message: Box::new(message) }, bulk, delay);
        }
    }

    /// By how much a lasting defect delays a message on a bulk lane. None if the message is lost.
    fn pass_bulk_lane(&mut self, from: NodeId, to: NodeId, message: &Message) -> Option<Time> {
        let now = self.now();
        let entries = message.inner.entries.iter();
        let size = MESSAGE_BYTES + entries.map(|entry| entry.data.len() as u64).sum::<u64>();
        match self.defect_of(&[from, to]) {
            Some(Defect::HangsAt(least)) => {
                let epoch = self.at(from).epoch;
                let until = self.net.occupied.entry((from, to)).or_default();
                if *until <= now && size >= least {
                    *until = now + HANG;
                    self.schedule.after(HANG, What::Hung(from, epoch, message.to()));
                }
                (*until <= now).then_some(0)
            }
            Some(Defect::Bandwidth(rate)) => {
                let until = self.net.occupied.entry((from, to)).or_default();
                *until = now.max(*until) + size * SECOND / rate;
                Some(*until - now)
            }
            Some(Defect::SlowSync(_)) | None => Some(0),
        }
    }

    /// Sends a second copy of a message. A copy that keeps its place in a lane holds the original
    /// back, so the receiver sees both at once. Half of the copies are therefore *late*: they come
    /// up to three election timeouts later, also into a partition that has begun meanwhile.
    fn repeat(&mut self, from: NodeId, to: NodeId, load: Load) {
        if self.chance.net.one_in(2) || self.net.is_cut(from, to) {
            let delay = Self::around(&mut self.chance.net, 50 * MS);
            return self.post(from, to, load, false, delay);
        }
        let longest = 3 * self.election_timeout();
        let delay = self.latency(from, to) + self.chance.net.below(longest);
        let packet = Packet { is_late_copy: true, ..self.packet(from, to, load) };
        self.schedule.after(delay, What::Packet(packet));
    }

    fn mark_handover(&mut self, id: NodeId, message: &Message) {
        if message.inner.get_msg_type() == MessageType::MsgTimeoutNow {
            let members = self.machines[&id].node().and_then(|node| node.members());
            let weight = |raft_id| members?.by_raft(raft_id).map(Member::leader_weight);
            let is_heavier = weight(message.to()) > weight(message.inner.from).or(Some(0));
            self.marks.hit_if(Mark::HandedToHeavier, is_heavier);
        }
    }

    /// The machine that gets a node's message to a member: the one that listens at the address that
    /// the node knows, if the node knows the member's data directory.
    pub(super) fn route(&self, id: NodeId, to: RaftId) -> Option<NodeId> {
        let home = self.net.homes.get(&to).copied();
        let Life::Running(r) = &self.machines.get(&id)?.life else { return None };
        let view = r.view.as_ref();
        let peer = r.hints.peers(view).find(|peer| peer.raft_id == to);
        if self.plan.get(Knob::AddressBook) == 0 {
            // Without `address_book`, a machine is found wherever it is, unless it now has another
            // disk.
            let expected = view.and_then(|v| v.by_raft(to)).is_some_and(|m| !m.has_joined());
            return home.filter(|_| !expected || peer.is_some());
        }
        let peer = peer?;
        let there = self.listener(&peer.addr)?;
        (self.machines[&there].incarnation() == peer.incarnation).then_some(there)
    }

    /// Nodes connect even if they have nothing to send, and connect again after a connection broke.
    pub(super) fn send_hellos(&mut self) {
        let mut hellos = Vec::new();
        for (id, machine) in &self.machines {
            let Life::Running(r) = &machine.life else { continue };
            let peers = r.hints.peers(r.view.as_ref());
            for peer in peers.filter(|peer| peer.raft_id != r.raft_id) {
                let to = self.route(*id, peer.raft_id).filter(|to| self.net.is_open(*id, *to));
                let there = |to: &NodeId| self.machines[to].raft_id == Some(peer.raft_id);
                hellos.extend(to.filter(there).zip(self.hello(*id)));
            }
        }
        for (to, hello) in hellos {
            self.accepts_hello(to, &hello);
            self.notify_if_removed(to, hello.peer.node_id, hello.peer.raft_id);
        }
    }

    /// Discovery: a node that cannot reach some members queries every address that it knows. A node
    /// that has moved searches for the leader.
    pub(super) fn run_discovery(&mut self) {
        let moved = self.moved();
        for id in self.ids(|_| true) {
            let (now, timeout) = (self.now(), self.election_timeout());
            let Some(r) = self.at(id).running().filter(|r| r.next_discovery <= now) else {
                continue;
            };
            r.next_discovery = now + timeout;
            let due = r.search.is_due(&r.status);
            let me = r.raft_id;
            let moved = moved.contains(&(id, me));
            if self.at(id).paused_until > now || !due && !moved {
                continue;
            }
            let mut there = self.reachable_at(id, self.places(id));
            let named = there.iter().flat_map(|third| self.places(*third)).collect();
            there.extend(self.reachable_at(id, named));
            if moved {
                self.announce_to_leader(id, &there);
            }
            for third in &there {
                self.notify_if_removed(*third, id, me);
            }
            let strangers: Vec<Peer> =
                there.iter().filter_map(|at| self.identity_of(*at)).collect();
            let place = |at: NodeId| Some((self.machines[&at].raft_id?, self.churn.addr(at)));
            let there = there.into_iter().filter_map(place).collect();
            let found = |r: &mut Running| {
                let Some(m) = &r.view else { return false };
                let news = r.hints.found(m, &there);
                strangers.into_iter().fold(news, |news, peer| r.hints.met(m, peer) || news)
            };
            if self.at(id).running().is_some_and(found) {
                self.hit(Mark::FoundElsewhere);
            }
        }
    }

    /// A node that has moved announces its address to the leader, if it can reach it or a node that
    /// knows it.
    fn announce_to_leader(&mut self, id: NodeId, there: &BTreeSet<NodeId>) {
        let asked = there.iter().chain([&id]).filter_map(|third| self.machines[third].process());
        let named: BTreeSet<NodeId> = asked.map(|r| r.status.leader_id).collect();
        for leader in named.into_iter().filter(|leader| *leader != 0) {
            let leads = self.machines.get(&leader).is_some_and(Machine::leads);
            let reached = leader == id || self.answers(id, leader);
            if leads && reached && !self.churn.moves_through(leader) {
                self.announce(leader, id);
            }
        }
    }

    /// How a node identifies itself, by its own membership.
    fn identity_of(&self, id: NodeId) -> Option<Peer> {
        let Life::Running(r) = &self.machines[&id].life else { return None };
        let Member { raft_id, node_id, incarnation, .. } = *r.view.as_ref()?.by_raft(r.raft_id)?;
        Some(Peer { raft_id, node_id, incarnation, addr: self.churn.addr(id) })
    }

    /// The addresses that a node queries during discovery.
    fn places(&self, id: NodeId) -> Vec<String> {
        let Life::Running(r) = &self.machines[&id].life else { return Vec::new() };
        let places = r.view.iter().flat_map(|view| r.hints.places(view)).map(str::to_owned);
        places.chain(r.seeds.clone()).collect()
    }

    fn reachable_at(&self, id: NodeId, places: Vec<String>) -> BTreeSet<NodeId> {
        let there = places.iter().filter_map(|addr| self.listener(addr));
        there.filter(|to| *to != id && self.answers(id, *to)).collect()
    }

    fn answers(&self, id: NodeId, to: NodeId) -> bool {
        let now = self.now();
        let open = |from, to| {
            let clogged = self.net.clogged.get(&(from, to)).is_some_and(|until| *until > now);
            !self.net.is_cut(from, to) && !clogged
        };
        let m = &self.machines[&to];
        m.is_up() && m.paused_until <= now && open(id, to) && open(to, id)
    }

    /// Notifies the sender of a hello if the receiver knows that it was removed. That is final.
    fn notify_if_removed(&mut self, to: NodeId, sender: NodeId, raft_id: RaftId) {
        let now = self.now();
        let view = self.machines.get_mut(&to).and_then(Machine::running).map(|r| r.view.as_ref());
        if !view.flatten().is_some_and(|view| view.was_removed(raft_id)) {
            return;
        }
        let epoch = self.at(sender).epoch;
        let Some(r) = self.alive(sender, epoch).filter(|r| r.removed.is_none()) else { return };
        r.removed = Some(now);
        self.hit(Mark::RemovedTold);
        self.note(|| format!("node {sender} learns from node {to} that it was removed"));
        self.schedule.after(MS, What::Depart(sender, epoch));
    }

    /// The hello of a machine that has a raft id.
    fn hello(&self, id: NodeId) -> Option<Hello> {
        let (m, addr) = (&self.machines[&id], self.churn.addr(id));
        let peer = Peer { raft_id: m.raft_id?, node_id: id, incarnation: m.incarnation(), addr };
        Some(Hello { peer, boot: m.boots })
    }

    /// Checks the boot counter of a hello and records its address, as the driver does. If the
    /// sender runs on a copy of its disk, the administrator replaces that disk. Messages of an
    /// earlier process are still accepted, because its connection predates the newer hello.
    fn accepts_hello(&mut self, to: NodeId, Hello { peer, boot }: &Hello) -> bool {
        let sender = &self.machines[&peer.node_id];
        let is_current = sender.boots == *boot && sender.raft_id == Some(peer.raft_id);
        // Without `address_book`, a machine moves without a restart, and must not look like a copy.
        let restarts = self.plan.get(Knob::AddressBook) > 0;
        let addr = if restarts { &peer.addr } else { "" };
        let Some(r) = self.at(to).running() else { return true };
        match r.boot_counters.record(r.view.as_ref(), peer.raft_id, *boot, addr) {
            Ok(Some(fresh)) => {
                let changed = r.hints.heard(r.view.as_ref(), peer.clone(), fresh || !restarts);
                self.marks.hit_if(Mark::SaysWhere, changed);
            }
            Err(_) if is_current => {
                self.replace_rolled_back_disk(peer.node_id);
                return false;
            }
            Ok(None) | Err(_) => {}
        }
        true
    }

    /// The machine that listens at an address.
    pub(super) fn listener(&self, addr: &str) -> Option<NodeId> {
        let machine = self.machines.keys().find(|id| self.churn.addr(**id) == addr).copied();
        if self.plan.get(Knob::AddressBook) > 0 {
            return machine;
        }
        // Without `address_book`, a machine is found under any of its addresses.
        machine.or_else(|| {
            self.machines.keys().find(|id| addr.starts_with(&format!("n{id}:"))).copied()
        })
    }

    /// Whether a node can open a connection to another one.
    pub(super) fn connects(&self, from: NodeId, to: NodeId) -> bool {
        let there = self.machines.get(&to).is_some_and(Machine::is_up);
        there && self.net.is_open(from, to)
    }

    /// Sends a request or a response.
    pub(super) fn send_call(&mut self, from: NodeId, to: NodeId, number: u64) {
        self.post(from, to, Load::Call(number), false, 0);
    }

    fn packet(&self, from: NodeId, to: NodeId, load: Load) -> Packet {
        let to_epoch = self.machines.get(&to).map_or(0, |m| m.epoch);
        let cuts = self.net.cuts(from, to);
        Packet { from, to, to_epoch, cuts, is_late_copy: false, load }
    }

    fn post(&mut self, from: NodeId, to: NodeId, load: Load, bulk: bool, extra: Time) {
        let packet = self.packet(from, to, load);
        if from != to && self.net.is_cut(from, to) {
            return self.lose(packet);
        }
        let at = self.now() + self.latency(from, to) + extra;
        let ordered = self.chance.net.below(1000) >= self.fault_rate(Knob::Reorder);
        let lane = self.net.last.entry((from, to, bulk)).or_default();
        let at = if ordered { at.max(*lane) } else { at };
        *lane = at.max(*lane);
        self.schedule.at(at, What::Packet(packet));
    }

    pub(super) fn latency(&mut self, from: NodeId, to: NodeId) -> Time {
        if from == to {
            return 1;
        }
        let mut latency = Self::around(&mut self.chance.net, self.plan.get(Knob::LatencyUs));
        if self.chance.net.below(1000) < self.fault_rate(Knob::SlowLink) {
            latency *= 100;
            self.stats.fault(Knob::SlowLink);
        }
        let clogged = self.net.clogged.get(&(from, to)).copied().unwrap_or(0);
        latency + clogged.saturating_sub(self.now())
    }

    /// The rate of a network fault. 0 after the first phase.
    fn fault_rate(&self, knob: Knob) -> u64 {
        if self.faults_stopped { 0 } else { self.plan.get(knob) }
    }

    /// A message arrives.
    pub(super) fn arrive(&mut self, packet: Packet) {
        if packet.is_late_copy {
            // A transport may repeat no message after a restart of the receiver.
            if self.faults_stopped || self.alive(packet.to, packet.to_epoch).is_none() {
                return;
            }
        } else if self.net.is_cut(packet.from, packet.to)
            || self.net.cuts(packet.from, packet.to) != packet.cuts
            || self.chance.net.below(1000) < self.fault_rate(Knob::Loss)
        {
            self.stats.fault(Knob::Loss);
            return self.lose(packet);
        }
        if let Load::Raft { from, message } = &packet.load {
            let is_receiver = self.machines[&packet.to].raft_id == Some(message.to());
            if self.rejects_sender(packet.to, &from.peer)
                || self.is_too_old(packet.from, packet.to)
                || is_receiver && !self.accepts_hello(packet.to, from)
            {
                return self.lose(packet);
            }
        }
        let Packet { from: sender, to, to_epoch, load, .. } = packet;
        match load {
            Load::Raft { from, message } => {
                let limit = self.plan.get(Knob::InboxBytes) as usize;
                let limit = if limit == 0 { usize::MAX } else { limit };
                let stray = self.plan.get(Knob::Duplicate) > 0;
                let now = self.now();
                let Some(m) = self.machines.get_mut(&to) else { return };
                if let Some(node) = m.node() {
                    self.oracle.read_answers.arrives(now, node, &message);
                }
                // The handshake names the raft ids of both ends.
                let fits = m.raft_id == Some(message.to()) && (stray || m.epoch == to_epoch);
                let Some(r) = m.running().filter(|_| fits) else {
                    if !self.is_silent(sender, to) {
                        self.unreachable(sender, message.to());
                    }
                    return;
                };
                match r.input.deliver(from.peer.raft_id, &mut vec![*message], limit) {
                    true => self.wake(to),
                    false => self.hit(Mark::InboxFull),
                }
            }
            Load::Call(number) => {
                if self.alive(to, to_epoch).is_some() {
                    self.call_arrives(to, number);
                } else if !self.is_silent(sender, to) {
                    self.call_is_lost(number, "the connection broke");
                }
            }
        }
    }

    /// Whether a receiver does not know the sender's data directory. Messages of a removed sender
    /// still arrive on its existing connection.
    fn rejects_sender(&mut self, to: NodeId, peer: &Peer) -> bool {
        let Peer { raft_id, node_id: sender, .. } = *peer;
        let Some(r) = self.machines.get_mut(&to).and_then(Machine::running) else { return false };
        let checked = check_sender(r.view.as_ref(), r.raft_id, peer);
        let known = r.view.as_ref().and_then(|view| view.by_raft(raft_id));
        let expected = known.is_some_and(|member| !member.has_joined());
        let lives = self.machines[&sender].raft_id == Some(raft_id);
        self.marks.hit_if(Mark::ExpectedHeard, lives && expected && checked.is_ok());
        let is_refused = lives && matches!(checked, Err(Refusal::Sender(_)));
        let is_member = self.oracle.names.get(&raft_id) == Some(&(sender, peer.incarnation));
        assert!(
            !(is_refused && expected && is_member),
            "I15: node {to} refuses node {sender}, which has joined as it was expected to"
        );
        is_refused
    }

    /// Replaces a disk that was recognised as an older copy.
    pub(super) fn replace_rolled_back_disk(&mut self, id: NodeId) {
        if std::mem::take(&mut self.at(id).rolled_back) {
            self.hit(Mark::RollbackRefused);
            self.note(|| format!("node {id} is refused: its disk is an older copy"));
            self.lose_disk(id);
        }
    }

    /// The transport notices that a connection broke.
    fn lose(&mut self, packet: Packet) {
        if self.is_silent(packet.from, packet.to) {
            // Any caller that waits for an answer has a deadline.
            return self.hit(Mark::SilentLoss);
        }
        match packet.load {
            Load::Raft { message, .. } => self.unreachable(packet.from, message.to()),
            Load::Call(number) => self.call_is_lost(number, "the connection broke"),
        }
    }

    /// Whether this link loses messages without reporting an error to the sender.
    pub(super) fn is_silent(&self, from: NodeId, to: NodeId) -> bool {
        let silent = self.plan.get(Knob::Silent);
        let link = [self.plan.seed, from, to].map(u64::to_le_bytes).concat();
        silent > 0 && from != to && mix(DIGEST, &link) % 100 < silent
    }

    fn unreachable(&mut self, id: NodeId, peer: RaftId) {
        let epoch = self.at(id).epoch;
        self.complete(id, epoch, Event::Unreachable { peer });
        self.misreport_exit(id, peer);
    }
}

/// A short description of a message.
fn describe_message(message: &Message) -> String {
    let m = &message.inner;
    let mut text = format!("{:?} term {}", m.get_msg_type(), m.term);
    let numbers = [("index", m.index), ("log term", m.log_term), ("commit", m.commit)];
    for (name, number) in numbers.into_iter().filter(|(_, n)| *n > 0) {
        text += &format!(" {name} {number}");
    }
    if !m.entries.is_empty() {
        text += &format!(" entries {}", m.entries.len());
    }
    if m.reject {
        text += &format!(" rejected, hint {}", m.reject_hint);
    }
    text
}
