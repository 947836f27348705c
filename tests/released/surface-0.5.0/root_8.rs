//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Kind_restore_from_is_send<T>(
    a0: &raftline::Kind<T>,
    a1: &str,
    a2: impl std::io::Read + Send + 'static,
) where
    T: Send,
{
    send(<raftline::Kind<T>>::restore_from(a0, a1, a2))
}

async fn Kind_restore_foreign_from<T>(
    a0: &raftline::Kind<T>,
    a1: &str,
    a2: impl std::io::Read + Send + 'static,
) -> Is<raftline::Result<raftline::Group<T>>> {
    <raftline::Kind<T>>::restore_foreign_from(a0, a1, a2).await.exactly()
}

fn Kind_restore_foreign_from_is_send<T>(
    a0: &raftline::Kind<T>,
    a1: &str,
    a2: impl std::io::Read + Send + 'static,
) where
    T: Send,
{
    send(<raftline::Kind<T>>::restore_foreign_from(a0, a1, a2))
}

fn Kind_traits<T>(it: raftline::Kind<T>) -> impl Clone + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn Kind_traits_2<M>(it: raftline::Kind<M>) -> impl raftline::Locator<Handle = raftline::Group<M>>
where
    M: raftline::typed::Queryable<Command: Send, Reply: Send>,
{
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

fn LeftOut_traits_2<'de>(it: raftline::LeftOut) -> impl serde::de::Deserialize<'de> {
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
+ Default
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

fn Level_traits_2<'de>(it: raftline::Level) -> impl serde::de::Deserialize<'de> {
    it
}

fn Locator_implies<This>(
    it: This,
) -> impl Clone + Send + Sync + 'static + raftline::Locator + raftline::typed::Locator
where
    This: raftline::Locator,
{
    it
}

fn Locator_Handle<This>(it: This::Handle) -> impl raftline::TypedHandle + Sized
where
    This: raftline::Locator,
{
    it
}

fn Locator_open<This>(
    a0: &This,
    a1: &str,
) -> Is<impl Future<Output = raftline::Result<This::Handle>> + Send>
where
    This: raftline::Locator,
{
    <This as raftline::Locator>::open(a0, a1).exactly()
}

fn Locator_get<This>(
    a0: &This,
    a1: &str,
) -> Is<impl Future<Output = raftline::Result<Option<This::Handle>>> + Send>
where
    This: raftline::Locator,
{
    <This as raftline::Locator>::get(a0, a1).exactly()
}

#[derive(Debug)]
struct Locator_required<This, Handle>(This, fn() -> Handle);
impl<This, Handle> raftline::Locator for Locator_required<This, Handle>
where
    This: Clone + Send + Sync + 'static + Sized,
    Handle: raftline::TypedHandle + Sized,
    Self: Clone + Send + Sync + 'static,
{
    type Handle = Handle;
    fn open(self: &Self, _: &str) -> impl Future<Output = raftline::Result<Self::Handle>> + Send {
        async { any() }
    }
}

#[derive(Debug)]
struct Locator_whole<This, Handle>(This, fn() -> Handle);
impl<This, Handle> raftline::Locator for Locator_whole<This, Handle>
where
    This: Clone + Send + Sync + 'static + Sized,
    Handle: raftline::TypedHandle + Sized,
    Self: Clone + Send + Sync + 'static,
{
    type Handle = Handle;
    fn open(self: &Self, _: &str) -> impl Future<Output = raftline::Result<Self::Handle>> + Send {
        async { any() }
    }
    fn get(
        self: &Self,
        _: &str,
    ) -> impl Future<Output = raftline::Result<Option<Self::Handle>>> + Send {
        async { any() }
    }
}

fn Locator_traits<M>(it: raftline::Shards<M>) -> impl raftline::Locator<Handle = raftline::Group<M>>
where
    M: raftline::typed::Queryable<Command: Send, Reply: Send>,
{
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

async fn Mailbox_may_stop(
    a0: &raftline::Mailbox,
    a1: raftline::NodeId,
) -> Is<raftline::Result<()>> {
    <raftline::Mailbox>::may_stop(a0, a1).await.exactly()
}

fn Mailbox_may_stop_is_send(a0: &raftline::Mailbox, a1: raftline::NodeId) {
    send(<raftline::Mailbox>::may_stop(a0, a1))
}

async fn Mailbox_may_restart(
    a0: &raftline::Mailbox,
    a1: raftline::NodeId,
) -> Is<raftline::Result<()>> {
    <raftline::Mailbox>::may_restart(a0, a1).await.exactly()
}

fn Mailbox_may_restart_is_send(a0: &raftline::Mailbox, a1: raftline::NodeId) {
    send(<raftline::Mailbox>::may_restart(a0, a1))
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

fn Mailbox_history(a0: &raftline::Mailbox) -> Is<raftline::archive::History> {
    <raftline::Mailbox>::history(a0).exactly()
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

fn Mailbox_cursor(a0: &raftline::Mailbox, a1: raftline::Index) -> Is<raftline::Cursor> {
    <raftline::Mailbox>::cursor(a0, a1).exactly()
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
