//! The IO of a node's hosted groups (R42). They share the event loop, the log's thread and the
//! connections with group 0.
//!
//! Each replica has the same handle and the same [`Parts`](super::parts::Parts) as that of group 0.
//! The [`Hub`] is what other tasks share with the event loop.
//!
//! Invariant: only the event loop touches the replicas and the queue of the log. Every other task
//! posts a [`HubOrder`], so a replica writes nothing after the order to stop it was answered.

pub(crate) mod calls;
pub(crate) mod census;
pub(crate) mod disks;
pub(crate) mod files;
pub(crate) mod hosted;
mod hosted_groups;
mod lane;
mod port;
pub(crate) mod turn;

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, OnceLock, PoisonError, RwLock, Weak, mpsc};
use std::task::Waker;

use tokio::sync::{Semaphore, oneshot};

use super::applier::pool::Pool;
use super::inbox::Inbox;
use super::log_writer::shared::Job;
use super::metrics::groups::Counts;
use super::replica_handle::ReplicaHandle;
use super::replica_handle::hosted_groups::Operations;
use super::snapshot_transfer::SendPermits;
use crate::base::lock::lock;
use crate::base::watch;
use crate::call::reply::admission::Admission;
use crate::consensus::multi_raft::bundle::Rpc;
use crate::consensus::multi_raft::measured::{StoreVolume, Volume};
use crate::consensus::multi_raft::pulses::Readiness;
use crate::consensus::node::Placement;
use crate::error::{Error, Result, StorageError};
use crate::runtime::host::Host;
use crate::storage::log::FreeSpace;
use crate::storage::log::shared::{GroupId, MAX_SMALL_SNAPSHOT, Record, ReplicaId, SharedLog};
use crate::transport::Transport;
use crate::types::{Index, RaftId};
use hosted::{Hosted, Launch};

/// How much larger than the messages of its groups those of a node may be, in bytes.
pub(crate) const BUNDLE_OVERHEAD: u64 = 64 << 10;
/// The most small snapshots that the hosted groups of a node send at a time.
const MAX_SMALL_TRANSFERS: usize = 32;
/// The most reads of evicted entries at a time. Each needs a thread.
const MAX_READS: usize = 4;

/// Work for the event loop.
enum HubOrder {
    /// Adds a replica, with the disk of its Store.
    Start(Box<Launch>, Option<StoreVolume>),
    /// Removes a replica, and answers once it neither writes nor sends.
    Stop(GroupId, oneshot::Sender<()>),
    /// See `Hub::place`.
    Place(GroupId, Placement),
    /// The protocol version and the program version that all nodes have reached.
    Agreed(GroupId, (u32, u32)),
    /// See `Hub::commit_log`.
    CommitLog(GroupId, oneshot::Sender<Option<Index>>),
    /// Transfers the leadership of all groups that this node leads, and answers when that is done.
    HandOver(oneshot::Sender<()>),
    /// Has a replica write its state again, because the log cannot read one of its records.
    Rewrite(ReplicaId),
    /// The free space of the disks of the Stores.
    Volumes(BTreeMap<Volume, FreeSpace>),
    /// Sends a request or a response about a group to the node with this raft id.
    Send(RaftId, GroupId, Rpc),
    /// Queues a job for the log's thread.
    Log(Job),
}

/// What has been posted since the last turn.
#[derive(Default)]
struct Posted {
    /// The groups whose inbox has news.
    ready: Vec<GroupId>,
    orders: Vec<HubOrder>,
}

/// What exists only while the event loop runs.
#[derive(Clone, Debug)]
pub(crate) struct Attached {
    /// The data directory.
    pub(crate) dir: PathBuf,
    transport: Arc<dyn Transport>,
    /// Whether the log can read evicted entries back.
    reads_back: bool,
    /// The node counts as ended only after every clone is dropped.
    holds: mpsc::Sender<()>,
}

/// What the tasks of a node with many groups share with its event loop.
pub(crate) struct Hub {
    /// The host, the inbox and the admission limits are those of group 0.
    pub(crate) host: Arc<Host>,
    inbox: Arc<Inbox>,
    pub(crate) admission: Admission,
    /// None once the event loop has ended.
    posted: Mutex<Option<Posted>>,
    /// The number of the newest write of the replicas that is durable.
    persisted: AtomicU64,
    attached: watch::Sender<Option<Attached>>,
    hosted: RwLock<BTreeMap<GroupId, Arc<Hosted>>>,
    pub(crate) operations: OnceLock<Weak<dyn Operations>>,
    /// This node and the others that are heard, by their raft ids in group 0.
    heard: RwLock<Vec<(RaftId, Readiness)>>,
    /// The groups led here with the most entries per second.
    pub(crate) busiest: Mutex<Vec<(GroupId, u64)>>,
    /// The requests to other nodes that wait for their responses.
    calls: Mutex<calls::Pending>,
    pub(crate) census: census::Census,
    pub(crate) counts: Counts,
    pub(crate) disks: disks::Disks,
    /// The permits of all hosted groups to send a snapshot.
    send_permits: Arc<SendPermits>,
    /// Limits the reads of entries that are no longer in memory to `MAX_READS`.
    reads: Semaphore,
    /// The threads of the Stores that block.
    stores: Arc<Pool>,
    /// The apply tasks that have got jobs in this turn. They are woken at its end, all together.
    stores_to_wake: Mutex<Vec<Waker>>,
}

