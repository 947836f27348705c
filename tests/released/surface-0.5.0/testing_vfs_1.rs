//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn CrashStyle_Seeded(it: raftline::testing::vfs::CrashStyle) {
    if let raftline::testing::vfs::CrashStyle::Seeded { 0: a0, .. } = it {
        let _: Is<u64> = a0.exactly();
    }
}

fn CrashStyle_match(it: raftline::testing::vfs::CrashStyle) {
    match it {
        raftline::testing::vfs::CrashStyle::KeepAll { .. } => {}
        raftline::testing::vfs::CrashStyle::LoseAll { .. } => {}
        raftline::testing::vfs::CrashStyle::Seeded { .. } => {}
    }
}

fn CrashStyle_variants() {
    let _: raftline::testing::vfs::CrashStyle = raftline::testing::vfs::CrashStyle::KeepAll;
    let _: raftline::testing::vfs::CrashStyle = raftline::testing::vfs::CrashStyle::LoseAll;
    let _: raftline::testing::vfs::CrashStyle = raftline::testing::vfs::CrashStyle::Seeded(any());
}

fn CrashStyle_traits(
    it: raftline::testing::vfs::CrashStyle,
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

fn Fault_match(it: raftline::testing::vfs::Fault) {
    match it {
        raftline::testing::vfs::Fault::Io { .. } => {}
        raftline::testing::vfs::Fault::Full { .. } => {}
        raftline::testing::vfs::Fault::Short { .. } => {}
        raftline::testing::vfs::Fault::PowerOff { .. } => {}
    }
}

fn Fault_variants() {
    let _: raftline::testing::vfs::Fault = raftline::testing::vfs::Fault::Io;
    let _: raftline::testing::vfs::Fault = raftline::testing::vfs::Fault::Full;
    let _: raftline::testing::vfs::Fault = raftline::testing::vfs::Fault::Short;
    let _: raftline::testing::vfs::Fault = raftline::testing::vfs::Fault::PowerOff;
}

fn Fault_traits(
    it: raftline::testing::vfs::Fault,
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

fn FaultyVfs_new() -> Is<raftline::testing::vfs::FaultyVfs> {
    <raftline::testing::vfs::FaultyVfs>::new().exactly()
}

fn FaultyVfs_windows() -> Is<raftline::testing::vfs::FaultyVfs> {
    <raftline::testing::vfs::FaultyVfs>::windows().exactly()
}

fn FaultyVfs_calls(a0: &raftline::testing::vfs::FaultyVfs) -> Is<u64> {
    <raftline::testing::vfs::FaultyVfs>::calls(a0).exactly()
}

fn FaultyVfs_fail_at(
    a0: &raftline::testing::vfs::FaultyVfs,
    a1: u64,
    a2: raftline::testing::vfs::Fault,
) -> Is<()> {
    <raftline::testing::vfs::FaultyVfs>::fail_at(a0, a1, a2).exactly()
}

fn FaultyVfs_leave_room(a0: &raftline::testing::vfs::FaultyVfs, a1: Option<u64>) -> Is<()> {
    <raftline::testing::vfs::FaultyVfs>::leave_room(a0, a1).exactly()
}

fn FaultyVfs_set_out_of_files(a0: &raftline::testing::vfs::FaultyVfs, a1: bool) -> Is<()> {
    <raftline::testing::vfs::FaultyVfs>::set_out_of_files(a0, a1).exactly()
}

fn FaultyVfs_disarm(a0: &raftline::testing::vfs::FaultyVfs) -> Is<()> {
    <raftline::testing::vfs::FaultyVfs>::disarm(a0).exactly()
}

fn FaultyVfs_crash(
    a0: &raftline::testing::vfs::FaultyVfs,
    a1: raftline::testing::vfs::CrashStyle,
) -> Is<raftline::testing::vfs::FaultyVfs> {
    <raftline::testing::vfs::FaultyVfs>::crash(a0, a1).exactly()
}

fn FaultyVfs_duplicate(
    a0: &raftline::testing::vfs::FaultyVfs,
) -> Is<raftline::testing::vfs::FaultyVfs> {
    <raftline::testing::vfs::FaultyVfs>::duplicate(a0).exactly()
}

fn FaultyVfs_fork(a0: &raftline::testing::vfs::FaultyVfs) -> Is<raftline::testing::vfs::FaultyVfs> {
    <raftline::testing::vfs::FaultyVfs>::fork(a0).exactly()
}

fn FaultyVfs_contents(
    a0: &raftline::testing::vfs::FaultyVfs,
    a1: &std::path::Path,
) -> Is<Option<Vec<u8>>> {
    <raftline::testing::vfs::FaultyVfs>::contents(a0, a1).exactly()
}

fn FaultyVfs_set_contents(
    a0: &raftline::testing::vfs::FaultyVfs,
    a1: &std::path::Path,
    a2: Vec<u8>,
) -> Is<()> {
    <raftline::testing::vfs::FaultyVfs>::set_contents(a0, a1, a2).exactly()
}

fn FaultyVfs_traits(
    it: raftline::testing::vfs::FaultyVfs,
) -> impl Clone
+ Default
+ Send
+ Sync
+ Unpin
+ raftline::vfs::Vfs
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}
