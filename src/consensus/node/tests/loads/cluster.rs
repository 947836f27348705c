//! Replicas whose time advances in steps of a millisecond. Their disks take no time.

use std::mem;
use std::time::Duration;

use super::callers::{Callers, Load, Report};
use super::network::{Network, Packet};
use super::seconds;
use super::store::{Command, Store};
use crate::base::pb::request::Kind;
use crate::base::pb::response::Kind as Answer;
use crate::call::reply::batch::BatchWaiter;
use crate::call::reply::reply;
use crate::config::Config;
use crate::consensus::node::Node;
use crate::consensus::node::effect::Effect;
use crate::consensus::node::event::{Applied, Event};
use crate::consensus::replica::forward::{self, Forwarding, Next, commands, deadlines};
use crate::consensus::replica::input::{Input, Stop};
use crate::consensus::replica::{Now, Replica, outcomes};
use crate::error::{Error, Result};
use crate::testing::stepped::disk::{Disk, membership, voters};
use crate::types::NodeId;

const STEP: Duration = Duration::from_millis(1);

pub(super) struct TimedCluster {
    pub(super) network: Network,
    config: Config,
    now: Duration,
    machines: Vec<Machine>,
    callers: Vec<Callers>,
    served: Vec<Served>,
    /// Whether a call may have got its answer. To look at all calls in each step would be slow.
    may_have_answers: bool,
}

struct Machine {
    replica: Replica,
    input: Input,
    store: Store,
}

/// A forwarded request that has reached its leader.
struct Served {
    from: NodeId,
    arrived: Duration,
    forwarding: Box<Forwarding>,
    waiter: BatchWaiter<Applied>,
}

impl TimedCluster {
    /// Voters with the default settings, led by node 1.
    pub(super) fn new(nodes: u64) -> Self {
        Self::with_config(nodes, Config::default())
    }

    pub(super) fn with_config(nodes: u64, config: Config) -> Self {
        let config = Config { snapshot_entries: 1 << 40, snapshot_bytes: 1 << 40, ..config };
        let members = membership(1, voters(&Vec::from_iter(1..=nodes)), nodes + 1);
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let start = |id| {
            let boot = Disk::bootstrapped(id, &members).boot(id, None);
            let node = Node::new(&config, boot, id, &logger).expect("an initial member starts");
            let replica = Replica::new(node, &config);
            Machine { replica, input: Input::default(), store: Store::default() }
        };
        let mut cluster = Self {
            machines: (1..=nodes).map(start).collect(),
            network: Network::default(),
            config,
            now: Duration::ZERO,
            callers: Vec::new(),
            served: Vec::new(),
            may_have_answers: false,
        };

        let first = cluster.at(1).replica.node_mut();
        let _ = first.core.raw.campaign();
        first.observe_role();
        cluster.run(0.55);
        assert!(cluster.leads(1));
        cluster
    }

    /// Starts a load, and returns its number.
    pub(super) fn start(&mut self, load: Load) -> usize {
        let id = self.callers.len();
        self.callers.push(Callers::new(id, load, self.now));
        id
    }

    pub(super) fn report(&self, load: usize) -> &Report {
        &self.callers[load].report
    }

    pub(super) fn store(&mut self, id: NodeId) -> &mut Store {
        &mut self.at(id).store
    }

    /// The commands that node 1 has applied, in their order.
    pub(super) fn applied(&self) -> &[Command] {
        &self.machines[0].store.applied
    }

    /// How many commands of this load node 1 has applied.
    pub(super) fn applied_of(&self, load: usize) -> usize {
        self.applied().iter().filter(|command| command.load == load).count()
    }

    pub(super) fn health(&mut self) -> String {
        self.at(1).replica.node_mut().status().health
    }

    pub(super) fn leads(&mut self, id: NodeId) -> bool {
        self.at(id).replica.node().is_leader()
    }

    /// Asks node 1 to hand over.
    pub(super) fn transfer(&mut self, to: NodeId) {
        let (reply, _waiter) = reply(None);
        self.at(1).input.requests.push(Event::Transfer { to: Some(to), reply });
        self.step_node(1);
    }

    /// Stops node 1 gracefully. Its Store goes on until it has applied the log.
    pub(super) fn stop(&mut self) {
        self.at(1).input.stop = Some(Stop::Drain);
    }

    pub(super) fn run(&mut self, time: f64) {
        let end = self.now + seconds(time);
        while self.now < end {
            self.step_callers();
            while let Some((from, to, packet)) = self.network.receive(self.now) {
                self.deliver(from, to, packet);
            }
            (1..=self.machines.len() as NodeId).for_each(|id| self.step_node(id));
            self.now += STEP;
        }
    }

