//! The calls that change the membership.
//!
//! Any node accepts every call, and forwards it to the leader. Members are named by node id.
//! - One change at a time: others wait, in the order in which they were asked for.
//! - An unsafe change is refused with the reason, and has no effect: one that would lose the
//!   quorum, promote a node that has not caught up, or remove the last voter.
//! - A call returns when its change is in effect: committed, applied, on the leader's disk, and
//!   known to a quorum of the voters if that can be confirmed within an election timeout.
//! - After an unknown outcome, a retry is safe unless another caller changes the same members: a
//!   change that is already in effect returns Ok. A call never resends a change itself, because
//!   that could undo another caller's change. Instead it polls the membership until its deadline.
//! - A change of several members goes through joint consensus (Raft thesis, section 4.3): it
//!   happens at once, or not at all. When the leader fails in the middle, the next one completes
//!   it.

use std::time::Duration;

use bytes::Bytes;

use super::{Call, Mailbox};
use crate::call::reply::clock;
use crate::call::retry::Retry;
use crate::consensus::node::event::{Change, Event};
use crate::consensus::replica::changes;
use crate::consensus::replica::member_call::ChangeCall;
use crate::error::{Error, Result};
use crate::runtime::cluster::leave;
use crate::runtime::host::Phase;
use crate::types::{Member, NodeId, Progress, metadata};

/// The shortest pause between two attempts of a change.
const MIN_PAUSE: Duration = Duration::from_millis(20);

impl Mailbox {
    /// Adds a learner, which receives the log and does not vote until [`Mailbox::promote`]. Its
    /// process need not be running yet: start it later with `join` and an empty data directory. If
    /// the node is a learner already, this turns off its automatic promotion.
    ///
    /// # Errors
    /// `Membership` when the node votes, or is a member at another address; otherwise see
    /// [`Error::outcome`].
    pub async fn add_learner(&self, node_id: NodeId, addr: impl Into<String>) -> Result<()> {
        self.change(Change::AddLearner { node_id, addr: addr.into() }).await
    }

    /// Adds a voter: as a learner at first, which is promoted once its data directory has joined
    /// and has caught up. Returns when it votes, or at the deadline of this handle
    /// (`Config::request_timeout`; [`Mailbox::with_timeout`] for a longer one).
    ///
    /// # Errors
    /// `Unknown` when it has not caught up before the deadline: it stays a learner, which is
    /// promoted when it has; or when another caller removed or demoted it meanwhile. `Membership`
    /// when it may not be added, as for [`Mailbox::add_learner`].
    pub async fn add_voter(&self, node_id: NodeId, addr: impl Into<String>) -> Result<()> {
        self.change(Change::AddVoter { node_id, addr: addr.into(), added: false }).await
    }

    /// As [`Mailbox::add_voter`], and calls `on_progress` whenever the progress changes, also
    /// across leader changes.
    ///
    /// # Errors
    /// As [`Mailbox::add_voter`].
    pub async fn add_voter_with(
        &self,
        node_id: NodeId,
        addr: impl Into<String>,
        on_progress: impl FnMut(Progress) + Send,
    ) -> Result<()> {
        let change = Change::AddVoter { node_id, addr: addr.into(), added: false };
        self.change_with(change, on_progress).await
    }

    /// Promotes a learner that has caught up with the log to a voter.
    ///
    /// # Errors
    /// `Membership` when it is not a member, has not joined, has not caught up, or when a majority
    /// of the voters would not be reachable.
    pub async fn promote(&self, node_id: NodeId) -> Result<()> {
        self.change(Change::Promote { node_id }).await
    }

    /// Makes a voter a learner, which is not promoted automatically. A leader transfers its
    /// leadership first.
    ///
    /// # Errors
    /// `Membership` when it is not a member or the last voter, or when a majority of the voters
    /// that are left is not reachable.
    pub async fn demote(&self, node_id: NodeId) -> Result<()> {
        self.change(Change::Demote { node_id }).await
    }

