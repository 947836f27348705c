//! Joins an existing cluster: finds the leader, asks it to admit this node, and follows leader
//! hints.
//!
//! It retries until it is admitted, permanently refused or cancelled, so members may start in any
//! order. A join is idempotent by node id and incarnation, so a lost answer is harmless.
//!
//! `enter` calls `join` or `join_unless_gone` once it has chosen a cluster. A *leader hint* is the
//! leader's address in the refusal of a follower. The *incarnation* is the random id of a data
//! directory.

mod advice;
mod gone;

use std::collections::BTreeSet;
use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use futures::stream::{FuturesUnordered, StreamExt};
use litemap::LiteMap;
use slog::{info, warn};
use tokio::time::{Instant, timeout};

use super::context::Context;
use super::inquiry::INFO_TIMEOUT;
use crate::base::pb::{self, refused::Code, request::Kind, response::Kind as Answer};
use crate::base::protocol;
use crate::base::tasks;
use crate::call::retry::Retry;
use crate::consensus::replica::outcomes;
use crate::error::{Error, Result};
use crate::status::BRIEF_OUTAGE;
use crate::transport::{Refusal, TransportError};
use crate::types::{ClusterId, Identity, Membership, RaftId};
pub(super) use advice::CHECK_PEER;

/// The maximum number of leader hints to follow before the known addresses are tried again.
const MAX_HOPS: usize = 8;
/// How long to wait for an answer before the next address is asked as well.
const NEXT_ADDR_DELAY: Duration = Duration::from_millis(250);

/// The number of election timeouts for which the cluster must refuse a join before the join fails.
const FINAL_REFUSAL: u32 = 4;

/// The cluster's answer to a successful join: the raft id of this node, and the membership.
pub(super) type Joined = (RaftId, Membership);

/// What one join request has led to.
enum Attempt {
    Joined(Joined),
    /// A leader hint: send the join request to this address instead.
    Hint(String),
    /// The node that was asked may be outside the cluster. Retry; the text has the reason.
    Later(String),
    /// The cluster has no leader. Retry; the text has the advice.
    NoLeader(String),
}

/// A join request, with the id of the cluster that must answer it.
type Request = (ClusterId, Kind);

/// The end of an attempt, after its leader hints were followed.
struct Finished {
    /// The address that was asked first.
    first: String,
    /// The address that was asked last.
    target: String,
    answer: Result<Attempt>,
}

/// Asks these addresses, and the leaders that they name, until one admits this node. A slow address
/// does not delay the next one, because a duplicate request is harmless. Only `cluster` can admit
/// the node (R56).
///
/// # Errors
/// A refusal that lasts for a few election timeouts. A shorter one may be temporary: if a node is
/// wiped and restarted at once, the leader has just heard from its old directory.
pub(super) async fn join(
    cx: &Context,
    identity: &Identity,
    cluster: ClusterId,
    known: &[String],
) -> Result<Joined> {
    let request = Kind::Join(pb::Join {
        node_id: identity.node_id,
        incarnation: Bytes::copy_from_slice(&identity.incarnation.to_bytes()),
        addr: cx.addr(),
        learner_only: !cx.host().config.auto_promote,
        protocol: protocol::NEWEST,
        program: cx.host().config.program_version,
    });
    let request = (cluster, request);

    let mut attempts = Attempts::default();
    let mut retry = Retry::with_backoff();
    let mut asked = FuturesUnordered::new();
    loop {
        let places = cx.caller.places(known.to_vec()).await;
        attempts.reasons.retain(|first, _| places.contains(first));
        for first in places {
            // At most one attempt is open for each address.
            if !attempts.open.insert(first.clone()) {
                continue;
            }
            asked.push(follow(cx, first, request.clone()));
            if let Ok(Some(finished)) = timeout(NEXT_ADDR_DELAY, asked.next()).await
                && let Some(joined) = attempts.record(cx, finished)?
            {
                return Ok(joined);
            }
        }

        // Attempts that are still open may finish during the pause before the next round.
        let mut pause = pin!(retry.wait());
        loop {
            tokio::select! {
                biased;
                Some(finished) = asked.next() => if let Some(joined) = attempts.record(cx, finished)? {
                    return Ok(joined);
                },
                _ = &mut pause => break,
            }
        }
    }
}

