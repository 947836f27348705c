//! Carries requests to the leader over the node's own connections.
//!
//! Invariants:
//! - a request is done at most once: it is claimed before it is sent, and given back to the node only
//!   when it surely did nothing (never sent, or refused) (R14), or when every replica recognises it (R23);
//! - otherwise, what was lost after it was sent is answered as unknown;
//! - commands that must keep their order leave in one request after the other, and none is sent or given back
//!   once a later one may have been applied;
//! - nothing here is awaited by the loop: each request is a task of its own, bounded by the
//!   permits that the requests carry.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;

use crate::driver::reachability::outcomes::Path;
use crate::driver::shared::Shared;
use crate::error::{Error, Leader, Outcome, Result};
use crate::node::effect::Forward;
use crate::node::event::{Again, Applied, Change, Changed, Event, Proposal};
use crate::pb;
use crate::pb::request::Kind;
use crate::replica::{changes, outcomes};
use crate::reply::Reply;
use crate::tasks;
use crate::transport::{Transport, TransportError};
use crate::types::{Membership, NodeId};

/// Bytes of one request beside its commands, generously.
const REQUEST_OVERHEAD: u64 = 1 << 10;
/// Bytes of one command in a request beside its data.
const COMMAND_OVERHEAD: u64 = 16;

/// Sends requests to the leader.
#[derive(Clone, Debug)]
pub(crate) struct Forwarder {
    shared: Arc<Shared>,
    transport: Arc<dyn Transport>,
}

impl Forwarder {
    pub(crate) fn new(shared: Arc<Shared>, transport: Arc<dyn Transport>) -> Self {
        Self { shared, transport }
    }

    /// Takes work for the leader; called inside the node's runtime, returns at once.
    pub(crate) fn forward(&self, leader: Leader, work: Forward) {
        let this = self.clone();
        match work {
            Forward::Propose(proposals) => {
                let most = self.shared.config.message_size().saturating_sub(REQUEST_OVERHEAD);
                let (ordered, free): (Vec<_>, _) =
                    proposals.into_iter().partition(|p| p.again == Again::Never);
                let (numbered, others) = free.into_iter().partition(is_numbered);
                for chunk in split(numbered, most).into_iter().chain(split(others, most)) {
                    tasks::spawn(this.clone().propose(leader.clone(), chunk));
                }
                if !ordered.is_empty() {
                    tasks::spawn(this.propose_in_order(leader, split(ordered, most)));
                }
            }
            Forward::Change { change, reply } => {
                tasks::spawn(this.change(leader, change, reply));
            }
            Forward::Transfer { to, reply } => {
                tasks::spawn(this.transfer(leader, to, reply));
            }
        }
    }

    async fn propose(self, leader: Leader, chunk: Vec<Proposal>) {
        let answered = self.send(&leader, chunk).await.into_iter();
        let again = answered.filter_map(|(p, answer)| outcomes::settle(p, answer)).collect();
        self.give_back(again, |p| &p.reply, Event::Propose).await;
    }

    async fn propose_in_order(self, leader: Leader, chunks: Vec<Vec<Proposal>>) {
        let mut chunks = chunks.into_iter();
        let (mut again, mut in_doubt) = (Vec::new(), false);
        while again.is_empty()
            && !in_doubt
            && let Some(chunk) = chunks.next()
        {
            let mut answered = self.send(&leader, chunk).await;
            let did_nothing = |e: &Error| e.outcome() == Outcome::NotApplied;
            let last = answered.iter().rposition(|(_, a)| !a.as_ref().is_err_and(did_nothing));
            let refused = answered.split_off(last.map_or(0, |last| last + 1));
            for (p, answer) in answered {
                in_doubt |= answer.as_ref().is_err_and(Error::outcome_unknown);
                p.reply.send(answer);
            }
            again.extend(refused.into_iter().filter_map(|(p, answer)| outcomes::settle(p, answer)));
        }
        again.extend(chunks.flatten());
        again.iter().for_each(|p| p.reply.retract());
        if in_doubt {
            again.into_iter().for_each(|p| p.reply.send(Err(Error::Dropped)));
        } else if !again.is_empty() {
            tokio::time::sleep(self.pause()).await;
            self.shared.inbox.request(Event::ProposeAll(again));
        }
    }

