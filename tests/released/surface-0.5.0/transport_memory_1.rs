//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Faults_traits(
    it: raftline::transport::memory::Faults,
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

fn Faults_fields(it: raftline::transport::memory::Faults) {
    let _: Is<std::time::Duration> = it.min_delay.exactly();
    let _: Is<std::time::Duration> = it.max_delay.exactly();
    let _: Is<u8> = it.drop_percent.exactly();
    let _: Is<u8> = it.duplicate_percent.exactly();
    let _: Is<u8> = it.reorder_percent.exactly();
}

fn Faults_literal() -> raftline::transport::memory::Faults {
    raftline::transport::memory::Faults {
        min_delay: any(),
        max_delay: any(),
        drop_percent: any(),
        duplicate_percent: any(),
        reorder_percent: any(),
    }
}

fn MemoryNetwork_new(a0: u64) -> Is<raftline::transport::memory::MemoryNetwork> {
    <raftline::transport::memory::MemoryNetwork>::new(a0).exactly()
}

fn MemoryNetwork_cut(
    a0: &raftline::transport::memory::MemoryNetwork,
    a1: &str,
    a2: &str,
) -> Is<()> {
    <raftline::transport::memory::MemoryNetwork>::cut(a0, a1, a2).exactly()
}

fn MemoryNetwork_cut_one_way(
    a0: &raftline::transport::memory::MemoryNetwork,
    a1: &str,
    a2: &str,
) -> Is<()> {
    <raftline::transport::memory::MemoryNetwork>::cut_one_way(a0, a1, a2).exactly()
}

fn MemoryNetwork_mend(
    a0: &raftline::transport::memory::MemoryNetwork,
    a1: &str,
    a2: &str,
) -> Is<()> {
    <raftline::transport::memory::MemoryNetwork>::mend(a0, a1, a2).exactly()
}

fn MemoryNetwork_heal(a0: &raftline::transport::memory::MemoryNetwork) -> Is<()> {
    <raftline::transport::memory::MemoryNetwork>::heal(a0).exactly()
}

fn MemoryNetwork_set_faults(
    a0: &raftline::transport::memory::MemoryNetwork,
    a1: raftline::transport::memory::Faults,
) -> Is<()> {
    <raftline::transport::memory::MemoryNetwork>::set_faults(a0, a1).exactly()
}

fn MemoryNetwork_endpoint(
    a0: &raftline::transport::memory::MemoryNetwork,
    a1: impl Into<String>,
) -> Is<raftline::transport::memory::MemoryTransport> {
    <raftline::transport::memory::MemoryNetwork>::endpoint(a0, a1).exactly()
}

fn MemoryNetwork_traits(
    it: raftline::transport::memory::MemoryNetwork,
) -> impl Clone
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn MemoryTransport_addr<'this>(
    a0: &'this raftline::transport::memory::MemoryTransport,
) -> Is<&'this str> {
    <raftline::transport::memory::MemoryTransport>::addr(a0).exactly()
}

fn MemoryTransport_traits(
    it: raftline::transport::memory::MemoryTransport,
) -> impl Send + Sync + Unpin + std::fmt::Debug + std::panic::RefUnwindSafe + std::panic::UnwindSafe
{
    it
}
