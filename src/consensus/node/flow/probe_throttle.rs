//! Keeps a leader from resending the same entries to a peer in the Probe state (H17).
//!
//! The engine repeats a probe after every heartbeat response, and every ReadIndex round causes a
//! heartbeat. On a slow link the copies would pile up behind the first one. So the node strips the
//! entries from a repeated probe, which then only checks whether the first one has arrived.
//!
//! Invariant: if the peer responds and still lacks the entries, they are resent within an election
//! timeout.

use raft_rs::ProgressState;

use crate::base::zoo::{self, Bug};
use crate::consensus::node::core::Core;
use crate::consensus::node::peers::{Peer, Probe};
use crate::types::eraftpb::Message;

/// An append of at most `max_size_per_msg / SMALL` bytes (4 KiB by default) to a peer in the Probe
/// state is always resent with its entries. That saves a heartbeat interval if the first was lost.
const SMALL: u64 = 256;

/// Strips the entries from an append that repeats a large probe which may still be in flight.
pub(in crate::consensus::node) fn throttle(core: &mut Core, append: &mut Message) {
    if !core.progress(append.to).is_some_and(|p| p.state == ProgressState::Probe) {
        return;
    }
    let bytes: u64 = append.entries.iter().map(|e| e.data.len() as u64).sum();
    if bytes <= core.config.max_size_per_msg / SMALL {
        return;
    }

    let term = append.term;
    let index = append.index;
    let sent = core.tick;
    let peer = core.peers.entry(append.to);
    // A new probe keeps its entries. A repeat keeps them only if the peer has responded and the
    // pause is over, and the pause then doubles.
    let pause = match peer.probe.filter(|last| (last.term, last.index) == (term, index)) {
        None => core.limits.heartbeat_tick,
        Some(last) if last.answered && sent >= last.sent + last.pause => {
            (2 * last.pause).min(core.limits.election_tick)
        }
        Some(_) => return append.entries.clear(),
    };
    peer.probe = Some(Probe { term, index, sent, pause, answered: false });
}

/// Marks the peer's last probe as answered, unless the response rejects a different index and so
/// belongs to an earlier probe.
pub(in crate::consensus::node) fn on_append_response(peer: &mut Peer, response: &Message) {
    let Some(probe) = &mut peer.probe else { return };
    // An acknowledgement of index 0 may only ask for the commit index (R64).
    let answers = (!response.reject && response.index > 0) || response.index == probe.index;
    probe.answered |= answers && !zoo::has(Bug::ProbeStaysEmpty);
}
