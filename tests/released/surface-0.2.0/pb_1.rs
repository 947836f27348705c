//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn AddMember_literal() -> raftline::pb::AddMember {
    raftline::pb::AddMember { node_id: any(), addr: any(), added: any() }
}

fn Batch_literal() -> raftline::pb::Batch {
    raftline::pb::Batch { hello: any(), messages: any(), lane: any() }
}

fn Change_literal() -> raftline::pb::Change {
    raftline::pb::Change { boot: any(), kind: any() }
}

fn Chunk_literal() -> raftline::pb::Chunk {
    raftline::pb::Chunk { part: any() }
}

fn ConfChangeSingle_literal() -> raftline::pb::ConfChangeSingle {
    raftline::pb::ConfChangeSingle { change_type: any(), node_id: any() }
}

fn ConfChangeV2_literal() -> raftline::pb::ConfChangeV2 {
    raftline::pb::ConfChangeV2 { transition: any(), changes: any(), context: any() }
}

fn ConfState_literal() -> raftline::pb::ConfState {
    raftline::pb::ConfState {
        voters: any(),
        learners: any(),
        voters_outgoing: any(),
        learners_next: any(),
        auto_leave: any(),
    }
}

fn Departure_literal() -> raftline::pb::Departure {
    raftline::pb::Departure { node_id: any(), incarnation: any() }
}

fn Description_literal() -> raftline::pb::Description {
    raftline::pb::Description { node_id: any(), addr: any(), metadata: any() }
}

