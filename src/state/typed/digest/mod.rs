//! Feeds a serde value to a comparison of replicas.
//!
//! Invariant: a state has the same digest whether it is hashed in place or through a view.

use std::cell::RefCell;
use std::io::Write as _;

use serde::Serialize;

use super::StateMachine;
use super::shape::state_digest;
use crate::error::{Error, Result};
use crate::store::digest::{DigestView, StateHasher};
use crate::store::stream::BoxError;

impl StateHasher<'_> {
    /// Adds a serde value in the way that the state of a [`StateMachine`] is hashed, in constant
    /// memory. The order of a stored `Vec` counts, and that of a map or a set does not;
    /// `docs/internals/encoding.md` has the details. Needs the feature `typed`.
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
        let hasher = RefCell::new(self);
        let digest = state_digest(value, &|bytes| hasher.borrow_mut().account(bytes))?;
        Ok(hasher.into_inner().write_all(&digest.to_le_bytes())?)
    }
}

/// Returns the view for a comparison. The caller holds the lock of `state`, so a state without a
/// cheap copy is hashed at once and at full speed.
pub(super) fn view_of<M: StateMachine>(state: &M) -> Result<DigestView> {
    if let Some(view) = state.view() {
        return Ok(DigestView::new(move |hasher| hasher.serialize(&view)));
    }
    let digest = state_digest(state, &|_| Ok(()))
        .map_err(|reason| Error::fatal(format!("the state cannot be serialized: {reason}")))?;
    Ok(DigestView::new(move |hasher| Ok(hasher.write_all(&digest.to_le_bytes())?)))
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests;
