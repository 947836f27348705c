//! The state that belongs to the process rather than to a Raft group: settings, identity, peer
//! addresses, connections and the lifecycle phase.
//!
//! A node is a host with one group (`driver::group`). The host never knows its group: the group
//! reads the host, and adds what the host knows to its status. Each further group of a node gets a
//! `Host` of its own, with its own members, phase and fatal error, over the node's connections.

pub(crate) mod addresses;
pub(crate) mod boot_counters;
pub(crate) mod bootstrap_inbox;
pub(crate) mod caller;
pub(crate) mod fatal;
pub(crate) mod introduction;
pub(crate) mod peer_reports;
mod view;

use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, RwLock};

use slog::{Logger, info, warn};
use tokio::sync::{Notify, watch};

use crate::base::lock::lock;
use crate::config::Config;
use crate::consensus::node::event::Change;
use crate::consensus::replica::changes;
use crate::error::{Error, Result};
use crate::offline::Moved;
use crate::status::Status;
use crate::transport::Peer;
use crate::types::{Identity, Member, Membership};
use boot_counters::BootCounters;
use bootstrap_inbox::BootstrapInbox;
use caller::Caller;
use fatal::FatalSink;
use peer_reports::PeerReports;
pub(crate) use view::View;

/// In a request to bootstrap or join a cluster: the sender runs many groups. Every release refuses
/// a group that it does not have.
pub(crate) const MANY_GROUPS: u64 = u64::MAX;

/// The lifecycle phase of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Phase {
    /// None of `start`, `lead` and `join` has been called.
    Idle,
    /// The node is running, or is about to.
    Running,
    /// A shutdown has begun.
    Stopping,
    /// All of the node's threads have ended, and its listener and directory lock are released.
    Ended,
}

/// The state that all Raft groups of one node share.
pub(crate) struct Host {
    pub(crate) config: Config,
    pub(crate) logger: Logger,
    /// Receives the errors that stop the node.
    pub(crate) fatal: FatalSink,
    /// Receives the requests of peers during a bootstrap.
    pub(crate) bootstrap: BootstrapInbox,
    /// The address at which this node serves clients, if it does. `:port` stands for the host of
    /// the node's own address.
    pub(crate) client_port: OnceLock<String>,
    /// Whether this node is one of `Groups`, which shares no cluster and no directory with a `Raft`.
    pub(crate) has_groups: AtomicBool,
    /// Set if this is the part of a node that one of its further groups sees: the whole node.
    pub(crate) whole: OnceLock<Arc<Host>>,
    phase: watch::Sender<Phase>,
    view: RwLock<Arc<View>>,
    caller: RwLock<Option<Caller>>,
    reports: Mutex<PeerReports>,
    boot_counters: Mutex<BootCounters>,
    /// The problem with this node's certificate ([`Status::certificate`]), and whether plaintext is
    /// still accepted needlessly ([`Status::plain_unneeded`]).
    tls: Mutex<(String, bool)>,
    /// The number of calls of `leave` whose removal is under way, or may still happen.
    leaving: AtomicUsize,
    removed: AtomicBool,
    /// Notified when this node learns that it was removed. It stops once its peers know that too.
    pub(crate) departure: Notify,
}

impl Host {
    pub(crate) fn new(config: Config, logger: Logger) -> Arc<Self> {
        Arc::new(Self {
            config,
            logger,
            fatal: FatalSink::default(),
            bootstrap: BootstrapInbox::default(),
            client_port: OnceLock::new(),
            has_groups: AtomicBool::new(false),
            whole: OnceLock::new(),
            phase: watch::Sender::new(Phase::Idle),
            view: RwLock::default(),
            caller: RwLock::default(),
            reports: Mutex::default(),
            boot_counters: Mutex::default(),
            tls: Mutex::default(),
            leaving: AtomicUsize::new(0),
            removed: AtomicBool::new(false),
            departure: Notify::new(),
        })
    }

    /// The `group` of this node's requests to bootstrap or join a cluster.
    pub(crate) fn mark(&self) -> u64 {
        if self.has_groups.load(Ordering::Relaxed) { MANY_GROUPS } else { 0 }
    }

    /// The current identity, membership and peer addresses of this node.
    pub(crate) fn view(&self) -> Arc<View> {
        self.view.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// The address at which clients reach this node. Empty if it serves none.
    pub(crate) fn client_addr(&self) -> String {
        let Some(addr) = self.client_port.get() else { return String::new() };
        if !addr.starts_with(':') {
            return addr.clone();
        }
        let own = &self.view().addr;
        format!("{}{addr}", own.rsplit_once(':').map_or(own.as_str(), |(host, _)| host))
    }

    /// Sets the identity and the membership of the view.
    pub(crate) fn set_identity(&self, identity: Identity, membership: Option<Membership>) {
        self.update_view(|view| {
            view.identity = Some(identity);
            view.membership = membership;
        });
    }

    /// Uses the addresses that an operator recorded offline, until a member's hello or the
    /// membership supersedes them.
    pub(crate) fn override_addresses(&self, membership: Option<&Membership>, moved: Vec<Moved>) {
        for Moved { node_id, current, .. } in moved {
            let Some(member) = membership.and_then(|m| m.by_node(node_id)) else { continue };
            info!(self.logger, "using the address that was set offline for a member";
                "peer" => node_id, "recorded" => &member.addr, "addr" => &current);
            let Member { raft_id, incarnation, .. } = *member;
            let peer = Peer { raft_id, node_id, incarnation, addr: current };
            self.update_view(|view| {
                view.addresses.heard(membership, peer, true);
            });
        }
    }

    /// Changes the view.
    pub(crate) fn update_view(&self, change: impl FnOnce(&mut View)) {
        let mut view = self.view.write().unwrap_or_else(PoisonError::into_inner);
        change(Arc::make_mut(&mut view));
    }

    /// The refusals and connection errors of the peers.
    pub(crate) fn reports(&self) -> MutexGuard<'_, PeerReports> {
        lock(&self.reports)
    }

