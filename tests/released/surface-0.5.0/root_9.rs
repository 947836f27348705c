//! Written by `tests/released/surface`. Do not edit.

use crate::*;

async fn Mailbox_add_voter_with(
    a0: &raftline::Mailbox,
    a1: raftline::NodeId,
    a2: impl Into<String>,
    a3: impl FnMut(raftline::Progress) + Send,
) -> Is<raftline::Result<()>> {
    <raftline::Mailbox>::add_voter_with(a0, a1, a2, a3).await.exactly()
}

fn Mailbox_add_voter_with_is_send(
    a0: &raftline::Mailbox,
    a1: raftline::NodeId,
    a2: impl Into<String> + Send,
    a3: impl FnMut(raftline::Progress) + Send,
) {
    send(<raftline::Mailbox>::add_voter_with(a0, a1, a2, a3))
}

async fn Mailbox_promote(a0: &raftline::Mailbox, a1: raftline::NodeId) -> Is<raftline::Result<()>> {
    <raftline::Mailbox>::promote(a0, a1).await.exactly()
}

fn Mailbox_promote_is_send(a0: &raftline::Mailbox, a1: raftline::NodeId) {
    send(<raftline::Mailbox>::promote(a0, a1))
}

async fn Mailbox_demote(a0: &raftline::Mailbox, a1: raftline::NodeId) -> Is<raftline::Result<()>> {
    <raftline::Mailbox>::demote(a0, a1).await.exactly()
}

fn Mailbox_demote_is_send(a0: &raftline::Mailbox, a1: raftline::NodeId) {
    send(<raftline::Mailbox>::demote(a0, a1))
}

async fn Mailbox_remove(a0: &raftline::Mailbox, a1: raftline::NodeId) -> Is<raftline::Result<()>> {
    <raftline::Mailbox>::remove(a0, a1).await.exactly()
}

fn Mailbox_remove_is_send(a0: &raftline::Mailbox, a1: raftline::NodeId) {
    send(<raftline::Mailbox>::remove(a0, a1))
}

async fn Mailbox_replace(
    a0: &raftline::Mailbox,
    a1: raftline::NodeId,
    a2: raftline::NodeId,
) -> Is<raftline::Result<()>> {
    <raftline::Mailbox>::replace(a0, a1, a2).await.exactly()
}

fn Mailbox_replace_is_send(a0: &raftline::Mailbox, a1: raftline::NodeId, a2: raftline::NodeId) {
    send(<raftline::Mailbox>::replace(a0, a1, a2))
}

async fn Mailbox_change_membership(
    a0: &raftline::Mailbox,
    a1: &[raftline::NodeId],
    a2: &[raftline::NodeId],
) -> Is<raftline::Result<()>> {
    <raftline::Mailbox>::change_membership(a0, a1, a2).await.exactly()
}

fn Mailbox_change_membership_is_send(
    a0: &raftline::Mailbox,
    a1: &[raftline::NodeId],
    a2: &[raftline::NodeId],
) {
    send(<raftline::Mailbox>::change_membership(a0, a1, a2))
}

async fn Mailbox_set_leader_weight(
    a0: &raftline::Mailbox,
    a1: raftline::NodeId,
    a2: u32,
) -> Is<raftline::Result<()>> {
    <raftline::Mailbox>::set_leader_weight(a0, a1, a2).await.exactly()
}

fn Mailbox_set_leader_weight_is_send(a0: &raftline::Mailbox, a1: raftline::NodeId, a2: u32) {
    send(<raftline::Mailbox>::set_leader_weight(a0, a1, a2))
}

async fn Mailbox_update_member(
    a0: &raftline::Mailbox,
    a1: raftline::NodeId,
    a2: Option<String>,
    a3: Option<bytes::Bytes>,
) -> Is<raftline::Result<()>> {
    <raftline::Mailbox>::update_member(a0, a1, a2, a3).await.exactly()
}

fn Mailbox_update_member_is_send(
    a0: &raftline::Mailbox,
    a1: raftline::NodeId,
    a2: Option<String>,
    a3: Option<bytes::Bytes>,
) {
    send(<raftline::Mailbox>::update_member(a0, a1, a2, a3))
}

async fn Mailbox_leave(a0: &raftline::Mailbox) -> Is<raftline::Result<()>> {
    <raftline::Mailbox>::leave(a0).await.exactly()
}

fn Mailbox_leave_is_send(a0: &raftline::Mailbox) {
    send(<raftline::Mailbox>::leave(a0))
}

