//! The part of a turn of the event loop that belongs to the hosted groups.
//!
//! In each turn, the event loop calls:
//!
//! 1. `take_input`, before it steps group 0. That carries out the orders of other tasks, and takes
//!    the *bundles*, the messages for the hosted groups, out of the input of group 0.
//! 2. `step`, after group 0. That steps the replicas that have input, sends their bundles, and
//!    queues one write of the log for all of them.
//! 3. `wake_stores`, which wakes the apply tasks that have got jobs.
//!
//! `root` is always group 0, whose members are the nodes.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError, mpsc};
use std::task::Waker;

use tokio::sync::oneshot;

use super::port::ReplicaPort;
use super::{Attached, Hub, HubOrder, Posted, calls};
use crate::base::lock::lock;
use crate::base::system;
use crate::consensus::multi_raft::bundle::is_bundle;
use crate::consensus::multi_raft::pulses::Readiness;
use crate::consensus::multi_raft::queue::CALLS_PER_TURN;
use crate::consensus::multi_raft::{MultiRaft, Output};
use crate::consensus::node::Node;
use crate::consensus::node::event::{Change, DiskEvent, Event};
use crate::consensus::replica::input::Input;
use crate::consensus::replica::{Now, Uptime};
use crate::error::Error;
use crate::runtime::driver::log_writer::LogQueue;
use crate::runtime::driver::log_writer::shared::Job;
use crate::runtime::driver::replica_handle::ReplicaHandle;
use crate::runtime::driver::replica_handle::hosted_groups::HostedGroups;
use crate::runtime::driver::replica_handle::hosted_groups::Objection;
use crate::storage::log::shared::ReplicaId;
use crate::transport::Transport;
use crate::types::RaftId;

/// The replicas of all groups but group 0, and what carries out their effects. Dropping it stops
/// them, and fails their callers.
pub(crate) struct HostedReplicas {
    multi: MultiRaft,
    /// The raft id of this node in group 0.
    node: RaftId,
    hub: Arc<Hub>,
    transport: Arc<dyn Transport>,
    log: Arc<LogQueue>,
    /// Empty between two turns. Their buffers are reused.
    posted: Posted,
    out: Output,
    carries: Arc<Carrying>,
    ticks: u64,
    /// The changes of group 0 that wait for a survey of the replicas.
    undecided: Vec<Event>,
    /// The shutdown, while it waits for other nodes to lead this one's groups.
    handed_over: Option<oneshot::Sender<()>>,
}

/// To *carry* is to copy the live records of an old segment to the end of the shared log. This
/// records whether the log has been asked to carry, and whether it had more to carry the last time.
#[derive(Debug, Default)]
struct Carrying {
    is_queued: AtomicBool,
    is_due: AtomicBool,
    /// The last replica that had to write its state again, and the number of segments then.
    rewritten: Mutex<Option<(ReplicaId, u64)>>,
}

impl HostedReplicas {
    /// None unless `root` is the group 0 of a node with many groups.
    pub(in crate::runtime::driver) fn attach(
        root: &ReplicaHandle,
        (transport, log): (&Arc<dyn Transport>, &Arc<LogQueue>),
        dir: PathBuf,
        reads_back: bool,
        holds: &mpsc::Sender<()>,
    ) -> Option<Box<Self>> {
        let hub = Hub::of(root)?;
        let identity = root.view().identity?;
        let (_, node) = identity.cluster?;
        // The simulator has few groups, and must overload a node with them.
        let calls_per_turn = if system::is_simulated() { 1 } else { CALLS_PER_TURN };
        let multi = MultiRaft::new(&root.config, node, identity.boot, calls_per_turn);
        *hub.heard.write().unwrap_or_else(PoisonError::into_inner) = vec![(node, Readiness::Ready)];

        let transport = transport.clone();
        let holds = holds.clone();
        let attached = Attached { dir, transport: transport.clone(), reads_back, holds };
        hub.attached.send_replace(Some(attached));
        let log = log.clone();
        Some(Box::new(Self {
            multi,
            node,
            hub,
            transport,
            log,
            posted: Posted::default(),
            undecided: Vec::new(),
            out: Output::default(),
            carries: Arc::default(),
            ticks: 0,
            handed_over: None,
        }))
    }

