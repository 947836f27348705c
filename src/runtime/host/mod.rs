//! The state that belongs to the process rather than to a Raft group: settings, identity, peer
//! addresses, connections and the lifecycle phase.
//!
//! There is one host in a node, however many replicas it runs. The host never knows them: each
//! replica reads the host, and adds what the host knows to its status.

pub(crate) mod addresses;
pub(crate) mod boot_counters;
pub(crate) mod bootstrap_inbox;
pub(crate) mod caller;
pub(crate) mod fatal;
pub(crate) mod introduction;
pub(crate) mod peer_reports;
pub(crate) mod peer_request;
pub(crate) mod rates;
mod scope;
pub(crate) mod standing;
mod view;

use std::fmt;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, RwLock, Weak};
use std::time::Duration;

use slog::{Logger, info, warn};
use tokio::sync::{Notify, watch};

use crate::base::lock::lock;
use crate::call::reply::clock::Time;
use crate::config::Config;
use crate::consensus::node::event::Change;
use crate::consensus::replica::changes;
use crate::error::{Error, Result};
use crate::offline::Moved;
use crate::status::Status;
use crate::status::gate::Gate;
use crate::transport::{Peer, Transport};
use crate::types::deadline::Deadline;
use crate::types::{Member, Membership, RaftId, metadata};
use boot_counters::BootCounters;
use bootstrap_inbox::BootstrapInbox;
use caller::Caller;
use peer_reports::PeerReports;
pub(crate) use scope::{Phase, Scope};
pub(crate) use view::View;

/// In a request to bootstrap or join a cluster: the sender runs many groups. A node refuses a group
/// that it does not have.
pub(crate) const MANY_GROUPS: u64 = u64::MAX;

/// The state that all Raft groups of one node share.
pub(crate) struct Host {
    /// The scope of group 0, whose members are the nodes. `Host` dereferences to it.
    pub(crate) scope: Arc<Scope>,
    /// Receives the requests of peers during a bootstrap.
    pub(crate) bootstrap: BootstrapInbox,
    /// Whether this node is one of `Groups`, which shares no cluster and no directory with a `Raft`.
    pub(crate) has_groups: AtomicBool,
    /// Whether one of those groups has had its state in a database on this node.
    pub(crate) has_databases: AtomicBool,
    /// Whether this node is still loading the replicas of its hosted groups.
    pub(crate) is_loading: AtomicBool,
    /// The node still works, but is no longer ready, so that load balancers turn away from it.
    pub(crate) is_about_to_stop: AtomicBool,
    /// Whether the program has set a header for its peers' servers.
    pub(crate) has_peer_header: AtomicBool,
    /// The rate limits for snapshots, which all replicas share.
    pub(crate) rates: rates::Rates,
    /// When the event loop has begun to count its uptime.
    started: OnceLock<Time>,
    /// What the program wants in the metadata of this member.
    pub(crate) published: watch::Sender<metadata::Values>,
    /// Weak, because handles outlive the node, and must not keep its port.
    pub(crate) transport: OnceLock<Weak<dyn Transport>>,
    /// The states that concern every replica of this node.
    pub(crate) gate: Gate,
    /// A setting that was written as a relative path, and the absolute path that it has led to.
    pub(crate) relative_path: OnceLock<(&'static str, PathBuf)>,
    /// Whether other machines can reach this node (R75).
    pub(crate) is_exposed: AtomicBool,
    caller: RwLock<Option<Caller>>,
    reports: Mutex<PeerReports>,
    boot_counters: Mutex<BootCounters>,
    /// The problem with this node's certificate ([`Status::certificate`]), and whether plaintext is
    /// still accepted needlessly ([`Status::plain_unneeded`]).
    tls: Mutex<(String, bool)>,
    /// The number of calls of `leave` whose removal is under way, or may still happen.
    leaving: AtomicUsize,
    /// Whether this node knows that it was removed from its cluster.
    removed: AtomicBool,
    /// Notified when this node learns that it was removed. It stops once its peers know that too.
    pub(crate) departure: Notify,
}

impl Host {
    pub(crate) fn new(config: Config, logger: Logger) -> Arc<Self> {
        Arc::new(Self {
            rates: rates::Rates::new(&config),
            started: OnceLock::new(),
            scope: Scope::new(Arc::new(config), logger),
            bootstrap: BootstrapInbox::default(),
            has_groups: AtomicBool::new(false),
            has_databases: AtomicBool::new(false),
            is_loading: AtomicBool::new(false),
            is_about_to_stop: AtomicBool::new(false),
            has_peer_header: AtomicBool::new(false),
            published: watch::Sender::new(metadata::Values::new()),
            transport: OnceLock::new(),
            gate: Gate::default(),
            relative_path: OnceLock::new(),
            is_exposed: AtomicBool::new(false),
            caller: RwLock::default(),
            reports: Mutex::default(),
            boot_counters: Mutex::default(),
            tls: Mutex::default(),
            leaving: AtomicUsize::new(0),
            removed: AtomicBool::new(false),
            departure: Notify::new(),
        })
    }