    /// Removes a member, by node id; the node's own id means [`Mailbox::leave`]. A leader transfers
    /// its leadership first. A removed node that is running is notified, and its `start`, `lead` or
    /// `join` returns [`Error::Removed`]; it may be switched off as soon as this returns. Removing
    /// a node that is not a member succeeds.
    ///
    /// On the Mailbox of `Groups`, this call, `replace` and `leave` first drain the node. If that
    /// is not complete at the deadline, they fail with `NotReady`, and can be repeated.
    ///
    /// # Errors
    /// `Membership` when it is the last voter, or when a majority of the voters that are left is
    /// not reachable: the cluster would be lost.
    pub async fn remove(&self, node_id: NodeId) -> Result<()> {
        if self.replica.view().identity.is_some_and(|i| i.node_id == node_id) {
            return self.leave().await;
        }
        self.vacated(node_id).await?.change(Change::Remove { node_id }).await
    }

    /// Replaces one member by another atomically: `old` is removed, and `new` votes if `old` did.
    /// `new` must be a learner that was added before; the call waits until it has caught up. So the
    /// number of voters never drops.
    ///
    /// A machine that has lost its disk needs no call: started with an empty directory, under its
    /// node id, it automatically replaces the directory that was lost.
    ///
    /// # Errors
    /// `Unknown` when `new` has not caught up before the deadline, and `old` is still there.
    /// `Membership` when `new` is not a member, or when a majority of the voters would not be
    /// reachable.
    pub async fn replace(&self, old: NodeId, new: NodeId) -> Result<()> {
        // With many groups, `vacated` moves all replicas off `old`. Skip that if the replacement is
        // going to be refused anyway.
        let is_member = self.replica.view().membership.iter().any(|m| m.by_node(new).is_some());
        let rest = if is_member && old != new { self.vacated(old).await? } else { self.clone() };
        rest.change(Change::Replace { old, new }).await
    }

    /// Sets the whole membership atomically; members that are not listed are removed. The listed
    /// learners are not promoted automatically. Each node must be a member already, and voters must
    /// have caught up.
    ///
    /// # Errors
    /// `Membership` when one is unknown or has not caught up, no voter is named, or a majority of
    /// the voters would not be reachable.
    pub async fn change_membership(&self, voters: &[NodeId], learners: &[NodeId]) -> Result<()> {
        self.change(Change::SetMembers { voters: voters.to_vec(), learners: learners.to_vec() })
            .await
    }

    /// Sets the [weight](Member::leader_weight) of a member, which is a line of its metadata. The
    /// other lines stay.
    ///
    /// # Errors
    /// `Membership` if it is not a member, or its metadata is not lines of `name=value`.
    pub async fn set_leader_weight(&self, node_id: NodeId, weight: u32) -> Result<()> {
        let members = self.members().await?;
        // `merged` is the member's whole metadata with the new weight. If two data directories have
        // this node id, the last one is the newer.
        let merged = match members.iter().rfind(|m| m.node_id == node_id) {
            Some(member) => metadata::with_weight(member, weight).map_err(Error::Membership)?,
            None => format!("{}{weight}\n", Member::WEIGHT).into(),
        };
        self.change(Change::SetWeight { node_id, weight, merged }).await
    }

    /// Updates the address of a member, and its metadata: free-form bytes, at most 64 KiB. None
    /// leaves a value unchanged. A node that starts at a new address announces it automatically,
    /// once per start. So an address set here stays until that node restarts with another
    /// `Config::advertise_addr`.
    ///
    /// A [leader weight](Mailbox::set_leader_weight) above 0 stays, as the last line of the
    /// metadata, unless the new metadata has such a line itself.
    ///
    /// # Errors
    /// `Membership` when it is not a member, the address is invalid, or a weight must stay and the
    /// metadata is not lines of `name=value`.
    pub async fn update_member(
        &self,
        node_id: NodeId,
        addr: Option<String>,
        metadata: Option<Bytes>,
    ) -> Result<()> {
        self.change(Change::UpdateMember { node_id, addr, metadata }).await
    }

