//! Deposes a leader that has no snapshot for a voter which its quorum needs (R72).
//!
//! Such a voter is *starved*. It can neither help to commit nor take over. But it answers heartbeats,
//! so it satisfies check-quorum, and it ignores campaigns. So a voter that has the log and is cut off
//! from the leader wins no election. If the Store of the leader hangs or fails in its snapshots, that
//! would last for ever.
//!
//! Invariants:
//! - A leader stays unless the probes of `bridge` show that a voter reaches a quorum without it. So
//!   a voter that is merely down costs no election, however long a snapshot takes.
//! - A snapshot that is only slow looks like one that hangs. So the former leader finishes it, and
//!   keeps the file for its next term.

use super::blocked;
use super::bridge::Bridge;
use crate::consensus::node::core::Core;
use crate::consensus::node::snapshots::Snapshots;
use crate::types::{Index, Term};

/// For how many election timeouts a leader waits for its snapshot, although the others could take over.
const PATIENCE_TIMEOUTS: u64 = 10;

/// A leader's wait for a snapshot.
#[derive(Debug, Default)]
pub(super) struct Starvation {
    /// The term and the commit index at which the quorum is stuck.
    stuck_at: (Term, Index),
    /// For how many ticks the others could have taken over since. These need not be consecutive,
    /// because an unreadable file is offered again after each snapshot that fails.
    ticks: u64,
}

impl Starvation {
    /// Call it on each tick. Returns whether this node has stepped down.
    pub(super) fn step_down(
        &mut self,
        core: &mut Core,
        bridge: &Bridge,
        snapshots: &mut Snapshots,
    ) -> bool {
        if !may_give_up(core) || !others_are_a_quorum(core, bridge) {
            return false;
        }
        let stuck_at = (core.term(), core.commit());
        if stuck_at != self.stuck_at {
            *self = Self { stuck_at, ticks: 0 };
        }
        self.ticks += 1;
        if self.ticks <= PATIENCE_TIMEOUTS * core.limits.election_tick {
            return false;
        }

        slog::warn!(
            core.logger,
            "giving up leadership: the quorum needs a snapshot that this node cannot send yet, and \
            another voter reaches a quorum without it; check the snapshots of the Store, and the \
            network between this node and the other voters"
        );
        snapshots.keep_file_until_commit(core);
        blocked::abstain(core);
        true
    }
}

/// Whether this leader looks for a quorum that can do without it. The snapshots of many groups wait
/// for each other, so their leaders would all give up although their Stores work.
pub(super) fn may_give_up(core: &Core) -> bool {
    !core.hosting.is_hosted() && core.starves_quorum()
}

/// Whether one of the other voters reaches a quorum without this leader, and without the voters
/// that are known to differ or to lack disk space.
fn others_are_a_quorum(core: &Core, bridge: &Bridge) -> bool {
    let is_fit = |id| id != core.raft_id() && core.may_lead(id) && !core.peers[id].disk_low;
    let reaches_quorum = |voter| core.is_quorum(|id| is_fit(id) && bridge.reaches(voter, id));
    core.members().iter().any(|member| reaches_quorum(member.raft_id))
}
