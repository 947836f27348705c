//! Appends the entry that raises the version of the user's program ahead of the commands and wakes
//! that should see it (R22, R51). `versions` decides how far the version may rise.
//!
//! `Changes::poll_versions` calls this on a leader whose program is newer than the version in the
//! log. A *wake* is the no-op entry that a timer appends. A *raise* is an entry without commands
//! whose metadata names the new version.
//!
//! Invariants:
//! - Nothing waits for the commit of that entry, because its place in the log is enough.
//! - Commands wait for other members only in a term that began before the first command of a new or
//!   restored cluster, and only for a bounded time after the leader's replay.
//! - If the cluster has no version after that time, it takes that of the members that have answered.
//!   The alternative is version 0, whose rules perhaps none of them has ever run.

use super::versions;
use crate::base::pb;
use crate::consensus::node::core::Core;
use crate::consensus::node::envelope::Packer;

/// Once all members have answered, the first commands wait at most this many election timeouts for
/// the changes that precede the raise. After that the raise no longer waits for them.
const MAX_WAIT_TIMEOUTS: u64 = 4;

/// What this leader has done about the version in its term.
#[derive(Debug, Default)]
pub(super) struct Raise {
    /// The highest version that this leader has proposed.
    proposed: u32,
    /// The tick at which this leader could first have served, if the state had no command by then.
    new_since: Option<u64>,
}

impl Raise {
    /// Raises the version if this leader may. Returns whether commands and wakes must wait for that.
    ///
    /// `replayed`: the Store has replayed the log (R31). `is_settled`: no change of the members is
    /// under way. A node that is joining may run an older program.
    pub(super) fn poll(&mut self, core: &mut Core, replayed: bool, is_settled: bool) -> bool {
        // The catalogue has no rules of the user. The creation of its first group waits instead.
        let is_new = core.sessions.current.awaits_first_command() && !core.hosting.is_catalogue;
        if !replayed {
            return (is_new || core.hosting.is_hosted()) && self.is_possible(core);
        }
        if is_new {
            self.new_since.get_or_insert(core.tick);
        }

        let is_blocked = !is_settled && versions::follows_members(core);
        let next = versions::next_program(core).filter(|_| !is_blocked);
        self.propose(core, next);

        let Some(since) = self.new_since else { return false };
        if (core.tick - since) / core.limits.election_tick < patience(core, is_blocked) {
            return self.is_possible(core);
        }
        if is_new {
            self.stop_waiting(core);
        }
        false
    }

    /// Gives a cluster without a version that of the members that have answered. Call it only before
    /// the first command: a member with an older program is then refused, like a late joiner.
    pub(super) fn stop_waiting(&mut self, core: &mut Core) {
        if self.proposed == 0 {
            self.propose(core, versions::first_program(core));
        }
    }

    fn propose(&mut self, core: &mut Core, next: Option<u32>) {
        let Some(program) = next.filter(|version| *version > self.proposed) else { return };
        let notes = pb::Notes { program, ..pb::Notes::default() };
        if core.propose_data(Packer::new(core.protocol(), 0).finish(&notes)).is_ok() {
            self.proposed = program;
        }
    }

    /// Whether nothing that this leader knows rules out a further raise.
    fn is_possible(&self, core: &Core) -> bool {
        let reached = core.sessions.current.program().max(self.proposed);
        if core.disk.refuses_commands() {
            return false;
        }
        if core.hosting.is_hosted() {
            return core.hosting.agreed.program.min(core.limits.program) > reached;
        }
        let mut reports = core.members().iter().filter_map(|m| versions::of(core, m.raft_id));
        reports.all(|report| report.program > reached)
    }
}

/// For how many election timeouts the first commands wait for the raise: one if a member has not
/// reported its version, `MAX_WAIT_TIMEOUTS` if another change must come first, and otherwise none.
fn patience(core: &Core, is_blocked: bool) -> u64 {
    if !core.hosting.is_hosted() && versions::lowest(core, |v| v.program).is_none() {
        return 1;
    }
    // A follower may have applied a migration that still limits the version here.
    let may_migrate = core.database.pending.is_some() && core.store.applied < core.commit();
    if is_blocked || may_migrate { MAX_WAIT_TIMEOUTS } else { 0 }
}
