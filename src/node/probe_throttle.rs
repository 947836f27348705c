//! Keeps a leader from sending the same entries again and again to a peer that it probes (H17).
//!
//! The engine repeats a probe after each answer to a heartbeat, and every round of reads is a heartbeat. On a slow
//! link the copies would pile up behind the first one. So the node takes the entries out of a copy, which then only asks
//! whether the first one has arrived.
//!
//! Invariant: if the peer answers and still lacks the entries, they are sent again within an election timeout.

use litemap::LiteMap;
use raft_rs::ProgressState;

use super::Node;
use crate::types::{Index, Message, RaftId, Term};
use crate::zoo::{self, Bug};

/// A probe keeps its entries if they fill at most one part in so many of a message: 4 KiB by default. If the first one
/// was lost, that saves a heartbeat interval.
const SMALL: u64 = 256;

/// The last large probe to each peer.
pub(super) type Probes = LiteMap<RaftId, Probe>;

/// A probe that has left with its entries.
#[derive(Clone, Copy, Debug)]
pub(super) struct Probe {
    term: Term,
    /// The index before its entries.
    index: Index,
    /// The tick at which it left.
    sent: u64,
    /// The entries are not sent again for so many ticks, because an answer may be that to an earlier copy.
    pause: u64,
    answered: bool,
}

impl Node {
    /// Takes the entries out of an append if it repeats a large probe that may still be on its way.
    pub(super) fn thin_out_probe(&mut self, append: &mut Message) {
        let (m, peers) = (&mut append.inner, self.raw.raft.prs());
        if !peers.get(m.to).is_some_and(|peer| peer.state == ProgressState::Probe) {
            return;
        }
        let bytes: u64 = m.entries.iter().map(|e| e.data.len() as u64).sum();
        if bytes <= self.limits.max_size_per_msg / SMALL {
            return;
        }
        let (term, index, sent) = (m.term, m.index, self.tick);
        let last = self.probes.get(&m.to).filter(|last| (last.term, last.index) == (term, index));
        let pause = match last {
            None => self.limits.heartbeat_tick,
            Some(last) if last.answered && sent >= last.sent + last.pause => {
                (2 * last.pause).min(self.limits.election_tick)
            }
            Some(_) => return m.entries.clear(),
        };
        self.probes.retain(|id, _| peers.get(*id).is_some());
        self.probes.insert(m.to, Probe { term, index, sent, pause, answered: false });
    }

    /// Notes a peer's answer to an append. A rejection of another index is the late answer to an earlier probe.
    pub(super) fn note_append_answer(&mut self, from: RaftId, answer: &Message) {
        let Some(probe) = self.probes.get_mut(&from) else { return };
        let answers = !answer.inner.reject || answer.inner.index == probe.index;
        probe.answered |= answers && !zoo::has(Bug::ProbeStaysEmpty);
    }
}
