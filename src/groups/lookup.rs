//! Decides whether a handle may name a group that was deleted before the handle was opened (R50).
//!
//! `open` and `get` look a name up in this node's catalogue, which can be behind. If the handle's
//! group turns out to be gone, the handle therefore looks the name up again. It does not if the
//! group is known to have existed after the lookup, which is so in two cases:
//! - The group has answered a call of the handle.
//! - This node has read the group in the catalogue, linearizably, after a later *notice*. The node
//!   that deletes a group sends such a notice to the others before the deletion begins.
//!
//! Notices are numbered from 0 as they arrive, and a lookup remembers how many had arrived before
//! it. Suppose a lookup follows 5 notices, and the group is found after notice number 5. That
//! notice came after the lookup, so the lookup was not stale.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::sync::{Mutex, OnceLock};

use crate::base::lock::lock;
use crate::call::reply::clock::Time;
use crate::storage::log::shared::GroupId;

/// The most notices that are remembered. If the notice of a group is forgotten, an unused handle of
/// that group looks its name up again.
const MAX_NOTICES: usize = 4096;

/// One call of `open` or `get` that has not asked the catalogue's quorum.
pub(super) struct Lookup {
    /// Whether the call was `open`.
    pub(super) creates: bool,
    pub(super) began: Time,
    /// How many notices this node had received before the lookup.
    notices: u64,
    /// The group that the handle names for good.
    pub(super) group: OnceLock<GroupId>,
}

/// The groups whose deletion was announced to this node.
#[derive(Default)]
pub(super) struct Notices {
    count: AtomicU64,
    /// Each group still existed after the notice with this number.
    confirmed: Mutex<VecDeque<(GroupId, u64)>>,
}

impl Notices {
    pub(super) fn lookup(&self, creates: bool) -> Lookup {
        let began = Time::now();
        let notices = self.count.load(SeqCst);
        Lookup { creates, began, notices, group: OnceLock::new() }
    }

    /// Returns the number of a new notice.
    pub(super) fn receive(&self) -> u64 {
        self.count.fetch_add(1, SeqCst)
    }

    /// Records that a linearizable read, which began after this notice, has found the group.
    pub(super) fn confirm(&self, group: GroupId, notice: u64) {
        let mut confirmed = lock(&self.confirmed);
        confirmed.truncate(MAX_NOTICES - 1);
        confirmed.push_front((group, notice));
    }

    /// Whether the group is known to have existed after this lookup.
    pub(super) fn has_outlived(&self, group: GroupId, lookup: &Lookup) -> bool {
        self.has_outlived_notices(group, lookup.notices)
    }

    /// Whether the group still existed when this node had got more than this many notices.
    pub(super) fn has_outlived_notices(&self, group: GroupId, notices: u64) -> bool {
        lock(&self.confirmed).iter().any(|(id, notice)| *id == group && *notice >= notices)
    }

    /// The number of notices before a lookup, which a client keeps in its place. None if the
    /// deletion of the group was announced, so that the lookup is probably stale.
    #[cfg(feature = "client")]
    pub(super) fn unannounced(&self, group: GroupId, lookup: &Lookup) -> Option<u64> {
        (!self.has_outlived_notices(group, 0)).then_some(lookup.notices)
    }
}
