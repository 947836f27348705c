//! Forwarded commands on the wire: the follower packs them, and the leader unpacks them.
//!
//! A command is *numbered* if it has a sequence number in the session of its sender, by which the
//! replicas drop a repeat (R23). On the wire, the number 0 means that it has none. A command is
//! *keyed* if its data begins with an idempotency key.

use std::collections::BTreeSet;
use std::iter;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};

use super::unexpected;
use crate::base::pb::{self, response::Kind as Answer};
use crate::call::reply::batch::{self, BatchWaiter};
use crate::consensus::node::envelope;
use crate::consensus::node::event::{Again, Applied, Proposal};
use crate::consensus::replica::outcomes;
use crate::error::{Error, Outcome, Result};
use crate::types::deadline::Deadline;
use crate::types::sessions::{self, Sender, SessionId};

/// An upper bound for the bytes of a request besides its commands.
const REQUEST_OVERHEAD: u64 = 1 << 10;
/// An upper bound for the bytes of a command in a request besides its data.
const COMMAND_OVERHEAD: u64 = 20;
/// A command up to this size is copied into its request, in bytes.
const MAX_COPIED: usize = 256;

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

/// Encodes one request. The numbered proposals must all be of one session, because the request
/// names only that of the first. Either all proposals are resumable, or none.
pub(crate) fn pack(proposals: &[Proposal]) -> pb::Propose {
    let session = proposals.iter().find_map(|p| {
        let Again::Of(sender, _) = &p.again else { return None };
        let SessionId { origin, start, token } = sender.session;
        Some(pb::Session { origin, start, token, settled: sender.settled, applied: Vec::new() })
    });

    let number = |p: &Proposal| if let Again::Of(_, number) = p.again { number } else { 0 };
    let numbers =
        if session.is_some() { proposals.iter().map(number).collect() } else { Vec::new() };
    let keyed = (0..).zip(proposals).filter(|(_, p)| p.keyed).map(|(place, _)| place).collect();
    let is_ordered = proposals.first().is_some_and(|first| first.is_resumable);
    pb::Propose { commands: shared_data(proposals), session, numbers, keyed, is_ordered }
}

/// The first clone of a `Bytes` allocates its reference count, so short commands share one buffer.
fn shared_data(proposals: &[Proposal]) -> Vec<Bytes> {
    let is_copied = |data: &Bytes| data.len() <= MAX_COPIED && proposals.len() > 2;
    let copied = proposals.iter().filter(|p| is_copied(&p.data));
    let mut buffer = BytesMut::with_capacity(copied.map(|p| p.data.len()).sum());
    let share = |Proposal { data, .. }: &Proposal| {
        if !is_copied(data) {
            return data.clone();
        }
        buffer.extend_from_slice(data);
        buffer.split().freeze()
    };
    proposals.iter().map(share).collect()
}

/// Validates the commands of a request, and passes each one with whether it has a key to `admit`.
/// Returns the admitted proposals, and the waiter for the outcomes of all commands. `deadlines`
/// must not end before the commands.
pub(crate) fn unpack(
    request: pb::Propose,
    deadlines: impl Iterator<Item = Deadline>,
    mut admit: impl FnMut(&[u8], bool) -> Result<()>,
) -> (Vec<Proposal>, BatchWaiter<Applied>) {
    let pb::Propose { commands, session, numbers, keyed, is_ordered } = request;
    // The numbers come from the network. If one is invalid, all commands of the request are
    // refused.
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
    let (replies, waiter) = batch::replies(commands.len(), outcomes::outcome_in);
    // A refused command comes again if the response is lost, so no later command may precede it.
    if is_ordered {
        waiter.end_at(|error| error.outcome() == Outcome::NotApplied);
    }
    let numbers_and_deadlines = numbers.zip(deadlines);
    let commands = (0..).zip(commands).zip(numbers_and_deadlines).zip(replies);
    for (((place, data), (number, deadline)), reply) in commands {
        let keyed = keyed.contains(&place);
        let admitted = if !is_possible || keyed && envelope::split_key(&data).is_none() {
            Err(Error::Invalid("malformed sequence number or idempotency key".to_owned()))
        } else {
            admit(&data, keyed)
        };
        if let Err(error) = admitted {
            reply.send(Err(error));
            continue;
        }

        let again = match &sender {
            Some(sender) if number > 0 => Again::Of(sender.clone(), number),
            _ => Again::Never,
        };
        let is_resumable = is_ordered && again != Again::Never;
        proposals.push(Proposal {
            keyed,
            is_resumable,
            ..Proposal::new(data, reply, again, deadline)
        });
    }
    (proposals, waiter)
}

/// Whether the leader has *shed* the last command of a request: it has refused the command because
/// the reply would come too late (R69).
pub(super) fn ends_shed(response: &Answer) -> bool {
    let Answer::Proposed(proposed) = response else { return false };
    let last = proposed.outcomes.last().and_then(|outcome| outcome.kind.as_ref());
    matches!(last, Some(pb::outcome::Kind::Refused(r)) if outcomes::error(r, 0, 0).is_shed())
}

/// Pairs each command of a request with its outcome. `limit` is the local `Config::max_entry_size`.
pub(super) fn answers(
    proposals: Vec<Proposal>,
    response: Result<Answer>,
    limit: u64,
) -> impl Iterator<Item = (Proposal, Result<Applied>)> {
    let mut all = response.and_then(|answer| match answer {
        Answer::Proposed(p) if p.outcomes.len() == proposals.len() => Ok(p.outcomes.into_iter()),
        other => Err(unexpected(other, limit)),
    });
    proposals.into_iter().map(move |proposal| {
        let size = proposal.data.len() as u64;
        let answer = match &mut all {
            Ok(all) => outcomes::applied(all.next().unwrap_or_default(), size, limit),
            // The whole request had no effect. `NoLeader` makes each command be sent again.
            Err(error) if outcomes::may_retry(error) => Err(Error::NoLeader),
            // `Error` is not `Clone`, so each copy is made from its wire form.
            Err(error) => Err(outcomes::error(&outcomes::refuse(error, None), 0, 0)),
        };
        (proposal, answer)
    })
}
