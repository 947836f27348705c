//! Proposes many commands in order.

use bytes::Bytes;

use super::Mailbox;
use crate::call::reply::Waiter;
use crate::call::reply::clock::Time;
use crate::consensus::node::event::{Again, Applied, Event, Proposal};
use crate::error::{Error, Result};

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
        let deadline = Time::now() + self.timeout;
        let mut outcomes = Vec::with_capacity(commands.len());
        let mut in_doubt = false;
        while let Some(rest) = commands.get(outcomes.len()..).filter(|rest| !rest.is_empty()) {
            // After an unknown outcome, send no more: that command may still be applied, and must
            // not come after a later one.
            if in_doubt || (!outcomes.is_empty() && Time::now() >= deadline) {
                let error = || if in_doubt { Error::Dropped } else { Error::Timeout };
                outcomes.extend(rest.iter().map(|_| Err(error())));
                break;
            }
            for waiter in self.post_in_order(rest) {
                let left = deadline.saturating_duration_since(Time::now());
                let outcome = async { Ok(self.await_proposal(waiter?, left).await?.data) }.await;
                in_doubt |= outcome.as_ref().is_err_and(Error::outcome_unknown);
                outcomes.push(outcome);
            }
        }
        outcomes
    }

    /// Submits a prefix of `commands` to the node as one event: as many as its limits admit.
    /// Returns a waiter or an error for each, and at least one.
    fn post_in_order(&self, commands: &[Bytes]) -> Vec<Result<Waiter<Applied>>> {
        let mut proposals = Vec::new();
        let mut waiters = Vec::new();
        for data in commands {
            match self.check(data).and_then(|()| self.admit(data)) {
                Ok((reply, waiter)) => {
                    let data = data.clone();
                    proposals.push(Proposal { data, keyed: false, reply, again: Again::Never });
                    waiters.push(Ok(waiter));
                }
                // The rest is posted once these commands are answered, which frees their permits.
                Err(Error::Overloaded { .. }) if !proposals.is_empty() => break,
                Err(error) => {
                    self.replica.metrics().proposal_ended(Some(&error));
                    waiters.push(Err(error));
                }
            }
        }
        self.replica.inbox.request(Event::ProposeAll(proposals));
        waiters
    }
}
