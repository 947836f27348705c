//! Finds the protocol version that the bytes of a command need.
//!
//! `Store::check` cannot return it, and a user's Store or codec may wrap the decoder that knows it.
//! So the decoder leaves it in a thread-local.

use std::cell::Cell;

thread_local! {
    static NEEDED: Cell<u32> = const { Cell::new(0) };
}

/// Records that the bytes which are being decoded on this thread need at least this version.
#[cfg(feature = "typed")]
pub(crate) fn note(version: u32) {
    NEEDED.set(NEEDED.get().max(version));
}

/// Runs `check`, and returns the highest version that was passed to `note` meanwhile. 0 means that
/// any version will do.
#[inline]
pub(crate) fn by<E>(check: impl FnOnce() -> Result<(), E>) -> Result<u32, E> {
    NEEDED.set(0);
    check().map(|()| NEEDED.get())
}
