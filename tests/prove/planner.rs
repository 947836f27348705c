//! `prove planner`: runs the planner and the catalogue on models of clusters.

use std::process::ExitCode;

use raftline::testing::sim::planner;

use crate::outcome::{at_least_one, conclude, default_jobs, fresh_seed};

#[derive(clap::Args)]
pub(crate) struct Args {
    /// Number of small clusters.
    #[arg(long, default_value_t = 1000)]
    seeds: u64,
    /// The first seed. Default: derived from the clock, so that every run tries new seeds.
    #[arg(long, default_value_t = fresh_seed(), hide_default_value = true)]
    first: u64,
    /// Threads; default: one per core.
    #[arg(long, default_value_t = default_jobs(), value_parser = at_least_one)]
    jobs: usize,
    /// Runs only this seed.
    #[arg(long)]
    only: Option<u64>,
    /// Instead, measures one cluster of 50 nodes in three zones with this many groups.
    #[arg(long)]
    groups: Option<u64>,
}

pub(crate) fn run(args: &Args) -> ExitCode {
    if let Some(groups) = args.groups {
        planner::large(groups, |line| println!("{line}"));
        return ExitCode::SUCCESS;
    }
    let (first, count) = args.only.map_or((args.first, args.seeds), |seed| (seed, 1));
    println!("seeds from {first}, {} threads", args.jobs);
    conclude("planner", "planner", || planner::check(first..first.saturating_add(count), args.jobs))
}
