//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Kind_Reply(it: raftline::pb::outcome::Kind) {
    if let raftline::pb::outcome::Kind::Reply { 0: a0, .. } = it {
        let _: Is<bytes::Bytes> = a0.exactly();
    }
}

fn Kind_Rejected(it: raftline::pb::outcome::Kind) {
    if let raftline::pb::outcome::Kind::Rejected { 0: a0, .. } = it {
        let _: Is<String> = a0.exactly();
    }
}

fn Kind_Refused(it: raftline::pb::outcome::Kind) {
    if let raftline::pb::outcome::Kind::Refused { 0: a0, .. } = it {
        let _: Is<raftline::pb::Refused> = a0.exactly();
    }
}

fn Kind_match(it: raftline::pb::outcome::Kind) {
    match it {
        raftline::pb::outcome::Kind::Reply { .. } => {}
        raftline::pb::outcome::Kind::Rejected { .. } => {}
        raftline::pb::outcome::Kind::Refused { .. } => {}
    }
}

fn Kind_variants() {
    let _: raftline::pb::outcome::Kind = raftline::pb::outcome::Kind::Reply(any());
    let _: raftline::pb::outcome::Kind = raftline::pb::outcome::Kind::Rejected(any());
    let _: raftline::pb::outcome::Kind = raftline::pb::outcome::Kind::Refused(any());
}

fn Kind_encode(a0: &raftline::pb::outcome::Kind, a1: &mut impl bytes::BufMut) -> Is<()> {
    <raftline::pb::outcome::Kind>::encode(a0, a1).exactly()
}

fn Kind_merge(
    a0: &mut Option<raftline::pb::outcome::Kind>,
    a1: u32,
    a2: prost::encoding::WireType,
    a3: &mut impl bytes::Buf,
    a4: prost::encoding::DecodeContext,
) -> Is<std::result::Result<(), prost::DecodeError>> {
    <raftline::pb::outcome::Kind>::merge(a0, a1, a2, a3, a4).exactly()
}

fn Kind_encoded_len(a0: &raftline::pb::outcome::Kind) -> Is<usize> {
    <raftline::pb::outcome::Kind>::encoded_len(a0).exactly()
}

fn Kind_traits(
    it: raftline::pb::outcome::Kind,
) -> impl Clone
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::hash::Hash
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}
