//! What the apply task shares with the rest of the node about the entries at which Stores fail
//! (R35, R58).
//!
//! The apply task may wait at an entry until the members have decided to skip it, or to refuse it
//! for lack of space. Meanwhile it takes no jobs. So the event loop writes the decisions and
//! memberships of later entries into `LogFacts`, and the handler of requests reads `skips` to
//! answer the other members.

use std::collections::VecDeque;
use std::sync::Mutex;

use super::ReplicaHandle;
use crate::base::lock::lock;
use crate::consensus::node::envelope::Decision;
use crate::consensus::node::event::{Event, StoreEvent};
use crate::consensus::replica::skip::Skips;
use crate::consensus::replica::skip::refusal::Decisions;
use crate::types::{Index, Membership, NodeId, RaftId};

/// How many memberships are remembered. An entry whose members are forgotten cannot be refused.
const MAX_MEMBERSHIPS: usize = 16;

#[derive(Default)]
pub(crate) struct FailureFacts {
    /// What the apply task knows about skipped entries. None until it runs.
    pub(crate) skips: Mutex<Option<Skips>>,
    pub(crate) log: Mutex<LogFacts>,
    /// The entry for which the Store has long lacked space, and a description.
    pub(crate) wait: Mutex<Option<(Index, String)>>,
    /// The entries that the operator wants to skip, while the Store is stuck at one of them.
    #[cfg(feature = "groups")]
    requested_skips: Mutex<Vec<Index>>,
    /// Notified when `requested_skips` has been set.
    #[cfg(feature = "groups")]
    on_skip_request: tokio::sync::Notify,
}

/// What the node has found in the committed log, ahead of the Store.
#[derive(Default)]
pub(crate) struct LogFacts {
    /// The committed decisions about entries that did not fit on the disks.
    pub(crate) decisions: Decisions,
    /// The log is compacted through this index.
    pub(crate) compacted: Index,
    /// The recent sets of members, oldest first, each with an index from which on it is in effect.
    members: VecDeque<(Index, Vec<(RaftId, NodeId)>)>,
}

impl LogFacts {
    pub(crate) fn on_membership(&mut self, membership: &Membership) {
        let ids: Vec<_> = membership.members.iter().map(|m| (m.raft_id, m.node_id)).collect();
        if self.members.back().is_none_or(|(_, last)| *last != ids) {
            self.members.push_back((membership.index, ids));
        }
        if self.members.len() > MAX_MEMBERSHIPS {
            self.members.pop_front();
        }
    }

    pub(crate) fn on_compaction(&mut self, through: Index) {
        self.compacted = through;
        self.decisions.forget_through(through);
    }

    /// The members at the entry with this index. None if only later memberships are known.
    pub(crate) fn members_at(&self, index: Index) -> Option<Vec<(RaftId, NodeId)>> {
        self.members.iter().rfind(|(since, _)| *since <= index).map(|(_, ids)| ids.clone())
    }
}

impl ReplicaHandle {
    /// If this replica leads, it appends the decision, unless that ballot is decided.
    pub(crate) fn propose_decision(&self, decision: Decision) {
        if lock(&self.failures.log).decisions.of(decision.index, decision.ballot).is_none() {
            self.inbox.complete(Event::Store(StoreEvent::Decide(decision)));
        }
    }

    /// Carries out `raftctl retry` for a replica that runs. Returns whether that has an effect.
    #[cfg(feature = "groups")]
    pub(crate) fn retry(&self, skip: &[Index]) -> bool {
        #[cfg(feature = "sqlite")]
        if skip.is_empty() {
            return self.database.schema().is_some_and(|schema| schema.allow_retry());
        }

        let stuck = lock(&self.failures.wait).as_ref().map(|(index, _)| *index);
        // Otherwise, the index of the entry whose command is running, and may hang.
        #[cfg(feature = "sqlite")]
        let stuck = stuck.or_else(|| Some(self.database.calls()?.running()?.command?.0));
        let is_listed = stuck.is_some_and(|index| skip.contains(&index));
        if is_listed {
            *lock(&self.failures.requested_skips) = skip.to_vec();
            self.failures.on_skip_request.notify_one();
        }
        is_listed
    }

    /// Waits until the replica is to start again, and returns the entries that it may skip then.
    #[cfg(feature = "groups")]
    pub(crate) async fn skip_requested(&self) -> Vec<Index> {
        self.failures.on_skip_request.notified().await;
        lock(&self.failures.requested_skips).clone()
    }
}
