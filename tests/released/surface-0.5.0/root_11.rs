//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Replication_traits(
    it: raftline::Replication,
) -> impl Clone
+ Copy
+ Eq
+ PartialEq
+ Send
+ Sync
+ Unpin
+ serde::Serialize
+ std::fmt::Debug
+ std::hash::Hash
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Replication_traits_2<'de>(it: raftline::Replication) -> impl serde::de::Deserialize<'de> {
    it
}

fn Result_defaults<T>(it: Is<raftline::Result<T>>) -> Is<raftline::Result<T, raftline::Error>> {
    it
}

fn Result_alias<T, E>(it: Is<Box<raftline::Result<T, E>>>) -> Is<Box<std::result::Result<T, E>>> {
    it
}

fn Resynced_traits(
    it: raftline::Resynced,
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

fn Resynced_traits_2<'de>(it: raftline::Resynced) -> impl serde::de::Deserialize<'de>
where
    raftline::Resynced: Default,
{
    it
}

fn Resynced_fields(it: raftline::Resynced) {
    let _: Is<raftline::Index> = it.index.exactly();
    let _: Is<raftline::NodeId> = it.source.exactly();
    let _: Is<Option<std::path::PathBuf>> = it.backup.exactly();
}

fn Role_match(it: raftline::Role) {
    match it {
        raftline::Role::Starting { .. } => {}
        raftline::Role::Follower { .. } => {}
        raftline::Role::PreCandidate { .. } => {}
        raftline::Role::Candidate { .. } => {}
        raftline::Role::Leader { .. } => {}
        raftline::Role::Learner { .. } => {}
        raftline::Role::Stopped { .. } => {}
    }
}

fn Role_variants() {
    let _: raftline::Role = raftline::Role::Starting;
    let _: raftline::Role = raftline::Role::Follower;
    let _: raftline::Role = raftline::Role::PreCandidate;
    let _: raftline::Role = raftline::Role::Candidate;
    let _: raftline::Role = raftline::Role::Leader;
    let _: raftline::Role = raftline::Role::Learner;
    let _: raftline::Role = raftline::Role::Stopped;
}

fn Role_traits(
    it: raftline::Role,
) -> impl Clone
+ Copy
+ Default
+ Eq
+ PartialEq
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

fn Role_traits_2<'de>(it: raftline::Role) -> impl serde::de::Deserialize<'de> {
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

fn ServeOptions_authorize<F>(
    a0: raftline::ServeOptions,
    a1: impl Fn(raftline::ClientCall) -> F + Send + Sync + 'static,
) -> Is<raftline::ServeOptions>
where
    F: Future<Output = raftline::Result<(), String>> + Send + 'static,
{
    <raftline::ServeOptions>::authorize::<F>(a0, a1).exactly()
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

fn ServeOptions_traits(
    it: raftline::ServeOptions,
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

fn ServeOptions_fields(it: raftline::ServeOptions) {
    let _: Is<Option<String>> = it.advertise_addr.exactly();
    let _: Is<usize> = it.max_connections.exactly();
    let _: Is<usize> = it.max_calls.exactly();
    let _: Is<usize> = it.max_paced_calls.exactly();
    let _: Is<usize> = it.max_watchers.exactly();
    let _: Is<usize> = it.max_message_size.exactly();
    let _: Is<usize> = it.max_request_bytes.exactly();
    let _: Is<usize> = it.max_response_bytes.exactly();
    let _: Is<std::time::Duration> = it.handshake_timeout.exactly();
    let _: Is<std::time::Duration> = it.idle_timeout.exactly();
}

fn Shards_path<T>(it: Is<raftline::groups::Shards<T>>) -> Is<raftline::Shards<T>> {
    it
}

async fn Shards_of<T>(
    a0: &raftline::Shards<T>,
    a1: impl AsRef<[u8]>,
) -> Is<raftline::Result<raftline::Group<T>>> {
    <raftline::Shards<T>>::of(a0, a1).await.exactly()
}

fn Shards_of_is_send<T>(a0: &raftline::Shards<T>, a1: impl AsRef<[u8]> + Send)
where
    T: Send,
{
    send(<raftline::Shards<T>>::of(a0, a1))
}

fn Shards_name_of<T>(a0: &raftline::Shards<T>, a1: impl AsRef<[u8]>) -> Is<String> {
    <raftline::Shards<T>>::name_of(a0, a1).exactly()
}

async fn Shards_shard<T>(
    a0: &raftline::Shards<T>,
    a1: u32,
) -> Is<raftline::Result<raftline::Group<T>>> {
    <raftline::Shards<T>>::shard(a0, a1).await.exactly()
}

fn Shards_shard_is_send<T>(a0: &raftline::Shards<T>, a1: u32)
where
    T: Send,
{
    send(<raftline::Shards<T>>::shard(a0, a1))
}

fn Shards_traits<T>(it: raftline::Shards<T>) -> impl Clone + Send + Sync + Unpin + std::fmt::Debug {
    it
}

fn Snapshot_new(
    a0: raftline::Index,
    a1: u64,
    a2: impl std::io::Read + Send + 'static,
) -> Is<raftline::Snapshot> {
    <raftline::Snapshot>::new(a0, a1, a2).exactly()
}

fn Snapshot_of_replica(a0: raftline::Snapshot) -> Is<raftline::Snapshot> {
    <raftline::Snapshot>::of_replica(a0).exactly()
}

fn Snapshot_is_of_replica(a0: &raftline::Snapshot) -> Is<bool> {
    <raftline::Snapshot>::is_of_replica(a0).exactly()
}

fn Snapshot_index(a0: &raftline::Snapshot) -> Is<raftline::Index> {
    <raftline::Snapshot>::index(a0).exactly()
}

fn Snapshot_size(a0: &raftline::Snapshot) -> Is<u64> {
    <raftline::Snapshot>::size(a0).exactly()
}

async fn Snapshot_read_all(a0: &mut raftline::Snapshot) -> Is<raftline::Result<Vec<u8>>> {
    <raftline::Snapshot>::read_all(a0).await.exactly()
}

fn Snapshot_read_all_is_send(a0: &mut raftline::Snapshot) {
    send(<raftline::Snapshot>::read_all(a0))
}

fn Snapshot_traits(it: raftline::Snapshot) -> impl Send + Unpin + std::fmt::Debug + std::io::Read {
    it
}

fn StateHasher_serialize<T>(
    a0: &mut raftline::StateHasher<'_>,
    a1: &T,
) -> Is<raftline::Result<(), raftline::BoxError>>
where
    T: serde::Serialize + ?Sized,
{
    <raftline::StateHasher<'_>>::serialize::<T>(a0, a1).exactly()
}

fn StateHasher_unordered(
    a0: &mut raftline::StateHasher<'_>,
    a1: &[&[u8]],
) -> Is<std::io::Result<()>> {
    <raftline::StateHasher<'_>>::unordered(a0, a1).exactly()
}

fn StateHasher_traits<'a>(it: raftline::StateHasher<'a>) -> impl Unpin {
    it
}

fn StateHasher_traits_2(it: raftline::StateHasher<'_>) -> impl std::fmt::Debug + std::io::Write {
    it
}

fn StateMachine_implies<This>(
    it: This,
) -> impl serde::Serialize
+ serde::de::DeserializeOwned
+ Send
+ Sync
+ 'static
+ raftline::StateMachine
+ raftline::typed::StateMachine
where
    This: raftline::StateMachine,
{
    it
}

fn StateMachine_Command<This>(
    it: This::Command,
) -> impl serde::Serialize + serde::de::DeserializeOwned + Sized
where
    This: raftline::StateMachine,
{
    it
}

fn StateMachine_Reply<This>(
    it: This::Reply,
) -> impl serde::Serialize + serde::de::DeserializeOwned + Sized
where
    This: raftline::StateMachine,
{
    it
}

fn StateMachine_REFUSES_REUSED_KEYS<This>() -> Is<bool>
where
    This: raftline::StateMachine,
{
    const { <This as raftline::StateMachine>::REFUSES_REUSED_KEYS }.exactly()
}

fn StateMachine_apply<This>(
    a0: &mut This,
    a1: This::Command,
    a2: &raftline::Context,
) -> Is<This::Reply>
where
    This: raftline::StateMachine,
{
    <This as raftline::StateMachine>::apply(a0, a1, a2).exactly()
}

fn StateMachine_needs<This>(a0: &This::Command) -> Is<u32>
where
    This: raftline::StateMachine,
{
    <This as raftline::StateMachine>::needs(a0).exactly()
}

fn StateMachine_frees_space<This>(a0: &This::Command) -> Is<bool>
where
    This: raftline::StateMachine,
{
    <This as raftline::StateMachine>::frees_space(a0).exactly()
}

fn StateMachine_next_wake<This>(a0: &This) -> Is<Option<std::time::SystemTime>>
where
    This: raftline::StateMachine,
{
    <This as raftline::StateMachine>::next_wake(a0).exactly()
}

fn StateMachine_wake<This>(a0: &mut This, a1: &raftline::Context) -> Is<Option<This::Reply>>
where
    This: raftline::StateMachine,
{
    <This as raftline::StateMachine>::wake(a0, a1).exactly()
}

fn StateMachine_view<This>(a0: &This) -> Is<Option<This>>
where
    This: raftline::StateMachine,
{
    <This as raftline::StateMachine>::view(a0).exactly()
}

fn StateMachine_feed_digest<This>(
    a0: &This,
    a1: &mut raftline::StateHasher<'_>,
) -> Is<raftline::Result<(), raftline::BoxError>>
where
    This: raftline::StateMachine,
{
    <This as raftline::StateMachine>::feed_digest(a0, a1).exactly()
}

#[derive(Debug)]
struct StateMachine_required<This, Command, Reply>(This, fn() -> Command, fn() -> Reply);
impl<This, Command, Reply> raftline::StateMachine for StateMachine_required<This, Command, Reply>
where
    This: serde::Serialize + serde::de::DeserializeOwned + Send + Sync + 'static + Sized,
    Command: serde::Serialize + serde::de::DeserializeOwned + Sized,
    Reply: serde::Serialize + serde::de::DeserializeOwned + Sized,
    Self: serde::Serialize + serde::de::DeserializeOwned + Send + Sync + 'static,
{
    type Command = Command;
    type Reply = Reply;
    fn apply(self: &mut Self, _: Self::Command, _: &raftline::Context) -> Self::Reply {
        any()
    }
}

#[derive(Debug)]
struct StateMachine_whole<This, Command, Reply>(This, fn() -> Command, fn() -> Reply);
impl<This, Command, Reply> raftline::StateMachine for StateMachine_whole<This, Command, Reply>
where
    This: serde::Serialize + serde::de::DeserializeOwned + Send + Sync + 'static + Sized,
    Command: serde::Serialize + serde::de::DeserializeOwned + Sized,
    Reply: serde::Serialize + serde::de::DeserializeOwned + Sized,
    Self: serde::Serialize + serde::de::DeserializeOwned + Send + Sync + 'static,
{
    type Command = Command;
    type Reply = Reply;
    fn apply(self: &mut Self, _: Self::Command, _: &raftline::Context) -> Self::Reply {
        any()
    }
    const REFUSES_REUSED_KEYS: bool = loop {};
    fn needs(_: &Self::Command) -> u32 {
        any()
    }
    fn frees_space(_: &Self::Command) -> bool {
        any()
    }
    fn next_wake(self: &Self) -> Option<std::time::SystemTime> {
        any()
    }
    fn wake(self: &mut Self, _: &raftline::Context) -> Option<Self::Reply> {
        any()
    }
    fn view(self: &Self) -> Option<Self> {
        any()
    }
    fn feed_digest(
        self: &Self,
        _: &mut raftline::StateHasher<'_>,
    ) -> raftline::Result<(), raftline::BoxError> {
        any()
    }
}

fn Status_is_leader(a0: &raftline::Status) -> Is<bool> {
    <raftline::Status>::is_leader(a0).exactly()
}

fn Status_has_leader(a0: &raftline::Status) -> Is<bool> {
    <raftline::Status>::has_leader(a0).exactly()
}

fn Status_health(a0: &raftline::Status) -> Is<raftline::Health> {
    <raftline::Status>::health(a0).exactly()
}

fn Status_traits(
    it: raftline::Status,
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
