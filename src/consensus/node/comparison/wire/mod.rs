//! Converts the results of a comparison to and from their messages in `proto/internal.proto`.

use prost::Message as _;

use crate::base::internal::{Compared, Hashed, NodeIds};
use crate::status::comparison::{Comparison, LeftOut};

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

pub(crate) fn encode(Comparison { index, groups, left_out }: Comparison) -> Vec<u8> {
    let groups = groups.into_iter().map(|ids| NodeIds { ids }).collect();
    let (left_out, reasons) = left_out.into_iter().map(|(n, r)| (n, encode_reason(r))).unzip();
    Compared { index, groups, left_out, reasons }.encode_to_vec()
}

pub(crate) fn decode(bytes: &[u8]) -> Option<Comparison> {
    let Compared { index, groups, left_out, reasons } = Compared::decode(bytes).ok()?;
    let left_out = left_out.into_iter().zip(reasons.into_iter().map(decode_reason)).collect();
    Some(Comparison { index, groups: groups.into_iter().map(|g| g.ids).collect(), left_out })
}

#[cfg(test)]
mod released;
