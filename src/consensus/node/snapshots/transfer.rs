//! Sends snapshots to peers, and reports the outcome of each transfer to the engine.
//!
//! Invariant: every `MsgSnapshot` is reported exactly once (H7). A peer in the Snapshot state has a
//! running transfer, or is reported as failed on the next tick (I16).

use raft_rs::{ProgressState, SnapshotStatus};

use super::{RETRY_TIMEOUTS, Snapshots, on_unreadable, pins};
use crate::base::zoo::{self, Bug};
use crate::consensus::node::core::Core;
use crate::consensus::node::effect::Effect;
use crate::consensus::node::event::Transferred;
use crate::consensus::node::peers::{Backoff, Transfer};
use crate::types::{Index, Message, RaftId};

impl Snapshots {
    /// Sends a `MsgSnapshot` together with the file of its snapshot, on a stream of its own.
    pub(in crate::consensus::node) fn send(&mut self, core: &mut Core, mut message: Message) {
        let to = message.to();
        let index = message.inner.get_snapshot().get_metadata().index;
        let meta = core.cache().snapshots_for(to).find(|m| m.position.index == index).cloned();
        let meta = meta.filter(|_| core.is_source(core.raft_id(), to));
        let Some(meta) = meta else { return core.raw.report_snapshot(to, SnapshotStatus::Failure) };
        match core.sessions.at_snapshot(index) {
            Ok(sessions) => message.sessions = sessions,
            Err(reason) => return core.fail_internal(reason),
        }

        let peer = core.peers.entry(to);
        if peer.transfer.is_some() {
            // A transfer to this peer is already running, and its outcome is reported for this
            // message too.
            return;
        }
        if core.tick < peer.backoff.until {
            return core.raw.report_snapshot(to, SnapshotStatus::Failure);
        }

        peer.transfer = Some(Transfer { index, generation: self.generation, percent: None });
        peer.apply_lap = None;
        core.soundness.on_copied(to);
        self.checkpoint.keep_file(core);
        slog::info!(core.logger, "sending snapshot"; "to" => core.node_of(to), "index" => index);
        message.snapshot = Some(Box::new(meta));
        let is_repair = is_repair(core, to);
        core.out.push(Effect::SendSnapshot { to, message: Box::new(message), is_repair });
    }

    /// Records how a snapshot transfer to a peer ended, and reports that to the engine.
    pub(in crate::consensus::node) fn on_sent(
        &mut self,
        core: &mut Core,
        to: RaftId,
        how: Transferred,
    ) {
        if zoo::has(Bug::TransferUnreported) {
            return;
        }

        // A member that differs refuses the snapshot until it has kept its own state (R49).
        let may_refuse = core.differs_from(to);
        let peer = core.peers.entry(to);
        let Some(transfer) = peer.transfer.take() else { return };
        // This resets the backoff. It is set again below if the next transfer must wait.
        let failures = std::mem::take(&mut peer.backoff).failures;
        if may_refuse || matches!(how, Transferred::Broken) {
            // The delay is 1, 2, 4 and so on, in ticks. The limit of 16 keeps the shift in range.
            let delay = (1 << failures.min(16)).min(RETRY_TIMEOUTS * core.limits.election_tick);
            peer.backoff = Backoff { failures: failures + 1, until: core.tick + delay };
        }

        let mut status = SnapshotStatus::Failure;
        match how {
            Transferred::Arrived => {
                status = SnapshotStatus::Finish;
                pins::on_arrived(core, to);
            }
            Transferred::Broken => {}
            Transferred::Unreadable(position) => {
                self.unpin(core, to);
                // Ignore a late report about an older snapshot, which may have the same position.
                if transfer.generation == self.generation {
                    on_unreadable(core, position);
                }
            }
        }

        // A checkpoint could not delete the file during the transfer.
        self.compaction_due |= core.cache().snapshot_meta().is_none();
        core.raw.report_snapshot(to, status);
    }
}

/// Whether the quorum or its margin needs this member. Otherwise it is a read replica, or the new
/// replica of a move for balance.
fn is_repair(core: &Core, to: RaftId) -> bool {
    let Some(membership) = &core.membership else { return false };
    if !core.is_learner(to) {
        return true;
    }
    if !core.hosting.is_hosted() {
        return membership.by_raft(to).is_some_and(|member| !member.learner_only);
    }

    let placement = &core.hosting.placement;
    let mut voters = membership.members.iter().filter(|member| !core.is_learner(member.raft_id));
    let replaces_a_voter = to == placement.to && core.incoming_voters().contains(&placement.from);
    !replaces_a_voter || voters.any(|voter| core.why_unfit(membership, voter).is_some())
}

/// This percentage of a snapshot has been sent to a peer.
pub(in crate::consensus::node) fn on_send_progress(core: &mut Core, to: RaftId, percent: u8) {
    let Some(transfer) = &mut core.peers.entry(to).transfer else { return };
    transfer.percent = Some(percent.min(100));
    let index = transfer.index;
    pins::pin(core, to, index, percent);
    core.status_changed = true;
}

/// The indices of the snapshots that are being sent.
pub(super) fn indices(core: &Core) -> impl Iterator<Item = Index> {
    core.peers.iter().filter_map(|(_, peer)| Some(peer.transfer?.index))
}

/// Reports a failure for every peer that waits for a snapshot which is not being sent (H7), and
/// resets the backoffs that no longer apply. Called on each tick.
pub(super) fn fail_abandoned(core: &mut Core) {
    let is_leader = core.is_leader();
    let members = core.raw.raft.prs();
    for (id, peer) in core.peers.iter_mut() {
        if !is_leader || members.get(id).is_none() {
            peer.backoff = Backoff::default();
        }
    }

    let waiting = members.iter().filter(|(_, p)| is_leader && p.state == ProgressState::Snapshot);
    let abandoned = waiting.map(|(id, _)| *id).filter(|id| core.peers[*id].transfer.is_none());
    for id in abandoned.collect::<Vec<_>>() {
        core.raw.report_snapshot(id, SnapshotStatus::Failure);
    }
}
