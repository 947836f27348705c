//! Decides whether applies would wait long while a state is encoded or hashed (R41).
//!
//! It goes by size and not by time, so that a busy machine does not move the leadership.

use std::cell::Cell;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use super::StateMachine;
use super::shape::state_digest;

/// A state of more bytes than this is large.
const LARGE: u64 = 8 << 20;

/// What the last snapshot has shown about a state.
#[derive(Debug, Default)]
pub(super) struct Extent {
    has_view: AtomicBool,
    is_large: AtomicBool,
}

impl Extent {
    /// Calls [`StateMachine::view`], and remembers whether there is one.
    pub(super) fn view<M: StateMachine>(&self, state: &M) -> Option<M> {
        let view = state.view();
        self.has_view.store(view.is_some(), Relaxed);
        view
    }

    /// Records the size of the encoded state.
    pub(super) fn set_size(&self, bytes: u64) {
        self.is_large.store(bytes > LARGE, Relaxed);
    }

    /// Whether a state is large and has no view. Reads at most about [`LARGE`] bytes of it.
    pub(super) fn is_slow<M: StateMachine>(&self, state: &M) -> bool {
        if self.has_view.load(Relaxed) || self.view(state).is_some() {
            return false;
        }
        if !self.is_large.load(Relaxed) {
            self.set_size(size_up_to_large(state));
        }
        self.is_large.load(Relaxed)
    }
}

fn size_up_to_large<M: StateMachine>(state: &M) -> u64 {
    let size = Cell::new(0);
    // If the state fails to serialize, the snapshot reports that.
    let _ = state_digest(state, &|bytes| {
        size.set(size.get() + bytes as u64);
        if size.get() > LARGE { Err(io::Error::other("the state is large")) } else { Ok(()) }
    });
    size.get()
}
