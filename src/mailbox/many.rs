//! Proposes many commands in order.

use std::time::Duration;

use bytes::Bytes;

use super::Mailbox;
use crate::call::reply::clock::Time;
use crate::call::reply::{Reply, Waiter};
use crate::consensus::node::event::{Again, Applied, Event, Proposal};
use crate::error::{Error, Result};

/// An upper bound for the bytes of a command besides its data, in a request and in the response.
const COMMAND_OVERHEAD: u64 = 64;

impl Mailbox {
    /// Replicates many commands at once; each has an outcome of its own. Those that are applied are
    /// applied in this order, whichever node is called. Commands of other calls may come between
    /// them.
    ///
    /// To keep their order, they are sent once: if the leader fails, the outcome of some may be
    /// unknown. Commands that were not sent by then fail with `Dropped`. One deadline holds for the
    /// whole call.
    pub async fn propose_many<M: Into<Bytes>>(
        &self,
        messages: impl IntoIterator<Item = M>,
    ) -> Vec<Result<Vec<u8>>> {
        let commands: Vec<Bytes> = messages.into_iter().map(Into::into).collect();
        let mut call = InOrder::new(&commands, self.timeout);
        let admit = |data: &Bytes| self.check(data).and_then(|()| self.admit(data));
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

/// A call with ordered commands, on a node with or without a replica. They are sent in parts, each
/// after the outcomes of the one before.
pub(crate) struct InOrder<'a> {
    commands: &'a [Bytes],
    began: Time,
    timeout: Duration,
    in_doubt: bool,
    pub(crate) outcomes: Vec<Result<Vec<u8>>>,
}

/// Commands that are sent together.
pub(crate) struct Part {
    pub(crate) proposals: Vec<Proposal>,
    /// For each command its waiter, or why it is refused.
    pub(crate) waiters: Vec<Result<Waiter<Applied>>>,
}

type Admitted = Result<(Reply<Applied>, Waiter<Applied>)>;

impl<'a> InOrder<'a> {
    pub(crate) fn new(commands: &'a [Bytes], timeout: Duration) -> Self {
        let outcomes = Vec::with_capacity(commands.len());
        Self { commands, began: Time::now(), timeout, in_doubt: false, outcomes }
    }

    pub(crate) fn left(&self) -> Duration {
        self.timeout.saturating_sub(self.began.elapsed())
    }

    /// As many of the next commands as the limits admit, and at least one. None if every command
    /// has its outcome.
    pub(crate) fn next_part(
        &mut self,
        max_bytes: u64,
        admit: &(dyn Fn(&Bytes) -> Admitted + Sync),
    ) -> Option<Part> {
        let rest = self.commands.get(self.outcomes.len()..).filter(|rest| !rest.is_empty())?;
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
        for data in rest {
            bytes += data.len() as u64 + COMMAND_OVERHEAD;
            if bytes > max_bytes && !proposals.is_empty() {
                break;
            }
            match admit(data) {
                Ok((reply, waiter)) => {
                    let data = data.clone();
                    proposals.push(Proposal { data, keyed: false, reply, again: Again::Never });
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
        self.outcomes.push(result.map(|applied| applied.data));
    }
}
