//! Converts the results of a comparison to and from their messages in `proto/internal.proto`.

use prost::Message as _;

use crate::base::internal::{Compared, Hashed, NodeIds};
use crate::status::comparison::{Comparison, LeftOut};
use crate::types::digest::StateDigest;

/// The code of each reason on the wire. In `Hashed`, 0 means that there is a digest. An unknown
/// code is read as `Failed`.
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

impl From<Result<StateDigest, LeftOut>> for Hashed {
    fn from(result: Result<StateDigest, LeftOut>) -> Self {
        match result {
            Ok(StateDigest { value, is_partial }) => Self { digest: value, reason: 0, is_partial },
            Err(reason) => Self { reason: encode_reason(reason), ..Self::default() },
        }
    }
}

impl From<Hashed> for Result<StateDigest, LeftOut> {
    fn from(Hashed { digest: value, reason, is_partial }: Hashed) -> Self {
        if reason == 0 { Ok(StateDigest { value, is_partial }) } else { Err(decode_reason(reason)) }
    }
}

pub(crate) fn encode(comparison: Comparison) -> Vec<u8> {
    let Comparison { index, groups, left_out, is_partial, majority } = comparison;
    let groups = groups.into_iter().map(|ids| NodeIds { ids }).collect();
    let (left_out, reasons) = left_out.into_iter().map(|(n, r)| (n, encode_reason(r))).unzip();
    let majority = majority.map(|ids| NodeIds { ids });
    Compared { index, groups, left_out, reasons, is_partial, majority }.encode_to_vec()
}

pub(crate) fn decode(bytes: &[u8]) -> Option<Comparison> {
    let message = Compared::decode(bytes).ok()?;
    let Compared { index, groups, left_out, reasons, is_partial, majority } = message;
    let left_out = left_out.into_iter().zip(reasons.into_iter().map(decode_reason)).collect();
    let groups = groups.into_iter().map(|group| group.ids).collect();
    let majority = majority.map(|majority| majority.ids);
    Some(Comparison { index, groups, left_out, is_partial, majority })
}

#[cfg(test)]
mod released;
