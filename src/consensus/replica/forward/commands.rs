//! Forwarded commands on the wire: the follower packs them, and the leader unpacks them.

use std::collections::BTreeSet;
use std::iter;
use std::sync::Arc;

use super::unexpected;
use crate::base::pb::{self, response::Kind as Answer};
use crate::call::reply::{Reply, Waiter};
use crate::consensus::node::envelope;
use crate::consensus::node::event::{Again, Applied, Proposal};
use crate::consensus::replica::outcomes;
use crate::error::{Error, Result};
use crate::types::sessions::{self, Sender, SessionId};

/// An upper bound for the bytes of a request besides its commands.
const REQUEST_OVERHEAD: u64 = 1 << 10;
/// An upper bound for the bytes of a command in a request besides its data.
const COMMAND_OVERHEAD: u64 = 16;

/// Splits proposals into requests of at most `message_size` bytes. A single proposal always fits.
pub(super) fn split(proposals: Vec<Proposal>, message_size: u64) -> Vec<Vec<Proposal>> {
    let size_of = |proposal: &Proposal| proposal.data.len() as u64 + COMMAND_OVERHEAD;
    let total: u64 = proposals.iter().map(size_of).sum();
    if total > 0 && REQUEST_OVERHEAD + total <= message_size {
        return vec![proposals];
    }
    let mut chunks: Vec<Vec<Proposal>> = Vec::new();
    let mut bytes = 0;
    for proposal in proposals {
        let size = size_of(&proposal);
        match chunks.last_mut() {
            Some(chunk) if REQUEST_OVERHEAD + bytes + size <= message_size => chunk.push(proposal),
            _ => {
                bytes = 0;
                chunks.push(vec![proposal]);
            }
        }
        bytes += size;
    }
    chunks
}

pub(crate) fn pack(proposals: &[Proposal]) -> pb::Propose {
    let session = proposals.iter().find_map(|p| {
        let Again::Of(sender, _) = &p.again else { return None };
        let SessionId { origin, start, token } = sender.session;
        Some(pb::Session { origin, start, token, settled: sender.settled, applied: Vec::new() })
    });
    let number = |p: &Proposal| if let Again::Of(_, number) = p.again { number } else { 0 };
    let numbers = session.iter().flat_map(|_| proposals.iter().map(number)).collect();
    let keyed = (0..).zip(proposals).filter(|(_, p)| p.keyed).map(|(place, _)| place).collect();
    let commands = proposals.iter().map(|p| p.data.clone()).collect();
    pb::Propose { commands, session, numbers, keyed }
}

/// Validates the commands of a request, and passes each one with whether it has a key to `admit`.
/// Returns the admitted proposals, and for each command its waiter or why it is refused.
pub(crate) fn unpack(
    request: pb::Propose,
    admit: impl Fn(&[u8], bool) -> Result<(Reply<Applied>, Waiter<Applied>)>,
) -> (Vec<Proposal>, Vec<Result<Waiter<Applied>>>) {
    let pb::Propose { commands, session, numbers, keyed } = request;
    let is_possible =
        session.iter().all(|&pb::Session { origin, start, token, settled, .. }| {
            let run = |first| pb::Run { origin, start, token, settled, first, count: 1 };
            numbers.iter().all(|number| *number == 0 || sessions::is_possible(&run(*number)))
        });
    let sender = session.map(|pb::Session { origin, start, token, settled, .. }| {
        Arc::new(Sender { session: SessionId { origin, start, token }, settled })
    });
    let keyed: BTreeSet<u64> = keyed.into_iter().map(u64::from).collect();
    let mut proposals = Vec::with_capacity(commands.len());
    let numbers = numbers.into_iter().chain(iter::repeat(0));
    let waiters = (0..).zip(commands).zip(numbers).map(|((place, data), number)| {
        let keyed = keyed.contains(&place);
        if !is_possible || keyed && envelope::split_key(&data).is_none() {
            return Err(Error::Invalid("malformed sequence number or idempotency key".to_owned()));
        }
        let (reply, waiter) = admit(&data, keyed)?;
        let again = match &sender {
            Some(sender) if number > 0 => Again::Of(sender.clone(), number),
            _ => Again::Never,
        };
        proposals.push(Proposal { data, keyed, reply, again });
        Ok(waiter)
    });
    let waiters = waiters.collect();
    (proposals, waiters)
}

/// Pairs each command of a request with its outcome. `limit` is the local `Config::max_entry_size`.
pub(crate) fn answers(
    proposals: Vec<Proposal>,
    response: Result<Answer>,
    limit: u64,
) -> Vec<(Proposal, Result<Applied>)> {
    let error = match response {
        Ok(Answer::Proposed(proposed)) if proposed.outcomes.len() == proposals.len() => {
            let answer = |(proposal, outcome): (Proposal, _)| {
                let answer = outcomes::applied(outcome, proposal.data.len() as u64, limit);
                (proposal, answer)
            };
            return proposals.into_iter().zip(proposed.outcomes).map(answer).collect();
        }
        Ok(other) => unexpected(other, limit),
        Err(error) => error,
    };
    // `Error` is not `Clone`, so each copy is made from its wire form.
    let copy = || match outcomes::may_retry(&error) {
        true => Error::NoLeader,
        false => outcomes::error(&outcomes::refuse(&error, None), 0, 0),
    };
    proposals.into_iter().map(|proposal| (proposal, Err(copy()))).collect()
}