    /// Removes this node from the cluster and ends it: `start`, `lead` or `join` returns `Ok` then.
    /// Its data directory belongs to no cluster any more: a later start on it ends with
    /// [`Error::Removed`], unless [`Config::rejoin`](crate::Config::rejoin) is set. To end a node
    /// that comes back, use `shutdown`. Transfers leadership first. Once removed, the node keeps
    /// running until the others know of the removal, for up to four election timeouts beyond the
    /// deadline.
    ///
    /// # Errors
    /// `Membership` when it is the last voter; otherwise the leader's error. The node then keeps
    /// running.
    pub async fn leave(&self) -> Result<()> {
        if self.replica.is_hosted() {
            let reason = "the catalogue chooses the members of a group: call leave on the Mailbox \
                of the node, or Cluster::move_replica";
            return Err(Error::Membership(reason.to_owned()));
        }

        // A node that is stopping cannot learn of its removal, so wait only one heartbeat interval.
        let stopped = self.replica.phase() >= Phase::Stopping;
        let identity = self.replica.view().identity;
        let limit = match identity {
            _ if stopped => self.replica.config.heartbeat,
            Some(own) => self.vacated(own.node_id).await?.timeout,
            None => self.timeout,
        };
        clock::with_timers(leave::leave(&self.replica, limit.min(self.timeout))).await
    }

    /// On the Mailbox of a node with many groups, moves all replicas off the node `node_id`. On any
    /// other Mailbox it does nothing. Returns a handle whose timeout is the time that is left.
    async fn vacated(&self, node_id: NodeId) -> Result<Self> {
        let Some(groups) = self.replica.operations() else { return Ok(self.clone()) };
        let began = clock::Time::now();
        groups.vacate(node_id, self.timeout).await?;
        Ok(self.with_timeout(self.timeout.saturating_sub(began.elapsed())))
    }

    fn change(&self, change: Change) -> Call<'_, ()> {
        Box::pin(self.change_with(change, |_| {}))
    }

    /// Carries out a change. [`ChangeCall`] decides whether it is sent again.
    async fn change_with(
        &self,
        change: Change,
        mut on_progress: impl FnMut(Progress) + Send,
    ) -> Result<()> {
        changes::check(&change)?;
        let mut call = ChangeCall::new(self.replica.host.normalize_addr(change)?);
        let pause = self.replica.config.heartbeat.max(MIN_PAUSE);
        let mut retry = Retry::on_any_executor(pause).within(self.timeout);
        let mut timeout = self.timeout;

        // `on_answer` returns a result once the call is decided. `request` returns None once the
        // change must not be sent again, and then only the membership can show the outcome.
        while let Some(change) = call.request().cloned() {
            let event = |reply| Event::Change { change, reply };
            let answer = self.explain(self.replica.ask(timeout, event).await);
            if let Some(result) = call.on_answer(answer.map(|a| a.progress), &mut on_progress) {
                return result;
            }
            if call.request().is_some() && !retry.wait().await {
                return Err(call.give_up());
            }
            timeout = retry.remaining();
        }

        if self.poll_until_in_effect(&call, retry).await { Ok(()) } else { Err(call.give_up()) }
    }

    /// Polls whether a change is in effect, after its answer was lost. That happens, for example,
    /// if the change removes the leader.
    async fn poll_until_in_effect(&self, call: &ChangeCall, mut retry: Retry) -> bool {
        while self.replica.phase() < Phase::Stopping {
            let is_current = self.with_timeout(retry.remaining()).catch_up().await.is_ok();
            let view = self.replica.view();
            if is_current && view.membership.as_ref().is_some_and(|m| call.is_in_effect(m)) {
                return true;
            }
            if !retry.wait().await {
                return false;
            }
        }

        // This node is stopping, and can no longer read linearizably. If it stops because it was
        // removed, its own copy of the membership is enough: a removed node keeps running until a
        // quorum knows of its removal, so every membership change that it has applied by then is in
        // effect.
        let view = self.replica.view();
        view.membership.as_ref().zip(view.cluster()).is_some_and(|(m, (_, me))| {
            self.replica.host.was_removed() && m.was_removed(me) && call.is_in_effect(m)
        })
    }
}

#[cfg(test)]
mod tests;
