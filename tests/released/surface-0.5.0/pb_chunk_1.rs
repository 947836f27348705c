//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Part_Start(it: raftline::pb::chunk::Part) {
    if let raftline::pb::chunk::Part::Start { 0: a0, .. } = it {
        let _: Is<raftline::pb::SnapshotStart> = a0.exactly();
    }
}

fn Part_Data(it: raftline::pb::chunk::Part) {
    if let raftline::pb::chunk::Part::Data { 0: a0, .. } = it {
        let _: Is<bytes::Bytes> = a0.exactly();
    }
}

fn Part_match(it: raftline::pb::chunk::Part) {
    match it {
        raftline::pb::chunk::Part::Start { .. } => {}
        raftline::pb::chunk::Part::Data { .. } => {}
    }
}

fn Part_variants() {
    let _: raftline::pb::chunk::Part = raftline::pb::chunk::Part::Start(any());
    let _: raftline::pb::chunk::Part = raftline::pb::chunk::Part::Data(any());
}

fn Part_encode(a0: &raftline::pb::chunk::Part, a1: &mut impl bytes::BufMut) -> Is<()> {
    <raftline::pb::chunk::Part>::encode(a0, a1).exactly()
}

fn Part_merge(
    a0: &mut Option<raftline::pb::chunk::Part>,
    a1: u32,
    a2: prost::encoding::WireType,
    a3: &mut impl bytes::Buf,
    a4: prost::encoding::DecodeContext,
) -> Is<std::result::Result<(), prost::DecodeError>> {
    <raftline::pb::chunk::Part>::merge(a0, a1, a2, a3, a4).exactly()
}

fn Part_encoded_len(a0: &raftline::pb::chunk::Part) -> Is<usize> {
    <raftline::pb::chunk::Part>::encoded_len(a0).exactly()
}

fn Part_traits(
    it: raftline::pb::chunk::Part,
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
