//! Encodes and decodes errors and outcomes for requests between nodes.
//!
//! Invariant: an outcome never becomes more certain in transit. What is unknown stays unknown,
//! and a code that is not understood is unknown.
//!
//! The leader encodes with `refuse`, `outcome` and `proposed`. The node that has forwarded the
//! request decodes with `error` and `applied`, and `resolve` decides whether a command is sent
//! again. A forwarded command can have a second reply handle, its *twin*, through which the local
//! Store answers the same caller.

use bytes::BytesMut;
use prost::Message as _;

use crate::base::pb;
use crate::base::pb::refused::Code;
use crate::base::zoo::{self, Bug};
use crate::consensus::node::event::{Again, Applied, Proposal};
use crate::error::{Error, Leader, Outcome, Result};

/// Upper bounds for the encoding overhead of an answer, and of each outcome in it.
const ANSWER_OVERHEAD: u64 = 1 << 10;
const OUTCOME_OVERHEAD: usize = 16;

/// Encodes the error of a request, with a hint to the leader.
pub(crate) fn refuse(error: &Error, leader: Option<Leader>) -> pb::Refused {
    let code = match error {
        Error::NotLeader { .. } => Code::NotLeader,
        Error::NoLeader | Error::NotReady { .. } => Code::NoLeader,
        // The field `disk` of the refusal tells the two apart.
        Error::Overloaded { .. } | Error::DiskFull { .. } => Code::Overloaded,
        Error::TooLarge { .. } => Code::TooLarge,
        Error::Dropped => Code::Dropped,
        Error::ShuttingDown => Code::ShuttingDown,
        Error::Membership(_) => Code::Membership,
        Error::WrongCluster(_) => Code::WrongCluster,
        Error::Timeout => Code::Timeout,
        Error::ReplyLost { .. } => Code::AppliedBefore,
        Error::Rejected(_)
        | Error::Invalid(_)
        | Error::Reentrant
        | Error::PermissionDenied(_)
        | Error::NoSuchGroup { .. }
        | Error::NotHere { .. }
        | Error::Removed { .. }
        | Error::ClusterExists { .. }
        | Error::Config { .. }
        | Error::Listen { .. }
        | Error::DataDir { .. }
        | Error::Unreachable { .. } => Code::Invalid,
        Error::Fatal(_)
        | Error::Unknown { .. }
        | Error::Storage(_)
        | Error::StoreFailed { .. }
        | Error::Internal { .. } => Code::UnknownOutcome,
    };

    let message = match error {
        Error::Membership(m) | Error::WrongCluster(m) | Error::Unknown { reason: m } => m.clone(),
        other => other.to_string(),
    };
    let disk = match *error {
        Error::DiskFull { node, free, reserve } => Some(pb::DiskFull { node, free, reserve }),
        _ => None,
    };
    let limit = match error {
        Error::TooLarge { limit, .. } => *limit,
        Error::Overloaded { bound, .. } => error.encode_bound(*bound),
        _ => 0,
    };

    let leader = error.leader().cloned().or(leader);
    let (leader_id, leader_addr) = leader.map_or((0, String::new()), |l| (l.id, l.addr));
    let (cause, needs_operator) = error.encode_cause();
    pb::Refused {
        code: code.into(),
        message,
        leader_id,
        leader_addr,
        disk,
        limit,
        cause,
        needs_operator,
    }
}

/// A refusal as the response to a whole request.
pub(crate) fn refused(error: &Error, leader: Option<Leader>) -> pb::Response {
    respond(pb::response::Kind::Refused(refuse(error, leader)))
}

pub(crate) fn respond(kind: pb::response::Kind) -> pb::Response {
    pb::Response { kind: Some(kind) }
}

/// Decodes a refusal. `size` and `limit` are those of the request, for `TooLarge`.
pub(crate) fn error(refused: &pb::Refused, size: u64, limit: u64) -> Error {
    let message = refused.message.clone();
    if zoo::has(Bug::UnknownMeansNever) && refused.code == i32::from(Code::UnknownOutcome) {
        return Error::Dropped;
    }

    // The leader's own limit counts, if the refusal has one.
    let limit = if refused.limit == 0 { limit } else { refused.limit };
    match Code::try_from(refused.code) {
        Ok(Code::Overloaded) => match refused.disk {
            Some(pb::DiskFull { node, free, reserve }) => Error::DiskFull { node, free, reserve },
            None => Error::decode_overloaded("work in flight on the leader", limit),
        },
        Ok(Code::UnknownOutcome) => Error::unknown(message),
        Ok(Code::NotLeader) => Error::NotLeader { leader: leader(refused) },
        Ok(Code::NoLeader) => Error::NoLeader,
        Ok(Code::TooLarge) => Error::TooLarge { size, limit },
        Ok(Code::Dropped) => Error::Dropped,
        Ok(Code::ShuttingDown) => Error::NotLeader { leader: None },
        Ok(Code::Membership) => Error::Membership(message),
        Ok(Code::WrongCluster) => Error::WrongCluster(message),
        Ok(Code::Invalid) => Error::Membership(format!("the peer refused: {message}")),
        Ok(Code::Timeout) => Error::Timeout,
        Ok(Code::AppliedBefore) => Error::reply_lost(),
        Err(_) => Error::unknown(format!("the peer answered with an unknown code: {message}")),
    }
}

