//! The operator's view of a cluster with many groups, and the calls that change it.
//!
//! The library places the groups by itself: start a node, and they spread. These calls are for what
//! it cannot decide. `raftctl` has a command for each, and [`manual::groups_operations`](crate::manual::groups_operations) says when to
//! use which. A group is named with its kind here, as in `account/shop-17`.

mod may_stop;
mod plan;
mod rebuild;
mod repair;
mod views;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use super::catalogue::propose;
use super::names;
use super::shared::GroupsState;
pub use crate::admin::facts::{GroupStatus, NodeStatus, ReplicaState, ReplicaStatus, Selection};
use crate::base::plural::counted;
use crate::call::retry::Retry;
use crate::config::LONGEST_TIMEOUT;
use crate::consensus::multi_raft::catalogue::Catalogue;
use crate::consensus::multi_raft::catalogue::records::{
    Command, Count, Duty, Entry, Order, Pin, Refusal, SetDuty,
};
use crate::consensus::multi_raft::planner::Condition;
use crate::consensus::multi_raft::pulses::Readiness;
use crate::error::{Error, Result};
use crate::mailbox::Mailbox;
use crate::types::{NodeId, RaftId};
pub use plan::{Plan, Step};

/// The most replicas that a group can have.
pub(super) const MAX_REPLICAS: u32 = 9;

/// Shows where the groups are, and drains nodes, moves replicas and repairs groups. It works on every
/// node and on any executor. Every call is safe to repeat. Cheap to clone.
///
/// ```
/// # async fn maintain(cluster: raftline::groups::Cluster) -> raftline::Result<()> {
/// use std::time::Duration;
///
/// cluster.with_timeout(Duration::from_secs(3600)).drain(4).await?;
/// // Node 4 now holds no replica, and can be switched off.
/// cluster.undrain(4).await
/// # }
/// ```
#[derive(Clone)]
pub struct Cluster {
    pub(super) shared: Arc<GroupsState>,
    pub(super) timeout: Duration,
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cluster").field("timeout", &self.timeout).finish_non_exhaustive()
    }
}

impl Cluster {
    pub(super) fn new(shared: Arc<GroupsState>) -> Self {
        Self { timeout: shared.config.request_timeout, shared }
    }

