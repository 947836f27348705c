//! Removes the commands of a committed entry that were applied before, and finds the callers that
//! wait for the others (R23).

use bytes::Bytes;

use super::Proposals;
use crate::base::pb;
use crate::call::reply::Reply;
use crate::consensus::node::effect::Replies;
use crate::consensus::node::envelope;
use crate::consensus::node::event::Proposal;
use crate::error::Error;
use crate::types::Index;
use crate::types::sessions::{Refusal, Sessions};

/// The offset of a command in its entry, and why it is not applied.
type Refused = (usize, Refusal);

/// Records the commands of a committed entry, and removes those that were applied before.
/// `appended` are its proposals if this node appended it. Returns the remaining commands and
/// the replies to their callers.
pub(in crate::consensus::node) fn deduplicate(
    sessions: &mut Sessions,
    (index, commands): (Index, Bytes),
    notes: &pb::Notes,
    appended: Vec<Proposal>,
    proposals: &mut Proposals,
) -> (Bytes, Replies) {
    // A run is a range of consecutive sequence numbers of one session. Origin 0 means no session.
    let mut refused = Vec::new();
    let mut start = 0;
    for run in &notes.runs {
        if run.origin != 0 {
            sessions.apply(run, |offset, why| refused.push((start + offset, why)));
        }
        start += run.count as usize;
    }

    let has_own = notes.runs.iter().any(|run| run.origin == proposals.own.origin());
    if has_own {
        proposals.own.detect_end(sessions);
    }

    let replies = if has_own && appended.is_empty() {
        forwarded_replies(proposals, &notes.runs, &refused)
    } else {
        appended_replies(proposals, index, appended, &refused)
    };

    if refused.is_empty() {
        return (commands, replies);
    }
    let offsets: Vec<usize> = refused.iter().map(|(offset, _)| *offset).collect();
    (envelope::without(&commands, &offsets), replies)
}

/// The replies to local callers whose commands another node appended. Empty if none is waiting.
fn forwarded_replies(proposals: &mut Proposals, runs: &[pb::Run], refused: &[Refused]) -> Replies {
    let mut replies = Replies::new();
    let mut start = 0;
    for run in runs {
        let count = run.count as usize;
        let applied = (0..count).filter(|offset| refusal(refused, start + offset).is_none());
        replies.reserve(count);
        replies.extend(applied.map(|offset| proposals.own.take_reply(run, offset)));
        start += count;
    }
    if replies.iter().all(Reply::is_closed) {
        replies.clear();
    }
    replies
}

/// The replies for an entry that this node appended, without those of refused commands.
fn appended_replies(
    proposals: &mut Proposals,
    index: Index,
    mut appended: Vec<Proposal>,
    refused: &[Refused],
) -> Replies {
    let mut replies = Replies::with_capacity(appended.len());
    if refused.is_empty() {
        appended.drain(..).for_each(|p| replies.push(p.reply));
        proposals.spare.put(appended);
        return replies;
    }

    for (offset, p) in appended.into_iter().enumerate() {
        match refusal(refused, offset) {
            None => replies.push(p.reply),
            Some(Refusal::Repeated) => proposals.replyless.push(index, p.reply),
            // This retry was too old to deduplicate, and was not applied. An earlier attempt may
            // have been, so the caller gets "outcome unknown" unless that response still arrives.
            Some(Refusal::Late) if p.reply.is_in_doubt() => drop(p),
            // A later command of its list may have been applied.
            Some(Refusal::Late) if p.is_resumable => p.reply.send(Err(Error::Dropped)),
            Some(Refusal::Late) => proposals.retry(p, Error::Dropped),
        }
    }
    replies
}

fn refusal(refused: &[Refused], offset: usize) -> Option<Refusal> {
    let found = refused.binary_search_by_key(&offset, |(offset, _)| *offset).ok()?;
    refused.get(found).map(|(_, why)| *why)
}
