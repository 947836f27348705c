//! Converts the errors that a Store returns with `?`.
//!
//! Text becomes a rejection, which is a normal reply to the proposer. An IO error or a boxed error
//! becomes fatal, and stops the node if `apply` or `restore` returns it.

use super::Error;

impl From<String> for Error {
    fn from(e: String) -> Self {
        Self::Rejected(e)
    }
}

impl From<&str> for Error {
    fn from(e: &str) -> Self {
        Self::Rejected(e.to_owned())
    }
}

impl From<std::io::Error> for Error {
    fn from(e: std::io::Error) -> Self {
        Self::Fatal(Box::new(e))
    }
}

impl From<Box<dyn std::error::Error + Send + Sync>> for Error {
    fn from(e: Box<dyn std::error::Error + Send + Sync>) -> Self {
        Self::Fatal(e)
    }
}
