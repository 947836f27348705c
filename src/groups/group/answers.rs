//! Interprets the responses to commands that this node has routed to another node.
//!
//! `router` calls it. A command is *in doubt* once an attempt has ended with an unknown outcome.

use crate::base::pb::{self, refused::Code::UnknownOutcome, response::Kind as Answer};
use crate::consensus::node::event::Proposal;
use crate::error::Error;
use crate::transport::wire::Frame;

/// Filters a response that has arrived after its attempt was given up. Returns it only if it has
/// the Store's reply to each command. A late refusal must not count, because a later attempt may
/// have been applied.
pub(super) fn with_replies(frame: Frame) -> Option<Answer> {
    use pb::outcome::Kind::{Rejected, Reply};
    let Frame::Response(response) = frame else { return None };
    let is_reply = |outcome: &pb::Outcome| matches!(outcome.kind, Some(Reply(_) | Rejected(_)));
    response
        .kind
        .filter(|kind| matches!(kind, Answer::Proposed(p) if p.outcomes.iter().all(is_reply)))
}

/// Whether a leader has taken a command, and cannot report its outcome.
pub(super) fn is_undecided(response: &Answer) -> bool {
    let Answer::Proposed(proposed) = response else { return false };
    proposed.outcomes.iter().any(|outcome| {
        matches!(&outcome.kind, Some(pb::outcome::Kind::Refused(r)) if r.code() == UnknownOutcome)
    })
}

/// Ends proposals whose last attempt had no effect.
pub(super) fn fail(proposals: Vec<Proposal>, error: impl Fn() -> Error) {
    // A proposal in doubt is only dropped. Its caller then gets an unknown outcome, because an
    // earlier attempt may have been applied.
    let certain = proposals.into_iter().filter(|proposal| !proposal.reply.is_in_doubt());
    certain.for_each(|proposal| proposal.reply.send(Err(error())));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consensus::node::event::Applied;
    use crate::consensus::replica::outcomes;

    #[test]
    fn a_late_response_counts_only_with_the_reply_of_the_store() {
        let counts = |result| {
            let proposed = pb::Proposed { outcomes: vec![outcomes::outcome(result, None)] };
            with_replies(Frame::Response(outcomes::respond(Answer::Proposed(proposed)))).is_some()
        };
        assert!(counts(Ok(Applied { index: 1, data: Vec::new() })));
        assert!(counts(Err(Error::Rejected("no".to_owned()))));
        assert!(!counts(Err(Error::NoLeader)) && !counts(Err(Error::reply_lost())));
    }
}