/// The cluster that an empty node has found.
#[derive(Debug)]
pub(crate) struct Sighting {
    pub(super) cluster: ClusterId,
    /// The addresses that have reported it.
    pub(super) through: Vec<String>,
    pub(super) membership: Option<Membership>,
}

/// As [`join`], through the addresses of a sighting, and then the `known` ones. None if that cluster
/// disappears, so that the node must look again.
pub(super) async fn join_unless_gone(
    cx: &Context,
    identity: &Identity,
    Sighting { cluster, through, membership }: Sighting,
    known: &[String],
) -> Result<Option<Joined>> {
    let logger = &cx.host().logger;
    let first = through.first().map_or("", String::as_str);
    info!(logger, "discovered a cluster, and asks to join"; "through" => first);
    cx.replica.set_waiting(&format!("joins the cluster through {first}"));

    let known = cx.others(through.iter().chain(known));
    // The empty nodes that list this one follow it.
    cx.host().update_view(|view| view.entering.joins = through);
    tokio::select! {
        biased;
        joined = join(cx, identity, cluster, &known) => joined.map(Some),
        () = gone::until_gone(cx, cluster, &known, membership) => {
            info!(logger, "the cluster no longer exists: looking again");
            cx.host().update_view(|view| view.entering.joins.clear());
            Ok(None)
        }
    }
}

/// Asks one address, and follows its leader hints.
async fn follow(cx: &Context, first: String, request: Request) -> Finished {
    let mut target = first.clone();
    for _ in 0..MAX_HOPS {
        match attempt(cx, &target, request.clone()).await {
            Ok(Attempt::Hint(next)) if next == cx.addr() => {
                let reason =
                    "the cluster's last leader had this node's address: waiting for a new leader";
                return Finished { first, target, answer: Ok(Attempt::Later(reason.to_owned())) };
            }
            Ok(Attempt::Hint(next)) if next != target => target = next,
            answer => return Finished { first, target, answer },
        }
    }
    let reason = "the leader hints form a loop".to_owned();
    Finished { first, target, answer: Ok(Attempt::Later(reason)) }
}

/// Evaluates and reports the results of the attempts to join.
#[derive(Default)]
struct Attempts {
    /// The addresses whose attempt has not finished.
    open: BTreeSet<String>,
    /// When the first attempt failed.
    failing_since: Option<Instant>,
    has_warned: bool,
    /// When the cluster first refused this node.
    refused_since: Option<Instant>,
    /// Why the last attempt failed, by the address that was asked first; and whether that is
    /// because the cluster has no leader.
    reasons: LiteMap<String, (bool, String)>,
}

impl Attempts {
    /// Takes the result of one attempt. Returns the admission, or None if the join goes on. In that
    /// case it logs the reason, and shows it in the status. An error ends the join.
    fn record(
        &mut self,
        cx: &Context,
        Finished { first, target, answer }: Finished,
    ) -> Result<Option<Joined>> {
        let replica = &cx.replica;
        self.open.remove(&first);
        let no_leader = matches!(answer, Ok(Attempt::NoLeader(_)));

        let reason = match answer {
            Ok(Attempt::Joined(joined)) => {
                info!(replica.logger, "joined the cluster"; "through" => target,
                    "cluster" => %joined.1.cluster_id);
                replica.set_waiting("");
                tasks::spawn(advice::warn_without_snapshot(replica.clone()));
                return Ok(Some(joined));
            }
            Ok(Attempt::Hint(_)) => return Ok(None),
            Ok(Attempt::Later(reason) | Attempt::NoLeader(reason)) => reason,
            Err(e @ Error::Membership(_)) => {
                let since = *self.refused_since.get_or_insert_with(Instant::now);
                if since.elapsed() >= replica.config.election_timeout() * FINAL_REFUSAL {
                    return Err(e);
                }
                e.to_string()
            }
            Err(e) => return Err(e),
        };

        let current = (no_leader, format!("cannot join through {target} yet: {reason}"));
        let is_news = self.reasons.insert(first, current.clone()).as_ref() != Some(&current);
        let lasts = self.failing_since.get_or_insert_with(Instant::now).elapsed() > BRIEF_OUTAGE;
        if lasts && (is_news || !self.has_warned) {
            self.has_warned = true;
            warn!(replica.logger, "cannot join yet"; "peer" => &target, "reason" => &reason);
        } else if is_news {
            info!(replica.logger, "cannot join yet"; "peer" => &target, "reason" => &reason);
        }

        // Prefer to report "no leader": it explains more than an address that is down or has no
        // cluster.
        let shown = self.reasons.values().find(|(no_leader, _)| *no_leader).unwrap_or(&current);
        replica.set_waiting(&shown.1);
        Ok(None)
    }
}

