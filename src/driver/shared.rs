//! The state that the components of one node share: inbox, admission control, status and [`View`].
//!
//! Startup, the event loop, the peer handler and discovery all update the view; readers get an
//! immutable copy. This state exists before the node starts, so that a `Mailbox` works early: its
//! requests wait in the inbox.

mod alarms;
mod idempotency;
mod view;

use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, RwLock};
use std::time::Duration;

use slog::{Logger, info, warn};
use tokio::sync::{Notify, watch};

use super::addresses::boot_counters::BootCounters;
use super::fatal::FatalSink;
use super::inbox::Inbox;
use super::lifecycle::bootstrap_inbox::BootstrapInbox;
use super::metrics::Metrics;
use super::peer_reports::{Foreign, PeerReports};
use super::reachability::outcomes::Outcomes;
use super::requests::caller::Caller;
use super::restore::staging::Staging;
use crate::config::{Config, Durability};
use crate::error::{Error, Leader, Result};
use crate::lock::lock;
use crate::node::event::{Change, Event};
use crate::offline::Moved;
use crate::replica::changes;
use crate::replica::input::Stop;
use crate::reply::{Admission, Reply, Waiter, reply};
use crate::snapshot::dir::SnapshotDir;
use crate::status::{Role, Status};
use crate::store::feed::Feed;
use crate::store::stream::Snapshot;
use crate::transport::Peer;
use crate::types::{Identity, Member, Membership, RaftId};
pub(crate) use idempotency::KeyTracking;
pub(crate) use view::View;

/// `Store::check` of the user's Store.
pub(crate) type Check = fn(&[u8]) -> Result<()>;

/// The initial values of [`Status::waiting`].
const NOT_STARTED: &str = "this node was not started yet: call start, lead or join";
const JUST_STARTED: &str = "this node has just started, and is opening its data directory";

/// The lifecycle phase of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Phase {
    /// None of `start`, `lead` and `join` has been called.
    Idle,
    /// It runs, or is about to.
    Running,
    /// A shutdown has begun.
    Stopping,
    /// All of its threads have ended, and its listener and directory lock are released.
    Ended,
}

pub(crate) struct Shared {
    pub(crate) config: Config,
    pub(crate) logger: Logger,
    pub(crate) inbox: Arc<Inbox>,
    pub(crate) admission: Admission,
    pub(crate) fatal: FatalSink,
    pub(crate) check: Check,
    /// `Store::check_snapshot` of the user's Store.
    pub(crate) check_snapshot: fn(&mut Snapshot) -> Result<()>,
    alarms: alarms::Alarms,
    /// The recent outcomes of calls through this node.
    pub(crate) calls: Outcomes,
    /// The feed of changes that the Store has applied.
    pub(crate) feed: Arc<Feed>,
    /// Which component remembers the replies to commands with an idempotency key.
    pub(crate) key_tracking: KeyTracking,
    pub(crate) status: watch::Sender<Status>,
    /// Receives the requests of peers during a bootstrap.
    pub(crate) bootstrap: BootstrapInbox,
    phase: watch::Sender<Phase>,
    /// See [`Status::elsewhere`].
    elsewhere: Mutex<String>,
    /// See [`Status::certificate`] and [`Status::plain_unneeded`].
    tls: Mutex<(String, bool)>,
    reports: Mutex<PeerReports>,
    boot_counters: Mutex<BootCounters>,
    view: RwLock<Arc<View>>,
    /// Calls of `leave` whose removal is under way, or may still happen.
    leaving: AtomicUsize,
    removed: AtomicBool,
    /// Notified when this node learns that it was removed. It stops once its peers know that too.
    pub(crate) departure: Notify,
    caller: RwLock<Option<Caller>>,
    /// None until the node runs.
    pub(crate) snapshots: OnceLock<SnapshotDir>,
    pub(crate) staging: Staging,
    /// None until the node knows its id.
    pub(crate) metrics: OnceLock<Metrics>,
}

