//! Connects one replica in the event loop to its inbox, its Store and its snapshots.

use std::sync::Arc;
use std::task::{Wake, Waker};

use bytes::Bytes;
use tokio::sync::oneshot;

use super::Hub;
use super::hosted::{Launch, Parts};
use crate::base::lock::lock;
use crate::base::tasks;
use crate::consensus::multi_raft::slot::Port;
use crate::consensus::node::Node;
use crate::consensus::node::effect::{Effect, Obsolete};
use crate::consensus::node::event::Event;
use crate::consensus::replica::Replica;
use crate::consensus::replica::input::Input;
use crate::runtime::driver::log_writer::LogQueue;
use crate::runtime::driver::log_writer::shared::Job;
use crate::runtime::driver::metrics::groups::Share;
use crate::storage::log::shared::{GroupId, ReplicaId};
use crate::types::{Index, Position};

/// Tells the event loop that the inbox of a group has news.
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
    parts: Parts,
    bell: Waker,
    hub: Arc<Hub>,
    log: Arc<LogQueue>,
    /// Whether the census knows the replica as catching up. None if it lacks the current status.
    counted: Option<bool>,
    share: Share,
}

impl ReplicaPort {
    pub(super) fn new(
        Launch { id, replica, parts, counts }: Launch,
        hub: &Arc<Hub>,
        log: &Arc<LogQueue>,
    ) -> (ReplicaId, Replica, Self) {
        let bell = Arc::new(Bell { hub: hub.clone(), group: id.group }).into();
        let (hub, log, share) = (hub.clone(), log.clone(), Share::new(counts));
        (id, replica, Self { id, parts, bell, hub, log, counted: None, share })
    }

    fn remove_snapshots(&self, obsolete: Obsolete) {
        let Parts { snapshotter, files, .. } = &self.parts;
        match files.has_directory() {
            true => snapshotter.remove(obsolete),
            // A small snapshot is in the log, so no older one is needed as a fallback.
            false => snapshotter.removal(Obsolete { spare: false, ..obsolete })(),
        }
    }

    fn retain_snapshots(&self, below: Index) {
        self.remove_snapshots(Obsolete { below, kept: Vec::new(), spare: false });
    }

    fn read_log(&self, from: Index) {
        let (id, (give, prepared)) = (self.id, oneshot::channel());
        self.log.push_shared(Job::Run(Box::new(move |log| {
            drop(give.send(log.read_back_of(id, from)));
            Ok(())
        })));
        let (hub, inbox) = (self.hub.clone(), self.parts.group.inbox.clone());
        tasks::spawn(async move {
            // Both fail only when the node stops.
            let (Ok(read), Ok(_turn)) = (prepared.await, hub.reads.acquire().await) else { return };
            let read =
                move || read.map_or(Ok(Vec::new()), |read| read().map_err(|e| e.to_string()));
            inbox.complete(Event::LogRead(from, tasks::blocking(read).await.and_then(|read| read)));
        });
    }
}

impl Port for ReplicaPort {
    fn collect(&mut self, empty: &mut Input) {
        self.parts.group.inbox.take_and_arm(empty, &self.bell);
    }

    fn collect_completions(&mut self, empty: &mut Input) {
        self.parts.group.inbox.drain_completions(&mut empty.completions);
    }

    fn small_snapshot(&self, position: Position) -> Option<Bytes> {
        self.parts.files.in_memory(&self.parts.group.snapshots.get()?.path(position))
    }

    fn carry_out(&mut self, effect: Effect) {
        let Parts { group, apply, forwarder, snapshotter, .. } = &self.parts;
        match effect {
            Effect::Store(job) => {
                let (superseded, waker) = apply.push_quietly(job);
                lock(&self.hub.stores_to_wake).extend(waker);
                superseded.into_iter().for_each(|index| self.retain_snapshots(index));
            }
            Effect::ReadLog { from } => self.read_log(from),
            Effect::SendSnapshot { to, message } => snapshotter.send(to, *message),
            Effect::Compact { keep_snapshot, .. } => self.retain_snapshots(keep_snapshot),
            Effect::DropSnapshots(obsolete) => self.remove_snapshots(obsolete),
            Effect::Forward { leader, work } => forwarder.forward(&leader, work),
            Effect::SetPeers(members) => group.host.update_view(|v| v.membership = Some(*members)),
            Effect::Publish(status) => group.status.send_modify(|s| {
                *s = *status;
                group.complete(s);
                self.counted = None;
            }),
            Effect::PublishReplicas(replicas) => *lock(&group.replicas) = *replicas,
            Effect::Compared(reply, comparison) => reply.send(Ok(*comparison)),
            Effect::Fatal(error) => group.host.fatal.report(error),
            // The lanes and the log's writes take the first three. Group 0 verifies the log, and a
            // further group orders no verification.
            Effect::Send(_)
            | Effect::Persist { .. }
            | Effect::UseProtocol(_)
            | Effect::Scrub(_) => {}
        }
    }

    fn stepped(&mut self, node: &Node, ticked: bool) {
        if node.has_replayed() {
            self.parts.group.inbox.end_replay();
        }
        self.share.set_leader(node.is_leader());
        let is_catching_up = node.is_catching_up();
        if self.counted.replace(is_catching_up) != Some(is_catching_up) {
            let status = self.parts.group.status.borrow();
            self.hub.census.on_status(self.id.group, &status, is_catching_up);
        }
        if ticked {
            self.parts.apply.check_progress();
        }
    }

    fn shrink(&mut self) {
        self.parts.group.inbox.shrink();
        drop(self.parts.apply.spare());
    }

    fn set_awake(&mut self, is_awake: bool) {
        self.share.set_awake(is_awake);
    }
}
