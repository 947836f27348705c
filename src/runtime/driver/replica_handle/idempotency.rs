//! Decides whether this node accepts commands with an idempotency key.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::error::{Error, Result};
use crate::store::Store;
use crate::store::digest::Internals;
use crate::store::idempotency::IdempotentStore;

/// Which component remembers the replies to commands with a key.
#[derive(Clone, Debug)]
pub(crate) enum KeyTracking {
    /// The library remembers the replies. This works only while the flag is true, which means that
    /// the Store keeps its state in memory.
    Library(Arc<AtomicBool>),
    /// The Store remembers the replies: it is durable, and `Store::remembers_answers` is true.
    Store {
        /// An older program on another member may stop at a key.
        may_be_new: bool,
    },
    Unsupported,
}

impl KeyTracking {
    pub(crate) fn of(store: &IdempotentStore<dyn Store>) -> Self {
        match (store.applied(), store.remembers_answers()) {
            (None, _) => Self::Library(store.in_memory.clone()),
            (Some(_), true) => Self::Store { may_be_new: !store.always_took_keys() },
            (Some(_), false) => Self::Unsupported,
        }
    }

    /// Checks that commands with an idempotency key are supported.
    ///
    /// # Errors
    /// `Invalid` if a command with a key would stop this node.
    pub(crate) fn check(&self) -> Result<()> {
        let reason = "this Store does not remember answers, so it does not accept commands with \
            a key: see Store::remembers_answers";
        match self {
            Self::Library(in_memory) if in_memory.load(Ordering::Relaxed) => Ok(()),
            Self::Store { .. } => Ok(()),
            Self::Library(_) | Self::Unsupported => Err(Error::Invalid(reason.to_owned())),
        }
    }
}
