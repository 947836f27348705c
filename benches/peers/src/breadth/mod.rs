//! What each feature costs beside a floor, at a small and a ten times larger size.
//!
//! A floor is the same work without raftline, with a simpler feature of it, or on etcd. `rows`
//! lists the pairs. Each measurement has a process of its own, so one that fails affects no other,
//! and each checks that its work was done.

pub mod cell;
mod floors;
mod groups;
mod kv;
mod lifecycle;
mod lists;
mod meter;
mod nodes;
mod plain;
mod processes;
mod records;
mod report;
mod rows;
mod schemas;
mod timers;
mod values;
mod watchers;

use std::path::Path;

use peers::Result;
use peers::machine::Machine;

use crate::cluster::data_dir;
use cell::{Missing, Programs, Side};
use report::Pair;
use rows::{DATABASE, ROWS, Row};

/// The options of `breadth`.
#[derive(Clone, Debug, clap::Args)]
pub struct BreadthArgs {
    /// Runs only the rows whose names begin with one of these.
    #[arg(long, value_delimiter = ',', value_name = "NAME")]
    only: Vec<String>,
    /// Prints the names of the rows, and runs nothing.
    #[arg(long)]
    list: bool,
    /// Measures only the smaller size.
    #[arg(long)]
    small: bool,
    /// The larger size of the SQLite databases, in place of 85 MB. The smaller is a tenth of it.
    #[arg(long, value_name = "MB", value_parser = clap::value_parser!(u64).range(1..=100_000))]
    sqlite_mb: Option<u64>,
    #[command(flatten)]
    programs: Programs,
}

/// Prints a Markdown table, and fails at the end if a row has failed.
pub fn run(args: &BreadthArgs) -> Result<()> {
    let rows = chosen(&args.only)?;
    if args.list {
        rows.iter().for_each(|row| println!("{}", row.name));
        return Ok(());
    }

    println!("{}\n\n{}", Machine::look(), report::HEAD);
    let shared = data_dir()?;
    let mut failed = Vec::new();
    for row in rows {
        match measure(args, row, shared.path()) {
            Ok(pairs) => report::print(row, &pairs),
            Err(why) if why.is::<Missing>() => {
                report::print_remark(row, &format!("SKIPPED: {why}"))
            }
            Err(error) => {
                report::print_remark(row, &format!("FAILED: {error}"));
                failed.push(row.name);
            }
        }
    }
    ensure(failed.is_empty(), &format!("these rows have failed: {}", failed.join(", ")))
}

fn chosen(only: &[String]) -> Result<Vec<&'static Row>> {
    for name in only {
        let exists = ROWS.iter().any(|row| row.name.starts_with(name));
        ensure(exists, &format!("no row begins with `{name}`: see --list"))?;
    }
    let is_chosen = |row: &&Row| only.is_empty() || only.iter().any(|n| row.name.starts_with(n));
    Ok(ROWS.iter().filter(is_chosen).collect())
}

/// Both sides run at one size before the next, so that they are close in time.
fn measure(args: &BreadthArgs, row: &Row, shared: &Path) -> Result<Vec<Pair>> {
    let large = match args.sqlite_mb {
        Some(mb) if row.unit == DATABASE => mb * rows::MB,
        _ => row.size,
    };
    let pair = |size| {
        let cost = |side| cell::measure(row, side, size, shared, &args.programs);
        Ok(Pair { size, raftline: cost(Side::Raftline)?, floor: cost(Side::Floor)? })
    };
    [large / 10, large].into_iter().take(if args.small { 1 } else { 2 }).map(pair).collect()
}

fn ensure(holds: bool, otherwise: &str) -> Result<()> {
    if holds { Ok(()) } else { Err(otherwise.into()) }
}

/// Fails unless a count shows that the work was done.
fn expect_count(what: &str, found: u64, expected: u64) -> Result<()> {
    match found == expected {
        true => Ok(()),
        false => Err(format!("found {found} {what}, but expected {expected}").into()),
    }
}
