//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Kind_Remove(it: raftline::pb::change::Kind) {
    if let raftline::pb::change::Kind::Remove { 0: a0, .. } = it {
        let _: Is<u64> = a0.exactly();
    }
}

fn Kind_Update(it: raftline::pb::change::Kind) {
    if let raftline::pb::change::Kind::Update { 0: a0, .. } = it {
        let _: Is<raftline::pb::Member> = a0.exactly();
    }
}

fn Kind_AddLearner(it: raftline::pb::change::Kind) {
    if let raftline::pb::change::Kind::AddLearner { 0: a0, .. } = it {
        let _: Is<raftline::pb::AddMember> = a0.exactly();
    }
}

fn Kind_AddVoter(it: raftline::pb::change::Kind) {
    if let raftline::pb::change::Kind::AddVoter { 0: a0, .. } = it {
        let _: Is<raftline::pb::AddMember> = a0.exactly();
    }
}

fn Kind_Promote(it: raftline::pb::change::Kind) {
    if let raftline::pb::change::Kind::Promote { 0: a0, .. } = it {
        let _: Is<u64> = a0.exactly();
    }
}

fn Kind_Demote(it: raftline::pb::change::Kind) {
    if let raftline::pb::change::Kind::Demote { 0: a0, .. } = it {
        let _: Is<u64> = a0.exactly();
    }
}

fn Kind_Replace(it: raftline::pb::change::Kind) {
    if let raftline::pb::change::Kind::Replace { 0: a0, .. } = it {
        let _: Is<raftline::pb::Replace> = a0.exactly();
    }
}

fn Kind_Set(it: raftline::pb::change::Kind) {
    if let raftline::pb::change::Kind::Set { 0: a0, .. } = it {
        let _: Is<raftline::pb::MemberSet> = a0.exactly();
    }
}

fn Kind_Describe(it: raftline::pb::change::Kind) {
    if let raftline::pb::change::Kind::Describe { 0: a0, .. } = it {
        let _: Is<raftline::pb::Description> = a0.exactly();
    }
}

fn Kind_Leave(it: raftline::pb::change::Kind) {
    if let raftline::pb::change::Kind::Leave { 0: a0, .. } = it {
        let _: Is<raftline::pb::Departure> = a0.exactly();
    }
}

fn Kind_match(it: raftline::pb::change::Kind) {
    match it {
        raftline::pb::change::Kind::Remove { .. } => {}
        raftline::pb::change::Kind::Update { .. } => {}
        raftline::pb::change::Kind::AddLearner { .. } => {}
        raftline::pb::change::Kind::AddVoter { .. } => {}
        raftline::pb::change::Kind::Promote { .. } => {}
        raftline::pb::change::Kind::Demote { .. } => {}
        raftline::pb::change::Kind::Replace { .. } => {}
        raftline::pb::change::Kind::Set { .. } => {}
        raftline::pb::change::Kind::Describe { .. } => {}
        raftline::pb::change::Kind::Leave { .. } => {}
    }
}

fn Kind_variants() {
    let _: raftline::pb::change::Kind = raftline::pb::change::Kind::Remove(any());
    let _: raftline::pb::change::Kind = raftline::pb::change::Kind::Update(any());
    let _: raftline::pb::change::Kind = raftline::pb::change::Kind::AddLearner(any());
    let _: raftline::pb::change::Kind = raftline::pb::change::Kind::AddVoter(any());
    let _: raftline::pb::change::Kind = raftline::pb::change::Kind::Promote(any());
    let _: raftline::pb::change::Kind = raftline::pb::change::Kind::Demote(any());
    let _: raftline::pb::change::Kind = raftline::pb::change::Kind::Replace(any());
    let _: raftline::pb::change::Kind = raftline::pb::change::Kind::Set(any());
    let _: raftline::pb::change::Kind = raftline::pb::change::Kind::Describe(any());
    let _: raftline::pb::change::Kind = raftline::pb::change::Kind::Leave(any());
}

fn Kind_encode(a0: &raftline::pb::change::Kind, a1: &mut impl bytes::BufMut) -> Is<()> {
    <raftline::pb::change::Kind>::encode(a0, a1).exactly()
}

fn Kind_merge(
    a0: &mut Option<raftline::pb::change::Kind>,
    a1: u32,
    a2: prost::encoding::WireType,
    a3: &mut impl bytes::Buf,
    a4: prost::encoding::DecodeContext,
) -> Is<std::result::Result<(), prost::DecodeError>> {
    <raftline::pb::change::Kind>::merge(a0, a1, a2, a3, a4).exactly()
}

fn Kind_encoded_len(a0: &raftline::pb::change::Kind) -> Is<usize> {
    <raftline::pb::change::Kind>::encoded_len(a0).exactly()
}

fn Kind_traits(
    it: raftline::pb::change::Kind,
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
