//! Walks and prints the causes of an error.
//!
//! The errors of this crate have their cause in their text, because they are logged and sent as
//! text. So `source` does not return that cause again, and a printed chain has it once.

use std::error::Error as StdError;

use super::{Error, StorageError};

type Cause = dyn StdError + 'static;

/// The longest chain that is followed, so that a cycle ends.
const MAX_CAUSES: usize = 64;

/// The error and its causes, outermost first, also those inside the errors of this crate.
pub(crate) fn causes(error: &Cause) -> impl Iterator<Item = &Cause> {
    std::iter::successors(Some(error), |&error| next(error)).take(MAX_CAUSES)
}

fn next(error: &Cause) -> Option<&Cause> {
    match (error.downcast_ref(), error.downcast_ref()) {
        (Some(Error::Fatal(cause)), _) => Some(&**cause),
        (
            Some(Error::Listen { source, .. } | Error::Storage(StorageError::Io { source, .. })),
            _,
        )
        | (_, Some(StorageError::Io { source, .. })) => Some(source),
        _ => error.source(),
    }
}

/// Joins an error and its causes into one line.
pub(crate) fn with_causes(error: &Cause) -> String {
    append(String::new(), error)
}

/// Appends an error and its causes to a text. It leaves out those that the text has already,
/// because many errors both print their source and return it.
pub(crate) fn append(mut text: String, error: &Cause) -> String {
    for cause in causes(error).map(ToString::to_string) {
        if text.is_empty() {
            text = cause;
        } else if !text.contains(&cause) {
            text = format!("{text}: {cause}");
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    #[test]
    fn a_printed_chain_has_each_cause_once() {
        let cause = || io::Error::other("the cause");
        let storage = || StorageError::Io { op: "sync", path: "log".into(), source: cause() };
        for error in [
            Error::fatal(cause()),
            Error::fatal(anyhow::Error::new(cause()).context("reading")),
            Error::fatal(storage()),
            Error::Storage(storage()),
            Error::Listen { addr: "a:1".to_owned(), hint: "Use another", source: cause() },
        ] {
            assert!(causes(&error).any(|cause| cause.is::<io::Error>()), "{error}");
            assert_eq!(error.to_string().matches("the cause").count(), 1, "{error}");
            let chain = format!("{:#}", anyhow::Error::new(error));
            assert_eq!(chain.matches("the cause").count(), 1, "{chain}");
        }
    }
}
