//! Detects copied data directories. It records the latest boot counter and address of each peer: an
//! older copy has a lower counter, and a copy that runs at the same time has another address.
//!
//! The *boot counter* is the number of starts that a data directory has recorded (R18).
//!
//! `requests::handler::moves` records each *hello*, the handshake of a peer's connection. A copy
//! that has been started has a higher counter, just like a member that has restarted elsewhere. For
//! that case `moves` makes an *inquiry*, a request to the old address, whose state is kept here.

use litemap::LiteMap;

use crate::transport::Refusal;
use crate::types::{Membership, RaftId};

/// The maximum number of raft ids that are tracked: current members, former ones, and ids newer
/// than the applied membership.
pub(crate) const MAX_SENDERS: usize = 4096;

/// The latest boot counter and address of each peer.
#[derive(Debug, Default)]
pub(crate) struct BootCounters {
    /// The highest boot counter of each peer, and the address that came with it. The address is
    /// empty if the peer sends none.
    by_raft: LiteMap<RaftId, (u64, String)>,
    /// The members that have reported a new address, and may still run at their old one.
    inquiries: LiteMap<RaftId, Inquiry>,
}

/// The state of the question whether a member still runs at its old address.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Inquiry {
    /// Whether the request to the old address is in progress.
    pub(crate) is_running: bool,
    /// Whether the member has answered there when it was last asked.
    pub(crate) has_answered: bool,
}

impl BootCounters {
    /// Marks the inquiry about a member as running, and returns its state before that.
    pub(crate) fn begin_inquiry(&mut self, member: RaftId) -> Inquiry {
        let last = self.inquiries.get(&member).copied().unwrap_or_default();
        self.inquiries.insert(member, Inquiry { is_running: true, ..last });
        last
    }

    /// Ends the inquiry about a member. `has_answered` is whether its old address has answered.
    pub(crate) fn end_inquiry(&mut self, member: RaftId, has_answered: bool) {
        if has_answered {
            self.inquiries.insert(member, Inquiry { is_running: false, has_answered });
        } else {
            self.inquiries.remove(&member);
        }
    }

    /// Whether this is the last address that was recorded for the peer.
    pub(crate) fn has_addr(&self, from: RaftId, addr: &str) -> bool {
        self.by_raft.get(&from).is_some_and(|(_, at)| at == addr)
    }

    /// Records the boot counter and address of a peer's hello. Returns whether they are new, or
    /// `None` if the hello has no address and one is already known for this boot counter.
    ///
    /// # Errors
    /// `Sender` if the directory is a copy; `Busy` if [`MAX_SENDERS`] is reached.
    pub(crate) fn record(
        &mut self,
        membership: Option<&Membership>,
        from: RaftId,
        boot: u64,
        addr: &str,
    ) -> Result<Option<bool>, Refusal> {
        if self.by_raft.len() >= MAX_SENDERS && !self.by_raft.contains_key(&from) {
            // Removed members are rejected before this check, so their entries can go.
            self.by_raft.retain(|id, _| !membership.is_some_and(|m| m.was_removed(*id)));
        }
        if self.by_raft.len() >= MAX_SENDERS && !self.by_raft.contains_key(&from) {
            return Err(Refusal::Busy(format!("already tracking {MAX_SENDERS} peers, the limit")));
        }

        self.check(from, boot, addr).map_err(Refusal::Sender)?;

        let reported = (boot, addr.to_owned());
        let known = self.by_raft.get(&from);
        if known.is_some_and(|(b, at)| *b == boot && addr.is_empty() && !at.is_empty()) {
            return Ok(None);
        }
        let fresh = known != Some(&reported);
        self.by_raft.insert(from, reported);
        Ok(Some(fresh))
    }

    /// Checks a boot counter and an address against those recorded.
    ///
    /// # Errors
    /// Why the directory must be a copy, and what to do.
    pub(crate) fn check(&self, from: RaftId, boot: u64, addr: &str) -> Result<(), String> {
        let Some((highest, at)) = self.by_raft.get(&from) else { return Ok(()) };
        if boot < *highest {
            return Err(format!(
                "the sender's data directory has boot counter {boot}, but had {highest} before: \
                 an older copy was restored. Start the node with an empty directory, and keep the \
                 copy until the node has caught up"
            ));
        }
        if boot == *highest && !addr.is_empty() && !at.is_empty() && at != addr {
            return Err(format!(
                "the sender connected from {at} and now from {addr} without a restart: two \
                 processes run on copies of one directory. Stop one, and let it join with an empty \
                 directory"
            ));
        }
        Ok(())
    }
}
