//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn ConfState_contains(a0: &raftline::engine::ConfState, a1: raftline::engine::RaftId) -> Is<bool> {
    <raftline::engine::ConfState>::contains(a0, a1).exactly()
}

fn ConfState_traits(
    it: raftline::engine::ConfState,
) -> impl Clone
+ Default
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn ConfState_traits_2(
    it: raftline::engine::ConfState,
) -> impl for<'any> From<&'any raft_rs::eraftpb::ConfState> {
    it
}

fn ConfState_traits_3(
    it: raft_rs::eraftpb::ConfState,
) -> impl for<'any> From<&'any raftline::engine::ConfState> {
    it
}

fn ConfState_fields(it: raftline::engine::ConfState) {
    let _: Is<Vec<raftline::engine::RaftId>> = it.voters.exactly();
    let _: Is<Vec<raftline::engine::RaftId>> = it.learners.exactly();
    let _: Is<Vec<raftline::engine::RaftId>> = it.voters_outgoing.exactly();
    let _: Is<Vec<raftline::engine::RaftId>> = it.learners_next.exactly();
    let _: Is<bool> = it.auto_leave.exactly();
}

fn ConfState_literal() -> raftline::engine::ConfState {
    raftline::engine::ConfState {
        voters: any(),
        learners: any(),
        voters_outgoing: any(),
        learners_next: any(),
        auto_leave: any(),
    }
}

fn Entry_size(a0: &raftline::engine::Entry) -> Is<usize> {
    <raftline::engine::Entry>::size(a0).exactly()
}

fn Entry_traits(
    it: raftline::engine::Entry,
) -> impl Clone
+ Default
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Entry_traits_2(
    it: raftline::engine::Entry,
) -> impl for<'any> From<&'any raft_rs::eraftpb::Entry> {
    it
}

fn Entry_traits_3(it: raft_rs::eraftpb::Entry) -> impl From<raftline::engine::Entry> {
    it
}

fn Entry_fields(it: raftline::engine::Entry) {
    let _: Is<raftline::Term> = it.term.exactly();
    let _: Is<raftline::Index> = it.index.exactly();
    let _: Is<raftline::engine::EntryKind> = it.kind.exactly();
    let _: Is<bytes::Bytes> = it.data.exactly();
    let _: Is<bytes::Bytes> = it.context.exactly();
}

fn Entry_literal() -> raftline::engine::Entry {
    raftline::engine::Entry { term: any(), index: any(), kind: any(), data: any(), context: any() }
}

fn EntryKind_match(it: raftline::engine::EntryKind) {
    match it {
        raftline::engine::EntryKind::Normal { .. } => {}
        raftline::engine::EntryKind::ConfChange { .. } => {}
        raftline::engine::EntryKind::ConfChangeV2 { .. } => {}
    }
}

fn EntryKind_variants() {
    let _: raftline::engine::EntryKind = raftline::engine::EntryKind::Normal;
    let _: raftline::engine::EntryKind = raftline::engine::EntryKind::ConfChange;
    let _: raftline::engine::EntryKind = raftline::engine::EntryKind::ConfChangeV2;
}

fn EntryKind_traits(
    it: raftline::engine::EntryKind,
) -> impl Clone
+ Copy
+ Default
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

fn HardState_traits(
    it: raftline::engine::HardState,
) -> impl Clone
+ Copy
+ Default
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn HardState_fields(it: raftline::engine::HardState) {
    let _: Is<raftline::Term> = it.term.exactly();
    let _: Is<raftline::engine::RaftId> = it.vote.exactly();
    let _: Is<raftline::Index> = it.commit.exactly();
}

fn HardState_literal() -> raftline::engine::HardState {
    raftline::engine::HardState { term: any(), vote: any(), commit: any() }
}

fn Identity_traits(
    it: raftline::engine::Identity,
) -> impl Clone
+ Copy
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Identity_fields(it: raftline::engine::Identity) {
    let _: Is<raftline::NodeId> = it.node_id.exactly();
    let _: Is<raftline::engine::Incarnation> = it.incarnation.exactly();
    let _: Is<Option<(raftline::ClusterId, raftline::engine::RaftId)>> = it.cluster.exactly();
    let _: Is<u64> = it.boot.exactly();
}

fn Identity_literal() -> raftline::engine::Identity {
    raftline::engine::Identity { node_id: any(), incarnation: any(), cluster: any(), boot: any() }
}

fn Incarnation_random() -> Is<std::io::Result<raftline::engine::Incarnation>> {
    <raftline::engine::Incarnation>::random().exactly()
}

fn Incarnation_from_u128(a0: u128) -> Is<raftline::engine::Incarnation> {
    <raftline::engine::Incarnation>::from_u128(a0).exactly()
}

const fn Incarnation_from_u128_is_const(a0: u128) -> raftline::engine::Incarnation {
    <raftline::engine::Incarnation>::from_u128(a0)
}

fn Incarnation_to_bytes(a0: raftline::engine::Incarnation) -> Is<[u8; 16]> {
    <raftline::engine::Incarnation>::to_bytes(a0).exactly()
}

fn Incarnation_from_slice(a0: &[u8]) -> Is<Option<raftline::engine::Incarnation>> {
    <raftline::engine::Incarnation>::from_slice(a0).exactly()
}

fn Incarnation_traits(
    it: raftline::engine::Incarnation,
) -> impl Clone
+ Copy
+ Eq
+ Ord
+ PartialEq
+ PartialOrd
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::fmt::Display
+ std::hash::Hash
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Membership_by_node<'this>(
    a0: &'this raftline::engine::Membership,
    a1: raftline::NodeId,
) -> Is<Option<&'this raftline::Member>> {
    <raftline::engine::Membership>::by_node(a0, a1).exactly()
}

