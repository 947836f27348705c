//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn AlarmKind_match(it: raftline::AlarmKind) {
    match it {
        raftline::AlarmKind::CallsFail { .. } => {}
        raftline::AlarmKind::MemberCallsFail { .. } => {}
        raftline::AlarmKind::ClockSkew { .. } => {}
        raftline::AlarmKind::TimeAhead { .. } => {}
        raftline::AlarmKind::OutOfFiles { .. } => {}
        raftline::AlarmKind::RestoredAlone { .. } => {}
        raftline::AlarmKind::PeersSilent { .. } => {}
        raftline::AlarmKind::StoreDiskFull { .. } => {}
        raftline::AlarmKind::StoreDiskLow { .. } => {}
        raftline::AlarmKind::VolatileNoQuorum { .. } => {}
        raftline::AlarmKind::CatalogueNoQuorum { .. } => {}
        raftline::AlarmKind::GroupNoQuorum { .. } => {}
        raftline::AlarmKind::ReplicaDiffers { .. } => {}
        raftline::AlarmKind::NoQuorumAgrees { .. } => {}
        raftline::AlarmKind::Isolated { .. } => {}
        raftline::AlarmKind::DigestFails { .. } => {}
        raftline::AlarmKind::FieldsDropped { .. } => {}
        raftline::AlarmKind::TimerOverdue { .. } => {}
        raftline::AlarmKind::WakeRefused { .. } => {}
        raftline::AlarmKind::MigrationFailed { .. } => {}
        raftline::AlarmKind::GroupsDegraded { .. } => {}
        raftline::AlarmKind::GroupsAtRisk { .. } => {}
        raftline::AlarmKind::GroupsUnavailable { .. } => {}
        raftline::AlarmKind::FileDamaged { .. } => {}
        raftline::AlarmKind::NoSchema { .. } => {}
        raftline::AlarmKind::OlderSqlite { .. } => {}
        raftline::AlarmKind::CommandHangs { .. } => {}
        raftline::AlarmKind::ArchiveFails { .. } => {}
        raftline::AlarmKind::RestoreUnfinished { .. } => {}
        raftline::AlarmKind::FormerHistory { .. } => {}
        raftline::AlarmKind::ContentsKept { .. } => {}
        raftline::AlarmKind::ContentsReplaced { .. } => {}
        raftline::AlarmKind::LinkBroken { .. } => {}
        raftline::AlarmKind::SnapshotWithheld { .. } => {}
        raftline::AlarmKind::SnapshotRefused { .. } => {}
        raftline::AlarmKind::MemberElsewhere { .. } => {}
        raftline::AlarmKind::CopyRuns { .. } => {}
        raftline::AlarmKind::ReplayDiffers { .. } => {}
        _ => {}
    }
}

