//! Written by `tests/released/surface`. Do not edit.

use crate::*;

async fn Cluster_may_restart(
    a0: &raftline::groups::Cluster,
    a1: raftline::NodeId,
) -> Is<raftline::Result<()>> {
    <raftline::groups::Cluster>::may_restart(a0, a1).await.exactly()
}

fn Cluster_may_restart_is_send(a0: &raftline::groups::Cluster, a1: raftline::NodeId) {
    send(<raftline::groups::Cluster>::may_restart(a0, a1))
}

fn SharedDatabase_frees_space<This>(a0: &[u8]) -> Is<bool>
where
    This: raftline::groups::SharedDatabase,
    This: Sized,
{
    <This as raftline::groups::SharedDatabase>::frees_space(a0).exactly()
}

#[derive(Debug)]
struct SharedDatabase_whole<This>(This);
impl<This> raftline::groups::SharedDatabase for SharedDatabase_whole<This>
where
    This: Send + Sync + 'static + Sized,
{
    fn mark(self: &Self, _: u64) -> raftline::Result<Option<raftline::Mark>, raftline::BoxError> {
        any()
    }
    fn apply(
        self: &Self,
        _: &[raftline::groups::Batch<'_>],
    ) -> raftline::Result<Vec<raftline::groups::Replies>, raftline::BoxError> {
        any()
    }
    fn sync(self: &Self) -> raftline::Result<(), raftline::BoxError> {
        any()
    }
    fn query(self: &Self, _: u64, _: &[u8]) -> raftline::Result<Vec<u8>, raftline::BoxError> {
        any()
    }
    fn capture(self: &Self, _: u64) -> raftline::Result<raftline::Capture, raftline::BoxError> {
        any()
    }
    fn restore(
        self: &Self,
        _: u64,
        _: &mut raftline::Snapshot,
        _: raftline::Mark,
    ) -> raftline::Result<(), raftline::BoxError> {
        any()
    }
    fn remove(self: &Self, _: u64) -> raftline::Result<(), raftline::BoxError> {
        any()
    }
    fn digest(
        self: &Self,
        _: u64,
    ) -> raftline::Result<Option<raftline::DigestView>, raftline::BoxError> {
        any()
    }
    fn remembers_answers(self: &Self) -> bool {
        any()
    }
    fn replies_are_comparable(self: &Self) -> bool {
        any()
    }
    fn allows_split_entries(self: &Self) -> bool {
        any()
    }
    fn disk_path(self: &Self) -> Option<std::path::PathBuf> {
        any()
    }
    fn frees_space(_: &[u8]) -> bool
    where
        Self: Sized,
    {
        any()
    }
    fn check(_: &[u8]) -> raftline::Result<(), raftline::BoxError>
    where
        Self: Sized,
    {
        any()
    }
    fn check_snapshot(_: &mut raftline::Snapshot) -> raftline::Result<(), raftline::BoxError>
    where
        Self: Sized,
    {
        any()
    }
}
