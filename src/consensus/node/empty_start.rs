//! Keeps commands and wakes out of the log of a new cluster that may await a restore (R86).
//!
//! A cluster is *unused* until its first command or restore. A node with an archive holds its own
//! commands for that long, unless the archive reports that there is nothing to restore. To end the
//! wait of all members for good without a command, the leader starts the agreed time.

use super::core::Core;
use super::event::Applied;
use super::{Node, envelope};
use crate::call::reply::Reply;
use crate::error::Error;
use crate::types::Index;

/// A cluster that begins with a backup or a recovery has far higher indices (R61).
const MAX_UNUSED_INDEX: Index = 1 << 32;

impl Core {
    #[inline]
    pub(super) fn may_await_restore(&self) -> bool {
        self.awaits_archive
            && self.sessions.current.is_unused()
            && self.last_index() < MAX_UNUSED_INDEX
    }
}

impl Node {
    /// Sets whether the archive may still find a history that this cluster is to restore.
    pub(crate) fn set_awaits_archive(&mut self, awaits: bool) {
        self.core.awaits_archive = awaits;
        self.core.status_changed = true;
    }

    pub(crate) fn may_await_restore(&self) -> bool {
        self.core.may_await_restore()
    }

    /// On a leader, records in the log that the cluster is no longer unused.
    pub(super) fn begin_service(&mut self, reply: Reply<Applied>) {
        let core = &mut self.core;
        if core.sessions.current.time() > 0 {
            return reply.send(Ok(Applied { index: core.store.emitted, data: Vec::new() }));
        }

        // The entry sets the lowest time, so it must not follow a command that has a later one.
        let is_settled = core.is_established_leader() && core.store.emitted == core.last_index();
        if !is_settled || core.is_outdated() {
            return reply.send(Err(Error::NotLeader { leader: None }));
        }
        self.proposals.append_control(core, envelope::set_time(1), reply);
    }
}
