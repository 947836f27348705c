//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Step_Begin(it: raftline::pb::restore::Step) {
    if let raftline::pb::restore::Step::Begin { 0: a0, .. } = it {
        let _: Is<raftline::pb::SnapshotHeader> = a0.exactly();
    }
}

fn Step_Piece(it: raftline::pb::restore::Step) {
    if let raftline::pb::restore::Step::Piece { 0: a0, .. } = it {
        let _: Is<raftline::pb::Piece> = a0.exactly();
    }
}

fn Step_Finish(it: raftline::pb::restore::Step) {
    if let raftline::pb::restore::Step::Finish { 0: a0, .. } = it {
        let _: Is<bool> = a0.exactly();
    }
}

fn Step_Cancel(it: raftline::pb::restore::Step) {
    if let raftline::pb::restore::Step::Cancel { 0: a0, .. } = it {
        let _: Is<bool> = a0.exactly();
    }
}

fn Step_Commit(it: raftline::pb::restore::Step) {
    if let raftline::pb::restore::Step::Commit { 0: a0, .. } = it {
        let _: Is<u64> = a0.exactly();
    }
}

fn Step_match(it: raftline::pb::restore::Step) {
    match it {
        raftline::pb::restore::Step::Begin { .. } => {}
        raftline::pb::restore::Step::Piece { .. } => {}
        raftline::pb::restore::Step::Finish { .. } => {}
        raftline::pb::restore::Step::Cancel { .. } => {}
        raftline::pb::restore::Step::Commit { .. } => {}
    }
}

fn Step_variants() {
    let _: raftline::pb::restore::Step = raftline::pb::restore::Step::Begin(any());
    let _: raftline::pb::restore::Step = raftline::pb::restore::Step::Piece(any());
    let _: raftline::pb::restore::Step = raftline::pb::restore::Step::Finish(any());
    let _: raftline::pb::restore::Step = raftline::pb::restore::Step::Cancel(any());
    let _: raftline::pb::restore::Step = raftline::pb::restore::Step::Commit(any());
}

fn Step_encode(a0: &raftline::pb::restore::Step, a1: &mut impl bytes::BufMut) -> Is<()> {
    <raftline::pb::restore::Step>::encode(a0, a1).exactly()
}

fn Step_merge(
    a0: &mut Option<raftline::pb::restore::Step>,
    a1: u32,
    a2: prost::encoding::WireType,
    a3: &mut impl bytes::Buf,
    a4: prost::encoding::DecodeContext,
) -> Is<std::result::Result<(), prost::DecodeError>> {
    <raftline::pb::restore::Step>::merge(a0, a1, a2, a3, a4).exactly()
}

fn Step_encoded_len(a0: &raftline::pb::restore::Step) -> Is<usize> {
    <raftline::pb::restore::Step>::encoded_len(a0).exactly()
}

fn Step_traits(
    it: raftline::pb::restore::Step,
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
