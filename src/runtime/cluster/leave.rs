//! Removes this node from its cluster: transfer leadership, request the removal, wait until the
//! others know, stop.
//!
//! `Mailbox::leave` calls `leave`. `end_when_removed` runs on every node, and handles a removal
//! that another node has requested. In both cases the removed node *lingers* before it stops: a
//! voter that has not applied the removal still counts this node, and may need its vote. An
//! `Inquiry` asks the members whether they have applied the removal, and an `Awareness` counts
//! those that have.
//!
//! Invariants:
//! - a leader never removes itself while another voter could lead (H1);
//! - after an unknown outcome, the other members are asked, because the leader stops replicating to
//!   a node that it has removed;
//! - after a lost answer the outcome stays unknown, whatever later attempts return;
//! - the last voter stays.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use slog::info;
use tokio::time::{Instant, sleep, timeout_at};

use crate::base::zoo::{self, Bug};
use crate::call::retry::Retry;
use crate::consensus::node::event::{Change, Event};
use crate::error::{Error, Result};
use crate::runtime::driver::applier::reentry;
use crate::runtime::driver::await_end;
use crate::runtime::driver::replica_handle::ReplicaHandle;
use crate::runtime::host::addresses::KnownAddresses;
use crate::runtime::host::caller::Caller;
use crate::runtime::host::{Host, Phase};
use crate::types::{Identity, Member, Membership, NodeId, RaftId};

/// Leaves the cluster and ends the node.
pub(crate) fn leave(replica: &Arc<ReplicaHandle>, timeout: Duration) -> BoxFuture<'_, Result<()>> {
    Box::pin(async move {
        let deadline = Instant::now() + timeout;
        replica.host.begin_leaving();
        if let Err(e) = remove_self(replica, deadline).await {
            // If the outcome is unknown, stay in the leaving state: the removal may still take
            // effect, and must then not be reported as a failure.
            if !e.outcome_unknown() {
                replica.host.end_leaving();
            }
            return Err(e);
        }

        // The removal is committed. Even if that took the whole timeout, the others get four
        // election timeouts to learn of it.
        let until = deadline.max(Instant::now() + replica.config.election_timeout() * 4);
        if timeout_at(until, linger(&replica.host)).await.is_err() {
            return Err(Error::unknown(
                "this node was removed, but no quorum of the voters knows that yet; it keeps \
                 running until one does",
            ));
        }

        replica.enter(Phase::Stopping);
        // The node ends only after its Store has, so a call from the Store must not wait for it.
        if !reentry::is_store(&replica.inbox) {
            await_end(&replica.host).await;
        }
        Ok(())
    })
}

/// Waits until this node learns of its own removal, and ends it once the others know too: a voter
/// that has not applied the removal may need this node's vote to elect a leader.
pub(crate) async fn end_when_removed(replica: Arc<ReplicaHandle>) {
    replica.host.departure.notified().await;
    linger(&replica.host).await;
    // A shutdown that began meanwhile is not reported as a failure.
    if replica.phase() < Phase::Stopping {
        replica.end_removed();
    }
}

/// Repeats [`step`] until this node is removed, an error is final, or the deadline passes.
async fn remove_self(replica: &Arc<ReplicaHandle>, deadline: Instant) -> Result<()> {
    // A new leader may refuse the change until it has heard from all voters.
    let warm_up = replica.config.election_timeout() * 2;
    let limit = deadline.saturating_duration_since(Instant::now());
    let mut retry = Retry::every(replica.config.heartbeat).within(limit);
    let mut last = Error::Timeout;
    // Once an attempt has an unknown outcome, no later error may claim that nothing has happened.
    let mut unknown_outcome = None;

    while Instant::now() < deadline {
        // A peer has reported the removal.
        if replica.host.was_removed() {
            return Ok(());
        }
        let view = replica.view();
        let (Some(identity), Some(membership)) = (view.identity, view.membership.as_ref()) else {
            if retry.wait().await {
                continue;
            }
            break;
        };
        if identity.cluster.is_some_and(|(_, me)| membership.conf_state.voters == [me]) {
            let reason =
                "the last voter cannot leave: the cluster would be gone. Shut it down instead";
            return Err(unknown_outcome.unwrap_or_else(|| Error::Membership(reason.to_owned())));
        }

        match step(replica, &identity, membership, deadline).await {
            Ok(true) => return Ok(()),
            // This node has handed leadership over, and asks the new leader in the next attempt.
            Ok(false) => continue,
            Err(_) if replica.host.was_removed() => return Ok(()),
            Err(e) if e.outcome_unknown() => {
                if timeout_at(deadline, is_removed_elsewhere(&replica.host)).await == Ok(true) {
                    return Ok(());
                }
                unknown_outcome = Some(e);
            }
            Err(e @ Error::Membership(_)) if retry.elapsed() < warm_up => last = e,
            Err(e) if e.is_retryable() => last = e,
            Err(e) => return Err(unknown_outcome.unwrap_or(e)),
        }

        if !retry.wait().await {
            break;
        }
    }
    Err(unknown_outcome.unwrap_or(last))
}

