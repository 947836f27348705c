//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn LogBatch_fields(it: raftline::log::LogBatch) {
    let _: Is<Option<raftline::engine::Position>> = it.reset.exactly();
    let _: Is<Vec<raftline::engine::Entry>> = it.entries.exactly();
    let _: Is<Option<raftline::engine::HardState>> = it.hard_state.exactly();
    let _: Is<Option<bytes::Bytes>> = it.membership.exactly();
    let _: Is<Option<raftline::log::SnapshotRecord>> = it.snapshot.exactly();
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

fn LogStorage_compact<This>(
    a0: &mut This,
    a1: raftline::engine::Position,
) -> Is<std::result::Result<(), raftline::StorageError>>
where
    This: raftline::log::LogStorage,
{
    <This as raftline::log::LogStorage>::compact(a0, a1).exactly()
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

fn Recovered_fields(it: raftline::log::Recovered) {
    let _: Is<Option<raftline::engine::Identity>> = it.identity.exactly();
    let _: Is<raftline::engine::HardState> = it.hard_state.exactly();
    let _: Is<raftline::engine::Position> = it.compacted.exactly();
    let _: Is<Vec<raftline::engine::Entry>> = it.entries.exactly();
    let _: Is<Option<bytes::Bytes>> = it.membership.exactly();
    let _: Is<Option<raftline::log::SnapshotRecord>> = it.snapshot.exactly();
    let _: Is<Option<String>> = it.dropped_tail.exactly();
}

fn SnapshotRecord_fields(it: raftline::log::SnapshotRecord) {
    let _: Is<raftline::engine::Position> = it.position.exactly();
    let _: Is<bool> = it.installing.exactly();
}
