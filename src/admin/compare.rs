//! Compares the replicas on request, and reports the known differences.

use std::time::Duration;

use crate::base::lock::lock;
use crate::base::pb::response::Kind as Answer;
use crate::call::retry::Retry;
use crate::consensus::node::event::{ComparisonEvent, Event};
use crate::consensus::node::integrity::comparison::wire;
use crate::consensus::replica::outcomes;
use crate::error::{Error, Result};
use crate::mailbox::{Call, Mailbox};
use crate::runtime::host::peer_request::{Question, reply_in};
use crate::status::comparison::{Comparison, Difference};

impl Mailbox {
    /// Compares the whole state of all members at one log index, which is not older than this call.
    /// The leader also does this periodically: see [`Checks`](crate::Checks). Unlike most periodic
    /// comparisons, this call pauses writes while the leader hashes a large state without a view.
    ///
    /// A [`StateMachine`](crate::StateMachine) takes part by itself, a `Store` if it implements
    /// [`Store::digest`](crate::Store::digest). Each member reads its whole state, so for a large
    /// one, give this call more time with [`Mailbox::with_timeout`].
    ///
    /// On the Mailbox of a node with many groups, it compares only their catalogue. Call it on the
    /// Mailbox of each group, or run `raftctl compare`.
    ///
    /// # Errors
    /// `Timeout` if the deadline passes first; the comparison continues, and a difference then
    /// shows in [`Mailbox::difference`]. `NoLeader` if there was none until then. It is safe to
    /// repeat.
    #[doc(alias = "verify", alias = "consistency_check")]
    pub async fn compare(&self) -> Result<Comparison> {
        self.check_caller()?;
        let mut retry = Retry::on_any_executor(self.replica.config.heartbeat).within(self.timeout);
        loop {
            match self.compare_on_leader(retry.remaining()).await {
                Err(Error::NotLeader { .. } | Error::NoLeader | Error::Unreachable { .. }) => {
                    if !retry.wait().await {
                        return self.explain(Err(Error::Timeout));
                    }
                }
                result => return result,
            }
        }
    }

    /// One attempt: runs the comparison here if this node leads, and otherwise asks the leader.
    /// Without a known leader it also goes to this node's own event loop.
    fn compare_on_leader(&self, timeout: Duration) -> Call<'_, Comparison> {
        Box::pin(async move {
            let leader = self.replica.leader().filter(|_| !self.replica.leads());
            let Some(leader) = leader else {
                return self
                    .replica
                    .ask(timeout, |reply| Event::Comparison(ComparisonEvent::Compare { reply }))
                    .await;
            };

            let request = Question::Compare(timeout).encode();
            let answer = match self.replica.send(&leader, request, timeout).await {
                // A comparison changes nothing, so a lost request is safe to repeat. `NotLeader`
                // makes the caller do that.
                Err(Error::Unknown { .. }) => return Err(Error::NotLeader { leader: None }),
                answer => answer?,
            };

            let report = match answer {
                Answer::Refused(refused) => return Err(outcomes::error(&refused, 0, 0)),
                other => reply_in(other),
            };
            report.and_then(|report| wire::decode(&report)).ok_or_else(|| {
                Error::not_ready(format!(
                    "the leader, node {}, has sent an unexpected response",
                    leader.id
                ))
            })
        })
    }

    /// The members whose replies or states are known to differ, if any. Every member learns of a
    /// difference from the leader, and reports it in its health until a comparison finds that it
    /// is gone, also across restarts.
    #[doc(alias = "divergence")]
    pub fn difference(&self) -> Option<Difference> {
        lock(&self.replica.replicas).difference.clone()
    }
}
