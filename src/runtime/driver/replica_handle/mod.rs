//! The state that the components of one Raft group share: its inbox, admission control, status,
//! and what they need to know about its Store.
//!
//! It exists before the node starts, so that a `Mailbox` works early: its requests wait in the
//! inbox. Everything that belongs to the process is in the [`Host`].

mod alarms;
pub(crate) mod further;
mod idempotency;
pub(crate) mod outcomes;

use std::fmt;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use tokio::sync::watch;

use super::inbox::Inbox;
use super::metrics::Metrics;
use super::staging::Staging;
use crate::base::pb::{self, refused::Code, response::Kind as Answer};
use crate::call::reply::{Admission, Reply, Waiter, reply};
use crate::config::Checks;
use crate::consensus::node::event::{Applied, Event, Freshness, Read};
use crate::consensus::replica::forward;
use crate::consensus::replica::input::Stop;
use crate::consensus::replica::skip::Skips;
use crate::error::{Error, Leader, Result};
use crate::runtime::host::{Host, Phase};
use crate::status::comparison::Replicas;
use crate::status::{Role, Status};
use crate::storage::snapshot::dir::SnapshotDir;
use crate::store::feed::Feed;
use crate::store::stream::Snapshot;
use crate::transport::TransportError;
pub(crate) use idempotency::KeyTracking;
use outcomes::Outcomes;

/// `Store::check` of the user's Store.
pub(crate) type Check = fn(&[u8]) -> Result<()>;

/// The initial values of [`Status::waiting`].
const NOT_STARTED: &str = "this node was not started yet: call start, lead or join";
const JUST_STARTED: &str = "this node has just started, and is opening its data directory";

/// One Raft group on its host.
pub(crate) struct ReplicaHandle {
    pub(crate) host: Arc<Host>,
    pub(crate) inbox: Arc<Inbox>,
    pub(crate) admission: Admission,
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
    /// What the node knows about the replicas, beyond its status.
    pub(crate) replicas: Mutex<Replicas>,
    /// The settings of the background checks. They do not change once the node is started.
    pub(crate) checks: Mutex<Checks>,
    /// Whether the apply task declines a slow snapshot if the node allows it (R41).
    pub(crate) snapshot_handover: AtomicBool,
    /// The snapshot directory. None until the node runs.
    pub(crate) snapshots: OnceLock<SnapshotDir>,
    /// What the apply task knows about skipped entries. None until it runs.
    pub(crate) skips: Mutex<Option<Skips>>,
    pub(crate) staging: Staging,
    /// The metric handles. None until the node knows its id.
    pub(crate) metrics: OnceLock<Metrics>,
    /// In group 0 of a node with many groups: the way to the others.
    #[cfg(feature = "groups")]
    pub(crate) further: OnceLock<Arc<dyn further::Further>>,
}

impl ReplicaHandle {
    pub(crate) fn new(host: Arc<Host>, check: Check) -> Self {
        let config = &host.config;
        let admission = Admission::new(config.max_pending_requests, config.max_uncommitted_size);
        let mut status = Status { waiting: NOT_STARTED.to_owned(), ..Status::default() };
        status.update_health();
        Self {
            host,
            inbox: Arc::default(),
            admission,
            check,
            check_snapshot: |_| Ok(()),
            alarms: alarms::Alarms::default(),
            calls: Outcomes::default(),
            feed: Arc::default(),
            key_tracking: KeyTracking::Library(Arc::new(true.into())),
            status: watch::Sender::new(status),
            replicas: Mutex::default(),
            checks: Mutex::default(),
            snapshot_handover: AtomicBool::new(true),
            snapshots: OnceLock::new(),
            skips: Mutex::default(),
            staging: Staging::default(),
            metrics: OnceLock::new(),
            #[cfg(feature = "groups")]
            further: OnceLock::new(),
        }
    }

    /// A group on a host of its own, without a log output or checks of a Store.
    #[cfg(any(test, feature = "internal"))]
    pub(crate) fn for_tests(config: crate::config::Config) -> Self {
        Self::new(Host::new(config, slog::Logger::root(slog::Discard, slog::o!())), |_| Ok(()))
    }

    /// Enters [`Phase::Running`].
    pub(crate) fn start(&self) {
        self.set_waiting(JUST_STARTED);
        self.host.enter(Phase::Running);
    }

    pub(crate) fn metrics(&self) -> &Metrics {
        self.metrics.get().unwrap_or_else(|| Metrics::off())
    }

    /// The leader and its current address, if both are known.
    pub(crate) fn leader(&self) -> Option<Leader> {
        let known = leader_of(&self.status.borrow());
        known.map(|leader| self.host.view().reach(leader))
    }

    pub(crate) fn leads(&self) -> bool {
        self.status.borrow().role == Role::Leader
    }

    /// Publishes what this node is waiting for before it belongs to a cluster.
    pub(crate) fn set_waiting(&self, reason: &str) {
        self.set_status(|status| reason.clone_into(&mut status.waiting));
    }

