//! Lets a typed state ask before it drops a field that its types do not know (R77).
//!
//! The state calls [`ask`] in the middle of an apply or a restore, before it has used the value, and
//! waits there. So no call of the Store has to be repeated. Whoever runs the Store answers: the
//! apply task asks its node, which is held until the operator consents.

use std::sync::Arc;

use futures::future::BoxFuture;

use crate::error::{Error, Result};
use crate::types::Index;

const REMEDY: &str = "Use the program that wrote it, give a renamed field its old name, or declare \
    a removed one as IgnoredAny. See docs/changing.md#what-to-write";

/// Fields with a value, in the entry or the snapshot at this index.
#[derive(Clone, Debug, thiserror::Error)]
#[error("this program does not know fields that hold a value ({fields})")]
pub(crate) struct Dropping {
    pub(crate) index: Index,
    pub(crate) fields: String,
    /// For a snapshot: the `Config::program_version` that has written it.
    pub(crate) writer: Option<u32>,
}

impl Dropping {
    /// Whether a program of this version is being rolled back to. The fields of the newer version
    /// then still have their defaults, because the cluster has not risen to it.
    pub(crate) fn is_of_newer_snapshot(&self, version: u32) -> bool {
        self.writer > Some(version)
    }

    pub(crate) fn refusal(self) -> Error {
        Error::StoreFailed { index: self.index, reason: self.to_string(), remedy: REMEDY }
    }

    /// What a database would drop, if that is why it has refused a batch.
    pub(crate) fn find(error: &Error) -> Option<&Self> {
        let Error::Fatal(reason) = error else { return None };
        reason.downcast_ref()
    }
}

pub(crate) trait Consent: Send + Sync {
    fn ask(&self, dropping: Dropping) -> BoxFuture<'_, Result<()>>;
}

/// An answer that was given in advance, for a Store without a node, and for the check of a backup.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Standing {
    pub(crate) accepts: bool,
    /// The version of the program.
    pub(crate) version: u32,
    /// How to accept, for the error.
    pub(crate) advice: &'static str,
}

impl Standing {
    pub(super) fn answer(self, dropping: Dropping) -> Result<()> {
        if self.accepts || dropping.is_of_newer_snapshot(self.version) {
            return Ok(());
        }
        Err(Error::Invalid(format!(
            "{dropping} at index {}. {REMEDY}. Or {}",
            dropping.index, self.advice
        )))
    }
}

impl Consent for Standing {
    fn ask(&self, dropping: Dropping) -> BoxFuture<'_, Result<()>> {
        Box::pin(std::future::ready(self.answer(dropping)))
    }
}

tokio::task_local! {
    static CONSENT: Arc<dyn Consent>;
}

/// Lets `consent` answer the Store during these calls.
pub(crate) fn scope<F: Future>(
    consent: Arc<dyn Consent>,
    calls: F,
) -> impl Future<Output = F::Output> {
    CONSENT.scope(consent, calls)
}

/// Returns once the fields may be dropped.
///
/// # Errors
/// The error that the Store must return instead. Without a [`scope`], nobody can consent.
pub(crate) async fn ask(dropping: Dropping) -> Result<()> {
    match CONSENT.try_get() {
        Ok(consent) => consent.ask(dropping).await,
        Err(_) => Err(dropping.refusal()),
    }
}
