//! Brings a call that only the leader can carry out, and that returns no value, to the leader.

use super::Mailbox;
use crate::base::pb::response::Kind as Answer;
use crate::call::reply::Reply;
use crate::consensus::node::event::{Applied, Event};
use crate::consensus::replica::outcomes;
use crate::error::{Error, Result};
use crate::runtime::host::peer_request::Question;

impl Mailbox {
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
