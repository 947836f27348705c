//! The long-running checks, in one binary.
//!
//! ```sh
//! cargo test --release --test prove -- sim --seeds 3000
//! cargo test --release --test prove -- lifecycle --seeds 1000
//! cargo test --release --test prove -- crash-states --states 1000000 --jobs 2
//! cargo test --release --test prove -- flips
//! cargo test --release --test prove -- io-faults
//! RUSTFLAGS='--cfg raftline_zoo' cargo test --release --test prove --target-dir target/zoo -- zoo
//! ```
//!
//! Each check prints a summary line with its event counts and duration. On failure it prints the
//! command that reruns the failed case, and exits with status 1.
#![expect(clippy::print_stdout, reason = "a check talks")]
#![expect(clippy::unwrap_used, reason = "a check may fail")]

mod crash_states;
mod lifecycle;
mod outcome;
mod planner;
mod shared_log;
mod sim;
mod survey;
mod zoo;

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use raftline::testing::crash_states::{flips, io_faults};
use raftline::testing::sim::lifecycle::groups::{flawed, flawed::skips, tenants, tenants::archive};
use raftline::testing::sim::lifecycle::{self as nodes, failures, groups, plain};
use raftline::testing::sim::lifecycle::{deploys, leaders};

const EXAMPLES: &str = "\
Examples:
  everything that the simulator may meet, in a minute or two:
    cargo test --release --test prove -- sim --seeds 4000 --all-marks
  one seed, or one plan, with everything that happens; and a smaller plan that fails as well:
    cargo test --release --test prove -- sim --replay 7
    cargo test --release --test prove -- sim --replay 'seed=7 nodes=3 kill_leader=2000'
    cargo test --release --test prove -- sim --replay 7 --minimise
  whole nodes that bootstrap, join, move and leave; and one seed with its trace:
    cargo test --release --test prove -- lifecycle --seeds 1000
    cargo test --release --test prove -- lifecycle --only 7
  whole nodes that skip a failing command, or refuse one that does not fit:
    cargo test --release --test prove -- failures --seeds 1000
  whole nodes with many groups that sleep, wake, move and are deleted:
    cargo test --release --test prove -- groups --seeds 1000
  the deploys of correct and faulty releases:
    cargo test --release --test prove -- deploys --seeds 1000
  the tasks that run on the leader:
    cargo test --release --test prove -- leaders --seeds 1000
  many groups with Stores that differ, fail, hang and restore slowly:
    cargo test --release --test prove -- flawed --seeds 1000
  the same by name, with rollouts, restores, timers and full disks:
    cargo test --release --test prove -- tenants --seeds 1000
  their planner, on small clusters and on one of 50 nodes:
    cargo test --release --test prove -- planner --seeds 1000
    cargo test --release --test prove -- planner --groups 100000
  the files:
    cargo test --release --test prove -- crash-states --states 100000
    cargo test --release --test prove -- flips --stride 10
    cargo test --release --test prove -- io-faults
  every deliberate defect, in a build of its own:
    RUSTFLAGS='--cfg raftline_zoo' cargo test --release --test prove --target-dir target/zoo -- zoo
  which checks of the simulator they make fail, and which none of them does:
    RUSTFLAGS='--cfg raftline_zoo' cargo test --release --test prove --target-dir target/zoo -- \
      zoo --survey 100

Each ends with status 0 when everything held, and with 1 and the command that runs what failed.";

#[derive(Parser)]
#[command(
    about = "Proves what can be proven by trying",
    bin_name = "cargo test --release --test prove --",
    after_help = EXAMPLES
)]
struct Args {
    #[command(subcommand)]
    check: Check,
}

#[derive(Subcommand)]
enum Check {
    /// Runs the cluster simulator with many seeds.
    Sim(sim::Args),
    /// Simulates whole nodes from their bootstrap on, with many seeds.
    Lifecycle(lifecycle::Args),
    /// Simulates whole nodes that call find_leader_info, and then join or lead.
    Plain(lifecycle::Args),
    /// Simulates whole nodes whose Stores fail at a command, or lack the space for it.
    Failures(lifecycle::Args),
    /// Simulates the deploy of correct and faulty releases of a program.
    Deploys(lifecycle::Args),
    /// Simulates tasks that run on the leader, while leaders change.
    Leaders(lifecycle::Args),
    /// Simulates whole nodes with many groups, with many seeds.
    Groups(lifecycle::Args),
    /// Likewise, with Stores that differ, fail, hang and restore slowly.
    Flawed(lifecycle::Args),
    /// Likewise, with a command that fails on all replicas, and that the operator skips.
    GroupSkips(lifecycle::Args),
    /// Likewise, judged by name, with rollouts, restores, timers and full disks.
    Tenants(lifecycle::Args),
    /// Likewise, with an archive whose destination fails.
    Archive(lifecycle::Args),
    /// Runs the planner of many groups on models of clusters.
    Planner(planner::Args),
    /// Simulates power losses after every disk operation, and checks recovery.
    CrashStates(crash_states::Args),
    /// Flips each bit of the log, identity and snapshot files, and checks recovery.
    Flips(outcome::Exhaustive),
    /// Fails each file system call in turn, and checks recovery.
    IoFaults(outcome::Exhaustive),
    /// Checks the log of many groups: restarts, power losses, flipped bits and failing calls.
    SharedLog(shared_log::Args),
    /// Enables each deliberate defect in turn, and verifies that its check catches it.
    Zoo(zoo::Args),
}

fn main() -> ExitCode {
    support::enter_root();
    match Args::parse().check {
        Check::Sim(args) => sim::run(&args),
        Check::Lifecycle(args) => lifecycle::run(&args, "lifecycle", nodes::check, nodes::trace),
        Check::Plain(args) => lifecycle::run(&args, "plain", plain::check, plain::trace),
        Check::Failures(args) => {
            lifecycle::run(&args, "failures", failures::check, failures::trace)
        }
        Check::Deploys(args) => lifecycle::run(&args, "deploys", deploys::check, deploys::trace),
        Check::Leaders(args) => lifecycle::run(&args, "leaders", leaders::check, leaders::trace),
        Check::Groups(args) => lifecycle::run(&args, "groups", groups::check, groups::trace),
        Check::Flawed(args) => lifecycle::run(&args, "flawed", flawed::check, flawed::trace),
        Check::GroupSkips(args) => lifecycle::run(&args, "group-skips", skips::check, skips::trace),
        Check::Tenants(args) => lifecycle::run(&args, "tenants", tenants::check, tenants::trace),
        Check::Archive(args) => lifecycle::run(&args, "archive", archive::check, archive::trace),
        Check::Planner(args) => planner::run(&args),
        Check::CrashStates(args) => crash_states::run(&args),
        Check::Flips(args) => args.run("flips", flips),
        Check::IoFaults(args) => args.run("io-faults", io_faults),
        Check::SharedLog(args) => shared_log::run(&args),
        Check::Zoo(args) => zoo::run(&args),
    }
}
