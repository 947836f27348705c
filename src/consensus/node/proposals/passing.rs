//! Lets commands with earlier deadlines pass a long list (R69). Nothing else changes the order of a
//! leader's queue.
//!
//! A *list* is a set of commands that were proposed together. It is *long* if it has more than a
//! portion of work. Suppose that an import with a timeout of 60 s is at the front of the queue, and
//! behind it are a write with the same timeout, and a renewal of a lease with 5 s. The renewal goes
//! first. The write stays behind the import, because its caller may be the same.
//!
//! Invariant: a command passes only commands whose deadlines are later. So calls with one timeout
//! keep their order, and a list moves as a whole.

use std::collections::VecDeque;

use super::Proposals;
use super::factors::{JITTER_HEARTBEATS, LIST_MARGIN, LIST_RESERVE_SHARE};
use super::forecast::time_left;
use super::pacing::share;
use crate::base::zoo::{self, Bug};
use crate::consensus::node::core::Core;
use crate::consensus::node::event::Proposal;

impl Proposals {
    /// Reorders the queue if a long list is at its front. A list that may need its time keeps its
    /// place, unless some command must fail in any case.
    pub(super) fn let_others_pass_a_list(&mut self, core: &Core, is_overloaded: bool) {
        let Some(first) = self.queue.front() else { return };
        let forecast = self.forecast(core, self.store_load.cost.per_command, 0.);
        let list = || self.queue.iter().take_while(|held| held.is_listed_with(first));
        let left = time_left(first, core);
        if forecast.work_of(list()) <= self.store_load.portion(core) || left.is_infinite() {
            return;
        }
        let wait = forecast.log + forecast.work_of(&self.queue);
        if left <= LIST_MARGIN * wait + share(core, LIST_RESERVE_SHARE) && !is_overloaded {
            return;
        }
        if zoo::has(Bug::ListGoesLast) {
            return self.queue.rotate_left(list().count());
        }

        self.passed_list = Some(first.deadline);
        let jitter = JITTER_HEARTBEATS * core.limits.heartbeat.as_secs_f64();
        let mut least_passed = left;
        let passes = |held: &Proposal| {
            let left = time_left(held, core);
            let is_earlier = left + jitter < least_passed;
            if !is_earlier {
                least_passed = least_passed.min(left);
            }
            is_earlier
        };
        let (mut passing, mut passed): (VecDeque<_>, VecDeque<_>) =
            self.queue.drain(..).partition(passes);
        passing.append(&mut passed);
        self.queue = passing;
    }
}
