//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Flags_from_args() -> Is<raftline::service::Flags> {
    <raftline::service::Flags>::from_args().exactly()
}

fn Flags_settings(
    a0: &raftline::service::Flags,
) -> Is<std::result::Result<raftline::service::Settings, raftline::service::SettingsError>> {
    <raftline::service::Flags>::settings(a0).exactly()
}

fn Flags_settings_with<T>(
    a0: &raftline::service::Flags,
) -> Is<std::result::Result<(raftline::service::Settings, T), raftline::service::SettingsError>>
where
    T: serde::de::DeserializeOwned,
{
    <raftline::service::Flags>::settings_with::<T>(a0).exactly()
}

fn Flags_traits(
    it: raftline::service::Flags,
) -> impl Clone
+ Default
+ Send
+ Sync
+ Unpin
+ clap::Args
+ clap::CommandFactory
+ clap::FromArgMatches
+ clap::Parser
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn IdempotencyKey_traits(
    it: raftline::service::IdempotencyKey,
) -> impl Clone
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn IdempotencyKey_traits_2<S>(
    it: raftline::service::IdempotencyKey,
) -> impl axum::extract::FromRequestParts<S, Rejection = std::convert::Infallible>
where
    S: Sync,
{
    it
}

fn IdempotencyKey_fields(it: raftline::service::IdempotencyKey) {
    let _: Is<Option<Vec<u8>>> = it.0.exactly();
}

fn IdempotencyKey_literal() -> raftline::service::IdempotencyKey {
    raftline::service::IdempotencyKey(any())
}

fn Node_traits(it: raftline::service::Node) -> impl Send + Unpin + std::fmt::Debug {
    it
}

fn OUTCOME_HEADER_value() -> Is<&'static str> {
    const { raftline::service::OUTCOME_HEADER }.exactly()
}

fn Service_typed<M>(
    a0: &raftline::service::Service,
    a1: impl Fn() -> M + Send + Sync + 'static,
) -> Is<
    raftline::Result<
        (raftline::Raft<raftline::typed::Machine<M>>, raftline::Handle<M>),
        raftline::BoxError,
    >,
>
where
    M: raftline::StateMachine,
{
    <raftline::service::Service>::typed::<M>(a0, a1).exactly()
}

fn Service_sqlite<M>(
    a0: &raftline::service::Service,
    a1: impl Fn() -> M + Send + Sync + 'static,
) -> Is<
    raftline::Result<
        (raftline::Raft<raftline::sqlite::Store<M>>, raftline::Handle<raftline::sqlite::Sqlite<M>>),
        raftline::BoxError,
    >,
>
where
    M: raftline::sqlite::StateMachine,
{
    <raftline::service::Service>::sqlite::<M>(a0, a1).exactly()
}

fn Service_redb<M>(
    a0: &raftline::service::Service,
    a1: impl Fn() -> M + Send + Sync + 'static,
) -> Is<
    raftline::Result<
        (raftline::Raft<raftline::redb::Store<M>>, raftline::Handle<raftline::redb::Redb<M>>),
        raftline::BoxError,
    >,
>
where
    M: raftline::redb::StateMachine,
{
    <raftline::service::Service>::redb::<M>(a0, a1).exactly()
}

fn Service_store<S>(
    a0: &raftline::service::Service,
    a1: impl Fn(&std::path::Path) -> raftline::Result<S, raftline::BoxError> + Send + Sync + 'static,
) -> Is<raftline::Result<raftline::Raft<S>, raftline::BoxError>>
where
    S: raftline::Store,
{
    <raftline::service::Service>::store::<S>(a0, a1).exactly()
}

fn Service_groups(
    a0: &raftline::service::Service,
) -> Is<raftline::Result<raftline::Groups, raftline::BoxError>> {
    <raftline::service::Service>::groups(a0).exactly()
}

async fn Service_run(
    a0: raftline::service::Service,
    a1: impl Into<raftline::service::Node>,
    a2: axum::Router,
) -> Is<std::result::Result<(), raftline::BoxError>> {
    <raftline::service::Service>::run(a0, a1, a2).await.exactly()
}

fn Service_run_is_send(
    a0: raftline::service::Service,
    a1: impl Into<raftline::service::Node> + Send,
    a2: axum::Router,
) {
    send(<raftline::service::Service>::run(a0, a1, a2))
}

