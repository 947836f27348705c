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

fn LogStorage_leave_free<This>(a0: &mut This, a1: u64) -> Is<()>
where
    This: raftline::log::LogStorage,
{
    <This as raftline::log::LogStorage>::leave_free(a0, a1).exactly()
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
        _: &raftline::Identity,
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
        _: raftline::Position,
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
