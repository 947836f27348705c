//! Why the replicas have refused a routed call, so that it does not end with a bare timeout.
//!
//! `router` tries one node after the other until the deadline. It passes each response to `record`,
//! and its final result to `explain`.

use std::sync::Mutex;

use super::Target;
use crate::base::lock::lock;
use crate::base::pb::{outcome, refused::Code, response::Kind as Answer};
use crate::error::{Error, Result};
use crate::status;
use crate::types::RaftId;

/// The refusals of one call.
#[derive(Default)]
pub(super) struct Cause(Mutex<Refusals>);

#[derive(Default)]
struct Refusals {
    /// The last reason that a running replica has given.
    reason: Option<String>,
    /// The state that it has named, and whether that needs an operator.
    state: (Option<status::Cause>, bool),
    /// Whether the last follower that was asked knew no leader.
    lacks_leader: bool,
    /// Why the last node that could not serve the call has not passed it to a replica.
    absence: Option<String>,
}

impl Cause {
    /// Notes the reason if this response of a node is a refusal.
    pub(super) fn record(&self, target: &Target, node: RaftId, response: &Result<Answer>) {
        let describe = |why: &str| {
            let node = target.shared.catalogue.read().node_id_of(node);
            Some(format!("node {node} has not served the call: {why}"))
        };

        let refused = match response {
            Ok(Answer::Refused(refused)) => refused,
            Ok(Answer::Proposed(all)) => match all.outcomes.last().and_then(|o| o.kind.as_ref()) {
                Some(outcome::Kind::Refused(refused)) => refused,
                _ => return,
            },
            Err(Error::Unreachable { reason, .. }) => {
                lock(&self.0).absence = describe(reason);
                return;
            }
            Ok(_) | Err(_) => return,
        };

        match refused.code() {
            Code::NotLeader => lock(&self.0).lacks_leader = refused.leader_id == 0,
            Code::Timeout | Code::UnknownOutcome => {}
            _ => {
                let reason = describe(&refused.message);
                let mut refusals = lock(&self.0);
                refusals.reason = reason;
                refusals.state = (status::Cause::from_code(&refused.cause), refused.needs_operator);
            }
        }
    }

    /// Replaces `Timeout` by its cause. Both mean that the call has had no effect.
    pub(super) fn explain<T>(&self, result: Result<T>) -> Result<T> {
        let Err(Error::Timeout) = result else { return result };
        Err(match &*lock(&self.0) {
            Refusals { reason: None, lacks_leader: true, .. } => Error::NoLeader,
            &Refusals { reason: Some(ref reason), state: (cause, needs_operator), .. } => {
                Error::NotReady { reason: reason.clone(), cause, needs_operator }
            }
            Refusals { absence: Some(reason), .. } => Error::not_ready(reason),
            Refusals { .. } => Error::Timeout,
        })
    }
}
