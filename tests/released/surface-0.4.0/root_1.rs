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

fn Client_set_metadata<M, C>(
    a0: &raftline::Client<M, C>,
    a1: &str,
    a2: &str,
) -> Is<raftline::Result<()>> {
    <raftline::Client<M, C>>::set_metadata(a0, a1, a2).exactly()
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

fn Client_propose_many_is_send<M, C>(
    a0: &raftline::Client<M, C>,
    a1: impl IntoIterator<Item = M::Command> + Send,
) where
    M: raftline::typed::Replicated + Send,
    C: raftline::typed::Codec + Send,
    M::Command: Send,
{
    send(<raftline::Client<M, C>>::propose_many(a0, a1))
}

fn Client_traits_2<M, C>(it: raftline::Client<M, C>) -> impl raftline::TypedHandle<State = M>
where
    M: raftline::typed::Queryable<Command: Send, Reply: Send>,
    C: raftline::typed::Codec,
{
    it
}

fn Client_traits_3<M, C>(
    it: raftline::Client<M, C>,
) -> impl raftline::Locator<Handle = raftline::Client<M, C>>
where
    M: raftline::typed::Queryable<Command: Send, Reply: Send>,
    C: raftline::typed::Codec,
{
    it
}

fn ClientCall_traits(
    it: raftline::ClientCall,
) -> impl Clone
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn ClientCall_fields(it: raftline::ClientCall) {
    let _: Is<Option<std::sync::Arc<raftline::ClientIdentity>>> = it.identity.exactly();
    let _: Is<tonic::metadata::MetadataMap> = it.metadata.exactly();
    let _: Is<raftline::ClientOperation> = it.operation.exactly();
    let _: Is<Option<String>> = it.kind.exactly();
    let _: Is<Option<String>> = it.group.exactly();
}

fn ClientGroup_cursor<T>(
    a0: &raftline::ClientGroup<T>,
    a1: raftline::Index,
) -> Is<raftline::Cursor> {
    <raftline::ClientGroup<T>>::cursor(a0, a1).exactly()
}

async fn ClientGroup_propose_indexed<M>(
    a0: &raftline::ClientGroup<M>,
    a1: M::Command,
) -> Is<raftline::Result<(M::Reply, raftline::Index)>>
where
    M: raftline::typed::Queryable,
{
    <raftline::ClientGroup<M>>::propose_indexed(a0, a1).await.exactly()
}

fn ClientGroup_propose_indexed_is_send<M>(a0: &raftline::ClientGroup<M>, a1: M::Command)
where
    M: raftline::typed::Queryable + Send,
    M::Command: Send,
{
    send(<raftline::ClientGroup<M>>::propose_indexed(a0, a1))
}

async fn ClientGroup_propose_many<M>(
    a0: &raftline::ClientGroup<M>,
    a1: impl IntoIterator<Item = M::Command>,
) -> Is<Vec<raftline::Result<M::Reply>>>
where
    M: raftline::typed::Queryable,
{
    <raftline::ClientGroup<M>>::propose_many(a0, a1).await.exactly()
}

fn ClientGroup_propose_many_is_send<M>(
    a0: &raftline::ClientGroup<M>,
    a1: impl IntoIterator<Item = M::Command> + Send,
) where
    M: raftline::typed::Queryable + Send,
    M::Command: Send,
{
    send(<raftline::ClientGroup<M>>::propose_many(a0, a1))
}

async fn ClientGroup_query_with<M>(
    a0: &raftline::ClientGroup<M>,
    a1: M::Query,
    a2: raftline::Consistency,
) -> Is<raftline::Result<(M::Answer, raftline::Index)>>
where
    M: raftline::typed::Queryable,
{
    <raftline::ClientGroup<M>>::query_with(a0, a1, a2).await.exactly()
}

fn ClientGroup_query_with_is_send<M>(
    a0: &raftline::ClientGroup<M>,
    a1: M::Query,
    a2: raftline::Consistency,
) where
    M: raftline::typed::Queryable + Send,
    M::Command: Send,
{
    send(<raftline::ClientGroup<M>>::query_with(a0, a1, a2))
}

fn ClientGroup_changes<M, P>(
    a0: &raftline::ClientGroup<M>,
    a1: P,
) -> Is<
    impl futures::stream::Stream<
        Item = raftline::Result<raftline::typed::Change<M>, raftline::ChangesError>,
    > + Send
    + Unpin
    + use<M, P>,
>
where
    M: raftline::typed::Queryable,
    P: Into<raftline::Cursor>,
{
    <raftline::ClientGroup<M>>::changes::<P>(a0, a1).exactly()
}

async fn ClientGroup_propose_indexed_2(
    a0: &raftline::ClientGroup<raftline::groups::Raw>,
    a1: impl Into<Vec<u8>>,
) -> Is<raftline::Result<raftline::Answer>> {
    <raftline::ClientGroup<raftline::groups::Raw>>::propose_indexed(a0, a1).await.exactly()
}

fn ClientGroup_propose_indexed_is_send_2(
    a0: &raftline::ClientGroup<raftline::groups::Raw>,
    a1: impl Into<Vec<u8>> + Send,
) {
    send(<raftline::ClientGroup<raftline::groups::Raw>>::propose_indexed(a0, a1))
}

async fn ClientGroup_propose_many_2(
    a0: &raftline::ClientGroup<raftline::groups::Raw>,
    a1: impl IntoIterator<Item = impl Into<Vec<u8>>>,
) -> Is<Vec<raftline::Result<Vec<u8>>>> {
    <raftline::ClientGroup<raftline::groups::Raw>>::propose_many(a0, a1).await.exactly()
}

fn ClientGroup_propose_many_is_send_2(
    a0: &raftline::ClientGroup<raftline::groups::Raw>,
    a1: impl IntoIterator<Item = impl Into<Vec<u8>> + Send> + Send,
) {
    send(<raftline::ClientGroup<raftline::groups::Raw>>::propose_many(a0, a1))
}

async fn ClientGroup_query_with_2(
    a0: &raftline::ClientGroup<raftline::groups::Raw>,
    a1: impl Into<Vec<u8>>,
    a2: raftline::Consistency,
) -> Is<raftline::Result<raftline::Answer>> {
    <raftline::ClientGroup<raftline::groups::Raw>>::query_with(a0, a1, a2).await.exactly()
}

fn ClientGroup_query_with_is_send_2(
    a0: &raftline::ClientGroup<raftline::groups::Raw>,
    a1: impl Into<Vec<u8>> + Send,
    a2: raftline::Consistency,
) {
    send(<raftline::ClientGroup<raftline::groups::Raw>>::query_with(a0, a1, a2))
}

fn ClientGroup_changes_2<P>(
    a0: &raftline::ClientGroup<raftline::groups::Raw>,
    a1: P,
) -> Is<
    impl futures::stream::Stream<Item = raftline::Result<raftline::Change, raftline::ChangesError>>
    + Send
    + Unpin
    + use<P>,
>
where
    P: Into<raftline::Cursor>,
{
    <raftline::ClientGroup<raftline::groups::Raw>>::changes::<P>(a0, a1).exactly()
}

fn ClientGroup_traits_2<M>(it: raftline::ClientGroup<M>) -> impl raftline::TypedHandle<State = M>
where
    M: raftline::typed::Queryable<Command: Send, Reply: Send>,
{
    it
}

fn ClientIdentity_traits(
    it: raftline::ClientIdentity,
) -> impl Clone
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

fn ClientIdentity_fields(it: raftline::ClientIdentity) {
    let _: Is<Vec<String>> = it.common_names.exactly();
    let _: Is<Vec<String>> = it.dns_names.exactly();
    let _: Is<Vec<String>> = it.ip_addresses.exactly();
    let _: Is<Vec<String>> = it.uris.exactly();
}

fn ClientKind_traits_2<M>(
    it: raftline::ClientKind<M>,
) -> impl raftline::Locator<Handle = raftline::ClientGroup<M>>
where
    M: raftline::typed::Queryable<Command: Send, Reply: Send>,
{
    it
}

fn ClientOperation_match(it: raftline::ClientOperation) {
    match it {
        raftline::ClientOperation::Describe { .. } => {}
        raftline::ClientOperation::Propose { .. } => {}
        raftline::ClientOperation::Query { .. } => {}
        raftline::ClientOperation::Watch { .. } => {}
        raftline::ClientOperation::FindGroup { .. } => {}
        raftline::ClientOperation::OpenGroup { .. } => {}
        raftline::ClientOperation::ListGroups { .. } => {}
        raftline::ClientOperation::DeleteGroup { .. } => {}
        raftline::ClientOperation::Health { .. } => {}
        raftline::ClientOperation::Reflect { .. } => {}
        _ => {}
    }
}

fn ClientOperation_variants() {
    let _: raftline::ClientOperation = raftline::ClientOperation::Describe;
    let _: raftline::ClientOperation = raftline::ClientOperation::Propose;
    let _: raftline::ClientOperation = raftline::ClientOperation::Query;
    let _: raftline::ClientOperation = raftline::ClientOperation::Watch;
    let _: raftline::ClientOperation = raftline::ClientOperation::FindGroup;
    let _: raftline::ClientOperation = raftline::ClientOperation::OpenGroup;
    let _: raftline::ClientOperation = raftline::ClientOperation::ListGroups;
    let _: raftline::ClientOperation = raftline::ClientOperation::DeleteGroup;
    let _: raftline::ClientOperation = raftline::ClientOperation::Health;
    let _: raftline::ClientOperation = raftline::ClientOperation::Reflect;
}
