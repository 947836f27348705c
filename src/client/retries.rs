//! Repeats a call on one node after the other until it succeeds or its deadline passes (R39).
//!
//! Every command and query of a `Client` runs in `call`. An *attempt* is one request to one node.
//! An attempt of a write that ends with an unknown outcome puts the call *in doubt*: the command
//! may have been applied, so no later refusal proves that it was not.
//!
//! `since` is a committed index that each attempt carries. The replicas refuse an unknown key if
//! they have forgotten any key from after that index. For example, an attempt with `since` = 100 is
//! applied at index 105, and its reply is lost. The retry carries 100 again, and gets the recorded
//! reply, or a refusal if the key is forgotten by then. With a newer `since`, it could be applied
//! twice.
//!
//! Invariants:
//! - Once an attempt of a proposal has ended with an unknown outcome, the call ends with a reply,
//!   with the error that is recorded for its key, or with `Unknown`.
//! - From then on `since` is fixed, so that the replicas refuse an attempt whose key they may have
//!   forgotten.
//! - An attempt has all the time of its call, unless its node fails.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use super::Calls;
use super::deadline::ready_by;
use super::failure::Failure;
use super::nodes::Node;
use super::permits::LARGE_COMMAND;
use super::supervision::{MAX_PATIENCE, supervise};
use crate::base::system;
use crate::error::{Error, Result};
use crate::types::Index;

/// No retry begins with less time, because its outcome would probably stay unknown.
const SHORTEST_ATTEMPT: Duration = Duration::from_millis(100);
/// The node gives up a tenth of the call's timeout before the client, but at most this much, so that
/// its error arrives in time.
const MAX_GRACE: Duration = Duration::from_millis(500);
/// The first pause between two attempts, and the longest one.
const PAUSES: [Duration; 2] = [Duration::from_millis(5), Duration::from_millis(320)];
/// A call leaves an overloaded node only at every fourth attempt, because a new connection costs
/// more than a retry.
const OVERLOADED_ATTEMPTS: u32 = 4;
/// A read ends with the error of a Store once it has met this many, or as many as there are
/// members.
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
        Self { node: node.clone(), timeout_ms: time.as_millis().max(1) as u64, since, in_doubt }
    }
}

/// Whether a call can change the state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    Reads,
    Writes,
}

/// The first attempt of unknown outcome. From then on the call is *in doubt*.
#[derive(Clone)]
pub(super) struct Doubt {
    /// The `since` of that attempt, which every later attempt repeats.
    pub(super) since: Index,
    /// Why its outcome is unknown.
    pub(super) reason: String,
}

