//! Decides whether applies would wait long while a state is encoded or hashed (R41).
//!
//! It goes by size and not by time, so that a busy machine does not move the leadership.

use std::cell::Cell;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use super::StateMachine;
use super::shape::state_digest;

/// A state of more bytes than this is large.
const LARGE: u64 = 8 << 20;
/// A state that was smaller at its last snapshot is measured again, because that is cheap unless it
/// has grown. The measurement counts a byte of a `Vec<u8>` several times, so it is not repeated for
/// a larger one.
const SMALL: u64 = LARGE / 8;

/// What the last snapshot has shown about a state.
#[derive(Debug, Default)]
pub(super) struct Extent {
    has_view: AtomicBool,
    /// The bytes of the encoded state.
    size: AtomicU64,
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
        self.size.store(bytes, Relaxed);
    }

    /// Whether a state is large and has no view. Reads at most about [`LARGE`] bytes of it.
    pub(super) fn is_slow<M: StateMachine>(&self, state: &M) -> bool {
        if self.has_view.load(Relaxed) || self.view(state).is_some() {
            return false;
        }
        let last = self.size.load(Relaxed);
        (if last < SMALL { size_up_to_large(state) } else { last }) > LARGE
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

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(serde::Serialize, serde::Deserialize)]
    struct Blob(Vec<u8>);

    impl StateMachine for Blob {
        type Command = ();
        type Reply = ();

        fn apply(&mut self, (): (), _: &crate::Context) {}
    }

    #[test]
    fn r41_the_size_of_the_last_snapshot_decides_unless_it_was_small() {
        let (extent, state) = (Extent::default(), Blob(vec![0; 3 << 20]));
        assert!(!extent.is_slow(&Blob(vec![0; 1000])));
        for (last, is_slow) in [(0, true), (3 << 20, false), (LARGE + 1, true)] {
            extent.set_size(last);
            assert_eq!(extent.is_slow(&state), is_slow, "{last}");
        }
    }
}
