//! Written by `tests/released/surface`. Do not edit.

use crate::*;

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

fn SnapshotReceived_literal() -> raftline::pb::SnapshotReceived {
    raftline::pb::SnapshotReceived {}
}

fn SnapshotStart_literal() -> raftline::pb::SnapshotStart {
    raftline::pb::SnapshotStart { hello: any(), message: any() }
}

fn Transfer_literal() -> raftline::pb::Transfer {
    raftline::pb::Transfer { to: any() }
}

fn Welcome_literal() -> raftline::pb::Welcome {
    raftline::pb::Welcome { hello: any() }
}