/// The leader that a refusal names.
pub(crate) fn leader(refused: &pb::Refused) -> Option<Leader> {
    (!refused.leader_addr.is_empty())
        .then(|| Leader { id: refused.leader_id, addr: refused.leader_addr.clone() })
}

/// The answer to forwarded proposals, limited to `most` bytes. A larger answer would be dropped,
/// and no proposal would get an outcome. So a reply that does not fit is replaced by an error,
/// which affects only its own proposer.
pub(crate) fn proposed(mut outcomes: Vec<pb::Outcome>, most: u64) -> pb::response::Kind {
    let cost = |outcome: &pb::Outcome| outcome.encoded_len() + OUTCOME_OVERHEAD;
    let most = usize::try_from(most.saturating_sub(ANSWER_OVERHEAD)).unwrap_or(usize::MAX);
    if outcomes.iter().map(cost).sum::<usize>() <= most {
        return pb::response::Kind::Proposed(pb::Proposed { outcomes });
    }

    let left_out = outcome(Err(Error::unknown("applied, but its reply is too large")), None);
    let least = cost(&left_out);
    // Each outcome may take the size of that error. The remaining room goes to the first replies.
    let mut left = most.saturating_sub(outcomes.iter().map(|o| cost(o).min(least)).sum());
    for outcome in &mut outcomes {
        let more = cost(outcome).saturating_sub(least);
        match left.checked_sub(more) {
            Some(rest) => left = rest,
            None => *outcome = left_out.clone(),
        }
    }
    pb::response::Kind::Proposed(pb::Proposed { outcomes })
}

/// Encodes the outcome of one proposal, for the node that forwarded it.
pub(crate) fn outcome(result: Result<Applied>, leader: Option<Leader>) -> pb::Outcome {
    use pb::outcome::Kind;
    let (index, kind) = match result {
        Ok(applied) => (applied.index, Kind::Reply(applied.data.into())),
        Err(Error::Rejected(reason)) => (0, Kind::Rejected(reason)),
        Err(e) => (0, Kind::Refused(refuse(&e, leader))),
    };
    pb::Outcome { index, kind: Some(kind) }
}

/// As [`outcome`], but copies a reply that fits into `buffer`. The Store's thread then frees the
/// reply's own buffer, which costs less than freeing it on the node's thread.
pub(crate) fn outcome_in(result: Result<Applied>, buffer: &mut BytesMut) -> pb::Outcome {
    match result {
        Ok(Applied { index, data }) if (1..=buffer.capacity()).contains(&data.len()) => {
            buffer.extend_from_slice(&data);
            pb::Outcome { index, kind: Some(pb::outcome::Kind::Reply(buffer.split().freeze())) }
        }
        other => outcome(other, None),
    }
}

/// Decodes the leader's outcome for one forwarded proposal. `size` and `limit`: see [`error`].
pub(crate) fn applied(outcome: pb::Outcome, size: u64, limit: u64) -> Result<Applied> {
    use pb::outcome::Kind;
    match outcome.kind {
        Some(Kind::Reply(data)) => Ok(Applied { index: outcome.index, data: data.into() }),
        Some(Kind::Rejected(reason)) => Err(Error::Rejected(reason)),
        // The leader has removed this node from the cluster. The caller can send the command
        // through any remaining member.
        Some(Kind::Refused(r)) if r.code() == Code::Membership => {
            Err(Error::not_ready(format!("{}: ask another node", r.message)))
        }
        Some(Kind::Refused(r)) if r.code == i32::from(Code::Invalid) => {
            Err(Error::Invalid(format!("the peer refused: {}", r.message)))
        }
        Some(Kind::Refused(r)) => Err(error(&r, size, limit)),
        None => Err(Error::unknown("the leader's answer holds no outcome")),
    }
}

