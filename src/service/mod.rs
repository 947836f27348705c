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
//! | HTTP with axum 0.8 | [`routes`], [`install_metrics`], [`backup_routes`], [`IdempotencyKey`]; [`Error`] is a response |

mod http;
mod log;
mod nodes;
mod prometheus;
mod run;
mod server;
mod settings;
mod signals;

use std::fmt;
use std::process::ExitCode;

use futures::future::BoxFuture;
use slog::Logger;

use crate::error::Error;
use crate::store::stream::BoxError;
pub use http::{IdempotencyKey, OUTCOME_HEADER, backup_routes, routes};
pub use nodes::Node;
pub use prometheus::install_metrics;
pub use settings::{Flags, Settings, SettingsError, parse_args, read_file};

/// Builds a node from [`Settings`], and runs it beside the program's server.
pub struct Service {
    settings: Settings,
    logger: Logger,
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
    pub fn new(settings: Settings) -> Result<Self, BoxError> {
        tokio::runtime::Handle::try_current()?;
        let signal = signals::listen()?;
        install_metrics();
        // The databases of groups and the port for clients read the limit when they are built.
        #[cfg(unix)]
        server::raise_open_files(&settings);
        let logger = log::to_stderr(settings.id, settings.log_level)?;
        Ok(Self { settings, logger, signal })
    }

    /// Replaces the log on standard error, for example by [`tracing_logger`](crate::tracing_logger).
    /// Call it before you build the node.
    #[must_use]
    pub fn with_logger(self, logger: Logger) -> Self {
        Self { logger, ..self }
    }

    /// The logger of the node, which the program can use too.
    pub fn logger(&self) -> &Logger {
        &self.logger
    }

    /// The settings of the node.
    pub fn settings(&self) -> &Settings {
        &self.settings
    }
}

/// Prints an error to standard error, and returns a code from which a supervisor knows whether a
/// restart can help. It waits up to 2 s for a blocked standard error.
///
/// | code | meaning |
/// | --- | --- |
/// | 0 | the node was asked to stop or to leave |
/// | 1 | a failure: restart it |
/// | 2 | the settings or the data directory are wrong: correct them. clap uses this code too |
/// | 3 | the node was removed from the cluster |
pub fn exit_code(ended: Result<(), BoxError>) -> ExitCode {
    if let Err(failure) = &ended {
        log::print(&format!("error: {failure}\n"));
    }
    log::flush();

    let Err(failure) = ended else { return ExitCode::SUCCESS };
    let code = match failure.downcast_ref::<Error>() {
        Some(Error::Removed { .. }) => 3,
        Some(Error::Config { .. } | Error::DataDir { .. } | Error::WrongCluster(_)) => 2,
        None if failure.is::<SettingsError>() => 2,
        _ => 1,
    };
    ExitCode::from(code)
}
