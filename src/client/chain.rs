//! Proposes many commands in order, many at a time (R68).
//!
//! The commands that travel together are a *chain*: each key names the one before it, and the
//! replicas refuse a command unless that one was applied. So the order does not depend on the
//! network, on a node, or on which attempts are lost.
//!
//! `Calls::propose_many` repeats these steps until each command has a result:
//! 1. Send the next commands as a chain, in a single attempt, and record their replies in order.
//! 2. If the chain has stopped at a command, send that command alone, with the ordinary retries.
//!
//! A command that was sent in a chain and has no result yet is a *link*. A link is *in doubt* if
//! one of its attempts may have been applied. Suppose that A, B and C are sent, and the connection
//! breaks after the reply to A. B and C remain as links in doubt. B is retried alone under its key,
//! and then C. If B is instead *refused for good*, so that no attempt of it can be applied, its
//! error is its result, and C begins anew with another key.
//!
//! Invariants:
//! - A chain begins only when every earlier command has a known outcome.
//! - A command keeps its key for all attempts, because a proxy may repeat a request unnoticed.
//! - Only when a command is refused for good does the rest of its chain get new keys. It can then
//!   never be applied under the old ones.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures::FutureExt;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until, timeout_at};

use super::Calls;
use super::batcher::Answered;
use super::batcher::{self, Batch, MAX_CHAIN_BYTES, Request, outcome};
use super::failure::Failure;
use super::key::Key;
use super::nodes::Node;
use super::retries::{self, Attempt, Doubt, Effect};
use super::supervision::{patience, supervise};
use crate::error::{Error, Outcome, Result};
use crate::state::typed::remote::{Encoded, Replies};
use crate::store::idempotency::generated::new_key;
use crate::types::Index;
use crate::types::generated_key::chained;

/// The fewest commands in a chain. A single command is sent alone.
const SHORTEST: usize = 2;
/// The most commands in the first chain, while the speed of the link and the Store is unknown.
const FIRST_WINDOW: usize = 64;

/// A command that was sent in a chain, and has no outcome yet.
struct Link {
    key: Key<'static>,
    /// Set once an attempt of the command may have been applied.
    doubt: Option<Doubt>,
}

/// The state of one call of `propose_many`.
struct Progress {
    /// The results of the first commands, in order. Its length is the position of the next command.
    replies: Replies,
    /// The commands that follow those in `replies`, as far as they were sent in a chain.
    links: VecDeque<Link>,
    /// The most commands in the next chain: twice as many as the last chain has finished, and at
    /// least `SHORTEST`. The commands after a break in a chain are sent in vain, so chains stay
    /// short while they break. It is 0 once a node or a proxy has refused the method, after which
    /// every command is sent alone.
    window: usize,
}

