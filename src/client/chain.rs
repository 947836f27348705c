//! Proposes many commands in order, many at a time (R68).
//!
//! The commands that travel together are a *chain*: each key names the one before it, and the
//! replicas refuse a command unless that one was applied. So the order does not depend on the
//! network, on a node, or on which attempts are lost.
//!
//! Invariants:
//! - A chain begins only when every earlier command has a known outcome.
//! - After a refusal the rest of a chain can never be applied, so it gets new keys.
//! - After an unknown outcome it keeps its keys and its `since`, until each command has a reply.

use std::collections::VecDeque;
use std::pin::pin;
use std::sync::Arc;

use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use super::Calls;
use super::batcher::{Batch, Request, outcome};
use super::failure::Failure;
use super::nodes::Node;
use super::retries::{self, Attempt, Doubt, Effect};
use crate::error::{Error, Result};
use crate::state::typed::remote::{Encoded, Replies};
use crate::store::idempotency::generated::new_key;
use crate::types::generated_key::chained;

/// Fewer commands are sent alone.
const SHORTEST: usize = 2;

/// One call of `propose_many`.
struct Progress {
    replies: Replies,
    /// The keys of the next commands, if they were sent and may have been applied.
    keys: VecDeque<Vec<u8>>,
    /// The attempt that has left those in doubt.
    doubt: Option<Doubt>,
    /// The most commands in the next chain. It follows what gets through, because the rest of a
    /// broken chain is sent in vain. 0 if the cluster takes no chains.
    window: usize,
}

impl Calls {
    pub(super) async fn propose_many(&self, commands: Vec<Encoded>) -> Replies {
        let began = Instant::now();
        let mut progress = Progress {
            replies: Vec::with_capacity(commands.len()),
            keys: VecDeque::new(),
            doubt: None,
            window: commands.len(),
        };
        let mut calls = self.current();
        while let Some(rest @ [_, ..]) = commands.get(progress.replies.len()..) {
            // Commands in doubt stay with the group that may have applied them.
            if progress.doubt.is_none() {
                calls = self.current();
            }
            if progress.try_chain(&calls.rest(began), rest).await.is_some() {
                continue;
            }
            // The ordinary retries find a node that works, or the error to report.
            let Some(command) = commands.get(progress.replies.len()) else { break };
            let reply = progress.send_alone(&calls.rest(began), command).await;
            let is_unknown = reply.as_ref().is_err_and(Error::outcome_unknown);
            progress.finish(reply);
            // That command may still be applied, and must not follow a later one.
            if is_unknown {
                break;
            }
        }
        let Progress { mut replies, keys, .. } = progress;
        let reason = "it was sent together with an earlier command whose outcome is unknown";
        replies.extend(keys.iter().map(|_| Err(Error::unknown(reason))));
        replies.resize_with(commands.len(), || Err(Error::Dropped));
        replies
    }
}

impl Progress {
    /// Records the outcome of the next command.
    fn finish(&mut self, reply: Result<Vec<u8>>) {
        self.replies.push(reply);
        self.keys.pop_front();
        if self.keys.is_empty() {
            self.doubt = None;
        }
    }

    async fn send_alone(&self, calls: &Calls, command: &Encoded) -> Result<Vec<u8>> {
        let answer = match self.keys.front() {
            Some(key) => calls.send_command(key, command, self.doubt.clone()).await?,
            None if calls.timeout.is_zero() => return Err(Error::Timeout),
            None => calls.propose(&new_key()?, command).await?,
        };
        Ok(answer.data)
    }

    /// Makes one attempt with the first of these commands. None if the next one must go alone.
    async fn try_chain(&mut self, calls: &Calls, commands: &[Encoded]) -> Option<()> {
        let available = if self.doubt.is_some() { self.keys.len() } else { commands.len() };
        let commands = commands.get(..available.min(self.window))?;
        let time = retries::first_patience(calls.timeout).min(calls.timeout);
        if commands.len() < SHORTEST || time.is_zero() {
            return None;
        }
        let began = Instant::now();
        let ready = async {
            if calls.needs_index() {
                calls.fetch_index().await?;
            }
            retries::choose(calls, Effect::Writes, 0, began + calls.timeout).await
        };
        let (node, _permit) = timeout_at(began + time, ready).await.ok()?.ok()?;
        let before = self.replies.len();
        let result = self.send_chain(&calls.rest(began), &node, commands).await;
        if self.doubt.is_none() {
            self.keys.clear();
        }
        if self.window > 0 {
            self.window = SHORTEST.max(2 * (self.replies.len() - before));
        }
        result
    }

    /// Sends as many commands as fit, and takes their outcomes up to the first one that fails.
    async fn send_chain(
        &mut self,
        calls: &Calls,
        node: &Arc<Node>,
        commands: &[Encoded],
    ) -> Option<()> {
        let deadline = Instant::now() + calls.timeout;
        let time = retries::first_patience(calls.timeout).min(calls.timeout);
        let since = self.doubt.as_ref().map_or_else(|| calls.committed(), |(since, _)| *since);
        let attempt = Attempt::new(node, time, since);
        let mut batch = Batch::default();
        let mut sent = Vec::new();
        let first = new_key().ok()?;
        for (position, command) in (0..u16::MAX).zip(commands) {
            let in_doubt = self.keys.get(usize::from(position)).cloned();
            let key = in_doubt.unwrap_or_else(|| chained(&first, position));
            let request = Request::Command(calls.command_request(&attempt, &key, command));
            if !node.chains.fits(&batch, &request) {
                break;
            }
            let Some(permit) = calls.nodes.permits.try_take(calls.group_id()) else { break };
            let (caller, receiver) = oneshot::channel();
            batch.add(&request, caller);
            sent.push((receiver, permit));
            if self.doubt.is_none() {
                self.keys.push_back(key);
            }
        }
        if sent.len() < SHORTEST {
            return None;
        }
        node.chains.send(batch, None);

        let mut abandoned = pin!(retries::supervise(calls, node, time, time, deadline));
        for (receiver, _permit) in sent {
            let result = tokio::select! {
                biased;
                received = outcome(receiver) => match received {
                    Some(result) => result.map_err(|status| node.failure(&status)),
                    None => {
                        self.window = 0;
                        return None;
                    }
                },
                error = &mut abandoned => Err(Failure::from(error)),
            };
            calls.note_outcome(&result);
            match result {
                Ok(answer) => self.finish(Ok(answer.data)),
                Err(Failure::Applied(error, _)) => self.finish(Err(error)),
                Err(failure) => return self.broken(calls, &attempt, failure),
            }
        }
        Some(())
    }

    /// Takes the failure of the next command. None if that must go alone.
    fn broken(&mut self, calls: &Calls, attempt: &Attempt, failure: Failure) -> Option<()> {
        let is_final = retries::is_final(&failure, self.doubt.is_some());
        if let Failure::KeyExpired(index) = failure {
            calls.saw_committed(index);
        }
        match Error::from(failure) {
            // The lookup of the handle may have been stale.
            Error::NoSuchGroup { .. } => None,
            error if is_final => {
                self.finish(Err(error));
                Some(())
            }
            error if error.outcome_unknown() => {
                calls.nodes.leave(&attempt.node);
                self.doubt.get_or_insert_with(|| (attempt.since, retries::reason_of(error)));
                None
            }
            _ => None,
        }
    }
}