    /// The same handle with another timeout than `Config::request_timeout`.
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        Self { timeout: timeout.min(LONGEST_TIMEOUT), ..self.clone() }
    }

    /// Moves all replicas off a node, which may be down, and returns when it has none. It gets no new
    /// ones until [`Cluster::undrain`]. `Mailbox::remove` drains a node first.
    ///
    /// # Errors
    /// `Membership` if it is no member, or the other nodes are too few for the replicas of a group;
    /// `NotReady` if replicas are left at the deadline: the drain goes on by itself. Those of
    /// [`Mailbox::propose`] if the catalogue has no quorum.
    #[doc(alias = "decommission", alias = "cordon")]
    pub async fn drain(&self, node: NodeId) -> Result<()> {
        let mut retry = self.retry_loop();
        self.begin_drain(node).await?;
        loop {
            let left = self.left_on(node)?;
            if left == 0 {
                return Ok(());
            }
            if !retry.wait().await {
                let left = counted(left, "replica", "replicas");
                return Err(Error::not_ready(format!(
                    "node {node} still has {left}, and its drain goes on: repeat the call, \
                     or give it a longer timeout. `raftctl plan` shows what it waits for"
                )));
            }
        }
    }

    pub(super) async fn begin_drain(&self, node: NodeId) -> Result<()> {
        match self.member(node).await? {
            (raft_id, Duty::Active) => self.set_duty(node, raft_id, Duty::Draining).await,
            (_, Duty::Draining | Duty::Abandoned) => Ok(()),
        }
    }

    /// How many replicas a node still has whose drain has begun.
    pub(super) fn left_on(&self, id: NodeId) -> Result<usize> {
        let catalogue = self.shared.catalogue.read();
        match catalogue.node(id) {
            Some(node) if node.is_active() => {
                Err(Error::Membership(format!("another caller has ended the drain of node {id}")))
            }
            node => Ok(node.map_or(0, |node| catalogue.held_by(node.raft_id))),
        }
    }

    /// Ends a drain. The node gets its share of the replicas again.
    ///
    /// # Errors
    /// `Membership` if it is no member; those of [`Mailbox::propose`].
    #[doc(alias = "uncordon")]
    pub async fn undrain(&self, node: NodeId) -> Result<()> {
        let (raft_id, _) = self.member(node).await?;
        self.set_duty(node, raft_id, Duty::Active).await
    }

    /// Sets how many replicas the groups of a kind have, from 1 to 9: those that exist, and new ones.
    /// It returns at once, and the planner adds or removes replicas.
    ///
    /// # Errors
    /// `Invalid` for another number, or a kind that this node has not registered; those of
    /// [`Mailbox::propose`].
    #[doc(alias = "replication_factor")]
    pub async fn set_replicas(&self, kind: &str, count: u32) -> Result<()> {
        self.shared.kind(kind)?;
        if !(1..=MAX_REPLICAS).contains(&count) {
            return Err(Error::Invalid(format!("a group has 1 to 9 replicas, not {count}")));
        }
        self.order(Command::Replicas(Count { kind: kind.to_owned(), count })).await.map(drop)
    }

    /// Moves the replica of a group from one node to another, and returns when that is done. It also
    /// pins the group: the planner then moves it only to repair it, or to drain a node.
    ///
    /// **If the old replica is already known to differ, it is deleted without a backup**, although it
    /// may be the right one. If the move itself finds that out, the call fails and the move waits.
    ///
    /// # Errors
    /// `NoSuchGroup`; `Membership` if `from` has no replica or turns out to differ, or `to` cannot
    /// take one; `NotReady` if the group is still moving at the deadline. Those of [`Mailbox::propose`].
    pub async fn move_replica(&self, group: &str, from: NodeId, to: NodeId) -> Result<()> {
        let mut retry = self.retry_loop();
        let mut has_begun = false;
        let (source, _) = self.member(from).await?;
        let (target, target_duty) = self.member(to).await?;
        // A replica that is known to differ before the move is given up, as documented above.
        // `is_irreplaceable` is true for such a replica, and `release` lets the group remove it.
        let gives_up_source = self.is_irreplaceable(&self.entry(group)?, source).await;

        loop {
            let entry = self.entry(group)?;
            let refuse = |why: String| Err(Error::Membership(why));
            match (entry.replica_on(source), entry.replica_on(target)) {
                // The requested move is in progress.
                (Some(old), Some(new)) if entry.leaving() == old && entry.moves(new) => {
                    if gives_up_source {
                        self.release(&entry, old).await;
                    } else if self.is_irreplaceable(&entry, source).await {
                        return refuse(format!(
                            "the replicas of {group} have turned out to differ, and that of node \
                             {from} may be right: see `raftctl compare`. The move ends after a resync"
                        ));
                    }
                }
                _ if entry.moving.is_some() => {} // Another move must end first.
                // The move is done.
                (None, Some(_)) => return Ok(()),
                (None, None) => return refuse(format!("node {from} has no replica of {group}")),
                (Some(_), Some(_)) => return refuse(format!("node {to} has a replica of {group}")),
                // No move runs. If this call has begun one, that move was cancelled.
                (Some(_), None) if has_begun || !self.takes_replicas(target, target_duty) => {
                    return refuse(format!(
                        "node {to} is draining or silent, its disk has recently been full, or the new replica \
                         has failed there or was copied from one that differs: see its log and \
                         `raftctl compare`, or choose another"
                    ));
                }
                (Some(replica), None) => {
                    let order = Order { group: entry.id, from: replica, to: target };
                    // `order` returns None unless the catalogue refuses. A `leader` of 0 keeps the
                    // preferred leader.
                    has_begun = self.order(Command::Pin(Pin { order, leader: 0 })).await?.is_none();
                }
            }

            if !retry.wait().await {
                return Err(Error::not_ready(format!(
                    "{group} is still moving: repeat the call to wait for it. `raftctl status --group` \
                     shows what it waits for"
                )));
            }
        }
    }

    fn takes_replicas(&self, node: RaftId, duty: Duty) -> bool {
        let is_full = self.shared.situation().of(node) == Condition::Full;
        duty == Duty::Active
            && !is_full
            && self.shared.hub.readiness(node) == Some(Readiness::Ready)
    }

    /// Makes the replica on this node the preferred leader of a group, and pins the group. Leadership
    /// goes there as soon as that replica is fit, and returns there after failures.
    ///
    /// # Errors
    /// `NoSuchGroup`; `Membership` if the node has no replica; those of [`Mailbox::propose`].
    pub async fn prefer_leader(&self, group: &str, node: NodeId) -> Result<()> {
        let raft_id = self.member(node).await?.0;
        let entry = self.entry(group)?;
        let lacks = || Error::Membership(format!("node {node} has no replica of {group}"));
        let leader = entry.replica_on(raft_id).ok_or_else(lacks)?;

        // With 0 for both ends, the order moves no replica.
        let order = Order { group: entry.id, from: 0, to: 0 };
        match self.order(Command::Pin(Pin { order, leader })).await? {
            None => Ok(()),
            Some(_) => Err(lacks()),
        }
    }

    /// Returns a group that was placed by hand to the planner.
    ///
    /// # Errors
    /// `NoSuchGroup`; those of [`Mailbox::propose`].
    pub async fn unpin(&self, group: &str) -> Result<()> {
        self.root().read_index().await?;
        // A pin with neither a move nor a leader, which are all 0, removes the pin.
        let order = Order { group: self.entry(group)?.id, from: 0, to: 0 };
        self.order(Command::Pin(Pin { order, leader: 0 })).await.map(drop)
    }

    /// For the simulator.
    #[cfg(all(feature = "internal", not(test)))]
    pub(crate) fn catalogue(&self) -> std::sync::RwLockReadGuard<'_, Catalogue> {
        self.shared.catalogue.read()
    }

    fn root(&self) -> Mailbox {
        self.shared.root.with_timeout(self.timeout)
    }

    fn retry_loop(&self) -> Retry {
        Retry::on_any_executor(self.shared.config.heartbeat).within(self.timeout)
    }

    /// Proposes a command, and waits until this node's catalogue has applied it. Returns why the
    /// catalogue has refused it, if it has.
    async fn order(&self, command: Command) -> Result<Option<Refusal>> {
        let refusal = propose(&self.root(), command).await?;
        // The command has taken effect, so a failure of this read must not be reported as a refusal.
        self.root().read_index().await.map_err(|error| {
            Error::unknown(format!("the change is unconfirmed ({error}): repeat the call"))
        })?;
        Ok(refusal)
    }

    async fn set_duty(&self, id: NodeId, node: RaftId, duty: Duty) -> Result<()> {
        match self.order(Command::Duty(SetDuty { node, duty: duty.into() })).await? {
            None => Ok(()),
            Some(Refusal::TooFewNodes) => Err(Error::Membership(format!(
                "without node {id} there are too few nodes for the replicas of its groups: start \
                 another node first, or lower their number with `raftctl replicas`. If the node is \
                 lost for good, `raftctl remove {id} --force` removes it anyway"
            ))),
            Some(_) => Err(no_member(id)),
        }
    }

    /// Waits until this node's catalogue is current, and records the current members in it. A
    /// change of the members can return before this node has applied it.
    async fn catch_up(&self) -> Result<()> {
        self.root().read_index().await?;
        self.shared.catalogue.record_nodes(&self.root()).await
    }

    /// Looks a node up linearizably. Returns its raft id in group 0, and its *duty*, which says
    /// whether it is active, draining or abandoned.
    async fn member(&self, node: NodeId) -> Result<(RaftId, Duty)> {
        self.catch_up().await?;
        let find = |catalogue: &Catalogue| catalogue.node(node).map(|n| (n.raft_id, n.duty()));
        // `catch_up` may have just proposed the record of this node, which is not applied here yet.
        if find(&self.shared.catalogue.read()).is_none() {
            self.root().read_index().await?;
        }
        find(&self.shared.catalogue.read()).ok_or_else(|| no_member(node))
    }

    /// Looks a group up in this node's catalogue.
    pub(super) fn entry(&self, group: &str) -> Result<Entry> {
        let catalogue = self.shared.catalogue.read();
        let (kind, name) = names::split(group)?;
        let entry = catalogue.find(kind, name).filter(|entry| entry.is_visible());
        entry.cloned().ok_or_else(|| Error::NoSuchGroup { name: group.to_owned() })
    }
}

fn no_member(node: NodeId) -> Error {
    Error::Membership(format!("node {node} is not a member, or has not joined yet"))
}