impl Calls {
    pub(super) async fn propose_many(&self, commands: Vec<Encoded>) -> Replies {
        let began = Instant::now();
        let mut progress = Progress {
            replies: Vec::with_capacity(commands.len()),
            links: VecDeque::new(),
            window: self.nodes.window.load(Relaxed).max(FIRST_WINDOW),
        };

        let mut calls = self.current();
        while let Some(rest @ [_, ..]) = commands.get(progress.replies.len()..) {
            if progress.is_shed() {
                break;
            }
            // The handle may have switched to a newer group of the same name. Links must stay with
            // the group that may have applied them, so the switch is followed only without links.
            if progress.links.is_empty() {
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

        // The loop may have ended early. Links in doubt then have an unknown outcome, and all other
        // remaining commands were certainly not applied.
        let unsent = if progress.is_shed() { Error::shed } else { || Error::Dropped };
        let Progress { mut replies, links, .. } = progress;
        let reason = "it was sent together with an earlier command whose outcome is unknown";
        replies.extend(links.iter().map(|link| match link.doubt {
            Some(_) => Err(Error::unknown(reason)),
            None => Err(unsent()),
        }));
        replies.resize_with(commands.len(), || Err(unsent()));
        replies
    }

    /// Retries the first link alone, under its key, until the timeout.
    ///
    /// Returns None if the command was never applied, and the replicas refuse its key. They do so
    /// if they do not know the key before it in the chain, so the command needs a new key.
    async fn retry_link(
        &self,
        link: &Link,
        command: &Encoded,
    ) -> Option<Result<Answered, Failure>> {
        let send = |attempt: Attempt| async move {
            let in_doubt = attempt.in_doubt;
            match self.attempt_command(attempt, &link.key, command).await {
                Err(Failure::KeyExpired(index)) if !in_doubt => {
                    self.saw_committed(index);
                    Ok(None)
                }
                result => result.map(Some),
            }
        };
        let doubt = link.doubt.clone();
        let result = retries::call(self, Effect::Writes, command.bytes.len(), doubt, send).await;
        let result = result.transpose()?;
        self.note_outcome(&result);
        Some(result)
    }
}

impl Progress {
    /// Whether the leader has refused the last command because its Store is overloaded. The rest is
    /// then not sent, because the list would get a hole (R69).
    fn is_shed(&self) -> bool {
        self.replies.last().is_some_and(|reply| reply.as_ref().is_err_and(Error::is_shed))
    }

    /// Records the outcome of the next command.
    fn finish(&mut self, reply: Result<Vec<u8>>) {
        self.links.pop_front();
        self.replies.push(reply);
    }

    /// Sends the next command alone, with retries. A link keeps its key unless that key is refused.
    async fn send_alone(&mut self, calls: &Calls, command: &Encoded) -> Result<Vec<u8>> {
        let began = Instant::now();
        if let Some(link) = self.links.front() {
            let retried = calls.retry_link(link, command).await;
            match retried {
                // The command was not applied, and is proposed below with a new key. After
                // `NoSuchGroup`, that call may find a newer group of the same name.
                None | Some(Err(Failure::Error(Error::NoSuchGroup { .. }))) => self.links.clear(),
                // The command is refused for good, so the keys of the later links are useless.
                Some(Err(Failure::Error(error))) if !error.outcome_unknown() => {
                    self.links.clear();
                    return Err(error);
                }
                Some(result) => return Ok(result?.data),
            }
        }

        let rest = calls.rest(began);
        if rest.timeout.is_zero() {
            return Err(Error::Timeout);
        }
        Ok(rest.propose(&Key::generated(&new_key()?), command).await?.data)
    }

    /// Makes one attempt to send a chain from the start of `commands`. Returns None if the next
    /// command must be sent alone: the chain would be too short, no node is ready in time, or the
    /// attempt has left a command without a result.
    async fn try_chain(&mut self, calls: &Calls, commands: &[Encoded]) -> Option<()> {
        // While links remain, only they are sent. New commands wait for a chain of their own.
        let available = if self.links.is_empty() { commands.len() } else { self.links.len() };
        let commands = commands.get(..available.min(self.window))?;
        let time = patience(calls.timeout).min(calls.timeout);
        if commands.len() < SHORTEST || time.is_zero() {
            return None;
        }
        let began = Instant::now();

        let ready = async {
            if calls.needs_index() {
                calls.fetch_index().await?;
            }
            // With a size of 0, the chain does not wait for the room of large commands.
            retries::choose(calls, Effect::Writes, 0, began + calls.timeout).await
        };
        let (node, _permit) = timeout_at(began + time, ready).await.ok()?.ok()?;

        // The limit is read only now, because a new client learns it as it connects.
        let commands = commands.get(..commands.len().min(calls.nodes.max_chain()))?;
        let before = self.replies.len();
        let result = self.send_chain(&calls.rest(began), &node, commands).await;
        if self.window > 0 {
            self.window = SHORTEST.max(2 * (self.replies.len() - before));
        }
        match result {
            Some(()) => _ = calls.nodes.window.fetch_max(self.window, Relaxed),
            None => calls.nodes.window.store(0, Relaxed),
        }
        result
    }

    /// The lowest `since` of the links in doubt, which precedes every attempt that may have been
    /// applied. None if no link is in doubt.
    fn since(&self) -> Option<Index> {
        self.links.iter().filter_map(|link| link.doubt.as_ref()).map(|doubt| doubt.since).min()
    }

    /// Sends as many commands as fit into a batch and get a permit, and adds the new ones to
    /// `links`. Returns the receiver of each outcome, with its permit. None if nothing was sent.
    fn send_links<'a>(
        &mut self,
        calls: &'a Calls,
        attempt: &Attempt,
        commands: &[Encoded],
    ) -> Option<Vec<(oneshot::Receiver<batcher::Outcome>, impl Sized + use<'a>)>> {
        let node = &attempt.node;
        let first = new_key().ok()?;
        let mut batch = Batch::default();
        let mut sent = Vec::new();
        for (position, command) in (0..u16::MAX).zip(commands) {
            let known = self.links.get(sent.len());
            let generate = || Key::generated(chained(&first, position));
            let key = known.map_or_else(generate, |link| link.key.clone());
            let request = Request::Command(calls.command_request(attempt, &key, command));
            if !node.chains.fits(&batch, &request) {
                break;
            }
            let Some(permit) = calls.nodes.permits.try_take(calls.group_id()) else { break };

            if known.is_none() {
                self.links.push_back(Link { key, doubt: None });
            }
            let (caller, receiver) = oneshot::channel();
            batch.add(&request, caller);
            sent.push((receiver, permit));
        }

        if sent.len() < SHORTEST {
            return None;
        }
        node.chains.send(batch, None);
        Some(sent)
    }

    /// Sends a chain, and records the outcomes of its commands. Returns None if nothing was sent,
    /// or if a command remains without a result.
    async fn send_chain(
        &mut self,
        calls: &Calls,
        node: &Arc<Node>,
        commands: &[Encoded],
    ) -> Option<()> {
        let deadline = Instant::now() + calls.timeout;
        let time = retries::for_node(calls.timeout, calls.timeout);
        let since = self.since().unwrap_or_else(|| calls.committed());
        let attempt = Attempt::new(node, time, since, self.since().is_some());
        let sent = self.send_links(calls, &attempt, commands)?;

        // This future is ready, with the reason, once the node has failed or the deadline has
        // passed. It is shared, so that it ends the wait of every remaining command.
        let abandoned = supervise(calls, node, size(commands), !attempt.in_doubt, deadline);
        let abandoned = abandoned.map(retries::reason_of).boxed().shared();

        // How many commands of this attempt remain without an outcome. Replies are recorded in
        // order, so a command can finish only while this is 0.
        let mut open = 0;
        for (receiver, _permit) in sent {
            let result = tokio::select! {
                biased;
                received = outcome(receiver) => match received {
                    Some(result) => result.map_err(|status| node.failure(&status)),
                    None => {
                        // The node or a proxy has refused the method `ProposeChain`.
                        self.window = 0;
                        return None;
                    }
                },
                reason = abandoned.clone() => Err(Failure::from(Error::unknown(reason))),
            };

            calls.note_outcome(&result);
            let link = self.links.get_mut(open)?;
            match result {
                Ok(answer) if open == 0 => self.finish(Ok(answer.data)),
                Err(Failure::Applied(error, _)) if open == 0 => self.finish(Err(error)),
                Err(failure) if open == 0 && link.is_refused_for_good(&failure) => {
                    self.links.clear();
                    self.finish(Err(failure.into()));
                    return Some(());
                }
                Err(Failure::Error(error))
                    if open == 0 && link.has_run_out(&error, calls.timeout, deadline) =>
                {
                    self.links.clear();
                    self.finish(Err(error));
                    // As in `retries::call`, such an error is reported only at the timeout.
                    sleep_until(deadline).await;
                    return Some(());
                }
                result => {
                    link.note(calls, node, since, result);
                    open += 1;
                }
            }
        }
        (open == 0).then_some(())
    }
}

/// About the size of a chain of as many of these commands as fit.
fn size(commands: &[Encoded]) -> usize {
    commands.iter().map(|command| command.bytes.len()).sum::<usize>().min(MAX_CHAIN_BYTES)
}

impl Link {
    /// Whether this failure is the outcome of the command, so that it is not sent again.
    fn is_refused_for_good(&self, failure: &Failure) -> bool {
        match failure {
            Failure::Error(Error::NoSuchGroup { .. }) => false,
            Failure::Error(error) if error.is_shed() => self.doubt.is_none(),
            _ => retries::is_final(failure, self.doubt.is_some()),
        }
    }

    /// Whether the command was never applied, and so little time is left that a retry would only
    /// make its outcome unknown.
    fn has_run_out(&self, error: &Error, timeout: Duration, deadline: Instant) -> bool {
        let left = deadline.saturating_duration_since(Instant::now());
        self.doubt.is_none()
            && error.outcome() == Outcome::NotApplied
            && retries::is_too_late(timeout, left)
    }

    /// Records an attempt after which the command is sent again. The link is in doubt from now on
    /// if that attempt was or may have been applied.
    fn note(
        &mut self,
        calls: &Calls,
        node: &Node,
        since: Index,
        result: Result<Answered, Failure>,
    ) {
        let reason = match result {
            // The command was applied, but replies are recorded only in order.
            Ok(_) | Err(Failure::Applied(..)) => "an earlier command had no reply".to_owned(),
            Err(Failure::Error(error)) if error.outcome_unknown() => {
                calls.nodes.leave(node);
                retries::reason_of(error)
            }
            Err(_) => return,
        };
        self.doubt.get_or_insert(Doubt { since, reason });
    }
}
