//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Answer_traits(
    it: raftline::Answer,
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

fn Answer_fields(it: raftline::Answer) {
    let _: Is<Vec<u8>> = it.data.exactly();
    let _: Is<raftline::Index> = it.index.exactly();
}

fn Answer_literal() -> raftline::Answer {
    raftline::Answer { data: any(), index: any() }
}

fn ClusterId_random() -> Is<std::io::Result<raftline::ClusterId>> {
    <raftline::ClusterId>::random().exactly()
}

fn ClusterId_from_u128(a0: u128) -> Is<raftline::ClusterId> {
    <raftline::ClusterId>::from_u128(a0).exactly()
}

const fn ClusterId_from_u128_is_const(a0: u128) -> raftline::ClusterId {
    <raftline::ClusterId>::from_u128(a0)
}

fn ClusterId_to_bytes(a0: raftline::ClusterId) -> Is<[u8; 16]> {
    <raftline::ClusterId>::to_bytes(a0).exactly()
}

fn ClusterId_from_slice(a0: &[u8]) -> Is<Option<raftline::ClusterId>> {
    <raftline::ClusterId>::from_slice(a0).exactly()
}

fn ClusterId_traits(
    it: raftline::ClusterId,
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

fn Committed_traits<'a>(
    it: raftline::Committed<'a>,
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

fn Committed_fields<'a>(it: raftline::Committed<'a>) {
    let _: Is<raftline::Index> = it.index.exactly();
    let _: Is<&'a [u8]> = it.data.exactly();
}

fn Committed_literal<'a>() -> raftline::Committed<'a> {
    raftline::Committed { index: any(), data: any() }
}

fn ConfState_contains(a0: &raftline::ConfState, a1: raftline::RaftId) -> Is<bool> {
    <raftline::ConfState>::contains(a0, a1).exactly()
}

fn ConfState_traits(
    it: raftline::ConfState,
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
    it: raftline::ConfState,
) -> impl for<'any> From<&'any raft_rs::eraftpb::ConfState> {
    it
}

fn ConfState_traits_3(
    it: raft_rs::eraftpb::ConfState,
) -> impl for<'any> From<&'any raftline::ConfState> {
    it
}

fn ConfState_fields(it: raftline::ConfState) {
    let _: Is<Vec<raftline::RaftId>> = it.voters.exactly();
    let _: Is<Vec<raftline::RaftId>> = it.learners.exactly();
    let _: Is<Vec<raftline::RaftId>> = it.voters_outgoing.exactly();
    let _: Is<Vec<raftline::RaftId>> = it.learners_next.exactly();
    let _: Is<bool> = it.auto_leave.exactly();
}

fn ConfState_literal() -> raftline::ConfState {
    raftline::ConfState {
        voters: any(),
        learners: any(),
        voters_outgoing: any(),
        learners_next: any(),
        auto_leave: any(),
        ..Default::default()
    }
}

fn Config_validate(a0: &raftline::Config) -> Is<raftline::Result<()>> {
    <raftline::Config>::validate(a0).exactly()
}

fn Config_message_size(a0: &raftline::Config) -> Is<u64> {
    <raftline::Config>::message_size(a0).exactly()
}

fn Config_election_timeout(a0: &raftline::Config) -> Is<std::time::Duration> {
    <raftline::Config>::election_timeout(a0).exactly()
}

fn Config_traits(
    it: raftline::Config,
) -> impl Clone
+ Default
+ PartialEq
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Config_traits_2<'de>(it: raftline::Config) -> impl serde::Deserialize<'de>
where
    raftline::Config: Default,
{
    it
}

fn Config_traits_3(
    it: raftline::transport::grpc::GrpcOptions,
) -> impl for<'any> From<&'any raftline::Config> {
    it
}

