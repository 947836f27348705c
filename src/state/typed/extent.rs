//! Decides whether applies would wait long while a state is encoded or hashed (R41).
//!
//! It goes by size and not by time, so that a busy machine does not move the leadership.
//!
//! A leader with such a state hands its leadership over before a snapshot. The size of the last
//! snapshot may be out of date, so `Extent::is_slow` also estimates the current size with
//! `measure`. That estimate may be too high, so `Extent::set_size` calibrates it. For example, if a
//! state of 2 MiB measures 8 MiB, the state counts as large once it measures more than 32 MiB.

use std::cell::Cell;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use super::StateMachine;
use super::shape::state_digest;
use crate::types::digest::StateFormat;

/// A state of more bytes than this is large.
const LARGE: u64 = 8 << 20;
/// A snapshot of fewer bytes says too little about what a large state would consist of.
const SMALL: u64 = LARGE / 8;
/// Reading or writing a state of this size delays nothing.
pub(super) const TINY: u64 = 64 << 10;
/// [`measure`] counts a number that takes one byte as up to this many.
const MAX_OVERESTIMATE: u64 = 16;

/// What the last snapshot has shown about a state.
#[derive(Debug, Default)]
pub(super) struct Extent {
    has_view: AtomicBool,
    /// The bytes of the encoded state.
    size: AtomicU64,
    /// What [`measure`] would return for such a state of [`LARGE`] bytes, or 0 if that is unknown.
    limit: AtomicU64,
}

impl Extent {
    /// Calls [`StateMachine::view`], and remembers whether there is one.
    pub(super) fn view<M: StateMachine>(&self, state: &M) -> Option<M> {
        let view = state.view();
        self.has_view.store(view.is_some(), Relaxed);
        view
    }

    pub(super) fn has_view(&self) -> bool {
        self.has_view.load(Relaxed)
    }

    /// Records the size of the encoded state. Whenever that passes a power of two between
    /// [`SMALL`] and [`LARGE`], it also compares the size with [`measure`], which may overestimate it.
    pub(super) fn set_size<M: StateMachine>(&self, state: &M, bytes: u64) {
        let before = self.size.swap(bytes, Relaxed);
        if !(SMALL..LARGE).contains(&bytes) {
            self.limit.store(0, Relaxed);
        } else if before.checked_ilog2() != bytes.checked_ilog2() {
            // A panic of `Serialize` must not fail a restore.
            let measured = catch_unwind(AssertUnwindSafe(|| measure(state, u64::MAX))).unwrap_or(0);
            self.limit.store(measured.saturating_mul(LARGE) / bytes, Relaxed);
        }
    }

    /// Whether a state is large and has no view. Reads at most about [`LARGE`] bytes of it.
    pub(super) fn is_slow<M: StateMachine>(&self, state: &M) -> bool {
        if self.has_view() || self.view(state).is_some() {
            return false;
        }
        let limit = self.limit.load(Relaxed).max(LARGE);
        self.size.load(Relaxed) > LARGE || measure(state, limit) > limit
    }
}

/// Whether a state is so small that encoding and decoding it delays nothing.
pub(super) fn is_tiny<M: StateMachine>(state: &M) -> bool {
    measure(state, TINY) <= TINY
}

/// False if a state is sure to encode to more than `limit` bytes.
pub(super) fn may_fit<M: StateMachine>(state: &M, limit: u64) -> bool {
    let limit = limit * MAX_OVERESTIMATE;
    measure(state, limit) <= limit
}

/// Estimates the size of a state, and stops above `limit`. A small number counts several times.
fn measure<M: StateMachine>(state: &M, limit: u64) -> u64 {
    let size = Cell::new(0);
    // If the state fails to serialize, the snapshot reports that.
    let _ = state_digest(state, StateFormat::Blocks, &|bytes| {
        size.set(size.get() + bytes as u64);
        if size.get() > limit { Err(io::Error::other("the state is large")) } else { Ok(()) }
    });
    size.get()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(serde::Serialize, serde::Deserialize)]
    struct Blob(Vec<u16>, String);

    impl StateMachine for Blob {
        type Command = ();
        type Reply = ();

        fn apply(&mut self, (): (), _: &crate::Context) {}
    }

    #[test]
    fn r41_a_state_is_large_as_soon_as_it_has_grown() {
        let extent = Extent::default();
        let text = |bytes| Blob(Vec::new(), "a".repeat(bytes));
        extent.set_size(&text(2 << 20), 2 << 20);
        assert!(!extent.is_slow(&text(7 << 20)));
        assert!(extent.is_slow(&text(9 << 20)));
    }

    #[test]
    fn r41_a_snapshot_corrects_the_estimate() {
        let extent = Extent::default();
        let state = Blob(vec![0; 3 << 20], String::new());
        for (last, is_slow) in [(0, true), (3 << 20, false), (LARGE + 1, true)] {
            extent.set_size(&state, last);
            assert_eq!(extent.is_slow(&state), is_slow, "{last}");
        }
    }
}
