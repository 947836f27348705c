//! A reason for which a node refuses calls. Every call checks it, so the check takes no lock.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::base::lock::lock;
use crate::error::{Error, Result};

#[derive(Debug, Default)]
pub(crate) struct Refusal {
    reason: Mutex<Option<String>>,
    is_set: AtomicBool,
}

impl Refusal {
    pub(crate) fn set(&self, reason: Option<String>) {
        let mut current = lock(&self.reason);
        self.is_set.store(reason.is_some(), Ordering::Release);
        *current = reason;
    }

    /// # Errors
    /// `NotReady` with the reason, while there is one.
    #[inline]
    pub(crate) fn check(&self) -> Result<()> {
        if !self.is_set.load(Ordering::Acquire) {
            return Ok(());
        }
        lock(&self.reason).clone().map_or(Ok(()), |reason| Err(Error::NotReady { reason }))
    }
}