fn Config_fields(it: raftline::Config) {
    let _: Is<Option<std::path::PathBuf>> = it.data_dir.exactly();
    let _: Is<Option<String>> = it.advertise_addr.exactly();
    let _: Is<Vec<String>> = it.peers.exactly();
    let _: Is<Option<usize>> = it.bootstrap_expect.exactly();
    let _: Is<usize> = it.min_members.exactly();
    let _: Is<raftline::Durability> = it.durability.exactly();
    let _: Is<std::time::Duration> = it.heartbeat.exactly();
    let _: Is<usize> = it.election_tick.exactly();
    let _: Is<usize> = it.heartbeat_tick.exactly();
    let _: Is<u64> = it.max_size_per_msg.exactly();
    let _: Is<usize> = it.max_inflight_msgs.exactly();
    let _: Is<u64> = it.max_uncommitted_size.exactly();
    let _: Is<u64> = it.max_pending_requests.exactly();
    let _: Is<u64> = it.max_entry_size.exactly();
    let _: Is<u64> = it.max_committed_size_per_ready.exactly();
    let _: Is<u64> = it.max_apply_lag.exactly();
    let _: Is<u64> = it.snapshot_entries.exactly();
    let _: Is<u64> = it.snapshot_bytes.exactly();
    let _: Is<u64> = it.snapshot_trailing_entries.exactly();
    let _: Is<u64> = it.snapshot_trailing_bytes.exactly();
    let _: Is<std::time::Duration> = it.request_timeout.exactly();
    let _: Is<std::time::Duration> = it.slow_apply.exactly();
    let _: Is<bool> = it.auto_promote.exactly();
    let _: Is<Option<std::time::Duration>> = it.remove_dead_after.exactly();
    let _: Is<bool> = it.reuseaddr.exactly();
    let _: Is<bool> = it.reuseport.exactly();
    let _: Is<u64> = it.grpc_message_size.exactly();
    let _: Is<usize> = it.max_connections.exactly();
    let _: Is<u64> = it.log_segment_size.exactly();
    let _: Is<Vec<raftline::Index>> = it.skip_apply.exactly();
    let _: Is<Option<u64>> = it.seed.exactly();
}

fn Config_literal() -> raftline::Config {
    raftline::Config {
        data_dir: any(),
        advertise_addr: any(),
        peers: any(),
        bootstrap_expect: any(),
        min_members: any(),
        durability: any(),
        heartbeat: any(),
        election_tick: any(),
        heartbeat_tick: any(),
        max_size_per_msg: any(),
        max_inflight_msgs: any(),
        max_uncommitted_size: any(),
        max_pending_requests: any(),
        max_entry_size: any(),
        max_committed_size_per_ready: any(),
        max_apply_lag: any(),
        snapshot_entries: any(),
        snapshot_bytes: any(),
        snapshot_trailing_entries: any(),
        snapshot_trailing_bytes: any(),
        request_timeout: any(),
        slow_apply: any(),
        auto_promote: any(),
        remove_dead_after: any(),
        reuseaddr: any(),
        reuseport: any(),
        grpc_message_size: any(),
        max_connections: any(),
        log_segment_size: any(),
        skip_apply: any(),
        seed: any(),
        ..Default::default()
    }
}

fn Consistency_AtLeast(it: raftline::Consistency) {
    if let raftline::Consistency::AtLeast { 0: a0, .. } = it {
        let _: Is<raftline::Index> = a0.exactly();
    }
}

fn Consistency_match(it: raftline::Consistency) {
    match it {
        raftline::Consistency::Linearizable { .. } => {}
        raftline::Consistency::AtLeast { .. } => {}
        raftline::Consistency::Stale { .. } => {}
    }
}

fn Consistency_variants() {
    let _: raftline::Consistency = raftline::Consistency::Linearizable;
    let _: raftline::Consistency = raftline::Consistency::AtLeast(any());
    let _: raftline::Consistency = raftline::Consistency::Stale;
}