fn AlarmKind_variants() {
    let _: raftline::AlarmKind = raftline::AlarmKind::CallsFail;
    let _: raftline::AlarmKind = raftline::AlarmKind::MemberCallsFail;
    let _: raftline::AlarmKind = raftline::AlarmKind::ClockSkew;
    let _: raftline::AlarmKind = raftline::AlarmKind::TimeAhead;
    let _: raftline::AlarmKind = raftline::AlarmKind::OutOfFiles;
    let _: raftline::AlarmKind = raftline::AlarmKind::RestoredAlone;
    let _: raftline::AlarmKind = raftline::AlarmKind::PeersSilent;
    let _: raftline::AlarmKind = raftline::AlarmKind::StoreDiskFull;
    let _: raftline::AlarmKind = raftline::AlarmKind::StoreDiskLow;
    let _: raftline::AlarmKind = raftline::AlarmKind::VolatileNoQuorum;
    let _: raftline::AlarmKind = raftline::AlarmKind::CatalogueNoQuorum;
    let _: raftline::AlarmKind = raftline::AlarmKind::GroupNoQuorum;
    let _: raftline::AlarmKind = raftline::AlarmKind::ReplicaDiffers;
    let _: raftline::AlarmKind = raftline::AlarmKind::NoQuorumAgrees;
    let _: raftline::AlarmKind = raftline::AlarmKind::Isolated;
    let _: raftline::AlarmKind = raftline::AlarmKind::DigestFails;
    let _: raftline::AlarmKind = raftline::AlarmKind::FieldsDropped;
    let _: raftline::AlarmKind = raftline::AlarmKind::TimerOverdue;
    let _: raftline::AlarmKind = raftline::AlarmKind::WakeRefused;
    let _: raftline::AlarmKind = raftline::AlarmKind::MigrationFailed;
    let _: raftline::AlarmKind = raftline::AlarmKind::GroupsDegraded;
    let _: raftline::AlarmKind = raftline::AlarmKind::GroupsAtRisk;
    let _: raftline::AlarmKind = raftline::AlarmKind::GroupsUnavailable;
    let _: raftline::AlarmKind = raftline::AlarmKind::FileDamaged;
    let _: raftline::AlarmKind = raftline::AlarmKind::NoSchema;
    let _: raftline::AlarmKind = raftline::AlarmKind::OlderSqlite;
    let _: raftline::AlarmKind = raftline::AlarmKind::CommandHangs;
    let _: raftline::AlarmKind = raftline::AlarmKind::ArchiveFails;
    let _: raftline::AlarmKind = raftline::AlarmKind::RestoreUnfinished;
    let _: raftline::AlarmKind = raftline::AlarmKind::FormerHistory;
    let _: raftline::AlarmKind = raftline::AlarmKind::ContentsKept;
    let _: raftline::AlarmKind = raftline::AlarmKind::ContentsReplaced;
    let _: raftline::AlarmKind = raftline::AlarmKind::LinkBroken;
    let _: raftline::AlarmKind = raftline::AlarmKind::SnapshotWithheld;
    let _: raftline::AlarmKind = raftline::AlarmKind::SnapshotRefused;
    let _: raftline::AlarmKind = raftline::AlarmKind::MemberElsewhere;
    let _: raftline::AlarmKind = raftline::AlarmKind::CopyRuns;
    let _: raftline::AlarmKind = raftline::AlarmKind::ReplayDiffers;
}

fn Checks_reply_format(a0: raftline::Checks, a1: u32) -> Is<raftline::Checks> {
    <raftline::Checks>::reply_format(a0, a1).exactly()
}

fn Checks_accept_changed_replay(
    a0: raftline::Checks,
    a1: impl Into<Option<u32>>,
) -> Is<raftline::Checks> {
    <raftline::Checks>::accept_changed_replay(a0, a1).exactly()
}

fn ClientCall_name<'this>(a0: &'this raftline::ClientCall) -> Is<Option<&'this str>> {
    <raftline::ClientCall>::name(a0).exactly()
}

fn Difference_fields(it: raftline::Difference) {
    let _: Is<raftline::Index> = it.since.exactly();
    let _: Is<bool> = it.in_replies.exactly();
    let _: Is<raftline::Index> = it.equal_at.exactly();
    let _: Is<Vec<raftline::NodeId>> = it.majority.exactly();
    let _: Is<Vec<Vec<raftline::NodeId>>> = it.others.exactly();
    let _: Is<Vec<raftline::NodeId>> = it.copies.exactly();
    let _: Is<bool> = it.in_replay.exactly();
}

fn DurableStore_holds_no_data<This>(a0: &This) -> Is<raftline::Result<bool, raftline::BoxError>>
where
    This: raftline::DurableStore,
{
    <This as raftline::DurableStore>::holds_no_data(a0).exactly()
}

fn DurableStore_commits_each_command<This>(a0: &This) -> Is<bool>
where
    This: raftline::DurableStore,
{
    <This as raftline::DurableStore>::commits_each_command(a0).exactly()
}

fn DurableStore_frees_space<This>(a0: &[u8]) -> Is<bool>
where
    This: raftline::DurableStore,
    This: Sized,
{
    <This as raftline::DurableStore>::frees_space(a0).exactly()
}