    /// Records the path of a setting as it was written, if that follows the working directory.
    pub(crate) fn note_path(&self, setting: &'static str, written: &Path) {
        if !written.has_root() {
            let absolute = std::path::absolute(written).unwrap_or_else(|_| written.to_owned());
            self.relative_path.get_or_init(|| (setting, absolute));
        }
    }

    /// Refuses to create a cluster on a network in a place that follows the working directory,
    /// because the node may only have been started in another folder than before (R75).
    pub(crate) fn check_creation(&self) -> Result<()> {
        let relative = self.relative_path.get().filter(|_| self.is_exposed.load(Ordering::Relaxed));
        let Some((field, path)) = relative else { return Ok(()) };
        let reason = format!(
            "this node would create a new cluster, but the path is relative, and the data of an \
             earlier run may be below another working directory. Give an absolute path: that of \
             the earlier run, or {} for a new cluster",
            path.display()
        );
        Err(Error::Config { field, reason })
    }

    /// Starts the clock of [`Host::uptime`]. The event loop calls this when its own uptime is zero.
    pub(crate) fn start_uptime(&self) {
        self.started.get_or_init(Time::now);
    }

    /// The uptime of the event loop, on any thread. It is zero until the loop starts.
    pub(crate) fn uptime(&self) -> Duration {
        self.started.get().map_or(Duration::ZERO, Time::elapsed)
    }

    /// The deadline of a call that begins now.
    pub(crate) fn deadline(&self, timeout: Duration) -> Deadline {
        Deadline::after(self.uptime(), timeout)
    }

    /// The value of the field `group` in this node's requests to bootstrap or join a cluster. The
    /// receiver refuses another value than its own, so a `Raft` and a `Groups` never form one
    /// cluster.
    pub(crate) fn mark(&self) -> u64 {
        if self.has_groups.load(Ordering::Relaxed) { MANY_GROUPS } else { 0 }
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

    /// The refusals and connection errors of the peers.
    pub(crate) fn reports(&self) -> MutexGuard<'_, PeerReports> {
        lock(&self.reports)
    }

    /// The latest boot counter of each peer.
    pub(crate) fn boot_counters(&self) -> MutexGuard<'_, BootCounters> {
        lock(&self.boot_counters)
    }

    /// Whether a member that claims to run at `new` still answers at `old`, in another process (R56).
    pub(crate) async fn answers_at(&self, member: RaftId, old: &str, new: &str) -> bool {
        let Some(caller) = self.caller() else { return false };
        // Shorter than the timeout with which a member announces its address.
        let answers = caller.infos(&[old.to_owned()], self.config.election_timeout() / 2).await;
        answers.iter().any(|(_, info)| self.view().is_twin(member, new, info))
    }

    /// Whether this node asked to be removed, so that its removal is no failure.
    pub(crate) fn is_leaving(&self) -> bool {
        self.leaving.load(Ordering::Acquire) > 0
    }

    /// Records that a call of `leave` has begun, so that the removal is not reported as a failure.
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
            warn!(self.logger, "the secret or the certificate of this node has to be renewed";
                "reason" => certificate);
        }
    }

    /// The value of [`Status::elsewhere`].
    fn other_cluster(&self) -> String {
        let view = self.view();
        self.reports().foreign.describe(&view)
    }

    /// Whether `status` is out of date about TLS, a foreign cluster or the removal of this node.
    pub(crate) fn outdates(&self, status: &Status) -> bool {
        let (certificate, plain_unneeded) = lock(&self.tls).clone();
        status.certificate != certificate
            || status.plain_unneeded != plain_unneeded
            || status.elsewhere != self.other_cluster()
            || (self.was_removed() && !status.removed)
    }

    /// Adds what only the host knows to the status of group 0.
    pub(crate) fn complete(&self, status: &mut Status) {
        self.reports().complete(status, &self.view());
        let (certificate, plain_unneeded) = lock(&self.tls).clone();
        status.certificate = certificate;
        status.plain_unneeded = plain_unneeded;
        status.elsewhere = self.other_cluster();
        status.removed |= self.was_removed();
    }
}

impl Deref for Host {
    type Target = Scope;

    fn deref(&self) -> &Scope {
        &self.scope
    }
}

impl fmt::Debug for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Host").field("phase", &self.phase()).finish_non_exhaustive()
    }
}
