//! Decides when a membership call sends its change again, and what it returns. The `Mailbox` and
//! the simulator add only the requests and the timers.
//!
//! Invariants:
//! - a change that waits for a node to catch up is repeated until it is in effect, so it survives
//!   leader changes and no leader has to store it. Any other change is sent once;
//! - after an unknown outcome the change is not sent again, because that could undo another
//!   caller's change. The call polls the membership, or only waits for the promotion;
//! - once an attempt may have had an effect, every error of the call has an unknown outcome.
//!
//! The caller loops: it sends `request`, and passes the answer to `on_answer`, until that returns a
//! result. If there is no request, it polls `is_in_effect`. At its deadline it calls `give_up`.

use crate::consensus::node::event::Change;
use crate::error::{Error, Result};
use crate::types::{MemberRole, Membership, NodeId, Progress, metadata};

/// The state of one call that changes the membership.
#[derive(Debug)]
pub(crate) struct ChangeCall {
    change: Change,
    /// The last progress that a leader reported.
    progress: Option<Progress>,
    /// The last error with an unknown outcome. That request may still take effect.
    lost: Option<Error>,
    /// The last retryable error.
    refused: Option<Error>,
}

impl ChangeCall {
    pub(crate) fn new(change: Change) -> Self {
        Self { change, progress: None, lost: None, refused: None }
    }

    /// The change to send next. None: poll [`ChangeCall::is_in_effect`] instead.
    pub(crate) fn request(&self) -> Option<&Change> {
        let may_send = self.lost.is_none() || matches!(self.change, Change::AddVoter { .. });
        may_send.then_some(&self.change)
    }

    /// Handles the answer to a request. Returns the result of the call, or None if it continues.
    pub(crate) fn on_answer(
        &mut self,
        answer: Result<Progress>,
        mut on_progress: impl FnMut(Progress),
    ) -> Option<Result<()>> {
        match (answer, self.awaited()) {
            (Err(e), _) if e.outcome_unknown() => self.lost = Some(e),
            (answer, None) => return Some(answer.map(|_| ())),
            (Ok(progress), Some(_)) => {
                if self.progress.replace(progress) != Some(progress) {
                    on_progress(progress);
                }
                if progress == Progress::Done {
                    return Some(Ok(()));
                }
            }
            (Err(e), Some(_)) if e.is_retryable() => self.refused = Some(e),
            (Err(e), Some(node)) => return Some(Err(self.final_error(node, e))),
        }

        if let Change::AddVoter { added, .. } = &mut self.change {
            // Keep waiting for the promotion, but do not add the node again.
            *added |= self.progress.is_some() || self.lost.is_some();
        }
        None
    }

    /// Whether the change is completely in effect, with no joint configuration left.
    pub(crate) fn is_in_effect(&self, m: &Membership) -> bool {
        if m.is_joint() {
            return false;
        }

        let role = |node: &NodeId| m.by_node(*node).and_then(|known| m.role(known.raft_id));
        let votes = |node: &NodeId| role(node) == Some(MemberRole::Voter);
        let stays_learner = |node: &NodeId| {
            role(node) == Some(MemberRole::Learner)
                && m.by_node(*node).is_some_and(|k| k.learner_only)
        };

        match &self.change {
            Change::AddLearner { node_id, .. } | Change::Demote { node_id } => {
                stays_learner(node_id)
            }
            Change::AddVoter { node_id, .. } | Change::Promote { node_id } => votes(node_id),
            Change::Remove { node_id } => m.by_node(*node_id).is_none(),
            Change::Replace { old, new } => m.by_node(*old).is_none() && votes(new),
            Change::SetMembers { voters, learners } => {
                let named = |id: &NodeId| voters.contains(id) || learners.contains(id);
                voters.iter().all(votes)
                    && learners.iter().all(stays_learner)
                    && m.members.iter().all(|known| named(&known.node_id))
            }
            Change::UpdateMember { node_id, addr, metadata } => {
                m.by_node(*node_id).is_some_and(|known| {
                    addr.as_ref().is_none_or(|addr| *addr == known.addr)
                        && metadata.as_ref().is_none_or(|new| {
                            metadata::updated(known, new).is_ok_and(|new| new == known.metadata)
                        })
                })
            }
            Change::SetWeight { node_id, weight, .. } => {
                m.by_node(*node_id).is_some_and(|known| known.leader_weight() == *weight)
            }
            Change::Join { node_id, incarnation, .. }
            | Change::Announce { node_id, incarnation, .. }
            | Change::Leave { node_id, incarnation } => {
                let is_member = m.by_incarnation(*node_id, *incarnation).is_some();
                // A leave is in effect once the node is no member, and the other two once it is
                // one.
                is_member != matches!(self.change, Change::Leave { .. })
            }
        }
    }

    /// The error of a call whose deadline has passed.
    pub(crate) fn give_up(self) -> Error {
        // The last progress is reported only if the call was still sending its change, and waiting
        // for a node to catch up.
        let progress = self.request().and(self.awaited().zip(self.progress));
        match progress {
            None => self.lost.or(self.refused).unwrap_or(Error::Timeout),
            Some((node, Progress::Expected)) => Error::unknown(format!(
                "node {node} is a member, and its data directory has not joined yet; start it \
                 with the address of another member in its peer list, then retry"
            )),
            Some((node, Progress::CatchingUp { matched, last })) if matched >= last => {
                Error::unknown(format!(
                    "node {node} is a learner and has not caught up yet: it holds the whole log, but \
                     its Store may still restore or apply it; check its health, and retry later"
                ))
            }
            Some((node, Progress::CatchingUp { matched, last })) => Error::unknown(format!(
                "node {node} is a learner and has not caught up yet: it holds the log up to index \
                 {matched} of {last}; retry later"
            )),
            Some((_, Progress::Done)) => Error::unknown("no answer in time"),
        }
    }

    /// The node that must catch up before the change can take effect.
    fn awaited(&self) -> Option<NodeId> {
        match self.change {
            Change::AddVoter { node_id, .. } | Change::Replace { new: node_id, .. } => {
                Some(node_id)
            }
            _ => None,
        }
    }

    /// Turns a refusal into `Unknown` if an earlier attempt had, or may have had, an effect.
    fn final_error(&self, node: NodeId, error: Error) -> Error {
        match self.change {
            _ if self.lost.is_some() => {
                Error::unknown(format!("an attempt got no answer, and a retry failed: {error}"))
            }
            Change::AddVoter { added: true, .. } => {
                Error::unknown(format!("node {node} was made a learner; promotion failed: {error}"))
            }
            _ => error,
        }
    }
}
