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

fn AlarmKind_traits(
    it: raftline::AlarmKind,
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
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Answer_traits(
    it: raftline::Answer,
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

fn Answer_fields(it: raftline::Answer) {
    let _: Is<Vec<u8>> = it.data.exactly();
    let _: Is<raftline::Index> = it.index.exactly();
}

fn Answer_literal() -> raftline::Answer {
    raftline::Answer { data: any(), index: any() }
}

fn Archive_path(it: Is<raftline::archive::Archive>) -> Is<raftline::Archive> {
    it
}

async fn Archive_verify(
    a0: &raftline::Archive,
    a1: impl Fn(String) + Sync,
) -> Is<raftline::Result<Vec<raftline::archive::Verified>>> {
    <raftline::Archive>::verify(a0, a1).await.exactly()
}

fn Archive_verify_is_send(a0: &raftline::Archive, a1: impl Fn(String) + Sync + Send) {
    send(<raftline::Archive>::verify(a0, a1))
}

fn Archive_new(
    a0: impl AsRef<str>,
    a1: std::time::Duration,
) -> Is<raftline::Result<raftline::Archive>> {
    <raftline::Archive>::new(a0, a1).exactly()
}

fn Archive_interval(a0: raftline::Archive, a1: std::time::Duration) -> Is<raftline::Archive> {
    <raftline::Archive>::interval(a0, a1).exactly()
}

fn Archive_max_backlog(a0: raftline::Archive, a1: usize) -> Is<raftline::Archive> {
    <raftline::Archive>::max_backlog(a0, a1).exactly()
}

fn Archive_traits(it: raftline::Archive) -> impl Clone + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn BoxError_alias(
    it: Is<Box<raftline::BoxError>>,
) -> Is<Box<Box<dyn std::error::Error + Send + Sync>>> {
    it
}

fn Capture_new(
    a0: impl FnOnce(&mut dyn std::io::Write) -> raftline::Result<(), raftline::BoxError>
    + Send
    + 'static,
) -> Is<raftline::Capture> {
    <raftline::Capture>::new(a0).exactly()
}

fn Capture_write_to(
    a0: raftline::Capture,
    a1: &mut dyn std::io::Write,
) -> Is<raftline::Result<(), raftline::BoxError>> {
    <raftline::Capture>::write_to(a0, a1).exactly()
}

fn Capture_traits(it: raftline::Capture) -> impl Send + Unpin + std::fmt::Debug {
    it
}

fn Capture_traits_2(it: raftline::DigestView) -> impl From<raftline::Capture> {
    it
}

fn Capture_traits_3(it: raftline::Capture) -> impl From<Vec<u8>> {
    it
}

fn Cause_Alarm(it: raftline::Cause) {
    if let raftline::Cause::Alarm { 0: a0, .. } = it {
        let _: Is<raftline::AlarmKind> = a0.exactly();
    }
}

fn Cause_match(it: raftline::Cause) {
    match it {
        raftline::Cause::NoQuorum { .. } => {}
        raftline::Cause::NoLeader { .. } => {}
        raftline::Cause::FewVoters { .. } => {}
        raftline::Cause::MemberSilent { .. } => {}
        raftline::Cause::MemberRejects { .. } => {}
        raftline::Cause::MemberJoining { .. } => {}
        raftline::Cause::MemberBehind { .. } => {}
        raftline::Cause::SharedAddress { .. } => {}
        raftline::Cause::StoreBehind { .. } => {}
        raftline::Cause::DiskFull { .. } => {}
        raftline::Cause::DiskStalled { .. } => {}
        raftline::Cause::SnapshotFailed { .. } => {}
        raftline::Cause::Tls { .. } => {}
        raftline::Cause::SecondCluster { .. } => {}
        raftline::Cause::Removed { .. } => {}
        raftline::Cause::Alarm { .. } => {}
        _ => {}
    }
}

fn Cause_variants() {
    let _: raftline::Cause = raftline::Cause::NoQuorum;
    let _: raftline::Cause = raftline::Cause::NoLeader;
    let _: raftline::Cause = raftline::Cause::FewVoters;
    let _: raftline::Cause = raftline::Cause::MemberSilent;
    let _: raftline::Cause = raftline::Cause::MemberRejects;
    let _: raftline::Cause = raftline::Cause::MemberJoining;
    let _: raftline::Cause = raftline::Cause::MemberBehind;
    let _: raftline::Cause = raftline::Cause::SharedAddress;
    let _: raftline::Cause = raftline::Cause::StoreBehind;
    let _: raftline::Cause = raftline::Cause::DiskFull;
    let _: raftline::Cause = raftline::Cause::DiskStalled;
    let _: raftline::Cause = raftline::Cause::SnapshotFailed;
    let _: raftline::Cause = raftline::Cause::Tls;
    let _: raftline::Cause = raftline::Cause::SecondCluster;
    let _: raftline::Cause = raftline::Cause::Removed;
    let _: raftline::Cause = raftline::Cause::Alarm(any());
}

fn Cause_traits(
    it: raftline::Cause,
) -> impl Clone
+ Copy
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

fn Change_traits(
    it: raftline::Change,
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

fn Change_fields(it: raftline::Change) {
    let _: Is<Vec<u8>> = it.command.exactly();
    let _: Is<raftline::Result<Vec<u8>, String>> = it.answer.exactly();
    let _: Is<raftline::Context> = it.context.exactly();
    let _: Is<Option<Vec<u8>>> = it.key.exactly();
}

fn ChangesError_Missed(it: raftline::ChangesError) {
    if let raftline::ChangesError::Missed { 0: a0, .. } = it {
        let _: Is<raftline::Missed> = a0.exactly();
    }
}

fn ChangesError_Failed(it: raftline::ChangesError) {
    if let raftline::ChangesError::Failed { 0: a0, .. } = it {
        let _: Is<raftline::Error> = a0.exactly();
    }
}

fn ChangesError_match(it: raftline::ChangesError) {
    match it {
        raftline::ChangesError::Missed { .. } => {}
        raftline::ChangesError::Failed { .. } => {}
        _ => {}
    }
}

fn ChangesError_variants() {
    let _: raftline::ChangesError = raftline::ChangesError::Missed(any());
    let _: raftline::ChangesError = raftline::ChangesError::Failed(any());
}

fn ChangesError_traits(
    it: raftline::ChangesError,
) -> impl Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {
    it
}

fn ChangesError_traits_2(it: raftline::ChangesError) -> impl From<raftline::Missed> {
    it
}

fn ChangesError_traits_3(it: raftline::ChangesError) -> impl From<raftline::Error> {
    it
}

fn Checks_compare_every(
    a0: raftline::Checks,
    a1: impl Into<Option<std::time::Duration>>,
) -> Is<raftline::Checks> {
    <raftline::Checks>::compare_every(a0, a1).exactly()
}

fn Checks_compare_rate(a0: raftline::Checks, a1: u64) -> Is<raftline::Checks> {
    <raftline::Checks>::compare_rate(a0, a1).exactly()
}

fn Checks_isolate_minority(a0: raftline::Checks, a1: bool) -> Is<raftline::Checks> {
    <raftline::Checks>::isolate_minority(a0, a1).exactly()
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

fn Checks_scrub_every(
    a0: raftline::Checks,
    a1: impl Into<Option<std::time::Duration>>,
) -> Is<raftline::Checks> {
    <raftline::Checks>::scrub_every(a0, a1).exactly()
}

fn Checks_scrub_rate(a0: raftline::Checks, a1: u64) -> Is<raftline::Checks> {
    <raftline::Checks>::scrub_rate(a0, a1).exactly()
}

fn Checks_traits(
    it: raftline::Checks,
) -> impl Clone
+ Copy
+ Default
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

fn Checks_traits_2<'de>(it: raftline::Checks) -> impl serde::de::Deserialize<'de>
where
    raftline::Checks: Default,
{
    it
}

fn Client_defaults<M>(
    it: Is<raftline::Client<M>>,
) -> Is<raftline::Client<M, raftline::typed::MessagePack>> {
    it
}

fn Client_kind<T>(
    a0: &raftline::Client<raftline::Groups>,
    a1: &str,
) -> Is<raftline::ClientKind<T>> {
    <raftline::Client<raftline::Groups>>::kind::<T>(a0, a1).exactly()
}

fn Client_set_metadata<M, C>(
    a0: &raftline::Client<M, C>,
    a1: &str,
    a2: &str,
) -> Is<raftline::Result<()>> {
    <raftline::Client<M, C>>::set_metadata(a0, a1, a2).exactly()
}

fn Client_new<M, C, A>(
    a0: impl IntoIterator<Item = A>,
    a1: Option<raftline::Tls>,
) -> Is<raftline::Result<raftline::Client<M, C>>>
where
    A: Into<String>,
{
    <raftline::Client<M, C>>::new::<A>(a0, a1).exactly()
}

fn Client_with_timeout<M, C>(
    a0: &raftline::Client<M, C>,
    a1: std::time::Duration,
) -> Is<raftline::Client<M, C>> {
    <raftline::Client<M, C>>::with_timeout(a0, a1).exactly()
}

fn Client_for_cluster<M, C>(
    a0: &raftline::Client<M, C>,
    a1: impl Into<String>,
) -> Is<raftline::Client<M, C>> {
    <raftline::Client<M, C>>::for_cluster(a0, a1).exactly()
}

async fn Client_members<M, C>(
    a0: &raftline::Client<M, C>,
) -> Is<raftline::Result<Vec<(raftline::NodeId, String)>>> {
    <raftline::Client<M, C>>::members(a0).await.exactly()
}

fn Client_members_is_send<M, C>(a0: &raftline::Client<M, C>)
where
    M: Send,
    C: Send,
{
    send(<raftline::Client<M, C>>::members(a0))
}

async fn Client_propose<M, C>(
    a0: &raftline::Client<M, C>,
    a1: M::Command,
) -> Is<raftline::Result<M::Reply>>
where
    M: raftline::typed::Replicated,
    C: raftline::typed::Codec,
{
    <raftline::Client<M, C>>::propose(a0, a1).await.exactly()
}

fn Client_propose_is_send<M, C>(a0: &raftline::Client<M, C>, a1: M::Command)
where
    M: raftline::typed::Replicated + Send,
    C: raftline::typed::Codec + Send,
    M::Command: Send,
{
    send(<raftline::Client<M, C>>::propose(a0, a1))
}

async fn Client_propose_indexed<M, C>(
    a0: &raftline::Client<M, C>,
    a1: M::Command,
) -> Is<raftline::Result<(M::Reply, raftline::Index)>>
where
    M: raftline::typed::Replicated,
    C: raftline::typed::Codec,
{
    <raftline::Client<M, C>>::propose_indexed(a0, a1).await.exactly()
}

fn Client_propose_indexed_is_send<M, C>(a0: &raftline::Client<M, C>, a1: M::Command)
where
    M: raftline::typed::Replicated + Send,
    C: raftline::typed::Codec + Send,
    M::Command: Send,
{
    send(<raftline::Client<M, C>>::propose_indexed(a0, a1))
}

async fn Client_propose_many<M, C>(
    a0: &raftline::Client<M, C>,
    a1: impl IntoIterator<Item = M::Command>,
) -> Is<Vec<raftline::Result<M::Reply>>>
where
    M: raftline::typed::Replicated,
    C: raftline::typed::Codec,
{
    <raftline::Client<M, C>>::propose_many(a0, a1).await.exactly()
}
