//! Stores the initial state of a hosted group, so that a later program cannot change it (R85).
//!
//! The program builds the Store of a replica at every start, and another release may build another
//! state. So the first entry of the log holds the state of the group's first leader. That is the
//! entry which the engine appends empty for every new leader, so it costs no further message or
//! sync, and no read, snapshot or comparison precedes it.
//!
//! If the first entry is empty, each replica takes a snapshot instead. That happens if the group is
//! older than protocol version 8, or if its initial state does not fit into an entry.

use crate::base::protocol::INITIAL_STATES;
use crate::consensus::node::core::Core;
use crate::consensus::node::hosting::Initial;
use crate::consensus::node::{Boot, Node, envelope};
use crate::types::Index;

/// The index of the first entry after the bootstrap.
const FIRST: Index = 2;

impl Boot {
    /// Whether this replica may append the first entry, with an initial state.
    pub(crate) fn may_store_initial_state(&self) -> bool {
        let can_store = self.membership.as_ref().is_some_and(|m| m.protocol >= INITIAL_STATES);
        let is_blank = self.compacted.index < FIRST && self.entries.is_empty();
        can_store && is_blank && self.snapshot.is_none() && self.store_applied.is_none()
    }
}

impl Node {
    pub(crate) fn set_initial(&mut self, initial: Initial) {
        self.core.hosting.initial = initial;
    }

    /// Whether only a snapshot keeps the next start from rebuilding the state with another program.
    pub(crate) fn lacks_initial_state(&self) -> bool {
        let core = &self.core;
        core.hosting.initial.is_rebuilt
            && !core.hosting.has_initial_entry
            && self.snapshots.newest() == 0
            && core.store.applied >= FIRST
            && core.protocol() >= INITIAL_STATES
    }

    /// The size of the entry with the initial state, while the log holds it.
    pub(super) fn initial_bytes(&self) -> u64 {
        let core = &self.core;
        if core.hosting.has_initial_entry { core.cache().bytes_between(0, FIRST) } else { 0 }
    }
}

/// If this leader has just appended the first entry, puts the initial state into it. Call it before
/// each Ready, so that neither the disk nor a peer has seen the entry empty.
#[cold]
pub(in crate::consensus::node) fn fill_first_entry(core: &mut Core) {
    if core.last_index() < FIRST {
        return;
    }
    let Some(state) = core.hosting.initial.state.take().filter(|_| core.is_leader()) else {
        return;
    };

    let raft = &mut core.raw.raft;
    let term = raft.term;
    let unstable = &mut raft.raft_log.unstable;
    let is_first =
        |entry: &&mut raft_rs::eraftpb::Entry| (entry.index, entry.term) == (FIRST, term);
    let Some(first) = unstable.entries.iter_mut().find(is_first) else { return };

    first.data = envelope::initial(&state);
    let data = first.data.clone();
    unstable.entries_size += data.len();
    // The engine has already copied the entry into its appends for the followers.
    let copies = raft.msgs.iter_mut().flat_map(|message| message.entries.iter_mut());
    copies.filter(is_first).for_each(|copy| copy.data = data.clone());
}