    /// Sends one request. Returns each command whose caller still waits, with its outcome.
    async fn send(
        &self,
        leader: &Leader,
        mut chunk: Vec<Proposal>,
    ) -> Vec<(Proposal, Result<Applied>)> {
        if !self.reach(leader).await {
            return chunk.into_iter().map(|p| (p, Err(Error::NoLeader))).collect();
        }
        // A caller that gave up has its answer already.
        chunk.retain(|p| p.reply.begin());
        if chunk.is_empty() {
            return Vec::new();
        }
        let limit = self.shared.config.max_entry_size;
        let answer = tokio::select! {
            biased;
            answer = self.call(leader, Kind::Propose(to_request(&chunk))) => answer,
            // Commands without a number cannot be sent again, so they wait for the old leader.
            () = self.replaced(leader), if chunk.iter().all(is_numbered) => {
                Err(Error::unknown("another leader was elected before the old one answered"))
            }
        };
        let outcomes = match answer {
            Ok(pb::response::Kind::Proposed(p)) if p.outcomes.len() == chunk.len() => {
                Ok(p.outcomes)
            }
            Ok(other) => Err(unexpected(other, limit)),
            Err(e) => Err(e),
        };
        let answers: Vec<Result<Applied>> = match outcomes {
            Ok(outcomes) => {
                let sizes = chunk.iter().map(|p| p.data.len() as u64);
                outcomes
                    .into_iter()
                    .zip(sizes)
                    .map(|(o, s)| outcomes::applied(o, s, limit))
                    .collect()
            }
            Err(e) => chunk.iter().map(|_| Err(copy(&e))).collect(),
        };
        chunk.into_iter().zip(answers).collect()
    }

    async fn change(self, leader: Leader, change: Change, reply: Reply<Changed>) {
        let wrap = |(change, reply)| Event::Change { change, reply };
        if !self.reach(&leader).await {
            return self.give_back(vec![(change, reply)], |w| &w.1, wrap).await;
        }
        if !reply.begin() {
            return;
        }
        let kind = changes::to_request(&change);
        let answer = match self.call(&leader, kind).await {
            Ok(pb::response::Kind::Done(done)) => self.changed(done),
            Ok(pb::response::Kind::Joined(joined)) => joined
                .membership
                .ok_or_else(|| "the answer holds no membership".to_owned())
                .and_then(Membership::from_pb)
                .map(|membership| Changed::done(&membership))
                .map_err(Error::unknown),
            Ok(other) => Err(unexpected(other, 0)),
            Err(e) => Err(e),
        };
        match answer {
            Err(e) if outcomes::may_retry(&e) => {
                self.give_back(vec![(change, reply)], |w| &w.1, wrap).await;
            }
            answer => reply.send(answer),
        }
    }

    async fn transfer(self, leader: Leader, to: Option<NodeId>, reply: Reply<()>) {
        let wrap = |(to, reply)| Event::Transfer { to, reply };
        if !self.reach(&leader).await {
            return self.give_back(vec![(to, reply)], |w| &w.1, wrap).await;
        }
        if !reply.begin() {
            return;
        }
        let kind = Kind::Transfer(pb::Transfer { to: to.unwrap_or(0) });
        let answer = match self.call(&leader, kind).await {
            Ok(pb::response::Kind::Done(_)) => Ok(()),
            Ok(other) => Err(unexpected(other, 0)),
            Err(e) => Err(e),
        };
        match answer {
            Err(e) if outcomes::may_retry(&e) => {
                self.give_back(vec![(to, reply)], |w| &w.1, wrap).await;
            }
            answer => reply.send(answer),
        }
    }

    /// Connects before anything is claimed: a caller that gives up while the leader cannot be reached
    /// hears that nothing was done.
    async fn reach(&self, leader: &Leader) -> bool {
        let began = Instant::now();
        let reached = self.transport.reach(&leader.addr, self.shared.config.request_timeout);
        tokio::select! {
            biased;
            reached = reached => reached.inspect_err(|e| self.note_failure(leader, began, e)).is_ok(),
            () = self.replaced(leader) => false,
        }
    }

    fn note_failure(&self, leader: &Leader, began: Instant, error: &TransportError) {
        let reason = format!("writes do not reach the leader, node {}: {error}", leader.id);
        self.shared.calls.failed(Path::Forward, began, reason);
    }

    /// Waits until another node leads. A leader that hangs, is cut off or has lost power closes no connection.
    async fn replaced(&self, leader: &Leader) {
        // Nearly all answers come sooner, and their tasks need not wake at each new status.
        tokio::time::sleep(self.pause()).await;
        let mut status = self.shared.status.subscribe();
        // NB: the sender lives in `shared`, so the wait cannot fail.
        let _ = status.wait_for(|s| ![0, leader.id].contains(&s.leader_id)).await;
    }