fn Mailbox_set_peer_header(a0: &raftline::Mailbox, a1: &str, a2: &str) -> Is<raftline::Result<()>> {
    <raftline::Mailbox>::set_peer_header(a0, a1, a2).exactly()
}

fn Mailbox_publish(a0: &raftline::Mailbox, a1: &str, a2: &str) -> Is<raftline::Result<()>> {
    <raftline::Mailbox>::publish(a0, a1, a2).exactly()
}

fn Mailbox_published(
    a0: &raftline::Mailbox,
    a1: &str,
) -> Is<std::collections::BTreeMap<raftline::NodeId, String>> {
    <raftline::Mailbox>::published(a0, a1).exactly()
}

async fn Mailbox_reset_time(a0: &raftline::Mailbox) -> Is<raftline::Result<()>> {
    <raftline::Mailbox>::reset_time(a0).await.exactly()
}

fn Mailbox_reset_time_is_send(a0: &raftline::Mailbox) {
    send(<raftline::Mailbox>::reset_time(a0))
}

fn Mailbox_with_timeout(a0: &raftline::Mailbox, a1: std::time::Duration) -> Is<raftline::Mailbox> {
    <raftline::Mailbox>::with_timeout(a0, a1).exactly()
}

async fn Mailbox_propose(
    a0: &raftline::Mailbox,
    a1: impl Into<bytes::Bytes>,
) -> Is<raftline::Result<Vec<u8>>> {
    <raftline::Mailbox>::propose(a0, a1).await.exactly()
}

fn Mailbox_propose_is_send(a0: &raftline::Mailbox, a1: impl Into<bytes::Bytes> + Send) {
    send(<raftline::Mailbox>::propose(a0, a1))
}

async fn Mailbox_propose_indexed(
    a0: &raftline::Mailbox,
    a1: impl Into<bytes::Bytes>,
) -> Is<raftline::Result<raftline::Answer>> {
    <raftline::Mailbox>::propose_indexed(a0, a1).await.exactly()
}

fn Mailbox_propose_indexed_is_send(a0: &raftline::Mailbox, a1: impl Into<bytes::Bytes> + Send) {
    send(<raftline::Mailbox>::propose_indexed(a0, a1))
}

async fn Mailbox_propose_once(
    a0: &raftline::Mailbox,
    a1: impl AsRef<[u8]>,
    a2: impl Into<bytes::Bytes>,
) -> Is<raftline::Result<raftline::Answer>> {
    <raftline::Mailbox>::propose_once(a0, a1, a2).await.exactly()
}

fn Mailbox_propose_once_is_send(
    a0: &raftline::Mailbox,
    a1: impl AsRef<[u8]> + Send,
    a2: impl Into<bytes::Bytes> + Send,
) {
    send(<raftline::Mailbox>::propose_once(a0, a1, a2))
}

async fn Mailbox_send(a0: &raftline::Mailbox, a1: Vec<u8>) -> Is<raftline::Result<Vec<u8>>> {
    <raftline::Mailbox>::send(a0, a1).await.exactly()
}

fn Mailbox_send_is_send(a0: &raftline::Mailbox, a1: Vec<u8>) {
    send(<raftline::Mailbox>::send(a0, a1))
}

async fn Mailbox_send_proposal(
    a0: &raftline::Mailbox,
    a1: Vec<u8>,
) -> Is<raftline::Result<Vec<u8>>> {
    <raftline::Mailbox>::send_proposal(a0, a1).await.exactly()
}

fn Mailbox_send_proposal_is_send(a0: &raftline::Mailbox, a1: Vec<u8>) {
    send(<raftline::Mailbox>::send_proposal(a0, a1))
}

async fn Mailbox_query(a0: &raftline::Mailbox, a1: Vec<u8>) -> Is<raftline::Result<Vec<u8>>> {
    <raftline::Mailbox>::query(a0, a1).await.exactly()
}

fn Mailbox_query_is_send(a0: &raftline::Mailbox, a1: Vec<u8>) {
    send(<raftline::Mailbox>::query(a0, a1))
}

async fn Mailbox_query_with(
    a0: &raftline::Mailbox,
    a1: Vec<u8>,
    a2: raftline::Consistency,
) -> Is<raftline::Result<raftline::Answer>> {
    <raftline::Mailbox>::query_with(a0, a1, a2).await.exactly()
}

