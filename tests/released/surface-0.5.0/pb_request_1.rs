//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Kind_Info(it: raftline::pb::request::Kind) {
    if let raftline::pb::request::Kind::Info { 0: a0, .. } = it {
        let _: Is<raftline::pb::Info> = a0.exactly();
    }
}

fn Kind_Join(it: raftline::pb::request::Kind) {
    if let raftline::pb::request::Kind::Join { 0: a0, .. } = it {
        let _: Is<raftline::pb::Join> = a0.exactly();
    }
}

fn Kind_Propose(it: raftline::pb::request::Kind) {
    if let raftline::pb::request::Kind::Propose { 0: a0, .. } = it {
        let _: Is<raftline::pb::Propose> = a0.exactly();
    }
}

fn Kind_Change(it: raftline::pb::request::Kind) {
    if let raftline::pb::request::Kind::Change { 0: a0, .. } = it {
        let _: Is<raftline::pb::Change> = a0.exactly();
    }
}

fn Kind_Transfer(it: raftline::pb::request::Kind) {
    if let raftline::pb::request::Kind::Transfer { 0: a0, .. } = it {
        let _: Is<raftline::pb::Transfer> = a0.exactly();
    }
}

fn Kind_Found(it: raftline::pb::request::Kind) {
    if let raftline::pb::request::Kind::Found { 0: a0, .. } = it {
        let _: Is<Box<raftline::pb::Found>> = a0.exactly();
    }
}

fn Kind_match(it: raftline::pb::request::Kind) {
    match it {
        raftline::pb::request::Kind::Info { .. } => {}
        raftline::pb::request::Kind::Join { .. } => {}
        raftline::pb::request::Kind::Propose { .. } => {}
        raftline::pb::request::Kind::Change { .. } => {}
        raftline::pb::request::Kind::Transfer { .. } => {}
        raftline::pb::request::Kind::Found { .. } => {}
    }
}

fn Kind_variants() {
    let _: raftline::pb::request::Kind = raftline::pb::request::Kind::Info(any());
    let _: raftline::pb::request::Kind = raftline::pb::request::Kind::Join(any());
    let _: raftline::pb::request::Kind = raftline::pb::request::Kind::Propose(any());
    let _: raftline::pb::request::Kind = raftline::pb::request::Kind::Change(any());
    let _: raftline::pb::request::Kind = raftline::pb::request::Kind::Transfer(any());
    let _: raftline::pb::request::Kind = raftline::pb::request::Kind::Found(any());
}

fn Kind_encode(a0: &raftline::pb::request::Kind, a1: &mut impl bytes::BufMut) -> Is<()> {
    <raftline::pb::request::Kind>::encode(a0, a1).exactly()
}

fn Kind_merge(
    a0: &mut Option<raftline::pb::request::Kind>,
    a1: u32,
    a2: prost::encoding::WireType,
    a3: &mut impl bytes::Buf,
    a4: prost::encoding::DecodeContext,
) -> Is<std::result::Result<(), prost::DecodeError>> {
    <raftline::pb::request::Kind>::merge(a0, a1, a2, a3, a4).exactly()
}

fn Kind_encoded_len(a0: &raftline::pb::request::Kind) -> Is<usize> {
    <raftline::pb::request::Kind>::encoded_len(a0).exactly()
}

fn Kind_traits(
    it: raftline::pb::request::Kind,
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
