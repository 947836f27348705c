//! Lists the states of this replica that the gate must know (R92).

use crate::base::protocol::FLOOR;
use crate::consensus::node::core::Core;
use crate::status::comparison::ReplayHold;
use crate::status::gate::{Refusal, State};

const CHECKING: &str = "this node is checking the replay of its log";

impl Core {
    /// The refusal of a replica that is held or isolated.
    pub(in crate::consensus::node) fn own_refusal(&self) -> Refusal {
        let state = if self.is_held(self.raft_id()) { State::Held } else { State::Isolated };
        Refusal { needs_operator: !self.delays_reads(), ..state.because(self.refusal()) }
    }

    pub(super) fn refusals(&self) -> Vec<Refusal> {
        let mut all = Vec::new();
        if self.refuses_calls() {
            all.push(self.own_refusal());
        } else if self.is_avoided(self.raft_id()) {
            all.push(State::Differs.because(self.refusal()));
        }
        all.extend(self.replay_hold().map(|hold| match hold {
            ReplayHold::Opposed => State::Opposed.because(
                "this program changes results that callers got (replay-differs). If this \
                 persists, stop the rollout. See docs/not-serving.md#a-node-is-held",
            ),
            ReplayHold::Checking => State::Checking.because(CHECKING),
        }));
        if self.hosting.replays == Some(ReplayHold::Opposed) {
            all.push(
                State::GroupHeld.because("a group of this node is held: see `raftctl status`"),
            );
        }
        if self.may_be_held() {
            all.push(State::Replaying.because(CHECKING));
        }

        let Some(leader) = self.leader().map(|leader| leader.id) else { return all };
        if self.has_held_leader() {
            all.push(State::LeaderHeld.because(format!(
                "the leader, node {leader}, is held, because its program changes what callers were \
                 told: see its health"
            )));
        }
        if self.is_outdated() {
            all.push(State::OldProtocol.because(format!(
                "the cluster still uses protocol version {}, and commands wait until it has risen \
                 to {FLOOR}. That happens once the leader has replayed its log, and with groups \
                 once the catalogue has a quorum. If node {leader} leads with an older release, \
                 upgrade it, or run `raftctl transfer`",
                self.protocol()
            )));
        }
        all
    }
}
