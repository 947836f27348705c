//! Builds a replica, and carries out its effects. The code is the same for every group.
//!
//! The event loop handles the effects on what all groups share: the network, the log, and the order
//! in which Stores are woken. [`Parts::carry_out`] handles all other effects.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use super::applier::failures::notes;
use super::applier::{Applier, Origin};
use super::data_dir::{Storage, random_number};
use super::log_writer::LogQueue;
use super::replica_handle::ReplicaHandle;
use super::replica_handle::link::Link;
use super::requests::forwarder::Forwarder;
use super::resources::StoreDisk;
use super::scrub::Scrubber;
use super::snapshot_transfer::{SendPermits, Snapshotter};
use crate::base::lock::lock;
use crate::config::Config;
use crate::consensus::node::effect::{Effect, Obsolete};
use crate::consensus::node::{Boot, Node};
use crate::error::{Error, Result};
use crate::status::gate::{self, Call};
use crate::storage::snapshot::dir::SnapshotDir;
use crate::storage::vfs::Vfs;
use crate::store::digest::Internals as _;
use crate::store::idempotency::IdempotentStore;
use crate::store::{Store, digest, panic_text};
use crate::types::Index;
use crate::types::entropy::Entropy;

/// What a replica is started from.
pub(crate) struct Start {
    pub(crate) store: IdempotentStore<dyn Store>,
    /// The Raft state that was read from the data directory.
    pub(crate) boot: Boot,
    pub(crate) storage: Storage,
    pub(crate) origin: Origin,
}

/// Builds the node of a replica. `window` is the number of bytes of applied entries that stay in
/// memory, if the log can read entries back. `adapt` configures the new node before its first use.
///
/// # Errors
/// If its state is inconsistent, or too new for this program.
pub(super) fn node(
    replica: &ReplicaHandle,
    (boot, store, origin): (Boot, &IdempotentStore<dyn Store>, &Origin),
    window: Option<u64>,
    adapt: impl FnOnce(&mut Node),
) -> Result<Node> {
    let mut config = Config::clone(&replica.config);
    // A skipped entry must leave the log, even if the setting no longer lists it (R32).
    config.skip_apply.extend(notes::skipped(&origin.found));
    // With equal seeds, all groups of a node would draw the same election timeouts.
    let seed = config.seed.map_or_else(random_number, |seed| Ok(seed ^ replica.group_id))?;

    // raft-rs panics on an inconsistent state, and no panic may reach the application.
    let node = catch_unwind(AssertUnwindSafe(|| Node::new(&config, boot, seed, &replica.logger)));
    let mut node =
        node.map_err(|e| Error::Internal { part: "node", reason: panic_text(&*e) })??;

    adapt(&mut node);
    node.set_frees_space(store.frees_space());
    // The nodes of a group use barriers to learn whether a Store works.
    node.set_read_by_callers(store.has_types() && !replica.is_hosted() && !replica.is_catalogue());
    if store.demands().needs_entropy {
        node.set_entropy(Entropy::from_system().map_err(Error::fatal)?);
    }
    // The archive then refuses a clone of this Store (R55). An earlier start may have claimed it.
    #[cfg(feature = "archive")]
    store.claim();
    node.set_awaits_archive(
        replica.may_await_restore() && !replica.is_hosted() && !replica.is_catalogue(),
    );
    #[cfg(feature = "groups")]
    if replica.is_catalogue() {
        node.set_catalogue();
    }

    let program = digest::program(config.program_version, store);
    let copy = origin.stopped.as_ref().map_or(0, |stopped| stopped.index);
    node.set_past(digest::executable::build(), copy, origin.undo_copy.as_deref());
    Ok(node.with_window(window).with_link_probes().with_checks(*lock(&replica.checks), program))
}

