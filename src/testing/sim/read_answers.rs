//! Checks that a leader confirms its leadership before it gives a member the read index (R71).
//!
//! A wrong answer makes a read stale only if another leader has just acknowledged a write. That is
//! too rare to rely on the check of the history, so the answers themselves are checked. Any
//! heartbeat response after the request counts here. Only the history shows that a response has
//! confirmed the wrong round (H3).

use std::collections::BTreeMap;

use bytes::Bytes;

use super::oracle::is_quorum;
use super::schedule::Time;
use crate::consensus::node::Node;
use crate::types::{ConfState, Message, MessageType, RaftId};

/// The messages about reads that have reached each node.
#[derive(Default)]
pub(super) struct ReadAnswers {
    /// The unanswered requests by receiver and context, each with the time of its first arrival and
    /// the receiver's configuration at that time.
    requests: BTreeMap<(RaftId, Bytes), (Time, ConfState)>,
    /// When the last heartbeat response has arrived, by receiver and sender.
    responses: BTreeMap<(RaftId, RaftId), Time>,
}

impl ReadAnswers {
    /// A message arrives at this node.
    pub(super) fn arrives(&mut self, now: Time, node: &Node, message: &Message) {
        let m = &message.inner;
        match (m.get_msg_type(), m.get_entries()) {
            (MessageType::MsgReadIndex, [context]) => {
                let key = (m.to, context.data.clone());
                self.requests.entry(key).or_insert_with(|| (now, node.conf()));
            }
            (MessageType::MsgHeartbeatResponse, _) => {
                self.responses.insert((m.to, m.from), now);
            }
            _ => {}
        }
    }

    /// This node sends a message of its current term.
    pub(super) fn leaves(&mut self, node: &Node, message: &Message) {
        let m = &message.inner;
        if m.get_msg_type() != MessageType::MsgReadIndexResp {
            return;
        }
        let leader = m.from;
        let asker = m.to;
        let is_of_own_term = node.term_at(m.index).is_none_or(|term| term == m.term);
        assert!(is_of_own_term, "H4: {leader} answers a read before its first commit");

        let [context] = m.get_entries() else {
            panic!("H3: {leader} answers a read with {} contexts", m.entries.len());
        };
        let request = self.requests.remove(&(leader, context.data.clone()));
        // After a change of the configuration, it is not known by which one the leader has counted.
        let Some((arrived, conf)) = request.filter(|(_, conf)| *conf == node.conf()) else {
            return;
        };
        let has_responded = |id| self.responses.get(&(leader, id)).is_some_and(|at| *at >= arrived);
        assert!(
            is_quorum(&conf, 0, |id| id == leader || id == asker || has_responded(id)),
            "R71: {leader} answers a read of {asker} without a quorum of {conf:?}"
        );
    }
}