/// Makes one attempt to leave the cluster. Returns true once this node is no longer a member. A
/// leader only hands leadership over, and returns false (H1).
async fn step(
    replica: &Arc<ReplicaHandle>,
    identity: &Identity,
    membership: &Membership,
    deadline: Instant,
) -> Result<bool> {
    let Some((_, me)) = identity.cluster else { return Err(Error::NoLeader) };
    if membership.by_raft(me).is_none() {
        return Ok(true);
    }

    let left = deadline.saturating_duration_since(Instant::now());
    if replica.leads() {
        let handed = replica.ask(left, |reply| Event::HandOver { reply }).await;
        // The removal was not requested yet, so its outcome is known even if that of the leadership
        // transfer is not.
        handed.map_err(|e| if e.outcome_unknown() { Error::Timeout } else { e })?;

        let mut watch = replica.status.subscribe();
        let handed = watch.wait_for(|s| s.leader_id != 0 && s.leader_id != identity.node_id);
        let _ = timeout_at(deadline, handed).await;
        return Ok(false);
    }

    // Identify this node by its incarnation, because another directory may have replaced it.
    let change = Change::Leave { node_id: identity.node_id, incarnation: identity.incarnation };
    replica.ask(left, |reply| Event::Change { change, reply }).await?;
    Ok(true)
}

/// Whether any other member reports that this node was removed.
async fn is_removed_elsewhere(host: &Host) -> bool {
    awareness(host).await.members > 0
}

/// Waits until all other members know of the removal, or after two election timeouts a quorum of
/// the voters. Without that it keeps waiting, because a voter with the old configuration may need
/// this node's vote. For example, if one of two voters is removed, the other could never elect
/// itself alone.
async fn linger(host: &Host) {
    let until = Instant::now() + host.config.election_timeout() * 2;
    let mut has_logged = false;
    while host.phase() < Phase::Stopping {
        let awareness = awareness(host).await;
        let late = Instant::now() >= until;
        if awareness.is_enough(late) || zoo::has(Bug::EndsAtRemoval) {
            return;
        }

        if late && !has_logged {
            has_logged = true;
            info!(host.logger, "this node was removed, and keeps running until a quorum knows \
                that";
                "members_that_know" => awareness.members, "of" => awareness.of_members);
        }
        let pause = host.config.heartbeat;
        sleep(if late { host.config.election_timeout() } else { pause }).await;
    }
}

/// How many of the other members know that this node was removed.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Awareness {
    /// How many other members know of the removal.
    members: usize,
    /// How many other members there are.
    of_members: usize,
    /// For each half of a joint configuration: how many voters know of the removal, and how many
    /// voters there are. Outside a joint configuration, the two pairs are equal.
    voters: [(usize, usize); 2],
}

/// Finds out which members know of the removal. It uses the newest membership that any of them
/// returns, because the leader no longer replicates to a removed node.
#[derive(Debug)]
pub(crate) struct Inquiry {
    me: RaftId,
    newest: Membership,
    addresses: KnownAddresses,
    /// The addresses that `ask` has returned so far.
    asked: BTreeSet<String>,
    /// The nodes whose membership shows the removal.
    informed: BTreeSet<NodeId>,
}

impl Inquiry {
    pub(crate) fn new(me: RaftId, newest: Membership, addresses: KnownAddresses) -> Self {
        Self { me, newest, addresses, asked: BTreeSet::new(), informed: BTreeSet::new() }
    }

    /// The addresses to ask next; empty once all were asked. It includes both the last known and
    /// the recorded address of a member, because either may be the newer one.
    pub(crate) fn ask(&mut self) -> Vec<String> {
        let others = self.newest.members.iter().filter(|m| m.raft_id != self.me);
        let addrs = others.flat_map(|m| [self.addresses.addr(m), &m.addr]).map(str::to_owned);
        addrs.filter(|addr| self.asked.insert(addr.clone())).collect()
    }

    /// Counts `node` as informed if its membership shows the removal, and keeps that membership if
    /// it is the newest. Any other membership is ignored.
    pub(crate) fn record(&mut self, node: NodeId, theirs: Membership) {
        if theirs.cluster_id == self.newest.cluster_id && theirs.was_removed(self.me) {
            self.informed.insert(node);
            if theirs.index > self.newest.index {
                self.newest = theirs;
            }
        }
    }