fn Consistency_traits(
    it: raftline::Consistency,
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

fn Durability_match(it: raftline::Durability) {
    match it {
        raftline::Durability::Fsync { .. } => {}
        raftline::Durability::Volatile { .. } => {}
    }
}

fn Durability_variants() {
    let _: raftline::Durability = raftline::Durability::Fsync;
    let _: raftline::Durability = raftline::Durability::Volatile;
}

fn Durability_traits(
    it: raftline::Durability,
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

fn Durability_traits_2<'de>(it: raftline::Durability) -> impl serde::Deserialize<'de> {
    it
}

fn Entry_size(a0: &raftline::Entry) -> Is<usize> {
    <raftline::Entry>::size(a0).exactly()
}

fn Entry_traits(
    it: raftline::Entry,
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

fn Entry_traits_2(it: raftline::Entry) -> impl for<'any> From<&'any raft_rs::eraftpb::Entry> {
    it
}

fn Entry_traits_3(it: raft_rs::eraftpb::Entry) -> impl From<raftline::Entry> {
    it
}

fn Entry_fields(it: raftline::Entry) {
    let _: Is<raftline::Term> = it.term.exactly();
    let _: Is<raftline::Index> = it.index.exactly();
    let _: Is<raftline::EntryKind> = it.kind.exactly();
    let _: Is<bytes::Bytes> = it.data.exactly();
    let _: Is<bytes::Bytes> = it.context.exactly();
}

fn Entry_literal() -> raftline::Entry {
    raftline::Entry {
        term: any(),
        index: any(),
        kind: any(),
        data: any(),
        context: any(),
        ..Default::default()
    }
}

fn EntryKind_match(it: raftline::EntryKind) {
    match it {
        raftline::EntryKind::Normal { .. } => {}
        raftline::EntryKind::ConfChange { .. } => {}
        raftline::EntryKind::ConfChangeV2 { .. } => {}
    }
}

fn EntryKind_variants() {
    let _: raftline::EntryKind = raftline::EntryKind::Normal;
    let _: raftline::EntryKind = raftline::EntryKind::ConfChange;
    let _: raftline::EntryKind = raftline::EntryKind::ConfChangeV2;
}

fn EntryKind_traits(
    it: raftline::EntryKind,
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

fn Error_Rejected(it: raftline::Error) {
    if let raftline::Error::Rejected { 0: a0, .. } = it {
        let _: Is<String> = a0.exactly();
    }
}

fn Error_Invalid(it: raftline::Error) {
    if let raftline::Error::Invalid { 0: a0, .. } = it {
        let _: Is<String> = a0.exactly();
    }
}

fn Error_Fatal(it: raftline::Error) {
    if let raftline::Error::Fatal { 0: a0, .. } = it {
        let _: Is<Box<dyn std::error::Error + Send + Sync>> = a0.exactly();
    }
}

fn Error_NotLeader(it: raftline::Error) {
    if let raftline::Error::NotLeader { leader: a0, .. } = it {
        let _: Is<Option<raftline::Leader>> = a0.exactly();
    }
}

fn Error_NotReady(it: raftline::Error) {
    if let raftline::Error::NotReady { reason: a0, .. } = it {
        let _: Is<String> = a0.exactly();
    }
}

fn Error_Overloaded(it: raftline::Error) {
    if let raftline::Error::Overloaded { what: a0, bound: a1, .. } = it {
        let _: Is<&'static str> = a0.exactly();
        let _: Is<u64> = a1.exactly();
    }
}

fn Error_TooLarge(it: raftline::Error) {
    if let raftline::Error::TooLarge { size: a0, limit: a1, .. } = it {
        let _: Is<u64> = a0.exactly();
        let _: Is<u64> = a1.exactly();
    }
}

fn Error_Unknown(it: raftline::Error) {
    if let raftline::Error::Unknown { reason: a0, .. } = it {
        let _: Is<String> = a0.exactly();
    }
}

fn Error_Membership(it: raftline::Error) {
    if let raftline::Error::Membership { 0: a0, .. } = it {
        let _: Is<String> = a0.exactly();
    }
}

fn Error_Removed(it: raftline::Error) {
    if let raftline::Error::Removed { node: a0, .. } = it {
        let _: Is<raftline::NodeId> = a0.exactly();
    }
}

fn Error_WrongCluster(it: raftline::Error) {
    if let raftline::Error::WrongCluster { 0: a0, .. } = it {
        let _: Is<String> = a0.exactly();
    }
}

fn Error_ClusterExists(it: raftline::Error) {
    if let raftline::Error::ClusterExists { addr: a0, cluster: a1, .. } = it {
        let _: Is<String> = a0.exactly();
        let _: Is<raftline::ClusterId> = a1.exactly();
    }
}

fn Error_Config(it: raftline::Error) {
    if let raftline::Error::Config { field: a0, reason: a1, .. } = it {
        let _: Is<&'static str> = a0.exactly();
        let _: Is<String> = a1.exactly();
    }
}

fn Error_Listen(it: raftline::Error) {
    if let raftline::Error::Listen { addr: a0, hint: a1, source: a2, .. } = it {
        let _: Is<String> = a0.exactly();
        let _: Is<&'static str> = a1.exactly();
        let _: Is<std::io::Error> = a2.exactly();
    }
}

fn Error_DataDir(it: raftline::Error) {
    if let raftline::Error::DataDir { dir: a0, reason: a1, .. } = it {
        let _: Is<std::path::PathBuf> = a0.exactly();
        let _: Is<String> = a1.exactly();
    }
}
