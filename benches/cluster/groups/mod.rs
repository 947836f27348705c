//! Measures three nodes with many groups, and prints each figure beside its goal.
//!
//! A figure of a process is that of the worst of the three. The goals are stated for the default
//! sizes and an optimised build. Lines in parentheses report the preparation.

mod busy;
mod cluster;
pub(crate) mod node;
mod quiet;

use std::time::Duration;

use clap::{ValueEnum, value_parser};

const NODES: u64 = 3;
/// Bytes per command.
const PAYLOAD: usize = 128;
/// How long the benchmark waits for a state that should come within seconds.
const PATIENCE: Duration = Duration::from_secs(60);
/// `--groups` divided by this is the smaller number of groups.
const FEWER: u64 = 10;

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Row {
    /// What a process takes while all groups sleep, also with one node down.
    Quiet,
    /// The time until every group has a leader after a node is killed, frozen or stalled.
    Failover,
    /// The time from a restart of all nodes until every group has taken a write.
    Restart,
    /// The syncs and the rate of a tenth of the groups under load, against one group.
    Busy,
    /// The log and the latency of a tenth of the groups while one Store hangs.
    Hang,
    /// Memory, restart and failover against those of a tenth of the groups.
    Growth,
    /// The memory of sleeping groups that were watched once and have a task on their leader.
    Tasks,
}

#[derive(clap::Args)]
pub(crate) struct GroupsArgs {
    /// The rows to measure. Default: all.
    #[arg(long, value_delimiter = ',')]
    row: Vec<Row>,
    /// Number of groups.
    #[arg(long, default_value_t = 10_000, value_parser = value_parser!(u64).range(30..))]
    groups: u64,
    /// Writes to each group before it is quiet.
    #[arg(long, default_value_t = 100, value_parser = value_parser!(u64).range(1..))]
    writes: u64,
    /// Clients of the row `busy`. It also runs with 16 times as many.
    #[arg(long, default_value_t = 1024, value_parser = value_parser!(u64).range(1..))]
    clients: u64,
    /// MB that the row `hang` writes while the Store hangs, and as many before.
    #[arg(long, default_value_t = 2000, value_parser = value_parser!(u64).range(1..))]
    mb: u64,
    /// Measured seconds of each figure of `quiet` and `busy`.
    #[arg(long, default_value_t = 10, value_parser = value_parser!(u64).range(1..))]
    seconds: u64,
    /// The nodes write their log lines to stderr.
    #[arg(long)]
    log: bool,
}

impl GroupsArgs {
    fn wants(&self, row: Row) -> bool {
        self.row.is_empty() || self.row.contains(&row)
    }

    /// The flags for the nodes.
    fn flags(&self, raw: bool) -> Vec<&'static str> {
        raw.then_some("--raw").into_iter().chain(self.log.then_some("--log")).collect()
    }
}

#[derive(Clone, Copy)]
pub(crate) enum Goal {
    Under(f64),
    AtMost(f64),
    AtLeast(f64),
}

/// Prints the figures, and counts the goals.
#[derive(Default)]
pub(crate) struct Table {
    met: usize,
    missed: usize,
}

impl Table {
    /// A figure that is infinite or not a number misses its goal: what it times has not happened.
    pub(crate) fn figure(&mut self, what: &str, value: f64, decimals: usize, goal: Goal) {
        let (is_met, goal) = match goal {
            Goal::Under(bound) => (value < bound, format!("under {bound}")),
            Goal::AtMost(bound) => (value <= bound, format!("at most {bound}")),
            Goal::AtLeast(bound) => (value >= bound, format!("at least {bound}")),
        };
        let is_met = is_met && value.is_finite();
        *(if is_met { &mut self.met } else { &mut self.missed }) += 1;
        let verdict = if is_met { "met" } else { "MISSED" };
        println!("  {what:<68} {value:>9.decimals$}   {goal:<13} {verdict}");
    }
}

pub(crate) fn run(args: &GroupsArgs) {
    if cfg!(debug_assertions) {
        println!("this build is not optimised: its times say nothing about the goals");
    }
    println!("  {:<68} {:>9}   goal", "", "measured");
    let mut table = Table::default();
    if [Row::Quiet, Row::Failover, Row::Restart, Row::Growth].iter().any(|row| args.wants(*row)) {
        quiet::run(args, &mut table);
    }
    if args.wants(Row::Tasks) {
        quiet::tasks(args, &mut table);
    }
    if args.wants(Row::Busy) {
        busy::rates(args, &mut table);
    }
    if args.wants(Row::Hang) {
        busy::hang(args, &mut table);
    }
    println!("{} goals met, {} missed", table.met, table.missed);
}

/// The largest of these figures.
fn worst(figures: impl IntoIterator<Item = f64>) -> f64 {
    figures.into_iter().fold(0.0, f64::max)
}
