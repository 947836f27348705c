//! Keeps calls from a state that a restore is about to replace (R86).
//!
//! There are two such states. A cluster that has begun empty *awaits a restore* if its archive has
//! the history of a former cluster, and each node asks its destination before it serves. With many
//! groups, a restore of all of them may also be *unfinished*. The archive and `groups` find these
//! states, and record them in the `Host`. This file has what calls and the readiness check.

use std::sync::atomic::Ordering;

use super::ReplicaHandle;
use crate::error::{Error, Result};
use crate::status::alarm::Kind;

const UNCHECKED: &str =
    "this cluster is new, and has not yet looked for the history of a former one in its archive";

impl ReplicaHandle {
    /// Whether the cluster of this node may await a restore.
    #[inline]
    pub(crate) fn may_await_restore(&self) -> bool {
        self.host.may_await_restore.load(Ordering::Acquire)
    }

    /// Whether the calls of this replica wait for that reason. With many groups, only those that
    /// look for a new name do, because an empty cluster has no group.
    #[inline]
    pub(crate) fn holds_calls(&self) -> bool {
        self.may_await_restore() && !self.host.has_groups.load(Ordering::Relaxed)
    }

    /// Checks that no restore is known to be due that would replace the state of this replica.
    ///
    /// # Errors
    /// `NotReady`, with the commands that end this.
    #[inline]
    pub(crate) fn check_restored(&self) -> Result<()> {
        if self.is_hosted() {
            self.host.unfinished_restore.check()
        } else if self.holds_calls() {
            self.host.former_history.check()
        } else {
            Ok(())
        }
    }

    /// On group 0, the restore for which an operator must be able to reach this node, if any.
    pub(crate) fn restore_for_operator(&self) -> Option<String> {
        // The calls are served again a moment before the restore has its result.
        #[cfg(feature = "archive")]
        if self.archive.get().is_some_and(|archive| archive.is_restoring()) {
            return Some("this node runs a restore".to_owned());
        }
        let unfinished = self.host.unfinished_restore.check().err();
        self.alarm(Kind::AwaitsRestore).or(unfinished.map(|refusal| refusal.to_string()))
    }

    /// On group 0, the error of a call that has waited in vain for [`Self::end_wait_for_restore`].
    pub(crate) fn awaited_restore(&self) -> Error {
        let reason = self.alarm(Kind::AwaitsRestore).unwrap_or_else(|| UNCHECKED.to_owned());
        Error::NotReady { reason }
    }

    /// On group 0, records that the cluster awaits no restore, and wakes the calls that wait.
    #[cold]
    pub(crate) fn end_wait_for_restore(&self) {
        self.host.may_await_restore.store(false, Ordering::Release);
        self.set_alarm(Kind::AwaitsRestore, None);
        self.set_status(|_| ());
    }
}
