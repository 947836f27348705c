//! Lets the tests of this repository check real nodes, whatever the speed and the disks of the machine.

use std::path::Path;
use std::time::{Duration, SystemTime};

use crate::base::lock::lock;
use crate::base::system;
use crate::call::reply::clock::FOLLOWS_TOKIO;
use crate::mailbox::Mailbox;
use crate::raft::simulated_ports::{PORTS, Ports};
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
/// the result is dropped. A simulation does that by itself.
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

/// Advances the wall clock of the nodes whose event loop runs on this thread.
pub fn advance_wall_clock(by: Duration) {
    system::simulation::advance_wall_clock(by);
}

/// The wall clock of the nodes whose event loop runs on this thread.
pub fn wall_clock() -> SystemTime {
    SystemTime::UNIX_EPOCH + system::wall_clock()
}

/// Lets `Raft::new` on this thread listen on a network in memory, so that a test which needs no
/// real socket also runs in a simulation. That lasts until the result is dropped.
#[must_use]
pub fn listen_in_memory(seed: u64) -> impl Sized {
    struct Reset;
    impl Drop for Reset {
        fn drop(&mut self) {
            PORTS.set(None);
        }
    }
    PORTS.set(Some(Ports::new(seed)));
    Reset
}

/// Raises the limit of open files. Tests run side by side, with both ends of their connections in
/// one process, and the default on macOS is 256. Only the first call has an effect, so that a test
/// can lower the limit afterwards.
pub fn allow_open_files() {
    #[cfg(unix)]
    {
        use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

        static RAISED: std::sync::Once = std::sync::Once::new();
        RAISED.call_once(|| {
            let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
            let enough = Some(4096.min(maximum.unwrap_or(4096)));
            if current.is_some_and(|current| Some(current) < enough) {
                let limit = Rlimit { current: enough, maximum };
                setrlimit(Resource::Nofile, limit).expect("the hard limit allows it");
            }
        });
    }
}
