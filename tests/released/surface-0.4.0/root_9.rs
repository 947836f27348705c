//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Mailbox_keep_changes(a0: &raftline::Mailbox) -> Is<()> {
    <raftline::Mailbox>::keep_changes(a0).exactly()
}

async fn Mailbox_while_leading<F>(
    a0: &raftline::Mailbox,
    a1: impl FnMut(raftline::Term) -> F,
) -> Is<()>
where
    F: Future<Output = ()>,
{
    <raftline::Mailbox>::while_leading::<F>(a0, a1).await.exactly()
}

fn Mailbox_while_leading_is_send<F>(
    a0: &raftline::Mailbox,
    a1: impl FnMut(raftline::Term) -> F + Send + Sync,
) where
    F: Future<Output = ()> + Send + Sync,
{
    send(<raftline::Mailbox>::while_leading::<F>(a0, a1))
}

fn Mailbox_members<'this>(a0: &'this raftline::Mailbox) -> Is<raftline::Members<'this>> {
    <raftline::Mailbox>::members(a0).exactly()
}

async fn Mailbox_propose_many<M>(
    a0: &raftline::Mailbox,
    a1: impl IntoIterator<Item = M>,
) -> Is<Vec<raftline::Result<Vec<u8>>>>
where
    M: Into<bytes::Bytes>,
{
    <raftline::Mailbox>::propose_many::<M>(a0, a1).await.exactly()
}

fn Mailbox_propose_many_is_send<M>(a0: &raftline::Mailbox, a1: impl IntoIterator<Item = M> + Send)
where
    M: Into<bytes::Bytes> + Send,
{
    send(<raftline::Mailbox>::propose_many::<M>(a0, a1))
}

async fn Mailbox_add_learner(
    a0: &raftline::Mailbox,
    a1: raftline::NodeId,
    a2: impl Into<String>,
) -> Is<raftline::Result<()>> {
    <raftline::Mailbox>::add_learner(a0, a1, a2).await.exactly()
}

fn Mailbox_add_learner_is_send(
    a0: &raftline::Mailbox,
    a1: raftline::NodeId,
    a2: impl Into<String> + Send,
) {
    send(<raftline::Mailbox>::add_learner(a0, a1, a2))
}

async fn Mailbox_add_voter(
    a0: &raftline::Mailbox,
    a1: raftline::NodeId,
    a2: impl Into<String>,
) -> Is<raftline::Result<()>> {
    <raftline::Mailbox>::add_voter(a0, a1, a2).await.exactly()
}

fn Mailbox_add_voter_is_send(
    a0: &raftline::Mailbox,
    a1: raftline::NodeId,
    a2: impl Into<String> + Send,
) {
    send(<raftline::Mailbox>::add_voter(a0, a1, a2))
}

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
    let _: Is<raftline::RaftId> = it.raft_id.exactly();
    let _: Is<raftline::Incarnation> = it.incarnation.exactly();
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
