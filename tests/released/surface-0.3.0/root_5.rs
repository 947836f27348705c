//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Health_traits(
    it: raftline::Health,
) -> impl Clone
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ serde::Serialize
+ std::fmt::Debug
+ std::fmt::Display
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Health_fields(it: raftline::Health) {
    let _: Is<raftline::Level> = it.level.exactly();
    let _: Is<Option<usize>> = it.spare.exactly();
    let _: Is<String> = it.summary.exactly();
    let _: Is<Vec<raftline::Problem>> = it.problems.exactly();
}

fn Health_literal() -> raftline::Health {
    raftline::Health { level: any(), spare: any(), summary: any(), problems: any() }
}

fn Identity_traits(
    it: raftline::Identity,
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

fn Identity_fields(it: raftline::Identity) {
    let _: Is<raftline::NodeId> = it.node_id.exactly();
    let _: Is<raftline::Incarnation> = it.incarnation.exactly();
    let _: Is<Option<(raftline::ClusterId, raftline::RaftId)>> = it.cluster.exactly();
    let _: Is<u64> = it.boot.exactly();
}

fn Identity_literal() -> raftline::Identity {
    raftline::Identity { node_id: any(), incarnation: any(), cluster: any(), boot: any() }
}

fn Incarnation_random() -> Is<std::io::Result<raftline::Incarnation>> {
    <raftline::Incarnation>::random().exactly()
}

fn Incarnation_from_u128(a0: u128) -> Is<raftline::Incarnation> {
    <raftline::Incarnation>::from_u128(a0).exactly()
}

const fn Incarnation_from_u128_is_const(a0: u128) -> raftline::Incarnation {
    <raftline::Incarnation>::from_u128(a0)
}

fn Incarnation_to_bytes(a0: raftline::Incarnation) -> Is<[u8; 16]> {
    <raftline::Incarnation>::to_bytes(a0).exactly()
}

fn Incarnation_from_slice(a0: &[u8]) -> Is<Option<raftline::Incarnation>> {
    <raftline::Incarnation>::from_slice(a0).exactly()
}

fn Incarnation_traits(
    it: raftline::Incarnation,
) -> impl Clone
+ Copy
+ Eq
+ Ord
+ PartialEq
+ PartialOrd
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::fmt::Display
+ std::hash::Hash
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Index_alias(it: Is<Box<raftline::Index>>) -> Is<Box<u64>> {
    it
}

fn Leader_traits(
    it: raftline::Leader,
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

fn Leader_fields(it: raftline::Leader) {
    let _: Is<raftline::NodeId> = it.id.exactly();
    let _: Is<String> = it.addr.exactly();
}

fn Leader_literal() -> raftline::Leader {
    raftline::Leader { id: any(), addr: any() }
}

fn LeaderChange_traits(
    it: raftline::LeaderChange,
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

fn LeaderChange_fields(it: raftline::LeaderChange) {
    let _: Is<raftline::Term> = it.term.exactly();
    let _: Is<raftline::NodeId> = it.leader_id.exactly();
    let _: Is<String> = it.leader_addr.exactly();
    let _: Is<bool> = it.is_self.exactly();
}

fn LeaderChange_literal() -> raftline::LeaderChange {
    raftline::LeaderChange { term: any(), leader_id: any(), leader_addr: any(), is_self: any() }
}

fn LeftOut_match(it: raftline::LeftOut) {
    match it {
        raftline::LeftOut::Unreachable { .. } => {}
        raftline::LeftOut::OlderRelease { .. } => {}
        raftline::LeftOut::OtherProgram { .. } => {}
        raftline::LeftOut::NoDigest { .. } => {}
        raftline::LeftOut::Missed { .. } => {}
        raftline::LeftOut::Failed { .. } => {}
        raftline::LeftOut::TooSlow { .. } => {}
        _ => {}
    }
}

fn LeftOut_variants() {
    let _: raftline::LeftOut = raftline::LeftOut::Unreachable;
    let _: raftline::LeftOut = raftline::LeftOut::OlderRelease;
    let _: raftline::LeftOut = raftline::LeftOut::OtherProgram;
    let _: raftline::LeftOut = raftline::LeftOut::NoDigest;
    let _: raftline::LeftOut = raftline::LeftOut::Missed;
    let _: raftline::LeftOut = raftline::LeftOut::Failed;
    let _: raftline::LeftOut = raftline::LeftOut::TooSlow;
}

fn LeftOut_traits(
    it: raftline::LeftOut,
) -> impl Clone
+ Copy
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ serde::Serialize
+ std::fmt::Debug
+ std::fmt::Display
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Level_match(it: raftline::Level) {
    match it {
        raftline::Level::Healthy { .. } => {}
        raftline::Level::Degraded { .. } => {}
        raftline::Level::AtRisk { .. } => {}
        raftline::Level::Unavailable { .. } => {}
    }
}

fn Level_variants() {
    let _: raftline::Level = raftline::Level::Healthy;
    let _: raftline::Level = raftline::Level::Degraded;
    let _: raftline::Level = raftline::Level::AtRisk;
    let _: raftline::Level = raftline::Level::Unavailable;
}

fn Level_traits(
    it: raftline::Level,
) -> impl Clone
+ Copy
+ Eq
+ Ord
+ PartialEq
+ PartialOrd
+ Send
+ Sync
+ Unpin
+ serde::Serialize
+ std::fmt::Debug
+ std::fmt::Display
+ std::hash::Hash
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

async fn Mailbox_snapshot_now(a0: &raftline::Mailbox) -> Is<raftline::Result<raftline::Index>> {
    <raftline::Mailbox>::snapshot_now(a0).await.exactly()
}

fn Mailbox_snapshot_now_is_send(a0: &raftline::Mailbox) {
    send(<raftline::Mailbox>::snapshot_now(a0))
}

async fn Mailbox_backup(
    a0: &raftline::Mailbox,
    a1: impl std::io::Write + Send + 'static,
) -> Is<raftline::Result<raftline::offline::Backup>> {
    <raftline::Mailbox>::backup(a0, a1).await.exactly()
}

fn Mailbox_backup_is_send(a0: &raftline::Mailbox, a1: impl std::io::Write + Send + 'static) {
    send(<raftline::Mailbox>::backup(a0, a1))
}

async fn Mailbox_backup_with_length<W>(
    a0: &raftline::Mailbox,
    a1: impl FnOnce(u64) -> W,
) -> Is<raftline::Result<raftline::offline::Backup>>
where
    W: std::io::Write + Send + 'static,
{
    <raftline::Mailbox>::backup_with_length::<W>(a0, a1).await.exactly()
}

fn Mailbox_backup_with_length_is_send<W>(a0: &raftline::Mailbox, a1: impl FnOnce(u64) -> W + Send)
where
    W: std::io::Write + Send + 'static,
{
    send(<raftline::Mailbox>::backup_with_length::<W>(a0, a1))
}

async fn Mailbox_compare(a0: &raftline::Mailbox) -> Is<raftline::Result<raftline::Comparison>> {
    <raftline::Mailbox>::compare(a0).await.exactly()
}

fn Mailbox_compare_is_send(a0: &raftline::Mailbox) {
    send(<raftline::Mailbox>::compare(a0))
}

fn Mailbox_difference(a0: &raftline::Mailbox) -> Is<Option<raftline::Difference>> {
    <raftline::Mailbox>::difference(a0).exactly()
}

async fn Mailbox_restore(
    a0: &raftline::Mailbox,
    a1: impl AsRef<std::path::Path>,
) -> Is<raftline::Result<raftline::Index>> {
    <raftline::Mailbox>::restore(a0, a1).await.exactly()
}

fn Mailbox_restore_is_send(a0: &raftline::Mailbox, a1: impl AsRef<std::path::Path> + Send) {
    send(<raftline::Mailbox>::restore(a0, a1))
}

async fn Mailbox_restore_foreign(
    a0: &raftline::Mailbox,
    a1: impl AsRef<std::path::Path>,
) -> Is<raftline::Result<raftline::Index>> {
    <raftline::Mailbox>::restore_foreign(a0, a1).await.exactly()
}

fn Mailbox_restore_foreign_is_send(a0: &raftline::Mailbox, a1: impl AsRef<std::path::Path> + Send) {
    send(<raftline::Mailbox>::restore_foreign(a0, a1))
}

async fn Mailbox_restore_from(
    a0: &raftline::Mailbox,
    a1: impl std::io::Read + Send + 'static,
) -> Is<raftline::Result<raftline::Index>> {
    <raftline::Mailbox>::restore_from(a0, a1).await.exactly()
}

fn Mailbox_restore_from_is_send(a0: &raftline::Mailbox, a1: impl std::io::Read + Send + 'static) {
    send(<raftline::Mailbox>::restore_from(a0, a1))
}

async fn Mailbox_restore_foreign_from(
    a0: &raftline::Mailbox,
    a1: impl std::io::Read + Send + 'static,
) -> Is<raftline::Result<raftline::Index>> {
    <raftline::Mailbox>::restore_foreign_from(a0, a1).await.exactly()
}

fn Mailbox_restore_foreign_from_is_send(
    a0: &raftline::Mailbox,
    a1: impl std::io::Read + Send + 'static,
) {
    send(<raftline::Mailbox>::restore_foreign_from(a0, a1))
}

async fn Mailbox_resync(
    a0: &raftline::Mailbox,
    a1: raftline::NodeId,
) -> Is<raftline::Result<raftline::Resynced>> {
    <raftline::Mailbox>::resync(a0, a1).await.exactly()
}

fn Mailbox_resync_is_send(a0: &raftline::Mailbox, a1: raftline::NodeId) {
    send(<raftline::Mailbox>::resync(a0, a1))
}

async fn Mailbox_resync_from(
    a0: &raftline::Mailbox,
    a1: raftline::NodeId,
    a2: raftline::NodeId,
) -> Is<raftline::Result<raftline::Resynced>> {
    <raftline::Mailbox>::resync_from(a0, a1, a2).await.exactly()
}

fn Mailbox_resync_from_is_send(a0: &raftline::Mailbox, a1: raftline::NodeId, a2: raftline::NodeId) {
    send(<raftline::Mailbox>::resync_from(a0, a1, a2))
}

fn Mailbox_changes(
    a0: &raftline::Mailbox,
    a1: raftline::Index,
) -> Is<
    impl futures::stream::Stream<Item = raftline::Result<raftline::Change, raftline::Missed>>
    + Send
    + Unpin
    + use<>,
> {
    <raftline::Mailbox>::changes(a0, a1).exactly()
}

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
    a1: impl FnMut(raftline::Term) -> F + Send,
) where
    F: Future<Output = ()> + Send,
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
