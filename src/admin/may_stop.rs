//! Answers whether a node may stop (R62). In a single Raft, the leader decides.
//!
//! The leader first asks each voter for its *fitness*: whether a quorum can count on it. The
//! leader's own view is up to an election timeout old, and an operator asks right after stopping
//! another node. `judge` then checks that the fit voters are still a quorum without the node. With
//! many groups, the question goes to the code of the groups instead.

use std::sync::Weak;
use std::time::Duration;

use bytes::Bytes;

use super::wire::Command;
use crate::base::lock::lock;
use crate::base::pb::response;
use crate::base::tasks::join_all;
use crate::config::Durability;
use crate::error::{Error, Leader, Result};
use crate::mailbox::Mailbox;
use crate::runtime::host::peer_request::{PeerRequest, reply_in};
use crate::status::comparison::Replicas;
use crate::status::fitness::unfit;
use crate::status::gate::REPLAY;
use crate::status::quorum::{Fitness, Stop};
use crate::status::{MemberStatus, Status, StoreState, has_caught_up, quorum_of};
use crate::types::{NodeId, Term};

/// The answers to [`Command::Fitness`].
const FIT: &[u8] = b"fit";
const DOUBTFUL: &[u8] = b"doubtful";
const HANGING: &[u8] = b"hanging";
/// The voter has caught up but is not ready, as when the cluster lacks disk space.
const UNREADY: &[u8] = b"unready";

/// For how many election timeouts a node waits for the leader's answer. The leader itself waits for
/// up to one election timeout for the voters.
const LEADER_TIMEOUTS: u32 = 3;

impl Mailbox {
    /// Succeeds if this node may be stopped or wiped now: without it, a quorum of
    /// [fit voters](crate::manual::operations#fit-voters) is left that reach each other. With many groups, that
    /// holds for each of them. Call it on any member, before each node: it reserves nothing.
    ///
    /// # Errors
    /// `NotReady` with the reason, also if the node differs and may have the only right state, if it
    /// runs the old program while an upgraded database differs, or if no leader answers;
    /// `Membership` if it is no member.
    #[doc(alias = "ok_to_stop")]
    pub async fn may_stop(&self, node: NodeId) -> Result<()> {
        self.check_stop(node, Stop::Wipe).await
    }

    /// As [`Mailbox::may_stop`], for a node that returns with its data. It also agrees if that data
    /// may be the only right state, or if most Stores have already failed or hang, so that the fix
    /// can be rolled out. With `Durability::Volatile`, a restart is a wipe.
    ///
    /// # Errors
    /// As [`Mailbox::may_stop`].
    #[doc(alias = "safe_to_restart")]
    pub async fn may_restart(&self, node: NodeId) -> Result<()> {
        self.check_stop(node, Stop::Restart).await
    }

    /// Answers [`Command::MayStop`] with the reason why `node` must not stop, or with no bytes if
    /// it may. With `as_leader`, this node must lead, and does not pass the question on.
    pub(super) async fn objection(
        &self,
        node: NodeId,
        restart: bool,
        as_leader: bool,
    ) -> Result<Bytes> {
        let stop = if restart { Stop::Restart } else { Stop::Wipe };
        let answer = if as_leader {
            self.check_as_leader(node, stop).await
        } else {
            self.check_stop(node, stop).await
        };
        match answer {
            Err(Error::NotReady { reason, .. }) => Ok(reason.into()),
            answer => answer.map(|()| Bytes::new()),
        }
    }

    /// Answers [`Command::Fitness`]: whether the leader of `term` can count on this voter.
    pub(super) fn own_fitness(&self, term: Term) -> Bytes {
        let status = self.replica.status.borrow().clone();
        let is_current = status.term == term && !lock(&self.replica.replicas).is_catching_up;

        Bytes::from_static(match status.store {
            StoreState::Hanging => HANGING,
            StoreState::Current if is_current => match self.ready() {
                Ok(()) => FIT,
                Err(_) if self.replica.gate.has(&REPLAY) => DOUBTFUL,
                Err(Error::NotReady { .. }) if !status.disk_stalled => UNREADY,
                Err(_) => DOUBTFUL,
            },
            StoreState::Current
            | StoreState::Restoring
            | StoreState::Replaying
            | StoreState::Behind => DOUBTFUL,
        })
    }

    /// Passes the question to the code that decides it: that of the groups, or the leader.
    async fn check_stop(&self, node: NodeId, stop: Stop) -> Result<()> {
        let replica = &self.replica;
        let stop =
            if replica.config.durability == Durability::Volatile { Stop::Wipe } else { stop };

        let of_hosted = || replica.catalogue.as_ref().and_then(Weak::upgrade);
        if let Some(groups) = replica.operations().or_else(of_hosted) {
            return groups.check_stop(node, stop, self.timeout()).await;
        }

        let is_single = !replica.is_catalogue() && !replica.is_hosted();
        let Some(leader) = replica.leader().filter(|_| is_single) else {
            return refuse("this node is starting or reaches no leader: see `raftctl status`");
        };
        if !replica.status.borrow().members.iter().any(|member| member.id == node) {
            return Err(Error::Membership(format!("node {node} is not a member")));
        }
        if replica.leads() {
            return self.check_as_leader(node, stop).await;
        }

        // `true` tells the receiver to answer as the leader, and not to pass the question on.
        let command = Command::MayStop(node, stop == Stop::Restart, true);
        let limit = replica.config.election_timeout() * LEADER_TIMEOUTS;
        match self.inquire(&leader, command, limit).await {
            Ok(reason) if reason.is_empty() => Ok(()),
            Ok(reason) => refuse(String::from_utf8_lossy(&reason)),
            Err(error) => refuse(format!("the leader does not answer ({error}): ask again")),
        }
    }

