//! Decides when a leader announces its commit index to all followers (R64).
//!
//! Programs read their own copy of the state, so a follower should not wait for the next heartbeat.
//! But an announcement costs two messages for each follower, and the next append would carry the
//! commit index anyway. So a lone commit is announced at once, and those of a burst at intervals.

use std::time::Duration;

use super::Uptime;
use crate::consensus::node::Node;
use crate::types::Index;

/// The least time between two announcements, and so the longest delay of one.
const INTERVAL: Duration = Duration::from_millis(5);

/// The last announcement.
#[derive(Debug, Default)]
pub(super) struct Announcements {
    /// The commit index that it had.
    pub(super) index: Index,
    next: Uptime,
}

impl Announcements {
    /// When the next one is due. None if there is nothing to announce.
    #[inline]
    pub(super) fn deadline(&self, node: &Node) -> Option<Uptime> {
        node.may_announce_above(self.index).then_some(self.next)
    }

    /// Lets the next poll of the node announce its commit index, if that is due.
    #[inline]
    pub(super) fn announce(&mut self, now: Uptime, node: &mut Node) {
        if self.deadline(node).is_some_and(|due| due <= now) {
            self.index = node.announce_commit();
            self.next = now + INTERVAL;
        }
    }
}
