//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Refusal_traits(
    it: raftline::pb::Refusal,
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

fn Refusal_fields(it: raftline::pb::Refusal) {
    let _: Is<Option<raftline::pb::refusal::Kind>> = it.kind.exactly();
}

fn Refusal_literal() -> raftline::pb::Refusal {
    raftline::pb::Refusal { kind: any() }
}

fn Refused_code(a0: &raftline::pb::Refused) -> Is<raftline::pb::refused::Code> {
    <raftline::pb::Refused>::code(a0).exactly()
}

fn Refused_set_code(a0: &mut raftline::pb::Refused, a1: raftline::pb::refused::Code) -> Is<()> {
    <raftline::pb::Refused>::set_code(a0, a1).exactly()
}

fn Refused_traits(
    it: raftline::pb::Refused,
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

fn Refused_fields(it: raftline::pb::Refused) {
    let _: Is<i32> = it.code.exactly();
    let _: Is<String> = it.message.exactly();
    let _: Is<u64> = it.leader_id.exactly();
    let _: Is<String> = it.leader_addr.exactly();
    let _: Is<Option<raftline::pb::DiskFull>> = it.disk.exactly();
    let _: Is<u64> = it.limit.exactly();
}

fn Refused_literal() -> raftline::pb::Refused {
    raftline::pb::Refused {
        code: any(),
        message: any(),
        leader_id: any(),
        leader_addr: any(),
        disk: any(),
        limit: any(),
    }
}

fn Replace_traits(
    it: raftline::pb::Replace,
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

fn Replace_fields(it: raftline::pb::Replace) {
    let _: Is<u64> = it.old.exactly();
    let _: Is<u64> = it.new.exactly();
}

fn Replace_literal() -> raftline::pb::Replace {
    raftline::pb::Replace { old: any(), new: any() }
}

fn Request_traits(
    it: raftline::pb::Request,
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

fn Request_fields(it: raftline::pb::Request) {
    let _: Is<bytes::Bytes> = it.cluster_id.exactly();
    let _: Is<u64> = it.group.exactly();
    let _: Is<Option<Box<raftline::pb::Restore>>> = it.restore.exactly();
    let _: Is<bytes::Bytes> = it.order.exactly();
    let _: Is<Option<raftline::pb::request::Kind>> = it.kind.exactly();
}

fn Request_literal() -> raftline::pb::Request {
    raftline::pb::Request {
        cluster_id: any(),
        group: any(),
        restore: any(),
        order: any(),
        kind: any(),
    }
}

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
    raftline::pb::Response { kind: any() }
}

fn Restore_traits(
    it: raftline::pb::Restore,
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

fn Restore_fields(it: raftline::pb::Restore) {
    let _: Is<u64> = it.membership.exactly();
    let _: Is<u64> = it.number.exactly();
    let _: Is<u64> = it.to.exactly();
    let _: Is<Option<raftline::pb::restore::Step>> = it.step.exactly();
}

fn Restore_literal() -> raftline::pb::Restore {
    raftline::pb::Restore { membership: any(), number: any(), to: any(), step: any() }
}

fn Run_traits(
    it: raftline::pb::Run,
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

fn Run_fields(it: raftline::pb::Run) {
    let _: Is<u64> = it.origin.exactly();
    let _: Is<u64> = it.start.exactly();
    let _: Is<u64> = it.token.exactly();
    let _: Is<u64> = it.settled.exactly();
    let _: Is<u64> = it.first.exactly();
    let _: Is<u32> = it.count.exactly();
}

fn Run_literal() -> raftline::pb::Run {
    raftline::pb::Run {
        origin: any(),
        start: any(),
        token: any(),
        settled: any(),
        first: any(),
        count: any(),
    }
}

fn Session_traits(
    it: raftline::pb::Session,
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

fn Session_fields(it: raftline::pb::Session) {
    let _: Is<u64> = it.origin.exactly();
    let _: Is<u64> = it.start.exactly();
    let _: Is<u64> = it.token.exactly();
    let _: Is<u64> = it.settled.exactly();
    let _: Is<Vec<u64>> = it.applied.exactly();
}

fn Session_literal() -> raftline::pb::Session {
    raftline::pb::Session {
        origin: any(),
        start: any(),
        token: any(),
        settled: any(),
        applied: any(),
    }
}

fn Sessions_traits(
    it: raftline::pb::Sessions,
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

fn Sessions_fields(it: raftline::pb::Sessions) {
    let _: Is<u64> = it.index.exactly();
    let _: Is<Vec<raftline::pb::Session>> = it.sessions.exactly();
    let _: Is<u64> = it.time.exactly();
    let _: Is<u32> = it.program.exactly();
    let _: Is<bool> = it.keyed.exactly();
    let _: Is<u64> = it.commands.exactly();
}

fn Sessions_literal() -> raftline::pb::Sessions {
    raftline::pb::Sessions {
        index: any(),
        sessions: any(),
        time: any(),
        program: any(),
        keyed: any(),
        commands: any(),
    }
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
    let _: Is<u32> = it.release.exactly();
    let _: Is<Option<raftline::pb::Sessions>> = it.sessions.exactly();
}

fn SnapshotHeader_literal() -> raftline::pb::SnapshotHeader {
    raftline::pb::SnapshotHeader {
        index: any(),
        term: any(),
        membership: any(),
        size: any(),
        crc32: any(),
        release: any(),
        sessions: any(),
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
    raftline::pb::SnapshotReceived {}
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
    raftline::pb::SnapshotStart { hello: any(), message: any() }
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
    raftline::pb::Transfer { to: any() }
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
    raftline::pb::Welcome { hello: any() }
}
