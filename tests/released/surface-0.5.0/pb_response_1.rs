//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Kind_Info(it: raftline::pb::response::Kind) {
    if let raftline::pb::response::Kind::Info { 0: a0, .. } = it {
        let _: Is<raftline::pb::InfoAnswer> = a0.exactly();
    }
}

fn Kind_Joined(it: raftline::pb::response::Kind) {
    if let raftline::pb::response::Kind::Joined { 0: a0, .. } = it {
        let _: Is<raftline::pb::Joined> = a0.exactly();
    }
}

fn Kind_Proposed(it: raftline::pb::response::Kind) {
    if let raftline::pb::response::Kind::Proposed { 0: a0, .. } = it {
        let _: Is<raftline::pb::Proposed> = a0.exactly();
    }
}

fn Kind_Done(it: raftline::pb::response::Kind) {
    if let raftline::pb::response::Kind::Done { 0: a0, .. } = it {
        let _: Is<raftline::pb::Done> = a0.exactly();
    }
}

fn Kind_Refused(it: raftline::pb::response::Kind) {
    if let raftline::pb::response::Kind::Refused { 0: a0, .. } = it {
        let _: Is<raftline::pb::Refused> = a0.exactly();
    }
}

fn Kind_match(it: raftline::pb::response::Kind) {
    match it {
        raftline::pb::response::Kind::Info { .. } => {}
        raftline::pb::response::Kind::Joined { .. } => {}
        raftline::pb::response::Kind::Proposed { .. } => {}
        raftline::pb::response::Kind::Done { .. } => {}
        raftline::pb::response::Kind::Refused { .. } => {}
    }
}

fn Kind_variants() {
    let _: raftline::pb::response::Kind = raftline::pb::response::Kind::Info(any());
    let _: raftline::pb::response::Kind = raftline::pb::response::Kind::Joined(any());
    let _: raftline::pb::response::Kind = raftline::pb::response::Kind::Proposed(any());
    let _: raftline::pb::response::Kind = raftline::pb::response::Kind::Done(any());
    let _: raftline::pb::response::Kind = raftline::pb::response::Kind::Refused(any());
}

fn Kind_encode(a0: &raftline::pb::response::Kind, a1: &mut impl bytes::BufMut) -> Is<()> {
    <raftline::pb::response::Kind>::encode(a0, a1).exactly()
}

fn Kind_merge(
    a0: &mut Option<raftline::pb::response::Kind>,
    a1: u32,
    a2: prost::encoding::WireType,
    a3: &mut impl bytes::Buf,
    a4: prost::encoding::DecodeContext,
) -> Is<std::result::Result<(), prost::DecodeError>> {
    <raftline::pb::response::Kind>::merge(a0, a1, a2, a3, a4).exactly()
}

fn Kind_encoded_len(a0: &raftline::pb::response::Kind) -> Is<usize> {
    <raftline::pb::response::Kind>::encoded_len(a0).exactly()
}

fn Kind_traits(
    it: raftline::pb::response::Kind,
) -> impl Clone
+ PartialEq
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}
