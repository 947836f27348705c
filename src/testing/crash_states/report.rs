//! Counts and results of a check, and the threads that run its cases.

use std::collections::{BTreeMap, HashSet};
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

use crate::base::lock::lock;
use crate::store::panic_text;

/// Counters by name.
#[derive(Clone, Debug, Default)]
pub struct Counts {
    numbers: BTreeMap<&'static str, u64>,
}

impl Counts {
    pub(crate) fn add(&mut self, name: &'static str, n: u64) {
        *self.numbers.entry(name).or_default() += n;
    }

    pub(super) fn merge(&mut self, other: &Self) {
        for (name, n) in &other.numbers {
            self.add(name, *n);
        }
    }

    /// The counter with this name. 0 if nothing was counted under it.
    pub fn of(&self, name: &str) -> u64 {
        self.numbers.get(name).copied().unwrap_or(0)
    }
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (i, (name, n)) in self.numbers.iter().enumerate() {
            write!(f, "{}{name} {n}", if i == 0 { "" } else { ", " })?;
        }
        Ok(())
    }
}

/// A case that failed.
#[derive(Clone, Debug)]
pub struct Failure {
    /// The number of the case. With the same seed, it reruns the case.
    pub case: u64,
    /// What was wrong.
    pub what: String,
}

/// The result of a check.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// How many cases were run.
    pub cases: u64,
    /// How many different disks were recovered.
    pub distinct: u64,
    /// How often each event occurred, by name.
    pub counts: Counts,
    /// The first failure, if any.
    pub failure: Option<Failure>,
}

/// The result of one case.
#[derive(Debug, Default)]
pub(crate) struct Outcome {
    pub(crate) counts: Counts,
    pub(crate) images: HashSet<u64>,
    pub(crate) failure: Option<String>,
}

/// Runs a check, and turns its panic into a failure.
pub(super) fn catching<T>(check: impl FnOnce() -> Result<T, String>) -> Result<T, String> {
    let caught = catch_unwind(AssertUnwindSafe(check));
    caught.map_err(|panic| format!("panicked: {}", panic_text(&*panic)))?
}

/// Runs cases on `jobs` threads until all have run, enough different disks were recovered, or one
/// has failed.
pub(crate) fn run_cases(
    jobs: usize,
    cases: std::ops::Range<u64>,
    distinct: u64,
    run: impl Fn(u64) -> Outcome + Sync,
) -> Report {
    let next = AtomicU64::new(cases.start);
    let all = Mutex::new((Report::default(), HashSet::<u64>::new()));
    let lock = || lock(&all);
    let work = || {
        loop {
            {
                let (report, images) = &*lock();
                if report.failure.is_some() || images.len() as u64 >= distinct {
                    return;
                }
            }
            let case = next.fetch_add(1, Ordering::Relaxed);
            if case >= cases.end {
                return;
            }
            let outcome = catching(|| Ok(run(case)))
                .unwrap_or_else(|what| Outcome { failure: Some(what), ..Outcome::default() });
            let (report, images) = &mut *lock();
            report.cases += 1;
            report.counts.merge(&outcome.counts);
            images.extend(outcome.images);
            if let (None, Some(what)) = (&report.failure, outcome.failure) {
                report.failure = Some(Failure { case, what });
            }
        }
    };
    std::thread::scope(|scope| {
        for _ in 1..jobs {
            scope.spawn(work);
        }
        work();
    });
    let (mut report, images) = all.into_inner().unwrap_or_else(PoisonError::into_inner);
    report.distinct = images.len() as u64;
    report
}
