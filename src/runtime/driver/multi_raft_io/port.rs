//! Connects one replica in the event loop to its inbox, its Store and its snapshots.
//!
//! `MultiRaft` steps the hosted replicas, and does no IO. It takes the input of each replica from a
//! `Port`, and gives it the effects that concern only that replica. `ReplicaPort` is the real one.
//! After each step it also updates the metrics, the census of unhealthy groups, and the list of the
//! groups that this node leads.

use std::sync::Arc;
use std::task::{Wake, Waker};

use bytes::Bytes;
use tokio::sync::oneshot;

use super::Hub;
use super::files::Files;
use super::hosted::{Launch, Stopper};
use crate::base::lock::lock;
use crate::base::system;
use crate::base::tasks;
use crate::consensus::multi_raft::slot::Port;
use crate::consensus::node::Node;
use crate::consensus::node::effect::Effect;
use crate::consensus::node::event::Event;
use crate::consensus::replica::Replica;
use crate::consensus::replica::input::Input;
use crate::runtime::driver::log_writer::LogQueue;
use crate::runtime::driver::log_writer::shared::Job;
use crate::runtime::driver::metrics::groups::Share;
use crate::runtime::driver::parts::Parts;
use crate::runtime::driver::tenures::Seat;
use crate::status::Role;
use crate::status::gate::Call;
use crate::storage::log::shared::{GroupId, ReplicaId};
use crate::types::{Index, Position};

/// The waker of a group's inbox. It lists the group as ready for the next turn of the event loop.
struct Bell {
    hub: Arc<Hub>,
    group: GroupId,
}

impl Wake for Bell {
    fn wake(self: Arc<Self>) {
        self.hub.post(|posted| posted.ready.push(self.group));
    }
}

#[derive(Debug)]
pub(super) struct ReplicaPort {
    id: ReplicaId,
    _stopper: Stopper,
    parts: Parts,
    files: Arc<Files>,
    bell: Waker,
    hub: Arc<Hub>,
    log: Arc<LogQueue>,
    /// Whether the replica was catching up when the census last got its status. None if the replica
    /// has published a newer status since.
    counted: Option<bool>,
    /// This replica's part in the metrics of its kind.
    share: Share,
    /// Tells the tasks that run on leaders when this replica leads.
    seat: Seat,
}

impl ReplicaPort {
    pub(super) fn new(
        Launch { id, replica, _stopper, parts, files, counts }: Launch,
        hub: &Arc<Hub>,
        log: &Arc<LogQueue>,
    ) -> (ReplicaId, Replica, Self) {
        let bell = Arc::new(Bell { hub: hub.clone(), group: id.group }).into();
        let seat = Seat::new(counts.tenures.clone(), id.group);
        let hub = hub.clone();
        let log = log.clone();
        let share = Share::new(counts, id.group);
        let counted = None;
        (id, replica, Self { id, _stopper, parts, files, bell, hub, log, counted, share, seat })
    }

    /// Counts the completions in the metrics.
    fn count(&self, input: &Input) {
        input.completions.iter().for_each(|event| self.parts.replica.metrics().completed(event));
    }

    /// Reads evicted entries back, and posts them as `Event::LogRead`. The log thread only prepares
    /// the read, and a blocking thread does it.
    fn read_log(&self, from: Index) {
        let id = self.id;
        let (give, prepared) = oneshot::channel();
        self.log.push_shared(Job::Run(Box::new(move |log| {
            drop(give.send(log.read_back_of(id, from)));
            Ok(())
        })));

        let hub = self.hub.clone();
        let inbox = self.parts.replica.inbox.clone();
        tasks::spawn(async move {
            // Both fail only when the node stops.
            let (Ok(read), Ok(_permit)) = (prepared.await, hub.reads.acquire().await) else {
                return;
            };
            let read =
                move || read.map_or(Ok(Vec::new()), |read| read().map_err(|e| e.to_string()));
            inbox.complete(Event::LogRead(from, tasks::blocking(read).await.and_then(|read| read)));
        });
    }
}

impl Port for ReplicaPort {
    fn wall_millis(&self) -> Option<u64> {
        u64::try_from(system::wall_clock().as_millis()).ok()
    }

    fn collect(&mut self, empty: &mut Input) {
        self.parts.replica.inbox.take_and_arm(empty, &self.bell);
        self.count(empty);
    }

    fn collect_completions(&mut self, empty: &mut Input) {
        self.parts.replica.inbox.drain_completions(&mut empty.completions);
        self.count(empty);
    }

    fn small_snapshot(&self, position: Position) -> Option<Bytes> {
        self.files.in_memory(&self.parts.replica.snapshots.get()?.path(position))
    }

    fn carry_out(&mut self, effect: Effect) {
        match effect {
            Effect::Store(job) => {
                let (superseded, waker) = self.parts.apply.push_quietly(job);
                lock(&self.hub.stores_to_wake).extend(waker);
                if let Some(index) = superseded {
                    self.parts.retain_snapshots(index);
                }
            }
            Effect::ReadLog { from } => self.read_log(from),
            effect => {
                if matches!(effect, Effect::Publish(_)) {
                    self.counted = None;
                }
                if let Err(error) = self.parts.carry_out(effect, &self.log) {
                    self.parts.replica.fatal.report(error);
                }
            }
        }
    }

    fn stepped(&mut self, node: &Node, ticked: bool) {
        self.parts.replica.inbox.await_store(node.awaits_store());
        let metrics = self.parts.replica.metrics();
        self.share.stepped(metrics, node);

        let is_catching_up = node.is_catching_up();
        // Report again if the replica has published a status, or has begun or ended catching up.
        if self.counted.replace(is_catching_up) != Some(is_catching_up) {
            let status = self.parts.replica.status.borrow();
            let alarms = self.parts.replica.alarms(&status);
            self.hub.census.on_status(self.id.group, &status, &alarms, is_catching_up);
            let known = lock(&self.parts.replica.replicas);
            self.share.published(metrics, &status, &known, node);
            // A leader that differs must not act on its state while it hands over (R49).
            let is_sound = self.parts.replica.admit(Call::Source).is_ok();
            self.seat.hold((status.role == Role::Leader && is_sound).then_some(status.term));
        }

        self.seat.committed(node.commit_index());
        if ticked {
            self.parts.apply.check_progress();
        }
    }

    fn shrink(&mut self) {
        self.parts.replica.inbox.shrink();
        drop(self.parts.apply.spare());
    }

    fn set_awake(&mut self, is_awake: bool) {
        self.share.set_awake(is_awake);
    }
}
