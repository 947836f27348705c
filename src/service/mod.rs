//! What a server needs around its node: settings, a log, metrics, HTTP routes and an orderly stop.
//!
//! ```no_run
//! use raftline::BoxError;
//! use raftline::service::{self, Flags, Service};
//! # #[derive(Default, serde::Serialize, serde::Deserialize)] struct Counter(u64);
//! # impl raftline::StateMachine for Counter {
//! #     type Command = u64;
//! #     type Reply = u64;
//! #     fn apply(&mut self, step: u64, _: &raftline::Context) -> u64 { step }
//! # }
//!
//! async fn run() -> Result<(), BoxError> {
//!     let service = Service::new(Flags::from_args().settings()?)?;
//!     let (node, counter) = service.typed(Counter::default)?;
//!     let add = || async move { counter.propose(1).await.map(axum::Json) };
//!     service.run(node, axum::Router::new().route("/add", axum::routing::post(add))).await
//! }
//!
//! #[tokio::main]
//! async fn main() -> std::process::ExitCode {
//!     service::exit_code(run().await)
//! }
//! ```
//!
//! Each part also works alone:
//!
//! | part | items |
//! | --- | --- |
//! | settings from a file, the environment and flags | [`Flags`], [`Settings`], [`read_file`] |
//! | a node beside your server, until a signal | [`Service`], [`exit_code`] |
//! | HTTP with axum 0.8 | [`routes`], [`install_metrics`], [`backup_routes`], [`IdempotencyKey`]; [`Error`](crate::Error) is a response |

mod exit;
mod http;
mod log;
mod nodes;
mod prometheus;
mod run;
mod server;
mod settings;
mod signals;

use std::fmt;

use futures::future::BoxFuture;
use slog::{Logger, warn};

use crate::store::stream::BoxError;
pub use exit::exit_code;
pub use http::{IdempotencyKey, OUTCOME_HEADER, backup_routes, routes};
pub use nodes::Node;
pub use prometheus::install_metrics;
pub use settings::{Flags, Settings, SettingsError, parse_args, read_file};

/// Builds a node from [`Settings`], and runs it beside the program's server.
pub struct Service {
    settings: Settings,
    logger: Logger,
    /// Whether the program has replaced the logger.
    has_own_logger: bool,
    signal: BoxFuture<'static, ()>,
}

impl fmt::Debug for Service {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Service").field("settings", &self.settings).finish_non_exhaustive()
    }
}

impl Service {
    /// Prepares the process: it logs to standard error, and calls [`install_metrics`]. From now on,
    /// SIGTERM and Ctrl-C no longer end the process, but make [`Service::run`] return. If
    /// [`Settings::http_max_connections`] is set, it may raise the soft limit of open files.
    ///
    /// # Errors
    /// Outside a tokio runtime, or if the signal handlers or the thread of the log cannot be set up.
    /// `Config` if `data_dir` has quotes or a variable, and holds no data.
    pub fn new(settings: Settings) -> Result<Self, BoxError> {
        tokio::runtime::Handle::try_current()?;
        settings.check_data_dir()?;
        let signal = signals::listen()?;
        install_metrics();
        // The databases of groups and the port for clients read the limit when they are built.
        #[cfg(unix)]
        server::raise_open_files(&settings);
        let logger = log::to_stderr(settings.id, settings.log_level)?;
        Ok(Self { settings, logger, has_own_logger: false, signal })
    }

    /// Replaces the log on standard error, for example by [`tracing_logger`](crate::tracing_logger).
    /// Call it before you build the node.
    ///
    /// Each line gets the field `node`, unless the logger has one. [`Settings::log_level`] does not
    /// filter this logger. If it is set, the service logs one warning when it starts to run.
    #[must_use]
    pub fn with_logger(self, logger: Logger) -> Self {
        let logger = log::with_node(logger, self.settings.id);
        Self { logger, has_own_logger: true, ..self }
    }

    /// The logger of the node, which the program can use too.
    pub fn logger(&self) -> &Logger {
        &self.logger
    }

    /// The settings of the node.
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// The address for `serve_clients` of a handle or of `Groups`: [`Settings::client_addr`].
    ///
    /// # Errors
    /// If it is not set.
    pub fn client_addr(&self) -> Result<&str, SettingsError> {
        let reason = "client_addr is not set: set RAFTLINE_NODE_CLIENT_ADDR, or add it to the file \
            of --config";
        self.settings.client_addr.as_deref().ok_or_else(|| SettingsError::new(reason))
    }

    /// Warns of settings that probably do not have the intended effect.
    fn warn_of_settings(&self) {
        if let Some(reason) = self.settings.data_dir_warning() {
            warn!(self.logger, "a setting was probably mistyped"; "reason" => reason);
        }
        if self.has_own_logger && self.settings.has_log_level() {
            warn!(self.logger, "log_level is not applied to this program's own logger";
                "remedy" => "set the level where the program configures its log, and remove log_level");
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use slog::{Level, info};

    use super::log::tests::recorded;
    use super::*;

    fn service(log_level: Level, logger: Logger) -> Service {
        let mut settings = Settings::new(1, "127.0.0.1:0");
        settings.log_level = log_level;
        Service { settings, logger, has_own_logger: false, signal: std::future::pending().boxed() }
    }

    #[test]
    fn a_log_level_beside_an_own_logger_gets_one_warning_and_does_not_filter() {
        let (logger, text) = recorded();
        let service = service(Level::Error, crate::tracing_logger()).with_logger(logger);
        service.warn_of_settings();
        info!(service.logger(), "below the level");

        assert_eq!(text().matches("WARN log_level is not applied").count(), 1, "{}", text());
        assert!(text().contains("INFO below the level"), "{}", text());
    }

    #[test]
    fn a_program_that_serves_clients_needs_their_address() {
        let mut service = service(Level::Info, crate::tracing_logger());
        let missing = service.client_addr().map_err(|error| error.to_string());
        assert!(missing.is_err_and(|text| text.contains("RAFTLINE_NODE_CLIENT_ADDR")));
        service.settings.client_addr = Some("a:1".to_owned());
        assert_eq!(service.client_addr().ok(), Some("a:1"));
    }

    #[test]
    fn a_log_level_that_is_applied_or_unset_gets_no_warning() {
        let (logger, text) = recorded();
        service(Level::Debug, logger.clone()).warn_of_settings();
        service(Level::Info, crate::tracing_logger()).with_logger(logger).warn_of_settings();
        assert_eq!(text(), "");
    }

    #[test]
    fn the_lines_of_an_own_logger_name_their_node_once() {
        let (with_node, text) = recorded();
        // As a drain, a logger adds its fields without listing them.
        let hidden = Logger::root(with_node.clone(), slog::o!());
        let mut other = service(Level::Info, crate::tracing_logger());
        other.settings.id = 7;
        info!(other.with_logger(hidden).logger(), "a");
        assert_eq!(text().matches("node: 7").count(), 1, "{}", text());

        let same = service(Level::Info, crate::tracing_logger()).with_logger(with_node);
        info!(same.logger(), "b");
        assert!(text().ends_with("INFO b, node: 1\n"), "{}", text());
    }
}
