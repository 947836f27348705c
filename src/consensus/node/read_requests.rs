//! The leader's side of a linearizable read on another member: the answer to its request for the
//! read index. `reads` has the side of the member that asks, the *asker*.
//!
//! Invariants:
//! - No request is answered before the leader has committed an entry of its term (H4).
//! - A request needs no round of heartbeats if the leader and the asker are a quorum (R71).
//! - Every round has a new context of the leader, even if a request arrives twice (H3).

use std::mem;

use super::core::Core;
use super::reads::Reads;
use crate::base::zoo::{self, Bug};
use crate::types::{MessageType, RaftId, eraftpb};

/// The most requests that a new leader keeps. It drops further ones, and their askers retry.
const MAX_EARLY: usize = 256;

/// Answers the ReadIndex requests of other members.
#[derive(Debug, Default)]
pub(super) struct ReadRequests {
    /// The requests that wait for the first commit of this leader. The engine would drop them.
    early: Vec<eraftpb::Message>,
    /// Whether this node refuses calls, because its cluster is the fork of another one (R56).
    pub(super) is_refusing: bool,
}

impl ReadRequests {
    /// On a leader, takes a request that has passed validation.
    pub(super) fn on_request(
        &mut self,
        core: &mut Core,
        reads: &mut Reads,
        request: eraftpb::Message,
    ) {
        // A read replica that does not see the other cluster would serve the state of the fork.
        if self.is_refusing && !zoo::has(Bug::ForkConfirmsReads) {
            return;
        }
        if !core.is_established_leader() && !zoo::has(Bug::ReadBeforeFirstCommit) {
            if self.early.len() < MAX_EARLY {
                self.early.push(request);
            }
            return;
        }
        // A leader with a stalled disk stays silent, so that it is replaced (R12).
        if completes_quorum(core, request.from) && !core.is_disk_stalled() {
            answer_at_once(core, request);
        } else {
            start_round(core, reads, request);
        }
    }

    /// Takes up the early requests after the first commit.
    #[inline]
    pub(super) fn poll(&mut self, core: &mut Core, reads: &mut Reads) {
        if !self.early.is_empty() && core.is_established_leader() {
            for request in mem::take(&mut self.early) {
                self.on_request(core, reads, request);
            }
        }
    }

    /// Forgets the early requests. Their askers turn to the next leader.
    pub(super) fn on_role_change(&mut self) {
        self.early = Vec::new();
    }
}

/// Whether this leader and the asker are a quorum.
fn completes_quorum(core: &Core, asker: RaftId) -> bool {
    let is_either = |id| id == core.raft_id() || id == asker;
    let voters = || core.incoming_voters();
    if zoo::has(Bug::ReadWithLearner) && voters().len() <= 3 && !voters().contains(&asker) {
        return true;
    }
    if zoo::has(Bug::ReadWithOneOfFive) && voters().len() == 5 && voters().contains(&asker) {
        return true;
    }
    if zoo::has(Bug::ReadWithHalfOfJoint) {
        return voters().iter().filter(|id| is_either(**id)).count() > voters().len() / 2;
    }
    core.is_quorum(is_either)
}

/// Sends the commit index. The asker's engine ignores an answer of an earlier term, so by accepting
/// this one, the asker confirms the leader (R71).
///
/// That holds only for the asker's own reads. So the request must stay out of the engine's queue,
/// where a confirmed round also confirms all earlier ones.
fn answer_at_once(core: &mut Core, request: eraftpb::Message) {
    let answer = eraftpb::Message {
        msg_type: MessageType::MsgReadIndexResp,
        from: core.raft_id(),
        to: request.from,
        term: core.term(),
        index: core.commit(),
        entries: request.entries,
        ..Default::default()
    };
    core.raw.raft.msgs.push(answer);
}

/// Lets the engine confirm this leader with a round of heartbeats, and then answer.
///
/// A transport may repeat a request. Under the asker's context, a late response to the first round
/// would then confirm the second one (H3). The engine takes the context from the first entry and
/// returns all entries, so the leader puts a context of its own in front.
fn start_round(core: &mut Core, reads: &mut Reads, mut request: eraftpb::Message) {
    if !zoo::has(Bug::ReadContextOfAsker) {
        let data = reads.fresh_context().encode().into();
        request.entries.insert(0, eraftpb::Entry { data, ..Default::default() });
    }
    // The engine returns errors only for local messages, responses and proposals.
    let _ = core.raw.step(request);
}

/// Leaves only the asker's context in an outgoing answer. See [`start_round`].
pub(super) fn remove_own_context(answer: &mut eraftpb::Message) {
    if answer.entries.len() > 1 {
        answer.entries.remove(0);
    }
}