    /// Asks the members and the addresses in `also`, and then the further members that their
    /// answers name.
    pub(crate) async fn run(mut self, caller: &Caller, also: &[String], timeout: Duration) -> Self {
        let mut addrs = [&self.ask(), also].concat();
        while !addrs.is_empty() {
            for (_, info) in caller.infos(&addrs, timeout).await {
                if let Some(theirs) = info.membership.and_then(|m| Membership::from_pb(m).ok()) {
                    self.record(info.node_id, theirs);
                }
            }
            addrs = self.ask();
        }
        self
    }

    /// The addresses of the members, if this node was removed and a majority of the voters knows
    /// it.
    pub(crate) fn remaining(&self) -> Option<impl Iterator<Item = &String>> {
        // `true` asks only for a quorum of the voters, and not for all members.
        let is_free = self.newest.was_removed(self.me) && self.end().is_enough(true);
        is_free.then(|| self.newest.members.iter().map(|m| &m.addr))
    }

    /// Counts the members that know of the removal, by the answers so far.
    pub(crate) fn end(&self) -> Awareness {
        Awareness::of(&self.newest, self.me, &self.informed)
    }
}

async fn awareness(host: &Host) -> Awareness {
    let view = host.view();
    let (Some(caller), Some((_, me)), Some(membership)) =
        (host.caller(), view.cluster(), view.membership.clone())
    else {
        return Awareness::default();
    };
    let inquiry = Inquiry::new(me, membership, view.addresses.clone());
    inquiry.run(&caller, &[], host.config.election_timeout()).await.end()
}

impl Awareness {
    /// Whether the removed node may stop: all members know, or, if `late`, a quorum of the voters.
    pub(crate) fn is_enough(self, late: bool) -> bool {
        let all = self.members == self.of_members;
        all || (late && self.voters.iter().all(|(know, of)| *know > of / 2))
    }