/// The components that carry out the effects of one replica. Dropping them ends the apply task after
/// its queued jobs.
#[derive(Debug)]
pub(super) struct Parts {
    pub(super) replica: Arc<ReplicaHandle>,
    pub(super) apply: Arc<Applier>,
    pub(super) snapshotter: Arc<Snapshotter>,
    /// Sends the requests of local callers to the leader.
    forwarder: Forwarder,
    /// Verifies the files in the background.
    scrubber: Scrubber,
    /// The files of a hosted group, which are in memory while they are small.
    pub(super) files: Option<Arc<dyn Vfs>>,
}

impl Parts {
    pub(super) fn new(
        replica: &Arc<ReplicaHandle>,
        (snapshots, disk): (SnapshotDir, StoreDisk),
        link: Arc<dyn Link>,
        permits: Arc<SendPermits>,
    ) -> Self {
        replica.snapshots.get_or_init(|| snapshots.clone());
        Self {
            replica: replica.clone(),
            apply: Applier::new(replica.clone(), snapshots.clone(), disk),
            snapshotter: Snapshotter::new(replica.clone(), snapshots, link.clone(), permits),
            forwarder: Forwarder::new(replica.clone(), link),
            scrubber: Scrubber::default(),
            files: None,
        }
    }

    /// Starts the work of an effect. It never blocks, and must be called in the node's runtime.
    ///
    /// # Errors
    /// The error that stops the replica.
    pub(super) fn carry_out(&mut self, effect: Effect, log: &LogQueue) -> Result<()> {
        let replica = &self.replica;
        match effect {
            Effect::SendSnapshot { to, message, is_repair } => {
                self.snapshotter.send(to, *message, is_repair)
            }
            Effect::Compact { through, keep_snapshot } => {
                lock(&replica.failures.log).on_compaction(through.index);
                self.retain_snapshots(keep_snapshot);
            }
            // The apply task waits at an earlier entry for this decision, so the decision cannot
            // travel through the queue of jobs (R58).
            Effect::Decided(decision) => lock(&replica.failures.log).decisions.record(decision),
            Effect::Recovered(term) => replica.feed.recovered_in(term),
            Effect::DropSnapshots(obsolete) => self.remove_snapshots(obsolete),
            Effect::Scrub(order) => self.scrubber.carry_out(order, replica, log),
            Effect::Forward { leader, work } => {
                self.forwarder.forward(&replica.view().reach(leader), work);
            }
            Effect::SetPeers(membership) => {
                lock(&replica.failures.log).on_membership(&membership);
                replica.update_view(|view| {
                    view.generation += 1;
                    view.addresses.prune(&membership);
                    view.membership = Some(*membership);
                });
            }
            Effect::Publish(condition) => replica.publish(*condition),
            Effect::PublishReplicas(replicas) => {
                replica.feed.hold(gate::stops(&replicas.refusals, Call::Feed));
                #[cfg(feature = "archive")]
                replica.report_wrong_state(&replicas);
                replica.gate.change(|refusals| refusals.clone_from(&replicas.refusals));
                *lock(&replica.replicas) = *replicas;
            }
            Effect::Compared(reply, comparison) => reply.send(Ok(*comparison)),
            Effect::Fatal(error) => return Err(error),
            // The event loop handles these effects itself.
            Effect::Send(_)
            | Effect::Persist { .. }
            | Effect::UseProtocol(_)
            | Effect::ReadLog { .. }
            | Effect::Store(_) => {
                let reason = "an effect was not carried out".to_owned();
                return Err(Error::Internal { part: "event loop", reason });
            }
        }
        Ok(())
    }

    /// Removes the snapshots below an index.
    pub(super) fn retain_snapshots(&self, below: Index) {
        self.remove_snapshots(Obsolete { below, kept: Vec::new(), spare: false });
    }

    fn remove_snapshots(&self, obsolete: Obsolete) {
        if self.files.as_ref().is_some_and(|files| files.is_in_memory()) {
            // A small snapshot is in the log, so no older snapshot is needed as a fallback.
            let remove = self.snapshotter.removal(Obsolete { spare: false, ..obsolete });
            remove();
        } else {
            self.snapshotter.remove(obsolete);
        }
    }
}

impl Drop for Parts {
    fn drop(&mut self) {
        self.apply.finish();
    }
}
