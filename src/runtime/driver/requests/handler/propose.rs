//! Handles the commands that a follower or a router forwards.
//!
//! Not every command comes with the deadline of its caller. So this node waits for the outcomes for
//! as long as it can learn them, and the permits bound the waiting requests.

use super::PeerHandler;
use crate::base::pb;
use crate::base::pb::response::Kind as Answer;
use crate::call::reply::admission::Permit;
use crate::call::reply::batch::BatchWaiter;
use crate::call::reply::clock;
use crate::consensus::node::event::{Applied, Event};
use crate::consensus::replica::forward::{self, commands, deadlines};
use crate::consensus::replica::outcomes;
use crate::error::{Error, Result};
use crate::runtime::driver::spans;
use crate::status::gate::{Call, Verdict};
use crate::types::deadline::Deadline;

/// For how many request timeouts a leader holds a command without a deadline. The caller's node
/// cannot cancel a request of a group, so without a bound, abandoned commands would pile up.
const HELD_TIMEOUTS: u32 = 6;

impl PeerHandler {
    /// Posts the commands to the inbox, and responds with their outcomes. `order` holds the encoded
    /// deadlines of their callers.
    pub(super) async fn propose(&self, propose: pb::Propose, order: &[u8]) -> Answer {
        // A request without commands is a probe.
        if propose.commands.is_empty() {
            return Answer::Proposed(pb::Proposed::default());
        }

        let origin = propose.session.as_ref().map_or(0, |session| session.origin);
        let mut permit = self.replica.admission.empty_permit();
        let deadlines = deadlines::decode(order, self.replica.host.uptime());
        let deadlines = deadlines.take(propose.commands.len());
        let admit = |data: &[u8], keyed| self.admit_command(&mut permit, data, keyed);
        let (proposals, waiter) = commands::unpack(propose, deadlines.clone(), admit);
        waiter.hold(permit);
        self.replica.inbox.request(Event::ProposeAll(proposals));

        let span = spans::lead(&self.replica, origin);
        let mut outcomes = self.await_outcomes(waiter, deadlines).await;
        // Add the leader's address to each refusal that names no leader (id 0).
        for outcome in &mut outcomes {
            if !span.is_none() {
                spans::ended(&span, &outcomes::applied(outcome.clone(), 0, 0));
            }
            if let Some(pb::outcome::Kind::Refused(refused)) = &mut outcome.kind
                && refused.leader_id == 0
                && let Some(leader) = self.replica.leader()
            {
                refused.leader_id = leader.id;
                refused.leader_addr = leader.addr;
            }
        }
        outcomes::proposed(outcomes, self.replica.config.message_size())
    }

    /// Waits for the outcomes of the commands. After each `Config::request_timeout`, it checks
    /// whether waiting is still useful, and otherwise answers without the missing outcomes.
    async fn await_outcomes(
        &self,
        mut waiter: BatchWaiter<Applied>,
        deadlines: impl Iterator<Item = Deadline> + Clone,
    ) -> Vec<pb::Outcome> {
        let period = self.replica.config.request_timeout;
        let mut timeouts: u32 = 0;
        loop {
            if let Some(outcomes) = clock::timeout(period, waiter.wait()).await {
                return outcomes;
            }

            timeouts = timeouts.saturating_add(1);
            // The callers may have gone long ago. If a caller still waits, its node repeats the
            // command.
            if !waiter.has_begun() && !self.may_be_held(deadlines.clone(), timeouts) {
                return waiter.give_up("the command was appended as its request ended");
            }
            let obstacle = forward::obstacle(&self.replica.status.borrow());
            if let Some(reason) = obstacle {
                return waiter.give_up(reason);
            }
        }
    }

    /// Whether one of these commands must keep its place in the leader's queue (R69). A command
    /// does so until its deadline. Without a deadline, it does so while this leader's Store has
    /// work, for at most `HELD_TIMEOUTS`. If the request ended instead, its sender would repeat the
    /// command, which would start at the end of the queue every time.
    fn may_be_held(&self, mut deadlines: impl Iterator<Item = Deadline>, timeouts: u32) -> bool {
        let now = self.replica.host.uptime();
        let status = self.replica.status.borrow();
        let is_working = status.is_leader() && status.applied < status.commit;
        let keeps_unknown = is_working && timeouts < HELD_TIMEOUTS;
        deadlines.any(|at| at.is_ahead(now) || (at == Deadline::UNKNOWN && keeps_unknown))
    }

    fn admit_command(&self, permit: &mut Permit, data: &[u8], keyed: bool) -> Result<()> {
        if keyed {
            self.replica.key_tracking.check()?;
        }
        let size = data.len() as u64;
        let limit = self.replica.config.max_entry_size;
        if size > limit {
            return Err(Error::TooLarge { size, limit });
        }
        self.replica.admit(Call::Write)?;
        if let Some(refusal) = self.replica.find(Call::Write, Verdict::Waits)
            && refusal.ends_writes_of_leader()
            && self.replica.leads()
        {
            return Err(refusal.into());
        }
        permit.extend(size)
    }
}