fn Mailbox_query_with_is_send(a0: &raftline::Mailbox, a1: Vec<u8>, a2: raftline::Consistency) {
    send(<raftline::Mailbox>::query_with(a0, a1, a2))
}

async fn Mailbox_read_index(a0: &raftline::Mailbox) -> Is<raftline::Result<raftline::Index>> {
    <raftline::Mailbox>::read_index(a0).await.exactly()
}

fn Mailbox_read_index_is_send(a0: &raftline::Mailbox) {
    send(<raftline::Mailbox>::read_index(a0))
}

async fn Mailbox_status(a0: &raftline::Mailbox) -> Is<raftline::Result<raftline::Status>> {
    <raftline::Mailbox>::status(a0).await.exactly()
}

fn Mailbox_status_is_send(a0: &raftline::Mailbox) {
    send(<raftline::Mailbox>::status(a0))
}

fn Mailbox_health(a0: &raftline::Mailbox) -> Is<raftline::HealthReport> {
    <raftline::Mailbox>::health(a0).exactly()
}

fn Mailbox_ready(a0: &raftline::Mailbox) -> Is<raftline::Result<()>> {
    <raftline::Mailbox>::ready(a0).exactly()
}

fn Mailbox_watch(a0: &raftline::Mailbox) -> Is<tokio::sync::watch::Receiver<raftline::Status>> {
    <raftline::Mailbox>::watch(a0).exactly()
}

fn Mailbox_leader_changes(
    a0: &raftline::Mailbox,
) -> Is<impl futures::stream::Stream<Item = raftline::LeaderChange> + Send + Unpin + use<>> {
    <raftline::Mailbox>::leader_changes(a0).exactly()
}

async fn Mailbox_wait_for(
    a0: &raftline::Mailbox,
    a1: impl FnMut(&raftline::Status) -> bool,
) -> Is<raftline::Result<raftline::Status>> {
    <raftline::Mailbox>::wait_for(a0, a1).await.exactly()
}

fn Mailbox_wait_for_is_send(
    a0: &raftline::Mailbox,
    a1: impl FnMut(&raftline::Status) -> bool + Send,
) {
    send(<raftline::Mailbox>::wait_for(a0, a1))
}

async fn Mailbox_transfer_leadership(
    a0: &raftline::Mailbox,
    a1: impl Into<Option<raftline::NodeId>>,
) -> Is<raftline::Result<()>> {
    <raftline::Mailbox>::transfer_leadership(a0, a1).await.exactly()
}

fn Mailbox_transfer_leadership_is_send(
    a0: &raftline::Mailbox,
    a1: impl Into<Option<raftline::NodeId>> + Send,
) {
    send(<raftline::Mailbox>::transfer_leadership(a0, a1))
}

async fn Mailbox_resign(a0: &raftline::Mailbox) -> Is<raftline::Result<()>> {
    <raftline::Mailbox>::resign(a0).await.exactly()
}

fn Mailbox_resign_is_send(a0: &raftline::Mailbox) {
    send(<raftline::Mailbox>::resign(a0))
}

async fn Mailbox_shutdown(a0: &raftline::Mailbox) -> Is<raftline::Result<()>> {
    <raftline::Mailbox>::shutdown(a0).await.exactly()
}

fn Mailbox_shutdown_is_send(a0: &raftline::Mailbox) {
    send(<raftline::Mailbox>::shutdown(a0))
}

fn Mailbox_traits(it: raftline::Mailbox) -> impl Clone + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn Mark_SIZE() -> Is<usize> {
    const { <raftline::Mark>::SIZE }.exactly()
}

fn Mark_index(a0: raftline::Mark) -> Is<raftline::Index> {
    <raftline::Mark>::index(a0).exactly()
}

fn Mark_to_bytes(a0: raftline::Mark) -> Is<[u8; 24]> {
    <raftline::Mark>::to_bytes(a0).exactly()
}

fn Mark_from_bytes(a0: &[u8]) -> Is<raftline::Result<raftline::Mark, raftline::BoxError>> {
    <raftline::Mark>::from_bytes(a0).exactly()
}