    fn at(&mut self, id: NodeId) -> &mut Machine {
        &mut self.machines[id as usize - 1]
    }

    fn step_callers(&mut self) {
        let may_have_answers = mem::take(&mut self.may_have_answers);
        if may_have_answers {
            mem::take(&mut self.served).into_iter().for_each(|served| self.respond(served));
        }
        for callers in &mut self.callers {
            if may_have_answers || callers.has_expired_call(self.now) {
                callers.collect(self.now);
            }
            while let Some(call) = callers.send(self.now) {
                self.machines[callers.load.node as usize - 1].input.requests.push(call);
            }
        }
    }

    /// Steps a node and its Store until both wait.
    fn step_node(&mut self, id: NodeId) {
        let now = Now { uptime: self.now, wall_millis: self.now.as_millis() as u64 };
        loop {
            let Machine { replica, input, store } = &mut self.machines[id as usize - 1];
            store.begin(now.uptime, &self.config);
            if let Some(applied) = store.finish(now.uptime) {
                input.completions.push(applied);
                store.begin(now.uptime, &self.config);
                self.may_have_answers = true;
            }

            let has_input = !input.completions.is_empty() || input.has_more_than_completions();
            if !has_input && now.uptime < replica.deadline() {
                return;
            }
            let mut effects = Vec::new();
            self.may_have_answers |= replica.step(now, input, &mut effects);
            // The deadline of a node that has stopped stays in the past.
            let is_stopped = !has_input && replica.is_drained(now.uptime, true);
            effects.into_iter().for_each(|effect| self.carry_out(id, effect));
            if is_stopped {
                return;
            }
        }
    }

    fn carry_out(&mut self, id: NodeId, effect: Effect) {
        match effect {
            Effect::Send(messages) => {
                for message in messages {
                    self.network.send(self.now, id, message.to(), Packet::Raft(Box::new(message)));
                }
            }
            Effect::Forward { leader, work } => {
                let all = Forwarding::plan(&leader, work, self.config.message_size());
                all.into_iter().for_each(|forwarding| self.forward(id, forwarding));
            }
            Effect::Persist { number, .. } => {
                self.at(id).input.completions.push(Event::Persisted { number });
            }
            Effect::Store(job) => {
                self.store(id).jobs.push([job]).finish(drop);
            }
            Effect::Fatal(error) => panic!("node {id} has failed: {error}"),
            _ => {}
        }
    }

    fn deliver(&mut self, from: NodeId, to: NodeId, packet: Packet) {
        match packet {
            Packet::Raft(message) => self.at(to).input.messages.push((from, *message)),
            Packet::Request(forwarding, request, order) => {
                let deadlines = deadlines::decode(&order, self.now);
                let (proposals, waiter) = commands::unpack(request, deadlines, |_, _| Ok(()));
                self.at(to).input.requests.push(Event::ProposeAll(proposals));
                self.served.push(Served { from, arrived: self.now, forwarding, waiter });
            }
            Packet::Response(forwarding, answer) => self.finish(to, *forwarding, Ok(*answer)),
        }
    }

    fn forward(&mut self, from: NodeId, mut forwarding: Forwarding) {
        let Some(Kind::Propose(request)) = forwarding.request() else { return };
        let to = forwarding.leader.id;
        let order = forwarding.deadlines(self.now);
        let packet = Packet::Request(Box::new(forwarding), request, order);
        self.network.send(self.now, from, to, packet);
    }

    /// Sends the response if it is complete. The follower gives up on it as the driver does.
    fn respond(&mut self, mut served: Served) {
        let (from, leader) = (served.from, served.forwarding.leader.id);
        if let Some(answers) = served.waiter.answers() {
            let answer = Box::new(outcomes::proposed(answers, u64::MAX));
            let packet = Packet::Response(served.forwarding, answer);
            return self.network.send(self.now, leader, from, packet);
        }

        let known = self.at(from).replica.node().core.raw.raft.leader_id;
        let is_replaced = forward::is_replaced(&served.forwarding.leader, known);
        let is_old = self.now >= served.arrived + self.config.request_timeout;
        if is_replaced && served.forwarding.is_repeatable() {
            self.finish(from, *served.forwarding, Err(forward::abandoned()));
        } else if is_old && !served.forwarding.is_awaited(true, self.now) {
            self.finish(from, *served.forwarding, Err(Error::unknown("no answer")));
        } else {
            self.served.push(served);
        }
    }

    fn finish(&mut self, id: NodeId, forwarding: Forwarding, response: Result<Answer>) {
        self.may_have_answers = true;
        match forwarding.finish(response, None, self.config.max_entry_size) {
            Next::Done => {}
            Next::Send(rest) => self.forward(id, rest),
            Next::Retry(retry) => self.at(id).input.retries.push(retry),
        }
    }
}