    /// Takes the bundles out of the input of group 0, and reads what else concerns all groups.
    pub(in crate::runtime::driver) fn take_input(
        &mut self,
        now: Now,
        input: &mut Input,
        root: &mut Node,
    ) {
        self.multi.set_clock(now);
        for event in &input.completions {
            if let Event::Disk(DiskEvent::FreeSpace(space)) = event {
                self.multi.on_free_space(*space);
            } else if let Event::Disk(DiskEvent::Resources(resources)) = event {
                self.multi.on_resources(*resources);
            } else if let Event::Unreachable { peer } = event {
                self.out.lost.push(*peer);
            }
        }

        // Read this flag before the posted orders. The last replica is posted before the loading
        // ends, so if the flag is false, `take_posted` finds all replicas.
        let is_loading = self.hub.host.is_loading.load(Ordering::Acquire);
        // A replica that has started must not miss the bundles of this turn.
        let has_records = self.take_posted();
        // The record that creates or drops a replica shares its sync with the commit index. A node
        // that writes no such record logs the index with its next tick (R42).
        if has_records || now.uptime >= self.multi.next_tick() {
            root.log_commit();
        }
        self.multi.report_replays(root, is_loading);
        root.set_disk_stalled(self.multi.is_disk_stalled());

        for (from, bundle) in input.messages.extract_if(.., |(_, message)| is_bundle(message)) {
            self.multi.receive(from, &bundle, &mut self.out);
        }
        for event in &input.requests {
            if let Event::PeerExited { peer } = event {
                self.multi.on_exited(*peer);
            }
        }
        self.review_changes(&mut input.requests, root);
    }

    /// Reviews the membership changes of group 0 in `requests`, because removing a node also
    /// removes its replicas. A change that would lose replicas is refused. One that cannot be
    /// judged until the nodes have reported their replicas waits in `undecided`, and is reviewed
    /// again in each turn. The others go back into `requests`.
    fn review_changes(&mut self, requests: &mut Vec<Event>, root: &Node) {
        let is_change = |event: &mut Event| matches!(event, Event::Change { .. });
        let mut changes = std::mem::take(&mut self.undecided);
        changes.extend(requests.extract_if(.., is_change));
        for event in changes {
            match (self.objection(&event, root), event) {
                (None, event) => requests.push(event),
                (Some(Objection::Refused(reason)), Event::Change { reply, .. }) => {
                    reply.send(Err(Error::Membership(reason)));
                }
                (Some(Objection::Postponed(reason)), Event::Change { reply, .. }) => {
                    reply.send(Err(Error::not_ready(reason)));
                }
                (Some(_), Event::Change { reply, .. }) if reply.is_closed() => {}
                (Some(_), event) => self.undecided.push(event),
            }
        }
    }

    /// Why this change of group 0 would lose replicas, if it would.
    fn objection(&self, event: &Event, root: &Node) -> Option<Objection> {
        let Event::Change { change, .. } = event else { return None };
        let view = self.hub.host.view();
        let operations = self.hub.operations()?;
        let members = view.membership.as_ref()?;

        let loses_a_directory = match change {
            Change::Join { node_id, incarnation, .. } => members
                .by_node(*node_id)
                .is_some_and(|m| m.has_joined() && m.incarnation != *incarnation),
            Change::Remove { .. } | Change::Leave { .. } => true,
            Change::Replace { .. } | Change::SetMembers { .. } => true,
            Change::Announce { .. } | Change::UpdateMember { .. } => false,
            Change::AddLearner { .. } | Change::AddVoter { .. } => false,
            Change::Promote { .. } | Change::Demote { .. } | Change::SetWeight { .. } => false,
        };

        if loses_a_directory && !root.has_replayed() {
            let reason = "this node has not applied the catalogue yet: try again";
            return Some(Objection::Refused(reason.to_owned()));
        }
        if loses_a_directory { operations.objection(change, members) } else { None }
    }

    /// Carries out what other tasks have posted to the [`Hub`] since the last turn. Returns whether
    /// that has queued records for the log.
    fn take_posted(&mut self) -> bool {
        if let Some(posted) = lock(&self.hub.posted).as_mut() {
            std::mem::swap(posted, &mut self.posted);
        }
        // Before the orders, so that a replica which starts again gets no news of its last run.
        self.multi.on_persisted(self.hub.persisted.load(Ordering::Acquire));
        let mut has_records = false;
        for order in self.posted.orders.drain(..) {
            match order {
                HubOrder::Start(launch, volume) => {
                    let (id, replica, port) = ReplicaPort::new(*launch, &self.hub, &self.log);
                    self.multi.insert(id, replica, Box::new(port));
                    self.multi.set_volume(id.group, volume);
                }
                HubOrder::Stop(group, done) => {
                    self.multi.remove(group);
                    // The records of all earlier turns are queued, so later ones follow them.
                    _ = done.send(());
                }
                HubOrder::Place(group, placement) => self.multi.place(group, placement),
                HubOrder::Agreed(group, versions) => self.multi.set_agreed(group, versions),
                HubOrder::CommitLog(group, done) => _ = done.send(self.multi.commit_log(group)),
                HubOrder::HandOver(done) => {
                    self.multi.hand_over();
                    self.handed_over = Some(done);
                }
                HubOrder::Volumes(volumes) => self.multi.on_volumes(volumes),
                HubOrder::Rewrite(replica) => self.multi.rewrite(replica),
                HubOrder::Send(node, group, rpc) if node == self.node => {
                    self.out.rpcs.push((node, group, rpc));
                }
                HubOrder::Send(node, group, rpc) => self.multi.send(node, group, rpc),
                HubOrder::Log(job) => {
                    has_records |= matches!(job, Job::Write(..));
                    self.log.push_shared(job);
                }
            }
        }
        self.posted.ready.drain(..).for_each(|group| self.multi.notify(group));
        has_records
    }

