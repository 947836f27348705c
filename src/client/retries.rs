//! Repeats a call on one node after the other until it succeeds or its deadline passes (R39).
//!
//! Invariants:
//! - Once an attempt of a proposal has ended with an unknown outcome, the call ends with a reply,
//!   with an error that means "applied", or with `Unknown`.
//! - From then on `since` is fixed, so that the replicas refuse an attempt whose key they may have
//!   forgotten.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep_until, timeout_at};

use super::Calls;
use super::failure::Failure;
use super::nodes::Node;
use crate::base::system;
use crate::error::{Error, Result};
use crate::types::Index;

/// The time for the first attempt, or a third of the call's timeout if that is less. It doubles
/// after each attempt that has used it up, so that a slow call still completes.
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

/// One attempt of a call.
#[derive(Debug)]
pub(super) struct Attempt {
    pub(super) node: Arc<Node>,
    /// The timeout for the node, in milliseconds.
    pub(super) timeout_ms: u64,
    /// An index that was committed before any attempt that may have been applied.
    pub(super) since: Index,
}

/// Whether a call can change the state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    Reads,
    Writes,
}

/// Runs `send` until it succeeds, fails for good, or the timeout has passed.
pub(super) async fn call<T, F: Future<Output = Result<T, Failure>>>(
    calls: &Calls,
    effect: Effect,
    send: impl Fn(Attempt) -> F,
) -> Result<T, Failure> {
    let (nodes, timeout) = (&calls.nodes, calls.timeout);
    let deadline = Instant::now() + timeout;
    let mut patience = FIRST_ATTEMPT.min(timeout / 3).max(SHORTEST_ATTEMPT);
    // The first attempt of unknown outcome: its `since`, and its error.
    let mut doubt: Option<(Index, String)> = None;
    let (mut last, mut attempts) = (None, 0);
    while let Ok(connected) = timeout_at(deadline, nodes.current()).await {
        attempts += 1;
        match connected {
            Err(error) => last = Some(error),
            Ok(node) => {
                let now = Instant::now();
                let time = patience.min(deadline.saturating_duration_since(now));
                if time < SHORTEST_ATTEMPT && last.is_some() {
                    break;
                }
                let for_node = time - MAX_GRACE.min(time / 4);
                let since = doubt.as_ref().map_or_else(|| calls.committed(), |(since, _)| *since);
                let timeout_ms = for_node.as_millis().max(1) as u64;
                let attempt = Attempt { node: node.clone(), timeout_ms, since };
                let failure = match timeout_at(now + time, send(attempt)).await {
                    Ok(Ok(value)) => return Ok(value),
                    Ok(Err(failure)) => failure,
                    Err(_) => silent(&node, time).into(),
                };
                if is_final(&failure, doubt.is_some()) {
                    return Err(failure);
                }
                if now.elapsed() >= for_node {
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
                last = Some(match (Error::from(failure), effect) {
                    (Error::Unknown { reason }, Effect::Reads) => nodes.unreachable(reason),
                    (Error::Unknown { reason }, Effect::Writes) => {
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
    let last =
        last.unwrap_or_else(|| nodes.unreachable(format!("no node answered in {timeout:?}")));
    Err(conclude(doubt.map(|(_, reason)| reason), last).into())
}

pub(super) fn silent(node: &Node, time: Duration) -> Error {
    Error::unknown(format!("{} did not respond within {time:.1?}", node.addr()))
}

/// After an attempt of unknown outcome, a refusal is not final: another node may know the reply.
fn is_final(failure: &Failure, is_retry: bool) -> bool {
    match failure {
        Failure::Applied(..) => true,
        Failure::Error(error) => {
            use Error::{Invalid, NoSuchGroup, TooLarge};
            !is_retry && matches!(error, Invalid(_) | TooLarge { .. } | NoSuchGroup { .. })
        }
        Failure::KeyExpired(_) | Failure::Missed(_) | Failure::Retracted(..) => false,
    }
}

/// Whether every node would refuse each further attempt with the same `since`. The horizon only
/// rises, and the id of a group is never used again.
fn is_lasting(failure: &Failure) -> bool {
    matches!(failure, Failure::KeyExpired(_) | Failure::Error(Error::NoSuchGroup { .. }))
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