    fn of(m: &Membership, me: RaftId, informed: &BTreeSet<NodeId>) -> Self {
        let others: Vec<&Member> = m.members.iter().filter(|other| other.raft_id != me).collect();
        let knows = |other: &&&Member| informed.contains(&other.node_id);
        let among = |voters: &[RaftId]| {
            let votes = |other: &&&Member| voters.contains(&other.raft_id);
            let of = others.iter().filter(votes);
            (of.clone().filter(knows).count(), of.count())
        };

        let incoming = among(&m.conf_state.voters);
        let outgoing = among(&m.conf_state.voters_outgoing);
        Self {
            members: others.iter().filter(knows).count(),
            of_members: others.len(),
            // Outside a joint configuration there are no outgoing voters, and the first pair is
            // repeated.
            voters: [incoming, if outgoing.1 == 0 { incoming } else { outgoing }],
        }
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use crate::config::Config;
    use crate::consensus::replica::input::Input;
    use crate::runtime::host::View;
    use crate::transport::Peer;
    use crate::types::{ClusterId, ConfState, Incarnation};

    fn member_of_two() -> Arc<ReplicaHandle> {
        let replica = Arc::new(ReplicaHandle::for_tests(Config::default()));
        let cluster_id = ClusterId::from_u128(9);
        replica.update_view(|view| {
            *view = View {
                identity: Some(Identity {
                    node_id: 1,
                    incarnation: Incarnation::from_u128(1),
                    cluster: Some((cluster_id, 1)),
                    boot: 1,
                }),
                membership: Some(Membership {
                    cluster_id,
                    index: 5,
                    conf_state: ConfState { voters: vec![1, 2], ..ConfState::default() },
                    members: vec![Member::numbered(1), Member::numbered(2)],
                    next_raft_id: 3,
                    protocol: 1,
                }),
                ..View::default()
            }
        });
        replica
    }

    /// Answers what is asked for: the first with `first`, the rest with `NoLeader`.
    async fn answer(replica: Arc<ReplicaHandle>, first: Error) {
        let mut first = Some(first);
        let mut taken = Input::default();
        loop {
            replica.inbox.turn(sleep(Duration::from_secs(3600)), false).await;
            replica.inbox.take(&mut taken);
            for event in taken.requests.drain(..) {
                let error = first.take().unwrap_or(Error::NoLeader);
                match event {
                    Event::Change { reply, .. } => reply.send(Err(error)),
                    Event::HandOver { reply } => reply.send(Err(error)),
                    other => panic!("{other:?}"),
                }
            }
        }
    }

    #[test]
    fn a_removed_node_stays_until_a_majority_knows() {
        let awareness = |members, voters, of_voters| Awareness {
            members,
            of_members: of_voters + 1,
            voters: [(voters, of_voters); 2],
        };
        assert!(awareness(4, 3, 3).is_enough(false), "all know");
        assert!(!awareness(3, 3, 3).is_enough(false), "a learner may still hear of it from here");
        assert!(awareness(2, 2, 3).is_enough(true));
        assert!(!awareness(2, 1, 3).is_enough(true), "two voters without it are no majority");
        assert!(!awareness(0, 0, 1).is_enough(true), "the last voter needs this one's vote");
    }

    #[test]
    fn members_that_moved_are_asked_where_they_say_that_they_are() {
        let membership = member_of_two().host.view().membership.clone().unwrap();
        let Member { raft_id, node_id, incarnation, .. } = membership.members[1].clone();
        let peer = Peer { raft_id, node_id, incarnation, addr: "n2:9".to_owned() };
        let mut addresses = KnownAddresses::default();
        assert!(addresses.heard(Some(&membership), peer, true));
        let mut newer = membership.clone();
        let mut inquiry = Inquiry::new(1, membership, addresses);
        assert_eq!(inquiry.ask(), ["n2:9", "n2:1"]);
        assert!(inquiry.ask().is_empty(), "each is asked once");
        // It has moved on since, as others know.
        newer.index += 1;
        newer.members.retain(|m| m.raft_id != 1);
        newer.members[0].addr = "n2:10".to_owned();
        inquiry.record(3, newer);
        assert_eq!(inquiry.ask(), ["n2:10"]);
    }

    #[test]
    fn who_must_know_is_told_by_the_newest_membership() {
        let replica = member_of_two();
        let membership = replica.view().membership.clone().unwrap();
        let none = BTreeSet::new();
        assert!(!Awareness::of(&membership, 1, &none).is_enough(true), "node 2 may need its vote");
        let told = BTreeSet::from([2]);
        assert!(Awareness::of(&membership, 1, &told).is_enough(false));
        // A member that left since is not waited for.
        let mut newer = membership;
        newer.members.retain(|m| m.node_id == 2);
        newer.conf_state.voters = vec![2];
        assert!(Awareness::of(&newer, 1, &told).is_enough(false));
    }

    #[test]
    fn both_halves_of_a_joint_configuration_must_know() {
        let replica = member_of_two();
        let mut joint = replica.view().membership.clone().unwrap();
        let third = Member { node_id: 3, raft_id: 3, ..joint.members[1].clone() };
        let fourth = Member { node_id: 4, raft_id: 4, ..joint.members[1].clone() };
        joint.members.extend([third, fourth]);
        joint.conf_state.voters = vec![2];
        joint.conf_state.voters_outgoing = vec![3, 4];
        let knows = |told: &[u64]| {
            let told = told.iter().copied().collect();
            Awareness::of(&joint, 1, &told).is_enough(true)
        };
        assert!(!knows(&[3, 4]), "node 2 alone is a majority of those to come");
        assert!(!knows(&[2, 3]));
        assert!(knows(&[2, 3, 4]));
    }

    #[tokio::test(start_paused = true)]
    async fn a_removal_that_may_still_happen_is_not_denied_by_what_is_heard_after_it() {
        for (first, unknown) in [(Error::unknown("lost"), true), (Error::NoLeader, false)] {
            let replica = member_of_two();
            let leader = tokio::spawn(answer(replica.clone(), first));
            let (begun, timeout) = (Instant::now(), Duration::from_millis(950));
            let error = leave(&replica, timeout).await.unwrap_err();
            assert!(begun.elapsed() < timeout + Duration::from_millis(10), "no longer than that");
            leader.abort();
            assert_eq!(error.outcome_unknown(), unknown, "{error}");
            assert_eq!(
                replica.host.is_leaving(),
                unknown,
                "its end is a failure unless it was asked"
            );
        }
    }

    /// Leadership may still go to another, and yet nobody was asked to remove this node.
    #[tokio::test(start_paused = true)]
    async fn a_leader_that_could_not_hand_over_was_not_asked_to_go() {
        let replica = member_of_two();
        replica.status.send_modify(|s| s.role = crate::status::Role::Leader);
        let leader = tokio::spawn(answer(replica.clone(), Error::unknown("it may still")));
        let error = leave(&replica, Duration::from_secs(1)).await.unwrap_err();
        leader.abort();
        assert!(!error.outcome_unknown() && !replica.host.is_leaving(), "{error}");
    }

    #[tokio::test(start_paused = true)]
    async fn a_leave_that_fails_does_not_speak_for_another() {
        let replica = member_of_two();
        let other = tokio::spawn({
            let replica = replica.clone();
            async move { leave(&replica, Duration::from_secs(60)).await }
        });
        tokio::task::yield_now().await;
        let leader = tokio::spawn(answer(replica.clone(), Error::NoLeader));
        leave(&replica, Duration::from_secs(1)).await.unwrap_err();
        assert!(replica.host.is_leaving(), "the other one may still succeed");
        leader.abort();
        other.abort();
    }
}
