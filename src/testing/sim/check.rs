//! Runs many plans with a user's Store. If one fails, reports the whole failure, whether it can be
//! repeated, and the smallest plan that shows it.

use super::minimise::minimise_with;
use super::plan::Plan;
use super::report::{Failure, Report, Summary};
use super::run_traced;
use super::subject::Subject;
use super::trace::Trace;
use crate::testing::again;

/// Why two runs of the same plan may differ.
const CAUSES: &str = "is your Store deterministic? What it, or the closures that draw its \
    commands, answer may depend on time, on randomness, on the order of a HashMap, on threads, or \
    on what an earlier run has left in a static or on a disk";

/// The seeds of a test run: this many, or only the one in the environment variable `RAFTLINE_SEED`,
/// to repeat it.
///
/// # Panics
/// If the variable is not a number. Running other seeds would look as if the failure were gone.
pub fn seeds(count: u64) -> std::ops::Range<u64> {
    match again::seed() {
        Some(seed) => seed..seed.saturating_add(1),
        None => 0..count,
    }
}

/// Runs the plans of these seeds with a user's Store and workload, and returns a summary.
///
/// The environment takes precedence: `RAFTLINE_PLAN='seed=7 nodes=3 ..'` runs only that plan,
/// `RAFTLINE_SEED=7` only that seed. `RAFTLINE_MINIMISE=1` also looks for a smaller plan that
/// fails.
///
/// # Errors
/// The first failure, with a trace of everything before it, and the command that repeats it.
///
/// # Panics
/// If the environment contains an invalid plan or seed.
pub fn check(
    seeds: impl IntoIterator<Item = u64>,
    subject: impl Fn() -> Subject,
) -> Result<Summary, Box<Failure>> {
    let small = again::minimise();
    let parse =
        |line: String| line.parse().unwrap_or_else(|e| panic!("RAFTLINE_PLAN='{line}': {e}"));
    match again::plan().map(parse).or_else(|| again::seed().map(Plan::draw)) {
        Some(plan) => search([plan], subject, small),
        None => search(seeds.into_iter().map(Plan::draw), subject, small),
    }
}

/// Runs plans until one fails.
pub(super) fn search(
    plans: impl IntoIterator<Item = Plan>,
    subject: impl Fn() -> Subject,
    small: bool,
) -> Result<Summary, Box<Failure>> {
    let mut summary = Summary::default();
    for plan in plans {
        match run_traced(&plan, subject(), Trace::default()) {
            Ok(report) => summary.add(&report),
            Err(failure) if failure.hung => return Err(failure),
            Err(failure) => {
                let smallest = if small { minimise_with(&plan, &subject) } else { None };
                return Err(smallest.unwrap_or_else(|| with_trace(failure, &subject)));
            }
        }
    }
    Ok(summary)
}

/// Runs the failed plan again with a full trace, and notes whether the failure is the same.
pub(super) fn with_trace(failure: Box<Failure>, subject: impl Fn() -> Subject) -> Box<Failure> {
    let again = run_traced(&failure.plan, subject(), Trace::recording());
    compared(failure, again)
}

pub(super) fn compared(
    mut first: Box<Failure>,
    again: Result<Report, Box<Failure>>,
) -> Box<Failure> {
    let differs = match again {
        Err(second) if second.is_like(&first) => return second,
        Err(second) => {
            let text = format!("failed otherwise ({}; the trace is of that run)", second.reason);
            first.trace = second.trace;
            text
        }
        Ok(_) => "did not fail".to_owned(),
    };
    first.reason.push_str(&format!("\n  the same plan, run again, {differs}: {CAUSES}"));
    first
}
