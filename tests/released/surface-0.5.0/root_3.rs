//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn ClientKind_delete_is_send<T>(a0: &raftline::ClientKind<T>, a1: &str)
where
    T: Send,
{
    send(<raftline::ClientKind<T>>::delete(a0, a1))
}

fn ClientKind_shards<T>(a0: &raftline::ClientKind<T>, a1: u32) -> Is<raftline::ClientShards<T>> {
    <raftline::ClientKind<T>>::shards(a0, a1).exactly()
}

fn ClientKind_traits<T>(
    it: raftline::ClientKind<T>,
) -> impl Clone + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn ClientKind_traits_2<M>(
    it: raftline::ClientKind<M>,
) -> impl raftline::Locator<Handle = raftline::ClientGroup<M>>
where
    M: raftline::typed::Queryable<Command: Send, Reply: Send>,
{
    it
}

fn ClientOperation_match(it: raftline::ClientOperation) {
    match it {
        raftline::ClientOperation::Describe { .. } => {}
        raftline::ClientOperation::Propose { .. } => {}
        raftline::ClientOperation::Query { .. } => {}
        raftline::ClientOperation::Watch { .. } => {}
        raftline::ClientOperation::FindGroup { .. } => {}
        raftline::ClientOperation::OpenGroup { .. } => {}
        raftline::ClientOperation::ListGroups { .. } => {}
        raftline::ClientOperation::DeleteGroup { .. } => {}
        raftline::ClientOperation::Health { .. } => {}
        raftline::ClientOperation::Reflect { .. } => {}
        _ => {}
    }
}

fn ClientOperation_variants() {
    let _: raftline::ClientOperation = raftline::ClientOperation::Describe;
    let _: raftline::ClientOperation = raftline::ClientOperation::Propose;
    let _: raftline::ClientOperation = raftline::ClientOperation::Query;
    let _: raftline::ClientOperation = raftline::ClientOperation::Watch;
    let _: raftline::ClientOperation = raftline::ClientOperation::FindGroup;
    let _: raftline::ClientOperation = raftline::ClientOperation::OpenGroup;
    let _: raftline::ClientOperation = raftline::ClientOperation::ListGroups;
    let _: raftline::ClientOperation = raftline::ClientOperation::DeleteGroup;
    let _: raftline::ClientOperation = raftline::ClientOperation::Health;
    let _: raftline::ClientOperation = raftline::ClientOperation::Reflect;
}

fn ClientOperation_traits(
    it: raftline::ClientOperation,
) -> impl Clone
+ Copy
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

async fn ClientShards_of<T>(
    a0: &raftline::ClientShards<T>,
    a1: impl AsRef<[u8]>,
) -> Is<raftline::Result<raftline::ClientGroup<T>>> {
    <raftline::ClientShards<T>>::of(a0, a1).await.exactly()
}

fn ClientShards_of_is_send<T>(a0: &raftline::ClientShards<T>, a1: impl AsRef<[u8]> + Send)
where
    T: Send,
{
    send(<raftline::ClientShards<T>>::of(a0, a1))
}

async fn ClientShards_shard<T>(
    a0: &raftline::ClientShards<T>,
    a1: u32,
) -> Is<raftline::Result<raftline::ClientGroup<T>>> {
    <raftline::ClientShards<T>>::shard(a0, a1).await.exactly()
}

fn ClientShards_shard_is_send<T>(a0: &raftline::ClientShards<T>, a1: u32)
where
    T: Send,
{
    send(<raftline::ClientShards<T>>::shard(a0, a1))
}

fn ClientShards_traits<T>(
    it: raftline::ClientShards<T>,
) -> impl Clone + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn ClientShards_traits_2<M>(
    it: raftline::ClientShards<M>,
) -> impl raftline::Locator<Handle = raftline::ClientGroup<M>>
where
    M: raftline::typed::Queryable<Command: Send, Reply: Send>,
{
    it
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

fn Comparison_all_agree(a0: &raftline::Comparison) -> Is<bool> {
    <raftline::Comparison>::all_agree(a0).exactly()
}

fn Comparison_traits(
    it: raftline::Comparison,
) -> impl Clone
+ Default
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ serde::Serialize
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Comparison_fields(it: raftline::Comparison) {
    let _: Is<raftline::Index> = it.index.exactly();
    let _: Is<Vec<Vec<raftline::NodeId>>> = it.groups.exactly();
    let _: Is<Vec<(raftline::NodeId, raftline::LeftOut)>> = it.left_out.exactly();
    let _: Is<bool> = it.is_partial.exactly();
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

fn Context_with_group(a0: raftline::Context, a1: u64) -> Is<raftline::Context> {
    <raftline::Context>::with_group(a0, a1).exactly()
}

fn Context_group(a0: &raftline::Context) -> Is<u64> {
    <raftline::Context>::group(a0).exactly()
}

fn Context_token(a0: &raftline::Context) -> Is<raftline::Token> {
    <raftline::Context>::token(a0).exactly()
}

fn Context_seed(a0: &raftline::Context) -> Is<u64> {
    <raftline::Context>::seed(a0).exactly()
}

fn Context_next_probe(
    a0: &raftline::Context,
    a1: std::time::SystemTime,
) -> Is<Option<std::time::SystemTime>> {
    <raftline::Context>::next_probe(a0, a1).exactly()
}

fn Context_outage_since(
    a0: &raftline::Context,
    a1: std::time::SystemTime,
) -> Is<std::time::Duration> {
    <raftline::Context>::outage_since(a0, a1).exactly()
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

fn Cursor_SIZE() -> Is<usize> {
    const { <raftline::Cursor>::SIZE }.exactly()
}

fn Cursor_index(a0: raftline::Cursor) -> Is<raftline::Index> {
    <raftline::Cursor>::index(a0).exactly()
}

fn Cursor_to_bytes(a0: raftline::Cursor) -> Is<[u8; 20]> {
    <raftline::Cursor>::to_bytes(a0).exactly()
}

fn Cursor_from_bytes(a0: [u8; 20]) -> Is<raftline::Cursor> {
    <raftline::Cursor>::from_bytes(a0).exactly()
}

fn Cursor_traits(
    it: raftline::Cursor,
) -> impl Clone
+ Copy
+ Eq
+ Ord
+ PartialEq
+ PartialOrd
+ Send
+ Sync
+ Unpin
+ serde::Serialize
+ std::fmt::Debug
+ std::fmt::Display
+ std::hash::Hash
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Cursor_traits_2<'de>(it: raftline::Cursor) -> impl serde::de::Deserialize<'de> {
    it
}
