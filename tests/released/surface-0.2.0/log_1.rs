//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn LogBatch_literal() -> raftline::log::LogBatch {
    raftline::log::LogBatch {
        reset: any(),
        entries: any(),
        hard_state: any(),
        membership: any(),
        snapshot: any(),
    }
}

fn LogStorage_use_protocol<This>(a0: &mut This, a1: u32) -> Is<()>
where
    This: raftline::log::LogStorage,
{
    <This as raftline::log::LogStorage>::use_protocol(a0, a1).exactly()
}

fn LogStorage_room<This>(
    a0: &mut This,
) -> Is<std::result::Result<Option<u64>, raftline::StorageError>>
where
    This: raftline::log::LogStorage,
{
    <This as raftline::log::LogStorage>::room(a0).exactly()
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
    fn reads_back(self: &Self) -> bool {
        any()
    }
    fn read_back(self: &mut Self, _: raftline::Index) -> Option<raftline::log::ReadBack> {
        any()
    }
}

fn ReadBack_alias(
    it: Is<Box<raftline::log::ReadBack>>,
) -> Is<
    Box<
        Box<
            dyn FnOnce() -> std::result::Result<Vec<raftline::Entry>, raftline::StorageError>
                + Send,
        >,
    >,
> {
    it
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
