//! Keeps a leader from sending the same entries again and again to a peer that it probes (H17).
//!
//! The engine repeats a probe after each answer to a heartbeat, and every round of reads is a heartbeat. On a slow
//! link the copies would pile up behind the first one. So the node takes the entries out of a copy, which then only asks
//! whether the first one has arrived.
//!
//! Invariant: once the peer has answered, the next probe has its entries. So entries that were lost are sent again.

use litemap::LiteMap;
use raft_rs::ProgressState;

use super::Node;
use crate::types::{Index, Message, RaftId, Term};
use crate::zoo::{self, Bug};

/// A probe keeps its entries if they fill less than one part in so many of a message: 4 KiB by default. If the first one
/// was lost, that saves a heartbeat interval.
const SMALL: u64 = 256;

/// The large probes that are not answered yet, by receiver: their term, and the index before their entries.
pub(super) type Unanswered = LiteMap<RaftId, (Term, Index)>;

impl Node {
    /// Takes the entries out of an append if it repeats a large probe that is not answered yet.
    pub(super) fn thin_out_probe(&mut self, append: &mut Message) {
        let (m, peers) = (&mut append.inner, self.raw.raft.prs());
        if !peers.get(m.to).is_some_and(|peer| peer.state == ProgressState::Probe) {
            return;
        }
        let bytes: u64 = m.entries.iter().map(|e| e.data.len() as u64).sum();
        if bytes <= self.limits.max_size_per_msg / SMALL {
            return;
        }
        self.probes.retain(|id, _| peers.get(*id).is_some());
        if self.probes.insert(m.to, (m.term, m.index)) == Some((m.term, m.index)) {
            m.entries.clear();
        }
    }

    /// Notes a peer's answer to an append. A rejection of another index is the late answer to an earlier probe.
    pub(super) fn note_append_answer(&mut self, from: RaftId, answer: &Message) {
        let m = &answer.inner;
        let answers = |(_, index): &(Term, Index)| !m.reject || m.index == *index;
        if self.probes.get(&from).is_some_and(answers) && !zoo::has(Bug::ProbeStaysEmpty) {
            self.probes.remove(&from);
        }
    }
}
