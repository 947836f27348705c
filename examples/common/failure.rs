//! The errors of the program, and their exit codes.

use raftline::Error;

/// Any error of the program.
pub(crate) type Failure = Box<dyn std::error::Error + Send + Sync>;

/// A flag, or a file that it names, cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Misconfigured(pub(crate) String);

/// The exit code, from which a supervisor knows whether a restart can help. For wrong flags `clap`
/// exits with 2, too.
pub(crate) fn code(failure: &Failure) -> u8 {
    match failure.downcast_ref::<Error>() {
        Some(Error::Removed { .. }) => 3,
        Some(Error::Config { .. } | Error::DataDir { .. } | Error::WrongCluster(_)) => 2,
        None if failure.is::<Misconfigured>() => 2,
        _ => 1,
    }
}
