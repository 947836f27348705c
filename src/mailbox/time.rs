//! Sets the agreed time back.
//!
//! The *agreed time* is the timestamp that the leader puts into the log, so that all replicas see
//! the same time. Normally it never goes back, so it stays ahead after wrong clocks are corrected.
//! Only the leader can reset it, and a follower forwards the call.

use super::Mailbox;
use crate::base::pb::response::Kind as Answer;
use crate::call::reply::Reply;
use crate::consensus::node::event::{Applied, Event, TimeEvent};
use crate::consensus::replica::outcomes;
use crate::error::{Error, Result};
use crate::runtime::host::peer_request::Question;

impl Mailbox {
    /// Sets the [agreed time](crate::Context::time) back to the clocks of the quorum, if it is more
    /// than five seconds ahead of them. Otherwise it does nothing, so it is safe to repeat. Correct
    /// the clocks first.
    ///
    /// This is the only case in which the agreed time goes back. Times that your state has stored
    /// since the jump, such as the end of a lease, stay in the future.
    ///
    /// # Errors
    /// `Membership` if the clocks of no quorum agree. After any other error, call it again.
    pub async fn reset_time(&self) -> Result<()> {
        self.ask_leader(|reply| Event::Time(TimeEvent::Reset { reply }), Question::ResetTime).await
    }

    /// Passes an event to this node if it leads, and otherwise asks the leader the same question.
    pub(super) async fn ask_leader(
        &self,
        event: fn(Reply<Applied>) -> Event,
        question: Question,
    ) -> Result<()> {
        // Read linearizably first, so that the leader is known and has applied the timestamps of
        // earlier leaders.
        self.catch_up().await?;
        if self.replica.leads() {
            return self.ask(event).await.map(drop);
        }

        let leader = self.replica.leader().ok_or(Error::NoLeader)?;
        match self.replica.send(&leader, question.encode(), self.timeout).await? {
            Answer::Done(_) => Ok(()),
            // The zeros are the size of the request and its limit, which only `TooLarge` reports.
            Answer::Refused(refused) => self.located(Err(outcomes::error(&refused, 0, 0))),
            _ => Err(Error::unknown("the leader sent an unexpected response")),
        }
    }
}
