//! The fuzzed node: a [`Machine`], the messages that it has sent, and checks of its status.

use std::any::Any;
use std::collections::BTreeMap;

use bytes::Bytes;

use super::Seen;
use super::forge::honest_answer;
use super::start::config;
use crate::base::pb;
use crate::call::reply::{Reply, reply};
use crate::consensus::node::Node;
use crate::consensus::node::effect::{Effect, Job};
use crate::consensus::node::event::Event;
use crate::consensus::replica::forward::Forwarding;
use crate::error::{Error, StorageError};
use crate::status::{Role, Status};
use crate::testing::stepped::Machine;
use crate::testing::stepped::disk::File;
use crate::transport::convert;
use crate::types::{Index, Message, RaftId};

/// The most messages of the node that peers may still answer.
const MAX_OUTBOX: usize = 64;

pub(super) struct World {
    pub(super) machine: Machine,
    pub(super) outbox: Vec<pb::Message>,
    /// The status after the last step.
    pub(super) status: Status,
    pub(super) seen: Seen,
    /// Kept, because the node drops a request whose caller has gone away.
    waiters: Vec<Box<dyn Any>>,
    /// The commands that the Store was given at each index.
    given: BTreeMap<Index, Bytes>,
    seed: u64,
}

impl World {
    pub(super) fn new(machine: Machine, seed: u64) -> Self {
        let (outbox, status, seen, waiters, given) = Default::default();
        let mut world = Self { machine, outbox, status, seen, waiters, given, seed };
        world.start();
        world
    }

    fn start(&mut self) {
        let started = self.machine.start(&config(), self.seed, None);
        started.unwrap_or_else(|e| panic!("it does not start from its own disk: {e}"));
        self.status = self.machine.node().map(Node::status).unwrap_or_default();
        self.step();
    }

    /// The power fails after this many writes have reached the disk. Then the node starts again.
    pub(super) fn crash_and_start(&mut self, synced: usize) {
        self.machine.disk.sync(synced);
        self.machine.crash();
        self.outbox.clear();
        // After the start, the node knows that the log is committed up to this index. Lying peers
        // may replace the entries above it. The Store's applied index does not count while the
        // record requires a snapshot to be restored again.
        let log = &self.machine.disk.durable;
        let installing = log.snapshot.is_some_and(|s| s.installing);
        let applied = if installing { 0 } else { self.machine.store.applied };
        self.given.retain(|index, _| *index <= log.hard_state.commit.max(applied));
        self.seen.crashes += 1;
        self.start();
    }