#[derive(Debug)]
struct DurableStore_whole<This>(This);
impl<This> raftline::DurableStore for DurableStore_whole<This>
where
    This: Send + Sync + 'static + Sized,
{
    fn mark(self: &Self) -> raftline::Result<Option<raftline::Mark>, raftline::BoxError> {
        any()
    }
    fn apply(
        self: &mut Self,
        _: &[raftline::Command<'_>],
        _: raftline::Mark,
    ) -> raftline::Result<Vec<raftline::Result<Vec<u8>, String>>, raftline::BoxError> {
        any()
    }
    fn query(self: &Self, _: &[u8]) -> raftline::Result<Vec<u8>, raftline::BoxError> {
        any()
    }
    fn capture(self: &Self) -> raftline::Result<raftline::Capture, raftline::BoxError> {
        any()
    }
    fn restore(
        self: &mut Self,
        _: &mut raftline::Snapshot,
        _: raftline::Mark,
    ) -> raftline::Result<(), raftline::BoxError> {
        any()
    }
    fn sync_through(
        self: &mut Self,
        _: raftline::Mark,
    ) -> raftline::Result<bool, raftline::BoxError> {
        any()
    }
    fn remembers_answers(self: &Self) -> bool {
        any()
    }
    fn digest(self: &Self) -> raftline::Result<Option<raftline::DigestView>, raftline::BoxError> {
        any()
    }
    fn holds_no_data(self: &Self) -> raftline::Result<bool, raftline::BoxError> {
        any()
    }
    fn replies_are_comparable(self: &Self) -> bool {
        any()
    }
    fn allows_split_entries(self: &Self) -> bool {
        any()
    }
    fn commits_each_command(self: &Self) -> bool {
        any()
    }
    fn disk_path(self: &Self) -> Option<std::path::PathBuf> {
        any()
    }
    fn frees_space(_: &[u8]) -> bool
    where
        Self: Sized,
    {
        any()
    }
    fn check(_: &[u8]) -> raftline::Result<(), raftline::BoxError>
    where
        Self: Sized,
    {
        any()
    }
    fn check_snapshot(_: &mut raftline::Snapshot) -> raftline::Result<(), raftline::BoxError>
    where
        Self: Sized,
    {
        any()
    }
}

fn Error_traits(
    it: raftline::Error,
) -> impl Send
+ Sync
+ Unpin
+ axum::response::IntoResponse
+ std::error::Error
+ std::fmt::Debug
+ std::fmt::Display {
    it
}

fn Error_traits_13(it: raftline::Error) -> impl From<raftline::OutOfSpace> {
    it
}

fn Groups_mounted(
    a0: slog::Logger,
    a1: raftline::Config,
) -> Is<
    raftline::Result<(
        raftline::Groups,
        raftline::pb::raft_server::RaftServer<raftline::transport::grpc::RaftService>,
    )>,
> {
    <raftline::Groups>::mounted(a0, a1).exactly()
}

fn Groups_traits_2(it: raftline::service::Node) -> impl From<raftline::Groups> {
    it
}

fn Handle_traits<M, C>(it: raftline::Handle<M, C>) -> impl Send
where
    C: Send,
    M: Send + Sync,
{
    it
}

fn Handle_traits_2<M, C>(it: raftline::Handle<M, C>) -> impl Sync
where
    C: Sync,
    M: Send + Sync,
{
    it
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

fn Member_fields(it: raftline::Member) {
    let _: Is<raftline::NodeId> = it.node_id.exactly();
    let _: Is<raftline::engine::RaftId> = it.raft_id.exactly();
    let _: Is<raftline::engine::Incarnation> = it.incarnation.exactly();
    let _: Is<String> = it.addr.exactly();
    let _: Is<bytes::Bytes> = it.metadata.exactly();
    let _: Is<bool> = it.learner_only.exactly();
}

fn OutOfSpace_needing(a0: u64) -> Is<raftline::OutOfSpace> {
    <raftline::OutOfSpace>::needing(a0).exactly()
}

fn OutOfSpace_traits(
    it: raftline::OutOfSpace,
) -> impl Clone
+ Default
+ Send
+ Sync
+ Unpin
+ std::error::Error
+ std::fmt::Debug
+ std::fmt::Display
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Queries_runs_on_view<This>(a0: &This::Query) -> Is<bool>
where
    This: raftline::Queries,
{
    <This as raftline::Queries>::runs_on_view(a0).exactly()
}

#[derive(Debug)]
struct Queries_whole<This, Query, Answer>(This, fn() -> Query, fn() -> Answer);
impl<This, Query, Answer> raftline::Queries for Queries_whole<This, Query, Answer>
where
    This: raftline::StateMachine + Sized,
    Query: serde::Serialize + serde::de::DeserializeOwned + Send + 'static + Sized,
    Answer: serde::Serialize + serde::de::DeserializeOwned + Send + 'static + Sized,
    Self: raftline::StateMachine,
{
    type Query = Query;
    type Answer = Answer;
    fn query(self: &Self, _: Self::Query) -> Self::Answer {
        any()
    }
    fn runs_on_view(_: &Self::Query) -> bool {
        any()
    }
}

fn Raft_traits_3<S>(it: raftline::service::Node) -> impl From<raftline::Raft<S>>
where
    S: raftline::Store,
{
    it
}

fn Secret_generate() -> Is<raftline::Result<raftline::Secret>> {
    <raftline::Secret>::generate().exactly()
}

fn Secret_read(a0: impl AsRef<std::path::Path>) -> Is<raftline::Result<raftline::Secret>> {
    <raftline::Secret>::read(a0).exactly()
}

fn Secret_expose(a0: &raftline::Secret) -> Is<String> {
    <raftline::Secret>::expose(a0).exactly()
}

fn Secret_occurs_in(a0: &str) -> Is<bool> {
    <raftline::Secret>::occurs_in(a0).exactly()
}

fn Secret_for_client(a0: &raftline::Secret, a1: &str) -> Is<raftline::Result<raftline::Secret>> {
    <raftline::Secret>::for_client(a0, a1).exactly()
}

fn Secret_traits(
    it: raftline::Secret,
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

fn Secret_traits_2(it: raftline::Secret) -> impl std::str::FromStr<Err = raftline::Error> {
    it
}

fn Secret_traits_3<'de>(it: raftline::Secret) -> impl serde::de::Deserialize<'de> {
    it
}

fn ServeOptions_authorize_commands<T>(
    a0: raftline::ServeOptions,
    a1: impl Fn(&raftline::ClientCall, &mut T) -> raftline::Result<(), String> + Send + Sync + 'static,
) -> Is<raftline::ServeOptions>
where
    T: 'static,
{
    <raftline::ServeOptions>::authorize_commands::<T>(a0, a1).exactly()
}

fn ServeOptions_authorize_queries<T>(
    a0: raftline::ServeOptions,
    a1: impl Fn(&raftline::ClientCall, &mut T) -> raftline::Result<(), String> + Send + Sync + 'static,
) -> Is<raftline::ServeOptions>
where
    T: 'static,
{
    <raftline::ServeOptions>::authorize_queries::<T>(a0, a1).exactly()
}

fn ServeOptions_filter_changes<T>(
    a0: raftline::ServeOptions,
    a1: impl Fn(&raftline::ClientCall, &T) -> bool + Send + Sync + 'static,
) -> Is<raftline::ServeOptions>
where
    T: 'static,
{
    <raftline::ServeOptions>::filter_changes::<T>(a0, a1).exactly()
}

fn StateMachine_REFUSES_REUSED_KEYS<This>() -> Is<bool>
where
    This: raftline::StateMachine,
{
    const { <This as raftline::StateMachine>::REFUSES_REUSED_KEYS }.exactly()
}

fn StateMachine_frees_space<This>(a0: &This::Command) -> Is<bool>
where
    This: raftline::StateMachine,
{
    <This as raftline::StateMachine>::frees_space(a0).exactly()
}