impl Shared {
    pub(crate) fn new(config: Config, logger: Logger, check: Check) -> Self {
        let admission = Admission::new(config.max_pending_requests, config.max_uncommitted_size);
        Self {
            config,
            logger,
            inbox: Arc::default(),
            admission,
            fatal: FatalSink::default(),
            check,
            check_snapshot: |_| Ok(()),
            alarms: alarms::Alarms::default(),
            calls: Outcomes::default(),
            feed: Arc::default(),
            key_tracking: KeyTracking::Library(Arc::new(true.into())),
            status: watch::Sender::new(initial_status(NOT_STARTED)),
            bootstrap: BootstrapInbox::default(),
            phase: watch::Sender::new(Phase::Idle),
            elsewhere: Mutex::default(),
            tls: Mutex::default(),
            reports: Mutex::default(),
            boot_counters: Mutex::default(),
            view: RwLock::default(),
            leaving: AtomicUsize::new(0),
            removed: AtomicBool::new(false),
            departure: Notify::new(),
            caller: RwLock::default(),
            snapshots: OnceLock::new(),
            staging: Staging::default(),
            metrics: OnceLock::new(),
        }
    }

    pub(crate) fn metrics(&self) -> &Metrics {
        self.metrics.get().unwrap_or_else(|| Metrics::off())
    }

