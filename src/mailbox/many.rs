//! Proposes many commands in order.
//!
//! A long list would exceed the node's limits on pending requests, so it is sent in *parts*. The
//! next part is sent only when every command of the previous one has its outcome, which keeps the
//! order. With the default limits, a part has at most 16,384 commands and 16 MiB.
//!
//! `InOrder` cuts the parts and collects the outcomes. `Mailbox::propose_many` uses it, and so does
//! the router of groups.

use std::time::Duration;

use bytes::Bytes;

use super::Mailbox;
use crate::call::reply::clock::Time;
use crate::call::reply::{Reply, Waiter};
use crate::consensus::node::event::{Again, Applied, Event, Proposal};
use crate::error::{Error, Result, legacy};
use crate::runtime::host::Host;
use crate::types::deadline::Deadline;

/// An upper bound for the bytes of a command besides its data, in a request and in the response.
const COMMAND_OVERHEAD: u64 = 64;
/// The node's limits on pending requests and bytes are divided by this number to give the limits of
/// a part. So other callers still find room on this node and on the leader. A higher number would
/// cost more round trips, one for each part.
const PARTS_PER_LIMIT: u64 = 4;

impl Mailbox {
    /// Replicates many commands at once; each has an outcome of its own. Those that are applied are
    /// applied in this order, whichever node is called. Commands of other calls may come between
    /// them.
    ///
    /// If the leader fails, the list continues under the next one, like a single command. One
    /// deadline holds for the whole call. If the Store cannot apply all commands by then, the rest of
    /// the list fails with `Overloaded`. After an unknown outcome, commands that were not sent yet
    /// fail with `Dropped`.
    ///
    /// While the cluster uses protocol version 8, a list is sent only once, so the failure of a
    /// leader can leave outcomes unknown.
    pub async fn propose_many<M: Into<Bytes>>(
        &self,
        messages: impl IntoIterator<Item = M>,
    ) -> Vec<Result<Vec<u8>>> {
        let commands: Vec<Bytes> = messages.into_iter().map(Into::into).collect();
        let mut call = InOrder::new(&commands, self.timeout, &self.replica.host);
        let admit = |data: &Bytes| self.check(data).and_then(|()| self.admit(data));
        // `u64::MAX`: this caller adds no limit of its own to the bytes of a part.
        while let Some(Part { proposals, waiters }) = call.next_part(u64::MAX, &admit) {
            self.replica.inbox.request(Event::ProposeAll(proposals));
            for waiter in waiters {
                let waiter = waiter.inspect_err(|e| self.replica.metrics().proposal_ended(Some(e)));
                let result = async { self.await_proposal(waiter?, call.left()).await }.await;
                call.record(result);
            }
        }
        call.outcomes
    }
}

/// The progress of one call that proposes a list of commands. It sends nothing itself, so it also
/// works on a node that has no replica of the group.
pub(crate) struct InOrder<'a> {
    commands: &'a [Bytes],
    began: Time,
    timeout: Duration,
    deadline: Deadline,
    /// The most commands and bytes in a part.
    max_commands: usize,
    max_bytes: u64,
    /// Whether a command has ended with an unknown outcome.
    in_doubt: bool,
    /// Whether a command was refused because the Store would have applied it too late (R69).
    is_shed: bool,
    /// The outcomes so far, in the order of the commands.
    pub(crate) outcomes: Vec<Result<Vec<u8>>>,
}

/// Commands that are sent together.
pub(crate) struct Part {
    pub(crate) proposals: Vec<Proposal>,
    /// For each command its waiter, or why it is refused.
    pub(crate) waiters: Vec<Result<Waiter<Applied>>>,
}

/// The two ends of the channel for a command's outcome, or why the command is refused.
type Admitted = Result<(Reply<Applied>, Waiter<Applied>)>;

impl<'a> InOrder<'a> {
    pub(crate) fn new(commands: &'a [Bytes], timeout: Duration, host: &Host) -> Self {
        let max_commands = (host.config.max_pending_requests / PARTS_PER_LIMIT).max(1);
        Self {
            commands,
            began: Time::now(),
            timeout,
            deadline: host.deadline(timeout),
            max_commands: usize::try_from(max_commands).unwrap_or(usize::MAX),
            max_bytes: host.config.max_uncommitted_size / PARTS_PER_LIMIT,
            in_doubt: false,
            is_shed: false,
            outcomes: Vec::with_capacity(commands.len()),
        }
    }

    /// The time until the deadline of the call.
    pub(crate) fn left(&self) -> Duration {
        self.timeout.saturating_sub(self.began.elapsed())
    }

    /// Builds the next part: as many of the remaining commands as the limits allow, and at least
    /// one. `max_bytes` is a further limit of the caller, and `admit` reserves room for one
    /// command.
    ///
    /// Returns None once every command has its outcome. If no more may be sent, it first gives each
    /// remaining command an error.
    ///
    /// The caller must [`record`](Self::record) an outcome for each waiter of a part, in order,
    /// before it asks for the next part.
    pub(crate) fn next_part(
        &mut self,
        max_bytes: u64,
        admit: &(dyn Fn(&Bytes) -> Admitted + Sync),
    ) -> Option<Part> {
        let rest = self.commands.get(self.outcomes.len()..).filter(|rest| !rest.is_empty())?;

        // The Store was too busy for a command. A later part might be accepted, and the applied
        // commands would then have a hole in their middle. So the rest is refused too (R69).
        if self.is_shed {
            self.outcomes.extend(rest.iter().map(|_| Err(Error::shed())));
            return None;
        }

        // After an unknown outcome, send no more: that command may still be applied, and must not
        // come after a later one.
        if self.in_doubt || self.left().is_zero() {
            let error = || if self.in_doubt { Error::Dropped } else { Error::Timeout };
            self.outcomes.extend(rest.iter().map(|_| Err(error())));
            return None;
        }

        let mut proposals = Vec::new();
        let mut waiters = Vec::new();
        let mut bytes = 0;
        for data in rest.iter().take(self.max_commands) {
            bytes += data.len() as u64 + COMMAND_OVERHEAD;
            if bytes > max_bytes.min(self.max_bytes) && !proposals.is_empty() {
                break;
            }
            match admit(data) {
                Ok((reply, waiter)) => {
                    let proposal =
                        Proposal::new(data.clone(), reply, Again::Allowed, self.deadline);
                    proposals.push(Proposal { is_resumable: true, ..proposal });
                    waiters.push(Ok(waiter));
                }
                // The rest is sent once these commands are answered, which frees their permits.
                Err(Error::Overloaded { .. }) if !proposals.is_empty() => break,
                Err(error) => waiters.push(Err(error)),
            }
        }
        Some(Part { proposals, waiters })
    }

    /// Takes the outcome of the next command.
    pub(crate) fn record(&mut self, result: Result<Applied>) {
        self.in_doubt |= result.as_ref().is_err_and(Error::outcome_unknown);
        self.is_shed |= result.as_ref().is_err_and(Error::is_shed);
        self.outcomes.push(result.map(|applied| applied.data).map_err(legacy::for_caller));
    }
}
