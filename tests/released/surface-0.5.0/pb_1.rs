//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn AddMember_traits(
    it: raftline::pb::AddMember,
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

fn AddMember_fields(it: raftline::pb::AddMember) {
    let _: Is<u64> = it.node_id.exactly();
    let _: Is<String> = it.addr.exactly();
    let _: Is<bool> = it.added.exactly();
}

fn AddMember_literal() -> raftline::pb::AddMember {
    raftline::pb::AddMember { node_id: any(), addr: any(), added: any() }
}

fn Batch_traits(
    it: raftline::pb::Batch,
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

fn Batch_fields(it: raftline::pb::Batch) {
    let _: Is<Option<raftline::pb::Hello>> = it.hello.exactly();
    let _: Is<Vec<raftline::pb::Message>> = it.messages.exactly();
    let _: Is<u32> = it.lane.exactly();
}

fn Batch_literal() -> raftline::pb::Batch {
    raftline::pb::Batch { hello: any(), messages: any(), lane: any() }
}

fn Change_traits(
    it: raftline::pb::Change,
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

fn Change_fields(it: raftline::pb::Change) {
    let _: Is<u64> = it.boot.exactly();
    let _: Is<Option<raftline::pb::change::Kind>> = it.kind.exactly();
}

fn Change_literal() -> raftline::pb::Change {
    raftline::pb::Change { boot: any(), kind: any() }
}

fn Chunk_traits(
    it: raftline::pb::Chunk,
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

fn Chunk_fields(it: raftline::pb::Chunk) {
    let _: Is<Option<raftline::pb::chunk::Part>> = it.part.exactly();
}

fn Chunk_literal() -> raftline::pb::Chunk {
    raftline::pb::Chunk { part: any() }
}

fn ConfChangeSingle_traits(
    it: raftline::pb::ConfChangeSingle,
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

fn ConfChangeSingle_fields(it: raftline::pb::ConfChangeSingle) {
    let _: Is<u32> = it.change_type.exactly();
    let _: Is<u64> = it.node_id.exactly();
}

fn ConfChangeSingle_literal() -> raftline::pb::ConfChangeSingle {
    raftline::pb::ConfChangeSingle { change_type: any(), node_id: any() }
}

fn ConfChangeV2_traits(
    it: raftline::pb::ConfChangeV2,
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

fn ConfChangeV2_fields(it: raftline::pb::ConfChangeV2) {
    let _: Is<u32> = it.transition.exactly();
    let _: Is<Vec<raftline::pb::ConfChangeSingle>> = it.changes.exactly();
    let _: Is<bytes::Bytes> = it.context.exactly();
}

fn ConfChangeV2_literal() -> raftline::pb::ConfChangeV2 {
    raftline::pb::ConfChangeV2 { transition: any(), changes: any(), context: any() }
}

fn ConfState_traits(
    it: raftline::pb::ConfState,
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

fn ConfState_fields(it: raftline::pb::ConfState) {
    let _: Is<Vec<u64>> = it.voters.exactly();
    let _: Is<Vec<u64>> = it.learners.exactly();
    let _: Is<Vec<u64>> = it.voters_outgoing.exactly();
    let _: Is<Vec<u64>> = it.learners_next.exactly();
    let _: Is<bool> = it.auto_leave.exactly();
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

fn Departure_traits(
    it: raftline::pb::Departure,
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

fn Departure_fields(it: raftline::pb::Departure) {
    let _: Is<u64> = it.node_id.exactly();
    let _: Is<bytes::Bytes> = it.incarnation.exactly();
}

fn Departure_literal() -> raftline::pb::Departure {
    raftline::pb::Departure { node_id: any(), incarnation: any() }
}

fn Description_addr<'this>(a0: &'this raftline::pb::Description) -> Is<&'this str> {
    <raftline::pb::Description>::addr(a0).exactly()
}

fn Description_metadata<'this>(a0: &'this raftline::pb::Description) -> Is<&'this [u8]> {
    <raftline::pb::Description>::metadata(a0).exactly()
}

fn Description_traits(
    it: raftline::pb::Description,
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

fn Description_fields(it: raftline::pb::Description) {
    let _: Is<u64> = it.node_id.exactly();
    let _: Is<Option<String>> = it.addr.exactly();
    let _: Is<Option<bytes::Bytes>> = it.metadata.exactly();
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

fn Done_traits(
    it: raftline::pb::Done,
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

fn Done_fields(it: raftline::pb::Done) {
    let _: Is<u64> = it.index.exactly();
    let _: Is<Option<raftline::pb::Progress>> = it.waits.exactly();
}

fn Done_literal() -> raftline::pb::Done {
    raftline::pb::Done { index: any(), waits: any() }
}

fn Entry_traits(
    it: raftline::pb::Entry,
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

fn Entry_fields(it: raftline::pb::Entry) {
    let _: Is<u32> = it.entry_type.exactly();
    let _: Is<u64> = it.term.exactly();
    let _: Is<u64> = it.index.exactly();
    let _: Is<bytes::Bytes> = it.data.exactly();
    let _: Is<bytes::Bytes> = it.context.exactly();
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

fn Found_traits(
    it: raftline::pb::Found,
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

fn Found_fields(it: raftline::pb::Found) {
    let _: Is<Option<raftline::pb::Founder>> = it.from.exactly();
    let _: Is<Option<raftline::pb::Membership>> = it.propose.exactly();
}

fn Found_literal() -> raftline::pb::Found {
    raftline::pb::Found { from: any(), propose: any() }
}

fn Founder_traits(
    it: raftline::pb::Founder,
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

fn Hello_traits(
    it: raftline::pb::Hello,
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

fn Info_traits(
    it: raftline::pb::Info,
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

fn Info_literal() -> raftline::pb::Info {
    raftline::pb::Info {}
}

fn InfoAnswer_traits(
    it: raftline::pb::InfoAnswer,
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
