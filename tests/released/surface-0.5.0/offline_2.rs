//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn restore_backup_call(
    a0: impl AsRef<std::path::Path>,
    a1: impl AsRef<std::path::Path>,
    a2: raftline::NodeId,
    a3: &str,
) -> Is<raftline::Result<raftline::offline::Restored>> {
    raftline::offline::restore_backup(a0, a1, a2, a3).exactly()
}

fn restore_backup_from_call(
    a0: impl std::io::Read,
    a1: impl AsRef<std::path::Path>,
    a2: raftline::NodeId,
    a3: &str,
) -> Is<raftline::Result<raftline::offline::Restored>> {
    raftline::offline::restore_backup_from(a0, a1, a2, a3).exactly()
}

fn set_addresses_call(
    a0: impl AsRef<std::path::Path>,
    a1: &[(raftline::NodeId, String)],
) -> Is<raftline::Result<Vec<raftline::offline::Moved>>> {
    raftline::offline::set_addresses(a0, a1).exactly()
}

fn survey_call<P>(a0: &[P]) -> Is<raftline::Result<raftline::offline::Survey>>
where
    P: AsRef<std::path::Path>,
{
    raftline::offline::survey::<P>(a0).exactly()
}
