//! Passes the nested events of [`Node::handle`] on to their components.

use super::disk_space::Resources;
use super::event::{
    Applied, DiskEvent, FeedEvent, RestoreEvent, SnapshotEvent, StoreEvent, TimeEvent, Transferred,
};
use super::flow::backpressure;
use super::health::vitals;
use super::leadership::blocked;
use super::time::clocks;
use super::{Node, snapshots};
use crate::call::reply::Reply;

impl Node {
    pub(super) fn on_snapshot_event(&mut self, event: SnapshotEvent) {
        use SnapshotEvent as E;
        let Self { core, snapshots, .. } = self;
        match event {
            E::Take { purpose, reply } => snapshots.request(core, purpose, reply),
            E::Built { meta } => snapshots.on_built(core, *meta),
            E::Failed { reason } => self.on_snapshot_failed(reason),
            E::CaptureReplaced => snapshots.on_capture_replaced(),
            E::CaptureDeclined => snapshots.on_capture_declined(core),
            E::CapturePermit => snapshots.on_capture_permit(),
            E::Synced { position } => snapshots.on_checkpoint(core, position),
            E::SyncDeclined => snapshots.on_checkpoint_declined(core),
            E::Sent { to, how } => {
                if how == Transferred::Broken {
                    blocked::on_loss(core, to);
                }
                snapshots.on_sent(core, to, how);
            }
            E::Progress { to, percent } => snapshots::on_send_progress(core, to, percent),
            E::Receiving { from, percent } => snapshots.on_receiving(core, from, percent),
            E::LacksSpace => core.disk.snapshot_dropped_after = Some(core.last_index()),
            E::Unreadable { position } => snapshots::on_unreadable(core, position),
        }
    }

    pub(super) fn on_store_event(&mut self, event: StoreEvent) {
        use StoreEvent as E;
        let core = &mut self.core;
        match event {
            E::Lent => self.apply_progress.on_lent(core),
            E::Busy => self.apply_progress.on_busy(core),
            E::Failed { first, last } => vitals::announce_failure(core, first..last + 1),
            E::Waits(wait) => backpressure::on_store_waits(core, wait),
            E::Decide(decision) => backpressure::append_decision(core, decision),
        }
    }

    pub(super) fn on_disk_event(&mut self, event: DiskEvent) {
        use DiskEvent as E;
        match event {
            E::FreeSpace(space) => backpressure::on_log_measured(&mut self.core, space),
            E::Resources(resources) => self.on_resources(resources),
        }
    }

    pub(super) fn on_time_event(&mut self, event: TimeEvent) {
        use TimeEvent as E;
        match event {
            E::Deadline(deadline) => self.timers.on_deadline(deadline),
            E::Reset { reply } => self.reset_time(reply),
        }
    }

    pub(super) fn on_feed_event(&mut self, event: FeedEvent) {
        use FeedEvent as E;
        match event {
            E::Watched(is_watched) => self.notices.is_watched = is_watched,
            E::HasNoCommands { after, through, reply } => {
                reply.send(Ok(self.core.sessions.has_no_commands(after, through)));
            }
        }
    }

    pub(super) fn on_restore_event(&mut self, event: RestoreEvent) {
        use RestoreEvent as E;
        let Self { core, proposals, leadership, .. } = self;
        match event {
            E::ReplaceState { backup, reply } => {
                self.changes.replace_state(core, leadership, proposals, backup, reply);
            }
            E::RaiseTerm { term } => core.raise_term(term),
            #[cfg(feature = "archive")]
            E::NoFormerHistory => self.set_awaits_archive(false),
            E::BeginService { reply } => self.begin_service(reply),
        }
    }

    fn on_snapshot_failed(&mut self, reason: String) {
        self.snapshots.on_failed(&mut self.core, reason);
        self.scrub.withhold(&mut self.core);
    }

    fn on_resources(&mut self, resources: Resources) {
        if self.core.disk.out_of_files() && !resources.out_of_files {
            self.snapshots.retry_deletion();
        }
        backpressure::on_resources_measured(&mut self.core, resources);
    }

    fn reset_time(&mut self, reply: Reply<Applied>) {
        let index = self.core.store.emitted;
        match clocks::reset_time(&self.core) {
            Ok(Some(entry)) => {
                self.proposals.append_control(&mut self.core, entry, reply);
            }
            Ok(None) => reply.send(Ok(Applied { index, data: Vec::new() })),
            Err(error) => reply.send(Err(error)),
        }
    }
}
