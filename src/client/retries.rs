//! Repeats a call on one node after the other until it succeeds or its deadline passes (R39).
//!
//! Invariants:
//! - Once an attempt of a proposal has ended with an unknown outcome, the call ends with a reply,
//!   with the error that is recorded for its key, or with `Unknown`.
//! - From then on `since` is fixed, so that the replicas refuse an attempt whose key they may have
//!   forgotten.
//! - A query is not sent again while its node responds and follows the cluster.
//! - A node is not silent while its responses fill the link.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};
use tonic::Status;

use super::deadline::ready_by;
use super::failure::Failure;
use super::nodes::Node;
use super::permits::LARGE_COMMAND;
use super::{Calls, upload_time, wire};
use crate::base::system;
use crate::error::{Error, Result};
use crate::types::Index;

/// The time for the first attempt, or a third of the call's timeout if that is less. It doubles
/// after each attempt that has used it up, so that a slow command still completes. A query has
/// all the time of its call, and this only limits the silence of its node.
const FIRST_ATTEMPT: Duration = Duration::from_secs(2);
/// No retry begins with less time, because its outcome would probably stay unknown.
const SHORTEST_ATTEMPT: Duration = Duration::from_millis(100);
/// The node's timeout is a quarter shorter than an attempt, but at most this much, so that its
/// error arrives in time.
const MAX_GRACE: Duration = Duration::from_millis(500);
/// The first pause between two attempts, and the longest one.
const PAUSES: [Duration; 2] = [Duration::from_millis(5), Duration::from_millis(320)];
/// An overloaded node is left only at every so many attempts, because a new connection costs more.
const OVERLOADED_ATTEMPTS: u32 = 4;
/// A read ends with an error of the Store after this many of them, or one for each member.
const MAX_STORE_ERRORS: usize = 3;

/// One attempt of a call.
#[derive(Debug)]
pub(super) struct Attempt {
    pub(super) node: Arc<Node>,
    /// The timeout for the node, in milliseconds.
    pub(super) timeout_ms: u64,
    /// An index that was committed before any attempt that may have been applied.
    pub(super) since: Index,
    /// Whether an earlier attempt may have been applied.
    pub(super) in_doubt: bool,
}

impl Attempt {
    pub(super) fn new(node: &Arc<Node>, time: Duration, since: Index, in_doubt: bool) -> Self {
        Self {
            node: node.clone(),
            timeout_ms: for_node(time).as_millis().max(1) as u64,
            since,
            in_doubt,
        }
    }
}

/// Whether a call can change the state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    Reads,
    /// A read that may take long, or have a large answer.
    Queries,
    Writes,
}

/// The first attempt of unknown outcome: its `since`, and its error.
pub(super) type Doubt = (Index, String);

/// Runs `send` until it succeeds, fails for good, or the timeout has passed. `bytes` is the size of
/// its command, and `doubt` comes from an attempt before this call.
pub(super) async fn call<T, F: Future<Output = Result<T, Failure>>>(
    calls: &Calls,
    effect: Effect,
    bytes: usize,
    mut doubt: Option<Doubt>,
    send: impl Fn(Attempt) -> F,
) -> Result<T, Failure> {
    let (nodes, timeout) = (&calls.nodes, calls.timeout);
    let deadline = Instant::now() + timeout;
    let mut patience = first_patience(timeout);
    let (mut last, mut attempts, mut store_errors) = (None, 0, 0);
    while let Some(connected) = choose_in_time(calls, effect, bytes, deadline).await {
        attempts += 1;
        match connected {
            Err(denied @ Error::PermissionDenied(_)) => {
                return Err(conclude(doubt.map(|(_, first)| first), denied).into());
            }
            Err(error) => last = Some(error),
            Ok((node, _permit)) => {
                let now = Instant::now();
                let left = deadline.saturating_duration_since(now);
                let time = attempt_time(effect, bytes, patience, left);
                if time < SHORTEST_ATTEMPT && last.is_some() {
                    break;
                }
                let since = doubt.as_ref().map_or_else(|| calls.committed(), |(since, _)| *since);
                let failure = tokio::select! {
                    biased;
                    result = send(Attempt::new(&node, time, since, doubt.is_some())) => match result {
                        Ok(value) => return Ok(value),
                        Err(failure) => failure,
                    },
                    e = supervise(calls, &node, effect, patience, time, deadline) => e.into(),
                };
                store_errors += usize::from(matches!(failure, Failure::Error(Error::Fatal(_))));
                if is_final(&failure, doubt.is_some()) || is_bad_read(calls, effect, store_errors) {
                    return Err(failure);
                }
                if now.elapsed() >= for_node(patience) {
                    patience = patience.saturating_mul(2).min(timeout);
                }
                if let Failure::KeyExpired(index) = failure {
                    calls.saw_committed(index);
                }
                if let Some((_, first)) = doubt.take_if(|_| is_lasting(&failure)) {
                    return Err(conclude(Some(first), failure.into()).into());
                }
                if leaves(&failure, attempts) {
                    nodes.leave(&node);
                }
                last = Some(match (Error::from(failure), effect == Effect::Writes) {
                    (Error::Unknown { reason }, false) => nodes.unreachable(reason),
                    (error, true) if error.outcome_unknown() => {
                        let reason = reason_of(error);
                        doubt.get_or_insert_with(|| (since, reason.clone()));
                        Error::Unknown { reason }
                    }
                    (error, _) => error,
                });
            }
        }
        if !pause(attempts, deadline).await {
            break;
        }
    }
    sleep_until(deadline).await;
    let unanswered = || nodes.unreachable(format!("no node answered in {timeout:?}"));
    Err(conclude(doubt.map(|(_, reason)| reason), last.unwrap_or_else(unanswered)).into())
}

