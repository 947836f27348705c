//! Chooses the class that alone serves calls while there is no majority (R49).
//!
//! Callers then get consistent replies. The choice does not make the state of that class right.

use crate::base::internal::{Class, Verdict};
use crate::consensus::node::core::Core;
use crate::types::RaftId;

impl Verdict {
    /// Lets the class of the leader serve alone, if no quorum agrees, and callers would get other
    /// replies from the other classes. They have got those of the leader. The choice outlasts the term.
    pub(in crate::consensus::node) fn mark_serving(&mut self, core: &Core, is_one_program: bool) {
        let own = core.raft_id();
        let may_choose = is_one_program && self.isolates && self.differs_in_replies();
        if self.majority(core).is_some() {
            self.classes.iter_mut().for_each(|class| class.is_serving = false);
        } else if may_choose
            && self.serving().is_none()
            && !core.is_held(own)
            && let Some(class) = self.class_of(own)
        {
            self.classes[class].is_serving = true;
        }
    }

    pub(in crate::consensus::node) fn serving(&self) -> Option<&Class> {
        self.classes.iter().find(|class| class.is_serving)
    }

    /// Whether a member is known to be outside the class that alone serves.
    pub(in crate::consensus::node) fn is_sidelined(&self, id: RaftId) -> bool {
        self.serving().is_some_and(|class| !class.has(id)) && self.class_of(id).is_some()
    }

    /// Lets the class at `chosen` serve, if the operator moves a member to it while one class serves.
    pub(super) fn move_serving(&mut self, id: RaftId, chosen: usize) {
        if self.serving().is_some() && self.class_of(id) != Some(chosen) {
            for (at, class) in self.classes.iter_mut().enumerate() {
                class.is_serving = at == chosen;
            }
        }
    }
}