    /// The latest boot counter of each peer.
    pub(crate) fn boot_counters(&self) -> MutexGuard<'_, BootCounters> {
        lock(&self.boot_counters)
    }

    pub(crate) fn phase(&self) -> Phase {
        *self.phase.borrow()
    }

    /// Advances to this phase. Does nothing if the node is already past it.
    pub(crate) fn enter(&self, phase: Phase) {
        self.phase.send_if_modified(|p| {
            let later = phase > *p;
            *p = (*p).max(phase);
            later
        });
    }

    /// Waits for a phase, or a later one.
    pub(crate) async fn reached(&self, phase: Phase) {
        // The sender lives in `self`, so the wait cannot fail.
        let _ = self.phase.subscribe().wait_for(|p| *p >= phase).await;
    }

    /// Whether this node asked to be removed, so that its removal is no failure.
    pub(crate) fn is_leaving(&self) -> bool {
        self.leaving.load(Ordering::Acquire) > 0
    }

    pub(crate) fn begin_leaving(&self) {
        self.leaving.fetch_add(1, Ordering::AcqRel);
    }

    /// Undoes [`Host::begin_leaving`] after a `leave` that certainly had no effect.
    pub(crate) fn end_leaving(&self) {
        self.leaving.fetch_sub(1, Ordering::AcqRel);
    }

    /// Whether this node knows that it was removed.
    pub(crate) fn was_removed(&self) -> bool {
        self.removed.load(Ordering::Acquire)
    }

    /// Records that this node was removed. Call it only when that is certain.
    pub(crate) fn note_removal(&self) {
        self.removed.store(true, Ordering::Release);
    }

    /// The client for requests to other nodes. None while the transport is not running.
    pub(crate) fn caller(&self) -> Option<Caller> {
        self.caller.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn set_caller(&self, caller: Option<Caller>) {
        *self.caller.write().unwrap_or_else(PoisonError::into_inner) = caller;
    }

    /// Passes the current peers to the transport. Called before the event loop starts, and when a
    /// peer reports its address. The event loop passes them too. Both read the view in the same
    /// task set, so an older list of peers never overwrites a newer one.
    pub(crate) fn set_peers(self: &Arc<Self>, caller: &Caller) {
        let host = self.clone();
        caller.set_peers(move || host.view().peers());
    }

    /// Has the transport validate and normalize the address in a change. If the transport is not
    /// running yet, that is left to the leader.
    ///
    /// # Errors
    /// `Membership` if the address is invalid for this transport.
    pub(crate) fn normalize_addr(&self, mut change: Change) -> Result<Change> {
        if let Some((caller, addr)) = self.caller().zip(changes::new_addr(&mut change)) {
            *addr = caller.check_addr(addr).map_err(Error::Membership)?;
        }
        Ok(change)
    }

    /// Records the problem with this node's certificate (empty if none), and whether plaintext
    /// connections are still accepted although no longer needed.
    pub(crate) fn set_tls_status(&self, certificate: String, plain_unneeded: bool) {
        let now = (certificate.clone(), plain_unneeded);
        let (before, _) = std::mem::replace(&mut *lock(&self.tls), now);
        if before != certificate && !certificate.is_empty() {
            warn!(self.logger, "the certificate of this node has to be renewed"; "reason" => certificate);
        }
    }

    /// The value of [`Status::elsewhere`].
    fn other_cluster(&self) -> String {
        let view = self.view();
        self.reports().elsewhere(&view)
    }

    /// Whether `status` is out of date about TLS, a foreign cluster or the removal of this node.
    pub(crate) fn outdates(&self, status: &Status) -> bool {
        let (certificate, plain_unneeded) = lock(&self.tls).clone();
        status.certificate != certificate
            || status.plain_unneeded != plain_unneeded
            || status.elsewhere != self.other_cluster()
            || (self.was_removed() && !status.removed)
    }

    /// Adds what only the host knows to a status.
    pub(crate) fn complete(&self, status: &mut Status) {
        let has_reports = self.reports().complete(status, &self.view());
        if has_reports || self.outdates(status) {
            (status.certificate, status.plain_unneeded) = lock(&self.tls).clone();
            status.elsewhere = self.other_cluster();
            status.removed |= self.was_removed();
            status.update_health();
        }
    }
}

impl fmt::Debug for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Host").field("phase", &self.phase()).finish_non_exhaustive()
    }
}
