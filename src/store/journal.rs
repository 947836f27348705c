//! What a typed layer has done in a batch besides applying commands. The change feed reads it.
//!
//! A *typed layer* is one of the library's own Stores, which run a typed state in memory or in a
//! database. It may have woken its state (`wake`). It may also have seen a *repeat*, a command that
//! is answered from its idempotency key.

use super::Context;
use super::token::Token;
use crate::types::Index;

/// The wakes and the repeats in the last batch. The calls of a split entry count as one batch.
#[derive(Clone, Debug, Default)]
#[expect(unnameable_types, reason = "it is a part of `Internals`")]
pub struct Journal {
    /// The last entry of which the Store has been given a command.
    #[cfg_attr(not(feature = "typed"), expect(dead_code, reason = "only typed layers wake"))]
    pub(crate) entry: Index,
    /// The wakes that have replied, in order, each with its encoded reply or why that is lost.
    pub(crate) wakes: Vec<(Context, Result<Vec<u8>, String>)>,
    /// The commands that were answered by their idempotency key and not applied, in order.
    pub(crate) repeats: Vec<Token>,
}

impl Journal {
    pub(crate) const NONE: &Self = &Self { entry: 0, wakes: Vec::new(), repeats: Vec::new() };
}
