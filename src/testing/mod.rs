//! Test doubles, conformance suites and a simulator. They are for the tests of this crate, and for
//! those of programs that embed it (feature `testing`).
//!
//! | module | what it checks |
//! | --- | --- |
//! | [`store_suite`] | your `StateMachine` or `Store`: determinism, batches, snapshots, digests, keys, crashes between any two calls |
//! | [`sim`] | your `StateMachine` or `Store` in simulated clusters: crashes, partitions, bad disks, membership changes |
//! | [`cluster`] | your program on nodes in one process, with one group or many: typed handles, real or simulated time, and a network that can be cut |
//! | [`linearizability`] | the history of calls to any system |
//! | [`Recording`] | a new version of your program against the log and the snapshots of the old one, and the reverse |
//! | [`log_suite`] | your own `LogStorage` against its contract, with [`vfs`] to fail and crash it |
//! | [`transport_suite`] | your own `Transport` against its contract |
//!
//! A Store of your own, checked in your `cargo test`:
//!
//! ```
//! # struct Sum(u64);
//! # #[raftline::async_trait]
//! # impl raftline::Store for Sum {
//! #     async fn apply(&mut self, m: &[u8]) -> raftline::Result<Vec<u8>> {
//! #         self.0 += m.len() as u64;
//! #         Ok(self.0.to_le_bytes().to_vec())
//! #     }
//! #     async fn query(&self, _: &[u8]) -> raftline::Result<Vec<u8>> {
//! #         Ok(self.0.to_le_bytes().to_vec())
//! #     }
//! #     async fn snapshot(&self) -> raftline::Result<Vec<u8>> {
//! #         Ok(self.0.to_le_bytes().to_vec())
//! #     }
//! #     async fn restore(&mut self, s: &[u8]) -> raftline::Result<()> {
//! #         self.0 = u64::from_le_bytes(s.try_into().map_err(|_| "eight bytes")?);
//! #         Ok(())
//! #     }
//! # }
//! use raftline::testing::{rng::Rng, sim, store_suite};
//!
//! // #[test]
//! fn my_store_keeps_its_promises() {
//!     let command = |rng: &mut Rng| vec![7; 1 + rng.below(9) as usize];
//!     let query = |_: &mut Rng| Vec::new();
//!     store_suite::check(|| Sum(0), command, query, sim::seeds(50));
//!     let subject = move || sim::Subject::new(|| Sum(0), command, query);
//!     let held = sim::check(sim::seeds(5), subject).unwrap_or_else(|failure| panic!("{failure}"));
//!     println!("{held}");
//! }
//! # my_store_keeps_its_promises();
//! ```
//!
//! A failure prints the command that reruns only the failed case. These commands set the following
//! variables:
//!
//! | variable | what it does |
//! | --- | --- |
//! | `RAFTLINE_SEED=7` | [`store_suite`] and [`sim`] run only that seed |
//! | `RAFTLINE_PLAN='seed=7 nodes=3 ..'` | [`sim`] runs only that plan |
//! | `RAFTLINE_MINIMISE=1` | a failure of [`sim`] is reduced to a smaller plan before it is reported |
//! | `RAFTLINE_PATIENCE=5` | seconds after which a call of a Store counts as hung; default: 60 |

mod again;
mod canonical;
pub mod cluster;
mod contain;
#[cfg(any(test, feature = "internal"))]
#[doc(hidden)]
pub mod crash_states;
#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod flawed;
#[cfg(any(test, feature = "internal"))]
#[doc(hidden)]
pub mod fuzz;
#[cfg(any(test, feature = "internal"))]
mod hooks;
pub mod linearizability;
pub mod log_suite;
#[cfg(feature = "typed")]
mod queries;
mod recording;
pub mod sim;
#[cfg(any(test, feature = "internal"))]
pub(crate) mod stepped;
pub mod store_suite;
mod text;
pub mod transport_suite;
pub mod vfs;
mod watch;
#[cfg(any(test, feature = "internal"))]
#[doc(hidden)]
pub use hooks::{
    advance_wall_clock, allow_open_files, listen_in_memory, paced_bytes, set_free_space,
    time_out_by_tokio_clock, wall_clock,
};
pub use recording::{Recording, RecordingError};
/// A small seeded generator: the same seed gives the same run everywhere.
pub mod rng {
    pub use crate::base::rng::Rng;
}
/// Deliberate defects that the checks must catch.
#[cfg(any(test, feature = "internal"))]
#[doc(hidden)]
pub mod zoo {
    pub use crate::base::zoo::{BUILT, ENTRIES, Entry, Layer};
}

/// How long a durable Store must remember an idempotency key, in agreed time, to pass the suite and
/// the simulator. After that it may forget the key.
const MIN_KEY_LIFETIME: std::time::Duration = std::time::Duration::from_secs(60);
