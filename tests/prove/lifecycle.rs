//! `prove lifecycle`, `plain` and `groups`: simulate whole nodes with many seeds, or print the trace
//! of one.

use std::ops::Range;
use std::process::ExitCode;

use raftline::testing::crash_states::Report;

use crate::outcome::{at_least_one, conclude, default_jobs, fresh_seed};

#[derive(clap::Args)]
pub(crate) struct Args {
    /// Number of seeds to run.
    #[arg(long, default_value_t = 1000)]
    seeds: u64,
    /// The first seed. Default: derived from the clock, so that every run tries new seeds.
    #[arg(long, default_value_t = fresh_seed(), hide_default_value = true)]
    first: u64,
    /// Threads; default: one per core.
    #[arg(long, default_value_t = default_jobs(), value_parser = at_least_one)]
    jobs: usize,
    /// Runs every seed twice to check that it is deterministic.
    #[arg(long)]
    twice: bool,
    /// Runs only this seed, and prints its trace.
    #[arg(long)]
    only: Option<u64>,
}

pub(crate) fn run(
    args: &Args,
    name: &str,
    check: fn(Range<u64>, usize, bool) -> Report,
    trace: fn(u64) -> String,
) -> ExitCode {
    let (first, count) = args.only.map_or((args.first, args.seeds), |seed| (seed, 1));
    match args.only {
        Some(seed) => println!("{}", trace(seed)),
        None => println!("seeds from {first}, {} threads", args.jobs),
    }
    let seeds = first..first.saturating_add(count);
    conclude(name, name, || check(seeds, args.jobs, args.twice))
}