async fn attempt(cx: &Context, target: &str, request: Request) -> Result<Attempt> {
    let (cluster, kind) = request;
    match cx.caller.call(target, Some(cluster), kind, cx.host().config.request_timeout).await {
        Ok(Some(Answer::Joined(joined))) => read(joined).map(Attempt::Joined),
        Ok(Some(Answer::Refused(refused))) if names_no_leader(&refused) => {
            let reason = advice::no_leader(cx, target).await;
            Ok(reason.unwrap_or_else(|| Attempt::Later("that node knows no leader".to_owned())))
        }
        Ok(Some(Answer::Refused(refused))) => match refusal(target, &refused) {
            // A node of another cluster may have taken over one member's address. Retry, because
            // the other members can still answer.
            Err(e @ Error::WrongCluster(_)) if !is_member(cx, target, cluster).await => {
                Ok(Attempt::Later(e.to_string()))
            }
            attempt => attempt,
        },
        Ok(_) => Ok(Attempt::Later("that node sent an unexpected response".to_owned())),
        Err(TransportError::Refused(r @ (Refusal::Protocol { .. } | Refusal::Cluster { .. }))) => {
            Err(Error::WrongCluster(format!("{target}: {r}")))
        }
        Err(e @ TransportError::Refused(_)) => Ok(Attempt::Later(e.to_string())),
        Err(e) => {
            // A leader that loses its quorum holds the request until it times out, so after a lost
            // response, check whether the cluster has a leader.
            let reason = match e {
                TransportError::Lost { .. } => advice::no_leader(cx, target).await,
                _ => None,
            };
            Ok(reason.unwrap_or_else(|| Attempt::Later(format!("{e}. {CHECK_PEER}"))))
        }
    }
}

async fn is_member(cx: &Context, target: &str, cluster: ClusterId) -> bool {
    let answers = cx.caller.infos(&[target.to_owned()], INFO_TIMEOUT).await;
    answers.iter().any(|(_, info)| info.cluster_id[..] == cluster.to_bytes())
}

fn names_no_leader(refused: &pb::Refused) -> bool {
    matches!(refused.code(), Code::NotLeader | Code::NoLeader) && refused.leader_addr.is_empty()
}

/// Classifies a refusal as a leader hint, a reason to retry, or an error that may end the join.
fn refusal(target: &str, refused: &pb::Refused) -> Result<Attempt> {
    if let Some(leader) = outcomes::leader(refused)
        && leader.addr != target
    {
        return Ok(Attempt::Hint(leader.addr));
    }
    // The two zeros are a size and its limit, which matter only for `TooLarge`.
    match outcomes::error(refused, 0, 0) {
        e @ (Error::Membership(_) | Error::WrongCluster(_)) => Err(e),
        // The leader names what it waits for, such as the moves of groups.
        Error::NoLeader if !refused.message.is_empty() => Ok(Attempt::Later(format!(
            "{}. If this persists, check the health of that node",
            refused.message
        ))),
        e => Ok(Attempt::Later(format!("{e}. If this persists, check the health of that node"))),
    }
}

fn read(joined: pb::Joined) -> Result<Joined> {
    let malformed =
        |what: &str| Error::WrongCluster(format!("the answer to the join is malformed: {what}"));
    let membership = joined.membership.ok_or_else(|| malformed("no membership"))?;
    let membership = Membership::from_pb(membership).map_err(|e| malformed(&e))?;
    if joined.raft_id == 0 || joined.cluster_id[..] != membership.cluster_id.to_bytes() {
        return Err(malformed("the raft id is 0, or the cluster ids differ"));
    }
    Ok((joined.raft_id, membership))
}
