//! Calls a shared database, and catches its panics.
//!
//! Invariant: after a failed sync, no method that reads or writes is called again (R5).

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::OnceLock;

use tokio::sync::watch;

use super::SharedDatabase;
use crate::consensus::replica::batch::{Panic, panicked, reason_of};
use crate::error::Result;
use crate::store::durable::failure;
use crate::store::stream::BoxError;

/// How a call of the database has ended.
pub(super) enum Called<T> {
    Returned(Result<T, BoxError>),
    Panicked(Panic),
}

impl<T> Called<T> {
    /// Returns the result, or continues the panic. The apply task then reports a failure just as it
    /// does for a database that it calls itself.
    pub(super) fn resume(self) -> Result<T, BoxError> {
        match self {
            Self::Returned(result) => result,
            Self::Panicked(panic) => resume_unwind(panic),
        }
    }

    /// As [`Called::resume`], for a call whose error must not become a reply.
    pub(super) fn raise(self) -> Result<T> {
        self.resume().map_err(failure)
    }
}

/// A shared database, which refuses all calls once a sync has failed.
pub(super) struct Guard {
    /// Read only the settings of the database through this field. Other calls go through
    /// [`Guard::call`].
    pub(super) database: Box<dyn SharedDatabase>,
    /// Why a sync has failed.
    broken: OnceLock<String>,
    /// Closes once the database is dropped, so it must stay the later field. Nothing is ever sent.
    pub(super) open: watch::Sender<()>,
}

impl Guard {
    pub(super) fn new(database: Box<dyn SharedDatabase>) -> Self {
        Self { database, broken: OnceLock::new(), open: watch::Sender::new(()) }
    }

    /// Calls the database on this thread.
    pub(super) fn call<T>(
        &self,
        call: impl FnOnce(&dyn SharedDatabase) -> Result<T, BoxError>,
    ) -> Called<T> {
        if let Err(error) = self.check_intact() {
            return Called::Returned(Err(error));
        }
        let called = catch_unwind(AssertUnwindSafe(|| call(&*self.database)));
        called.map_or_else(Called::Panicked, Called::Returned)
    }

    /// Syncs on this thread. [`Guard::check_intact`] then has the result.
    pub(super) fn sync(&self) {
        let reason = match self.call(|database| database.sync()) {
            Called::Returned(Ok(())) => return,
            Called::Returned(Err(error)) => reason_of(failure(error)),
            Called::Panicked(panic) => panicked("sync", &*panic),
        };
        self.broken.get_or_init(|| reason);
    }

    pub(super) fn check_intact(&self) -> Result<(), BoxError> {
        let Some(reason) = self.broken.get() else { return Ok(()) };
        // The error is an `io::Error`, so that it is not blamed on a command.
        Err(Box::new(io::Error::other(format!(
            "a sync of the shared database has failed ({reason}): check its disk, and restart \
             this node"
        ))))
    }
}
