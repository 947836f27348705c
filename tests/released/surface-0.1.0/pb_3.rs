//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Response_traits(
    it: raftline::pb::Response,
) -> impl Clone
+ Default
+ PartialEq
+ Send
+ Sync
+ Unpin
+ prost::Message
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Response_fields(it: raftline::pb::Response) {
    let _: Is<Option<raftline::pb::response::Kind>> = it.kind.exactly();
}

fn Response_literal() -> raftline::pb::Response {
    raftline::pb::Response { kind: any(), ..Default::default() }
}

fn SnapshotHeader_traits(
    it: raftline::pb::SnapshotHeader,
) -> impl Clone
+ Default
+ PartialEq
+ Send
+ Sync
+ Unpin
+ prost::Message
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn SnapshotHeader_fields(it: raftline::pb::SnapshotHeader) {
    let _: Is<u64> = it.index.exactly();
    let _: Is<u64> = it.term.exactly();
    let _: Is<Option<raftline::pb::Membership>> = it.membership.exactly();
    let _: Is<u64> = it.size.exactly();
    let _: Is<u32> = it.crc32.exactly();
}

fn SnapshotHeader_literal() -> raftline::pb::SnapshotHeader {
    raftline::pb::SnapshotHeader {
        index: any(),
        term: any(),
        membership: any(),
        size: any(),
        crc32: any(),
        ..Default::default()
    }
}

fn SnapshotReceived_traits(
    it: raftline::pb::SnapshotReceived,
) -> impl Clone
+ Copy
+ Default
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ prost::Message
+ std::fmt::Debug
+ std::hash::Hash
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn SnapshotReceived_literal() -> raftline::pb::SnapshotReceived {
    raftline::pb::SnapshotReceived { ..Default::default() }
}

fn SnapshotStart_traits(
    it: raftline::pb::SnapshotStart,
) -> impl Clone
+ Default
+ PartialEq
+ Send
+ Sync
+ Unpin
+ prost::Message
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn SnapshotStart_fields(it: raftline::pb::SnapshotStart) {
    let _: Is<Option<raftline::pb::Hello>> = it.hello.exactly();
    let _: Is<Option<raftline::pb::Message>> = it.message.exactly();
}

fn SnapshotStart_literal() -> raftline::pb::SnapshotStart {
    raftline::pb::SnapshotStart { hello: any(), message: any(), ..Default::default() }
}

fn Transfer_traits(
    it: raftline::pb::Transfer,
) -> impl Clone
+ Copy
+ Default
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ prost::Message
+ std::fmt::Debug
+ std::hash::Hash
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Transfer_fields(it: raftline::pb::Transfer) {
    let _: Is<u64> = it.to.exactly();
}

fn Transfer_literal() -> raftline::pb::Transfer {
    raftline::pb::Transfer { to: any(), ..Default::default() }
}

fn Welcome_traits(
    it: raftline::pb::Welcome,
) -> impl Clone
+ Default
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ prost::Message
+ std::fmt::Debug
+ std::hash::Hash
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Welcome_fields(it: raftline::pb::Welcome) {
    let _: Is<Option<raftline::pb::Hello>> = it.hello.exactly();
}

fn Welcome_literal() -> raftline::pb::Welcome {
    raftline::pb::Welcome { hello: any(), ..Default::default() }
}