fn Membership_by_incarnation<'this>(
    a0: &'this raftline::engine::Membership,
    a1: raftline::NodeId,
    a2: raftline::engine::Incarnation,
) -> Is<Option<&'this raftline::Member>> {
    <raftline::engine::Membership>::by_incarnation(a0, a1, a2).exactly()
}

fn Membership_is_joint(a0: &raftline::engine::Membership) -> Is<bool> {
    <raftline::engine::Membership>::is_joint(a0).exactly()
}

fn Membership_by_raft<'this>(
    a0: &'this raftline::engine::Membership,
    a1: raftline::engine::RaftId,
) -> Is<Option<&'this raftline::Member>> {
    <raftline::engine::Membership>::by_raft(a0, a1).exactly()
}

fn Membership_was_removed(
    a0: &raftline::engine::Membership,
    a1: raftline::engine::RaftId,
) -> Is<bool> {
    <raftline::engine::Membership>::was_removed(a0, a1).exactly()
}

fn Membership_role(
    a0: &raftline::engine::Membership,
    a1: raftline::engine::RaftId,
) -> Is<Option<raftline::MemberRole>> {
    <raftline::engine::Membership>::role(a0, a1).exactly()
}

fn Membership_to_pb(a0: &raftline::engine::Membership) -> Is<raftline::pb::Membership> {
    <raftline::engine::Membership>::to_pb(a0).exactly()
}

fn Membership_from_pb(
    a0: raftline::pb::Membership,
) -> Is<std::result::Result<raftline::engine::Membership, String>> {
    <raftline::engine::Membership>::from_pb(a0).exactly()
}

fn Membership_encode(a0: &raftline::engine::Membership) -> Is<bytes::Bytes> {
    <raftline::engine::Membership>::encode(a0).exactly()
}

fn Membership_decode(
    a0: bytes::Bytes,
) -> Is<std::result::Result<raftline::engine::Membership, String>> {
    <raftline::engine::Membership>::decode(a0).exactly()
}

fn Membership_traits(
    it: raftline::engine::Membership,
) -> impl Clone
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Membership_fields(it: raftline::engine::Membership) {
    let _: Is<raftline::ClusterId> = it.cluster_id.exactly();
    let _: Is<raftline::Index> = it.index.exactly();
    let _: Is<raftline::engine::ConfState> = it.conf_state.exactly();
    let _: Is<Vec<raftline::Member>> = it.members.exactly();
    let _: Is<raftline::engine::RaftId> = it.next_raft_id.exactly();
    let _: Is<u32> = it.protocol.exactly();
}

fn Membership_literal() -> raftline::engine::Membership {
    raftline::engine::Membership {
        cluster_id: any(),
        index: any(),
        conf_state: any(),
        members: any(),
        next_raft_id: any(),
        protocol: any(),
    }
}

fn Message_encode(a0: &raftline::engine::Message) -> Is<bytes::Bytes> {
    <raftline::engine::Message>::encode(a0).exactly()
}

fn Message_decode(
    a0: impl Into<bytes::Bytes>,
) -> Is<std::result::Result<raftline::engine::Message, raftline::transport::wire::DecodeError>> {
    <raftline::engine::Message>::decode(a0).exactly()
}

fn Message_to(a0: &raftline::engine::Message) -> Is<raftline::engine::RaftId> {
    <raftline::engine::Message>::to(a0).exactly()
}

fn Message_from(a0: &raftline::engine::Message) -> Is<raftline::engine::RaftId> {
    <raftline::engine::Message>::from(a0).exactly()
}

fn Message_term(a0: &raftline::engine::Message) -> Is<raftline::Term> {
    <raftline::engine::Message>::term(a0).exactly()
}

fn Message_size(a0: &raftline::engine::Message) -> Is<usize> {
    <raftline::engine::Message>::size(a0).exactly()
}

fn Message_is_bulk(a0: &raftline::engine::Message) -> Is<bool> {
    <raftline::engine::Message>::is_bulk(a0).exactly()
}

fn Message_traits(
    it: raftline::engine::Message,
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

fn Position_traits(
    it: raftline::engine::Position,
) -> impl Clone
+ Copy
+ Default
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Position_fields(it: raftline::engine::Position) {
    let _: Is<raftline::Index> = it.index.exactly();
    let _: Is<raftline::Term> = it.term.exactly();
}

fn Position_literal() -> raftline::engine::Position {
    raftline::engine::Position { index: any(), term: any() }
}

fn RaftId_alias(it: Is<Box<raftline::engine::RaftId>>) -> Is<Box<u64>> {
    it
}

fn SnapshotMeta_to_pb(a0: &raftline::engine::SnapshotMeta) -> Is<raftline::pb::SnapshotHeader> {
    <raftline::engine::SnapshotMeta>::to_pb(a0).exactly()
}

fn SnapshotMeta_from_pb(
    a0: raftline::pb::SnapshotHeader,
) -> Is<std::result::Result<raftline::engine::SnapshotMeta, String>> {
    <raftline::engine::SnapshotMeta>::from_pb(a0).exactly()
}

fn SnapshotMeta_traits(
    it: raftline::engine::SnapshotMeta,
) -> impl Clone
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn SnapshotMeta_fields(it: raftline::engine::SnapshotMeta) {
    let _: Is<raftline::engine::Position> = it.position.exactly();
    let _: Is<raftline::engine::Membership> = it.membership.exactly();
    let _: Is<u64> = it.size.exactly();
    let _: Is<u32> = it.crc32.exactly();
}

fn SnapshotMeta_literal() -> raftline::engine::SnapshotMeta {
    raftline::engine::SnapshotMeta { position: any(), membership: any(), size: any(), crc32: any() }
}
