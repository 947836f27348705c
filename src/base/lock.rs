//! Locks a mutex even if a thread has panicked while it held the lock. The data that the crate
//! locks is consistent between any two statements, and the code that ends the node still needs it.

use std::future::poll_fn;
use std::sync::{Mutex, MutexGuard, PoisonError};

use futures::future::BoxFuture;

pub(crate) fn lock<T: ?Sized>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Makes a future `Sync`. The futures of public calls must be `Sync`, and those of requests to
/// members are not.
pub(crate) fn make_sync<T>(future: BoxFuture<'_, T>) -> impl Future<Output = T> + Send + Sync {
    let future = Mutex::new(future);
    poll_fn(move |context| lock(&future).as_mut().poll(context))
}
