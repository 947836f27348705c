//! `prove shared-log`: the log of many groups on a disk that fails.

use std::process::ExitCode;

use raftline::testing::crash_states::{Options, shared_log};

use crate::outcome::{at_least_one, conclude, default_jobs};

#[derive(clap::Args)]
pub(crate) struct Args {
    /// Number of cases.
    #[arg(long, default_value_t = 1000)]
    cases: u64,
    /// Seed of the random workloads.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Threads; default: one per core.
    #[arg(long, default_value_t = default_jobs(), value_parser = at_least_one)]
    jobs: usize,
    /// Runs only this case.
    #[arg(long)]
    only: Option<u64>,
}

pub(crate) fn run(args: &Args) -> ExitCode {
    let Args { cases, seed, jobs, only } = *args;
    let options = Options { seed, jobs, only, ..Options::default() };
    let command = format!("shared-log --seed {seed}");
    conclude(&format!("shared-log, seed {seed}"), &command, || shared_log(&options, cases))
}
