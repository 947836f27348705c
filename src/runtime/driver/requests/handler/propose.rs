//! Handles the commands that a follower forwards.

use tokio::time::Instant;

use super::PeerHandler;
use crate::base::pb;
use crate::base::pb::response::Kind as Answer;
use crate::call::reply::{Reply, Waiter};
use crate::consensus::node::event::{Applied, Event};
use crate::consensus::replica::forward::commands;
use crate::consensus::replica::outcomes;
use crate::error::Result;
use crate::runtime::driver::spans;

impl PeerHandler {
    pub(super) async fn propose(&self, propose: pb::Propose) -> Answer {
        let origin = propose.session.as_ref().map_or(0, |session| session.origin);
        let (proposals, waiters) =
            commands::unpack(propose, |data, keyed| self.admit_command(data, keyed));
        // A request without commands is a probe.
        if waiters.is_empty() {
            return Answer::Proposed(pb::Proposed::default());
        }
        self.replica.inbox.request(Event::ProposeAll(proposals));
        let deadline = Instant::now() + self.replica.config.request_timeout;
        let mut outcomes = Vec::with_capacity(waiters.len());
        let span = spans::lead(&self.replica, origin);
        // The last command is answered last, so this task wakes up once and needs one timer.
        for waiter in waiters.into_iter().rev() {
            let result = async {
                let mut waiter = waiter?;
                match waiter.answer() {
                    Some(answer) => answer,
                    None => waiter.wait(deadline.saturating_duration_since(Instant::now())).await,
                }
            }
            .await;
            spans::ended(&span, &result);
            let hint = if result.is_ok() { None } else { self.replica.hint() };
            outcomes.push(outcomes::outcome(result, hint));
        }
        outcomes.reverse();
        outcomes::proposed(outcomes, self.replica.config.message_size())
    }

    fn admit_command(&self, data: &[u8], keyed: bool) -> Result<(Reply<Applied>, Waiter<Applied>)> {
        if keyed {
            self.replica.key_tracking.check()?;
        }
        self.replica.admit_command(data)
    }
}
