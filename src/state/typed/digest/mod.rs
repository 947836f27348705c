//! Feeds a serde value to a comparison of replicas.
//!
//! Invariant: a state has the same digest whether it is hashed in place or through a view.

use std::cell::RefCell;
use std::io::Write as _;

use serde::Serialize;

use super::StateMachine;
use super::shape::state_digest;
use crate::error::{Error, Result};
use crate::store::digest::{DigestView, StateHasher, Terms};
use crate::store::stream::BoxError;

impl StateHasher<'_> {
    /// Adds a serde value in the way that the state of a [`StateMachine`] is hashed, in constant
    /// memory. The order of a stored `Vec` counts, and that of a map or a set does not;
    /// `docs/internals/encoding.md` has the details. Needs the feature `typed`.
    ///
    /// The order within a text or a list that is built during serialization, such as a UUID, cannot
    /// be judged and is ignored. A comparison then reports that it was partial. To avoid that,
    /// write the bytes of such a value to the hasher.
    ///
    /// When the type of the value changes, raise
    /// [`Config::program_version`](crate::Config::program_version).
    ///
    /// ```
    /// use std::collections::{HashMap, HashSet};
    /// use std::sync::Arc;
    ///
    /// use raftline::DigestView;
    ///
    /// let groups: Arc<HashMap<String, HashSet<u64>>> = Arc::default(); // your state
    /// let view = DigestView::new(move |hasher| hasher.serialize(&*groups));
    /// # drop(view);
    /// ```
    ///
    /// # Errors
    /// If the value fails to serialize, or the comparison was cancelled.
    pub fn serialize<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), BoxError> {
        let format = self.format;
        let hasher = RefCell::new(self);
        let digest = state_digest(value, format, &|bytes| hasher.borrow_mut().account(bytes))?;
        let hasher = hasher.into_inner();
        if digest.is_partial {
            hasher.mark_partial();
        }
        Ok(hasher.write_all(&digest.value.to_le_bytes())?)
    }
}

/// Hashes a state without a cheap copy at once and at full speed, because the caller holds its lock.
pub(super) fn in_place<M: StateMachine>(state: &M, terms: Option<Terms>) -> Result<DigestView> {
    DigestView::in_place(terms, |hasher| state.feed_digest(hasher))
        .map_err(|reason| Error::fatal(format!("the state cannot be hashed: {reason}")))
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests;