/// Handles the leader's answer, or the lack of one: answers the caller of a proposal, or returns
/// the proposal if it is to be sent again.
pub(crate) fn resolve(proposal: Proposal, answer: Result<Applied>) -> Option<Proposal> {
    let reply = &proposal.reply;
    let is_numbered = matches!(proposal.again, Again::Of(..));
    // Unless an arm returns, the proposal is sent again. A numbered one is safe to repeat (R23).
    match &answer {
        Err(e) if may_forward_again(e) => reply.retract(),
        Err(Error::Dropped) if is_numbered => reply.retract(),
        Err(Error::ReplyLost { .. }) if is_numbered => {
            proposal.reply.leave_to_twin();
            return None;
        }
        Err(e) if is_numbered && e.outcome_unknown() => reply.doubt(),
        // This attempt had no effect, but an earlier attempt of the same command may have been
        // applied, so do not report "not applied".
        Err(e) if reply.is_in_doubt() && e.outcome() == Outcome::NotApplied => {}
        _ => {
            proposal.reply.send(answer);
            return None;
        }
    }
    Some(proposal)
}

/// As [`may_retry`], or the leader's own wait has ended before it began the request. That timeout
/// is not the caller's.
pub(super) fn may_forward_again(error: &Error) -> bool {
    may_retry(error) || matches!(error, Error::Timeout)
}

/// Whether a refused request certainly had no effect, and may succeed elsewhere or later.
pub(crate) fn may_retry(error: &Error) -> bool {
    match error {
        Error::NotLeader { .. } | Error::NoLeader | Error::Unreachable { .. } => {
            debug_assert!(error.outcome() == Outcome::NotApplied);
            true
        }
        _ => zoo::has(Bug::RetryUnknown) && error.outcome_unknown(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outcome_never_becomes_more_certain_on_its_way() {
        for e in Error::samples().into_iter().filter(|e| !matches!(e, Error::Rejected(_))) {
            // A rejection is sent as an outcome, not as a refusal.
            let there = error(&refuse(&e, None), 2, 1);
            assert_eq!(there.outcome(), e.outcome(), "{e} became {there}");
        }
        let refused = refuse(&Error::TooLarge { size: 9, limit: 8 }, None);
        assert!(matches!(error(&refused, 9, 100), Error::TooLarge { size: 9, limit: 8 }));
        let refused = refuse(&Error::Overloaded { what: "x", bound: 7 }, None);
        assert!(matches!(error(&refused, 9, 100), Error::Overloaded { bound: 7, .. }));
        let strange = pb::Refused { code: 77, ..pb::Refused::default() };
        assert!(error(&strange, 0, 0).outcome_unknown());
        assert!(applied(pb::Outcome::default(), 0, 0).is_err_and(|e| e.outcome_unknown()));
    }

    #[test]
    fn a_write_through_a_removed_node_can_be_retried_elsewhere() {
        let refused = outcome(Err(Error::membership("it was removed")), None);
        let status = applied(refused, 0, 0).map_err(|e| (e.http_status(), e.is_retryable()));
        assert_eq!(status, Err((503, true)));
    }

    #[test]
    fn a_reply_that_does_not_fit_is_left_out_alone() {
        let reply = |size| outcome(Ok(Applied { index: 7, data: vec![1; size] }), None);
        let sizes = [40_000, 10, 70_000, 40_000, 30_000, 10];
        let most = 100_000;
        let answer = proposed(sizes.map(reply).into(), most);
        let size = respond(answer.clone()).encoded_len() as u64;
        assert!(size <= most, "{size} bytes");
        let pb::response::Kind::Proposed(p) = answer else { panic!("{answer:?}") };
        let is_known = |outcome| !applied(outcome, 0, 0).is_err_and(|e| e.outcome_unknown());
        let fits: Vec<bool> = p.outcomes.into_iter().map(is_known).collect();
        assert_eq!(fits, [true, true, false, true, false, true]);
    }

    #[test]
    fn replies_rejections_and_leaders_survive_the_wire() {
        let applied_here = Applied { index: 7, data: b"ok".to_vec() };
        assert_eq!(applied(outcome(Ok(applied_here.clone()), None), 0, 0).ok(), Some(applied_here));
        let rejected = applied(outcome(Err(Error::rejected("no")), None), 0, 0);
        assert!(matches!(rejected, Err(Error::Rejected(r)) if r == "no"));
        let hint = Leader { id: 3, addr: "c:1".to_owned() };
        let e = error(&refuse(&Error::NoLeader, Some(hint.clone())), 0, 0);
        assert!(matches!(e, Error::NoLeader));
        let e = error(&refuse(&Error::NotLeader { leader: None }, Some(hint.clone())), 0, 0);
        assert_eq!(e.leader(), Some(&hint));
    }
}
