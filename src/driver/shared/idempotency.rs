//! Which part remembers the answers to commands with a key.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::error::{Error, Result};

/// Who keeps the answers to commands with a key.
#[derive(Clone, Debug)]
pub(crate) enum KeyTracking {
    /// The library, as long as the Store says that its state lives in memory.
    Library(Arc<AtomicBool>),
    /// `Store::remembers_answers` of a Store that is durable by itself.
    Store,
    Unsupported,
}

impl KeyTracking {
    /// # Errors
    /// `Invalid` if a command with a key would stop this node.
    pub(crate) fn check(&self) -> Result<()> {
        let reason = "this Store remembers no answers, so it takes no commands with a key: see \
                      Store::remembers_answers";
        match self {
            Self::Library(in_memory) if in_memory.load(Ordering::Relaxed) => Ok(()),
            Self::Store => Ok(()),
            Self::Library(_) | Self::Unsupported => Err(Error::Invalid(reason.to_owned())),
        }
    }
}