    /// Changes the published status, and its health accordingly.
    pub(crate) fn set_status(&self, change: impl FnOnce(&mut Status)) {
        self.status.send_modify(|status| {
            change(status);
            status.update_health();
        });
    }

    /// Adds what the host and the driver know to a status from the node.
    pub(crate) fn complete(&self, status: &mut Status) {
        self.host.complete(status);
        self.alarms.complete(status);
        if let Some((kind, detail)) = self.instead_of_recovery() {
            status.replace_recovery(kind, detail);
        }
    }

    /// Publishes the status again if the host has newer information.
    pub(crate) fn refresh_status(&self) {
        if self.host.outdates(&self.status.borrow()) {
            self.status.send_modify(|s| self.complete(s));
        }
    }

    /// Records and publishes that this node was removed. Call it only when that is certain.
    pub(crate) fn note_removal(&self) {
        self.host.note_removal();
        self.refresh_status();
    }

    /// Stops the node with [`Error::Removed`].
    pub(crate) fn end_removed(&self) {
        self.note_removal();
        let node = self.host.view().identity.map_or(0, |i| i.node_id);
        self.host.fatal.report(Error::Removed { node });
    }

    /// Submits a read to the event loop. Without a query, it only waits until the local Store is up
    /// to date.
    ///
    /// # Errors
    /// `Overloaded` if an admission limit is reached; `NotReady` while the node refuses calls.
    pub(crate) fn read(
        &self,
        query: Option<Vec<u8>>,
        freshness: Freshness,
    ) -> Result<Waiter<Applied>> {
        let (reply, waiter) = self.admit(query.as_ref().map_or(0, Vec::len) as u64)?;
        self.inbox.request(Event::Read(Read { query, freshness, reply }));
        Ok(waiter)
    }

    /// Admits a command that the caller then posts itself.
    ///
    /// # Errors
    /// `TooLarge`, or those of [`ReplicaHandle::read`].
    pub(crate) fn admit_command(&self, data: &[u8]) -> Result<(Reply<Applied>, Waiter<Applied>)> {
        let (size, limit) = (data.len() as u64, self.host.config.max_entry_size);
        if size > limit { Err(Error::TooLarge { size, limit }) } else { self.admit(size) }
    }

    fn admit(&self, bytes: u64) -> Result<(Reply<Applied>, Waiter<Applied>)> {
        self.check_serving()?;
        Ok(reply(Some(self.admission.admit(bytes)?)))
    }

    /// Sends a request to a member, and returns its answer.
    ///
    /// # Errors
    /// `Unknown` if the request may have had an effect, otherwise `Unreachable` or `ShuttingDown`.
    pub(crate) async fn send(
        &self,
        to: &Leader,
        request: pb::Request,
        timeout: Duration,
    ) -> Result<Answer> {
        let caller = self.host.caller().ok_or(Error::ShuttingDown)?;
        let view = self.host.view();
        let cluster = view.cluster().map(|(cluster, _)| cluster);
        let mut answer = caller.send(&to.addr, cluster, request.clone(), timeout).await;
        let is_elsewhere = match &answer {
            Ok(Some(Answer::Refused(refused))) => refused.code() == Code::WrongCluster,
            Err(TransportError::Unreachable { .. } | TransportError::Refused(_)) => true,
            Ok(_) | Err(TransportError::Lost { .. }) => false,
        };
        // Followers exchange no heartbeats, so nothing corrects a stale hint about another one.
        if is_elsewhere && let Some(recorded) = view.overridden_addr(to) {
            answer = caller.send(recorded, cluster, request, timeout).await;
        }
        forward::response(to, answer.map(|kind| pb::Response { kind }))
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
        self.host.enter(Phase::Stopping);
        self.inbox.close();
        self.inbox.stop(Stop::Now);
    }
}

/// The refusal of a request that names another member as its receiver. Like that of a node of
/// another cluster, it makes [`ReplicaHandle::send`] try the address in the membership.
pub(crate) fn wrong_receiver() -> Error {
    Error::WrongCluster("a different node answers at that member's address".to_owned())
}

/// The leader in a status, if its id and address are known.
pub(crate) fn leader_of(status: &Status) -> Option<Leader> {
    (status.leader_id != 0 && !status.leader_addr.is_empty())
        .then(|| Leader { id: status.leader_id, addr: status.leader_addr.clone() })
}

impl fmt::Debug for ReplicaHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ReplicaHandle").field("host", &self.host).finish_non_exhaustive()
    }
}

/// Held by all components of a node. Dropping the last reference enters [`Phase::Ended`].
#[derive(Debug)]
pub(crate) struct Lifetime {
    pub(super) group: Arc<ReplicaHandle>,
}

impl Drop for Lifetime {
    fn drop(&mut self) {
        self.group.inbox.close();
        self.group.set_status(|s| {
            (s.role, s.leader_id, s.leader_addr) = (Role::Stopped, 0, String::new())
        });
        self.group.host.enter(Phase::Ended);
    }
}