/// Runs `send` until it succeeds, fails for good, or the timeout has passed. `bytes` is the size of
/// its command, and `doubt` comes from an attempt before this call.
pub(super) async fn call<T, F: Future<Output = Result<T, Failure>>>(
    calls: &Calls,
    effect: Effect,
    bytes: usize,
    mut doubt: Option<Doubt>,
    send: impl Fn(Attempt) -> F,
) -> Result<T, Failure> {
    let nodes = &calls.nodes;
    let timeout = calls.timeout;
    let deadline = Instant::now() + timeout;
    // The error of the last attempt.
    let mut last = None;
    let mut attempts = 0;
    let mut store_errors = 0;

    while let Some(connected) = choose_in_time(calls, effect, bytes, deadline).await {
        attempts += 1;
        match connected {
            Err(denied @ Error::PermissionDenied(_)) => {
                return Err(conclude(doubt, denied).into());
            }
            Err(error) => last = Some(error),
            Ok((node, _permit)) => {
                let left = deadline.saturating_duration_since(Instant::now());
                if last.is_some() && is_too_late(timeout, left) {
                    break;
                }

                let time = for_node(timeout, left);
                let since = doubt.as_ref().map_or_else(|| calls.committed(), |doubt| doubt.since);
                let is_first_write = effect == Effect::Writes && doubt.is_none();
                let failure = tokio::select! {
                    biased;
                    result = send(Attempt::new(&node, time, since, doubt.is_some())) => match result {
                        Ok(value) => return Ok(value),
                        Err(failure) => failure,
                    },
                    error = supervise(calls, &node, bytes, is_first_write, deadline) => match effect {
                        Effect::Reads => error.into(),
                        Effect::Writes => Error::unknown(reason_of(error)).into(),
                    },
                };

                // The attempt has failed. Some failures end the call.
                store_errors += usize::from(matches!(failure, Failure::Error(Error::Fatal(_))));
                if is_final(&failure, doubt.is_some()) || is_bad_read(calls, effect, store_errors) {
                    return Err(failure);
                }
                // The node has shed the call because its Store is overloaded. The call has then
                // waited for most of its time, so a retry would end without an outcome.
                if matches!(&failure, Failure::Error(error) if error.is_shed()) {
                    return Err(conclude(doubt, failure.into()).into());
                }
                // Unless the call is in doubt, the next attempt uses this newer index as `since`.
                if let Failure::KeyExpired(index) = failure {
                    calls.saw_committed(index);
                }
                if doubt.is_some() && is_lasting(&failure) {
                    return Err(conclude(doubt, failure.into()).into());
                }

                // Prepare the next attempt.
                if leaves(&failure, attempts) {
                    nodes.leave(&node);
                }
                last = Some(match (Error::from(failure), effect == Effect::Writes) {
                    // A read changes nothing, so its outcome cannot be unknown.
                    (Error::Unknown { reason }, false) => nodes.unreachable(reason),
                    (error, true) if error.outcome_unknown() => {
                        let reason = reason_of(error);
                        doubt.get_or_insert_with(|| Doubt { since, reason: reason.clone() });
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

    // An error that a retry might have mended is reported only at the timeout.
    sleep_until(deadline).await;
    let unanswered = || nodes.unreachable(format!("no node answered in {timeout:?}"));
    Err(conclude(doubt, last.unwrap_or_else(unanswered)).into())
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

/// Waits until the limits of `permits` allow an attempt. Returns its node, and a guard that the
/// caller must hold during the attempt.
pub(super) async fn choose(
    calls: &Calls,
    effect: Effect,
    bytes: usize,
    deadline: Instant,
) -> Result<(Arc<Node>, impl Sized)> {
    let nodes = &calls.nodes;
    // The key of the half of the permits that this attempt may use: the id of its group, or 0 for a
    // read without a group. None for a command without a group, which may use all permits.
    let half = calls.group_id().or((effect != Effect::Writes).then_some(0));
    // A later attempt would probably time out, with an unknown outcome.
    let latest = deadline - MAX_PATIENCE.min(calls.timeout / 3);

    let room = if bytes > LARGE_COMMAND {
        let limit = nodes.current().await?.max_request_bytes;
        nodes.permits.room(calls.group_id(), bytes, limit, latest).await?
    } else {
        None
    };
    let place = match effect {
        Effect::Writes => nodes.permits.enqueue_command(calls.group_id(), latest).await?,
        Effect::Reads => None,
    };
    let permit = nodes.permits.take(half, latest).await?;

    // Only a command without a group prefers the leader. Each of many groups has its own leader.
    let node = match half {
        None => nodes.for_commands().await?,
        Some(_) => nodes.current().await?,
    };
    Ok((node, (room, permit, place)))
}

/// The node's timeout for an attempt of a call that has `left` of its `timeout`. It ends a little
/// before the call does, so that the node's error arrives in time: 29.5 s for a new call of 30 s.
pub(super) fn for_node(timeout: Duration, left: Duration) -> Duration {
    left - grace(timeout).min(left / 2)
}

fn grace(timeout: Duration) -> Duration {
    MAX_GRACE.min(timeout / 10)
}

/// Whether a call with `left` of its `timeout` begins no further retry.
pub(super) fn is_too_late(timeout: Duration, left: Duration) -> bool {
    left < SHORTEST_ATTEMPT + grace(timeout)
}

/// The text of an error, as the reason for an unknown outcome.
pub(super) fn reason_of(error: Error) -> String {
    match error {
        Error::Unknown { reason } => reason,
        // Their own texts say that the call had no effect.
        Error::Timeout => "the node has not replied in time".to_owned(),
        Error::NoLeader => "the node has lost its leader".to_owned(),
        other => other.to_string(),
    }
}

/// Whether this failure is the result of the call. `is_retry` means that the call is in doubt. A
/// refusal is not final then, because another node may know the reply. `DiskFull` for node 0 means
/// that the command fits on no disk.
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

/// Whether every node would refuse each further attempt with the same `since`. For example, a
/// forgotten key stays forgotten, and the id of a deleted group is never used again.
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

/// The error of a call that makes no further attempt. If the call is in doubt, the outcome of that
/// error is always unknown.
fn conclude(doubt: Option<Doubt>, last: Error) -> Error {
    match doubt {
        Some(Doubt { reason: first, .. }) if !last.outcome_unknown() => Error::unknown(format!(
            "an attempt may have been applied ({first}), and the last one failed: {last}"
        )),
        Some(_) | None => last,
    }
}

/// Waits after this many failed attempts, with jitter. Returns false if the deadline has passed.
pub(super) async fn pause(attempts: u32, deadline: Instant) -> bool {
    let [first, longest] = PAUSES;
    let most = first.saturating_mul(2_u32.saturating_pow(attempts)).min(longest);
    // In thousandths. The pause is between half of `most` and all of it.
    let jitter = (system::random().unwrap_or_default() % 500) as u32;
    sleep_until(deadline.min(Instant::now() + most - most * jitter / 1000)).await;
    Instant::now() < deadline
}

#[test]
fn r39_the_node_gets_nine_tenths_of_a_timeout_and_no_retry_follows_them() {
    for timeout in [50, 500, 1500, 30_000].map(Duration::from_millis) {
        let time = for_node(timeout, timeout);
        assert!(timeout * 9 / 10 <= time && time < timeout, "{time:?} of {timeout:?}");
        assert!(is_too_late(timeout, timeout - time));
    }
}