    async fn check_as_leader(&self, node: NodeId, stop: Stop) -> Result<()> {
        let before = self.replica.status.borrow().clone();
        let voters = before.members.iter().filter(|m| m.voter && m.reachable != Some(false));
        let asked: Vec<_> = voters.map(|voter| self.ask_fitness(&before, voter)).collect();
        let answers = join_all(asked).await;

        let status = self.status().await?;
        if !status.is_leader() || status.term != before.term {
            return refuse("the leader is changing: ask again");
        }
        let known = lock(&self.replica.replicas).clone();
        judge(&status, &known, &answers, node, stop)
    }

    async fn ask_fitness(&self, own: &Status, voter: &MemberStatus) -> (NodeId, Fitness) {
        let peer = self.replica.view().reach(Leader { id: voter.id, addr: voter.addr.clone() });
        let limit = self.replica.config.election_timeout();
        let answer = if voter.id == own.id {
            Ok(self.own_fitness(own.term))
        } else {
            self.inquire(&peer, Command::Fitness(own.term), limit).await
        };

        let fitness = match answer.as_deref() {
            Ok(FIT) => Fitness::Fit,
            Ok(HANGING) => Fitness::Hanging,
            // `judge` checks that disk space is the cause.
            Ok(UNREADY) => Fitness::Full,
            Ok(_) | Err(_) => Fitness::Doubtful,
        };
        (voter.id, fitness)
    }

    /// The answer of another member.
    pub(super) async fn inquire(
        &self,
        peer: &Leader,
        command: Command,
        limit: Duration,
    ) -> Result<Bytes> {
        let request = PeerRequest::Raftctl(command.encode()).encode();
        let reply = match self.replica.send(peer, request, limit).await? {
            response::Kind::Refused(no) => return refuse(no.message),
            other => reply_in(other),
        };
        let Some(reply) = reply else {
            return refuse("it has sent an unexpected response");
        };
        Ok(reply)
    }
}

/// Decides whether `node` may stop, from the leader's status and the voters' own answers.
fn judge(
    status: &Status,
    known: &Replicas,
    answers: &[(NodeId, Fitness)],
    node: NodeId,
    stop: Stop,
) -> Result<()> {
    // The state of an upgraded member differs. The members with the old program must then keep
    // running (R33).
    if let Some(found) = known.faulty_upgrade.as_ref().filter(|f| f.old_nodes.contains(&node)) {
        return refuse(found.to_string());
    }

    let differs = |id| known.difference.iter().any(|d| d.is_in_minority(id));
    let is_disputed = known.difference.iter().any(|d| d.majority.is_empty());
    if stop == Stop::Wipe && (is_disputed || differs(node)) {
        return refuse(format!(
            "the replicas differ, and node {node} may have the only right state: see `raftctl \
             compare`, and resync before a wipe. If the node keeps its data, ask with --restart"
        ));
    }

    // `lacks_space` means that every quorum needs a voter whose disk is full. Only then does a
    // voter that is not ready count as `Full`, and not as `Doubtful`.
    let is_full = |m: &MemberStatus| m.disk_short || (m.id == status.id && status.disk_short);
    let space = |m: &MemberStatus| if is_full(m) { Fitness::Full } else { Fitness::Fit };
    let lacks_space = quorum_of(status, &[], space).lacks_space();

    // A held node serves nothing, and its cure is a restart. The other held nodes still vote (R77).
    let cures_hold = stop == Stop::Restart && known.held.contains(&node);

    let why = |m: &MemberStatus| unfit(status, m, known.differs(m.id));
    // `Fitness` is ordered from best to worst, so `max` takes the worse of two.
    let fitness = |m: &MemberStatus| {
        let answer = answers.iter().find(|(id, _)| *id == m.id);
        let answer = answer.map_or(Fitness::Doubtful, |(_, fitness)| *fitness);
        match m.reachable {
            Some(false) => Fitness::Down,
            _ if cures_hold && known.held.contains(&m.id) && m.acknowledges != Some(false) => {
                Fitness::Fit
            }
            _ if answer == Fitness::Hanging && m.acknowledges == Some(false) => Fitness::Down,
            _ if lacks_space && has_caught_up(m) && !differs(m.id) => answer.max(space(m)),
            _ if answer == Fitness::Fit && why(m).is_none() => answer,
            _ => answer.max(Fitness::Doubtful),
        }
    };
    let quorum = quorum_of(status, &known.unproven_links, fitness);
    if quorum.allows(node, stop) {
        return Ok(());
    }

    let others = status.members.iter().filter(|m| m.voter && m.id != node);
    let cause = |m: &MemberStatus| {
        let why = why(m).map(|why| format!(", because it {}", why.text())).unwrap_or_default();
        format!("node {} does not count{why}", m.id)
    };
    let mut causes: Vec<String> =
        others.filter(|m| fitness(m) != Fitness::Fit).map(cause).collect();
    let links = known.unproven_links.iter();
    causes.extend(links.map(|(a, b)| format!("nodes {a} and {b} have not reached each other")));

    let advice = if causes.is_empty() {
        "It takes three voters: `raftctl add ID ADDR`".to_owned()
    } else if quorum.allows(node, Stop::Restart) {
        "Most are down, full or hang: if the node keeps its data, ask with --restart".to_owned()
    } else {
        format!("Now {}: wait, or see `raftctl status`", causes.join(", and "))
    };
    refuse(format!(
        "without node {node}, there would be no quorum of fit voters that reach each other. {advice}"
    ))
}

fn refuse<T>(reason: impl Into<String>) -> Result<T> {
    Err(Error::not_ready(reason))
}
