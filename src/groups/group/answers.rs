//! What a response means for the callers of routed commands.

use crate::base::pb::{self, refused::Code::UnknownOutcome, response::Kind as Answer};
use crate::consensus::node::event::{Applied, Proposal};
use crate::consensus::replica::outcomes;
use crate::error::{Error, Result};
use crate::transport::wire::Frame;

/// The response, if it has the Store's reply to each command. A late refusal must not count,
/// because a later attempt may have been applied.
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
    // Dropping one tells its caller that an earlier attempt may have been applied.
    let certain = proposals.into_iter().filter(|proposal| !proposal.reply.is_in_doubt());
    certain.for_each(|proposal| proposal.reply.send(Err(error())));
}

/// Answers the callers whose outcome is final. Returns the proposals that can be sent again without
/// overtaking another one, or being overtaken.
pub(super) fn resolve(answers: Vec<(Proposal, Result<Applied>)>) -> Vec<Proposal> {
    let mut again = Vec::<Proposal>::new();
    let mut in_doubt = false;
    for (proposal, answer) in answers {
        let is_unknown = answer.as_ref().is_err_and(Error::outcome_unknown);
        match outcomes::resolve(proposal, answer) {
            Some(proposal) if in_doubt => proposal.reply.send(Err(Error::Dropped)),
            Some(proposal) => again.push(proposal),
            None => {
                again.drain(..).for_each(|earlier| earlier.reply.send(Err(Error::Dropped)));
                in_doubt |= is_unknown;
            }
        }
    }
    again
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::call::reply::{Waiter, reply};
    use crate::consensus::node::event::Again;

    /// For commands that get these answers: which are sent again, and which are dropped.
    fn resolved(answers: Vec<Result<Applied>>) -> (Vec<u8>, Vec<u8>) {
        let mut waiters = Vec::new();
        let answers = (0..).zip(answers).map(|(place, answer)| {
            let (reply, waiter) = reply(None);
            let data = vec![place].into();
            waiters.push(waiter);
            (Proposal { data, keyed: false, reply, again: Again::Never }, answer)
        });
        let again = resolve(answers.collect());
        let is_dropped = |w: &mut Waiter<_>| matches!(w.answer(), Some(Err(Error::Dropped)));
        let dropped = (0..).zip(&mut waiters).filter_map(|(at, w)| is_dropped(w).then_some(at));
        (again.iter().map(|proposal| proposal.data[0]).collect(), dropped.collect())
    }

    #[test]
    fn a_late_response_counts_only_with_the_reply_of_the_store() {
        let counts = |result| {
            let proposed = pb::Proposed { outcomes: vec![outcomes::outcome(result, None)] };
            with_replies(Frame::Response(outcomes::respond(Answer::Proposed(proposed)))).is_some()
        };
        assert!(counts(Ok(Applied { index: 1, data: Vec::new() })));
        assert!(counts(Err(Error::Rejected("no".to_owned()))));
        assert!(!counts(Err(Error::NoLeader)) && !counts(Err(Error::ReplyLost)));
    }

    #[test]
    fn a_command_is_sent_again_only_if_that_keeps_the_order() {
        let done = || Ok(Applied { index: 1, data: Vec::new() });
        let later = || Err(Error::NoLeader);
        assert_eq!(resolved(vec![done(), later(), later()]), (vec![1, 2], vec![]));
        assert_eq!(resolved(vec![later(), done(), later()]), (vec![2], vec![0]));
        assert_eq!(resolved(vec![Err(Error::unknown("lost")), later()]), (vec![], vec![1]));
    }
}
