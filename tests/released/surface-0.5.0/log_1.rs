//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn FileCheck_implies<This>(it: This) -> impl std::fmt::Debug + Send + raftline::log::FileCheck
where
    This: raftline::log::FileCheck,
{
    it
}

fn FileCheck_object<This>(it: &This) -> &dyn raftline::log::FileCheck
where
    This: raftline::log::FileCheck,
{
    it
}

fn FileCheck_step<This>(
    a0: &mut This,
    a1: usize,
) -> Is<std::result::Result<usize, raftline::StorageError>>
where
    This: raftline::log::FileCheck,
{
    <This as raftline::log::FileCheck>::step(a0, a1).exactly()
}

#[derive(Debug)]
struct FileCheck_required<This>(This);
impl<This> raftline::log::FileCheck for FileCheck_required<This>
where
    This: std::fmt::Debug + Send + Sized,
{
    fn step(self: &mut Self, _: usize) -> std::result::Result<usize, raftline::StorageError> {
        any()
    }
}

fn LogBatch_is_empty(a0: &raftline::log::LogBatch) -> Is<bool> {
    <raftline::log::LogBatch>::is_empty(a0).exactly()
}

fn LogBatch_traits(
    it: raftline::log::LogBatch,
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

fn LogBatch_fields(it: raftline::log::LogBatch) {
    let _: Is<Option<raftline::engine::Position>> = it.reset.exactly();
    let _: Is<Vec<raftline::engine::Entry>> = it.entries.exactly();
    let _: Is<Option<raftline::engine::HardState>> = it.hard_state.exactly();
    let _: Is<Option<bytes::Bytes>> = it.membership.exactly();
    let _: Is<Option<raftline::log::SnapshotRecord>> = it.snapshot.exactly();
}

fn LogBatch_literal() -> raftline::log::LogBatch {
    raftline::log::LogBatch {
        reset: any(),
        entries: any(),
        hard_state: any(),
        membership: any(),
        snapshot: any(),
    }
}

fn LogStorage_implies<This>(
    it: This,
) -> impl std::fmt::Debug + Send + 'static + raftline::log::LogStorage
where
    This: raftline::log::LogStorage,
{
    it
}

fn LogStorage_object<This>(it: &This) -> &dyn raftline::log::LogStorage
where
    This: raftline::log::LogStorage,
{
    it
}

fn LogStorage_load<This>(
    a0: &mut This,
) -> Is<std::result::Result<raftline::log::Recovered, raftline::StorageError>>
where
    This: raftline::log::LogStorage,
{
    <This as raftline::log::LogStorage>::load(a0).exactly()
}

fn LogStorage_identify<This>(
    a0: &mut This,
    a1: &raftline::engine::Identity,
) -> Is<std::result::Result<(), raftline::StorageError>>
where
    This: raftline::log::LogStorage,
{
    <This as raftline::log::LogStorage>::identify(a0, a1).exactly()
}

fn LogStorage_append<This>(
    a0: &mut This,
    a1: &[raftline::log::LogBatch],
) -> Is<std::result::Result<(), raftline::StorageError>>
where
    This: raftline::log::LogStorage,
{
    <This as raftline::log::LogStorage>::append(a0, a1).exactly()
}

fn LogStorage_use_protocol<This>(a0: &mut This, a1: u32) -> Is<()>
where
    This: raftline::log::LogStorage,
{
    <This as raftline::log::LogStorage>::use_protocol(a0, a1).exactly()
}

fn LogStorage_is_local<This>(a0: &This) -> Is<bool>
where
    This: raftline::log::LogStorage,
{
    <This as raftline::log::LogStorage>::is_local(a0).exactly()
}

fn LogStorage_compact<This>(
    a0: &mut This,
    a1: raftline::engine::Position,
) -> Is<std::result::Result<(), raftline::StorageError>>
where
    This: raftline::log::LogStorage,
{
    <This as raftline::log::LogStorage>::compact(a0, a1).exactly()
}

fn LogStorage_room<This>(
    a0: &mut This,
) -> Is<std::result::Result<Option<u64>, raftline::StorageError>>
where
    This: raftline::log::LogStorage,
{
    <This as raftline::log::LogStorage>::room(a0).exactly()
}

fn LogStorage_leave_free<This>(a0: &mut This, a1: u64) -> Is<()>
where
    This: raftline::log::LogStorage,
{
    <This as raftline::log::LogStorage>::leave_free(a0, a1).exactly()
}

fn LogStorage_reads_back<This>(a0: &This) -> Is<bool>
where
    This: raftline::log::LogStorage,
{
    <This as raftline::log::LogStorage>::reads_back(a0).exactly()
}

fn LogStorage_read_back<This>(
    a0: &mut This,
    a1: raftline::Index,
) -> Is<Option<raftline::log::ReadBack>>
where
    This: raftline::log::LogStorage,
{
    <This as raftline::log::LogStorage>::read_back(a0, a1).exactly()
}

fn LogStorage_file_checks<This>(a0: &mut This) -> Is<Vec<(u64, Box<dyn raftline::log::FileCheck>)>>
where
    This: raftline::log::LogStorage,
{
    <This as raftline::log::LogStorage>::file_checks(a0).exactly()
}

fn LogStorage_repair<This>(
    a0: &mut This,
    a1: u64,
) -> Is<std::result::Result<raftline::log::Repair, raftline::StorageError>>
where
    This: raftline::log::LogStorage,
{
    <This as raftline::log::LogStorage>::repair(a0, a1).exactly()
}

fn LogStorage_close<This>(a0: &mut This) -> Is<std::result::Result<(), raftline::StorageError>>
where
    This: raftline::log::LogStorage,
{
    <This as raftline::log::LogStorage>::close(a0).exactly()
}

#[derive(Debug)]
struct LogStorage_required<This>(This);
impl<This> raftline::log::LogStorage for LogStorage_required<This>
where
    This: std::fmt::Debug + Send + 'static + Sized,
{
    fn load(
        self: &mut Self,
    ) -> std::result::Result<raftline::log::Recovered, raftline::StorageError> {
        any()
    }
    fn identify(
        self: &mut Self,
        _: &raftline::engine::Identity,
    ) -> std::result::Result<(), raftline::StorageError> {
        any()
    }
    fn append(
        self: &mut Self,
        _: &[raftline::log::LogBatch],
    ) -> std::result::Result<(), raftline::StorageError> {
        any()
    }
    fn compact(
        self: &mut Self,
        _: raftline::engine::Position,
    ) -> std::result::Result<(), raftline::StorageError> {
        any()
    }
    fn close(self: &mut Self) -> std::result::Result<(), raftline::StorageError> {
        any()
    }
}

#[derive(Debug)]
struct LogStorage_whole<This>(This);
impl<This> raftline::log::LogStorage for LogStorage_whole<This>
where
    This: std::fmt::Debug + Send + 'static + Sized,
{
    fn load(
        self: &mut Self,
    ) -> std::result::Result<raftline::log::Recovered, raftline::StorageError> {
        any()
    }
    fn identify(
        self: &mut Self,
        _: &raftline::engine::Identity,
    ) -> std::result::Result<(), raftline::StorageError> {
        any()
    }
    fn append(
        self: &mut Self,
        _: &[raftline::log::LogBatch],
    ) -> std::result::Result<(), raftline::StorageError> {
        any()
    }
    fn compact(
        self: &mut Self,
        _: raftline::engine::Position,
    ) -> std::result::Result<(), raftline::StorageError> {
        any()
    }
    fn close(self: &mut Self) -> std::result::Result<(), raftline::StorageError> {
        any()
    }
    fn use_protocol(self: &mut Self, _: u32) -> () {
        any()
    }
    fn is_local(self: &Self) -> bool {
        any()
    }
    fn room(self: &mut Self) -> std::result::Result<Option<u64>, raftline::StorageError> {
        any()
    }
    fn leave_free(self: &mut Self, _: u64) -> () {
        any()
    }
    fn reads_back(self: &Self) -> bool {
        any()
    }
    fn read_back(self: &mut Self, _: raftline::Index) -> Option<raftline::log::ReadBack> {
        any()
    }
    fn file_checks(self: &mut Self) -> Vec<(u64, Box<dyn raftline::log::FileCheck>)> {
        any()
    }
    fn repair(
        self: &mut Self,
        _: u64,
    ) -> std::result::Result<raftline::log::Repair, raftline::StorageError> {
        any()
    }
}

fn LogStorage_traits(it: raftline::log::memory::MemoryLog) -> impl raftline::log::LogStorage {
    it
}

fn LogStorage_traits_2(it: raftline::log::wal::Wal) -> impl raftline::log::LogStorage {
    it
}

fn ReadBack_alias(
    it: Is<Box<raftline::log::ReadBack>>,
) -> Is<
    Box<
        Box<
            dyn FnOnce()
                    -> std::result::Result<Vec<raftline::engine::Entry>, raftline::StorageError>
                + Send,
        >,
    >,
> {
    it
}

fn Recovered_traits(
    it: raftline::log::Recovered,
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

fn Recovered_fields(it: raftline::log::Recovered) {
    let _: Is<Option<raftline::engine::Identity>> = it.identity.exactly();
    let _: Is<raftline::engine::HardState> = it.hard_state.exactly();
    let _: Is<raftline::engine::Position> = it.compacted.exactly();
    let _: Is<Vec<raftline::engine::Entry>> = it.entries.exactly();
    let _: Is<Option<bytes::Bytes>> = it.membership.exactly();
    let _: Is<Option<raftline::log::SnapshotRecord>> = it.snapshot.exactly();
    let _: Is<Option<String>> = it.dropped_tail.exactly();
}

fn Recovered_literal() -> raftline::log::Recovered {
    raftline::log::Recovered {
        identity: any(),
        hard_state: any(),
        compacted: any(),
        entries: any(),
        membership: any(),
        snapshot: any(),
        dropped_tail: any(),
    }
}

fn Repair_CompactThrough(it: raftline::log::Repair) {
    if let raftline::log::Repair::CompactThrough { 0: a0, .. } = it {
        let _: Is<raftline::Index> = a0.exactly();
    }
}

fn Repair_Blocked(it: raftline::log::Repair) {
    if let raftline::log::Repair::Blocked { 0: a0, .. } = it {
        let _: Is<String> = a0.exactly();
    }
}

fn Repair_match(it: raftline::log::Repair) {
    match it {
        raftline::log::Repair::Done { .. } => {}
        raftline::log::Repair::CompactThrough { .. } => {}
        raftline::log::Repair::Blocked { .. } => {}
        _ => {}
    }
}

fn Repair_variants() {
    let _: raftline::log::Repair = raftline::log::Repair::Done;
    let _: raftline::log::Repair = raftline::log::Repair::CompactThrough(any());
    let _: raftline::log::Repair = raftline::log::Repair::Blocked(any());
}

fn Repair_traits(
    it: raftline::log::Repair,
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

fn SnapshotRecord_traits(
    it: raftline::log::SnapshotRecord,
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

fn SnapshotRecord_fields(it: raftline::log::SnapshotRecord) {
    let _: Is<raftline::engine::Position> = it.position.exactly();
    let _: Is<bool> = it.installing.exactly();
}

fn SnapshotRecord_literal() -> raftline::log::SnapshotRecord {
    raftline::log::SnapshotRecord { position: any(), installing: any() }
}
