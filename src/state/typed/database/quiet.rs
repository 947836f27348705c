//! Lets a database that is no longer written give back the disk space that only writes need.
//!
//! A leader that refuses writes for lack of space causes no commit, so this cannot wait for one.
//! One thread serves the process, and exists only while a database has something to give back.
//!
//! To *trim* a database is to give that space back: SQLite empties its WAL, and redb releases the
//! pages of deleted rows. `Files::on_used` registers a database here after a use of its writer.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Mutex, Weak};
use std::time::Duration;

use super::budget::Closable;
use crate::base::lock::lock;
use crate::base::tasks;

/// A database is quiet if it was not written during a whole pass.
const PASS: Duration = Duration::from_secs(1);

/// The databases that may have something to give back. None while there is no thread.
static WATCHED: Mutex<Option<Vec<Weak<dyn Closable>>>> = Mutex::new(None);

/// Has the thread call [`Closable::trim`] in each pass, until that call returns false. Returns
/// false if no thread can be started.
pub(super) fn watch(files: Weak<dyn Closable>) -> bool {
    let mut watched = lock(&WATCHED);
    if watched.is_none() && tasks::service_thread("raftline-trim", run).is_err() {
        return false;
    }
    watched.get_or_insert_default().push(files);
    true
}

/// The thread, which ends once no database is left.
fn run() {
    loop {
        std::thread::park_timeout(PASS);

        // The list is taken out, so that its lock is not held during the trims.
        let mut pass = lock(&WATCHED).replace(Vec::new()).unwrap_or_default();
        pass.retain(|files| {
            let has_more = || files.upgrade().is_some_and(|files| files.trim());
            catch_unwind(AssertUnwindSafe(has_more)).unwrap_or(false)
        });

        let mut watched = lock(&WATCHED);
        watched.get_or_insert_default().append(&mut pass);
        // An empty list becomes None under the lock, so the next `watch` starts a new thread.
        if watched.take_if(|all| all.is_empty()).is_some() {
            return;
        }
    }
}
