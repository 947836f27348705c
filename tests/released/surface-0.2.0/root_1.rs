//! Written by `tests/released/surface`. Do not edit.

use crate::*;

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

fn ConfState_literal() -> raftline::ConfState {
    raftline::ConfState {
        voters: any(),
        learners: any(),
        voters_outgoing: any(),
        learners_next: any(),
        auto_leave: any(),
    }
}

fn Config_traits_2<'de>(it: raftline::Config) -> impl serde::de::Deserialize<'de>
where
    raftline::Config: Default,
{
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

fn DurableStore_implies<This>(it: This) -> impl Send + Sync + 'static + raftline::DurableStore
where
    This: raftline::DurableStore,
{
    it
}

fn DurableStore_object<This>(it: &This) -> &dyn raftline::DurableStore
where
    This: raftline::DurableStore,
{
    it
}

fn DurableStore_mark<This>(
    a0: &This,
) -> Is<raftline::Result<Option<raftline::Mark>, raftline::BoxError>>
where
    This: raftline::DurableStore,
{
    <This as raftline::DurableStore>::mark(a0).exactly()
}

fn DurableStore_apply<This>(
    a0: &mut This,
    a1: &[raftline::Command<'_>],
    a2: raftline::Mark,
) -> Is<raftline::Result<Vec<raftline::Result<Vec<u8>, String>>, raftline::BoxError>>
where
    This: raftline::DurableStore,
{
    <This as raftline::DurableStore>::apply(a0, a1, a2).exactly()
}

fn DurableStore_query<This>(
    a0: &This,
    a1: &[u8],
) -> Is<raftline::Result<Vec<u8>, raftline::BoxError>>
where
    This: raftline::DurableStore,
{
    <This as raftline::DurableStore>::query(a0, a1).exactly()
}

fn DurableStore_capture<This>(
    a0: &This,
) -> Is<raftline::Result<raftline::Capture, raftline::BoxError>>
where
    This: raftline::DurableStore,
{
    <This as raftline::DurableStore>::capture(a0).exactly()
}

fn DurableStore_restore<This>(
    a0: &mut This,
    a1: &mut raftline::Snapshot,
    a2: raftline::Mark,
) -> Is<raftline::Result<(), raftline::BoxError>>
where
    This: raftline::DurableStore,
{
    <This as raftline::DurableStore>::restore(a0, a1, a2).exactly()
}

fn DurableStore_sync_through<This>(
    a0: &mut This,
    a1: raftline::Mark,
) -> Is<raftline::Result<bool, raftline::BoxError>>
where
    This: raftline::DurableStore,
{
    <This as raftline::DurableStore>::sync_through(a0, a1).exactly()
}

fn DurableStore_remembers_answers<This>(a0: &This) -> Is<bool>
where
    This: raftline::DurableStore,
{
    <This as raftline::DurableStore>::remembers_answers(a0).exactly()
}

fn DurableStore_check<This>(a0: &[u8]) -> Is<raftline::Result<(), raftline::BoxError>>
where
    This: raftline::DurableStore,
    This: Sized,
{
    <This as raftline::DurableStore>::check(a0).exactly()
}

#[derive(Debug)]
struct DurableStore_required<This>(This);
impl<This> raftline::DurableStore for DurableStore_required<This>
where
    This: Send + Sync + 'static + Sized,
{
    fn mark(self: &Self) -> raftline::Result<Option<raftline::Mark>, raftline::BoxError> {
        any()
    }
    fn apply(
        self: &mut Self,
        _: &[raftline::Command<'_>],
        _: raftline::Mark,
    ) -> raftline::Result<Vec<raftline::Result<Vec<u8>, String>>, raftline::BoxError> {
        any()
    }
    fn query(self: &Self, _: &[u8]) -> raftline::Result<Vec<u8>, raftline::BoxError> {
        any()
    }
    fn capture(self: &Self) -> raftline::Result<raftline::Capture, raftline::BoxError> {
        any()
    }
    fn restore(
        self: &mut Self,
        _: &mut raftline::Snapshot,
        _: raftline::Mark,
    ) -> raftline::Result<(), raftline::BoxError> {
        any()
    }
}

#[derive(Debug)]
struct DurableStore_whole<This>(This);
impl<This> raftline::DurableStore for DurableStore_whole<This>
where
    This: Send + Sync + 'static + Sized,
{
    fn mark(self: &Self) -> raftline::Result<Option<raftline::Mark>, raftline::BoxError> {
        any()
    }
    fn apply(
        self: &mut Self,
        _: &[raftline::Command<'_>],
        _: raftline::Mark,
    ) -> raftline::Result<Vec<raftline::Result<Vec<u8>, String>>, raftline::BoxError> {
        any()
    }
    fn query(self: &Self, _: &[u8]) -> raftline::Result<Vec<u8>, raftline::BoxError> {
        any()
    }
    fn capture(self: &Self) -> raftline::Result<raftline::Capture, raftline::BoxError> {
        any()
    }
    fn restore(
        self: &mut Self,
        _: &mut raftline::Snapshot,
        _: raftline::Mark,
    ) -> raftline::Result<(), raftline::BoxError> {
        any()
    }
    fn sync_through(
        self: &mut Self,
        _: raftline::Mark,
    ) -> raftline::Result<bool, raftline::BoxError> {
        any()
    }
    fn remembers_answers(self: &Self) -> bool {
        any()
    }
    fn check(_: &[u8]) -> raftline::Result<(), raftline::BoxError>
    where
        Self: Sized,
    {
        any()
    }
}

fn Entry_literal() -> raftline::Entry {
    raftline::Entry { term: any(), index: any(), kind: any(), data: any(), context: any() }
}

fn Error_DiskFull(it: raftline::Error) {
    if let raftline::Error::DiskFull { node: a0, free: a1, reserve: a2, .. } = it {
        let _: Is<raftline::NodeId> = a0.exactly();
        let _: Is<u64> = a1.exactly();
        let _: Is<u64> = a2.exactly();
    }
}

fn Error_match(it: raftline::Error) {
    match it {
        raftline::Error::Rejected { .. } => {}
        raftline::Error::Invalid { .. } => {}
        raftline::Error::Fatal { .. } => {}
        raftline::Error::NotLeader { .. } => {}
        raftline::Error::NoLeader { .. } => {}
        raftline::Error::NotReady { .. } => {}
        raftline::Error::Dropped { .. } => {}
        raftline::Error::Overloaded { .. } => {}
        raftline::Error::TooLarge { .. } => {}
        raftline::Error::DiskFull { .. } => {}
        raftline::Error::ShuttingDown { .. } => {}
        raftline::Error::Timeout { .. } => {}
        raftline::Error::Unknown { .. } => {}
        raftline::Error::ReplyLost { .. } => {}
        raftline::Error::Membership { .. } => {}
        raftline::Error::Removed { .. } => {}
        raftline::Error::WrongCluster { .. } => {}
        raftline::Error::ClusterExists { .. } => {}
        raftline::Error::Config { .. } => {}
        raftline::Error::Listen { .. } => {}
        raftline::Error::DataDir { .. } => {}
        raftline::Error::Storage { .. } => {}
        raftline::Error::Unreachable { .. } => {}
        raftline::Error::StoreFailed { .. } => {}
        raftline::Error::Internal { .. } => {}
        _ => {}
    }
}