    /// Steps the replicas, and carries out the result. Returns whether it has sent anything.
    pub(in crate::runtime::driver) fn step(&mut self, now: Now, root: &Node) -> bool {
        self.multi.set_program(root.program_version());
        if now.uptime >= self.multi.next_tick() {
            self.on_tick();
        }
        self.multi.step(now, &mut self.out);

        let Output { bundles, protocol, write, rpcs, lost, heard, busiest } = &mut self.out;
        let sent = !bundles.is_empty();
        if sent {
            self.transport.send(std::mem::take(bundles));
        }

        if let Some(version) = protocol.take() {
            self.log.use_protocol(version);
        }
        if let Some(write) = write.take() {
            let hub = self.hub.clone();
            let done = move || {
                hub.persisted.fetch_max(write.number, Ordering::AcqRel);
                hub.inbox.nudge();
            };
            self.log.push_shared(Job::Write(write.records, Box::new(done)));
        }

        if let Some(heard) = heard.take() {
            let is_full = heard.contains(&(self.node, Readiness::Full));
            self.hub.disks.is_full.store(is_full, Ordering::Relaxed);
            *self.hub.heard.write().unwrap_or_else(PoisonError::into_inner) = heard;
        }
        if let Some(busiest) = busiest.take() {
            *lock(&self.hub.busiest) = busiest;
        }
        if let Some(done) = self.handed_over.take_if(|_| self.multi.has_handed_over()) {
            _ = done.send(());
        }

        rpcs.drain(..).for_each(|(node, group, rpc)| calls::receive(&self.hub, node, group, rpc));
        lost.drain(..).for_each(|node| lock(&self.hub.calls).fail(node));
        sent
    }

    /// Wakes the Stores that have got jobs. If each were woken by itself, a thread of their runtime
    /// would wake up and park again for each.
    pub(in crate::runtime::driver) fn wake_stores(&self) {
        lock(&self.hub.stores_to_wake).drain(..).for_each(Waker::wake);
    }

    pub(in crate::runtime::driver) fn deadline(&self) -> Uptime {
        self.multi.deadline()
    }

    fn on_tick(&mut self) {
        let peers = self.hub.host.view().peers().map_or_else(Vec::new, |peers| peers.others);
        self.multi.set_nodes(peers.iter().map(|peer| peer.raft_id).collect());
        let (replicas, awake) = self.multi.counts();
        self.hub.counts.replicas.store(replicas as u64, Ordering::Relaxed);
        self.hub.counts.awake.store(awake as u64, Ordering::Relaxed);

        self.ticks += 1;
        let is_time = self.ticks.is_multiple_of(self.hub.host.config.election_tick as u64);
        let is_due = is_time || self.carries.is_due.load(Ordering::Relaxed);
        if is_due && !self.carries.is_queued.swap(true, Ordering::Relaxed) {
            self.carry();
        }
    }

    /// Lets the log carry although nothing is written, and reads its size.
    fn carry(&self) {
        let hub = self.hub.clone();
        let carries = self.carries.clone();
        let segment = hub.host.config.log_segment_size;
        self.log.push_shared(Job::Run(Box::new(move |log| {
            carries.is_queued.store(false, Ordering::Relaxed);
            carries.is_due.store(log.carry()?, Ordering::Relaxed);

            let usage = log.usage();
            let counts = &hub.counts;
            counts.log_bytes.store(usage.total, Ordering::Relaxed);
            counts.live_bytes.store(usage.live, Ordering::Relaxed);
            counts.carried_bytes.store(usage.carried, Ordering::Relaxed);

            // If the log cannot read a record that it must carry, that replica writes its state
            // again. The log retries the record with each new segment, so the order is given once
            // for each replica and number of segments.
            let stall = usage.unreadable.map(|replica| (replica, usage.total / segment));
            let is_new = std::mem::replace(&mut *lock(&carries.rewritten), stall) != stall;
            if is_new && let Some(id) = usage.unreadable {
                hub.order(HubOrder::Rewrite(id));
            }
            Ok(())
        })));
    }
}

impl Drop for HostedReplicas {
    fn drop(&mut self) {
        self.wake_stores();
        self.hub.attached.send_replace(None);
        // The orders are dropped outside of the lock, because that may post another one.
        let posted = lock(&self.hub.posted).take();
        drop(posted);
        lock(&self.hub.calls).close();
    }
}