fn Mark_traits(
    it: raftline::Mark,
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

fn Member_leader_weight(a0: &raftline::Member) -> Is<u32> {
    <raftline::Member>::leader_weight(a0).exactly()
}

fn Member_has_joined(a0: &raftline::Member) -> Is<bool> {
    <raftline::Member>::has_joined(a0).exactly()
}

fn Member_to_pb(a0: &raftline::Member) -> Is<raftline::pb::Member> {
    <raftline::Member>::to_pb(a0).exactly()
}

fn Member_from_pb(a0: raftline::pb::Member) -> Is<std::result::Result<raftline::Member, String>> {
    <raftline::Member>::from_pb(a0).exactly()
}

fn Member_traits(
    it: raftline::Member,
) -> impl Clone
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

fn Member_fields(it: raftline::Member) {
    let _: Is<raftline::NodeId> = it.node_id.exactly();
    let _: Is<raftline::engine::RaftId> = it.raft_id.exactly();
    let _: Is<raftline::engine::Incarnation> = it.incarnation.exactly();
    let _: Is<String> = it.addr.exactly();
    let _: Is<bytes::Bytes> = it.metadata.exactly();
    let _: Is<bool> = it.learner_only.exactly();
}

fn Member_literal() -> raftline::Member {
    raftline::Member {
        node_id: any(),
        raft_id: any(),
        incarnation: any(),
        addr: any(),
        metadata: any(),
        learner_only: any(),
    }
}

fn MemberRole_match(it: raftline::MemberRole) {
    match it {
        raftline::MemberRole::Voter { .. } => {}
        raftline::MemberRole::Learner { .. } => {}
    }
}

fn MemberRole_variants() {
    let _: raftline::MemberRole = raftline::MemberRole::Voter;
    let _: raftline::MemberRole = raftline::MemberRole::Learner;
}

fn MemberRole_traits(
    it: raftline::MemberRole,
) -> impl Clone
+ Copy
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::hash::Hash
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn MemberStatus_traits(
    it: raftline::MemberStatus,
) -> impl Clone
+ Default
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ serde::Serialize
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn MemberStatus_traits_2<'de>(it: raftline::MemberStatus) -> impl serde::de::Deserialize<'de>
where
    raftline::MemberStatus: Default,
{
    it
}

fn MemberStatus_fields(it: raftline::MemberStatus) {
    let _: Is<raftline::NodeId> = it.id.exactly();
    let _: Is<String> = it.addr.exactly();
    let _: Is<String> = it.incarnation.exactly();
    let _: Is<raftline::VotingRole> = it.role.exactly();
    let _: Is<bool> = it.voter.exactly();
    let _: Is<Option<raftline::Index>> = it.matched.exactly();
    let _: Is<Option<u64>> = it.lag.exactly();
    let _: Is<Option<raftline::Index>> = it.applied.exactly();
    let _: Is<bool> = it.store_lags.exactly();
    let _: Is<bool> = it.disk_short.exactly();
    let _: Is<Option<raftline::Replication>> = it.replication.exactly();
    let _: Is<Option<u8>> = it.snapshot_percent.exactly();
    let _: Is<Option<u64>> = it.last_contact_ms.exactly();
    let _: Is<Option<bool>> = it.reachable.exactly();
    let _: Is<Option<bool>> = it.acknowledges.exactly();
    let _: Is<Option<u32>> = it.protocol.exactly();
    let _: Is<Option<u32>> = it.program_version.exactly();
    let _: Is<String> = it.refusal.exactly();
    let _: Is<String> = it.unreachable.exactly();
}

fn MemberStatus_literal() -> raftline::MemberStatus {
    raftline::MemberStatus {
        id: any(),
        addr: any(),
        incarnation: any(),
        role: any(),
        voter: any(),
        matched: any(),
        lag: any(),
        applied: any(),
        store_lags: any(),
        disk_short: any(),
        replication: any(),
        snapshot_percent: any(),
        last_contact_ms: any(),
        reachable: any(),
        acknowledges: any(),
        protocol: any(),
        program_version: any(),
        refusal: any(),
        unreachable: any(),
    }
}

async fn Members_with_versions(
    a0: raftline::Members<'_>,
) -> Is<raftline::Result<Vec<(raftline::Member, raftline::Versions)>>> {
    <raftline::Members<'_>>::with_versions(a0).await.exactly()
}

fn Members_with_versions_is_send(a0: raftline::Members<'_>) {
    send(<raftline::Members<'_>>::with_versions(a0))
}

fn Members_traits<'a>(it: raftline::Members<'a>) -> impl Send + Sync + Unpin {
    it
}

fn Members_traits_2(
    it: raftline::Members<'_>,
) -> impl Future<Output = std::result::Result<Vec<raftline::Member>, raftline::Error>> {
    it
}