    async fn call(&self, leader: &Leader, kind: Kind) -> Result<pb::response::Kind> {
        let Some((cluster, _)) = self.shared.view().cluster() else { return Err(Error::NoLeader) };
        let request = pb::Request {
            cluster_id: Bytes::copy_from_slice(&cluster.to_bytes()),
            kind: Some(kind),
            ..pb::Request::default()
        };
        let timeout = self.shared.config.request_timeout;
        let began = Instant::now();
        let response = self.transport.call(&leader.addr, request, timeout).await;
        match &response {
            // The probe judges a refusal.
            Ok(pb::Response { kind: Some(pb::response::Kind::Refused(_)) }) => {}
            Ok(_) => self.shared.calls.succeeded(Path::Forward),
            Err(error) => self.note_failure(leader, began, error),
        }
        match response {
            Ok(pb::Response { kind: Some(kind) }) => Ok(kind),
            Ok(pb::Response { kind: None }) => Err(Error::unknown("the leader's answer is empty")),
            Err(TransportError::Unreachable { addr, reason }) => {
                Err(Error::Unreachable { addr, reason })
            }
            Err(e @ TransportError::Lost { .. }) => Err(Error::unknown(e.to_string())),
            // A refusal comes before anything of the request is looked at.
            Err(TransportError::Refused(r)) => {
                Err(Error::Unreachable { addr: leader.addr.clone(), reason: r.to_string() })
            }
        }
    }

    /// Hands what surely did nothing back to the node, which asks whoever leads then. A short
    /// pause keeps a leader that is gone from being asked in a tight circle.
    async fn give_back<W>(
        &self,
        work: Vec<W>,
        reply: impl Fn(&W) -> &dyn Claim,
        event: impl Fn(W) -> Event,
    ) {
        if work.is_empty() {
            return;
        }
        for w in &work {
            reply(w).retract();
        }
        tokio::time::sleep(self.pause()).await;
        for w in work {
            self.shared.inbox.request(event(w));
        }
    }

    fn pause(&self) -> Duration {
        self.shared.config.heartbeat
    }

    fn changed(&self, done: pb::Done) -> Result<Changed> {
        // The answer names the index only; what we know of the membership may lag behind it.
        let Some(mut membership) = self.shared.view().membership.clone() else {
            return Err(Error::unknown("the change took effect, but this node has no membership"));
        };
        membership.index = membership.index.max(done.index);
        Ok(Changed { membership, progress: changes::progress(&done) })
    }
}

/// What a [`Reply`] of any kind can take back.
trait Claim {
    fn retract(&self);
}

impl<T> Claim for Reply<T> {
    fn retract(&self) {
        Reply::retract(self);
    }
}

/// An answer of the wrong kind: a refusal, or one that says nothing about what happened.
fn unexpected(kind: pb::response::Kind, limit: u64) -> Error {
    match kind {
        pb::response::Kind::Refused(r) => outcomes::error(&r, limit.saturating_add(1), limit),
        pb::response::Kind::Info(_)
        | pb::response::Kind::Joined(_)
        | pb::response::Kind::Proposed(_)
        | pb::response::Kind::Done(_) => Error::unknown("the leader's answer does not fit"),
    }
}

/// The same error for another of a batch.
fn copy(e: &Error) -> Error {
    if outcomes::may_retry(e) {
        return Error::NoLeader;
    }
    outcomes::error(&outcomes::refuse(e, None), 0, 0)
}

fn is_numbered(proposal: &Proposal) -> bool {
    matches!(proposal.again, Again::Of(..))
}

fn to_request(proposals: &[Proposal]) -> pb::Propose {
    let numbered = |p: &Proposal| match &p.again {
        Again::Of(sender, number) => Some((sender.clone(), *number)),
        Again::Own(_) | Again::Allowed | Again::Never => None,
    };
    let session = proposals.iter().find_map(numbered).map(|(sender, _)| pb::Session {
        origin: sender.session.origin,
        start: sender.session.start,
        token: sender.session.token,
        settled: sender.settled,
        applied: Vec::new(),
    });
    let number = |p: &Proposal| if let Again::Of(_, number) = p.again { number } else { 0 };
    let numbers = session.iter().flat_map(|_| proposals.iter().map(number)).collect();
    let keyed = (0..).zip(proposals).filter(|(_, p)| p.keyed).map(|(place, _)| place).collect();
    let commands = proposals.iter().map(|p| p.data.clone()).collect();
    pb::Propose { commands, session, numbers, keyed }
}

/// Splits proposals into requests of at most this size; one that is alone always passes.
fn split(proposals: Vec<Proposal>, most: u64) -> Vec<Vec<Proposal>> {
    let mut chunks: Vec<Vec<Proposal>> = Vec::new();
    let mut bytes = 0;
    for proposal in proposals {
        let size = proposal.data.len() as u64 + COMMAND_OVERHEAD;
        match chunks.last_mut() {
            Some(chunk) if bytes + size <= most => chunk.push(proposal),
            _ => {
                bytes = 0;
                chunks.push(vec![proposal]);
            }
        }
        bytes += size;
    }
    chunks
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests;
