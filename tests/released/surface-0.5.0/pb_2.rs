//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn InfoAnswer_fields(it: raftline::pb::InfoAnswer) {
    let _: Is<u64> = it.node_id.exactly();
    let _: Is<bytes::Bytes> = it.cluster_id.exactly();
    let _: Is<u64> = it.leader_id.exactly();
    let _: Is<String> = it.leader_addr.exactly();
    let _: Is<Option<raftline::pb::Membership>> = it.membership.exactly();
    let _: Is<Option<raftline::pb::Founder>> = it.founder.exactly();
    let _: Is<String> = it.reason.exactly();
    let _: Is<Vec<String>> = it.places.exactly();
    let _: Is<u64> = it.raft_id.exactly();
    let _: Is<u64> = it.boot.exactly();
    let _: Is<String> = it.addr.exactly();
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

fn Join_traits(
    it: raftline::pb::Join,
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

fn Joined_traits(
    it: raftline::pb::Joined,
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

fn Joined_fields(it: raftline::pb::Joined) {
    let _: Is<bytes::Bytes> = it.cluster_id.exactly();
    let _: Is<u64> = it.raft_id.exactly();
    let _: Is<Option<raftline::pb::Membership>> = it.membership.exactly();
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

fn Member_traits(
    it: raftline::pb::Member,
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

fn Member_fields(it: raftline::pb::Member) {
    let _: Is<u64> = it.node_id.exactly();
    let _: Is<u64> = it.raft_id.exactly();
    let _: Is<bytes::Bytes> = it.incarnation.exactly();
    let _: Is<String> = it.addr.exactly();
    let _: Is<bytes::Bytes> = it.metadata.exactly();
    let _: Is<bool> = it.learner_only.exactly();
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

fn MemberSet_traits(
    it: raftline::pb::MemberSet,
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

fn MemberSet_fields(it: raftline::pb::MemberSet) {
    let _: Is<Vec<u64>> = it.voters.exactly();
    let _: Is<Vec<u64>> = it.learners.exactly();
}

fn MemberSet_literal() -> raftline::pb::MemberSet {
    raftline::pb::MemberSet { voters: any(), learners: any() }
}

fn Membership_traits(
    it: raftline::pb::Membership,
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

fn MembershipChange_traits(
    it: raftline::pb::MembershipChange,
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

fn MembershipChange_fields(it: raftline::pb::MembershipChange) {
    let _: Is<Vec<raftline::pb::Member>> = it.upsert.exactly();
    let _: Is<u64> = it.next_raft_id.exactly();
}

fn MembershipChange_literal() -> raftline::pb::MembershipChange {
    raftline::pb::MembershipChange { upsert: any(), next_raft_id: any() }
}

fn Message_traits(
    it: raftline::pb::Message,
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

fn OtherCluster_traits(
    it: raftline::pb::OtherCluster,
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

fn OtherCluster_fields(it: raftline::pb::OtherCluster) {
    let _: Is<String> = it.ours.exactly();
    let _: Is<String> = it.theirs.exactly();
}

fn OtherCluster_literal() -> raftline::pb::OtherCluster {
    raftline::pb::OtherCluster { ours: any(), theirs: any() }
}

fn Outcome_traits(
    it: raftline::pb::Outcome,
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

fn Outcome_fields(it: raftline::pb::Outcome) {
    let _: Is<u64> = it.index.exactly();
    let _: Is<Option<raftline::pb::outcome::Kind>> = it.kind.exactly();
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

fn Progress_traits(
    it: raftline::pb::Progress,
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

fn Progress_fields(it: raftline::pb::Progress) {
    let _: Is<bool> = it.joined.exactly();
    let _: Is<u64> = it.matched.exactly();
    let _: Is<u64> = it.last.exactly();
}

fn Progress_literal() -> raftline::pb::Progress {
    raftline::pb::Progress { joined: any(), matched: any(), last: any() }
}

fn Propose_traits(
    it: raftline::pb::Propose,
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

fn Propose_fields(it: raftline::pb::Propose) {
    let _: Is<Vec<bytes::Bytes>> = it.commands.exactly();
    let _: Is<Option<raftline::pb::Session>> = it.session.exactly();
    let _: Is<Vec<u64>> = it.numbers.exactly();
    let _: Is<Vec<u32>> = it.keyed.exactly();
}

fn Propose_literal() -> raftline::pb::Propose {
    raftline::pb::Propose { commands: any(), session: any(), numbers: any(), keyed: any() }
}

fn Proposed_traits(
    it: raftline::pb::Proposed,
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

fn Proposed_fields(it: raftline::pb::Proposed) {
    let _: Is<Vec<raftline::pb::Outcome>> = it.outcomes.exactly();
}

fn Proposed_literal() -> raftline::pb::Proposed {
    raftline::pb::Proposed { outcomes: any() }
}
