//! Finds and repairs replicas that have diverged, and files that are corrupt.
//!
//! - `comparison` compares the replies and the states of the members (R33).
//! - `replies` checks the replay after a restart against the replies that callers got (R57).
//! - `soundness` holds what those two have found, and records it in the log (R49).
//! - `resync` replaces the state of this replica by that of another member (R34).
//! - `scrub` verifies the files of this node, and repairs them (R36).
//!
//! Their fields are private to this folder. The rest of the node reports what happens, and asks
//! before it relies on a state:
//!
//! | before it | the node asks |
//! | --- | --- |
//! | answers a caller from the local state | `Core::refuses_calls`, `Core::delays_reads` |
//! | appends or forwards a command | `Core::has_held_leader` |
//! | transfers leadership to a member | `Core::may_lead` |
//! | sends a snapshot | `Core::is_source`, `Comparer::has_informed` |
//! | installs a snapshot | `Core::admit_snapshot` |
//! | takes a snapshot | `Soundness::is_checking_replay`, `Core::keeps_history` |
//! | removes a member of its own accord | `Core::may_give_up`, `Core::is_checked` |

pub(crate) mod comparison;
mod replies;
pub(crate) mod resync;
pub(crate) mod scrub;
pub(crate) mod soundness;

use super::Node;
use super::event::{ComparisonEvent, ResyncStep};

impl Node {
    #[inline]
    pub(super) fn on_comparison_event(&mut self, event: ComparisonEvent) {
        use ComparisonEvent as E;
        let Self { core, comparer, .. } = self;
        match event {
            E::Replied { index, digest } => comparer.on_replied(core, index, digest),
            E::Digested { round, digested } => comparer.on_digested(core, round, digested),
            E::OtherState { first, version } => {
                core.soundness.replies.on_other_state(first, version)
            }
            E::Compare { reply } => comparer.request(core, reply),
            E::Dropping { index, fields, reply } => {
                core.on_dropping(comparer.run(), index, fields, reply);
            }
            E::Accept { reply } => reply.send(Ok(core.accept_replay())),
            E::Kept(is_kept) => core.soundness.on_kept(is_kept),
        }
    }

    pub(super) fn on_resync(&mut self, step: ResyncStep) {
        if let ResyncStep::Install { source, meta, .. } = &step {
            self.comparer.expect_snapshot(meta.position.index, *source);
        }
        self.resync.handle(&mut self.core, step);
    }
}
