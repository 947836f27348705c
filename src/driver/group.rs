//! The state that the components of one Raft group share: its inbox, admission control, status,
//! and what they need to know about its Store.
//!
//! It exists before the node starts, so that a `Mailbox` works early: its requests wait in the
//! inbox. Everything that belongs to the process is in the [`Host`].

mod alarms;
mod idempotency;
pub(crate) mod outcomes;

use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::sync::watch;

use super::inbox::Inbox;
use super::metrics::Metrics;
use super::staging::Staging;
use crate::config::Durability;
use crate::error::{Error, Leader, Result};
use crate::host::{Host, Phase};
use crate::node::event::Event;
use crate::replica::input::Stop;
use crate::reply::{Admission, Reply, Waiter, reply};
use crate::snapshot::dir::SnapshotDir;
use crate::status::{Role, Status};
use crate::store::feed::Feed;
use crate::store::stream::Snapshot;
pub(crate) use idempotency::KeyTracking;
use outcomes::Outcomes;

/// `Store::check` of the user's Store.
pub(crate) type Check = fn(&[u8]) -> Result<()>;

/// The initial values of [`Status::waiting`].
const NOT_STARTED: &str = "this node was not started yet: call start, lead or join";
const JUST_STARTED: &str = "this node has just started, and is opening its data directory";

/// One Raft group on its host.
pub(crate) struct Group {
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
    /// The snapshot directory. None until the node runs.
    pub(crate) snapshots: OnceLock<SnapshotDir>,
    pub(crate) staging: Staging,
    /// The metric handles. None until the node knows its id.
    pub(crate) metrics: OnceLock<Metrics>,
}

impl Group {
    pub(crate) fn new(host: Arc<Host>, check: Check) -> Self {
        let config = &host.config;
        let admission = Admission::new(config.max_pending_requests, config.max_uncommitted_size);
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
            status: watch::Sender::new(initial_status(NOT_STARTED)),
            snapshots: OnceLock::new(),
            staging: Staging::default(),
            metrics: OnceLock::new(),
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

    /// Adds what the host and the driver know to a status from the node.
    pub(crate) fn complete(&self, status: &mut Status) {
        self.host.complete(status);
        self.alarms.complete(status);
        if self.host.config.durability == Durability::Volatile {
            status.advise_volatile();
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
    /// As [`Group::post`].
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
        self.host.enter(Phase::Stopping);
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

impl fmt::Debug for Group {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Group").field("host", &self.host).finish_non_exhaustive()
    }
}

/// Held by all components of a node. Dropping the last reference enters [`Phase::Ended`].
#[derive(Debug)]
pub(crate) struct Lifetime {
    pub(super) group: Arc<Group>,
}

impl Lifetime {
    pub(crate) fn new(group: Arc<Group>) -> Arc<Self> {
        Arc::new(Self { group })
    }
}

impl Drop for Lifetime {
    fn drop(&mut self) {
        self.group.inbox.close();
        self.group.status.send_modify(|s| {
            s.role = Role::Stopped;
            s.leader_id = 0;
            s.leader_addr.clear();
            s.update_health();
        });
        self.group.host.enter(Phase::Ended);
    }
}
