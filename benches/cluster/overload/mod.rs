//! Offers a cluster more load than its Stores, link or disks can take, and prints what callers get.
//!
//! A cell is one cluster under one load. It runs in a process of its own, with all three nodes and
//! the callers, so that the outcome of each call can be compared with what the Stores have applied.
//! The Stores wait instead of computing, so several cells can run at once.

mod calls;
mod cell;
mod cluster;
mod costs;
mod figures;
mod limits;
pub(crate) mod measure;
mod report;
mod rows;
mod stores;

use std::num::NonZeroUsize;
use std::sync::{Mutex, mpsc};
use std::time::Duration;

use support::process::Process;
use support::{Failure, programs};

use crate::control::data_root;
use crate::groups::Table;
use report::Report;
use rows::{Row, Setting};

#[derive(clap::Args)]
#[command(after_help = format!("{}\n{}\n{}", cell::help(), rows::help(), report::LEGEND))]
pub(crate) struct OverloadArgs {
    /// Settings such as `load=2,10`, with a cell for each combination of their values. They replace
    /// those of the rows.
    #[arg(value_name = "NAME=VALUES")]
    settings: Vec<Setting>,
    /// The rows to measure. Default: all, unless there are settings.
    #[arg(long, value_delimiter = ',')]
    row: Vec<Row>,
    /// Cells that run at once.
    #[arg(long, default_value = "4")]
    jobs: NonZeroUsize,
    /// Seed of the times and costs of the calls.
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

/// Exits with 1 if a cell has not finished, or an outcome was false. Poor figures do not fail it.
pub(crate) fn run(args: &OverloadArgs) {
    let cells = rows::cells(&args.row, &args.settings);
    let parsed = Vec::from_iter(cells.iter().map(|settings| cell::parse(settings)));
    if cfg!(debug_assertions) {
        println!("this build is not optimised: at high rates it measures the CPU");
    }
    println!("{} cells, {} at once, --seed {}", cells.len(), args.jobs, args.seed);
    report::print_header();

    let (senders, reports): (Vec<_>, Vec<_>) = cells.iter().map(|_| mpsc::channel()).unzip();
    let waiting = Mutex::new(cells.iter().zip(senders));
    let next = || waiting.lock().unwrap().next();
    let mut is_sound = true;
    let mut goals = Table::default();
    std::thread::scope(|scope| {
        for _ in 0..args.jobs.get() {
            scope.spawn(|| {
                while let Some((settings, sender)) = next() {
                    sender.send(run_cell(settings, args.seed)).unwrap();
                }
            });
        }
        for ((settings, cell), report) in cells.iter().zip(&parsed).zip(reports) {
            println!("{}", settings.join(" "));
            let report = report.recv().unwrap();
            match &report {
                Ok(report) => report.print(),
                Err(error) => println!("  FAILED: {error}"),
            }
            if let Ok(report) = &report
                && cell.has_goals()
            {
                report.print_goals(&mut goals);
            }
            is_sound &= report.is_ok_and(|report| report.is_sound());
        }
    });
    if !is_sound {
        std::process::exit(1);
    }
}

fn run_cell(settings: &[String], seed: u64) -> Result<Report, Failure> {
    let dir = tempfile::tempdir_in(data_root())?;
    let mut command = programs::this();
    command.args(["overload-cell", "--seed", &seed.to_string(), "--dir"]).arg(dir.path());
    let mut process = Process::piped(command.args(cell::flags(settings)))?;
    let line = process.receive(Duration::MAX).map_err(|_| "the cell has ended without a report")?;
    Ok(serde_json::from_str(&line)?)
}
