//! Lets the writer of a database wait for a free file descriptor.
//!
//! SQLite opens files in the middle of a statement, such as the journal of a savepoint. The wait is
//! inside of that open, so neither SQLite nor the program sees an error, and nothing runs again.
//!
//! The file layer in `native` wraps each open of the writer in `Descriptors::retry`.
//!
//! Invariants:
//! - The wait never counts as a lack of space or as a hang, for which a command can be withheld.
//! - It fails only when the replica stops, and no command is committed after that.

use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::base::lock::lock;
use crate::runtime::driver::replica_handle::database::calls::Calls;
use crate::storage::vfs::{check_descriptors, is_out_of_files};

const PAUSE: Duration = Duration::from_millis(20);
/// An open that fails for another cause than a lack of descriptors is tried this often. SQLite
/// follows a failed open with an open for reading, and that hides the real cause if a descriptor
/// has just become free.
const TRIES: u32 = 3;

/// Holds the *waiter*: the replica's [`Calls`], whose `pause` sleeps without counting as a hang.
///
/// It is None while the database itself is opened. A lack of descriptors then fails the start of a
/// node, or makes the budget of the groups close other databases.
#[derive(Default)]
pub(super) struct Descriptors(Mutex<Option<Arc<Calls>>>);

impl Descriptors {
    pub(super) fn set_waiter(&self, calls: Option<Arc<Calls>>) {
        *lock(&self.0) = calls;
    }

    pub(super) fn has_waiter(&self) -> bool {
        lock(&self.0).is_some()
    }

    /// Repeats `open` for as long as the process has no free descriptor.
    pub(super) fn retry<T>(&self, mut open: impl FnMut() -> io::Result<T>) -> io::Result<T> {
        let Some(calls) = lock(&self.0).clone() else { return open() };

        let mut tries = 0;
        loop {
            let error = match open() {
                Ok(file) => return Ok(file),
                Err(error) => error,
            };
            let is_exhausted = is_out_of_files(&error) || check_descriptors().is_err();
            tries = if is_exhausted { 0 } else { tries + 1 };
            // `pause` returns false if the replica is stopping.
            if tries == TRIES || (is_exhausted && !calls.pause(PAUSE)) {
                return Err(error);
            }
        }
    }
}