/// The length of an attempt. An upload leaves a third of the time for a retry.
pub(super) fn attempt_time(
    effect: Effect,
    bytes: usize,
    patience: Duration,
    left: Duration,
) -> Duration {
    match effect {
        Effect::Queries => left,
        Effect::Writes if bytes > LARGE_COMMAND => {
            (patience + upload_time(bytes)).min(left - left / 3).max(patience).min(left)
        }
        Effect::Writes | Effect::Reads => patience.min(left),
    }
}

/// The time for the first attempt of a call with this timeout.
pub(super) fn first_patience(timeout: Duration) -> Duration {
    FIRST_ATTEMPT.min(timeout / 3).max(SHORTEST_ATTEMPT)
}

/// As [`choose`]. None if the deadline passes first.
async fn choose_in_time(
    calls: &Calls,
    effect: Effect,
    bytes: usize,
    deadline: Instant,
) -> Option<Result<(Arc<Node>, impl Sized)>> {
    ready_by(deadline, pin!(choose(calls, effect, bytes, deadline))).await.ok()
}

/// Waits until an attempt may begin, and returns its node. Each of many groups has its own leader.
pub(super) async fn choose(
    calls: &Calls,
    effect: Effect,
    bytes: usize,
    deadline: Instant,
) -> Result<(Arc<Node>, impl Sized)> {
    let nodes = &calls.nodes;
    let half = calls.group_id().or((effect != Effect::Writes).then_some(0));
    // A later attempt would time out, and take its node for silent.
    let latest = deadline - FIRST_ATTEMPT.min(calls.timeout / 3);
    let room = if bytes > LARGE_COMMAND {
        let limit = nodes.current().await?.max_request_bytes;
        nodes.permits.room(calls.group_id(), bytes, limit, latest).await?
    } else {
        None
    };
    let permit = nodes.permits.take(half, latest).await?;
    let node = match half {
        None => nodes.for_commands().await?,
        Some(_) => nodes.current().await?,
    };
    Ok((node, (room, permit)))
}

/// The node's timeout for an attempt of this length.
fn for_node(time: Duration) -> Duration {
    time - MAX_GRACE.min(time / 4)
}

/// Returns when an attempt is to be abandoned: once its node has been silent, without a leader, or
/// behind for `patience`, or after `time`. Responses that fill the link extend that to `deadline`.
pub(super) async fn supervise(
    calls: &Calls,
    node: &Node,
    effect: Effect,
    patience: Duration,
    time: Duration,
    deadline: Instant,
) -> Error {
    // Most attempts end during the first sleep. The rest is boxed, so that it does not enlarge the
    // future of every call.
    if time <= patience || effect == Effect::Writes {
        let before = node.received();
        if time <= patience {
            sleep(time).await;
        } else if let Ok(error) = timeout(time, Box::pin(until_lost(calls, node, patience))).await {
            return error;
        }
        if node.has_progressed(before) {
            // The reply may be on its way. Whatever the probe returns, the reply comes before it.
            let _ = timeout_at(deadline, Box::pin(probe(node, patience / 2))).await;
        }
        return silent(node, time);
    }
    let committed = calls.nodes.index();
    sleep(patience / 2).await;
    let checks = Box::pin(until_unfit(node, patience, committed));
    timeout_at(deadline, checks).await.unwrap_or(Error::Timeout)
}

