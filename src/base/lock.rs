//! Mutexes of a node that goes on when a thread has panicked: what the crate locks is whole between any
//! two statements, and whoever ends the node must still get at it.

use std::sync::{Mutex, MutexGuard, PoisonError};

pub(crate) fn lock<T: ?Sized>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