fn DiskFull_traits(
    it: raftline::pb::DiskFull,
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

fn DiskFull_fields(it: raftline::pb::DiskFull) {
    let _: Is<u64> = it.node.exactly();
    let _: Is<u64> = it.free.exactly();
    let _: Is<u64> = it.reserve.exactly();
}

fn DiskFull_literal() -> raftline::pb::DiskFull {
    raftline::pb::DiskFull { node: any(), free: any(), reserve: any() }
}

fn Done_literal() -> raftline::pb::Done {
    raftline::pb::Done { index: any(), waits: any() }
}

fn Entry_literal() -> raftline::pb::Entry {
    raftline::pb::Entry {
        entry_type: any(),
        term: any(),
        index: any(),
        data: any(),
        context: any(),
    }
}

fn Found_literal() -> raftline::pb::Found {
    raftline::pb::Found { from: any(), propose: any() }
}

fn Founder_fields(it: raftline::pb::Founder) {
    let _: Is<u64> = it.node_id.exactly();
    let _: Is<bytes::Bytes> = it.incarnation.exactly();
    let _: Is<String> = it.addr.exactly();
    let _: Is<u32> = it.expect.exactly();
    let _: Is<Vec<String>> = it.addrs.exactly();
    let _: Is<Option<raftline::pb::Membership>> = it.agreed.exactly();
    let _: Is<Vec<String>> = it.heard.exactly();
    let _: Is<u32> = it.protocol.exactly();
}

fn Founder_literal() -> raftline::pb::Founder {
    raftline::pb::Founder {
        node_id: any(),
        incarnation: any(),
        addr: any(),
        expect: any(),
        addrs: any(),
        agreed: any(),
        heard: any(),
        protocol: any(),
    }
}

fn Hello_fields(it: raftline::pb::Hello) {
    let _: Is<u32> = it.protocol.exactly();
    let _: Is<bytes::Bytes> = it.cluster_id.exactly();
    let _: Is<u64> = it.from.exactly();
    let _: Is<u64> = it.to.exactly();
    let _: Is<u64> = it.from_node.exactly();
    let _: Is<bytes::Bytes> = it.from_incarnation.exactly();
    let _: Is<bytes::Bytes> = it.to_incarnation.exactly();
    let _: Is<u64> = it.from_boot.exactly();
    let _: Is<String> = it.from_addr.exactly();
    let _: Is<u32> = it.newest.exactly();
    let _: Is<u64> = it.group.exactly();
}

fn Hello_literal() -> raftline::pb::Hello {
    raftline::pb::Hello {
        protocol: any(),
        cluster_id: any(),
        from: any(),
        to: any(),
        from_node: any(),
        from_incarnation: any(),
        to_incarnation: any(),
        from_boot: any(),
        from_addr: any(),
        newest: any(),
        group: any(),
    }
}

fn Info_literal() -> raftline::pb::Info {
    raftline::pb::Info {}
}

fn InfoAnswer_literal() -> raftline::pb::InfoAnswer {
    raftline::pb::InfoAnswer {
        node_id: any(),
        cluster_id: any(),
        leader_id: any(),
        leader_addr: any(),
        membership: any(),
        founder: any(),
        reason: any(),
        places: any(),
        raft_id: any(),
        boot: any(),
        addr: any(),
    }
}

fn Join_fields(it: raftline::pb::Join) {
    let _: Is<u64> = it.node_id.exactly();
    let _: Is<bytes::Bytes> = it.incarnation.exactly();
    let _: Is<String> = it.addr.exactly();
    let _: Is<bool> = it.learner_only.exactly();
    let _: Is<u32> = it.protocol.exactly();
    let _: Is<u32> = it.program.exactly();
}

fn Join_literal() -> raftline::pb::Join {
    raftline::pb::Join {
        node_id: any(),
        incarnation: any(),
        addr: any(),
        learner_only: any(),
        protocol: any(),
        program: any(),
    }
}

fn Joined_literal() -> raftline::pb::Joined {
    raftline::pb::Joined { cluster_id: any(), raft_id: any(), membership: any() }
}

fn Kept_traits(
    it: raftline::pb::Kept,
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

fn Kept_fields(it: raftline::pb::Kept) {
    let _: Is<bytes::Bytes> = it.key.exactly();
    let _: Is<u64> = it.time.exactly();
    let _: Is<u64> = it.check.exactly();
    let _: Is<Option<raftline::pb::kept::Answer>> = it.answer.exactly();
}

fn Kept_literal() -> raftline::pb::Kept {
    raftline::pb::Kept { key: any(), time: any(), check: any(), answer: any() }
}

fn Member_literal() -> raftline::pb::Member {
    raftline::pb::Member {
        node_id: any(),
        raft_id: any(),
        incarnation: any(),
        addr: any(),
        metadata: any(),
        learner_only: any(),
    }
}

fn MemberSet_literal() -> raftline::pb::MemberSet {
    raftline::pb::MemberSet { voters: any(), learners: any() }
}

fn Membership_fields(it: raftline::pb::Membership) {
    let _: Is<bytes::Bytes> = it.cluster_id.exactly();
    let _: Is<u64> = it.index.exactly();
    let _: Is<Option<raftline::pb::ConfState>> = it.conf_state.exactly();
    let _: Is<Vec<raftline::pb::Member>> = it.members.exactly();
    let _: Is<u64> = it.next_raft_id.exactly();
    let _: Is<u32> = it.protocol.exactly();
    let _: Is<Vec<raftline::pb::Sessions>> = it.sessions.exactly();
}

fn Membership_literal() -> raftline::pb::Membership {
    raftline::pb::Membership {
        cluster_id: any(),
        index: any(),
        conf_state: any(),
        members: any(),
        next_raft_id: any(),
        protocol: any(),
        sessions: any(),
    }
}

fn MembershipChange_literal() -> raftline::pb::MembershipChange {
    raftline::pb::MembershipChange { upsert: any(), next_raft_id: any() }
}

fn Message_fields(it: raftline::pb::Message) {
    let _: Is<u32> = it.msg_type.exactly();
    let _: Is<u64> = it.to.exactly();
    let _: Is<u64> = it.from.exactly();
    let _: Is<u64> = it.term.exactly();
    let _: Is<u64> = it.log_term.exactly();
    let _: Is<u64> = it.index.exactly();
    let _: Is<Vec<raftline::pb::Entry>> = it.entries.exactly();
    let _: Is<u64> = it.commit.exactly();
    let _: Is<u64> = it.commit_term.exactly();
    let _: Is<Option<raftline::pb::SnapshotHeader>> = it.snapshot.exactly();
    let _: Is<u64> = it.request_snapshot.exactly();
    let _: Is<bool> = it.reject.exactly();
    let _: Is<u64> = it.reject_hint.exactly();
    let _: Is<bytes::Bytes> = it.context.exactly();
    let _: Is<i64> = it.priority.exactly();
    let _: Is<u64> = it.applied.exactly();
    let _: Is<u32> = it.health.exactly();
    let _: Is<u32> = it.protocol.exactly();
    let _: Is<u32> = it.program.exactly();
}

fn Message_literal() -> raftline::pb::Message {
    raftline::pb::Message {
        msg_type: any(),
        to: any(),
        from: any(),
        term: any(),
        log_term: any(),
        index: any(),
        entries: any(),
        commit: any(),
        commit_term: any(),
        snapshot: any(),
        request_snapshot: any(),
        reject: any(),
        reject_hint: any(),
        context: any(),
        priority: any(),
        applied: any(),
        health: any(),
        protocol: any(),
        program: any(),
    }
}

fn Notes_traits(
    it: raftline::pb::Notes,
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

fn Notes_fields(it: raftline::pb::Notes) {
    let _: Is<Vec<raftline::pb::Run>> = it.runs.exactly();
    let _: Is<u64> = it.time.exactly();
    let _: Is<u32> = it.program.exactly();
    let _: Is<bool> = it.keyed.exactly();
}

fn Notes_literal() -> raftline::pb::Notes {
    raftline::pb::Notes { runs: any(), time: any(), program: any(), keyed: any() }
}

fn OtherCluster_literal() -> raftline::pb::OtherCluster {
    raftline::pb::OtherCluster { ours: any(), theirs: any() }
}

fn Outcome_literal() -> raftline::pb::Outcome {
    raftline::pb::Outcome { index: any(), kind: any() }
}

fn Piece_traits(
    it: raftline::pb::Piece,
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

fn Piece_fields(it: raftline::pb::Piece) {
    let _: Is<u64> = it.offset.exactly();
    let _: Is<bytes::Bytes> = it.data.exactly();
}

fn Piece_literal() -> raftline::pb::Piece {
    raftline::pb::Piece { offset: any(), data: any() }
}

fn Progress_literal() -> raftline::pb::Progress {
    raftline::pb::Progress { joined: any(), matched: any(), last: any() }
}

fn Propose_fields(it: raftline::pb::Propose) {
    let _: Is<Vec<bytes::Bytes>> = it.commands.exactly();
    let _: Is<Option<raftline::pb::Session>> = it.session.exactly();
    let _: Is<Vec<u64>> = it.numbers.exactly();
    let _: Is<Vec<u32>> = it.keyed.exactly();
}

fn Propose_literal() -> raftline::pb::Propose {
    raftline::pb::Propose { commands: any(), session: any(), numbers: any(), keyed: any() }
}

fn Proposed_literal() -> raftline::pb::Proposed {
    raftline::pb::Proposed { outcomes: any() }
}

fn Refusal_literal() -> raftline::pb::Refusal {
    raftline::pb::Refusal { kind: any() }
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

fn Replace_literal() -> raftline::pb::Replace {
    raftline::pb::Replace { old: any(), new: any() }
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
