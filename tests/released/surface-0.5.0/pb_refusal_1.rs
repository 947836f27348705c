//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Kind_Protocol(it: raftline::pb::refusal::Kind) {
    if let raftline::pb::refusal::Kind::Protocol { 0: a0, .. } = it {
        let _: Is<u32> = a0.exactly();
    }
}

fn Kind_Cluster(it: raftline::pb::refusal::Kind) {
    if let raftline::pb::refusal::Kind::Cluster { 0: a0, .. } = it {
        let _: Is<raftline::pb::OtherCluster> = a0.exactly();
    }
}

fn Kind_Receiver(it: raftline::pb::refusal::Kind) {
    if let raftline::pb::refusal::Kind::Receiver { 0: a0, .. } = it {
        let _: Is<String> = a0.exactly();
    }
}

fn Kind_Removed(it: raftline::pb::refusal::Kind) {
    if let raftline::pb::refusal::Kind::Removed { 0: a0, .. } = it {
        let _: Is<u64> = a0.exactly();
    }
}

fn Kind_Sender(it: raftline::pb::refusal::Kind) {
    if let raftline::pb::refusal::Kind::Sender { 0: a0, .. } = it {
        let _: Is<String> = a0.exactly();
    }
}

fn Kind_Busy(it: raftline::pb::refusal::Kind) {
    if let raftline::pb::refusal::Kind::Busy { 0: a0, .. } = it {
        let _: Is<String> = a0.exactly();
    }
}

fn Kind_Malformed(it: raftline::pb::refusal::Kind) {
    if let raftline::pb::refusal::Kind::Malformed { 0: a0, .. } = it {
        let _: Is<String> = a0.exactly();
    }
}

fn Kind_match(it: raftline::pb::refusal::Kind) {
    match it {
        raftline::pb::refusal::Kind::Protocol { .. } => {}
        raftline::pb::refusal::Kind::Cluster { .. } => {}
        raftline::pb::refusal::Kind::Receiver { .. } => {}
        raftline::pb::refusal::Kind::Removed { .. } => {}
        raftline::pb::refusal::Kind::Sender { .. } => {}
        raftline::pb::refusal::Kind::Busy { .. } => {}
        raftline::pb::refusal::Kind::Malformed { .. } => {}
    }
}

fn Kind_variants() {
    let _: raftline::pb::refusal::Kind = raftline::pb::refusal::Kind::Protocol(any());
    let _: raftline::pb::refusal::Kind = raftline::pb::refusal::Kind::Cluster(any());
    let _: raftline::pb::refusal::Kind = raftline::pb::refusal::Kind::Receiver(any());
    let _: raftline::pb::refusal::Kind = raftline::pb::refusal::Kind::Removed(any());
    let _: raftline::pb::refusal::Kind = raftline::pb::refusal::Kind::Sender(any());
    let _: raftline::pb::refusal::Kind = raftline::pb::refusal::Kind::Busy(any());
    let _: raftline::pb::refusal::Kind = raftline::pb::refusal::Kind::Malformed(any());
}

fn Kind_encode(a0: &raftline::pb::refusal::Kind, a1: &mut impl bytes::BufMut) -> Is<()> {
    <raftline::pb::refusal::Kind>::encode(a0, a1).exactly()
}

fn Kind_merge(
    a0: &mut Option<raftline::pb::refusal::Kind>,
    a1: u32,
    a2: prost::encoding::WireType,
    a3: &mut impl bytes::Buf,
    a4: prost::encoding::DecodeContext,
) -> Is<std::result::Result<(), prost::DecodeError>> {
    <raftline::pb::refusal::Kind>::merge(a0, a1, a2, a3, a4).exactly()
}

fn Kind_encoded_len(a0: &raftline::pb::refusal::Kind) -> Is<usize> {
    <raftline::pb::refusal::Kind>::encoded_len(a0).exactly()
}

fn Kind_traits(
    it: raftline::pb::refusal::Kind,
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
