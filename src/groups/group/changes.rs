//! Follows the changes of a group from one replica to the next, on any node.
//!
//! A stream of changes calls `Poller::poll` again and again, with its position. A replica keeps
//! recent changes in memory, but only once it has been asked for them. It reports a *gap* if it no
//! longer has those after the position. It *retracts* its changes if its state turns out to differ
//! from that of the others.
//!
//! Invariants:
//! - Each poll names the position after the last one, so each change comes once.
//! - A gap is reported only if no replica on a node that is heard has the changes, or if one
//!   whose changes the stream has delivered turns out to differ (R49).
//! - After a poll without changes, the next replica is asked. So one that hangs or is cut off delays
//!   the stream by one poll, and no read has to wake the group to find that out.
//! - Every replica is asked periodically, so that a new or restarted one keeps changes too.

use futures::FutureExt;

use super::Target;
use crate::call::reply::clock::{self, Time};
use crate::consensus::multi_raft::node_of;
use crate::error::{Error, Result};
use crate::runtime::driver::multi_raft_io::calls::{Call, Polled, decode_changes};
use crate::runtime::host::Phase;
use crate::store::cursor::Cursor;
use crate::store::feed::batch::{Batch, Source};
use crate::store::feed::{ChangesError, Missed};
use crate::transport::wire::Frame;
use crate::types::RaftId;

/// A replica responds within one election timeout. The poll times out after this many.
const PATIENCE: u32 = 3;

#[derive(Clone)]
pub(crate) struct Poller {
    target: Target,
    /// The node to ask first. If it has no replica, the node with the next higher id is asked.
    node: RaftId,
    /// The nodes whose changes the stream has delivered.
    pub(crate) sources: Vec<RaftId>,
    /// When all replicas were last asked to keep their changes.
    reminded: Time,
}

impl Poller {
    pub(in crate::groups) fn new(target: Target, after: Cursor) -> Self {
        if let Some(hosted) = target.shared.hub.hosted(target.id) {
            hosted.replica.feed.enable();
        }

        let node = target.shared.node();
        let sources = Vec::new();
        let mut poller = Self { node, target, sources, reminded: Time::now() };
        poller.remind(after);
        poller
    }

    /// Has every replica keep its changes from now on, so that each can take over.
    fn remind(&mut self, after: Cursor) {
        let Target { shared, id, .. } = &self.target;
        for node in self.nodes().unwrap_or_default() {
            // Polling the future once sends the request. The response is not needed.
            drop(shared.hub.call(node, *id, Call::Changes(after)).now_or_never());
        }
        self.reminded = Time::now();
    }

    /// The nodes with a replica that are heard, or else all, in the order in which they are asked.
    fn nodes(&self) -> Result<Vec<RaftId>> {
        let shared = &self.target.shared;
        if shared.hub.host.phase() >= Phase::Stopping {
            return Err(Error::ShuttingDown);
        }

        let catalogue = shared.catalogue.read();
        let entry = catalogue.group(self.target.id).filter(|entry| !entry.is_deleting);
        let replicas = entry.ok_or_else(|| self.target.no_such_group())?.replicas.iter();
        let mut nodes: Vec<_> = replicas.map(|id| node_of(*id)).collect();

        if nodes.iter().any(|node| shared.hub.hears(*node)) {
            nodes.retain(|node| shared.hub.hears(*node));
        }
        // Begin at `self.node`, and wrap around: `false` sorts first. With the nodes 1, 3 and 5 and
        // `self.node` 2, the order is 3, 5, 1.
        nodes.sort_by_key(|node| (*node < self.node, *node));
        Ok(nodes)
    }

    /// Polls the replica on `node`.
    ///
    /// # Errors
    /// Why that node has not served the poll.
    async fn ask(&self, node: RaftId, after: Cursor) -> Result<Polled, String> {
        let Target { shared, id, .. } = &self.target;
        let call = shared.hub.call_any_way(node, *id, Call::Changes(after));
        match clock::timeout(shared.config.election_timeout() * PATIENCE, call).await {
            Some(Ok(Frame::Chunk(body))) => {
                decode_changes(body).ok_or_else(|| "a malformed response".to_owned())
            }
            Some(Ok(_)) if !shared.hub.hears(node) => Err("its node is silent".to_owned()),
            Some(Ok(_)) => Err("an unexpected response".to_owned()),
            Some(Err(error)) => Err(error.to_string()),
            None => Err("no response in time".to_owned()),
        }
    }
}

impl Source for Poller {
    async fn poll(&mut self, after: Cursor) -> Result<Batch, ChangesError> {
        let target = self.target.clone();
        let mut call = target.attempts();
        call.may_create = false;
        match self.poll_replicas(after).await {
            Err(ChangesError::Failed(error)) => {
                call.recover(error).await?;
                // The name has another group, in which the position means nothing.
                Err(Missed { through: after.index() }.into())
            }
            polled => polled,
        }
    }
}

impl Poller {
    async fn poll_replicas(&mut self, after: Cursor) -> Result<Batch, ChangesError> {
        let began = Time::now();
        let config = self.target.shared.config.clone();
        loop {
            let mut missed = None;
            let mut failure = None;
            for node in self.nodes()? {
                match self.ask(node, after).await {
                    Ok(Polled::Changes(batch)) => {
                        let is_idle = batch.changes.is_empty();
                        // After a poll without changes, the next replica is asked.
                        self.node = if is_idle { node + 1 } else { node };
                        if !is_idle && !self.sources.contains(&node) {
                            self.sources.push(node);
                        }
                        if !is_idle && self.reminded.elapsed() >= config.election_timeout() {
                            self.remind(after);
                        }
                        return Ok(batch);
                    }
                    Ok(Polled::Missed(gap)) => missed = Some(gap),
                    Ok(Polled::Retracted) if self.sources.contains(&node) => {
                        return Err(Missed { through: after.index() }.into());
                    }
                    Ok(Polled::Retracted) => failure = Some("its replica has differed".to_owned()),
                    Err(reason) => failure = Some(reason),
                }
            }

            // A replica that has not answered may be starting, and have the changes.
            let grace = config.election_timeout() * PATIENCE;
            match missed {
                Some(gap) if failure.is_none() || began.elapsed() >= grace => {
                    return Err(gap.into());
                }
                None if began.elapsed() >= self.target.timeout => {
                    let why = failure.unwrap_or_else(|| "their nodes are silent".to_owned());
                    let reason = format!("no replica of the group serves its changes: {why}");
                    return Err(Error::not_ready(reason).into());
                }
                Some(_) | None => clock::sleep(config.heartbeat).await,
            }
        }
    }
}
