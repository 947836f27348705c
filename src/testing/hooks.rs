//! Lets the tests of this repository check real nodes, whatever the speed and the disks of the machine.

use std::path::Path;

use crate::base::lock::lock;
use crate::call::reply::clock::FOLLOWS_TOKIO;
use crate::mailbox::Mailbox;
use crate::runtime::driver::resources::FREE_SPACE;

/// The bytes that this node has counted against its `capture_rate`, and against its `snapshot_rate`.
pub fn paced_bytes(node: &Mailbox) -> (usize, usize) {
    let rates = &node.replica.host.rates;
    (*lock(&rates.capturing.total), *lock(&rates.sending.total))
}

/// Gives the Stores with this `disk_path` this many free bytes, for the rest of the process.
pub fn set_free_space(path: &Path, bytes: u64) {
    lock(&FREE_SPACE).insert(path.to_owned(), bytes);
}

/// Lets the calls on this thread time out by tokio's clock, which a test can pause. That lasts until
/// the result is dropped.
#[must_use]
pub fn time_out_by_tokio_clock() -> impl Sized {
    struct Reset;
    impl Drop for Reset {
        fn drop(&mut self) {
            FOLLOWS_TOKIO.set(false);
        }
    }
    FOLLOWS_TOKIO.set(true);
    Reset
}
