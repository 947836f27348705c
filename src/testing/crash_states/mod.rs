//! Tests recovery from power loss, disk errors and bit flips. The production code recovers each
//! damaged data directory, and the result is compared with a model.
//!
//! - `crash_states` runs workloads on a file layer that records every change. After each change, it
//!   tries what a power loss may leave of the unsynced ones. It recovers, recovers again, and
//!   sometimes continues and crashes again.
//! - `flips` flips every single bit of logs, identities and snapshots.
//! - `io_faults` lets every single call of the file layer fail.
//! - `shared_log` samples all three for the log of many groups, while it carries.
//!
//! These rules must hold: recovery finds every acknowledged write; it finds the writes up to some
//! point, and none after it; votes and terms never go back; nothing that was truncated or compacted
//! comes back; no state that can really occur is refused; and a second recovery gives the same
//! result as the first.
//!
//! Cases are deterministic for given options, so a failure can be rerun by its case number.

mod choices;
mod explore;
mod flips;
mod io_faults;
mod life;
mod recorder;
mod report;
pub(crate) mod script;
#[cfg(feature = "groups")]
pub(crate) mod shared;
#[cfg(test)]
mod tests;

pub use self::flips::flips;
pub use self::io_faults::io_faults;
pub use self::report::{Counts, Failure, Report};
#[cfg(feature = "groups")]
pub use self::shared::shared_log;

use self::explore::{Effort, Explorer};
pub(crate) use self::report::{Outcome, run_cases};
use super::vfs::FaultyVfs;

/// The options of a check.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// The seed of everything random.
    pub seed: u64,
    /// Minimum number of distinct disk images to recover. Only for `crash_states`.
    pub states: u64,
    /// The number of threads.
    pub jobs: usize,
    /// The only case to run, if set.
    pub only: Option<u64>,
    /// For `flips`, one bit in this many is flipped; 1 means all. For `io_faults`, one call in this
    /// many fails.
    pub stride: usize,
}

impl Default for Options {
    fn default() -> Self {
        Self { seed: 1, states: 1_000_000, jobs: 1, only: None, stride: 1 }
    }
}

impl Options {
    fn cases(&self, total: u64) -> std::ops::Range<u64> {
        self.only.map_or(0..total, |case| case..case.saturating_add(1))
    }
}

/// Segment sizes in bytes. They are so small that every workload needs several segments.
const SEGMENTS: [u64; 3] = [1024, 1536, 2048];

/// Each workload runs as two cases, with the rules of Unix and of Windows. Returns the number of
/// the workload, the name of the system, and its empty file system.
fn split_case(case: u64) -> (u64, &'static str, FaultyVfs) {
    match case % 2 {
        0 => (case / 2, "Unix", FaultyVfs::new()),
        _ => (case / 2, "Windows", FaultyVfs::windows()),
    }
}

/// Tries the crash states of the scripted workloads, each with each segment size. Then tries random
/// workloads until `Options::states` different disks were recovered. One random case in four tries
/// few states at a time, but many processes and crashes in a row.
pub fn crash_states(options: &Options) -> Report {
    let broad = Effort { first: 96, later: 3, dig: 40, kill: 8, lives: 3, steps: 14 };
    let deep = Effort { first: 8, later: 2, dig: 30, kill: 30, lives: 7, steps: 14 };
    // The scripts come first.
    let scripted = (script::scripts().len() * SEGMENTS.len()) as u64;
    explore(
        options,
        |workload| if workload >= scripted && workload % 4 == 3 { deep } else { broad },
    )
}

fn explore(options: &Options, effort: impl Fn(u64) -> Effort + Sync) -> Report {
    let scripts = script::scripts();
    run_cases(options.jobs, options.cases(u64::MAX), options.states, |case| {
        let (workload, system, empty) = split_case(case);
        let segment = SEGMENTS[(workload % SEGMENTS.len() as u64) as usize];
        let number = usize::try_from(workload / SEGMENTS.len() as u64).unwrap_or(usize::MAX);
        let script = scripts.get(number);
        let seed = options.seed.wrapping_mul(0x9e37_79b9).wrapping_add(case);
        let mut explorer = Explorer::new(seed, segment, effort(workload));
        let name = script.map_or("random steps", |(name, _)| name);
        explorer.counts.add(system, 1);
        let result = explorer.explore(empty.disk(), script.map(|(_, steps)| steps.as_slice()));
        let failure =
            result.err().map(|e| format!("{name}, {system}, segments of {segment} bytes: {e}"));
        Outcome { counts: explorer.counts, images: explorer.images, failure }
    })
}