    /// Queues a request whose caller waits until the end of the run.
    pub(super) fn request<T: 'static>(&mut self, event: impl FnOnce(Reply<T>) -> Event) {
        let (reply, waiter) = reply(None);
        self.waiters.push(Box::new(waiter));
        self.machine.push(event(reply));
    }

    /// Queues a message from the wire. If it names a snapshot, the file was received before.
    pub(super) fn message(&mut self, sender: RaftId, wire: pb::Message) {
        let Ok(message) = convert::from_wire(wire) else { return };
        if let Some(meta) = &message.snapshot {
            // The snapshot directory refuses such a file.
            if meta.membership.index > meta.position.index {
                return;
            }
            self.machine.disk.add_file(File { meta: (**meta).clone(), body: Vec::new() });
        }
        self.seen.stepped += 1;
        self.machine.push(Event::Message { from: sender, message: Box::new(message) });
    }

    pub(super) fn step(&mut self) {
        let effects = self.machine.step();
        self.after_step(effects);
    }

    pub(super) fn tick(&mut self) {
        let effects = self.machine.tick();
        self.after_step(effects);
    }

    fn after_step(&mut self, effects: Vec<Effect>) {
        let Some(now) = self.machine.node().map(Node::status) else { return };
        for effect in effects {
            match effect {
                Effect::Send(messages) => messages.into_iter().for_each(|m| self.send(m)),
                Effect::SendSnapshot { message, .. } => self.send(*message),
                // No leader accepts connections, so the replica retries.
                Effect::Forward { leader, work } => {
                    for forwarding in Forwarding::plan(&leader, work, u64::MAX) {
                        self.machine.finish(forwarding, Err(Error::NoLeader), None);
                    }
                }
                _ => {}
            }
        }
        match self.machine.fatal.take() {
            None => {
                let last = self.machine.disk.written.last_index();
                assert_eq!(now.last_index, last, "the written log differs from the node's");
            }
            // Peers can stop the node with an entry of an unknown version, or by claiming that it
            // has lost entries. The latter is the only contract error of a running node.
            Some(Error::StoreFailed { .. } | Error::Storage(StorageError::Contract(_))) => {
                self.seen.ended += 1;
                self.machine.replica = None;
            }
            Some(other) => panic!("the node stops with an error of its own: {other}"),
        }
        self.check_status(now);
    }

    fn send(&mut self, message: Message) {
        if self.outbox.len() >= MAX_OUTBOX {
            self.outbox.remove(0);
        }
        self.outbox.push(convert::to_wire(message));
    }

    /// Checks I7 and I8, and counts which situations occurred.
    fn check_status(&mut self, now: Status) {
        let old = &self.status;
        let decreased = now.term < old.term
            || now.commit < old.commit
            || now.applied < old.applied
            || now.snapshot < old.snapshot;
        assert!(!decreased, "I7: {old:?} then {now:?}");
        assert!(now.snapshot <= now.commit, "I8: snapshot {} above {}", now.snapshot, now.commit);
        assert!(now.commit <= now.last_index, "I8: {} above {}", now.commit, now.last_index);
        let (seen, Machine { disk, jobs, .. }) = (&mut self.seen, &self.machine);
        seen.refused += now.refused_messages.saturating_sub(old.refused_messages);
        let role = match now.role {
            Role::Follower => &mut seen.follower,
            Role::PreCandidate => &mut seen.pre_candidate,
            Role::Candidate => &mut seen.candidate,
            Role::Leader => &mut seen.leader,
            Role::Learner => &mut seen.learner,
            Role::Starting | Role::Stopped => &mut seen.joiner,
        };
        *role += 1;
        seen.joint += u64::from(disk.written.members().is_some_and(|m| m.is_joint()));
        seen.installing += u64::from(jobs.iter().any(|job| matches!(job, Job::Install { .. })));
        seen.overwritten = disk.overwrites;
        self.status = now;
    }

    /// Lets the Store run up to `count` jobs. Every fifth snapshot fails.
    pub(super) fn run_store(&mut self, count: usize) {
        for _ in 0..count {
            let Some(job) = self.machine.next_job() else { break };
            match &job {
                Job::Apply(entries) => {
                    for entry in entries {
                        let known = self.given.entry(entry.index).or_insert(entry.data.clone());
                        assert_eq!(*known, entry.data, "I6: two versions of {}", entry.index);
                        self.seen.applied += 1;
                    }
                }
                Job::Query(reads) => self.seen.reads += reads.len() as u64,
                Job::Capture { .. } => {
                    self.seen.captured += 1;
                    self.machine.store.captures_fail = self.seen.captured.is_multiple_of(5);
                }
                _ => {}
            }
            self.machine.run_job(job);
        }
    }

    /// Lets the disk and the Store finish all pending work.
    pub(super) fn drive(&mut self) {
        for _ in 0..1000 {
            self.step();
            if self.machine.is_idle() {
                return;
            }
            self.machine.sync(usize::MAX);
            self.step();
            self.run_store(usize::MAX);
        }
        panic!("the node never becomes idle");
    }

    /// Holds an election in which all peers vote for the node.
    pub(super) fn campaign(&mut self) {
        for _ in 0..60 {
            self.drive();
            if self.status.role == Role::Leader {
                return;
            }
            let asked = std::mem::take(&mut self.outbox);
            for answer in asked.iter().filter_map(honest_answer) {
                self.message(answer.from, answer);
                self.step();
            }
            if asked.is_empty() {
                self.tick();
            }
        }
    }
}
