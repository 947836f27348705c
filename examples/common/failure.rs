//! The errors of the program, and their exit codes.

use std::process::ExitCode;

use raftline::Error;

/// Any error of the program.
pub(crate) type Failure = Box<dyn std::error::Error + Send + Sync>;

/// A flag, or a file that it names, cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Misconfigured(pub(crate) String);

/// Prints a failure. From the exit code, a supervisor knows whether a restart can help. For wrong
/// flags `clap` exits with 2, too.
pub(crate) fn exit_code(done: Result<(), Failure>) -> ExitCode {
    let Err(failure) = done else { return ExitCode::SUCCESS };
    eprintln!("error: {failure}");
    ExitCode::from(match failure.downcast_ref::<Error>() {
        Some(Error::Removed { .. }) => 3,
        Some(Error::Config { .. } | Error::DataDir { .. } | Error::WrongCluster(_)) => 2,
        None if failure.is::<Misconfigured>() => 2,
        _ => 1,
    })
}