/// Supervises an upload. A probe may wait behind it, in buffers that show no progress, so a node is
/// silent only if it ignores a new connection too. The outcome is unknown in any case.
async fn until_lost(calls: &Calls, node: &Node, patience: Duration) -> Error {
    let committed = calls.nodes.index();
    loop {
        sleep(patience / 2).await;
        let error = until_unfit(node, patience, committed).await;
        let is_silent = matches!(error, Error::Unknown { .. });
        if !is_silent || !calls.nodes.is_reachable(node, patience).await {
            return Error::unknown(reason_of(error));
        }
    }
}

async fn until_unfit(node: &Node, patience: Duration, committed: Index) -> Error {
    let mut was_unfit = false;
    loop {
        let unfit = match probe(node, patience / 2).await {
            None => return silent(node, patience),
            Some(Ok(described)) if described.leader_id == 0 => Some(Error::NoLeader),
            Some(Ok(described)) if described.index < committed => Some(Error::Timeout),
            // A node that is full or shutting down still finishes its calls, and a broken
            // connection ends them by itself.
            Some(_) => None,
        };
        match unfit {
            Some(error) if was_unfit => return error,
            unfit => was_unfit = unfit.is_some(),
        }
        sleep(patience / 2).await;
    }
}

/// Calls `Describe`. None if nothing arrives for `period`.
///
/// On a slow link the response waits behind earlier ones, and so does a ping of the node. Each
/// period has a new request, which shows the node that the client is alive.
async fn probe(node: &Node, period: Duration) -> Option<Result<wire::DescribeResponse, Status>> {
    let mut service = node.service();
    loop {
        let before = node.received();
        match timeout(period, service.describe(wire::DescribeRequest {})).await {
            Ok(response) => return Some(response.map(tonic::Response::into_inner)),
            Err(_) if node.has_progressed(before) => {}
            Err(_) => return None,
        }
    }
}

pub(super) fn reason_of(error: Error) -> String {
    match error {
        Error::Unknown { reason } => reason,
        other => other.to_string(),
    }
}

pub(super) fn silent(node: &Node, time: Duration) -> Error {
    Error::unknown(format!("{} did not respond within {time:.1?}", node.addr()))
}

/// After an attempt of unknown outcome, a refusal is not final: another node may know the reply.
pub(super) fn is_final(failure: &Failure, is_retry: bool) -> bool {
    match failure {
        Failure::Applied(..) => true,
        Failure::Error(error) => {
            use Error::{DiskFull, Invalid, NoSuchGroup, PermissionDenied, TooLarge};
            !is_retry
                && matches!(
                    error,
                    Invalid(_)
                        | PermissionDenied(_)
                        | TooLarge { .. }
                        | NoSuchGroup { .. }
                        | DiskFull { node: 0, .. }
                )
        }
        Failure::KeyExpired(_) | Failure::Missed(_) | Failure::Retracted(..) => false,
    }
}

/// Whether the errors of the Stores are due to the query, and not to the disk of one node.
fn is_bad_read(calls: &Calls, effect: Effect, store_errors: usize) -> bool {
    effect != Effect::Writes
        && store_errors >= calls.nodes.members().len().clamp(1, MAX_STORE_ERRORS)
}

/// Whether every node would refuse each further attempt with the same `since`. The horizon only
/// rises, and the id of a group is never used again.
fn is_lasting(failure: &Failure) -> bool {
    matches!(
        failure,
        Failure::KeyExpired(_)
            | Failure::Error(
                Error::NoSuchGroup { .. }
                    | Error::PermissionDenied(_)
                    | Error::DiskFull { node: 0, .. }
            )
    )
}

/// Whether the next attempt should go to another node.
fn leaves(failure: &Failure, attempts: u32) -> bool {
    match failure {
        Failure::Error(Error::Overloaded { .. } | Error::DiskFull { .. }) => {
            attempts.is_multiple_of(OVERLOADED_ATTEMPTS)
        }
        Failure::KeyExpired(_) => false,
        Failure::Error(_) | Failure::Applied(..) | Failure::Missed(_) | Failure::Retracted(..) => {
            true
        }
    }
}

/// The error of a call that makes no further attempt.
fn conclude(doubt: Option<String>, last: Error) -> Error {
    match doubt {
        Some(first) if !last.outcome_unknown() => Error::unknown(format!(
            "an attempt may have been applied ({first}), and the last one failed: {last}"
        )),
        Some(_) | None => last,
    }
}

/// Waits after this many failed attempts, with jitter. Returns false if the deadline has passed.
pub(super) async fn pause(attempts: u32, deadline: Instant) -> bool {
    let [first, longest] = PAUSES;
    let most = first.saturating_mul(2_u32.saturating_pow(attempts)).min(longest);
    let jitter = (system::random().unwrap_or_default() % 500) as u32;
    sleep_until(deadline.min(Instant::now() + most - most * jitter / 1000)).await;
    Instant::now() < deadline
}