impl fmt::Debug for Hub {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Hub").field("counts", &self.counts).finish_non_exhaustive()
    }
}

impl Hub {
    /// Makes this the group 0 of a node with many groups. The node must not have started. `token`
    /// is a random number for this run.
    pub(crate) fn new(root: &ReplicaHandle, token: u64) -> Arc<Self> {
        root.host.has_groups.store(true, std::sync::atomic::Ordering::Relaxed);
        let hub = Arc::new(Self {
            host: root.host.clone(),
            inbox: root.inbox.clone(),
            admission: root.admission.clone(),
            posted: Mutex::new(Some(Posted::default())),
            persisted: AtomicU64::new(0),
            attached: watch::Sender::new(None),
            hosted: RwLock::default(),
            operations: OnceLock::new(),
            busiest: Mutex::default(),
            heard: RwLock::default(),
            calls: Mutex::new(calls::Pending::new(token)),
            census: census::Census::default(),
            counts: Counts::default(),
            disks: disks::Disks::default(),
            send_permits: SendPermits::new(MAX_SMALL_SNAPSHOT as u64, MAX_SMALL_TRANSFERS),
            reads: Semaphore::new(MAX_READS),
            stores: Pool::new(root.config.slow_apply),
            stores_to_wake: Mutex::default(),
        });
        root.hosted_groups.get_or_init(|| hub.clone());
        hub
    }

    /// The hub whose group 0 this is. None on a node with one group.
    pub(crate) fn of(root: &ReplicaHandle) -> Option<Arc<Self>> {
        let hosted_groups: Arc<dyn Any + Send + Sync> = root.hosted_groups.get()?.clone();
        hosted_groups.downcast().ok()
    }

    /// Waits until the event loop runs.
    pub(crate) async fn attached(&self) -> Attached {
        let mut attached = self.attached.subscribe();
        loop {
            if let Some(attached) = attached.borrow_and_update().clone() {
                return attached;
            }
            // The sender lives in `self`, so the wait cannot fail.
            let _ = attached.changed().await;
        }
    }

    /// The replica of this group, if one runs here.
    pub(crate) fn hosted(&self, group: GroupId) -> Option<Arc<Hosted>> {
        self.hosted.read().unwrap_or_else(PoisonError::into_inner).get(&group).cloned()
    }

    /// Whether `node` is this node, or has sent a pulse (the heartbeat between nodes) within the
    /// last election timeout.
    pub(crate) fn hears(&self, node: RaftId) -> bool {
        self.readiness(node).is_some()
    }

    /// None if the node is silent.
    pub(crate) fn readiness(&self, node: RaftId) -> Option<Readiness> {
        let heard = self.heard.read().unwrap_or_else(PoisonError::into_inner);
        heard.iter().find(|(heard, _)| *heard == node).map(|(_, readiness)| *readiness)
    }

    /// Passes what the catalogue wants of a group to its replica.
    pub(crate) fn place(&self, group: GroupId, placement: Placement) {
        self.order(HubOrder::Place(group, placement));
    }

    /// Passes the versions of the protocol and the program that all nodes have reached to a replica.
    pub(crate) fn set_agreed(&self, group: GroupId, versions: (u32, u32)) {
        self.order(HubOrder::Agreed(group, versions));
    }

    /// Has the replica of a group without a leader take its whole log as committed. Returns its
    /// commit index; None if it does not run, or the nodes of a quorum are heard.
    pub(crate) async fn commit_log(&self, group: GroupId) -> Option<Index> {
        let (done, committed) = oneshot::channel();
        self.order(HubOrder::CommitLog(group, done));
        committed.await.ok()?
    }

    /// Makes records durable.
    ///
    /// # Errors
    /// `ShuttingDown`, also if the log has failed. They may be durable then.
    pub(crate) async fn write(&self, records: Vec<Record>) -> Result<()> {
        let (done, durable) = oneshot::channel();
        let on_durable = move || {
            let _ = done.send(());
        };
        self.order(HubOrder::Log(Job::Write(records, Box::new(on_durable))));
        durable.await.map_err(|_| Error::ShuttingDown)
    }

    /// Calls `read` on the log's thread.
    ///
    /// # Errors
    /// Its error; `ShuttingDown`.
    pub(crate) async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&mut dyn SharedLog) -> Result<T, StorageError> + Send + 'static,
    ) -> Result<T> {
        let (done, result) = oneshot::channel();
        self.order(HubOrder::Log(Job::Run(Box::new(move |log| {
            drop(done.send(read(log)));
            Ok(())
        }))));
        Ok(result.await.map_err(|_| Error::ShuttingDown)??)
    }

    /// Posts an order. After the end of the event loop it is dropped.
    fn order(&self, order: HubOrder) {
        // A refused order stays here, and is dropped outside of the lock.
        let mut order = Some(order);
        self.post(|posted| posted.orders.extend(order.take()));
    }

    /// Adds to what is posted, and wakes the event loop if this is the first post since its last
    /// turn.
    fn post(&self, put: impl FnOnce(&mut Posted)) {
        let mut guard = lock(&self.posted);
        let Some(posted) = guard.as_mut() else { return };
        let was_empty = posted.ready.is_empty() && posted.orders.is_empty();
        put(posted);
        drop(guard);
        if was_empty {
            self.inbox.nudge();
        }
    }
}
