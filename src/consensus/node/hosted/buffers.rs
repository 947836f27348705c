//! The empty lists that a step fills and empties again. The replicas of many groups share one set,
//! so that it stays in the processor's cache, and thousands that are awake do not each hold one.
//!
//! Invariant: only empty lists are exchanged, so nothing of one replica reaches another.

use std::mem::swap;

use crate::base::pb;
use crate::consensus::node::Node;
use crate::consensus::node::effect::{Effect, Spares};
use crate::consensus::node::proposals::Packed;
use crate::types::eraftpb;
use crate::types::spare::Spare;

/// The lists of one step.
#[derive(Debug, Default)]
pub(crate) struct Buffers {
    pub(crate) spares: Spares,
    effects: Vec<Effect>,
    jobs: Vec<Effect>,
    messages: Vec<eraftpb::Message>,
    proposed: Spare<eraftpb::Entry>,
    read: Spare<eraftpb::Entry>,
    runs: Spare<pb::Run>,
    packed: Spare<Packed>,
}

impl Node {
    /// Call it before a step to lend the buffers, and after the step to get them back.
    pub(crate) fn exchange_buffers(&mut self, shared: &mut Buffers) {
        let core = &mut self.core;
        swap(&mut core.spares, &mut shared.spares);
        swap(&mut core.spare_proposed, &mut shared.proposed);
        swap(&mut core.spare_runs, &mut shared.runs);
        swap(core.raw.mut_store().spare(), &mut shared.read);
        swap(&mut self.proposals.spare_packed, &mut shared.packed);
        // These may have been filled between two steps.
        swap_if_empty(&mut core.out, &mut shared.effects);
        swap_if_empty(&mut core.store.released, &mut shared.jobs);
        swap_if_empty(&mut core.raw.raft.msgs, &mut shared.messages);
    }
}

fn swap_if_empty<T>(own: &mut Vec<T>, shared: &mut Vec<T>) {
    if own.is_empty() {
        swap(own, shared);
    }
}
