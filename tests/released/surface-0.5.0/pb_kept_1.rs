//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Answer_Reply(it: raftline::pb::kept::Answer) {
    if let raftline::pb::kept::Answer::Reply { 0: a0, .. } = it {
        let _: Is<bytes::Bytes> = a0.exactly();
    }
}

fn Answer_Rejected(it: raftline::pb::kept::Answer) {
    if let raftline::pb::kept::Answer::Rejected { 0: a0, .. } = it {
        let _: Is<String> = a0.exactly();
    }
}

fn Answer_match(it: raftline::pb::kept::Answer) {
    match it {
        raftline::pb::kept::Answer::Reply { .. } => {}
        raftline::pb::kept::Answer::Rejected { .. } => {}
    }
}

fn Answer_variants() {
    let _: raftline::pb::kept::Answer = raftline::pb::kept::Answer::Reply(any());
    let _: raftline::pb::kept::Answer = raftline::pb::kept::Answer::Rejected(any());
}

fn Answer_encode(a0: &raftline::pb::kept::Answer, a1: &mut impl bytes::BufMut) -> Is<()> {
    <raftline::pb::kept::Answer>::encode(a0, a1).exactly()
}

fn Answer_merge(
    a0: &mut Option<raftline::pb::kept::Answer>,
    a1: u32,
    a2: prost::encoding::WireType,
    a3: &mut impl bytes::Buf,
    a4: prost::encoding::DecodeContext,
) -> Is<std::result::Result<(), prost::DecodeError>> {
    <raftline::pb::kept::Answer>::merge(a0, a1, a2, a3, a4).exactly()
}

fn Answer_encoded_len(a0: &raftline::pb::kept::Answer) -> Is<usize> {
    <raftline::pb::kept::Answer>::encoded_len(a0).exactly()
}

fn Answer_traits(
    it: raftline::pb::kept::Answer,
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
