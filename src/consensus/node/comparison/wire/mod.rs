//! What the leader and the members exchange for a comparison, in wire format.
//!
//! Every answer names the indices that it is about, so a late or repeated one does no harm.

use prost::Message as _;

use super::verdict::Verdict;
use crate::status::comparison::{Comparison, LeftOut};
use crate::types::digest::RoundId;
use crate::types::{Index, NodeId};

/// What a leader asks a member.
#[derive(Clone, PartialEq, prost::Message)]
pub(in crate::consensus::node) struct Question {
    /// The comparison of states that is in progress.
    #[prost(message, optional, tag = "1")]
    pub(super) round: Option<RoundId>,
    /// Asks for the digests of the replies in this range. It has no `sums`.
    #[prost(message, optional, tag = "2")]
    pub(super) range: Option<Range>,
    /// Asks for the digest of the replies to this entry; 0: none.
    #[prost(uint64, tag = "3")]
    pub(super) entry: Index,
    #[prost(message, optional, tag = "4")]
    pub(super) verdict: Option<Verdict>,
}

/// What a member reports to its leader.
#[derive(Clone, PartialEq, prost::Message)]
pub(in crate::consensus::node) struct Answer {
    #[prost(message, required, tag = "1")]
    pub(super) origin: Origin,
    #[prost(message, optional, tag = "2")]
    pub(super) range: Option<Range>,
    /// The range of one entry, for `Question::entry`.
    #[prost(message, optional, tag = "3")]
    pub(super) entry: Option<Range>,
    #[prost(message, optional, tag = "4")]
    pub(super) round: Option<RoundId>,
    /// How `round` has ended on this member. None while it runs.
    #[prost(message, optional, tag = "5")]
    pub(super) result: Option<Hashed>,
    /// The member's verdict, if it is newer than the leader's.
    #[prost(message, optional, tag = "6")]
    pub(super) verdict: Option<Verdict>,
}

/// Where the state of a member comes from.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub(super) struct Origin {
    /// Members with the same id run the same program, so their digests must be equal.
    #[prost(fixed64, tag = "1")]
    pub(super) program: u64,
    /// The release of raftline (`protocol::Release`).
    #[prost(uint32, tag = "2")]
    pub(super) release: u32,
    /// Identifies this run of the member.
    #[prost(fixed64, tag = "3")]
    pub(super) run: u64,
    /// The last index at which this run replaced its state by a peer's snapshot or by a backup.
    #[prost(uint64, tag = "4")]
    pub(super) replaced_at: Index,
    /// The member from which a resync took that state; 0: the leader.
    #[prost(uint64, tag = "5")]
    pub(super) source: NodeId,
}

/// The entries after `after`, up to and including `through`.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Range {
    #[prost(uint64, tag = "1")]
    pub(super) after: Index,
    #[prost(uint64, tag = "2")]
    pub(super) through: Index,
    /// The digest of each part of the range (`history::parts`).
    #[prost(fixed64, repeated, tag = "3")]
    pub(super) sums: Vec<u64>,
}

/// The digest of a member's state, or the code of the reason why its Store computed no digest.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub(super) struct Hashed {
    #[prost(fixed64, tag = "1")]
    digest: u64,
    /// 0 if there is a digest.
    #[prost(uint32, tag = "2")]
    reason: u32,
}

const REASONS: [(u32, LeftOut); 7] = [
    (1, LeftOut::Unreachable),
    (2, LeftOut::OlderRelease),
    (3, LeftOut::OtherProgram),
    (4, LeftOut::NoDigest),
    (5, LeftOut::Missed),
    (6, LeftOut::Failed),
    (7, LeftOut::TooSlow),
];

fn encode_reason(reason: LeftOut) -> u32 {
    REASONS.iter().find(|(_, known)| *known == reason).map_or(u32::MAX, |(code, _)| *code)
}

fn decode_reason(code: u32) -> LeftOut {
    REASONS.iter().find(|(known, _)| *known == code).map_or(LeftOut::Failed, |(_, reason)| *reason)
}

impl From<Result<u64, LeftOut>> for Hashed {
    fn from(result: Result<u64, LeftOut>) -> Self {
        Self { digest: result.unwrap_or(0), reason: result.err().map_or(0, encode_reason) }
    }
}

impl From<Hashed> for Result<u64, LeftOut> {
    fn from(Hashed { digest, reason }: Hashed) -> Self {
        if reason == 0 { Ok(digest) } else { Err(decode_reason(reason)) }
    }
}

/// A [`Comparison`], for the member that has asked the leader for it.
#[derive(Clone, PartialEq, prost::Message)]
struct Report {
    #[prost(uint64, tag = "1")]
    index: Index,
    #[prost(message, repeated, tag = "2")]
    groups: Vec<Nodes>,
    #[prost(uint64, repeated, tag = "3")]
    left_out: Vec<NodeId>,
    #[prost(uint32, repeated, tag = "4")]
    reasons: Vec<u32>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Nodes {
    #[prost(uint64, repeated, tag = "1")]
    ids: Vec<NodeId>,
}

pub(crate) fn encode(Comparison { index, groups, left_out }: Comparison) -> Vec<u8> {
    let groups = groups.into_iter().map(|ids| Nodes { ids }).collect();
    let (left_out, reasons) = left_out.into_iter().map(|(n, r)| (n, encode_reason(r))).unzip();
    Report { index, groups, left_out, reasons }.encode_to_vec()
}

pub(crate) fn decode(bytes: &[u8]) -> Option<Comparison> {
    let Report { index, groups, left_out, reasons } = Report::decode(bytes).ok()?;
    let left_out = left_out.into_iter().zip(reasons.into_iter().map(decode_reason)).collect();
    Some(Comparison { index, groups: groups.into_iter().map(|g| g.ids).collect(), left_out })
}

#[cfg(test)]
mod released;
