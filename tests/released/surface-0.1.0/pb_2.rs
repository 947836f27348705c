//! Written by `tests/released/surface`. Do not edit.

use crate::*;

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
}

fn Join_literal() -> raftline::pb::Join {
    raftline::pb::Join {
        node_id: any(),
        incarnation: any(),
        addr: any(),
        learner_only: any(),
        ..Default::default()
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
    raftline::pb::Joined {
        cluster_id: any(),
        raft_id: any(),
        membership: any(),
        ..Default::default()
    }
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
        ..Default::default()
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
    raftline::pb::MemberSet { voters: any(), learners: any(), ..Default::default() }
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
}

fn Membership_literal() -> raftline::pb::Membership {
    raftline::pb::Membership {
        cluster_id: any(),
        index: any(),
        conf_state: any(),
        members: any(),
        next_raft_id: any(),
        ..Default::default()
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
    raftline::pb::MembershipChange { upsert: any(), next_raft_id: any(), ..Default::default() }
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
        ..Default::default()
    }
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
    raftline::pb::OtherCluster { ours: any(), theirs: any(), ..Default::default() }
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
    raftline::pb::Outcome { index: any(), kind: any(), ..Default::default() }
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
    raftline::pb::Progress { joined: any(), matched: any(), last: any(), ..Default::default() }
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
}

fn Propose_literal() -> raftline::pb::Propose {
    raftline::pb::Propose { commands: any(), ..Default::default() }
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
    raftline::pb::Proposed { outcomes: any(), ..Default::default() }
}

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
    raftline::pb::Refusal { kind: any(), ..Default::default() }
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
}

fn Refused_literal() -> raftline::pb::Refused {
    raftline::pb::Refused {
        code: any(),
        message: any(),
        leader_id: any(),
        leader_addr: any(),
        ..Default::default()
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
    raftline::pb::Replace { old: any(), new: any(), ..Default::default() }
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
    let _: Is<Option<raftline::pb::request::Kind>> = it.kind.exactly();
}

fn Request_literal() -> raftline::pb::Request {
    raftline::pb::Request { cluster_id: any(), kind: any(), ..Default::default() }
}
