//! Mutexes of a node that goes on when a thread has panicked: what the crate locks is whole between any
//! two statements, and whoever ends the node must still get at it.

use std::future::poll_fn;
use std::sync::{Mutex, MutexGuard, PoisonError};

use futures::future::BoxFuture;

pub(crate) fn lock<T: ?Sized>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The futures of public calls are `Sync`, and those of requests to members are not.
pub(crate) fn make_sync<T>(future: BoxFuture<'_, T>) -> impl Future<Output = T> + Send + Sync {
    let future = Mutex::new(future);
    poll_fn(move |context| lock(&future).as_mut().poll(context))
}
