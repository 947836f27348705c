//! Options and result reporting shared by the checks that run numbered cases.

use std::process::ExitCode;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use raftline::testing::crash_states::{Options, Report};

/// The default number of threads: one per core.
pub(crate) fn default_jobs() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// Calls `work` for every item, in order, on `jobs` threads.
pub(crate) fn in_parallel<T: Sync>(items: &[T], jobs: usize, work: impl Fn(&T) + Sync) {
    let next = AtomicUsize::new(0);
    let worker = || {
        while let Some(item) = items.get(next.fetch_add(1, Ordering::Relaxed)) {
            work(item);
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..jobs.max(1) {
            scope.spawn(worker);
        }
    });
}

/// A seed from the clock, so that every run tries new seeds.
pub(crate) fn fresh_seed() -> u64 {
    std::time::UNIX_EPOCH.elapsed().map_or(0, |d| d.as_nanos() as u64) >> 8
}

/// Options of a check that enumerates a fixed set of cases.
#[derive(clap::Args)]
pub(crate) struct Exhaustive {
    /// Tries only every Nth bit or call; 1 tries all.
    #[arg(long, default_value_t = 1, value_parser = at_least_one)]
    pub(crate) stride: usize,
    /// Threads; default: one per core.
    #[arg(long, default_value_t = default_jobs(), value_parser = at_least_one)]
    jobs: usize,
    /// Runs only this case.
    #[arg(long)]
    only: Option<u64>,
}

/// Parses a count that must be at least 1.
pub(crate) fn at_least_one(text: &str) -> Result<usize, String> {
    match text.parse() {
        Ok(0) => Err("0 would mean none at all; the least is 1".to_owned()),
        Ok(count) => Ok(count),
        Err(e) => Err(format!("a number from 1 on is wanted: {e}")),
    }
}

impl Exhaustive {
    pub(crate) fn run(&self, name: &str, check: fn(&Options) -> Report) -> ExitCode {
        let Self { stride, jobs, only } = *self;
        let options = Options { stride, jobs, only, ..Options::default() };
        conclude(name, &format!("{name} --stride {stride}"), || check(&options))
    }
}

/// Runs a check and prints its summary line. After a failure, also prints how to rerun the case:
/// `command` with the case number.
pub(crate) fn conclude(check: &str, command: &str, run: impl FnOnce() -> Report) -> ExitCode {
    let start = Instant::now();
    let Report { cases, distinct, counts, failure } = run();
    if let Some(failure) = &failure {
        println!("FAILED: {}", failure.what);
        println!("again: cargo test --release --test prove -- {command} --only {}", failure.case);
    }
    let verdict = if failure.is_some() { "FAILED" } else { "ok" };
    let disks = if distinct > 0 { format!(", {distinct} distinct states") } else { String::new() };
    let seconds = start.elapsed().as_secs_f64();
    println!("{check}: {verdict}, {cases} cases{disks}; {counts}; {seconds:.1} s");
    if failure.is_some() { ExitCode::FAILURE } else { ExitCode::SUCCESS }
}