async fn Service_run_with<F, E>(
    a0: raftline::service::Service,
    a1: impl Into<raftline::service::Node>,
    a2: impl FnOnce(futures::future::BoxFuture<'static, ()>) -> F,
) -> Is<std::result::Result<(), raftline::BoxError>>
where
    F: std::future::IntoFuture<Output = std::result::Result<(), E>, IntoFuture: Send + 'static>,
    E: Into<raftline::BoxError> + 'static,
{
    <raftline::service::Service>::run_with::<F, E>(a0, a1, a2).await.exactly()
}

fn Service_run_with_is_send<F, E>(
    a0: raftline::service::Service,
    a1: impl Into<raftline::service::Node> + Send,
    a2: impl FnOnce(futures::future::BoxFuture<'static, ()>) -> F + Send,
) where
    F: Send,
    E: Send,
    F: std::future::IntoFuture<Output = std::result::Result<(), E>, IntoFuture: Send + 'static>,
    E: Into<raftline::BoxError> + 'static,
{
    send(<raftline::service::Service>::run_with::<F, E>(a0, a1, a2))
}

fn Service_new(
    a0: raftline::service::Settings,
) -> Is<std::result::Result<raftline::service::Service, raftline::BoxError>> {
    <raftline::service::Service>::new(a0).exactly()
}

fn Service_with_logger(
    a0: raftline::service::Service,
    a1: slog::Logger,
) -> Is<raftline::service::Service> {
    <raftline::service::Service>::with_logger(a0, a1).exactly()
}

fn Service_logger<'this>(a0: &'this raftline::service::Service) -> Is<&'this slog::Logger> {
    <raftline::service::Service>::logger(a0).exactly()
}

fn Service_settings<'this>(
    a0: &'this raftline::service::Service,
) -> Is<&'this raftline::service::Settings> {
    <raftline::service::Service>::settings(a0).exactly()
}

fn Service_traits(it: raftline::service::Service) -> impl Send + Unpin + std::fmt::Debug {
    it
}

fn Settings_new(a0: raftline::NodeId, a1: impl Into<String>) -> Is<raftline::service::Settings> {
    <raftline::service::Settings>::new(a0, a1).exactly()
}

fn Settings_traits(
    it: raftline::service::Settings,
) -> impl Clone
+ Send
+ Sync
+ Unpin
+ std::fmt::Debug
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn Settings_fields(it: raftline::service::Settings) {
    let _: Is<raftline::NodeId> = it.id.exactly();
    let _: Is<String> = it.raft_addr.exactly();
    let _: Is<Option<String>> = it.http_addr.exactly();
    let _: Is<Option<std::path::PathBuf>> = it.https_cert.exactly();
    let _: Is<Option<std::path::PathBuf>> = it.https_key.exactly();
    let _: Is<Option<String>> = it.ops_addr.exactly();
    let _: Is<Vec<String>> = it.peers.exactly();
    let _: Is<raftline::Config> = it.config.exactly();
    let _: Is<raftline::Checks> = it.checks.exactly();
    let _: Is<Option<String>> = it.archive.exactly();
    let _: Is<std::time::Duration> = it.archive_keep.exactly();
    let _: Is<slog::Level> = it.log_level.exactly();
}

fn SettingsError_traits(
    it: raftline::service::SettingsError,
) -> impl Send
+ Sync
+ Unpin
+ std::error::Error
+ std::fmt::Debug
+ std::fmt::Display
+ std::panic::RefUnwindSafe
+ std::panic::UnwindSafe {
    it
}

fn backup_routes_call(a0: raftline::Mailbox) -> Is<axum::Router> {
    raftline::service::backup_routes(a0).exactly()
}

fn exit_code_call(a0: std::result::Result<(), raftline::BoxError>) -> Is<std::process::ExitCode> {
    raftline::service::exit_code(a0).exactly()
}

fn install_metrics_call() -> Is<()> {
    raftline::service::install_metrics().exactly()
}

fn parse_args_call<P>() -> Is<P>
where
    P: clap::Parser,
{
    raftline::service::parse_args::<P>().exactly()
}

fn read_file_call<T>(
    a0: impl AsRef<std::path::Path>,
) -> Is<std::result::Result<T, raftline::service::SettingsError>>
where
    T: serde::de::DeserializeOwned,
{
    raftline::service::read_file::<T>(a0).exactly()
}

fn routes_call(a0: raftline::Mailbox) -> Is<axum::Router> {
    raftline::service::routes(a0).exactly()
}
