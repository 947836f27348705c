//! Measures the CPU time and the IO of a piece of work. Other programs disturb them much less than
//! the elapsed time.

use std::time::Instant;

use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};

use crate::procfs;

/// What a piece of work has used.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Cost {
    pub cpu_seconds: f64,
    pub elapsed_seconds: f64,
    /// The bytes of read and write calls, whether or not they reach the disk.
    pub io_bytes: f64,
    pub write_calls: f64,
}

impl Cost {
    /// The cost of one of `count` equal parts.
    pub fn per(self, count: u64) -> Self {
        self.combine(self, |figure, _| figure / count as f64)
    }

    fn combine(self, other: Self, with: impl Fn(f64, f64) -> f64) -> Self {
        Self {
            cpu_seconds: with(self.cpu_seconds, other.cpu_seconds),
            elapsed_seconds: with(self.elapsed_seconds, other.elapsed_seconds),
            io_bytes: with(self.io_bytes, other.io_bytes),
            write_calls: with(self.write_calls, other.write_calls),
        }
    }
}

/// Counts for this process, and for the children that end meanwhile.
pub struct Meter {
    others: Vec<u32>,
    before: Cost,
    begin: Instant,
}

impl Meter {
    pub fn start() -> Self {
        Self::with_processes(Vec::new())
    }

    /// Also counts for these running processes.
    pub fn with_processes(others: Vec<u32>) -> Self {
        Self { before: used(&others), others, begin: Instant::now() }
    }

    pub fn stop(self) -> Cost {
        let elapsed_seconds = self.begin.elapsed().as_secs_f64();
        let cost = used(&self.others).combine(self.before, |after, before| after - before);
        Cost { elapsed_seconds, ..cost }
    }
}

fn used(others: &[u32]) -> Cost {
    let own = std::process::id();
    let io =
        |name| others.iter().chain([&own]).map(|&pid| procfs::io_counter(pid, name)).sum::<f64>();
    let of_others: f64 = others.iter().map(|&pid| procfs::cpu_seconds(pid)).sum();
    let clock = clock_gettime(ClockId::ProcessCPUTime);
    let of_own = clock.tv_sec as f64 + clock.tv_nsec as f64 / 1e9;
    Cost {
        cpu_seconds: of_own + of_others + procfs::children_cpu_seconds(own),
        elapsed_seconds: 0.0,
        io_bytes: io("rchar") + io("wchar"),
        write_calls: io("syscw"),
    }
}