    /// The current view.
    pub(crate) fn view(&self) -> Arc<View> {
        self.view.read().unwrap_or_else(PoisonError::into_inner).clone()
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

    /// The leader and its current address, if both are known.
    pub(crate) fn leader(&self) -> Option<Leader> {
        let known = leader_of(&self.status.borrow());
        known.map(|leader| self.view().reach(leader))
    }

    pub(crate) fn leads(&self) -> bool {
        self.status.borrow().role == Role::Leader
    }

    /// Publishes what this node is waiting for before it belongs to a cluster.
    pub(crate) fn set_waiting(&self, reason: &str) {
        self.status.send_modify(|s| {
            reason.clone_into(&mut s.waiting);
            s.update_health();
        });
    }

    /// Publishes whether a stalled disk blocks the node.
    pub(crate) fn set_disk_stalled(&self, stalled: bool) {
        self.status.send_modify(|s| {
            s.disk_stalled = stalled;
            s.update_health();
        });
    }

    /// Publishes the problem with this node's certificate (empty if none), and whether plaintext
    /// connections are still accepted although no longer needed.
    pub(crate) fn set_tls_status(&self, certificate: String, plain_unneeded: bool) {
        let now = (certificate, plain_unneeded);
        let before = std::mem::replace(&mut *lock(&self.tls), now.clone());
        if before == now {
            return;
        }
        if before.0 != now.0 && !now.0.is_empty() {
            warn!(self.logger, "the certificate of this node has to be renewed"; "reason" => &now.0);
        }
        self.status.send_modify(|s| {
            (s.certificate, s.plain_unneeded) = now;
            s.update_health();
        });
    }

    /// Records that a configured address belongs to a different cluster than the data directory. An
    /// empty description clears it.
    pub(crate) fn set_foreign_cluster(&self, what: String) {
        *lock(&self.elsewhere) = what;
        self.publish_foreign_cluster();
    }

    /// Updates [`Status::elsewhere`] if it has changed.
    pub(crate) fn publish_foreign_cluster(&self) {
        if self.status.borrow().elsewhere != self.other_cluster() {
            self.status.send_modify(|s| self.complete(s));
        }
    }

    fn other_cluster(&self) -> String {
        let given = lock(&self.elsewhere).clone();
        if !given.is_empty() {
            return given;
        }
        self.reports().callers(&self.view()).map_or(given, Foreign::to_string)
    }

    /// Adds what only the driver knows to a status from the node.
    pub(crate) fn complete(&self, status: &mut Status) {
        let tls = lock(&self.tls).clone();
        let has_tls_status = tls != (String::new(), false);
        (status.certificate, status.plain_unneeded) = tls;
        let mut more = self.reports().complete(status, &self.view()) || has_tls_status;
        if self.was_removed() {
            (status.removed, more) = (true, true);
        }
        let elsewhere = self.other_cluster();
        if status.elsewhere != elsewhere {
            (status.elsewhere, more) = (elsewhere, true);
        }
        if more {
            status.update_health();
        }
        self.alarms.complete(status);
        if self.config.durability == Durability::Volatile {
            status.advise_volatile();
        }
    }

    /// Records the result of a connection attempt. None means success.
    pub(crate) fn note_connected(&self, peer: RaftId, failure: Option<String>) {
        if self.reports().connected(&self.view(), peer, failure) {
            self.status.send_modify(|s| self.complete(s));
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

    pub(crate) fn phase(&self) -> Phase {
        *self.phase.borrow()
    }

    /// Advances to this phase. Does nothing if the node is already past it.
    pub(crate) fn enter(&self, phase: Phase) {
        if phase == Phase::Running && self.phase() < phase {
            self.set_waiting(JUST_STARTED);
        }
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

    /// Undoes [`Shared::begin_leaving`] after a `leave` that certainly had no effect.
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
        self.status.send_modify(|s| self.complete(s));
    }

    /// Stops the node with [`Error::Removed`].
    pub(crate) fn end_removed(&self) {
        self.note_removal();
        let node = self.view().identity.map_or(0, |i| i.node_id);
        self.fatal.report(Error::Removed { node });
    }

    /// The client for requests to other nodes. None while the transport is not running.
    pub(crate) fn caller(&self) -> Option<Caller> {
        self.caller.read().unwrap_or_else(PoisonError::into_inner).clone()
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

    pub(crate) fn set_caller(&self, caller: Option<Caller>) {
        *self.caller.write().unwrap_or_else(PoisonError::into_inner) = caller;
    }

    /// Posts a proposal or a read of this size.
    ///
    /// # Errors
    /// `Overloaded` if an admission limit is reached; `NotReady` while the node refuses calls.
    pub(crate) fn post<T>(
        &self,
        bytes: u64,
        event: impl FnOnce(Reply<T>) -> Event,
    ) -> Result<Waiter<T>> {
        let (reply, waiter) = self.admit(bytes)?;
        self.inbox.request(event(reply));
        Ok(waiter)
    }

    /// Admits a proposal or a read that the caller then posts itself.
    ///
    /// # Errors
    /// As [`Shared::post`].
    pub(crate) fn admit<T>(&self, bytes: u64) -> Result<(Reply<T>, Waiter<T>)> {
        self.check_serving()?;
        Ok(reply(Some(self.admission.admit(bytes)?)))
    }

    /// Posts a request other than a proposal or a read, and waits for its reply.
    ///
    /// # Errors
    /// The error in the reply, or `Overloaded` if the admission limit is reached.
    pub(crate) async fn ask<T>(
        &self,
        timeout: Duration,
        event: impl FnOnce(Reply<T>) -> Event,
    ) -> Result<T> {
        let (reply, waiter) = reply(Some(self.admission.reserve()?));
        self.inbox.request(event(reply));
        waiter.wait(timeout).await
    }

    /// Stops the event loop immediately, and fails all waiting and future requests.
    pub(crate) fn abort(&self) {
        self.enter(Phase::Stopping);
        self.inbox.close();
        self.inbox.stop(Stop::Now);
    }
}

/// The status of a node that is not running yet.
fn initial_status(reason: &str) -> Status {
    let mut status = Status { waiting: reason.to_owned(), ..Status::default() };
    status.update_health();
    status
}

/// The leader in a status, if its id and address are known.
pub(crate) fn leader_of(status: &Status) -> Option<Leader> {
    (status.leader_id != 0 && !status.leader_addr.is_empty())
        .then(|| Leader { id: status.leader_id, addr: status.leader_addr.clone() })
}

impl fmt::Debug for Shared {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Shared").field("phase", &self.phase()).finish_non_exhaustive()
    }
}

/// Shared by all components of a node. Dropping the last reference enters [`Phase::Ended`].
#[derive(Debug)]
pub(crate) struct Lifetime {
    shared: Arc<Shared>,
}

impl Lifetime {
    pub(crate) fn new(shared: Arc<Shared>) -> Arc<Self> {
        Arc::new(Self { shared })
    }
}

impl Drop for Lifetime {
    fn drop(&mut self) {
        self.shared.inbox.close();
        self.shared.status.send_modify(|s| {
            s.role = Role::Stopped;
            s.leader_id = 0;
            s.leader_addr.clear();
            s.update_health();
        });
        self.shared.enter(Phase::Ended);
    }
}
