//! Takes the commands that a follower forwards.

use std::collections::BTreeSet;
use std::sync::Arc;

use tokio::time::Instant;

use super::PeerHandler;
use crate::driver::metrics::spans;
use crate::error::{Error, Result};
use crate::node::envelope;
use crate::node::event::{Again, Applied, Event, Proposal};
use crate::pb::response::Kind as Answer;
use crate::pb::{self, Session};
use crate::replica::outcomes;
use crate::reply::{Reply, Waiter};
use crate::types::sessions::{self, Sender, SessionId};

impl PeerHandler {
    pub(super) async fn propose(&self, propose: pb::Propose) -> Answer {
        let numbers = propose.numbers.iter().copied().chain(std::iter::repeat(0));
        let sender = propose.session.as_ref().map(|s| {
            let session = SessionId { origin: s.origin, start: s.start, token: s.token };
            Arc::new(Sender { session, settled: s.settled })
        });
        let again = |number| match &sender {
            Some(sender) if number > 0 => Again::Of(sender.clone(), number),
            _ => Again::Never,
        };
        let possible = propose.session.iter().all(|s| {
            let Session { origin, start, token, settled, .. } = *s;
            let run = |first| pb::Run { origin, start, token, settled, first, count: 1 };
            propose.numbers.iter().all(|n| *n == 0 || sessions::is_possible(&run(*n)))
        });
        let keyed: BTreeSet<u64> = propose.keyed.into_iter().map(u64::from).collect();
        let mut proposals = Vec::with_capacity(propose.commands.len());
        let waiters: Vec<Result<Waiter<Applied>>> = (0..)
            .zip(propose.commands)
            .zip(numbers)
            .map(|((place, data), number)| {
                let keyed = keyed.contains(&place);
                if !possible || keyed && envelope::split_key(&data).is_none() {
                    let reason = "a command with an impossible number or key".to_owned();
                    return Err(Error::Invalid(reason));
                }
                let (reply, waiter) = self.admit_command(&data, keyed)?;
                proposals.push(Proposal { data, keyed, reply, again: again(number) });
                Ok(waiter)
            })
            .collect();
        // A request without commands is a probe.
        if waiters.is_empty() {
            return Answer::Proposed(pb::Proposed::default());
        }
        self.shared.inbox.request(Event::ProposeAll(proposals));
        let deadline = Instant::now() + self.shared.config.request_timeout;
        let mut outcomes = Vec::with_capacity(waiters.len());
        let span = spans::lead(&self.shared, propose.session.as_ref().map_or(0, |s| s.origin));
        for waiter in waiters {
            let left = deadline.saturating_duration_since(Instant::now());
            let result = match waiter {
                Ok(waiter) => waiter.wait(left).await,
                Err(e) => Err(e),
            };
            spans::ended(&span, &result);
            outcomes.push(outcomes::outcome(result, self.hint()));
        }
        outcomes::proposed(outcomes, self.shared.config.message_size())
    }

    fn admit_command(&self, data: &[u8], keyed: bool) -> Result<(Reply<Applied>, Waiter<Applied>)> {
        if keyed {
            self.shared.keeper.check()?;
        }
        let size = data.len() as u64;
        let limit = self.shared.config.max_entry_size;
        if size > limit {
            return Err(Error::TooLarge { size, limit });
        }
        self.shared.admit(size)
    }
}
