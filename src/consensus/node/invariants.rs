//! Checks the cheap invariants of a node at run time, at the end of every poll (I2, I7, I8).
//!
//! A violation is a bug in this crate or in the engine, because messages that could cause one fail
//! validation. The node then discards the effects of the turn, so that the bad state reaches
//! neither the disk, the peers nor the Store, and stops with an error.

use super::core::Core;
use crate::types::{Index, RaftId, Term};

/// The values that the invariants are about.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Watermarks {
    term: Term,
    vote: RaftId,
    compacted: Index,
    applied: Index,
    emitted: Index,
    commit: Index,
    last: Index,
}

impl Watermarks {
    /// Checks the current state against these watermarks, then advances them to it. A violation
    /// stops the node.
    pub(super) fn check(&mut self, core: &mut Core) {
        let now = Self {
            term: core.term(),
            vote: core.raw.raft.vote,
            compacted: core.compacted(),
            applied: core.store.applied,
            emitted: core.store.emitted,
            commit: core.commit(),
            last: core.last_index(),
        };
        let before = std::mem::replace(self, now);

        // A turn that has failed was cut short, and has already reported its own error.
        if let Err(broken) = now.follows(&before)
            && !core.failed
        {
            core.out.clear();
            core.store.released.clear();
            core.fail_internal(format!("invariant {broken}: was {before:?}, is {now:?}"));
        }
    }

    /// Fails with the first invariant that does not hold.
    fn follows(&self, before: &Self) -> Result<(), &'static str> {
        let keeps_vote = self.term != before.term || before.vote == 0 || self.vote == before.vote;
        let check = |holds: bool, broken| if holds { Ok(()) } else { Err(broken) };

        check(self.term >= before.term, "I7 is broken, the term decreased")?;
        check(keeps_vote, "I2 is broken, the vote changed within a term")?;
        check(self.commit >= before.commit, "I7 is broken, the commit index decreased")?;
        check(self.emitted >= before.emitted, "I7 is broken, the emitted index decreased")?;
        check(self.applied >= before.applied, "I7 is broken, the applied index decreased")?;
        check(self.compacted >= before.compacted, "I7 is broken, the compaction point decreased")?;
        check(self.compacted <= self.emitted, "I8 is broken, unapplied entries were compacted")?;
        check(self.emitted <= self.commit, "I8 is broken, uncommitted entries were emitted")?;
        check(self.applied <= self.commit, "I8 is broken, uncommitted entries were applied")?;
        check(self.commit <= self.last, "I8 is broken, the commit index is beyond the log")
    }
}
