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

fn BoxError_alias(
    it: Is<Box<raftline::BoxError>>,
) -> Is<Box<Box<dyn std::error::Error + Send + Sync>>> {
    it
}

fn Capture_new(
    a0: impl FnOnce(&mut dyn std::io::Write) -> raftline::Result<(), raftline::BoxError>
    + Send
    + 'static,
) -> Is<raftline::Capture> {
    <raftline::Capture>::new(a0).exactly()
}

fn Capture_write_to(
    a0: raftline::Capture,
    a1: &mut dyn std::io::Write,
) -> Is<raftline::Result<(), raftline::BoxError>> {
    <raftline::Capture>::write_to(a0, a1).exactly()
}

fn Capture_traits(it: raftline::Capture) -> impl Send + Unpin + std::fmt::Debug {
    it
}

fn Capture_traits_2(it: raftline::Capture) -> impl From<Vec<u8>> {
    it
}

fn Change_traits(
    it: raftline::Change,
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

fn Change_fields(it: raftline::Change) {
    let _: Is<Vec<u8>> = it.command.exactly();
    let _: Is<raftline::Result<Vec<u8>, String>> = it.answer.exactly();
    let _: Is<raftline::Context> = it.context.exactly();
    let _: Is<Option<Vec<u8>>> = it.key.exactly();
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

fn Command_new<'a>(a0: &'a [u8], a1: raftline::Context) -> Is<raftline::Command<'a>> {
    <raftline::Command<'a>>::new(a0, a1).exactly()
}

fn Command_with_key<'a>(a0: raftline::Command<'a>, a1: &'a [u8]) -> Is<raftline::Command<'a>> {
    <raftline::Command<'a>>::with_key(a0, a1).exactly()
}

fn Command_traits<'a>(
    it: raftline::Command<'a>,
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

fn Command_fields<'a>(it: raftline::Command<'a>) {
    let _: Is<&'a [u8]> = it.data.exactly();
    let _: Is<raftline::Context> = it.context.exactly();
    let _: Is<Option<&'a [u8]>> = it.key.exactly();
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

fn Config_traits_2<'de>(it: raftline::Config) -> impl serde::de::Deserialize<'de>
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
    let _: Is<bool> = it.own_thread.exactly();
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
    let _: Is<u64> = it.snapshot_rate.exactly();
    let _: Is<u64> = it.capture_rate.exactly();
    let _: Is<std::time::Duration> = it.request_timeout.exactly();
    let _: Is<std::time::Duration> = it.slow_apply.exactly();
    let _: Is<bool> = it.auto_promote.exactly();
    let _: Is<Option<std::time::Duration>> = it.remove_dead_after.exactly();
    let _: Is<bool> = it.rejoin.exactly();
    let _: Is<bool> = it.admin_without_tls.exactly();
    let _: Is<Option<raftline::Tls>> = it.tls.exactly();
    let _: Is<bool> = it.reuseaddr.exactly();
    let _: Is<bool> = it.reuseport.exactly();
    let _: Is<u64> = it.grpc_message_size.exactly();
    let _: Is<usize> = it.max_connections.exactly();
    let _: Is<u64> = it.log_segment_size.exactly();
    let _: Is<u64> = it.disk_reserve.exactly();
    let _: Is<Vec<raftline::Index>> = it.skip_apply.exactly();
    let _: Is<Option<u32>> = it.max_protocol.exactly();
    let _: Is<u32> = it.program_version.exactly();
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
        own_thread: any(),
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
        snapshot_rate: any(),
        capture_rate: any(),
        request_timeout: any(),
        slow_apply: any(),
        auto_promote: any(),
        remove_dead_after: any(),
        rejoin: any(),
        admin_without_tls: any(),
        tls: any(),
        reuseaddr: any(),
        reuseport: any(),
        grpc_message_size: any(),
        max_connections: any(),
        log_segment_size: any(),
        disk_reserve: any(),
        skip_apply: any(),
        max_protocol: any(),
        program_version: any(),
        seed: any(),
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

fn Context_new(a0: raftline::Index, a1: std::time::SystemTime) -> Is<raftline::Context> {
    <raftline::Context>::new(a0, a1).exactly()
}

fn Context_traits(
    it: raftline::Context,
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

fn Context_fields(it: raftline::Context) {
    let _: Is<raftline::Index> = it.index.exactly();
    let _: Is<raftline::Term> = it.term.exactly();
    let _: Is<std::time::SystemTime> = it.time.exactly();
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

fn Durability_traits_2<'de>(it: raftline::Durability) -> impl serde::de::Deserialize<'de> {
    it
}

fn Durable_new<D>(a0: D) -> Is<raftline::Result<raftline::Durable<D>>>
where
    D: raftline::DurableStore,
{
    <raftline::Durable<D>>::new(a0).exactly()
}

fn Durable_traits<D>(it: raftline::Durable<D>) -> impl Send
where
    D: Send,
{
    it
}

fn Durable_traits_2<D>(it: raftline::Durable<D>) -> impl Sync
where
    D: Sync,
{
    it
}

fn Durable_traits_3<D>(it: raftline::Durable<D>) -> impl Unpin
where
    D: Unpin,
{
    it
}

fn Durable_traits_4<D>(it: raftline::Durable<D>) -> impl std::panic::UnwindSafe
where
    D: std::panic::UnwindSafe,
{
    it
}

fn Durable_traits_5<D>(it: raftline::Durable<D>) -> impl std::panic::RefUnwindSafe
where
    D: std::panic::RefUnwindSafe,
{
    it
}

fn Durable_traits_6<D>(it: raftline::Durable<D>) -> impl std::fmt::Debug
where
    D: std::fmt::Debug,
{
    it
}

fn Durable_traits_7<D>(it: raftline::Durable<D>) -> impl raftline::Store
where
    D: raftline::DurableStore,
{
    it
}
