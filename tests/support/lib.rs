//! What the tests and the benchmarks share, including the code of the examples that they use.
#![allow(missing_docs, missing_debug_implementations, reason = "the code of the examples")]

pub mod certificates;
#[path = "../../examples/common/client.rs"]
pub mod client;
#[path = "../../examples/common/deadline.rs"]
pub mod deadline;
pub mod harness;
/// The Store of `examples/jobs`.
#[path = "../../examples/jobs"]
pub mod jobs {
    pub mod first;
    pub mod queue;
    pub mod store;
}
#[path = "../../examples/common/ports.rs"]
pub mod ports;
pub mod process;
pub mod programs;

use std::path::Path;

/// Any error of a check.
pub type Failure = raftline::BoxError;

/// The root of the repository. Cargo runs the tests of this package in `tests`.
pub fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("invariant: this package is in `tests`")
}

/// Changes to [`root`], so that relative paths on a command line mean what the caller has typed.
pub fn enter_root() {
    std::env::set_current_dir(root()).expect("the repository is where it was built");
}

/// How many seeds a slow test runs. `.ci/run more-seeds` sets `RAFTLINE_SEEDS` to run more.
pub fn seed_count(default: u64) -> u64 {
    std::env::var("RAFTLINE_SEEDS").ok().and_then(|count| count.parse().ok()).unwrap_or(default)
}

/// The size of a slow test. `.ci/run full-sizes` sets `RAFTLINE_FULL` to select the full one.
pub fn sized<T>(small: T, full: T) -> T {
    if std::env::var_os("RAFTLINE_FULL").is_some() { full } else { small }
}

/// The path of `raftctl`. A macro, because Cargo passes the path only to tests and benchmarks.
#[macro_export]
macro_rules! raftctl {
    () => {
        env!("CARGO_BIN_EXE_raftctl-tested")
    };
}
