//! Turns the error that has ended a service into its last line and its exit code.

use std::process::ExitCode;

use super::{SettingsError, log};
use crate::error::Error;
use crate::error::causes::{causes, with_causes};
use crate::store::stream::BoxError;

type Failure = dyn std::error::Error + 'static;

/// Prints an error and its causes to standard error, and returns a code from which a supervisor
/// knows whether a restart can help. It waits up to 2 s for a blocked standard error.
///
/// | code | meaning |
/// | --- | --- |
/// | 0 | the node was asked to stop or to leave |
/// | 1 | a failure: restart it |
/// | 2 | the settings or the data directory are wrong: correct them. clap uses this code too |
/// | 3 | the node was removed from the cluster |
///
/// The outermost [`Error`] or [`SettingsError`] in the chain of `source` decides the code, so you
/// can add context to them. Without one, the code is 1. A wrapper that does not return the error as
/// its `source` hides it, as `anyhow!(boxed)`, an `anyhow::Error` without context, and
/// `#[error(transparent)]` do.
pub fn exit_code(ended: Result<(), BoxError>) -> ExitCode {
    if let Err(failure) = &ended {
        log::print(&format!("error: {}\n", with_causes(&**failure)));
    }
    log::flush();

    ended.map_or_else(|failure| code(&*failure).into(), |()| ExitCode::SUCCESS)
}

fn code(failure: &Failure) -> u8 {
    let decide = |error: &Failure| match error.downcast_ref::<Error>() {
        Some(Error::Removed { .. }) => Some(3),
        Some(Error::Config { .. } | Error::DataDir { .. } | Error::WrongCluster(_)) => Some(2),
        Some(_) => Some(1),
        None => error.is::<SettingsError>().then_some(2),
    };
    causes(failure).find_map(decide).unwrap_or(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The error below two layers of context, as `?` passes it from anyhow to `run`.
    fn with_context(error: impl std::error::Error + Send + Sync + 'static) -> BoxError {
        anyhow::Error::new(error).context("reading").context("starting").into()
    }

    #[test]
    fn the_causes_follow_the_context() {
        let failure = with_context(SettingsError::new("id is not set"));
        assert_eq!(with_causes(&*failure), "starting: reading: id is not set");
    }

    #[test]
    fn a_cause_that_the_text_contains_is_not_repeated() {
        let failure = with_context(Error::fatal("the disk is gone"));
        assert_eq!(with_causes(&*failure), "starting: reading: the store failed: the disk is gone");
    }

    #[test]
    fn context_does_not_change_the_code() {
        let config = || Error::Config { field: "heartbeat", reason: "too short".to_owned() };
        assert_eq!(code(&config()), 2);
        assert_eq!(code(&*with_context(config())), 2);
        assert_eq!(code(&*with_context(SettingsError::new("id is not set"))), 2);
        assert_eq!(code(&*with_context(Error::Removed { node: 1 })), 3);
        assert_eq!(code(&*with_context(Error::Timeout)), 1);
        assert_eq!(code(&*with_context(std::fmt::Error)), 1);
    }

    /// A Store may fail with the error of another cluster, which a restart can mend.
    #[test]
    fn the_outermost_error_of_the_library_decides_the_code() {
        assert_eq!(code(&*with_context(Error::fatal(Error::Removed { node: 1 }))), 1);
        assert_eq!(code(&Error::fatal(SettingsError::new("id is not set"))), 1);
    }

    /// The manual warns of this.
    #[test]
    fn anyhow_without_context_hides_the_code_but_not_the_text() {
        let failure: BoxError = anyhow::Error::new(SettingsError::new("id is not set")).into();
        assert_eq!((code(&*failure), with_causes(&*failure)), (1, "id is not set".to_owned()));
    }
}
