//! The one list of what makes a voter unfit (R62).
//!
//! `may_stop`, the removal of a voter and the number of voters that may fail all ask [`unfit`].

use super::{MemberStatus, Status, has_caught_up};
use crate::base::zoo::{self, Bug};

/// Why a quorum must not rely on a voter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unfit {
    Silent,
    Stopping,
    Behind,
    Differs,
    DiskStalled,
    DiskFull,
}

impl Unfit {
    /// Continues a sentence about a node.
    pub(crate) fn text(self) -> &'static str {
        match self {
            Self::Silent => "is unreachable",
            Self::Stopping => "is about to stop",
            Self::Behind => "has not caught up",
            Self::Differs => "differs or is held",
            Self::DiskStalled => "has a stalled disk",
            Self::DiskFull => "has a full disk",
        }
    }
}

/// The first reason for which a member does not count, as the leader with this status sees it.
/// `differs` is whether its state is known to differ, or it is held.
pub(crate) fn unfit(status: &Status, member: &MemberStatus, differs: bool) -> Option<Unfit> {
    let is_leader = member.id == status.id;
    let reasons = [
        (member.reachable == Some(false), Unfit::Silent),
        (member.is_stopping && !zoo::has(Bug::StoppingCounts), Unfit::Stopping),
        (differs, Unfit::Differs),
        (is_leader && status.disk_stalled, Unfit::DiskStalled),
        (member.disk_short || (is_leader && status.disk_short), Unfit::DiskFull),
        // This one is last, because the others lead to it.
        (!has_caught_up(member), Unfit::Behind),
    ];
    reasons.into_iter().find_map(|(applies, reason)| applies.then_some(reason))
}
